//! Runs a function of `derives`, and makes the derived tables follow what it has returned.
//!
//! The function gets one key, and lists what that key contributes. The last table of its block has
//! a *receipt* for each key: a list of what the key has contributed. So a change takes back exactly
//! what an earlier call has added, also if another version of the function has made that call.
//!
//! A receipt is a list of [`Place`]s, each with its amount if it is a sum, in the compact encoding.
//! It is stored in pieces of [`PIECE_BYTES`], each under the key and its number in 2 bytes.

use super::bound;
use super::guard::{self, Fault};
use super::watches::{self, Watched};
use super::{stored, tables};
use crate::Map;
use crate::call::{FromReply, ToArgs};
use crate::error::{Error, Result};
use crate::extension::{Scope, TableRange};
use crate::rows::{Encoding::Compact, Field, INDEX_TABLES};
use crate::store::{Moment, ReadAccess, Store, View};

/// Length of each piece of a receipt but the last, in bytes.
const PIECE_BYTES: usize = 1 << 20;
/// Takes the place of a table in the [`Place`] of a timer.
const TIMERS: u16 = u16::MAX;

/// A function in `derives`. It is called for a key that exists, and adds to the [`Output`] what the
/// key contributes to the derived tables. The error `WRONGTYPE` means that the key contributes
/// nothing, and any other error rejects the write.
pub type Derive = fn(&KeyView<'_>, &mut Output) -> Result<()>;

/// The key for which a function of `derives` runs. Pass it wherever a [`View`] is read.
///
/// It shows only this key, and reading another one fails the call. It has no clock and no random
/// numbers: the time is 0, so a key is there until the cluster has deleted it after its expiry.
pub struct KeyView<'a> {
    view: View<'a>,
    name: &'a [u8],
    watch: &'a Watched,
}

impl KeyView<'_> {
    /// The key.
    pub fn name(&self) -> &[u8] {
        self.name
    }

    /// Runs a command that reads, with the key as its first argument: `key.read(("HGET", "city"))`.
    pub fn read<T: FromReply>(&self, words: impl ToArgs) -> Result<T> {
        let mut all = Vec::new();
        words.append_to(&mut all);
        all.insert(all.len().min(1), self.name.to_vec());
        self.view.call(all)
    }

    /// The name of the watch, if a command has [added](super::add) it.
    pub fn watch(&self) -> Option<&[u8]> {
        (!self.watch.declared().is_fixed()).then_some(&self.watch.name)
    }

    /// What that command has passed to [`Watch::with_settings`](super::Watch::with_settings).
    pub fn settings(&self) -> Vec<u8> {
        watches::settings(&self.view, self.watch)
    }
}

impl ReadAccess for KeyView<'_> {
    fn view(&self) -> View<'_> {
        self.view
    }
}

/// The position of a table or of its indexes in the block, and a key there.
pub(super) type Place = (u16, Vec<u8>);

/// What a key contributes at a place.
#[derive(Clone, Eq, PartialEq)]
pub(super) enum Contribution {
    /// The value of a record that only this key has.
    Record(Vec<u8>),
    /// A part of a sum.
    Amount(i64),
}

/// The places to which a key has contributed, each with its amount if it is a sum.
type Receipt = Map<Place, Option<i64>>;

/// What one key contributes. Add to it with the constants of the derived tables.
pub struct Output {
    /// The module of the function, and its position among the triggers.
    pub(super) trigger: (TableRange, usize),
    pub(super) contributions: Map<Place, Contribution>,
    timers: u16,
    /// The first mistake of the function that no result has told it.
    mistake: Option<Error>,
}

impl Output {
    /// Binds a timer to the key: `out.schedule(lease.until_ms, ("RELEASE", key.name()))`.
    ///
    /// The timer exists as long as the key derives it, so it follows the key wherever that goes. Its
    /// command must change or delete the key so that this timer is no longer derived. Otherwise it
    /// fails, because it would run again after a `RENAME` or a rebuild.
    pub fn schedule(&mut self, at_ms: u64, command: impl ToArgs) {
        let mut words = Vec::new();
        command.append_to(&mut words);
        let Some(next) = self.timers.checked_add(1) else {
            return self.fail(Error::constant("ERR a key derives at most 65535 timers; derive only the next one"));
        };
        let timer = bound::Timer { number: self.timers, at_ms, words };
        self.contributions.insert((TIMERS, timer.encode()), Contribution::Record(Vec::new()));
        self.timers = next;
    }

    /// Lets the call fail when the function has returned.
    pub(super) fn fail(&mut self, error: Error) {
        self.mistake.get_or_insert(error);
    }
}

/// Lets the tables of a block have what a key contributes now, in place of what it has contributed.
pub(super) fn update(
    store: &mut Store<'_>,
    (watch, function): (&Watched, Derive),
    key: &[u8],
    first_table: u32,
) -> std::result::Result<(), Fault> {
    let new = contributions(store, (watch, function), key, first_table)?;
    let mut block = Block { store, watch, key, first_table };
    let old = load_receipt(&block.store.view(), receipts(watch, first_table), key);
    for (place, amount) in &old.receipt {
        if !new.contains_key(place) {
            block.take_back(place, *amount)?;
        }
    }
    let mut receipt = Receipt::new();
    for (place, contribution) in new {
        let before = old.receipt.get(&place);
        let amount = match contribution {
            Contribution::Record(value) => block.put(&place, &value, before.is_some()).map(|()| None)?,
            Contribution::Amount(amount) => {
                let difference = i128::from(amount) - i128::from(before.copied().flatten().unwrap_or(0));
                block.add(&place, difference).map(|()| Some(amount))?
            }
        };
        receipt.insert(place, amount);
    }
    if receipt != old.receipt {
        block.save_receipt(&receipt, old.pieces);
    }
    Ok(())
}

/// Calls the function, unless the key is missing.
fn contributions(
    store: &mut Store<'_>,
    (watch, function): (&Watched, Derive),
    key: &[u8],
    first_table: u32,
) -> std::result::Result<Map<Place, Contribution>, Fault> {
    let trigger = (watch.part.tables, watch.trigger);
    let mut output = Output { trigger, contributions: Map::new(), timers: 0, mistake: None };
    let (result, seen) = guard::run(store, (watch, key), first_table, |store| {
        // A trace would give each call of a command a seed that depends on the earlier ones.
        let view = store.view().at(Moment::default()).within(Scope { trace: None, ..store.scope() });
        if watch.has_record(&view, key) { function(&KeyView { view, name: key, watch }, &mut output) } else { Ok(()) }
    });
    seen.refuse_outside_reads(watch)?;
    match (result, output.mistake) {
        (Err(error), _) if error.is_wrong_type() => Ok(Map::new()),
        (Err(error), _) | (Ok(()), Some(error)) => Err(Fault::Rejected(error)),
        (Ok(()), None) => Ok(output.contributions),
    }
}

/// The timers that a key has in the block that begins at this number.
pub(super) fn timers(view: &View<'_>, watch: &Watched, key: &[u8], first_table: u32) -> Vec<bound::Timer> {
    let mut receipt = load_receipt(view, receipts(watch, first_table), key).receipt;
    receipt.split_off(&(TIMERS, Vec::new())).into_keys().map(|(_, timer)| bound::Timer::decode(&timer)).collect()
}

fn receipts(watch: &Watched, first_table: u32) -> u32 {
    first_table + watch.declared().tables.len() as u32
}

fn piece_key(key: &[u8], number: u16) -> Vec<u8> {
    [key, &number.to_be_bytes()].concat()
}

struct StoredReceipt {
    receipt: Receipt,
    pieces: u16,
}

fn load_receipt(view: &View<'_>, table: u32, key: &[u8]) -> StoredReceipt {
    let (mut bytes, mut pieces) = (Vec::new(), 0);
    while bytes.len() == usize::from(pieces) * PIECE_BYTES
        && let Some(piece) = view.get(table, &piece_key(key, pieces))
    {
        bytes.extend(piece);
        pieces += 1;
    }
    let read = || Receipt::read(&mut &bytes[..], Compact).expect("the SDK has written this receipt");
    StoredReceipt { receipt: if pieces == 0 { Receipt::new() } else { read() }, pieces }
}

/// The derived tables of a watch, while they take the contributions of one key.
struct Block<'a, 's> {
    store: &'a mut Store<'s>,
    watch: &'a Watched,
    key: &'a [u8],
    first_table: u32,
}

impl Block<'_, '_> {
    fn table(&self, (position, _): &Place) -> u32 {
        self.first_table + u32::from(*position)
    }

    /// Names the table of a place in a message.
    fn title(&self, (position, _): &Place) -> String {
        let (name, _) = self.watch.declared().tables[usize::from(*position) % INDEX_TABLES as usize];
        format!("{name} of {}", self.watch.part.name())
    }

    fn take_back(&mut self, place: &Place, amount: Option<i64>) -> Result<()> {
        let table = self.table(place);
        match (place, amount) {
            ((TIMERS, timer), _) => bound::Timer::decode(timer).cancel(self.store, self.watch, self.key),
            (_, Some(amount)) => return self.add(place, -i128::from(amount)),
            ((_, key), None) => self.store.tables().remove(table, key),
        }
        Ok(())
    }

    /// `is_own` says whether the key has contributed to this place before.
    fn put(&mut self, place @ (position, key): &Place, value: &[u8], is_own: bool) -> Result<()> {
        match (*position, is_own) {
            (TIMERS, true) => return Ok(()),
            (TIMERS, false) => return bound::Timer::decode(key).schedule(self.store, self.watch, self.key),
            _ => {}
        }
        let table = self.table(place);
        match self.store.get(table, key) {
            Some(_) if !is_own => {
                let what = if u32::from(*position) < INDEX_TABLES { "key" } else { "value in a unique index" };
                Err(format!("EXISTS another key has a row with this {what} in {}", self.title(place)).into())
            }
            Some(stored) if stored == value => Ok(()),
            Some(_) | None => {
                self.store.tables().put(table, key, value);
                Ok(())
            }
        }
    }

    fn add(&mut self, place @ (_, key): &Place, difference: i128) -> Result<()> {
        if difference == 0 {
            return Ok(());
        }
        let table = self.table(place);
        let before = self.store.get(table, key).map_or(0, |value| tables::decode_total(&value));
        let overflow = |_| format!("ERR a sum in {} would exceed 64 bits", self.title(place));
        match i64::try_from(i128::from(before) + difference).map_err(overflow)? {
            0 => self.store.tables().remove(table, key),
            total => self.store.tables().put(table, key, &tables::encode_total(total)),
        }
        Ok(())
    }

    fn save_receipt(&mut self, receipt: &Receipt, old_pieces: u16) {
        let table = receipts(self.watch, self.first_table);
        let bytes = if receipt.is_empty() { Vec::new() } else { stored::encode(receipt) };
        let mut number = 0;
        for piece in bytes.chunks(PIECE_BYTES) {
            self.store.tables().put(table, &piece_key(self.key, number), piece);
            number += 1;
        }
        for number in number..old_pieces {
            self.store.tables().remove(table, &piece_key(self.key, number));
        }
    }
}
