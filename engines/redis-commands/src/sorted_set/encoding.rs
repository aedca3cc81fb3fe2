//! How a sorted set is stored.
//!
//! The body is a byte and a [`Tree`], whose keys are a [`Score`] and the member. If the byte is 1,
//! a [`dictionary`] also maps each member to its score. If it is 0, the set has always been so
//! small that searching its tree is cheaper.

use std::cmp::Ordering;
use std::ops::Range;

use outboard_sdk::{Map, Pair, Result, Value};

use crate::compare::{ByWords, compare, equal};
use crate::elements::BATCH_MIN;
use crate::elements::dictionary::{self, Lookup, Values};
use crate::keyspace::{Collection, Kind, Owner, Parts, PartsMut, prefixed};
use crate::tree::{Root, Tree};
use outboard_lua::codec::Reader;

/// A set without a dictionary has at most this many members.
const SMALL_MEMBERS_MAX: u64 = 24;
/// A set without a dictionary has no longer member than this, in bytes.
const SMALL_MEMBER_BYTES_MAX: usize = 128;

/// Building or copying a set holds about this many bytes of members in memory at a time.
const BATCH_BYTES: usize = 1 << 20;
/// Changes in any order hold more, because each batch may write every leaf.
const CHANGES_BYTES: usize = 8 << 20;
/// What a member takes in a batch beside its bytes.
const BATCH_MEMBER_BYTES: usize = 32;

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

/// Returns the score that a member gets, from its present one and the given one. `None` leaves the
/// member alone.
pub(super) type NewScore<'f> = &'f mut dyn FnMut(Option<f64>, f64) -> Result<Option<f64>>;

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
    /// Estimates the stored bytes from this many members.
    pub(crate) fn estimated_bytes(&self, parts: Parts<'_>, samples: u64) -> u64 {
        let scores = if self.has_dictionary { dictionary::estimated_bytes(parts, self.tree.len(), samples) } else { 0 };
        self.tree.estimated_bytes(parts, samples) + scores
    }

    /// Creates a set of members that differ from each other.
    pub(crate) fn build(parts: &mut PartsMut<'_, '_>, mut members: Vec<Scored>) -> SortedSet {
        sort(&mut members);
        let (mut set, mut members) = (SortedSet::default(), members.into_iter());
        while members.len() > 0 {
            set.append(parts, &batch(members.by_ref().map(|(member, score)| tree_key(score, &member))));
        }
        set
    }

    /// Adds the members with these ranks in a set of another owner. They must follow all others.
    pub(super) fn append_copy(
        &mut self,
        parts: &mut PartsMut<'_, '_>,
        from: &SortedSet,
        owner: Owner,
        mut ranks: Range<u64>,
    ) {
        while !ranks.is_empty() {
            let keys = batch(from.tree.range(parts.read_other(owner), ranks.clone(), false).map(|(key, _)| key));
            assert!(!keys.is_empty(), "only existing members are copied");
            self.append(parts, &keys);
            ranks.start += keys.len() as u64;
        }
    }

    /// Adds new members by their keys, which ascend and follow all others.
    fn append(&mut self, parts: &mut PartsMut<'_, '_>, keys: &[Vec<u8>]) {
        let len = self.len() + keys.len() as u64;
        if !self.has_dictionary && keys.iter().any(|key| needs_dictionary(len, &key[Score::BYTES..])) {
            self.add_dictionary(parts);
        }
        self.tree.insert_at(parts, self.len(), keys.iter().map(|key| (&key[..], &[][..])));
        if self.has_dictionary {
            keys.iter().for_each(|key| add_to_dictionary(parts, key));
        }
    }

    fn add_dictionary(&mut self, parts: &mut PartsMut<'_, '_>) {
        let all: Vec<Pair> = self.tree.range(parts.read(), 0..self.len(), false).collect();
        all.iter().for_each(|(key, _)| add_to_dictionary(parts, key));
        self.has_dictionary = true;
    }

    pub(crate) fn len(&self) -> u64 {
        self.tree.len()
    }

    pub(crate) fn score(&self, parts: &Parts<'_>, member: &[u8]) -> Option<f64> {
        if self.has_dictionary {
            return score_of(&look_up(parts, member));
        }
        self.tree.find_map(*parts, |key| equal(&key[Score::BYTES..], member).then(|| Score::read(key)))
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

    /// Adds members or changes their scores, one after the other. Returns the number of changes,
    /// and whether the set has to be saved.
    pub(super) fn put_all(
        &mut self,
        parts: &mut PartsMut<'_, '_>,
        members: Vec<Scored>,
        new_score: NewScore<'_>,
    ) -> Result<(u64, Root)> {
        let mut changes = Changes::new(members.len());
        let mut count = 0;
        let mut root = Root::Unchanged;
        for (member, given) in members {
            let mut lookup = self.has_dictionary.then(|| look_up(&parts.read(), &member));
            let old = lookup.as_ref().map_or_else(|| self.score(&parts.read(), &member), score_of);
            let Some(score) = new_score(old, given)?.filter(|score| old != Some(*score)) else { continue };
            if lookup.is_none() && old.is_none() && needs_dictionary(self.len() + 1, &member) {
                self.add_dictionary(parts);
                lookup = Some(look_up(&parts.read(), &member));
            }
            if let Some(lookup) = lookup {
                lookup.put(parts, &Score::new(score).bytes());
            }
            if changes.set_score(self, parts, &member, old, score) == Root::Changed {
                root = Root::Changed;
            }
            count += 1;
        }
        changes.apply(self, parts);
        Ok((count, root))
    }

    /// Removes members. Returns how many existed.
    pub(super) fn remove_all(&mut self, parts: &mut PartsMut<'_, '_>, members: &[Value]) -> u64 {
        let (mut changes, len_before) = (Changes::new(members.len()), self.len());
        for member in members {
            let lookup = self.has_dictionary.then(|| look_up(&parts.read(), member));
            if let Some(score) = lookup.as_ref().map_or_else(|| self.score(&parts.read(), member), score_of) {
                lookup.into_iter().for_each(|lookup| _ = lookup.remove(parts));
                changes.add(self, parts, tree_key(score, member), None);
            }
        }
        changes.apply(self, parts);
        len_before - self.len()
    }

    /// Removes the members with these ranks one by one, and passes each to a function.
    pub(super) fn take(&mut self, parts: &mut PartsMut<'_, '_>, ranks: Range<u64>, visit: &mut dyn FnMut(&[u8], f64)) {
        self.tree.take_keys(parts, ranks, &mut |parts, key| {
            if self.has_dictionary {
                dictionary::remove_existing(parts, &key[Score::BYTES..], Values::Short);
            }
            visit(&key[Score::BYTES..], Score::read(&key));
        });
    }
}

/// Changes of the tree that are yet to be written, so that each leaf is written less often. They
/// wait only while the dictionary answers all lookups.
struct Changes {
    is_batch: bool,
    waiting: Map<ByWords<Vec<u8>>, Option<&'static [u8]>>,
    bytes: usize,
}

impl Changes {
    fn new(members: usize) -> Changes {
        Changes { is_batch: members >= BATCH_MIN, waiting: Map::new(), bytes: 0 }
    }

    fn can_wait(&self, set: &SortedSet) -> bool {
        self.is_batch && set.has_dictionary
    }

    /// Gives a member a score that differs from its old one.
    #[inline(always)]
    fn set_score(
        &mut self,
        set: &mut SortedSet,
        parts: &mut PartsMut<'_, '_>,
        member: &[u8],
        old: Option<f64>,
        score: f64,
    ) -> Root {
        if let Some(old) = old {
            if !self.can_wait(set) {
                return set.tree.rekey(parts, tree_key(old, member), Score::new(score).bytes());
            }
            self.add(set, parts, tree_key(old, member), None);
        }
        self.add(set, parts, tree_key(score, member), Some(b""));
        Root::Changed
    }

    /// Inserts a key if there is a value, or else removes it.
    fn add(&mut self, set: &mut SortedSet, parts: &mut PartsMut<'_, '_>, key: Vec<u8>, value: Option<&'static [u8]>) {
        if self.can_wait(set) {
            self.bytes += key.len() + BATCH_MEMBER_BYTES;
            self.waiting.insert(ByWords(key), value);
            if self.bytes >= CHANGES_BYTES {
                self.apply(set, parts);
            }
        } else if let Some(value) = value {
            set.tree.insert(parts, &key, value);
        } else {
            set.tree.remove(parts, &key);
        }
    }

    fn apply(&mut self, set: &mut SortedSet, parts: &mut PartsMut<'_, '_>) {
        if std::mem::take(&mut self.bytes) > 0 {
            let waiting = std::mem::take(&mut self.waiting);
            set.tree.apply(parts, &waiting.iter().map(|(key, value)| (&key.0[..], *value)).collect::<Vec<_>>());
        }
    }
}

/// Sorts members by their ranks.
pub(super) fn sort(members: &mut [Scored]) {
    members.sort_unstable_by(|a, b| a.1.partial_cmp(&b.1).unwrap_or(Ordering::Equal).then_with(|| compare(&a.0, &b.0)));
}

/// Takes keys until they fill a batch.
fn batch(mut keys: impl Iterator<Item = Vec<u8>>) -> Vec<Vec<u8>> {
    let (mut batch, mut bytes) = (Vec::new(), 0);
    while bytes < BATCH_BYTES
        && let Some(key) = keys.next()
    {
        bytes += key.len() + BATCH_MEMBER_BYTES;
        batch.push(key);
    }
    batch
}

fn look_up<'m>(parts: &Parts<'_>, member: &'m [u8]) -> Lookup<'m> {
    dictionary::look_up(parts, member, Values::Short)
}

fn score_of(lookup: &Lookup<'_>) -> Option<f64> {
    lookup.short_value().map(Score::read)
}

fn needs_dictionary(len: u64, member: &[u8]) -> bool {
    len > SMALL_MEMBERS_MAX || member.len() > SMALL_MEMBER_BYTES_MAX
}

fn add_to_dictionary(parts: &mut PartsMut<'_, '_>, tree_key: &[u8]) {
    let (score, member) = tree_key.split_at(Score::BYTES);
    dictionary::put_new(parts, member, score);
}

fn tree_key(score: f64, member: &[u8]) -> Vec<u8> {
    prefixed(Score::new(score).bytes(), member)
}

fn scored((mut key, _): Pair) -> Scored {
    let score = Score::read(&key);
    key.drain(..Score::BYTES);
    (key, score)
}
