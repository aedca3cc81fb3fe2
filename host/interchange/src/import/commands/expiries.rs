//! Keeps the keys of an append-only file from expiring before its last command.
//!
//! Such a file has expiries that have long passed, and later commands that renew them or that need
//! the key. So every time that has passed, or is about to, is *postponed* by [`DELAY_MS`]. At the end
//! of the file, the keys and fields that still have such a time get the true one.

use std::collections::{HashMap, HashSet};

use super::Call;
use crate::import::collector::{now_ms, word};
use crate::import::digest::parse;
use crate::import::error::ImportError;
use crate::import::pipeline::Target;
use crate::import::sink::{Event, Name, Sink};
use bytes::Bytes;
use outboard_client::{Client, ClientError};
use tokio::task::JoinSet;

/// About 950 years, in milliseconds. The field of a hash can still have such an expiry.
const DELAY_MS: u64 = 30_000_000_000_000;
/// A time is postponed if it passes within this many milliseconds after the import has begun.
const SOON_MS: u64 = 6 * 3_600_000;
/// The number of keys and fields that get their true expiries at the same time.
const BATCH_EXPIRIES: usize = 256;

/// The keys that may have a postponed expiry, each with such fields.
pub(in crate::import) struct Postponed {
    /// Later times are not postponed.
    limit_ms: u64,
    keys: HashMap<Name, HashSet<Bytes>>,
}

/// A key, or one of its fields.
pub(in crate::import) struct Expiring {
    name: Name,
    field: Option<Bytes>,
}

impl Postponed {
    pub(in crate::import) fn new() -> Postponed {
        Postponed { limit_ms: now_ms() + SOON_MS, keys: HashMap::new() }
    }

    /// Returns the expiry that a key or a field has until the end of the file.
    pub(in crate::import) fn add(&mut self, database: Option<u8>, key: &[u8], field: Option<&[u8]>, ms: u64) -> u64 {
        if ms > self.limit_ms {
            return ms;
        }
        let fields = self.keys.entry((database, Bytes::copy_from_slice(key))).or_default();
        fields.extend(field.map(Bytes::copy_from_slice));
        ms + DELAY_MS
    }

    /// Postpones the expiry in a command, or follows the keys that it moves or deletes.
    pub(super) fn on_call(&mut self, call: &mut Call) {
        let (database, words) = (call.database, &call.words);
        let find = |option: &str, from: usize| {
            (from..words.len()).find(|at| words[*at].eq_ignore_ascii_case(option.as_bytes()))
        };
        let database_at = |at: usize| Some(Some(parse::<u8>(words.get(at)?)?).filter(|number| *number != 0));

        match (call.name(), &words[1..]) {
            ("DEL" | "UNLINK", keys) => keys.iter().for_each(|key| _ = self.keys.remove(&(database, key.clone()))),
            ("RENAME" | "RENAMENX", [from, to]) => self.copy((database, from), (database, to)),
            ("MOVE", [key, _]) => self.copy((database, key), (database_at(2).flatten(), key)),
            ("COPY", [from, to, ..]) => {
                let target = find("DB", 3).and_then(|at| database_at(at + 1)).unwrap_or(database);
                self.copy((database, from), (target, to));
            }
            ("SWAPDB", [_, _]) => self.swap(database_at(1).flatten(), database_at(2).flatten()),
            ("PEXPIREAT", [_, _, ..]) => self.retime(call, 2, 1, None),
            ("EXPIREAT", [_, _, ..]) => self.retime(call, 2, 1_000, None),
            ("RESTORE", [_, time, ..]) if time != "0" && find("ABSTTL", 4).is_some() => self.retime(call, 2, 1, None),
            ("SET", _) if let Some(at) = find("PXAT", 3) => self.retime(call, at + 1, 1, None),
            ("SET", _) if let Some(at) = find("EXAT", 3) => self.retime(call, at + 1, 1_000, None),
            ("MSETEX", [count, ..]) if let Some(count) = parse::<u16>(count).map(usize::from) => {
                let Some(at) = find("PXAT", 2 + 2 * count) else { return };
                let Some(ms) = words.get(at + 1).and_then(|ms| parse(ms)) else { return };
                let postponed = words[2..at].iter().step_by(2).take(count).map(|key| self.add(database, key, None, ms));
                call.words[at + 1] = word(postponed.fold(ms, u64::max));
            }
            ("HPEXPIREAT", _) if let Some(at) = find("FIELDS", 3) => {
                let fields = words.iter().skip(at + 2).cloned().collect();
                self.retime(call, 2, 1, Some(fields));
            }
            ("HSETEX", _) if let Some(at) = find("FIELDS", 2) => {
                let fields = words.iter().skip(at + 2).step_by(2).cloned().collect();
                if let Some(option) = find("PXAT", 2).filter(|option| *option < at) {
                    self.retime(call, option + 1, 1, Some(fields));
                }
            }
            _ => {}
        }
    }

    /// Postpones the word at an index, which counts units of `unit_ms`. It is the expiry of the first
    /// key, or of these fields.
    fn retime(&mut self, call: &mut Call, at: usize, unit_ms: u64, fields: Option<Vec<Bytes>>) {
        let Some(time) = call.words.get(at).and_then(|time| parse::<u64>(time)) else { return };
        let name = (call.database, call.words[1].clone());
        if time.saturating_mul(unit_ms) <= self.limit_ms {
            call.words[at] = word(time + DELAY_MS / unit_ms);
            self.keys.entry(name.clone()).or_default().extend(fields.into_iter().flatten());
        }

        // The file has only commands that took effect, and a postponed time would fail the comparison.
        let is_comparison = |word: &Bytes| word.eq_ignore_ascii_case(b"GT") || word.eq_ignore_ascii_case(b"LT");
        if call.name().ends_with("EXPIREAT") && self.keys.contains_key(&name) {
            while call.words.get(3).is_some_and(is_comparison) {
                call.words.remove(3);
            }
        }
    }

    fn copy(&mut self, from: (Option<u8>, &Bytes), to: (Option<u8>, &Bytes)) {
        if let Some(fields) = self.keys.get(&(from.0, from.1.clone())).cloned() {
            self.keys.entry((to.0, to.1.clone())).or_default().extend(fields);
        }
    }

    fn swap(&mut self, one: Option<u8>, other: Option<u8>) {
        let swapped = |database| match database {
            _ if database == one => other,
            _ if database == other => one,
            _ => database,
        };
        self.keys = self.keys.drain().map(|((database, key), fields)| ((swapped(database), key), fields)).collect();
    }

    /// Asks for the true expiries, after the command with the number `at`.
    pub(super) fn send(self, at: u64, sink: &Sink) {
        let mut all = self.keys.into_iter().flat_map(|(name, fields)| {
            fields.into_iter().map(Some).chain([None]).map(move |field| Expiring { name: name.clone(), field })
        });
        loop {
            let expiring: Vec<Expiring> = all.by_ref().take(BATCH_EXPIRIES).collect();
            if expiring.is_empty() {
                return;
            }
            sink.send(Event::Postponed { at, expiring });
        }
    }
}

/// Gives keys and fields their true expiries.
pub(in crate::import) async fn restore_expiries(
    expiring: Vec<Expiring>,
    target: &Target,
    (unit, at): (&'static str, u64),
) -> Result<(), ImportError> {
    let Some(client) = &target.client else { return Ok(()) };
    let mut writes = JoinSet::new();
    for Expiring { name: (database, key), field } in expiring {
        let client = client.select(database.or(target.database).unwrap_or(0));
        writes.spawn(restore(client, key, field, target.timeout));
    }

    let results = writes.join_all().await;
    results.into_iter().try_for_each(|result| result.map_err(|source| ImportError::Interrupted { unit, at, source }))
}

async fn restore(
    client: Client,
    key: Bytes,
    field: Option<Bytes>,
    timeout: std::time::Duration,
) -> Result<(), ClientError> {
    let (read, write) = if field.is_some() { ("HPEXPIRETIME", "HPEXPIREAT") } else { ("PEXPIRETIME", "PEXPIREAT") };
    let fields: Vec<Bytes> = field.into_iter().flat_map(|field| ["FIELDS".into(), "1".into(), field]).collect();

    let read = [read.into(), key.clone()].into_iter().chain(fields.clone()).collect();
    let stored = match client.command_bytes(read).idempotent(true).timeout(timeout).await {
        Ok(reply) => reply.as_integer().or_else(|| reply.into_array()?.first()?.as_integer()),
        // The key is no hash any more.
        Err(ClientError::Rejected(_)) => None,
        Err(error) => return Err(error),
    };

    let true_ms = stored.and_then(|ms| u64::try_from(ms).ok()?.checked_sub(DELAY_MS));
    let Some(true_ms) = true_ms.filter(|ms| *ms <= now_ms() + SOON_MS) else { return Ok(()) };
    let write = [write.into(), key, word(true_ms)].into_iter().chain(fields).collect();
    client.command_bytes(write).timeout(timeout).await.map(drop)
}
