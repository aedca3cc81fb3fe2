//! Counts what an import has written and what it has left out.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::collector::now_ms;
use super::modules::describe_type;
use super::progress::Progress;
use super::sink::Omission;
use crate::encoding::show;
use crate::loss::{LeftOut, Loss, Losses};
use crate::piece::Piece;
use crate::types::Types;
use bytes::Bytes;

/// Maximum number of refusals, and of omissions, that are named. Further ones are only counted.
pub const NAMED_MAX: u64 = 20;
/// Maximum number of types, of databases, and of other omissions that a tally lists.
const LISTED_MAX: usize = 1_000;
/// The command after which a cluster takes all types and databases.
pub const UPGRADE: &str = "outboard engine upgrade redis";
/// The command after which it also takes JSON documents, Bloom filters, time series and search indexes.
pub const UPGRADE_TO_STACK: &str = "outboard engine upgrade redis-stack";
/// Maximum size of the commands that a tally lists, in bytes. Further ones are only reported.
const COMMANDS_BYTES_MAX: usize = 4 << 20;

/// What a piece adds to the tally when it is written.
#[derive(Copy, Clone)]
pub(super) struct Size {
    bytes: u64,
    pub(super) is_last: bool,
    is_expired: bool,
}

impl Size {
    pub(super) fn of(piece: &Piece) -> Size {
        let key_bytes = if piece.part == 0 { piece.key.len() } else { 0 };
        Size {
            bytes: (key_bytes + piece.words().map(Bytes::len).sum::<usize>()) as u64,
            is_last: !piece.more,
            is_expired: piece.expires_ms.is_some_and(|expires_ms| expires_ms < now_ms()),
        }
    }
}

/// What an import has written and what it has left out. Each list of omissions has at most 1,000
/// items.
pub struct Tally {
    progress: Arc<dyn Progress>,
    /// What the source counts: `line`, `key`, `command` or `record`.
    pub unit: &'static str,
    /// What the engine can hold. It is asked only when that matters.
    pub types: Option<Types>,
    /// The number of keys, rows and commands that are complete.
    pub written: u64,
    /// The number of rows among them.
    pub rows: u64,
    /// The number of libraries of functions, which `written` does not include.
    pub libraries: u64,
    /// The number of timers, which `written` does not include either.
    pub timers: u64,
    /// The number of search indexes that the cluster now has as the source has them.
    pub search_indexes: u64,
    /// The lines with which redis-cli creates the search indexes that were left out.
    pub index_commands: Vec<String>,
    /// The size of all such lines so far, in bytes.
    commands_bytes: usize,
    /// The size of the keys and values that were written, in bytes.
    pub bytes: u64,
    /// The number of keys that had already expired.
    pub expired: u64,
    /// The number of lines or keys that were invalid, or that the engine has rejected.
    pub refused: u64,
    /// The number of keys that were left out for their type or their database.
    pub skipped: u64,
    /// The number of keys that were left out, for each type.
    pub by_type: BTreeMap<String, u64>,
    /// The number of keys that were left out, for each database.
    pub by_database: BTreeMap<u64, u64>,
    /// The number of other things that were left out.
    pub other_count: u64,
    /// The first of those things.
    pub others: Vec<String>,
    /// The kinds of all those things.
    pub(super) other_kinds: Losses,
    /// The number of keys that were left out for their type.
    of_other_type: u64,
    /// The number of other things that were left out, apart from those with commands.
    without_commands: u64,
}

impl Tally {
    pub(super) fn new(progress: Arc<dyn Progress>, unit: &'static str, types: Option<Types>) -> Tally {
        Tally {
            progress,
            unit,
            types,
            written: 0,
            rows: 0,
            libraries: 0,
            timers: 0,
            search_indexes: 0,
            index_commands: Vec::new(),
            commands_bytes: 0,
            bytes: 0,
            expired: 0,
            refused: 0,
            skipped: 0,
            by_type: BTreeMap::new(),
            by_database: BTreeMap::new(),
            other_count: 0,
            others: Vec::new(),
            other_kinds: Losses::default(),
            of_other_type: 0,
            without_commands: 0,
        }
    }

    /// The kinds of all that was left out or repeated.
    pub fn losses(&self) -> Losses {
        let of_keys = [
            (self.refused > 0).then_some(Loss::Records),
            (!self.by_type.is_empty()).then_some(Loss::Types),
            (!self.by_database.is_empty()).then_some(Loss::Databases),
        ];
        self.other_kinds.union(of_keys.into_iter().flatten().collect())
    }

    pub(super) fn add(&mut self, size: Size) {
        if size.is_expired {
            self.expired += u64::from(size.is_last);
        } else {
            self.written += u64::from(size.is_last);
            self.bytes += size.bytes;
        }
        self.progress.on_written(self.bytes);
    }

    pub(super) fn add_row(&mut self, bytes: usize) {
        self.rows += 1;
        self.add(Size { bytes: bytes as u64, is_last: true, is_expired: false });
    }

    pub(super) fn add_commands(&mut self, count: u64, bytes: usize) {
        self.written += count;
        self.add(Size { bytes: bytes as u64, is_last: false, is_expired: false });
    }

    pub(super) fn add_timers(&mut self, count: u64, bytes: usize) {
        self.timers += count;
        self.add(Size { bytes: bytes as u64, is_last: false, is_expired: false });
    }

    pub(super) fn add_expired(&mut self) {
        self.expired += 1;
    }

    pub(super) fn note(&self, text: &str) {
        self.progress.on_note(text);
    }

    pub(super) fn refuse(&mut self, at: u64, what: &str) {
        self.refused += 1;
        self.name(self.refused, &format!("skipped {}s", self.unit), &format!("{} {at}: {what}", self.unit));
    }

    pub(super) fn leave_out(&mut self, omission: Omission) {
        match omission {
            Omission::Type { name, key } => {
                (self.skipped, self.of_other_type) = (self.skipped + 1, self.of_other_type + 1);
                let text = format!("left out: {}, which has the type {}", show(&key), describe_type(&name));
                self.name(self.of_other_type, "keys of other types", &text);
                count(&mut self.by_type, name, 1);
            }
            Omission::Database { number, keys } => {
                self.skipped = self.skipped.saturating_add(keys);
                count(&mut self.by_database, number, keys);
            }
            Omission::Index { what, script } => {
                self.other_count += 1;
                self.other_kinds.insert(Loss::Indexes);
                // The user needs all of these commands, however many there are.
                self.progress.on_missing(&format!("left out: {what}"));
                script.iter().for_each(|line| self.progress.on_missing(&format!("  {line}")));
                self.others.extend((self.others.len() < LISTED_MAX).then_some(what));
                self.commands_bytes += script.iter().map(String::len).sum::<usize>();
                if self.commands_bytes <= COMMANDS_BYTES_MAX {
                    self.index_commands.extend(script);
                }
            }
            Omission::Other(LeftOut { kind, what }) => {
                self.other_kinds.insert(kind);
                (self.other_count, self.without_commands) = (self.other_count + 1, self.without_commands + 1);
                self.name(self.without_commands, "omissions", &format!("left out: {what}"));
                self.others.extend((self.others.len() < LISTED_MAX).then_some(what));
            }
        }
    }

    /// Reports the text if it is among the first of its class.
    fn name(&self, number: u64, class: &str, text: &str) {
        if number <= NAMED_MAX {
            self.progress.on_missing(text);
        } else if number == NAMED_MAX + 1 {
            self.progress.on_missing(&format!("further {class} are counted but not listed"));
        }
    }
}

fn count<K: Ord>(counts: &mut BTreeMap<K, u64>, name: K, more: u64) {
    if counts.len() < LISTED_MAX || counts.contains_key(&name) {
        let count = counts.entry(name).or_default();
        *count = count.saturating_add(more);
    }
}
