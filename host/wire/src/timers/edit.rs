//! How an operator changes timers: the content of a request, and of its log entry.

use super::{FAILED, PENDING, RANGE_TABLES, TABLE, numbers, table_of};
use crate::command::Digest;
use crate::numbered;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// Maximum number of timers in one edit.
pub const EDIT_TIMERS_MAX: usize = 512;
/// Maximum size of the records that one edit adds, in bytes.
const EDIT_BYTES_MAX: usize = 2 << 20;
/// A client ends an edit when its timers have reached this size, in bytes.
pub const EDIT_BYTES: usize = 256 << 10;

/// Where a timer is stored. A timer that fails moves, and so gets another id.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug, Serialize, Deserialize)]
pub struct TimerId {
    /// When it runs next, in milliseconds since 1970.
    pub at_ms: u64,
    /// Orders the timers of the same time.
    pub sequence: u64,
    /// The number under which a node stores its table.
    pub table: u32,
    /// Whether it is in the queue of failed timers.
    pub is_failed: bool,
}

/// A timer that has no sequence number yet.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct NewTimer {
    /// The number under which a node stores its table.
    pub table: u32,
    /// When it runs, in milliseconds since 1970.
    pub at_ms: u64,
    /// Its record.
    pub value: Bytes,
}

/// A change of some timers. The reply is the number of timers that were removed or added.
#[derive(Clone, Eq, PartialEq, Debug)]
pub enum TimerEdit {
    /// Removes those of these timers that exist.
    Cancel(Vec<TimerId>),
    /// Adds each timer behind all others of its time. It replaces the timer with its name, unless
    /// the two are equal.
    Add {
        /// The engine for which the timers were checked. It must still be active.
        engine: Digest,
        /// The timers.
        timers: Vec<NewTimer>,
    },
}

numbered!(TimerEdit {
    0 => Cancel(ids),
    1 => Add { engine, timers },
});

impl TimerEdit {
    /// The approximate size of its content, in bytes.
    pub fn bytes(&self) -> usize {
        match self {
            TimerEdit::Cancel(ids) => 24 * ids.len(),
            TimerEdit::Add { timers, .. } => timers.iter().map(|timer| 48 + timer.value.len()).sum(),
        }
    }

    /// Fails if the edit is too large for one entry.
    pub fn check_size(&self) -> Result<(), String> {
        let count = match self {
            TimerEdit::Cancel(ids) => ids.len(),
            TimerEdit::Add { timers, .. } => timers.len(),
        };
        if count > EDIT_TIMERS_MAX || self.bytes() > EDIT_BYTES_MAX {
            return Err(format!("an edit has at most {EDIT_TIMERS_MAX} timers and {EDIT_BYTES_MAX} bytes"));
        }
        Ok(())
    }
}

impl TimerId {
    /// Returns `None` unless this is the key of a timer.
    pub fn of(table: u32, key: &[u8]) -> Option<TimerId> {
        let [queue @ (PENDING | FAILED), place @ ..] = key else { return None };
        let [at_ms, sequence] = numbers(place)?;
        Some(TimerId { at_ms, sequence, table, is_failed: *queue == FAILED })
    }

    /// The key of its record.
    pub fn key(&self) -> Vec<u8> {
        [&self.head_key()[..], &self.at_ms.to_be_bytes(), &self.sequence.to_be_bytes()].concat()
    }

    /// The key of the head of its queue.
    pub fn head_key(&self) -> [u8; 1] {
        [if self.is_failed { FAILED } else { PENDING }]
    }

    /// The first key behind its queue.
    pub fn queue_end(&self) -> [u8; 1] {
        self.head_key().map(|queue| queue + 1)
    }
}

/// `p1798616000000-458752`. The id of an extension's timer ends with the number of its range.
impl fmt::Display for TimerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}-{}", char::from(self.head_key()[0]), self.at_ms, self.sequence)?;
        if self.table == TABLE { Ok(()) } else { write!(f, "-{}", self.table / RANGE_TABLES) }
    }
}

impl FromStr for TimerId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<TimerId, &'static str> {
        let text = text.trim().to_ascii_lowercase();
        let parse = || {
            let mut numbers = text.strip_prefix([PENDING, FAILED].map(char::from))?.splitn(3, '-');
            let (at_ms, sequence) = (numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?);
            let range: u32 = numbers.next().unwrap_or("0").parse().ok()?;
            let table = table_of(range.checked_mul(RANGE_TABLES)?);
            Some(TimerId { at_ms, sequence, table, is_failed: text.starts_with(char::from(FAILED)) })
        };
        parse().ok_or("expected an id such as p1798616000000-458752, as `outboard timer list` prints it")
    }
}
