//! The stored form of timers, which engines write and the host reads and edits. The base and each
//! extension have one table of timers:
//!
//! | key | value |
//! | --- | --- |
//! | `p` or `f` | the [`Head`] of the queue of pending or failed timers, unless the queue is empty |
//! | the same byte, a time, a sequence number | a [`Timer`] |
//! | `n`, a database, a name | the key of the timer with this name |
//!
//! Numbers are big-endian, and lists are `packed` as in the contract. Released engines write this
//! form (`sdk/src/timers/queue.rs`), so it never changes.

mod edit;

pub use edit::{EDIT_BYTES, EDIT_TIMERS_MAX, NewTimer, TimerEdit, TimerId};

crate::deprecated::level!(EDIT_LEVEL = TimerEdits);

use crate::adapter::is_internal;
use crate::hooks::Hook;
use crate::packed::{pack, unpack};

/// The table of timers, by the number that an engine gives it. See [`table_of`].
pub const TABLE: u32 = 999_999_950;

/// The sequence numbers of a log entry begin at this multiple of its index.
pub const SEQUENCES_PER_ENTRY: u64 = 1 << 16;

/// Maximum sizes of a record without its reason, of the reason, and of the key of a name, in bytes.
const TIMER_BYTES_MAX: usize = 1 << 20;
const REASON_BYTES_MAX: usize = 240;
const NAME_BYTES_MAX: usize = 65_000;
/// The number of tables in the range of an extension.
const RANGE_TABLES: u32 = 10_000;
const PENDING: u8 = b'p';
const FAILED: u8 = b'f';
const NAME: u8 = b'n';

/// The number under which a node stores the timers of the part whose tables begin at `first`: 0
/// for a base, or the range of an extension.
pub fn table_of(first: u32) -> u32 {
    if first == 0 { TABLE } else { first.saturating_add(TABLE % RANGE_TABLES) }
}

/// A command that runs later.
#[derive(Clone, Eq, PartialEq, Debug, Default)]
pub struct Timer {
    /// When it runs next, in milliseconds since 1970.
    pub at_ms: u64,
    /// Orders the timers of the same time.
    pub sequence: u64,
    /// The database in which it runs.
    pub database: u32,
    /// How often it has failed. A timer that has failed is in a queue of its own.
    pub failures: u32,
    /// The words of the name by which the engine can replace or cancel it.
    pub name: Option<Vec<Vec<u8>>>,
    /// Why it has last failed.
    pub reason: String,
    /// Its command, behind the wrappers that carry its [`Limits`].
    pub words: Vec<Vec<u8>>,
}

/// The limits of the user who has caused a timer.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub struct Limits<'a> {
    /// The commands that it may run, as in `-@all +del`.
    pub rules: Option<&'a [u8]>,
    /// The patterns of the keys that it may use, separated by spaces.
    pub patterns: Option<&'a [u8]>,
}

/// What is known of a queue without a search.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct Head {
    /// The number of its timers.
    pub count: u64,
    /// The sequence number of the timer that was added last.
    pub last_sequence: u64,
    /// No timer is before this time and sequence number.
    pub from: (u64, u64),
}

impl Head {
    /// Decodes the value of its record.
    pub fn decode(value: &[u8]) -> Option<Head> {
        let [count, last_sequence, at_ms, sequence] = numbers(value)?;
        Some(Head { count, last_sequence, from: (at_ms, sequence) })
    }

    /// The value of its record.
    pub fn encode(&self) -> Vec<u8> {
        [self.count, self.last_sequence, self.from.0, self.from.1].map(u64::to_be_bytes).concat()
    }
}

impl Limits<'_> {
    /// The words of a timer that runs a command within these limits.
    pub fn wrap(&self, command: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
        let wrappers = [(Hook::ApplyInRules.command(), self.rules), (Hook::ApplyInPatterns.command(), self.patterns)];
        let wrappers = wrappers.into_iter().filter_map(|(name, limit)| Some([name.into(), limit?.to_vec()]));
        wrappers.flatten().chain(command).collect()
    }
}

impl Timer {
    /// Whether a trigger has derived it from a key. It then runs only while that key still derives it.
    pub fn is_bound(&self) -> bool {
        matches!(self.name.as_deref(), Some([mark, _, _, _]) if mark == b"@key")
    }

    /// Whether the engine has set it for its own upkeep, such as the end of an idle cursor.
    pub fn is_internal(&self) -> bool {
        self.words.first().is_some_and(|name| is_internal(name))
    }

    /// Decodes a record of the table. Returns `None` for heads, names and malformed records.
    pub fn decode(key: &[u8], value: &[u8]) -> Option<Timer> {
        let TimerId { at_ms, sequence, .. } = TimerId::of(TABLE, key)?;
        Some(Timer { sequence, ..Timer::from_value(at_ms, value)? })
    }

    /// Decodes a timer that has no sequence number yet.
    pub fn from_value(at_ms: u64, value: &[u8]) -> Option<Timer> {
        let (counts, rest) = value.split_at_checked(16)?;
        let [database, failures] = numbers(counts)?.map(|number| u32::try_from(number).ok());
        let mut parts = unpack(rest)?.into_iter();
        let name = match parts.next()? {
            [] => None,
            key @ [NAME, _, _, _, _, words @ ..] if key.len() <= NAME_BYTES_MAX => {
                Some(unpack(words)?.into_iter().map(Vec::from).collect())
            }
            _ => return None,
        };
        let reason = String::from_utf8(parts.next()?.to_vec()).ok()?;
        let words = parts.map(Vec::from).collect();
        Some(Timer { at_ms, sequence: 0, database: database?, failures: failures?, name, reason, words })
    }

    /// The value of its record.
    pub fn encode(&self) -> Vec<u8> {
        let mut value = [self.database, self.failures].map(|number| u64::from(number).to_be_bytes()).concat();
        pack(&self.name_key().unwrap_or_default(), &mut value);
        pack(self.reason.as_bytes(), &mut value);
        self.words.iter().for_each(|word| pack(word, &mut value));
        value
    }

    /// The key of the record that finds it by its name.
    pub fn name_key(&self) -> Option<Vec<u8>> {
        let (words, mut key) = (self.name.as_ref()?, [&[NAME][..], &self.database.to_be_bytes()].concat());
        words.iter().for_each(|word| pack(word, &mut key));
        Some(key)
    }

    /// Fails if it is larger than the timers that an engine schedules.
    pub fn check_size(&self) -> Result<(), &'static str> {
        if self.name_key().is_some_and(|key| key.len() > NAME_BYTES_MAX) {
            Err("the name of the timer is too long; use one of less than 60,000 bytes")
        } else if self.reason.len() > REASON_BYTES_MAX {
            Err("the reason of the timer is longer than 240 bytes")
        } else if self.encode().len() - self.reason.len() > TIMER_BYTES_MAX {
            Err("the timer exceeds 1 MiB")
        } else {
            Ok(())
        }
    }

    /// The name and the arguments of its command.
    pub fn command(&self) -> &[Vec<u8>] {
        self.split().1
    }

    /// The limits within which its command runs.
    pub fn limits(&self) -> Limits<'_> {
        self.split().0
    }

    fn split(&self) -> (Limits<'_>, &[Vec<u8>]) {
        let words = match &self.words[..] {
            [first, rest @ ..]
                if self.is_bound() && !rest.is_empty() && first == Hook::BeforeWatch.command().as_bytes() =>
            {
                rest
            }
            all => all,
        };
        let (rules, words) = unwrap(Hook::ApplyInRules.command(), words);
        let (patterns, words) = unwrap(Hook::ApplyInPatterns.command(), words);
        (Limits { rules, patterns }, words)
    }
}

/// The argument of a wrapper, if the words begin with it, and the words behind it.
fn unwrap<'a>(wrapper: &str, words: &'a [Vec<u8>]) -> (Option<&'a [u8]>, &'a [Vec<u8>]) {
    match words {
        [name, limit, rest @ ..] if !rest.is_empty() && name.eq_ignore_ascii_case(wrapper.as_bytes()) => {
            (Some(limit), rest)
        }
        _ => (None, words),
    }
}

fn numbers<const N: usize>(bytes: &[u8]) -> Option<[u64; N]> {
    let (chunks, []) = bytes.as_chunks() else { return None };
    Some(<[[u8; 8]; N]>::try_from(chunks).ok()?.map(u64::from_be_bytes))
}
