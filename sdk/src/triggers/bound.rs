//! Timers that are bound to a key, because a function of `derives` derives them from it.
//!
//! Such a timer is an ordinary one whose name has the words [`MARK`], the name of the watch, the key,
//! and its number among the timers of the key. It counts only while the receipt of the key lists it.
//! So emptying the derived tables ends all timers at once, and housekeeping removes their records.
//!
//! An engine that was built with an earlier SDK would run the command although it knows no receipts.
//! So the words begin with the hook `before_watch`, for which such an engine changes nothing.

use super::definition::Part;
use super::stored::{self, Progress, TABLE};
use super::watches::{self, Watched};
use super::{derive, guard};
use crate::error::Result;
use crate::hooks::name;
use crate::rows::{Encoding::Compact, Field};
use crate::store::{ReadAccess, Store, View, after_prefix};
use crate::timers::{self, TIMERS};

/// The first word of the name of such a timer.
const MARK: &[u8] = b"@key";
/// The records that say where the removal of ended timers continues begin with this, and a database.
const SWEEP: &[u8] = b"t";
/// Number of timers that a step of housekeeping looks at.
const SWEPT_TIMERS: u32 = 128;

/// A timer in the receipt of a key.
#[derive(Eq, PartialEq)]
pub(crate) struct Timer {
    pub(super) number: u16,
    pub(super) at_ms: u64,
    pub(super) words: Vec<Vec<u8>>,
}

impl Timer {
    pub(super) fn encode(self) -> Vec<u8> {
        stored::encode(&(self.number, self.at_ms, self.words))
    }

    pub(super) fn decode(mut bytes: &[u8]) -> Timer {
        let (number, at_ms, words) = Field::read(&mut bytes, Compact).expect("the SDK has written this timer");
        Timer { number, at_ms, words }
    }

    pub(super) fn schedule(self, store: &mut Store<'_>, watch: &Watched, key: &[u8]) -> Result<()> {
        store.schedule_behind(name::WATCH, (MARK, &watch.name, key, u32::from(self.number)), self.at_ms, self.words)
    }

    pub(super) fn cancel(self, store: &mut Store<'_>, watch: &Watched, key: &[u8]) {
        store.cancel_timer((MARK, &watch.name, key, u32::from(self.number)));
    }
}

/// What the name of a bound timer says.
pub(crate) struct Binding {
    watch: Vec<u8>,
    key: Vec<u8>,
    number: Vec<u8>,
}

impl Binding {
    /// Reads the key of a timer's name.
    pub(crate) fn of(name_key: &[u8]) -> Option<Binding> {
        let [mark, watch, key, number] = timers::name_words(name_key).try_into().ok()?;
        (mark == MARK).then_some(Binding { watch, key, number })
    }

    /// Returns the timer if its key derives it. The view has the tables and the database of the timer.
    pub(crate) fn timer(&self, view: &View<'_>) -> Option<Timer> {
        let part = Part::of(view.scope())?;
        (part.runtime().bound_timer)(view, part, self)
    }

    /// Fails if the key still derives the timer after its command has run.
    pub(crate) fn check_ended(&self, view: &View<'_>, timer: &Timer) -> Result<()> {
        if self.timer(view).as_ref() != Some(timer) {
            return Ok(());
        }
        let advice = "let the command change or delete the key, so that it cannot run twice";
        Err(format!("ERR the key {} still derives this timer; {advice}", guard::quoted(&self.key)).into())
    }
}

pub(super) fn find(view: &View<'_>, part: Part, Binding { watch, key, number }: &Binding) -> Option<Timer> {
    let watch = watches::with_name(view, part, watch)?;
    let progress = Progress::load(view, &watch).filter(|progress| progress.is_current(view, &watch))?;
    // The receipt of a key that has just expired is still there.
    if !watch.declared().is_function() || !part.has_key(view, key) {
        return None;
    }
    derive::timers(view, &watch, key, progress.block.0)
        .into_iter()
        .find(|it| it.number.to_string().as_bytes() == number)
}

fn name_prefix(database: u32) -> Vec<u8> {
    timers::name_key(database, &[MARK.to_vec()])
}

/// Derived tables of this database have been emptied, which may have ended timers.
pub(super) fn on_emptied(store: &mut Store<'_>, database: u32) {
    let prefix = name_prefix(database);
    if !store.scan(TIMERS, &prefix, after_prefix(&prefix).as_deref(), 1).is_empty() {
        store.put(TABLE, &[SWEEP, &database.to_be_bytes()].concat(), &prefix);
    }
}

/// The record of the first database that may have ended timers.
fn first_sweep(view: &View<'_>) -> Option<(Vec<u8>, Vec<u8>)> {
    view.scan(TABLE, SWEEP, after_prefix(SWEEP).as_deref(), 1).pop()
}

pub(super) fn has_garbage(view: &View<'_>) -> bool {
    first_sweep(view).is_some()
}

/// Removes some timers that have ended.
pub(super) fn remove_garbage(store: &mut Store<'_>) {
    let Some((marker, start)) = first_sweep(&store.view()) else { return };
    let database = u32::from_be_bytes(*marker.last_chunk().expect("the SDK has written this key"));
    let store = &mut store.select(database);
    let page = store.scan(TIMERS, &start, after_prefix(&name_prefix(database)).as_deref(), SWEPT_TIMERS);
    for (name, _) in &page {
        if Binding::of(name).is_some_and(|binding| binding.timer(&store.view()).is_none()) {
            timers::cancel(store, name);
        }
    }
    match page.last() {
        Some((last, _)) => store.put(TABLE, &marker, &[last, &[0][..]].concat()),
        None => store.remove(TABLE, &marker),
    }
}
