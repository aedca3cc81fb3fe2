//! How a set is stored.
//!
//! The first byte of the body chooses one of three forms. The small ones have the order of Redis.
//! A set that has left a form does not return to it.
//!
//! | Byte | Members            | Rest of the body                                         |
//! |------|--------------------|----------------------------------------------------------|
//! | 0    | up to 512 integers | the lowest, and the difference from each to the next     |
//! | 1    | a few of any kind  | [`Packed`] names with empty values                       |
//! | 2    | any                | a [`Tree`] whose keys are a [`position`] and the member  |
//!
//! The lowest integer is stored as its 64 bits in two's complement, like an unsigned number. The
//! position has 8 bytes, big-endian.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::iter::Peekable;
use std::ops::Deref;

use outboard_sdk::Value;
use outboard_sdk::args::parse_i64;

use crate::compare::{ByWords, compare, equal};
use crate::elements::{BATCH_MIN, Packed, pick, position, reads_all};
use crate::keyspace::{Collection, Kind, Parts, PartsMut};
use crate::tree::{Elements, Finder, Tree};
use outboard_lua::codec::{Reader, put_number};

const INTEGERS_MAX: usize = 512;
const POSITION_BYTES: usize = 8;

pub(crate) enum Set {
    Integers(Vec<i64>),
    Small(Packed),
    Large(Tree),
}

impl Default for Set {
    fn default() -> Set {
        Set::Integers(Vec::new())
    }
}

impl Collection for Set {
    const KIND: Kind = Kind::Set;

    fn decode(body: &mut Reader<'_>) -> Set {
        match body.array() {
            [0] => {
                let (mut integers, mut last) = (Vec::with_capacity(body.0.len() + 1), 0i64);
                while !body.is_empty() {
                    last = last.wrapping_add_unsigned(body.number());
                    integers.push(last);
                }
                Set::Integers(integers)
            }
            [1] => Set::Small(Packed::decode(body)),
            _ => Set::Large(Tree::decode(body)),
        }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Set::Integers(integers) => {
                out.push(0);
                let mut last = 0;
                for integer in integers {
                    put_number(out, integer.wrapping_sub(std::mem::replace(&mut last, *integer)) as u64);
                }
            }
            Set::Small(packed) => {
                out.push(1);
                packed.encode(out);
            }
            Set::Large(tree) => {
                out.push(2);
                tree.encode(out);
            }
        }
    }

    fn is_gone(&self) -> bool {
        self.len() == 0
    }
}

/// Whether a set keeps its members in the order of their insertion, as it does wherever Redis does.
#[inline(always)]
fn stays_small(packed: &Packed) -> bool {
    const REDIS_MEMBERS_MAX: u64 = 128;
    const REDIS_MEMBER_BYTES_MAX: usize = 64;
    !packed.is_too_large()
        || packed.len() <= REDIS_MEMBERS_MAX && packed.iter().all(|(member, _)| member.len() <= REDIS_MEMBER_BYTES_MAX)
}

impl Set {
    /// Creates a set of members that differ from each other.
    pub(crate) fn build(parts: &mut PartsMut<'_, '_>, members: Vec<Vec<u8>>) -> Set {
        if members.len() <= INTEGERS_MAX && members.iter().all(|member| parse_i64(member).is_some()) {
            let mut set = Set::default();
            members.iter().for_each(|member| set.insert(parts, member));
            return set;
        }
        let mut packed = Packed::default();
        let is_small = members.iter().all(|member| {
            Packed::can_hold(member.len()) && {
                packed.push(member, b"");
                stays_small(&packed)
            }
        });
        if is_small {
            return Set::Small(packed);
        }
        let mut tree = Tree::default();
        tree.insert_at(parts, 0, sorted_keys(members).iter().map(|key| (&key[..], &[][..])));
        Set::Large(tree)
    }

    /// Estimates the bytes of the parts from this many members.
    pub(crate) fn estimated_bytes(&self, parts: Parts<'_>, samples: u64) -> u64 {
        match self {
            Set::Integers(_) | Set::Small(_) => 0,
            Set::Large(tree) => tree.estimated_bytes(parts, samples),
        }
    }

    pub(crate) fn len(&self) -> u64 {
        match self {
            Set::Integers(integers) => integers.len() as u64,
            Set::Small(packed) => packed.len(),
            Set::Large(tree) => tree.len(),
        }
    }

    pub(crate) fn contains(&self, parts: &Parts<'_>, member: &[u8]) -> bool {
        match self {
            Set::Integers(integers) => parse_i64(member).is_some_and(|member| integers.binary_search(&member).is_ok()),
            Set::Small(packed) => packed.get(member).is_some(),
            Set::Large(tree) => tree.search(parts, &tree_key(member)).is_ok(),
        }
    }

    pub(crate) fn members<'a>(&'a self, parts: Parts<'a>) -> Box<dyn Iterator<Item = Vec<u8>> + 'a> {
        self.members_from(parts, 0)
    }

    pub(crate) fn members_from<'a>(&'a self, parts: Parts<'a>, rank: u64) -> Box<dyn Iterator<Item = Vec<u8>> + 'a> {
        let rank = rank.min(self.len());
        match self {
            Set::Integers(integers) => Box::new(integers[rank as usize..].iter().map(text)),
            Set::Small(packed) => Box::new(packed.iter().skip(rank as usize).map(|(member, _)| member.to_vec())),
            Set::Large(tree) => Box::new(tree.range(parts, rank..tree.len(), false).map(|(key, _)| member(key))),
        }
    }

    /// Returns the members with these ranks.
    pub(super) fn members_at(&self, parts: Parts<'_>, ranks: &[u64]) -> Vec<Vec<u8>> {
        if reads_all(ranks.len() as u64, self.len()) {
            return pick(self.members(parts), ranks, |member| member);
        }
        let at = |&rank: &u64| match self {
            Set::Integers(integers) => integers.get(rank as usize).map(text),
            Set::Small(packed) => packed.iter().nth(rank as usize).map(|(member, _)| member.to_vec()),
            Set::Large(tree) => tree.at(&parts, rank).map(|(key, _)| member(key)),
        };
        ranks.iter().map(|rank| at(rank).expect("a rank is below the number of members")).collect()
    }

    /// Adds members. Returns how many are new.
    pub(super) fn extend(&mut self, parts: &mut PartsMut<'_, '_>, members: Vec<Value>) -> u64 {
        let len_before = self.len();
        match self {
            Set::Large(tree) if members.len() >= BATCH_MIN => apply(tree, parts, members, Some(b"")),
            _ if members.len() > INTEGERS_MAX => {
                // This writes each page once, so a command can add many more members.
                let given = members.into_iter().map(|member| member.0);
                let all = distinct(&mut self.members(parts.read()).chain(given));
                if all.len() as u64 > len_before {
                    *self = Set::build(parts, as_if_added(all));
                }
            }
            Set::Integers(_) | Set::Small(_) | Set::Large(_) => {
                members.iter().for_each(|member| self.insert(parts, member))
            }
        }
        self.len() - len_before
    }

    fn insert(&mut self, parts: &mut PartsMut<'_, '_>, member: &[u8]) {
        let members = match self {
            Set::Integers(integers) => {
                match parse_i64(member).map(|integer| (integer, integers.binary_search(&integer))) {
                    Some((_, Ok(_))) => return,
                    Some((integer, Err(rank))) if integers.len() < INTEGERS_MAX => {
                        return integers.insert(rank, integer);
                    }
                    _ => integers.iter().map(text).chain([member.to_vec()]).collect(),
                }
            }
            Set::Small(packed) if !Packed::can_hold(member.len()) => {
                packed.iter().map(|(member, _)| member).chain([member]).map(<[u8]>::to_vec).collect()
            }
            Set::Small(packed) => {
                packed.insert(member, b"");
                if stays_small(packed) {
                    return;
                }
                packed.iter().map(|(member, _)| member.to_vec()).collect()
            }
            Set::Large(tree) => {
                tree.insert(parts, &tree_key(member), b"");
                return;
            }
        };
        *self = Set::build(parts, members);
    }

    /// Removes members. Returns how many existed.
    pub(super) fn remove_all(&mut self, parts: &mut PartsMut<'_, '_>, members: &[Value]) -> u64 {
        let len_before = self.len();
        match self {
            Set::Large(tree) if members.len() >= BATCH_MIN => {
                apply(tree, parts, members.iter().map(|member| &member[..]), None)
            }
            Set::Integers(_) | Set::Small(_) | Set::Large(_) => {
                members.iter().for_each(|member| _ = self.remove(parts, member))
            }
        }
        len_before - self.len()
    }

    /// Removes a member. Returns true if it existed.
    fn remove(&mut self, parts: &mut PartsMut<'_, '_>, member: &[u8]) -> bool {
        match self {
            Set::Integers(integers) => {
                let rank = parse_i64(member).and_then(|member| integers.binary_search(&member).ok());
                rank.map(|rank| integers.remove(rank)).is_some()
            }
            Set::Small(packed) => packed.remove(member),
            Set::Large(tree) => tree.remove(parts, &tree_key(member)),
        }
    }

    /// Removes the members with these ranks, which must ascend, and returns them.
    pub(super) fn take(&mut self, parts: &mut PartsMut<'_, '_>, ranks: &[u64]) -> Vec<Vec<u8>> {
        if let (Set::Large(tree), &[rank]) = (&mut *self, ranks) {
            let mut taken = Vec::new();
            tree.take_keys(parts, rank..rank + 1, &mut |_, key| taken.push(member(key.into_owned())));
            return taken;
        }
        let taken = self.members_at(parts.read(), ranks);
        match self {
            Set::Large(tree) => tree.remove_ranks(parts, ranks),
            Set::Integers(_) | Set::Small(_) => taken.iter().for_each(|member| _ = self.remove(parts, member)),
        }
        taken
    }
}

/// Adds members to a large set if there is a value, or else removes them.
fn apply(
    tree: &mut Tree,
    parts: &mut PartsMut<'_, '_>,
    members: impl IntoIterator<Item: Deref<Target = [u8]>>,
    value: Option<&[u8]>,
) {
    let keys = sorted_keys(members);
    let mut finder = Finder::new(Cow::Borrowed(tree), parts.read());
    let changed = keys.iter().filter(|key| finder.rank(key).is_some() != value.is_some());
    let changes: Vec<_> = changed.map(|key| (&key[..], value)).collect();
    tree.apply(parts, &changes);
}

/// The keys of members in a tree, in their order and each once.
fn sorted_keys(members: impl IntoIterator<Item: Deref<Target = [u8]>>) -> Vec<Vec<u8>> {
    let mut keys: Vec<Vec<u8>> = members.into_iter().map(|member| tree_key(&member)).collect();
    keys.sort_unstable_by(|one, other| compare(one, other));
    keys.dedup_by(|one, other| equal(one, other));
    keys
}

/// Iterates over the members of a large set and their positions, from a position on.
pub(super) fn iter_from<'a>(tree: &'a Tree, parts: Parts<'a>, position: u64) -> impl Iterator<Item = (u64, Vec<u8>)> {
    let first = tree.rank(&parts, &position.to_be_bytes());
    tree.range(parts, first..tree.len(), false).map(|(key, _)| (u64::from_be_bytes(Reader(&key).array()), member(key)))
}

/// Tells which members of one set, asked in the order of that set, are also in another.
pub(crate) enum Probe<'a> {
    Lookup(&'a Set, Parts<'a>),
    /// Large sets have the same order, so those of similar sizes are read side by side.
    Merge(Peekable<Elements<'a>>),
    /// Members that come in runs of that order share the reads of leaves.
    Runs(Finder<'a>),
}

impl<'a> Probe<'a> {
    pub(crate) fn new(asking: &Set, other: &'a Set, parts: Parts<'a>) -> Probe<'a> {
        match (asking, other) {
            (Set::Large(asking), Set::Large(tree)) if reads_all(asking.len(), tree.len()) => {
                Probe::Merge(tree.range(parts, 0..tree.len(), false).peekable())
            }
            _ => Probe::Lookup(other, parts),
        }
    }

    /// For members of any origin. It is fastest if they come in the order of their positions.
    pub(crate) fn in_runs(other: &'a Set, parts: Parts<'a>) -> Probe<'a> {
        match other {
            Set::Large(tree) => Probe::Runs(Finder::new(Cow::Borrowed(tree), parts)),
            Set::Integers(_) | Set::Small(_) => Probe::Lookup(other, parts),
        }
    }

    pub(crate) fn contains(&mut self, member: &[u8]) -> bool {
        match self {
            Probe::Lookup(set, parts) => set.contains(parts, member),
            Probe::Runs(finder) => finder.rank(&tree_key(member)).is_some(),
            Probe::Merge(rest) => {
                let wanted = tree_key(member);
                while rest.next_if(|(key, _)| compare(key, &wanted).is_lt()).is_some() {}
                rest.peek().is_some_and(|(key, _)| equal(key, &wanted))
            }
        }
    }
}

/// Drops the members that have occurred before.
pub(super) fn distinct(members: &mut dyn Iterator<Item = Vec<u8>>) -> Vec<Vec<u8>> {
    let mut places = BTreeMap::new();
    for member in members {
        let place = places.len();
        places.entry(ByWords(member)).or_insert(place);
    }
    let mut distinct = vec![Vec::new(); places.len()];
    places.into_iter().for_each(|(member, place)| distinct[place] = member.0);
    distinct
}

/// Gives members the order that a small set has after they were added one by one: the integers at
/// the start ascend.
pub(super) fn as_if_added(mut members: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
    let mut integers: Vec<i64> = members.iter().map_while(|member| parse_i64(member)).collect();
    integers.sort_unstable();
    members.iter_mut().zip(integers).for_each(|(member, integer)| *member = integer.to_string().into_bytes());
    members
}

fn text(integer: &i64) -> Vec<u8> {
    integer.to_string().into_bytes()
}

fn tree_key(member: &[u8]) -> Vec<u8> {
    [&position(member).to_be_bytes(), member].concat()
}

fn member(mut tree_key: Vec<u8>) -> Vec<u8> {
    tree_key.drain(..POSITION_BYTES);
    tree_key
}
