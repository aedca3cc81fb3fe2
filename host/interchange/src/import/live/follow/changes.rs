//! Divides the source's stream into changes: single commands and whole transactions.

use std::io::{self, BufReader};

use super::backlog::Reader;
use super::effect::{Databases, NoDatabase, Reach, Write};
use crate::import::live::server::{Head, Value, malformed, read_head};
use crate::import::sink::weight;
use bytes::Bytes;
use outboard_wire::limits::LONG_VALUE_BYTES_MAX;

/// A batch ends after this many commands.
const BATCH_WRITES: usize = 1_000;
/// A batch ends when it takes this much memory, in bytes.
const BATCH_BYTES: usize = 1 << 20;
/// Maximum memory for the words of a change, in bytes. The keys of a larger one are copied.
const CHANGE_BYTES_MAX: usize = LONG_VALUE_BYTES_MAX + (3 << 20);
/// Maximum memory for those keys, in bytes. Beyond it, everything is copied.
const KEYS_BYTES_MAX: usize = 8 << 20;
/// The memory that a write takes in addition to its words.
const WRITE_OVERHEAD_BYTES: usize = 192;

/// Writes that take effect together.
pub(super) type Change = Vec<Write>;

/// Consecutive changes.
pub(super) struct Batch {
    /// Each with the offset after it.
    pub(super) changes: Vec<(u64, Change)>,
    /// The offset after the last.
    pub(super) offset: u64,
}

#[derive(Debug)]
pub(super) enum Fault {
    Read(io::Error),
    Database(NoDatabase),
}

pub(super) struct Changes {
    input: BufReader<Reader>,
    databases: Databases,
    /// The database that the source has selected.
    selected: u64,
}

impl Changes {
    pub(super) fn new(reader: Reader, databases: Databases) -> Changes {
        Changes { input: BufReader::with_capacity(64 << 10, reader), databases, selected: 0 }
    }

    /// Waits for a change, and returns it with the further ones that have arrived.
    pub(super) fn batch(&mut self) -> Result<Batch, Fault> {
        let (mut changes, mut writes, mut bytes) = (Vec::new(), 0, 0);
        loop {
            let (change, change_bytes) = self.change()?;
            (writes, bytes) = (writes + change.len().max(1), bytes + change_bytes);
            let (reader, buffered) = (self.input.get_ref(), self.input.buffer().len() as u64);
            let offset = reader.offset - buffered;
            changes.extend((!change.is_empty()).then_some((offset, change)));
            if writes >= BATCH_WRITES
                || bytes >= BATCH_BYTES
                || (buffered == 0 && reader.backlog.end().offset == offset)
            {
                return Ok(Batch { changes, offset });
            }
        }
    }

    /// Returns the next change, which may be empty, and its memory in bytes.
    fn change(&mut self) -> Result<(Change, usize), Fault> {
        let (mut change, mut bytes, mut is_open) = (Change::new(), 0, false);
        loop {
            let (words, is_whole) = self.command().map_err(Fault::Read)?;
            let is = |name: &str| words.first().is_some_and(|first| first.eq_ignore_ascii_case(name.as_bytes()));
            if is("MULTI") || is("EXEC") {
                is_open = is("MULTI");
            } else if is("SELECT") {
                let number = words.get(1).and_then(|number| str::from_utf8(number).ok()?.parse().ok());
                self.selected = number.ok_or_else(|| Fault::Read(malformed()))?;
            } else {
                let words_bytes = weight(&words) + WRITE_OVERHEAD_BYTES;
                let write = Write::of(words, is_whole, self.selected, self.databases).map_err(Fault::Database)?;
                bytes += write.as_ref().map_or(0, |_| words_bytes);
                change.extend(write);
                if bytes > CHANGE_BYTES_MAX {
                    bytes = shrink(&mut change);
                }
            }
            if !is_open {
                return Ok((change, bytes));
            }
        }
    }

    /// Returns the words of a command, and whether they are all. The rest is too large.
    fn command(&mut self) -> io::Result<(Vec<Bytes>, bool)> {
        let Head::Array(count @ 1..) = read_head(&mut self.input)? else { return Err(malformed()) };
        let (mut words, mut bytes) = (Vec::new(), 0);
        for _ in 0..count {
            match read_head(&mut self.input)? {
                Head::Whole(Value::Bytes(word)) => {
                    bytes = weight([&word]).saturating_add(bytes);
                    words.extend((bytes <= CHANGE_BYTES_MAX).then_some(word));
                }
                Head::Whole(Value::TooLong) => bytes = usize::MAX,
                Head::Whole(_) | Head::Array(_) => return Err(malformed()),
            }
        }
        Ok((words, bytes <= CHANGE_BYTES_MAX))
    }
}

/// Replaces the writes by one that has only their reach, and returns its memory in bytes.
fn shrink(change: &mut Change) -> usize {
    let mut keys: Vec<_> = change.iter().flat_map(Write::keys).cloned().collect();
    keys.sort_unstable();
    keys.dedup();
    let bytes = weight(keys.iter().map(|(_, key)| key));
    let is_known = bytes <= KEYS_BYTES_MAX && change.iter().all(|write| matches!(write.reach, Reach::Keys(_)));
    change.truncate(1);
    change[0].inputs = Vec::new();
    (change[0].words, change[0].reach) = (None, if is_known { Reach::Keys(keys) } else { Reach::Everything });
    if is_known { bytes } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::super::backlog::Backlog;
    use super::*;
    use crate::import::live::replication::Position;

    fn changes(stream: &[u8]) -> Changes {
        let backlog = Backlog::new(Position { id: String::new(), offset: 0 });
        backlog.append(stream).unwrap();
        backlog.close();
        Changes::new(Reader { backlog, offset: 0 }, Databases::All)
    }

    fn stream(lines: &str) -> String {
        let word = |word: &str| format!("${}\r\n{word}\r\n", word.len());
        let command =
            |line: &str| format!("*{}\r\n", line.split(' ').count()) + &line.split(' ').map(word).collect::<String>();
        lines.split("; ").map(command).collect()
    }

    #[test]
    fn a_batch_never_ends_inside_a_transaction() {
        let first = stream(&format!("PING; INCR a; MULTI; {}SELECT 2; INCR c; EXEC", "INCR b; ".repeat(BATCH_WRITES)));
        let mut changes = changes((first.clone() + &stream("MULTI; INCR d")).as_bytes());
        let batch = changes.batch().unwrap();
        assert_eq!(batch.changes.iter().map(|(_, change)| change.len()).collect::<Vec<_>>(), [1, BATCH_WRITES + 1]);
        assert_eq!((batch.offset, batch.changes[1].1[BATCH_WRITES].database), (first.len() as u64, 2));
        assert!(changes.batch().is_err());
    }

    #[test]
    fn only_the_keys_of_a_transaction_that_is_too_large_are_kept() {
        let value = "v".repeat(CHANGE_BYTES_MAX / 2);
        let stream = stream(&format!("MULTI; SET a {value}; SET b {value}; EXEC"));
        let [write] = &changes(stream.as_bytes()).batch().unwrap().changes[0].1[..] else {
            panic!("there is one write")
        };
        assert_eq!((write.words.is_none(), write.keys()), (true, &[(0, "a".into()), (0, "b".into())][..]));
    }

    #[test]
    fn other_bytes_are_an_error() {
        for bytes in ["*0\r\n", "+OK\r\n", "*1\r\n:1\r\n", "*99999999999\r\n$99999999999\r\n", &stream("SELECT x")] {
            assert!(changes(bytes.as_bytes()).batch().is_err(), "{bytes}");
        }
    }
}
