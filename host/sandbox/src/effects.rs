//! What a command has reported besides its writes and its reply: events, messages, wakes and returns.

use crate::host::key_hash;
use outboard_wire::command::Layout;
use outboard_wire::key_stats::KeyStats;

/// The reports of a command, in their order. They share one buffer, because nearly every write has
/// one.
#[derive(Clone, Eq, PartialEq, Debug, Default)]
pub struct Effects {
    encoded: Vec<u8>,
    /// Whether events are missing because there were too many. Any key may then have changed.
    pub lacks_events: bool,
    /// The later layouts of which the command has stored records.
    pub layouts: Vec<Layout>,
    /// Whether there is a [`Report::Audit`] or a [`Report::Database`].
    pub is_sweeping: bool,
    /// Whether there is a [`Report::Return`].
    pub has_returns: bool,
    /// Whether there is a [`Report::Cancel`].
    pub has_cancels: bool,
    /// Its lookups and expired keys. They are not part of the replicated state.
    pub stats: KeyStats,
}

/// One report. `wit/engine.wit` explains them.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
#[expect(missing_docs, reason = "the fields are the parameters in the contract")]
pub enum Report<'a> {
    /// From `changes.report`.
    Event { database: u8, event: &'a [u8], key: &'a [u8] },
    /// From `changes.report-all`.
    Database(u8),
    /// From `changes.publish`.
    Message { channel: &'a [u8], text: &'a [u8] },
    /// From `changes.audit`. The words are packed.
    Audit { database: u8, words: &'a [u8] },
    /// From `waiting.wake`. The key is a [`queue_key`].
    Wake { key: u64, count: u32 },
    /// From `returns.declare`. The command is packed.
    Return { database: u8, key: &'a [u8], command: &'a [u8] },
    /// From `returns.cancel`.
    Cancel { database: u8, key: Option<&'a [u8]> },
}

/// Identifies a key of a database among watched keys and those at which clients wait. In database 0
/// it is the [`key_hash`].
pub fn queue_key(database: u8, key: &[u8]) -> u64 {
    key_hash(key) ^ u64::from(database).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

impl Effects {
    pub(crate) fn push(&mut self, report: Report<'_>) {
        self.is_sweeping |= matches!(report, Report::Audit { .. } | Report::Database(_));
        self.has_returns |= matches!(report, Report::Return { .. });
        self.has_cancels |= matches!(report, Report::Cancel { .. });
        let mut add = |kind: u8, database: u8, one: &[u8], other: &[u8]| {
            self.encoded.reserve(64 + one.len() + other.len());
            self.encoded.extend_from_slice(&[kind, database]);
            crate::contract::pack(one, &mut self.encoded);
            crate::contract::pack(other, &mut self.encoded);
        };
        match report {
            Report::Event { database, event, key } => add(0, database, event, key),
            Report::Database(database) => add(1, database, b"", b""),
            Report::Message { channel, text } => add(2, 0, channel, text),
            Report::Wake { key, count } => add(3, 0, &key.to_le_bytes(), &count.to_le_bytes()),
            Report::Audit { database, words } => add(4, database, words, b""),
            Report::Return { database, key, command } => add(5, database, key, command),
            Report::Cancel { database, key: Some(key) } => add(6, database, key, b""),
            Report::Cancel { database, key: None } => add(7, database, b"", b""),
        }
    }

    /// Removes all reports, and keeps a small buffer for the next ones.
    pub(crate) fn clear(&mut self) {
        self.encoded.clear();
        self.encoded.shrink_to(crate::limits::REUSED_BYTES_MAX);
        (self.lacks_events, self.is_sweeping, self.has_returns, self.has_cancels) = (false, false, false, false);
        self.layouts.clear();
        self.stats = KeyStats::default();
    }

    /// Whether the command has reported nothing but its `stats`.
    pub fn is_empty(&self) -> bool {
        self.encoded.is_empty() && !self.lacks_events && self.layouts.is_empty()
    }

    /// The reports.
    pub fn reports(&self) -> impl Iterator<Item = Report<'_>> + Clone {
        let mut rest = &self.encoded[..];
        std::iter::from_fn(move || {
            let (&[kind, database], after) = rest.split_first_chunk()?;
            let (one, after) = next_part(after)?;
            let (other, after) = next_part(after)?;
            rest = after;
            Some(match kind {
                0 => Report::Event { database, event: one, key: other },
                1 => Report::Database(database),
                2 => Report::Message { channel: one, text: other },
                4 => Report::Audit { database, words: one },
                5 => Report::Return { database, key: one, command: other },
                6 => Report::Cancel { database, key: Some(one) },
                7 => Report::Cancel { database, key: None },
                _ => Report::Wake {
                    key: u64::from_le_bytes(*one.first_chunk()?),
                    count: u32::from_le_bytes(*other.first_chunk()?),
                },
            })
        })
    }
}

fn next_part(packed: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = packed.split_first_chunk()?;
    rest.split_at_checked(u32::from_le_bytes(*length) as usize)
}
