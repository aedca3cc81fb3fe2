//! Calls a trigger, and undoes the call if it fails where no command can be rejected.

use std::cell::Cell;

use super::stored::{Progress, Stage};
use super::watches::{self, Watched};
use super::{Change, Event, deliver, journal};
use crate::engine::Layout;
use crate::error::{Error, Result};
use crate::store::{Pair, ReadAccess, ReadTables, Store, Tables};

/// An access counts as one more for each this many bytes, which a trigger usually parses.
const ACCESS_BYTES: usize = 256;

/// How much work the calls of a step may still do.
pub(super) struct Budget {
    pub(super) keys: u32,
    /// Accesses to the tables.
    pub(super) accesses: usize,
}

impl Budget {
    /// A step of housekeeping takes a few milliseconds, and usually fits into the fuel of the
    /// instance that a node keeps between commands. A step that does not fit runs twice.
    pub(super) const STEP: Budget = Budget { keys: 256, accesses: 2_000 };
    /// What a command catches up by itself.
    pub(super) const COMMAND: Budget = Budget { keys: 512, accesses: 12_000 };

    pub(super) fn is_left(&self) -> bool {
        self.keys > 0 && self.accesses > 0
    }

    pub(super) fn spend(&mut self, keys: u32, accesses: usize) {
        (self.keys, self.accesses) = (self.keys.saturating_sub(keys), self.accesses.saturating_sub(accesses));
    }
}

/// The triggers that have led to a call.
#[derive(Copy, Clone, Default)]
pub(super) struct Cause<'a> {
    /// Their modules: see [`Chain`](super::stored::Chain).
    pub(super) chain: &'a [u32],
    /// How many of them are still running.
    pub(super) depth: u32,
}

/// Calls a trigger, and then other triggers for the keys that it has written.
pub(super) fn call(store: &mut Store<'_>, watch: &Watched, change: (&[u8], Event<'_>), cause: Cause<'_>) -> Result<()> {
    call_through(store, watch, change, cause, None).0
}

/// Like [`call`], but returns the trigger's error as `Some`, after undoing all that the call has done.
/// It is an `Err` only if that is impossible, so that the command has to fail.
pub(super) fn attempt(
    store: &mut Store<'_>,
    watch: &Watched,
    (key, event): (&[u8], Event<'_>),
    chain: &[u32],
    budget: &mut Budget,
) -> Result<Option<Error>> {
    let mut undo = Undo::default();
    let (result, accesses) = call_through(store, watch, (key, event), Cause { chain, depth: 0 }, Some(&mut undo));
    budget.spend(1, accesses);
    let tables = store.tables();
    match result {
        Ok(()) => undo.effects.into_iter().for_each(|effect| effect(tables)),
        // A cache may have changed too.
        Err(error) if undo.is_impossible || watch.part.has_caches() => return Err(error),
        Err(error) => {
            for (table, key, value) in undo.records.into_iter().rev() {
                match value {
                    Some(value) => tables.put(table, &key, &value),
                    None => drop(tables.delete(table, &key)),
                }
            }
            journal::take();
            watches::on_undone();
            return Ok(Some(error));
        }
    }
    Ok(None)
}

fn call_through(
    store: &mut Store<'_>,
    watch: &Watched,
    (key, event): (&[u8], Event<'_>),
    cause: Cause<'_>,
    undo: Option<&mut Undo>,
) -> (Result<()>, usize) {
    let mut first_table = 0;
    if !watch.declared().tables.is_empty() {
        let Some(mut progress) = Progress::load(&store.view(), watch).filter(|_| event.is_about_key()) else {
            return (Ok(()), 0);
        };
        // The function must never see what another version of it has derived.
        if !progress.is_current(&store.view(), watch) {
            progress = Progress::begin(store, watch, Stage::Scan);
        }
        first_table = progress.block.0;
    }
    let (moment, context, scope) = (store.moment(), store.context(), store.scope());
    let mut tables = Observed { tables: store.tables(), accesses: Cell::new(0), undo };
    let store = &mut Store::scoped(&mut tables, moment, context, scope);
    let (database, trigger) = (watch.database, (watch.part.tables, watch.trigger));
    let run = |name| (watch.declared().run)(store, &Change { watch: name, database, key, event, trigger, first_table });
    let result = watch.names(event.is_about_key().then_some(key)).try_for_each(run);
    let result = result.and_then(|()| deliver::after_trigger(store, (watch, key), cause));
    (result, tables.accesses.get())
}

type Effect = Box<dyn FnOnce(&mut dyn Tables)>;

#[derive(Default)]
struct Undo {
    /// The table, the key and the earlier value of each write.
    records: Vec<(u32, Vec<u8>, Option<Vec<u8>>)>,
    /// The reports and messages, which wait until the call has succeeded.
    effects: Vec<Effect>,
    /// Whether a table has been cleared or swapped.
    is_impossible: bool,
}

/// The tables as a trigger sees them. Its lookups do not count for INFO, and it cannot let the
/// client wait.
struct Observed<'a> {
    tables: &'a mut dyn Tables,
    accesses: Cell<usize>,
    undo: Option<&'a mut Undo>,
}

impl Observed<'_> {
    fn count_access(&self, bytes: usize) {
        self.accesses.set(self.accesses.get() + 1 + bytes / ACCESS_BYTES);
    }

    fn before_write(&mut self, table: u32, key: &[u8], value: &[u8]) {
        self.count_access(key.len() + value.len());
        if let Some(undo) = &mut self.undo {
            undo.records.push((table, key.to_vec(), self.tables.get(table, key)));
        }
    }

    fn before_move(&mut self) {
        self.undo.iter_mut().for_each(|undo| undo.is_impossible = true);
    }

    fn cause(&mut self, effect: impl FnOnce(&mut dyn Tables) + 'static) {
        match &mut self.undo {
            Some(undo) => undo.effects.push(Box::new(effect)),
            None => effect(self.tables),
        }
    }
}

impl ReadTables for Observed<'_> {
    fn get(&self, table: u32, key: &[u8]) -> Option<Vec<u8>> {
        let value = self.tables.get(table, key);
        self.count_access(value.as_ref().map_or(0, Vec::len));
        value
    }

    fn scan(&self, table: u32, start: &[u8], end: Option<&[u8]>, limit: u32, reverse: bool) -> Vec<Pair> {
        let page = self.tables.scan(table, start, end, limit, reverse);
        self.count_access(page.iter().map(|(key, value)| ACCESS_BYTES / 4 + key.len() + value.len()).sum());
        page
    }

    fn count(&self, table: u32) -> u64 {
        self.count_access(0);
        self.tables.count(table)
    }

    fn list_keys(&self, table: u32, position: u64, limit: u32) -> (Vec<Vec<u8>>, Option<u64>) {
        let page = self.tables.list_keys(table, position, limit);
        self.count_access(page.0.iter().map(|key| ACCESS_BYTES / 4 + key.len()).sum());
        page
    }
}

impl Tables for Observed<'_> {
    fn put(&mut self, table: u32, key: &[u8], value: &[u8]) {
        self.before_write(table, key, value);
        self.tables.put(table, key, value);
    }

    fn delete(&mut self, table: u32, key: &[u8]) -> bool {
        self.before_write(table, key, b"");
        self.tables.delete(table, key)
    }

    fn remove(&mut self, table: u32, key: &[u8]) {
        self.before_write(table, key, b"");
        self.tables.remove(table, key);
    }

    fn clear(&mut self, table: u32) {
        self.before_move();
        self.tables.clear(table);
    }

    fn swap(&mut self, one: u32, other: u32) {
        self.before_move();
        self.tables.swap(one, other);
    }

    fn changed(&mut self, key: &[u8]) {
        let key = key.to_vec();
        self.cause(move |tables| tables.changed(&key));
    }

    fn notify(&mut self, database: u32, event: &str, key: &[u8]) {
        let (event, key) = (event.to_owned(), key.to_vec());
        self.cause(move |tables| tables.notify(database, &event, &key));
    }

    fn notify_all(&mut self, database: u32) {
        self.cause(move |tables| tables.notify_all(database));
    }

    fn audit(&mut self, database: u32, words: &[Vec<u8>]) {
        let words = words.to_vec();
        self.cause(move |tables| tables.audit(database, &words));
    }

    fn publish(&mut self, channel: &[u8], text: &[u8]) {
        let (channel, text) = (channel.to_vec(), text.to_vec());
        self.cause(move |tables| tables.publish(&channel, &text));
    }

    fn subscribers(&self, channel: &[u8]) -> u64 {
        self.tables.subscribers(channel)
    }

    fn wake(&mut self, database: u32, key: &[u8], count: u32) {
        let key = key.to_vec();
        self.cause(move |tables| tables.wake(database, &key, count));
    }

    fn report_layout(&mut self, layout: Layout) {
        self.cause(move |tables| tables.report_layout(layout));
    }
}
