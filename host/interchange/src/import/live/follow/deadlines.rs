//! Notices keys and fields that have expired in the cluster while the source still used them.
//!
//! The source sends a deletion before any write that finds something expired. So a key or a field
//! that is still listed here after its time has *lapsed*: the cluster has lost it, but the source
//! had it for the writes that are being applied. That does no harm if the source deletes it next.
//! It does if the source renews it, or computes another key from it.
//!
//! Only the earliest expiries are listed. The switch finds the harm of the others.

use std::collections::HashMap;

use super::action::Action;
use super::effect::{DATABASES, Databases, Reach, Write};
use crate::import::digest::parse;
use crate::import::pipeline::Place;
use crate::piece::{EXPIRING_HASH, Piece};
use bytes::Bytes;
use outboard_client::Reply;
use redis_rdb::read::{Fixed, Input, Item, Kind, Type};
use xxhash_rust::xxh3::xxh3_64;

/// Maximum number of keys and fields that are listed. Each takes about 100 bytes at most.
const LISTED_MAX: usize = 250_000;
/// The clock of the source may be behind by this much, in milliseconds.
const SKEW_MS: u64 = 1_000;
/// What the commands for the expiries of fields answer for a field that the cluster lacks.
const NO_FIELD: i64 = -2;

/// What a write has got wrong in the cluster.
#[derive(Eq, PartialEq, Debug)]
pub(super) enum Harm {
    None,
    Keys,
    /// These fields of its hash, and perhaps the expiry of the hash.
    Fields(Vec<Bytes>),
}

/// The expiries of one key, in milliseconds since 1970.
#[derive(Clone, Default)]
struct Entry {
    key_ms: Option<u64>,
    fields: Option<Box<Fields>>,
}

#[derive(Clone)]
struct Fields {
    /// By the hash of the name.
    times: HashMap<u64, u64>,
    /// No time is earlier.
    first_ms: u64,
}

impl Entry {
    fn count(&self) -> usize {
        1 + self.fields.as_ref().map_or(0, |fields| 1 + fields.times.len())
    }

    fn field_ms(&self, field: &[u8]) -> Option<u64> {
        self.fields.as_ref()?.times.get(&xxh3_64(field)).copied()
    }

    fn set_field(&mut self, field: &[u8], expires_ms: Option<u64>) {
        if let Some(expires_ms) = expires_ms {
            let new = || Box::new(Fields { times: HashMap::new(), first_ms: expires_ms });
            let fields = self.fields.get_or_insert_with(new);
            fields.times.insert(xxh3_64(field), expires_ms);
            fields.first_ms = fields.first_ms.min(expires_ms);
        } else if let Some(fields) = &mut self.fields {
            fields.times.remove(&xxh3_64(field));
        }
    }

    fn field_times(&self) -> impl Iterator<Item = u64> {
        self.fields.iter().flat_map(|fields| fields.times.values().copied())
    }

    /// Returns whether it has any expiry left.
    fn tidy(&mut self) -> bool {
        self.fields.take_if(|fields| fields.times.is_empty());
        self.key_ms.is_some() || self.fields.is_some()
    }
}

/// The expiries that the source has at the position that the cluster has reached.
#[derive(Default)]
pub(super) struct Deadlines {
    /// By the hash of the key.
    databases: [HashMap<u64, Entry>; DATABASES as usize],
    /// The sum of [`Entry::count`].
    count: usize,
    /// The source had reached this time before any write that is still to be applied.
    passed_ms: u64,
}

impl Deadlines {
    pub(super) fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Records that the cluster has all writes that the source took before this time.
    pub(super) fn on_caught_up(&mut self, time_ms: u64) {
        self.passed_ms = time_ms.saturating_sub(SKEW_MS);
    }

    /// Adds the expiries of a piece that is copied.
    pub(super) fn on_piece(&mut self, database: u8, piece: &Piece) {
        if piece.expires_ms.is_none() && piece.kind != EXPIRING_HASH {
            return;
        }
        self.edit(&(database, piece.key.clone()), |entry| {
            entry.key_ms = piece.expires_ms;
            for element in piece.elements.iter().filter(|_| piece.kind == EXPIRING_HASH) {
                entry.set_field(&element[0], parse(&element[2]));
            }
        });
    }

    /// Adds the expiry of a key, or of one of its fields.
    pub(super) fn add(&mut self, place: &Place, field: Option<&[u8]>, expires_ms: u64) {
        self.edit(place, |entry| match field {
            Some(field) => entry.set_field(field, Some(expires_ms)),
            None => entry.key_ms = Some(expires_ms),
        });
    }

    pub(super) fn forget(&mut self, place: &Place) {
        self.take(place);
    }

    /// Follows a write that the cluster has applied until `now_ms`.
    pub(super) fn on_write(&mut self, write: &Write, reply: &Reply, now_ms: u64) -> Harm {
        if write.reach == Reach::Everything {
            self.on_databases(write);
            return Harm::None;
        }
        let passed_ms = self.passed_ms;
        let has_lapsed = move |time: Option<u64>| time.is_some_and(|time| passed_ms < time && time <= now_ms);
        let is_renewed = |old_ms, new_ms: Option<u64>| has_lapsed(old_ms) && new_ms.is_none_or(|time| time > now_ms);
        let (keys, action) = (write.keys(), write.action(now_ms));
        let mut is_wrong = has_found_nothing(write, &action, reply)
            || write.inputs.iter().any(|input| has_lapsed(self.get(input).and_then(|entry| entry.key_ms)));
        let mut wrong_fields = None;
        match (action, keys) {
            (Action::Replace(lifetime), _) => {
                for place in keys {
                    self.edit(place, |entry| *entry = Entry { key_ms: lifetime.after(entry.key_ms), fields: None });
                }
                if let ([place], "RESTORE" | "RESTORE-ASKING", Some([_, _, _, payload, ..])) =
                    (keys, write.name.as_str(), write.words.as_deref())
                {
                    self.on_payload(place, payload);
                }
            }
            (Action::Retime(lifetime), [place]) => self.edit(place, |entry| {
                is_wrong |= is_renewed(entry.key_ms, lifetime.after(None));
                entry.key_ms = lifetime.after(None);
            }),
            (action @ (Action::Copy | Action::Move), [from, to]) => {
                let moved = if action == Action::Move { self.take(from) } else { self.get(from).cloned() };
                self.edit(to, |entry| *entry = moved.unwrap_or_default());
            }
            (Action::SetFields(lifetime, fields), [place]) => self.edit(place, |entry| {
                // A hash goes with its last field, and this write may have begun one that stays.
                if entry.key_ms.is_some() && entry.fields.as_ref().is_some_and(|fields| fields.first_ms <= now_ms) {
                    wrong_fields = Some(Vec::new());
                }
                for field in fields {
                    entry.set_field(field, lifetime.after(entry.field_ms(field)));
                }
            }),
            (Action::RetimeFields(lifetime, fields), [place]) => self.edit(place, |entry| {
                let codes = if let Reply::Array(codes) = reply { &codes[..] } else { &[] };
                for (field, code) in fields.into_iter().zip(codes.iter().map(Reply::as_integer)) {
                    let (old_ms, new_ms) = (entry.field_ms(field), lifetime.after(None));
                    if is_renewed(old_ms, new_ms) || (old_ms.is_none() && code == Some(NO_FIELD)) {
                        wrong_fields.get_or_insert_default().push(field.clone());
                    }
                    if code > Some(0) || has_lapsed(old_ms) {
                        entry.set_field(field, new_ms);
                    }
                }
            }),
            _ => {}
        }
        if is_wrong { Harm::Keys } else { wrong_fields.map_or(Harm::None, Harm::Fields) }
    }

    fn on_databases(&mut self, write: &Write) {
        if let Some([one, other]) = write.swapped() {
            return self.databases.swap(one.into(), other.into());
        }
        for database in Databases::All.targets() {
            if write.name == "FLUSHALL" || (write.name == "FLUSHDB" && database == write.database) {
                let entries = std::mem::take(&mut self.databases[usize::from(database)]);
                self.count -= entries.values().map(Entry::count).sum::<usize>();
            }
        }
    }

    /// Adds the expiries of the fields in the payload of a DUMP.
    fn on_payload(&mut self, place: &Place, payload: &[u8]) -> Option<()> {
        let (mut body, version) = redis_rdb::payload::open(payload)?;
        let mut input = Input::of_payload(&mut body);
        let encoded = Type::of(input.byte().ok()?, version.dialect).filter(|it| matches!(it.kind, Kind::Hash))?;
        let read = encoded.read(&mut input, &crate::spool::spool, &mut |item| {
            if let Item::Field(Ok(field), _, Some(expires_ms)) = item {
                self.add(place, Some(&field), expires_ms);
            }
            Ok(())
        });
        read.ok()
    }

    fn get(&self, (database, key): &Place) -> Option<&Entry> {
        self.databases.get(usize::from(*database))?.get(&xxh3_64(key))
    }

    fn take(&mut self, (database, key): &Place) -> Option<Entry> {
        let entry = self.databases.get_mut(usize::from(*database))?.remove(&xxh3_64(key))?;
        self.count -= entry.count();
        Some(entry)
    }

    fn edit(&mut self, place: &Place, change: impl FnOnce(&mut Entry)) {
        let mut entry = self.take(place).unwrap_or_default();
        change(&mut entry);
        if let (true, Some(entries)) = (entry.tidy(), self.databases.get_mut(usize::from(place.0))) {
            self.count += entry.count();
            entries.insert(xxh3_64(&place.1), entry);
        }
        if self.count > LISTED_MAX {
            self.shrink();
        }
    }

    /// Drops the expiries that have passed, and the later half of the others.
    fn shrink(&mut self) {
        let entries = self.databases.iter().flat_map(HashMap::values);
        let times = entries.flat_map(|entry| entry.field_times().chain(entry.key_ms));
        let mut times: Vec<u64> = times.filter(|time| *time > self.passed_ms).collect();
        let middle = times.len() / 2;
        let kept = self.passed_ms + 1..if times.is_empty() { 0 } else { *times.select_nth_unstable(middle).1 };
        for entries in &mut self.databases {
            entries.retain(|_, entry| {
                entry.key_ms.take_if(|time| !kept.contains(time));
                if let Some(fields) = &mut entry.fields {
                    fields.times.retain(|_, time| kept.contains(time));
                    fields.times.shrink_to_fit();
                }
                entry.tidy()
            });
            entries.shrink_to_fit();
        }
        self.count = self.databases.iter().flat_map(HashMap::values).map(Entry::count).sum();
    }
}

/// Whether the cluster lacks the key of a command that a source sends only if it has that key.
fn has_found_nothing(write: &Write, action: &Action<'_>, reply: &Reply) -> bool {
    let moves = matches!(write.name.as_str(), "SMOVE" | "LMOVE" | "RPOPLPUSH");
    (moves || matches!(action, Action::Retime(_) | Action::Copy | Action::Move))
        && matches!(reply, Reply::Nil | Reply::Integer(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Applies writes that all succeed at the time 100, and returns the harm of the last.
    fn harm(deadlines: &mut Deadlines, lines: &'static str) -> Harm {
        let reply = Reply::Array(vec![Reply::Integer(1)]);
        lines.split("; ").fold(Harm::None, |_, line| deadlines.on_write(&Write::parse(line), &reply, 100))
    }

    #[test]
    fn what_has_lapsed_does_harm_only_if_it_is_renewed_or_read_for_another_key() {
        let field = || Harm::Fields(vec!["f".into()]);
        for (lines, expected) in [
            ("SET a 1 PXAT 50; INCR a", Harm::None),
            ("SET a 1 PXAT 50; INCR a; PEXPIREAT a 60", Harm::None),
            ("SET a 1 PXAT 50; INCR a; PEXPIREAT a 200", Harm::Keys),
            ("SET a 1 PXAT 150; PEXPIREAT a 200", Harm::None),
            ("SET a 1 PXAT 50; DEL a; INCR a; PEXPIREAT a 200", Harm::None),
            ("MSETEX 2 a 1 b 2 PXAT 50; SET b 3 KEEPTTL; PERSIST b", Harm::Keys),
            ("PEXPIREAT a 50; SUNIONSTORE c b a", Harm::Keys),
            ("PEXPIREAT a 50; ZUNIONSTORE c 1 b WEIGHTS a", Harm::None),
            ("PEXPIREAT a 50; RPUSH a 1; LMOVE a b LEFT LEFT", Harm::Keys),
            ("PEXPIREAT a 50; SWAPDB 0 1; PERSIST a", Harm::None),
            ("PEXPIREAT a 50; SWAPDB 0 1; SWAPDB 1 0; PERSIST a", Harm::Keys),
            ("PEXPIREAT a 50; FLUSHALL; PEXPIREAT a 200", Harm::None),
            ("HPEXPIREAT h 50 FIELDS 1 f; HINCRBY h f 1; HPEXPIREAT h 200 FIELDS 1 f", field()),
            ("HSETEX h PXAT 50 FIELDS 1 f 1; RENAME h i; COPY i j; HPERSIST j FIELDS 1 f", field()),
            ("HSETEX h PXAT 50 FIELDS 1 f 1; HSET h f 2; HPEXPIREAT h 200 FIELDS 1 f", Harm::None),
            ("HSETEX h PXAT 50 FIELDS 1 f 1; PEXPIREAT h 200; HSET h g 1", Harm::Fields(Vec::new())),
        ] {
            assert_eq!(harm(&mut Deadlines::default(), lines), expected, "{lines}");
        }
    }

    #[test]
    fn the_earliest_expiries_stay_listed() {
        let mut deadlines = Deadlines::default();
        harm(&mut deadlines, "SET a 1 PXAT 50");
        for number in 0..2 * LISTED_MAX as u64 {
            deadlines.add(&(0, number.to_string().into()), None, 1_000 + number % 1_000);
            assert!(deadlines.count <= LISTED_MAX);
        }
        assert_eq!(harm(&mut deadlines, "PERSIST a"), Harm::Keys);
    }
}
