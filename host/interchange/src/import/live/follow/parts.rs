//! Names parts of values, so that a write to a large key does not make all of it due for another
//! comparison.

use std::collections::{BTreeSet, HashMap};

use super::action::Action;
use super::effect::Write;
use super::plain::added_id;
use crate::import::digest::{Digest, parse};
use crate::import::pipeline::Place;
use crate::import::sink::weight;
use crate::piece::{
    BITMAP, EXPIRING_HASH, HASH, LIST, RDB_VALUE, SET, SORTED_SET, STREAM, STREAM_GROUP, STREAM_PENDING,
    STREAM_PRODUCERS, stream_id,
};
use bytes::Bytes;
use outboard_client::Reply;

/// A value with more elements, or with more bytes, is large.
const SMALL_MAX: (u64, usize) = (1_000, 256 << 10);
/// Maximum memory for the parts that are due, in bytes.
const DUE_BYTES_MAX: usize = 16 << 20;
/// The memory that a part takes in addition to its name, and a key in addition to its parts.
const OVERHEAD_BYTES: [usize; 2] = [128, 1_024];
/// A write to a string makes whole blocks of this size due, in bytes.
const BLOCK_BYTES: u64 = 256;

/// The id of an entry of a stream: the milliseconds, then the sequence number.
pub(super) type Id = u128;

pub(super) fn id_of(text: &[u8]) -> Option<Id> {
    let (ms, sequence) = stream_id(text).or_else(|| Some((parse(text)?, 0)))?;
    Some(u128::from(ms) << 64 | u128::from(sequence))
}

/// The type of a key.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub(super) enum Shape {
    String,
    List,
    Set,
    Hash,
    SortedSet,
    Stream,
}

#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub(super) enum Side {
    Source,
    Cluster,
}

/// An end of a list.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub(super) enum End {
    Head,
    Tail,
}

#[derive(Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub(super) enum Part {
    /// The type, the expiry and the length. For a stream, also its counters.
    Outline(Shape),
    /// The fields or members with these names.
    Elements(Shape, Vec<Bytes>),
    /// The fields or members that one side lists from this cursor on. The source lists first.
    Scan(Shape, Side, Bytes),
    /// The bytes of a string from the first offset to before the second.
    Range(u64, u64),
    /// The elements that [`Large::unchecked`] counts at one end of a list.
    End(End),
    /// The entries of a stream from this id on.
    Entries(Id),
    /// The names, positions and counters of the groups of a stream.
    Groups,
    /// The same, with all consumers and pending entries.
    WholeGroups,
    /// The consumers of a group.
    Consumers(Bytes),
    /// The pending entries of a group from one id to another.
    Pending(Bytes, Id, Id),
}

impl Part {
    fn bytes(&self) -> usize {
        OVERHEAD_BYTES[0]
            + match self {
                Part::Elements(_, names) => weight(names),
                Part::Scan(_, _, name) | Part::Consumers(name) | Part::Pending(name, ..) => name.len(),
                Part::Outline(_) | Part::Range(..) | Part::End(_) | Part::Entries(_) => 0,
                Part::Groups | Part::WholeGroups => 0,
            }
    }
}

/// The parts that have to be compared.
#[derive(Default)]
pub(super) struct Due {
    parts: HashMap<Place, BTreeSet<Part>>,
    bytes: usize,
}

impl Due {
    pub(super) fn insert(&mut self, place: &Place, part: Part) {
        let parts = self.parts.entry(place.clone()).or_insert_with(|| {
            self.bytes += OVERHEAD_BYTES[1] + place.1.len();
            BTreeSet::new()
        });
        let is_covered =
            matches!(part, Part::Entries(_)) && parts.range(Part::Entries(0)..=part.clone()).next().is_some();
        let bytes = part.bytes();
        if !is_covered && parts.insert(part) {
            self.bytes += bytes;
        }
    }

    fn remove(&mut self, place: &Place, part: &Part) {
        if self.parts.get_mut(place).is_some_and(|parts| parts.remove(part)) {
            self.bytes -= part.bytes();
        }
    }

    pub(super) fn contains(&self, place: &Place) -> bool {
        self.parts.contains_key(place)
    }

    pub(super) fn places(&self) -> impl Iterator<Item = &Place> {
        self.parts.keys()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    pub(super) fn is_crowded(&self) -> bool {
        self.bytes >= DUE_BYTES_MAX / 4
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes >= DUE_BYTES_MAX
    }

    /// Returns the parts of each key, in the order of the databases.
    pub(super) fn take(&mut self) -> Vec<(Place, BTreeSet<Part>)> {
        let mut all: Vec<_> = std::mem::take(self).parts.into_iter().collect();
        all.sort_unstable_by_key(|((database, _), _)| *database);
        all
    }
}

/// A key that is equal on both sides, except for its parts that are due.
pub(super) struct Large {
    pub(super) shape: Shape,
    pub(super) expires_ms: Option<u64>,
    /// The average size of its elements, in bytes.
    pub(super) element_bytes: usize,
    /// For each [`End`] of a list, at least the number of elements there that were not compared.
    pub(super) unchecked: [u64; 2],
    /// Whether its fields or members are being listed, and so its length may still be wrong.
    pub(super) is_scanning: bool,
    /// Whether members were set right during that.
    pub(super) is_mended: bool,
}

impl Large {
    /// Returns `None` for a value that is so small that comparing all of it takes no time, and for
    /// that of a module, which has no parts that both sides can read.
    pub(super) fn of(digest: &Digest) -> Option<Large> {
        let shapes = [
            (Shape::String, &[BITMAP][..]),
            (Shape::List, &[LIST]),
            (Shape::Set, &[SET]),
            (Shape::Hash, &[HASH, EXPIRING_HASH]),
            (Shape::SortedSet, &[SORTED_SET]),
            (Shape::Stream, &[STREAM, STREAM_GROUP, STREAM_PENDING, STREAM_PRODUCERS]),
        ];
        let shape = shapes.iter().find(|(_, kinds)| kinds.contains(&digest.kind)).map_or(Shape::String, |it| it.0);
        let large = Large {
            shape,
            element_bytes: digest.bytes / digest.length.max(1) as usize,
            expires_ms: digest.expires_ms,
            unchecked: [0, 0],
            is_scanning: false,
            is_mended: false,
        };
        (digest.kind != RDB_VALUE && (digest.length > SMALL_MAX.0 || digest.bytes > SMALL_MAX.1)).then_some(large)
    }

    /// Returns the parts that make up all of the value.
    pub(super) fn begin_sweep(&mut self) -> Vec<Part> {
        let mut parts = vec![Part::Outline(self.shape)];
        let part = match self.shape {
            Shape::String => Part::Range(0, u64::MAX),
            Shape::List => {
                self.unchecked[End::Tail as usize] = u32::MAX.into();
                Part::End(End::Tail)
            }
            Shape::Set | Shape::Hash | Shape::SortedSet => {
                self.is_scanning = true;
                Part::Scan(self.shape, Side::Source, "0".into())
            }
            Shape::Stream => {
                parts.push(Part::WholeGroups);
                Part::Entries(0)
            }
        };
        parts.push(part);
        parts
    }

    /// Makes the parts due that a write has changed until `now_ms`. Returns `None` if that may be
    /// all of the value. What a write only removes shows in the length.
    pub(super) fn on_write(
        &mut self,
        place: &Place,
        write: &Write,
        reply: &Reply,
        now_ms: u64,
        due: &mut Due,
    ) -> Option<()> {
        if due.is_full() || self.expires_ms.is_some_and(|expires_ms| expires_ms <= now_ms) {
            return None;
        }
        match write.action(now_ms) {
            Action::Copy if write.keys()[0] == *place => return Some(()),
            Action::Replace(_) | Action::Copy | Action::Move => return None,
            Action::Retime(lifetime) => self.expires_ms = lifetime.after(None),
            Action::SetFields(_, fields) | Action::RetimeFields(_, fields) => {
                for field in fields {
                    due.insert(place, Part::Elements(Shape::Hash, vec![field.clone()]));
                }
            }
            Action::Edit => self.on_edit(place, write, reply, due)?,
        }
        due.insert(place, Part::Outline(self.shape));
        Some(())
    }

    fn on_edit(&mut self, place: &Place, write: &Write, reply: &Reply, due: &mut Due) -> Option<()> {
        let words = write.words.as_deref()?;
        let (shape, arguments) = (self.shape, words.get(2..)?);
        let mut members = |names: &mut dyn Iterator<Item = &Bytes>| {
            names.for_each(|name| due.insert(place, Part::Elements(shape, vec![name.clone()])));
        };
        match (shape, write.name.as_str()) {
            (Shape::Set, "SADD" | "SREM") | (Shape::SortedSet, "ZREM") => members(&mut arguments.iter()),
            (Shape::Set, "SMOVE") | (Shape::SortedSet, "ZINCRBY") => members(&mut arguments.last().into_iter()),
            // Options come first. One that is taken for a member does no harm.
            (Shape::SortedSet, "ZADD") => members(&mut arguments.iter().rev().step_by(2)),
            (Shape::SortedSet, "GEOADD") => members(&mut arguments.iter().rev().step_by(3)),
            (Shape::SortedSet, name) if name.starts_with("ZPOP") || name.starts_with("ZREMRANGE") => {}
            (Shape::List, _) => self.on_list(place, write, words, due)?,
            (Shape::String, name) => {
                for (start, length) in written_bytes(name, arguments, reply)? {
                    let end = start.saturating_add(length).checked_next_multiple_of(BLOCK_BYTES)?;
                    due.insert(place, Part::Range(start - start % BLOCK_BYTES, end));
                }
            }
            (Shape::Stream, name) => on_stream(place, name, words, due)?,
            (Shape::Set | Shape::Hash | Shape::SortedSet, _) => return None,
        }
        Some(())
    }

    fn on_list(&mut self, place: &Place, write: &Write, words: &[Bytes], due: &mut Due) -> Option<()> {
        let end = |word: &Bytes| if word.eq_ignore_ascii_case(b"LEFT") { End::Head } else { End::Tail };
        let popped = || words.get(2).map_or(Some(1), |count| parse::<i64>(count)).map(i64::saturating_neg);
        let moved = |from, to| [from, to].into_iter().zip([-1, 1]).zip(write.keys()).filter(|(_, key)| *key == place);
        let growth: Vec<(End, i64)> = match write.name.as_str() {
            "LPUSH" | "LPUSHX" => vec![(End::Head, words.len() as i64 - 2)],
            "RPUSH" | "RPUSHX" => vec![(End::Tail, words.len() as i64 - 2)],
            "LPOP" => vec![(End::Head, popped()?)],
            "RPOP" => vec![(End::Tail, popped()?)],
            "RPOPLPUSH" => moved(End::Tail, End::Head).map(|(growth, _)| growth).collect(),
            "LMOVE" => moved(end(words.get(3)?), end(words.get(4)?)).map(|(growth, _)| growth).collect(),
            // These carry their element, so equal lists stay equal.
            "LINSERT" => vec![(End::Head, 1), (End::Tail, 1)],
            "LSET" | "LREM" | "LTRIM" => Vec::new(),
            _ => return None,
        };
        for (end, count) in growth {
            self.unchecked[end as usize] = self.unchecked[end as usize].saturating_add_signed(count);
            if count > 0 {
                due.insert(place, Part::End(end));
            }
        }
        Some(())
    }
}

/// The offset and the length of each range that a command has written to a string.
fn written_bytes(name: &str, arguments: &[Bytes], reply: &Reply) -> Option<Vec<(u64, u64)>> {
    match (name, arguments) {
        ("SETBIT", [offset, _]) => Some(vec![(parse::<u64>(offset)? / 8, 1)]),
        ("SETRANGE", [offset, bytes]) => Some(vec![(parse(offset)?, bytes.len() as u64)]),
        ("APPEND", [bytes]) => {
            let length = bytes.len() as u64;
            Some(vec![(u64::try_from(reply.as_integer()?).ok()?.checked_sub(length)?, length)])
        }
        ("BITFIELD", _) => {
            let is_write = |words: &&[Bytes]| matches!(&words[0].to_ascii_uppercase()[..], b"SET" | b"INCRBY");
            let range = |words: &[Bytes]| {
                let bits = parse::<u64>(words[1].get(1..)?)?;
                let (offset, unit) = words[2].strip_prefix(b"#").map_or((&words[2][..], 1), |index| (index, bits));
                Some((parse::<u64>(offset)?.checked_mul(unit)? / 8, bits / 8 + 2))
            };
            arguments.windows(3).filter(is_write).map(range).collect()
        }
        _ => None,
    }
}

fn on_stream(place: &Place, name: &str, words: &[Bytes], due: &mut Due) -> Option<()> {
    let ids = |from: usize| words.iter().skip(from).map_while(|word| id_of(word));
    let pending = |id: Id| Part::Pending(words[2].clone(), id, id);
    let listed = || words.iter().skip(3).position(|word| word.eq_ignore_ascii_case(b"IDS")).map(|at| at + 5);
    match name {
        "XADD" => due.insert(place, Part::Entries(id_of(&added_id(words)?)?)),
        "XCLAIM" => ids(5).for_each(|id| due.insert(place, pending(id))),
        "XNACK" => ids(listed()?).for_each(|id| due.insert(place, pending(id))),
        "XACK" => ids(3).for_each(|id| due.remove(place, &pending(id))),
        "XACKDEL" => ids(listed()?).for_each(|id| due.remove(place, &pending(id))),
        "XDEL" | "XDELEX" | "XTRIM" | "XSETID" | "XGROUP" | "XCFGSET" | "XIDMPRECORD" => {}
        _ => return None,
    }
    due.insert(place, Part::Groups);
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The parts of the key `k` that are due after some writes, without its outline.
    fn due(shape: Shape, lines: &'static str) -> Option<(Vec<Part>, [u64; 2])> {
        let mut large = Large {
            shape,
            element_bytes: 1,
            expires_ms: None,
            unchecked: [0, 0],
            is_scanning: false,
            is_mended: false,
        };
        let (place, mut due) = ((0, "k".into()), Due::default());
        for line in lines.split("; ") {
            large.on_write(&place, &Write::parse(line), &Reply::Integer(513), 100, &mut due)?;
        }
        let parts = due.take().into_iter().flat_map(|(_, parts)| parts);
        Some((parts.filter(|part| *part != Part::Outline(shape)).collect(), large.unchecked))
    }

    #[test]
    fn a_write_makes_due_what_it_has_written() {
        let member = |name: &'static str| Part::Elements(Shape::SortedSet, vec![name.into()]);
        let members = due(Shape::SortedSet, "ZADD k GT 1 a 2 b; ZPOPMIN k; ZINCRBY k 1 c").unwrap().0;
        assert!(["a", "b", "c"].into_iter().all(|name| members.contains(&member(name))));
        assert_eq!(
            due(Shape::List, "LPUSH k a b c; LPOP k; RPOP k 5; LMOVE k k LEFT RIGHT; LMOVE other k LEFT RIGHT"),
            Some((vec![Part::End(End::Head), Part::End(End::Tail)], [1, 2]))
        );
        assert_eq!(
            due(Shape::String, "APPEND k ab; SETBIT k 8192 1; BITFIELD k GET u8 0 SET u16 #1024 1").unwrap().0,
            [Part::Range(256, 768), Part::Range(1_024, 1_280), Part::Range(2_048, 2_304)]
        );
        let consumed = "XADD k MAXLEN = 9 0-7 a b; XADD k 0-8 a b; XCLAIM k g c 0 0-1 0-2 TIME 5; XACK k g 0-1";
        assert_eq!(
            due(Shape::Stream, consumed).unwrap().0,
            [Part::Entries(7), Part::Groups, Part::Pending("g".into(), 2, 2)]
        );
    }

    #[test]
    fn all_is_due_after_an_unknown_write_a_new_value_or_the_expiry() {
        for lines in ["RPUSH k a", "SUNIONSTORE k a", "COPY a k REPLACE", "PEXPIREAT k 50; PERSIST k"] {
            assert_eq!(due(Shape::Set, lines), None, "{lines}");
        }
        assert!(due(Shape::Set, "COPY k a; PEXPIREAT k 150; PERSIST k").is_some());
    }
}
