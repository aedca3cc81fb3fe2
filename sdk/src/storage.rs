//! Engines that keep their records in another storage library.
//!
//! An embedded database stores its data in the blocks of a file. With [`Storage`], an engine can
//! use such a library: its commands access ordinary tables, the library keeps their records, and
//! the node stores the library's blocks. `engines/redb` is an example.
//!
//! The node cannot convert blocks. So the SDK also reports every change of a record to the node, in
//! the layout [`Storage::layout`]. The cluster can therefore be upgraded from and to any engine
//! that uses or converts this layout.

use crate::conversion::{Change, Record};
use crate::engine::Layout;
use crate::error::Result;
use crate::store::{Pair, ReadTables, Tables};
use crate::waiting::Wait;

/// Access to the records that a storage library keeps. These functions find their blocks with
/// [`HostTables`](crate::HostTables).
#[derive(Copy, Clone)]
pub struct Storage {
    /// The layout of the records, as the commands see them.
    pub layout: Layout,
    /// Calls a function with the records.
    pub read: fn(ReadRecords<'_>),
    /// Calls a function that changes the records, and saves them before it returns. If the function
    /// returns false, the node discards all changes.
    pub write: fn(WriteRecords<'_>),
    /// Returns up to this number of records in order of table and key, after the given table and
    /// key. Returns none only at the end.
    pub list: ListRecords,
}

/// A function that reads records.
pub type ReadRecords<'a> = &'a mut dyn FnMut(&dyn ReadTables);
/// A function that changes records. It returns whether to keep the changes.
pub type WriteRecords<'a> = &'a mut dyn FnMut(&mut dyn Tables) -> bool;
/// A function that lists the next records after a place.
pub type ListRecords = fn(after: Option<(u32, &[u8])>, limit: usize) -> Vec<Record>;

impl Storage {
    /// Runs a command that writes, and reports the changes to `node`.
    pub(crate) fn run(
        &self,
        node: &mut dyn Tables,
        run: impl FnOnce(&mut dyn Tables) -> Result<Vec<u8>>,
    ) -> Result<Vec<u8>> {
        let mut run = Some(run);
        let mut reply = None;
        (self.write)(&mut |records| {
            let run = run.take().expect("a storage calls the function once");
            let mut watched = Watched { records, node, has_changed: false };
            let ran = run(&mut watched);
            // If a command has written anything, the node assumes that the keys it names have
            // changed.
            let is_kept = ran.is_ok() && watched.has_changed;
            reply = Some(ran);
            is_kept
        });
        reply.expect("a storage calls the function")
    }

    /// Runs a command that only reads.
    pub(crate) fn query<T>(&self, node: &dyn ReadTables, run: impl FnOnce(&dyn ReadTables) -> T) -> T {
        let mut run = Some(run);
        let mut reply = None;
        (self.read)(&mut |records| reply = run.take().map(|run| run(&Stored { records, node })));
        reply.expect("a storage calls the function")
    }

    /// Applies changes that another engine has made to records in the layout of the commands.
    pub(crate) fn apply(&self, changes: Vec<Change>) {
        let mut changes = Some(changes);
        (self.write)(&mut |records| {
            for Change { table, key, after, .. } in changes.take().into_iter().flatten() {
                match after {
                    Some(value) => records.put(table, &key, &value),
                    None => drop(records.delete(table, &key)),
                }
            }
            true
        });
    }
}

/// The records of the storage, and the node for everything else.
struct Stored<'a> {
    records: &'a dyn ReadTables,
    node: &'a dyn ReadTables,
}

/// Reports each change of a record to the node at once, because the memory of an engine could not
/// hold all changes of a large command.
struct Watched<'a> {
    records: &'a mut dyn Tables,
    node: &'a mut dyn Tables,
    has_changed: bool,
}

impl Watched<'_> {
    fn report(&mut self, table: u32, key: &[u8], before: Option<Vec<u8>>, after: Option<Vec<u8>>) {
        self.has_changed = true;
        self.node.record_changed(Change { table, key: key.to_vec(), before, after });
    }
}

macro_rules! read_from_records {
    ($($type:ty),*) => {$(
        impl ReadTables for $type {
            fn get(&self, table: u32, key: &[u8]) -> Option<Vec<u8>> {
                self.records.get(table, key)
            }

            fn scan(&self, table: u32, start: &[u8], end: Option<&[u8]>, limit: u32, reverse: bool) -> Vec<Pair> {
                self.records.scan(table, start, end, limit, reverse)
            }

            fn count(&self, table: u32) -> u64 {
                self.records.count(table)
            }

            fn list_keys(&self, table: u32, position: u64, limit: u32) -> (Vec<Vec<u8>>, Option<u64>) {
                self.records.list_keys(table, position, limit)
            }

            fn wait(&self, wait: Wait) {
                self.node.wait(wait);
            }

            fn count_lookups(&self, hits: i8, misses: i8) {
                self.node.count_lookups(hits, misses);
            }
        }
    )*};
}
read_from_records!(Stored<'_>, Watched<'_>);

impl Tables for Watched<'_> {
    fn put(&mut self, table: u32, key: &[u8], value: &[u8]) {
        let before = self.records.get(table, key);
        if before.as_deref() != Some(value) {
            self.records.put(table, key, value);
            self.report(table, key, before, Some(value.to_vec()));
        }
    }

    fn delete(&mut self, table: u32, key: &[u8]) -> bool {
        let before = self.records.get(table, key);
        let existed = before.is_some();
        if existed {
            self.records.remove(table, key);
            self.report(table, key, before, None);
        }
        existed
    }

    fn remove(&mut self, table: u32, key: &[u8]) {
        self.delete(table, key);
    }

    fn changed(&mut self, key: &[u8]) {
        self.node.changed(key);
    }

    fn notify(&mut self, database: u32, event: &str, key: &[u8]) {
        self.node.notify(database, event, key);
    }

    fn notify_all(&mut self, database: u32) {
        self.node.notify_all(database);
    }

    fn audit(&mut self, database: u32, words: &[Vec<u8>]) {
        self.node.audit(database, words);
    }

    fn publish(&mut self, channel: &[u8], text: &[u8]) {
        self.node.publish(channel, text);
    }

    fn subscribers(&self, channel: &[u8]) -> u64 {
        self.node.subscribers(channel)
    }

    fn wake(&mut self, database: u32, key: &[u8], count: u32) {
        self.node.wake(database, key, count);
    }

    fn declare_return(&mut self, database: u32, key: &[u8], command: &crate::Undo) {
        self.node.declare_return(database, key, command);
    }

    fn cancel_returns(&mut self, database: u32, key: Option<&[u8]>) {
        self.node.cancel_returns(database, key);
    }

    fn report_layout(&mut self, layout: Layout) {
        self.node.report_layout(layout);
    }
}
