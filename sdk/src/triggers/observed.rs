//! The tables as a trigger gets them: its accesses are counted, and its writes can be undone.

use std::cell::Cell;

use super::{guard, journal, watches};
use crate::Map;
use crate::engine::Layout;
use crate::store::{Head, Pair, ReadTables, Store, Tables};

/// An access counts as one more for each this many bytes, which a trigger usually parses.
const ACCESS_BYTES: usize = 256;

type Effect = Box<dyn FnOnce(&mut dyn Tables)>;

/// A table, a key, and the value that it has or had.
pub(super) type Record = (u32, Vec<u8>, Option<Vec<u8>>);

/// What it takes to undo a call.
#[derive(Default)]
pub(super) struct Undo {
    /// The table, the key and the earlier value of each write.
    records: Vec<Record>,
    /// The reports and messages, which wait until the call has succeeded.
    effects: Vec<Effect>,
    /// Whether a table has been cleared or swapped.
    pub(super) is_impossible: bool,
    /// Whether the call is undone in any case. It then does not really clear or swap a table.
    is_certain: bool,
}

impl Undo {
    /// Keeps what the call has done.
    pub(super) fn keep(self, store: &mut Store<'_>) {
        for effect in self.effects {
            effect(store.tables());
        }
    }

    /// Restores the records.
    pub(super) fn apply(self, store: &mut Store<'_>) {
        for (table, key, value) in self.records.into_iter().rev() {
            match value {
                Some(value) => store.tables().put(table, &key, &value),
                None => drop(store.tables().delete(table, &key)),
            }
        }
        watches::on_undone();
    }

    /// The records that now have another value than before the call, in order, each with that value.
    fn changes(&self, store: &mut Store<'_>) -> Vec<Record> {
        let mut earliest = Map::new();
        for (table, key, value) in &self.records {
            earliest.entry((*table, key)).or_insert(value);
        }
        let mut changes = Vec::new();
        for ((table, key), before) in earliest {
            let now = store.tables().get(table, key);
            if now != *before {
                changes.push((table, key.clone(), now));
            }
        }
        changes
    }
}

/// Runs a function, and returns its result and the number of its accesses to the tables.
pub(super) fn count<T>(
    store: &mut Store<'_>,
    undo: Option<&mut Undo>,
    run: impl FnOnce(&mut Store<'_>) -> T,
) -> (T, usize) {
    observe(store, undo, false, run)
}

/// Runs a function, and shows each of its accesses to the [`guard`].
pub(super) fn guarded<T>(store: &mut Store<'_>, run: impl FnOnce(&mut Store<'_>) -> T) -> T {
    observe(store, None, true, run).0
}

/// What a function would do.
pub(super) struct Rehearsed<T> {
    pub(super) result: T,
    /// The records that it would change, in order. `None` if it would clear or swap a table.
    pub(super) changes: Option<Vec<Record>>,
    pub(super) accesses: usize,
}

/// Runs a function and undoes all that it has done.
pub(super) fn rehearse<T>(store: &mut Store<'_>, run: impl FnOnce(&mut Store<'_>) -> T) -> Rehearsed<T> {
    let journal = journal::take();
    let mut undo = Undo { is_certain: true, ..Undo::default() };
    let (result, accesses) = count(store, Some(&mut undo), run);
    let changes = (!undo.is_impossible).then(|| undo.changes(store));
    undo.apply(store);
    journal::restore(journal);
    Rehearsed { result, changes, accesses }
}

fn observe<T>(
    store: &mut Store<'_>,
    undo: Option<&mut Undo>,
    is_guarded: bool,
    run: impl FnOnce(&mut Store<'_>) -> T,
) -> (T, usize) {
    let (moment, context, scope) = (store.moment(), store.context(), store.scope());
    let mut tables = Observed { tables: store.tables(), accesses: Cell::new(0), undo, is_guarded };
    let result = run(&mut Store::scoped(&mut tables, moment, context, scope));
    (result, tables.accesses.get())
}

/// The tables as a trigger sees them. Its lookups do not count for INFO, and it cannot let the
/// client wait.
struct Observed<'a> {
    tables: &'a mut dyn Tables,
    accesses: Cell<usize>,
    undo: Option<&'a mut Undo>,
    is_guarded: bool,
}

impl Observed<'_> {
    fn count_access(&self, bytes: usize) {
        self.accesses.set(self.accesses.get() + 1 + bytes / ACCESS_BYTES);
    }

    /// `key` is `None` for a read of any keys.
    fn on_read(&self, table: u32, key: Option<&[u8]>, bytes: usize) {
        self.count_access(bytes);
        if self.is_guarded {
            guard::on_read(table, key);
        }
    }

    fn before_write(&mut self, table: u32, key: &[u8], value: &[u8]) {
        self.count_access(key.len() + value.len());
        if self.is_guarded {
            guard::on_write(table, key);
        }
        if let Some(undo) = &mut self.undo {
            undo.records.push((table, key.to_vec(), self.tables.get(table, key)));
        }
    }

    /// Returns whether tables may be cleared or swapped.
    fn before_move(&mut self) -> bool {
        let Some(undo) = &mut self.undo else { return true };
        undo.is_impossible = true;
        !undo.is_certain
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
        self.on_read(table, Some(key), value.as_ref().map_or(0, Vec::len));
        value
    }

    fn get_head(&self, table: u32, key: &[u8]) -> Option<Head> {
        self.on_read(table, Some(key), 0);
        self.tables.get_head(table, key)
    }

    fn scan(&self, table: u32, start: &[u8], end: Option<&[u8]>, limit: u32, reverse: bool) -> Vec<Pair> {
        let page = self.tables.scan(table, start, end, limit, reverse);
        self.on_read(table, None, page.iter().map(|(key, value)| ACCESS_BYTES / 4 + key.len() + value.len()).sum());
        page
    }

    fn count(&self, table: u32) -> u64 {
        self.on_read(table, None, 0);
        self.tables.count(table)
    }

    fn list_keys(&self, table: u32, position: u64, limit: u32) -> (Vec<Vec<u8>>, Option<u64>) {
        let page = self.tables.list_keys(table, position, limit);
        self.on_read(table, None, page.0.iter().map(|key| ACCESS_BYTES / 4 + key.len()).sum());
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
        if self.before_move() {
            self.tables.clear(table);
        }
    }

    fn swap(&mut self, one: u32, other: u32) {
        if self.before_move() {
            self.tables.swap(one, other);
        }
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

    fn cancel_returns(&mut self, database: u32, key: Option<&[u8]>) {
        let key = key.map(<[u8]>::to_vec);
        self.cause(move |tables| tables.cancel_returns(database, key.as_deref()));
    }

    fn report_layout(&mut self, layout: Layout) {
        self.cause(move |tables| tables.report_layout(layout));
    }
}
