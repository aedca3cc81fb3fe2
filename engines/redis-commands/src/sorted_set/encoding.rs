//! How a sorted set is stored.
//!
//! The body is a byte and a [`Tree`], whose keys are a [`Score`] and the member. If the byte is 1,
//! a [`dictionary`] also maps each member to its score. If it is 0, the set has always been so
//! small that searching its tree is cheaper.

use std::cmp::Ordering;
use std::ops::Range;

use outboard_sdk::Pair;

use crate::codec::Reader;
use crate::elements::dictionary;
use crate::keyspace::{Collection, Kind, Parts, PartsMut};
use crate::tree::Tree;

/// A set without a dictionary has at most this many members.
const SMALL_MEMBERS_MAX: u64 = 24;
/// A set without a dictionary has no longer member than this, in bytes.
const SMALL_MEMBER_BYTES_MAX: usize = 128;

/// A member and its score.
pub(crate) type Scored = (Vec<u8>, f64);

/// A stored score: 8 bytes that are ordered like the numbers. -0 is stored as 0.
#[derive(Copy, Clone)]
pub(super) struct Score(u64);

impl Score {
    const BYTES: usize = 8;
    const SIGN: u64 = 1 << 63;

    pub(super) fn new(score: f64) -> Score {
        let bits = score.to_bits();
        Score(if score < 0.0 { !bits } else { bits | Score::SIGN })
    }

    /// The score with which these bytes begin.
    pub(super) fn read(bytes: &[u8]) -> f64 {
        let bits = u64::from_be_bytes(Reader(bytes).array());
        f64::from_bits(if bits & Score::SIGN == 0 { !bits } else { bits & !Score::SIGN })
    }

    fn bytes(self) -> [u8; Score::BYTES] {
        self.0.to_be_bytes()
    }
}

/// A place between the members that are below a value and those above it.
#[derive(Copy, Clone)]
pub(crate) enum Cut<T> {
    Before(T),
    After(T),
}

#[derive(Default)]
pub(crate) struct SortedSet {
    has_dictionary: bool,
    tree: Tree,
}

impl Collection for SortedSet {
    const KIND: Kind = Kind::SortedSet;

    fn decode(body: &mut Reader<'_>) -> SortedSet {
        SortedSet { has_dictionary: body.array() == [1], tree: Tree::decode(body) }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.has_dictionary.into());
        self.tree.encode(out);
    }

    fn is_gone(&self) -> bool {
        self.tree.is_empty()
    }
}

impl SortedSet {
    /// Creates a set of members that differ from each other.
    pub(super) fn build(parts: &mut PartsMut<'_, '_>, mut members: Vec<Scored>) -> SortedSet {
        sort(&mut members);
        let has_dictionary = members.iter().any(|(member, _)| needs_dictionary(members.len() as u64, member));
        let keys: Vec<Vec<u8>> = members.into_iter().map(|(member, score)| tree_key(score, &member)).collect();
        let mut tree = Tree::default();
        if !keys.is_empty() {
            tree.insert_at(parts, 0, keys.iter().map(|key| (&key[..], &[][..])));
        }
        if has_dictionary {
            keys.iter().for_each(|key| add_to_dictionary(parts, key));
        }
        SortedSet { has_dictionary, tree }
    }

    pub(crate) fn len(&self) -> u64 {
        self.tree.len()
    }

    pub(crate) fn score(&self, parts: &Parts<'_>, member: &[u8]) -> Option<f64> {
        if self.has_dictionary {
            return dictionary::get(parts, member).map(|score| Score::read(&score));
        }
        // Members tend to differ at their ends.
        let is_it = |found: &[u8]| found.last() == member.last() && found == member;
        self.tree.find_map(*parts, |key| is_it(&key[Score::BYTES..]).then(|| Score::read(key)))
    }

    /// Returns the rank of a member, which has this score.
    pub(super) fn rank(&self, parts: &Parts<'_>, member: &[u8], score: f64) -> u64 {
        self.tree.rank(parts, &tree_key(score, member))
    }

    /// Returns the number of members before a place among the scores.
    pub(crate) fn rank_of_score(&self, parts: &Parts<'_>, cut: Cut<f64>) -> u64 {
        let first_after = match cut {
            Cut::Before(f64::NEG_INFINITY) => return 0,
            Cut::After(f64::INFINITY) => return self.len(),
            Cut::Before(score) => Score::new(score),
            Cut::After(score) => Score(Score::new(score).0 + 1),
        };
        self.tree.rank(parts, &first_after.bytes())
    }

    /// Returns the number of members before a place among the members. That is only defined if
    /// their order by score is also their order by bytes, as it is if all scores are equal.
    pub(super) fn rank_of_member(&self, parts: &Parts<'_>, cut: &Cut<Vec<u8>>) -> u64 {
        let first_after = match cut {
            Cut::Before(member) => member.clone(),
            Cut::After(member) => [&member[..], &[0]].concat(),
        };
        let (mut low, mut high) = (0, self.len());
        let (Some((_, lowest)), Some((_, highest))) = (self.at(parts, 0), self.at(parts, high.saturating_sub(1)))
        else {
            return 0;
        };
        if lowest == highest {
            return self.rank(parts, &first_after, lowest);
        }
        while low < high {
            let middle = low.midpoint(high);
            if self.at(parts, middle).is_some_and(|(member, _)| member < first_after) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }

    pub(super) fn at(&self, parts: &Parts<'_>, rank: u64) -> Option<Scored> {
        self.tree.at(parts, rank).map(scored)
    }

    /// Iterates over the members with these ranks.
    pub(crate) fn range<'a>(
        &'a self,
        parts: Parts<'a>,
        ranks: Range<u64>,
        reverse: bool,
    ) -> impl Iterator<Item = Scored> {
        self.tree.range(parts, ranks, reverse).map(scored)
    }

    pub(super) fn all<'a>(&'a self, parts: Parts<'a>) -> impl Iterator<Item = Scored> {
        self.range(parts, 0..self.len(), false)
    }

    /// Gives a member a score. `old` is its present one, or `None` if it is new.
    pub(super) fn put(&mut self, parts: &mut PartsMut<'_, '_>, member: &[u8], old: Option<f64>, score: f64) {
        if !self.has_dictionary && old.is_none() && needs_dictionary(self.len() + 1, member) {
            let all: Vec<Pair> = self.tree.range(parts.read(), 0..self.len(), false).collect();
            all.iter().for_each(|(key, _)| add_to_dictionary(parts, key));
            self.has_dictionary = true;
        }
        if let Some(old) = old {
            self.tree.remove(parts, &tree_key(old, member));
        }
        let key = tree_key(score, member);
        self.tree.insert(parts, &key, b"");
        if self.has_dictionary {
            add_to_dictionary(parts, &key);
        }
    }

    /// Removes a member. Returns true if it existed.
    pub(super) fn remove(&mut self, parts: &mut PartsMut<'_, '_>, member: &[u8]) -> bool {
        let Some(score) = self.score(&parts.read(), member) else { return false };
        self.tree.remove(parts, &tree_key(score, member));
        if self.has_dictionary {
            dictionary::remove_existing(parts, member);
        }
        true
    }

    /// Removes the members with these ranks and returns them.
    pub(super) fn take(&mut self, parts: &mut PartsMut<'_, '_>, ranks: Range<u64>) -> Vec<Scored> {
        let taken: Vec<Scored> = self.tree.take_range(parts, ranks).into_iter().map(scored).collect();
        if self.has_dictionary {
            taken.iter().for_each(|(member, _)| dictionary::remove_existing(parts, member));
        }
        taken
    }
}

/// Sorts members by their ranks.
pub(super) fn sort(members: &mut [Scored]) {
    members.sort_unstable_by(|a, b| a.1.partial_cmp(&b.1).unwrap_or(Ordering::Equal).then_with(|| a.0.cmp(&b.0)));
}

fn needs_dictionary(len: u64, member: &[u8]) -> bool {
    len > SMALL_MEMBERS_MAX || member.len() > SMALL_MEMBER_BYTES_MAX
}

fn add_to_dictionary(parts: &mut PartsMut<'_, '_>, tree_key: &[u8]) {
    let (score, member) = tree_key.split_at(Score::BYTES);
    dictionary::put(parts, member, score);
}

fn tree_key(score: f64, member: &[u8]) -> Vec<u8> {
    [&Score::new(score).bytes(), member].concat()
}

fn scored((mut key, _): Pair) -> Scored {
    let score = Score::read(&key);
    key.drain(..Score::BYTES);
    (key, score)
}
