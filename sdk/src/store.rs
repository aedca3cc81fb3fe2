//! What a command can access: the tables, the time and a random seed.
//!
//! A command that is declared as `read` receives a [`View`], which has no method to write. A
//! command that is declared as `write` receives a [`Store`]. Both access the tables through the
//! traits [`ReadTables`] and [`Tables`].

mod head;
mod tables;

use crate::context::Context;
use crate::engine::Command;
use crate::extension::Scope;
use crate::random::Random;
use crate::triggers::guard;
use crate::triggers::journal::{self, Report};
use crate::waiting::Wait;

pub use head::Head;
#[cfg(not(target_family = "wasm"))]
pub(crate) use tables::keys_by_position;
pub use tables::{ReadTables, Tables};

pub use crate::deprecated::Read;

/// A record as returned by a scan: key and value.
pub type Pair = (Vec<u8>, Vec<u8>);

/// Returns the number of an indexed table. The host counts the records of such a table
/// ([`View::count`]) and can list its keys in a stable order ([`View::list_keys`]). This makes
/// adding and removing keys more expensive, and limits keys to 65,520 bytes.
pub const fn indexed(number: u32) -> u32 {
    assert!(number < 1 << 30, "the numbers of tables are below 2^30");
    number | 1 << 31
}

/// The position of a command in the log, and its time. An engine has no other clock and no other
/// source of randomness.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub struct Moment {
    /// Index of the log entry that holds the command. It never decreases and has gaps.
    pub index: u64,
    /// Time in milliseconds since 1970, set by the leader. Several commands may have the same time.
    /// It never goes back, with one exception: after wrong clocks have put it ahead, an admin can
    /// step it back between two entries (`outboard time step-back`). The tables may then hold times
    /// that lie in the future.
    pub time_ms: u64,
    /// Seed for random numbers, the same on every node.
    pub seed: u64,
}

/// Read-only access to the tables, which do not change while the command runs.
#[derive(Copy, Clone)]
pub struct View<'a> {
    tables: &'a dyn ReadTables,
    moment: Moment,
    context: Context,
    scope: Scope<'a>,
}

impl<'a> View<'a> {
    /// Creates a view. Only code that runs engines needs this; a command receives its view.
    pub fn new(tables: &'a dyn ReadTables, moment: Moment) -> View<'a> {
        View { tables, moment, context: Context::default(), scope: Scope::default() }
    }

    /// Returns the view with another context.
    pub fn with_context(self, context: Context) -> View<'a> {
        View { context, ..self }
    }

    pub(crate) fn scope(&self) -> Scope<'a> {
        self.scope
    }

    pub(crate) fn within(self, scope: Scope<'a>) -> View<'a> {
        View { scope, ..self }
    }

    /// Returns a view of the same tables with another clock. At the time 0, it still shows what has
    /// expired and has not been removed yet.
    pub fn at(self, moment: Moment) -> View<'a> {
        View { moment, ..self }
    }

    /// All commands of the running engine, with those of extensions, for an interpreter of scripts.
    /// `None` for a view that [`View::new`] or [`Store::new`] has created.
    pub fn commands(&self) -> Option<&'static [Command]> {
        if self.scope.timer().is_some() {
            // An interpreter writes through stores of its own, which the timer does not see.
            self.scope.note_effect();
        }
        self.scope.engine.map(|engine| engine.commands)
    }

    /// What the client has chosen: its database and its protocol.
    pub fn context(&self) -> Context {
        self.context
    }

    /// Declares that the reply means "nothing yet": see [`Wait`].
    pub fn wait(&self, wait: Wait) {
        if self.context.may_wait {
            self.tables.wait(wait);
        }
    }

    /// Returns the value of `key`.
    pub fn get(&self, table: u32, key: &[u8]) -> Option<Vec<u8>> {
        self.tables.get(self.scope.tables.stored(table), key)
    }

    /// Returns the length and the first bytes of the value of `key`. Its cost does not grow with
    /// the length, and the node often needs no disk for it. Use it to find out whether a key
    /// exists, or to read the header of a value that the command replaces or removes.
    #[inline(always)]
    pub fn head(&self, table: u32, key: &[u8]) -> Option<Head> {
        self.tables.get_head(self.scope.tables.stored(table), key)
    }

    /// Like [`View::get`], for a key that a client wants to read. It counts for `keyspace_hits` or
    /// `keyspace_misses` in INFO. `decode` returns `None` for a record that counts as missing, such
    /// as one that has expired.
    #[inline]
    pub fn look_up<T>(&self, table: u32, key: &[u8], decode: impl FnOnce(Vec<u8>) -> Option<T>) -> Option<T> {
        let found = decode(self.tables.get_counted(self.scope.tables.stored(table), key)?);
        if found.is_none() {
            self.tables.count_lookups(-1, 1);
        }
        found
    }

    /// Counts a hit or a miss for a key that was read in another way than with [`View::look_up`].
    pub fn count_lookup(&self, is_hit: bool) {
        self.tables.count_lookups(is_hit.into(), (!is_hit).into());
    }

    /// Returns up to `limit` records with `start <= key < end`, in the order of their keys. Without
    /// an `end`, the range extends to the end of the table.
    ///
    /// The result has fewer than `limit` records only at the end of the range or if it
    /// reaches 4 MiB. [`View::pages`] continues by itself.
    pub fn scan(&self, table: u32, start: &[u8], end: Option<&[u8]>, limit: u32) -> Vec<Pair> {
        self.tables.scan(self.scope.tables.stored(table), start, end, limit, false)
    }

    /// Returns up to `limit` records of the same range as [`View::scan`], beginning with the last
    /// one.
    pub fn scan_reverse(&self, table: u32, start: &[u8], end: Option<&[u8]>, limit: u32) -> Vec<Pair> {
        self.tables.scan(self.scope.tables.stored(table), start, end, limit, true)
    }

    /// Iterates over all records of a range, which it fetches page by page.
    pub fn pages(&self, table: u32, start: &[u8], end: Option<&[u8]>) -> Records<'a> {
        Records {
            tables: self.tables,
            table: self.scope.tables.stored(table),
            start: start.to_vec(),
            end: end.map(<[u8]>::to_vec),
            is_reverse: false,
            page: Vec::new().into_iter(),
            page_records: PAGE_RECORDS_MIN,
        }
    }

    /// Iterates over the same range as [`View::pages`], beginning with the last record. The first page
    /// has only that record, because many callers need no other.
    pub fn pages_reverse(&self, table: u32, start: &[u8], end: Option<&[u8]>) -> Records<'a> {
        Records { is_reverse: true, page_records: 1, ..self.pages(table, start, end) }
    }

    /// Iterates over all records whose key begins with `prefix`, which it fetches page by page.
    pub fn prefixed(&self, table: u32, prefix: &[u8]) -> Records<'a> {
        self.pages(table, prefix, after_prefix(prefix).as_deref())
    }

    /// The number of records of an [`indexed`] table.
    pub fn count(&self, table: u32) -> u64 {
        self.tables.count(self.scope.tables.stored(table))
    }

    /// Returns keys of an [`indexed`] table in the order of their positions, from `position` on,
    /// and the position at which to continue, or `None` after the last key.
    ///
    /// A position is a number below 2^53 that depends only on the key. So a key that exists during
    /// a whole iteration is returned exactly once, whatever happens to other keys. The result has
    /// `limit` keys if there are as many, and also the further keys at the position of the last
    /// one.
    pub fn list_keys(&self, table: u32, position: u64, limit: u32) -> (Vec<Vec<u8>>, Option<u64>) {
        self.tables.list_keys(self.scope.tables.stored(table), position, limit)
    }

    /// The current time in milliseconds since 1970, which is the same on every node.
    pub fn now_ms(&self) -> u64 {
        self.moment.time_ms
    }

    /// The position of the command in the log, and its time.
    pub fn moment(&self) -> Moment {
        self.moment
    }

    /// A random number generator that yields the same numbers on every node.
    pub fn random(&self) -> Random {
        Random::new(self.moment.seed)
    }
}

/// Access to the tables for a command that writes. The command sees its own writes. If it returns
/// an `Err`, none of them are kept.
pub struct Store<'a> {
    tables: &'a mut dyn Tables,
    moment: Moment,
    context: Context,
    scope: Scope<'a>,
}

impl<'a> Store<'a> {
    /// Creates a store. Only code that runs engines needs this; a command receives its store.
    pub fn new(tables: &'a mut dyn Tables, moment: Moment) -> Store<'a> {
        Store { tables, moment, context: Context::default(), scope: Scope::default() }
    }

    /// Returns the store with another context.
    pub fn with_context(self, context: Context) -> Store<'a> {
        Store { context, ..self }
    }

    /// Lends the store with another selected database.
    pub fn select(&mut self, database: u32) -> Store<'_> {
        Store::scoped(self.tables, self.moment, Context { database, ..self.context }, self.scope)
    }

    /// For a base: runs a function that removes only what clients no longer see, such as expired
    /// keys, and that leaves the tables consistent. Its writes may stay if the command fails
    /// afterwards, so they do not make the failure [incomplete](crate::call::Failure::is_incomplete).
    pub fn tidy<T>(&mut self, remove: impl FnOnce(&mut Store<'a>) -> T) -> T {
        let scope = self.scope;
        scope.without_effects(|| guard::tidying(|| remove(self)))
    }

    pub(crate) fn scoped(tables: &'a mut dyn Tables, moment: Moment, context: Context, scope: Scope<'a>) -> Store<'a> {
        Store { tables, moment, context, scope }
    }

    pub(crate) fn scope(&self) -> Scope<'a> {
        self.scope
    }

    pub(crate) fn within<'b>(&'b mut self, scope: Scope<'b>) -> Store<'b> {
        Store::scoped(self.tables, self.moment, self.context, scope)
    }

    pub(crate) fn tables(&mut self) -> &mut dyn Tables {
        self.tables
    }

    pub(crate) fn at(self, moment: Moment) -> Store<'a> {
        Store { moment, ..self }
    }

    /// What the client has chosen: its database and its protocol.
    pub fn context(&self) -> Context {
        self.context
    }

    /// Returns the value of `key`.
    pub fn get(&self, table: u32, key: &[u8]) -> Option<Vec<u8>> {
        self.tables.get(self.scope.tables.stored(table), key)
    }

    /// Returns the length and the first bytes of the value of `key`, like [`View::head`].
    #[inline(always)]
    pub fn head(&self, table: u32, key: &[u8]) -> Option<Head> {
        self.tables.get_head(self.scope.tables.stored(table), key)
    }

    /// Sets `key` to `value`.
    ///
    /// A key can have up to 65,527 bytes and a value up to 1 MiB and 256 bytes. All writes of a
    /// command together can have up to 32 MiB. A command that exceeds a limit fails, and none of
    /// its writes are kept.
    #[inline(always)]
    pub fn put(&mut self, table: u32, key: &[u8], value: &[u8]) {
        self.tables.put(self.scope.note_write(table), key, value);
    }

    /// Removes `key`. Returns true if it existed.
    pub fn delete(&mut self, table: u32, key: &[u8]) -> bool {
        self.tables.delete(self.scope.note_write(table), key)
    }

    /// Removes `key`, which must exist, for example because the command has just read it. Much
    /// cheaper than [`Store::delete`], which looks the key up.
    pub fn remove(&mut self, table: u32, key: &[u8]) {
        self.tables.remove(self.scope.note_write(table), key);
    }

    /// Removes all records of a table, however many there are. The node frees the space of a large
    /// table in the background. That ends the way back from an upgrade that has converted the
    /// tables.
    pub fn clear(&mut self, table: u32) {
        self.tables.clear(self.scope.note_write(table));
    }

    /// Exchanges the records of two tables, of which both or none are [`indexed`]. That ends the
    /// way back from an upgrade that has converted the tables.
    pub fn swap(&mut self, one: u32, other: u32) {
        self.tables.swap(self.scope.note_write(one), self.scope.note_write(other));
    }

    /// Reports what has happened to a key of the selected database, such as `set` or `expired`.
    /// Subscribers and `outboard watch` receive the event, and transactions that watch the key
    /// fail. With an empty event, only the latter happens.
    pub fn notify(&mut self, event: &str, key: &[u8]) {
        self.scope.note_effect();
        self.tables.notify(self.context.database, event, key);
        journal::report(self, Report::Key { event, key });
    }

    /// Reports that any key of the selected database may have changed, and wakes all who wait
    /// there. A command that has emptied the database may first report the event `flushed` for each
    /// of its keys, which `outboard watch` then lists.
    pub fn notify_all(&mut self) {
        self.scope.note_effect();
        self.tables.notify_all(self.context.database);
        journal::report(self, Report::AnyKey);
    }

    /// Adds an action to the cluster's audit trail, unless the command fails. Use it for rare commands
    /// that destroy much data. `details` are the names of what it concerns, and never values.
    pub fn audit(&mut self, action: &str, details: &[&[u8]]) {
        self.scope.note_effect();
        let words = [action.as_bytes()].into_iter().chain(details.iter().copied());
        self.tables.audit(self.context.database, &Vec::from_iter(words.map(<[u8]>::to_vec)));
    }

    /// Sends a message to the subscribers of a channel on all nodes, if the command succeeds.
    pub fn publish(&mut self, channel: impl AsRef<[u8]>, text: impl AsRef<[u8]>) {
        self.scope.note_effect();
        self.tables.publish(channel.as_ref(), text.as_ref());
    }

    /// The number of subscriptions on all nodes that get a message to this channel, which is the
    /// same on every node. In tests without a cluster it is 0.
    pub fn subscribers(&self, channel: impl AsRef<[u8]>) -> u64 {
        self.tables.subscribers(channel.as_ref())
    }

    /// Reports that the command stores a record which only engines that know `layout` can read.
    /// The engine lists that layout in `reads`; it has the name of its own and a higher number.
    ///
    /// An upgrade to such an engine copies no data, and keeps its way back until the first report.
    pub fn report_layout(&mut self, layout: crate::Layout) {
        self.tables.report_layout(layout);
    }

    /// Declares that the reply means "nothing yet": see [`Wait`].
    pub fn wait(&self, wait: Wait) {
        self.view().wait(wait);
    }

    /// Declares that up to `count` clients that [`Wait`] at a key of the selected database can now
    /// find something. It replaces an earlier count, so a command that takes something can call it
    /// too, and thus spare the next client an attempt in vain. If the number is not at hand, pass
    /// `u64::MAX`: clients take turns, and the first that finds nothing ends the round.
    pub fn wake(&mut self, key: &(impl AsRef<[u8]> + ?Sized), count: u64) {
        self.scope.note_effect();
        self.tables.wake(self.context.database, key.as_ref(), count.try_into().unwrap_or(u32::MAX));
    }

    /// Has no effect. The manual of 0.6.0 shows it.
    #[doc(hidden)]
    pub fn report_taken_job(&mut self) {}

    /// Reports that this command has changed the data that clients see under `key`, for clients
    /// that watch the key.
    ///
    /// The host knows the keys among the command's arguments, so only others have to be reported.
    /// If a command without such keys writes and reports nothing, the host assumes that it has
    /// changed every key. It assumes nothing about an engine that declares `reports_keys`.
    pub fn changed(&mut self, key: &[u8]) {
        if let Some(command) = self.scope.timer() {
            // The node knows neither the command of a timer nor its database.
            return self.notify(&command.to_ascii_lowercase(), key);
        }
        self.scope.note_effect();
        self.tables.changed(key);
        if !self.scope.tables.is_extension() {
            journal::report(self, Report::Key { event: "", key });
        }
    }

    /// Returns records of a range, like [`View::scan`].
    pub fn scan(&self, table: u32, start: &[u8], end: Option<&[u8]>, limit: u32) -> Vec<Pair> {
        self.tables.scan(self.scope.tables.stored(table), start, end, limit, false)
    }

    /// The current time in milliseconds since 1970, as set by the leader.
    pub fn now_ms(&self) -> u64 {
        self.moment.time_ms
    }

    /// The position of the command in the log, and its time.
    pub fn moment(&self) -> Moment {
        self.moment
    }

    /// A random number generator that yields the same numbers on every node.
    pub fn random(&self) -> Random {
        Random::new(self.moment.seed)
    }
}

/// Read access, for functions that both reads and writes call: a [`View`] or a [`Store`].
pub trait ReadAccess {
    /// Returns a view of the tables.
    fn view(&self) -> View<'_>;
}

impl ReadAccess for View<'_> {
    fn view(&self) -> View<'_> {
        *self
    }
}

impl ReadAccess for Store<'_> {
    fn view(&self) -> View<'_> {
        View { tables: &*self.tables, moment: self.moment, context: self.context, scope: self.scope }
    }
}

/// An iterator over the records of a range, created by [`View::pages`]. It holds one page in
/// memory.
pub struct Records<'a> {
    tables: &'a dyn ReadTables,
    table: u32,
    start: Vec<u8>,
    end: Option<Vec<u8>>,
    is_reverse: bool,
    page: std::vec::IntoIter<Pair>,
    /// Maximum number of records of the next page; 0 after the last page.
    page_records: u32,
}

/// The first page is small, for callers that need only a few records. Each further page is twice as
/// large, up to the maximum, so that a long iteration needs few calls.
const PAGE_RECORDS_MIN: u32 = 16;
const PAGE_RECORDS_MAX: u32 = 256;

impl Iterator for Records<'_> {
    type Item = Pair;

    fn next(&mut self) -> Option<Pair> {
        if self.page.len() == 0 && self.page_records > 0 {
            self.fetch();
        }
        self.page.next()
    }
}

impl Records<'_> {
    fn fetch(&mut self) {
        let page = self.tables.scan(self.table, &self.start, self.end.as_deref(), self.page_records, self.is_reverse);
        self.page_records = (2 * self.page_records).clamp(PAGE_RECORDS_MIN, PAGE_RECORDS_MAX);
        match page.last() {
            None => self.page_records = 0,
            Some((last, _)) if self.is_reverse => self.end = Some(last.clone()),
            Some((last, _)) => {
                // The smallest key after `last`.
                self.start.clone_from(last);
                self.start.push(0);
            }
        }
        self.page = page.into_iter();
    }
}

/// Returns the smallest key that is greater than every key with this prefix, if there is one.
pub(crate) fn after_prefix(prefix: &[u8]) -> Option<Vec<u8>> {
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX)?;
    let mut after = prefix[..=last].to_vec();
    after[last] += 1;
    Some(after)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::MemoryTables;

    fn collect(records: Records<'_>) -> Vec<Vec<u8>> {
        records.map(|(key, _)| key).collect()
    }

    #[test]
    fn pages_bring_every_record_of_the_range_once_and_in_order() {
        let mut tables = MemoryTables::default();
        let keys: Vec<Vec<u8>> = (0..1000u32).map(|number| number.to_be_bytes().to_vec()).collect();
        for key in &keys {
            tables.put(0, key, b"");
        }
        let view = View::new(&tables, Moment::default());
        assert_eq!(collect(view.pages(0, b"", None)), keys);
        assert_eq!(collect(view.pages(0, &keys[3], Some(&keys[17]))), keys[3..17]);
        assert_eq!(collect(view.pages(0, &keys[17], Some(&keys[3]))), Vec::<Vec<u8>>::new());
        for (start, end) in [(0, None), (3, Some(4)), (3, Some(900)), (17, Some(3))] {
            let (start, end) = (&keys[start], end.map(|end: usize| &keys[end][..]));
            let mut reversed = collect(view.pages_reverse(0, start, end));
            reversed.reverse();
            assert_eq!(reversed, collect(view.pages(0, start, end)));
        }
    }

    #[test]
    fn a_prefix_ends_before_the_first_key_without_it() {
        assert_eq!(after_prefix(b"a"), Some(b"b".to_vec()));
        assert_eq!(after_prefix(b"a\xff\xff"), Some(b"b".to_vec()));
        assert_eq!(after_prefix(b"\xff"), None);
        assert_eq!(after_prefix(b""), None);
        let mut tables = MemoryTables::default();
        for key in [&b"a"[..], b"a\xff", b"a\xff\xff", b"b", b"\xff", b"\xff\x01"] {
            tables.put(0, key, b"");
        }
        let view = View::new(&tables, Moment::default());
        assert_eq!(collect(view.prefixed(0, b"a\xff")), [b"a\xff".to_vec(), b"a\xff\xff".to_vec()]);
        assert_eq!(collect(view.prefixed(0, b"\xff")), [b"\xff".to_vec(), b"\xff\x01".to_vec()]);
        assert_eq!(collect(view.prefixed(0, b"")).len(), 6);
    }
}
