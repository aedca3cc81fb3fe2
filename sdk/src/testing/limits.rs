//! The limits of a node that can be known without its sandbox. `wit/engine.wit` describes them.
//!
//! Fuel is counted only for the work of the host, and never above the host's own prices. So a
//! command that runs out of fuel here does so on every node.

use std::collections::HashSet;
use std::fmt::Display;

use outboard_tables::misuse::{Measured, Misuse};

use super::MemoryTables;
use super::memory::{KEY_BYTES_MAX, VALUE_BYTES_MAX, WAIT_KEYS_MAX};
use super::notation::is_one_value;
use crate::conversion::Change;
use crate::error::ERROR_BYTES_MAX;
use crate::hash::stable_hash;
use crate::shape::KeyPositions;
use crate::store::{Head, Pair, ReadTables, Tables};
use crate::waiting::Wait;

const RETRY_WORDS_MAX: usize = 1 << 18;
const INDEXED_KEY_BYTES_MAX: usize = KEY_BYTES_MAX - 7;
const EVENT_BYTES_MAX: usize = 64;
const WAIT_CLASS_BYTES_MAX: usize = 64 << 10;
const WAIT_BYTES_MAX: usize = 64 << 20;
/// What a record, a message or a wake counts in addition to its bytes.
const OVERHEAD_BYTES: usize = 64;
/// No engine has more databases. A native test does not know how many this one declares.
const DATABASES_MAX: u32 = 256;
const INDEXED: u32 = 1 << 31;
/// The bit of the tables that the host keeps for itself.
const RESERVED: u32 = 1 << 30;

/// The host's prices, in units of fuel.
mod price {
    pub(super) const FOUND: u64 = 6_000;
    pub(super) const ABSENT: u64 = 1_500;
    pub(super) const WRITE: u64 = 2_500;
    pub(super) const WRITTEN: u64 = 300;
    pub(super) const INDEX: u64 = 3_000;
    pub(super) const SCAN: u64 = 4_000;
    pub(super) const RECORD: u64 = 800;
    pub(super) const REPORT: u64 = 400;
    pub(super) const BYTES_PER_FUEL: usize = 4;
}

/// The errors that a Redis client gets.
pub(super) const TRAPPED: &str = "ERR ENGINE trapped";
const TOO_LARGE: &str = "ERR ENGINE wrote a key, a value, a transaction or a reply over the limit";
const OUT_OF_FUEL: &str = "ERR ENGINE ran out of fuel";
const MALFORMED: &str = "ERR ENGINE gave a malformed reply";

/// The limits that a cluster can change.
#[derive(Copy, Clone)]
pub(super) struct Sizes {
    fuel: u64,
    /// Factor of the host's prices.
    price_factor: u64,
    arguments: usize,
    /// The length of an argument in bytes. A node allows more than 1 MiB only with `long_arguments`.
    argument_bytes: usize,
    /// The bytes of a command's arguments, and also of its messages.
    command_bytes: usize,
    write_bytes: usize,
    reply_bytes: usize,
    read_reply_bytes: usize,
}

impl Default for Sizes {
    fn default() -> Sizes {
        Sizes::TIGHT
    }
}

impl Sizes {
    pub(super) const TIGHT: Sizes = Sizes {
        fuel: 200_000_000,
        price_factor: 1,
        arguments: 1 << 16,
        argument_bytes: 1 << 20,
        command_bytes: 8 << 20,
        write_bytes: 32 << 20,
        reply_bytes: 8 << 20,
        read_reply_bytes: 16 << 20,
    };
    pub(super) const FULL: Sizes = Sizes {
        fuel: 25_000_000_000,
        price_factor: 3,
        arguments: 1 << 20,
        argument_bytes: 35 << 20,
        command_bytes: 36 << 20,
        write_bytes: 128 << 20,
        reply_bytes: 64 << 20,
        read_reply_bytes: 64 << 20,
    };

    /// Checks the size of a command, as a node does before the engine sees it.
    pub(super) fn admit(&self, words: &[Vec<u8>], keys: Option<KeyPositions>) -> Result<(), String> {
        let argument_bytes = self.argument_bytes;
        if words.len() > self.arguments {
            return Err(format!("ERR a command has at most {} arguments", self.arguments));
        }
        if words.iter().any(|word| word.len() > argument_bytes) {
            return Err(format!("ERR a value is longer than {argument_bytes} bytes"));
        }
        if words.iter().map(Vec::len).sum::<usize>() > self.command_bytes {
            return Err(format!("ERR a command is longer than {} bytes", self.command_bytes));
        }
        let Some(KeyPositions { first, last, step }) = keys.filter(|keys| keys.first != 0) else { return Ok(()) };
        let last = usize::try_from(last).unwrap_or_else(|_| words.len().saturating_add_signed(last as isize));
        if words
            .iter()
            .take(last + 1)
            .skip(first as usize)
            .step_by(step.max(1) as usize)
            .any(|key| key.len() > KEY_BYTES_MAX)
        {
            return Err(format!("ERR a key is longer than {KEY_BYTES_MAX} bytes"));
        }
        Ok(())
    }
}

/// Which replies a test accepts.
#[derive(Copy, Clone, Eq, PartialEq, Default)]
pub(super) enum Replies {
    /// Those that a node accepts.
    #[default]
    Valid,
    /// Any bytes, because the test compares them itself.
    Raw,
}

/// What the commands of a log entry, or a read, have used so far.
#[derive(Default)]
pub(super) struct Usage {
    /// A read outside of a transaction is limited by time instead of fuel.
    is_read: bool,
    replies: Replies,
    sizes: Sizes,
    pub(super) fuel: u64,
    /// Hashes of the written records, which cost less.
    written: HashSet<u64>,
    /// Whether any record may have been written, by clearing or swapping its table.
    has_moved: bool,
    write_bytes: usize,
    reply_bytes: usize,
    message_bytes: usize,
    /// The client's error, if a limit was exceeded.
    pub(super) exceeded: Option<&'static str>,
}

impl Usage {
    pub(super) fn new(writes: bool, replies: Replies, sizes: Sizes) -> Usage {
        Usage { is_read: !writes, replies, sizes, ..Usage::default() }
    }

    fn ensure(&mut self, holds: bool, error: &'static str, what: impl Display) {
        if !holds {
            self.exceeded = Some(error);
            panic!("the host would trap: {what}");
        }
    }

    fn at_most(&mut self, what: Measured, size: usize, size_max: usize) {
        if let Err(excess) = what.check(size, size_max) {
            self.ensure(false, TOO_LARGE, excess);
        }
    }

    fn charge(&mut self, price: u64, bytes: usize) {
        self.fuel += (price + (bytes / price::BYTES_PER_FUEL) as u64) * self.sizes.price_factor;
        let limit = self.sizes.fuel;
        let what = format_args!(
            "the accesses to the tables alone use more than the {limit} units of fuel of a log entry; \
             `outboard engine test` shows all fuel of a command, and `.limits full` gives a cluster's default"
        );
        self.ensure(self.is_read || self.fuel <= limit, OUT_OF_FUEL, what);
    }

    fn check_table(&mut self, table: u32) {
        self.ensure(table & RESERVED == 0, TRAPPED, Misuse::ReservedTable(table));
    }

    fn check_indexed(&mut self, table: u32) {
        self.ensure(table & (INDEXED | RESERVED) == INDEXED, TRAPPED, Misuse::NotIndexed(table));
    }

    fn look_up(&mut self, table: u32, key: &[u8], found_bytes: Option<usize>) {
        self.check_table(table);
        let price = match found_bytes {
            _ if self.has_moved || self.written.contains(&hash(table, key)) => price::WRITTEN,
            Some(_) => price::FOUND,
            None => price::ABSENT,
        };
        self.charge(price, key.len() + found_bytes.unwrap_or(0));
    }

    fn write(&mut self, table: u32, key: &[u8], value: &[u8]) {
        self.check_table(table);
        self.at_most(
            Measured::Key,
            key.len(),
            if table & INDEXED == 0 { KEY_BYTES_MAX } else { INDEXED_KEY_BYTES_MAX },
        );
        self.at_most(Measured::Value, value.len(), VALUE_BYTES_MAX);
        let (is_first, bytes) = (self.written.insert(hash(table, key)), key.len() + value.len());
        self.charge(if is_first && !self.has_moved { price::WRITE } else { price::WRITTEN }, bytes);
        self.write_bytes += bytes + if is_first { OVERHEAD_BYTES } else { 0 };
        self.at_most(Measured::Writes, self.write_bytes, self.sizes.write_bytes);
    }

    fn report(&mut self, database: u32, bytes: usize, message_bytes: usize) {
        self.ensure(database < DATABASES_MAX, TRAPPED, Misuse::UnknownDatabase(database));
        self.charge(price::REPORT, 4 * bytes);
        self.message_bytes += message_bytes;
        self.at_most(Measured::Messages, self.message_bytes, self.sizes.command_bytes);
    }

    /// Checks what a command has returned.
    pub(super) fn answer(&mut self, answer: &Result<Vec<u8>, String>) {
        match answer {
            Ok(reply) => {
                self.reply_bytes += reply.len();
                let limit = if self.is_read { self.sizes.read_reply_bytes } else { self.sizes.reply_bytes };
                self.at_most(Measured::Reply, self.reply_bytes, limit);
                let is_valid = self.replies == Replies::Raw || is_one_value(reply);
                self.ensure(is_valid, MALFORMED, format_args!("a reply must be one value of RESP3"));
            }
            Err(error) => {
                self.at_most(Measured::Error, error.len(), ERROR_BYTES_MAX);
                let is_line = !error.is_empty() && !error.contains(['\r', '\n']);
                self.ensure(is_line, MALFORMED, format_args!("an error must be one line of text, not {error:?}"));
            }
        }
    }
}

/// A hash of a key in a table or a database.
pub(super) fn hash(number: u32, key: &[u8]) -> u64 {
    stable_hash(key) ^ stable_hash(&number.to_le_bytes()).rotate_left(1)
}

/// The tables of a running command. Its methods are those of [`Tables`], and panic at a limit.
#[derive(Default)]
pub(crate) struct Limited {
    pub(super) tables: MemoryTables,
    pub(super) usage: Usage,
    pub(crate) caller: Option<crate::Caller>,
}

impl Limited {
    pub(crate) fn get(&mut self, table: u32, key: &[u8]) -> Option<Vec<u8>> {
        let value = self.tables.get(table, key);
        self.usage.look_up(table, key, value.as_ref().map(Vec::len));
        value
    }

    pub(crate) fn head(&mut self, table: u32, key: &[u8]) -> Option<Head> {
        let head = self.tables.get_head(table, key);
        self.usage.look_up(table, key, head.map(|head| head.bytes().len()));
        head
    }

    pub(crate) fn scan(
        &mut self,
        table: u32,
        start: &[u8],
        end: Option<&[u8]>,
        limit: u32,
        reverse: bool,
    ) -> Vec<Pair> {
        self.usage.check_table(table);
        let page = self.tables.scan(table, start, end, limit, reverse);
        let bytes = page.iter().map(|(key, value)| key.len() + value.len()).sum();
        self.usage.charge(price::SCAN + page.len() as u64 * price::RECORD, bytes);
        page
    }

    pub(crate) fn count(&mut self, table: u32) -> u64 {
        self.usage.check_indexed(table);
        self.usage.charge(price::FOUND, 0);
        ReadTables::count(&self.tables, table)
    }

    pub(crate) fn list_keys(&mut self, table: u32, position: u64, limit: u32) -> (Vec<Vec<u8>>, Option<u64>) {
        self.usage.check_indexed(table);
        let (keys, next) = self.tables.list_keys(table, position, limit);
        self.usage.charge(price::SCAN + keys.len() as u64 * price::RECORD, 0);
        (keys, next)
    }

    pub(crate) fn wait(&mut self, wait: Wait) {
        let (keys, words) = (wait.keys.len(), wait.retry.len());
        self.usage.at_most(Measured::WaitKeys, keys, WAIT_KEYS_MAX);
        self.usage.at_most(Measured::RetryWords, words, RETRY_WORDS_MAX);
        self.usage.at_most(Measured::WaitClass, wait.class.len(), WAIT_CLASS_BYTES_MAX);
        let packed_bytes: usize = wait.keys.iter().chain(&wait.retry).map(|word| 4 + word.len()).sum();
        self.usage.at_most(Measured::Wait, packed_bytes + wait.class.len(), WAIT_BYTES_MAX);
        self.tables.wait(wait);
    }

    pub(crate) fn put(&mut self, table: u32, key: &[u8], value: &[u8]) {
        self.usage.write(table, key, value);
        let before = self.tables.len(table);
        self.tables.put(table, key, value);
        if table & INDEXED != 0 && self.tables.len(table) > before {
            self.usage.charge(price::INDEX, key.len());
        }
    }

    pub(crate) fn delete(&mut self, table: u32, key: &[u8]) -> bool {
        let exists = self.get(table, key).is_some();
        if exists {
            self.remove(table, key);
        }
        exists
    }

    pub(crate) fn remove(&mut self, table: u32, key: &[u8]) {
        self.usage.write(table, key, b"");
        if table & INDEXED != 0 {
            self.usage.ensure(self.tables.get(table, key).is_some(), TRAPPED, Misuse::MissingKey(table));
            self.usage.charge(price::INDEX, key.len());
        }
        self.tables.remove(table, key);
    }

    pub(crate) fn changed(&mut self, key: &[u8]) {
        self.usage.charge(price::WRITTEN, key.len());
        Tables::changed(&mut self.tables, key);
    }

    pub(crate) fn clear(&mut self, table: u32) {
        self.usage.check_table(table);
        self.usage.has_moved = true;
        self.tables.clear(table);
    }

    pub(crate) fn swap(&mut self, one: u32, other: u32) {
        [one, other].into_iter().for_each(|table| self.usage.check_table(table));
        self.usage.ensure((one ^ other) & INDEXED == 0, TRAPPED, Misuse::MixedSwap(one, other));
        self.usage.has_moved = true;
        self.tables.swap(one, other);
    }

    pub(crate) fn notify(&mut self, database: u32, event: &str, key: &[u8]) {
        if let Err(excess) = Measured::EventName.check(event.len(), EVENT_BYTES_MAX) {
            self.usage.ensure(false, TRAPPED, Misuse::EventName(excess));
        }
        self.usage.report(database, event.len() + key.len(), 0);
        self.tables.notify(database, event, key);
    }

    pub(crate) fn notify_all(&mut self, database: u32) {
        self.usage.report(database, 0, OVERHEAD_BYTES);
        self.tables.notify_all(database);
    }

    pub(crate) fn audit(&mut self, database: u32, words: &[Vec<u8>]) {
        let bytes = words.iter().map(|word| 4 + word.len()).sum();
        self.usage.report(database, bytes, bytes + 5 * OVERHEAD_BYTES);
        self.usage.ensure(!words.is_empty(), TRAPPED, Misuse::EmptyAudit);
        self.tables.audit(database, words);
    }

    pub(crate) fn publish(&mut self, channel: &[u8], text: &[u8]) {
        let bytes = channel.len() + text.len();
        self.usage.report(0, bytes, bytes + 5 * OVERHEAD_BYTES);
        self.tables.publish(channel, text);
    }

    pub(crate) fn wake(&mut self, database: u32, key: &[u8], count: u32) {
        self.usage.report(database, key.len(), OVERHEAD_BYTES);
        self.tables.wake(database, key, count);
    }

    pub(crate) fn declare_return(&mut self, database: u32, key: &[u8], command: &crate::Undo) {
        self.usage.report(database, (key.len() + command.bytes()) / 4, 0);
        self.tables.declare_return(database, key, command);
    }

    pub(crate) fn cancel_returns(&mut self, database: u32) {
        self.usage.report(database, 0, 0);
    }

    pub(crate) fn report_layout(&mut self, layout: crate::Layout) {
        self.usage.report(0, 0, 0);
        self.tables.report_layout(layout);
    }

    pub(crate) fn record_changed(&mut self, change: Change) {
        self.tables.record_changed(change);
    }
}
