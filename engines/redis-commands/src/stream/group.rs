//! Consumer groups, consumers and pending entries as parts of their stream.
//!
//! | Part                       | Contents                                                      |
//! |----------------------------|---------------------------------------------------------------|
//! | `g`, while there are groups| a tree from the name of each group to the number of its part  |
//! | a number for each group    | the fields of a [`Group`], except `part`                      |
//! | a number for each consumer | the fields of a [`Consumer`], except `part`                   |
//!
//! A number that may be absent is stored as 0 or as itself plus 1. Engines before 0.4 ignore the
//! last three fields of a group, and do not store them.
//!
//! Invariant: an id is pending in a group exactly if it is pending at the consumer that its
//! [`Pending`] names, or is released.

use std::borrow::Cow;
use std::ops::{Range, RangeInclusive};

use outboard_sdk::{Map, Result};

use super::Stream;
use super::id::Id;
use super::order::Order;
use super::pending::{Change, Changes, Pending, PendingFinder};
use super::producers::Producers;
use crate::keyspace::{Owner, Parts, PartsMut};
use crate::tree::{Finder, Tree, estimate_sum};
use outboard_lua::codec::{Reader, put_bytes, put_number};

const GROUPS: &[u8] = b"g";

/// Maximum length of a consumer's name, in bytes.
const CONSUMER_NAME_BYTES_MAX: usize = 64 << 10;

/// Up to this many changes of pending entries are encoded at a time, which bounds their memory.
const SAVED_AT_ONCE_MAX: usize = 4096;

/// Cutting a range out of a consumer's pending ids costs as much as acknowledging this many.
const CUT_IDS_PER_CONSUMER_MIN: u64 = 32;

#[derive(Default)]
pub(super) struct Group {
    pub(super) part: u64,
    /// The last id that was delivered.
    pub(super) last_id: Id,
    /// The number of entries that were ever added up to `last_id`, if it is known.
    pub(super) entries_read: Option<u64>,
    /// From each id to its [`Pending`].
    pub(super) pending: Tree,
    /// From the name of each consumer to the number of its part.
    pub(super) consumers: Tree,
    /// The last turn of a pending entry.
    pub(super) turns: u64,
    /// Whether it keeps an [`Order`].
    pub(super) has_order: bool,
    /// The number of released entries, once it has had one.
    pub(super) released: Option<u64>,
}

pub(super) struct Consumer {
    pub(super) part: u64,
    /// When it last tried to read or claim, in milliseconds since 1970.
    pub(super) seen_ms: u64,
    /// When it last got an entry.
    pub(super) active_ms: Option<u64>,
    /// Ids without values.
    pub(super) pending: Tree,
    pub(super) name: Vec<u8>,
}

fn encoded(numbers: &[u64]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(16);
    numbers.iter().for_each(|number| put_number(&mut bytes, *number));
    bytes
}

/// Iterates over the keys and values of a tree of ids within a range.
fn between<'a>(tree: &'a Tree, parts: Parts<'a>, ids: RangeInclusive<Id>) -> impl Iterator<Item = (Id, Vec<u8>)> {
    let elements = tree.range(parts, tree.rank(&parts, &ids.start().key())..u64::MAX, false);
    elements.map(|(key, value)| (Id::from_key(&key), value)).take_while(move |(id, _)| id <= ids.end())
}

fn ranks_between(tree: &Tree, parts: Parts<'_>, ids: &RangeInclusive<Id>) -> Range<u64> {
    let end = tree.search(&parts, &ids.end().key()).map_or_else(|rank| rank, |rank| rank + 1);
    tree.rank(&parts, &ids.start().key())..end
}

impl Stream {
    fn group_names(&self, parts: Parts<'_>) -> Tree {
        if self.group_count == 0 {
            return Tree::default();
        }
        Tree::decode(&mut Reader(&parts.get(GROUPS).expect("a stream with groups has their names")))
    }

    fn set_group_names(&mut self, parts: &mut PartsMut<'_, '_>, names: &Tree) {
        self.group_count = names.len();
        if names.is_empty() {
            return parts.remove(GROUPS);
        }
        let mut bytes = Vec::new();
        names.encode(&mut bytes);
        parts.put(GROUPS, &bytes);
    }

    pub(super) fn group(&self, parts: Parts<'_>, name: &[u8]) -> Option<Group> {
        Some(Group::load(parts, Reader(&self.group_names(parts).get(&parts, name)?).number()))
    }

    /// Returns the name and the group with this rank among the names.
    pub(super) fn group_at(&self, parts: Parts<'_>, rank: u64) -> Option<(Vec<u8>, Group)> {
        let (name, part) = self.group_names(parts).at(&parts, rank)?;
        Some((name, Group::load(parts, Reader(&part).number())))
    }

    /// Estimates the stored bytes from this many entries, and from a few groups and consumers.
    pub(crate) fn estimated_bytes(&self, parts: Parts<'_>, samples: u64) -> u64 {
        const FEW: u64 = 16;
        let of_group = |rank| {
            let (name, group) = self.group_at(parts, rank).expect("the stream has counted its groups");
            // The consumers have the pending ids too, and their own names.
            let trees = group.pending.estimated_bytes(parts, FEW) + group.consumers.estimated_bytes(parts, FEW);
            (name.len() + group.encode().len()) as u64 + 2 * trees
        };
        let messages = Producers::load(parts).map_or(0, |producers| producers.estimated_bytes(parts, FEW));
        self.entries.estimated_bytes(parts, samples) + estimate_sum(self.group_count, FEW, of_group) + messages
    }

    /// Passes each group and its name to a function, in the order of their names.
    pub(super) fn visit_groups(&self, parts: Parts<'_>, visitor: &mut dyn FnMut(&[u8], Group)) {
        for (name, part) in self.group_names(parts).range(parts, 0..u64::MAX, false) {
            visitor(&name, Group::load(parts, Reader(&part).number()));
        }
    }

    pub(super) fn groups(&self, parts: Parts<'_>) -> Vec<Group> {
        let mut groups = Vec::new();
        self.visit_groups(parts, &mut |_, group| groups.push(group));
        groups
    }

    /// Passes the number and the length of each numbered part of the groups to a function, like a
    /// tree. That leaves out their [`Order`]s, which a copy does not need.
    pub(super) fn visit_group_parts(&self, parts: Parts<'_>, add: &mut dyn FnMut(u64, usize) -> bool) -> bool {
        let names = self.group_names(parts);
        names.visit_parts(&parts, add)
            && names.range(parts, 0..u64::MAX, false).all(|(_, part)| {
                let group = Group::load(parts, Reader(&part).number());
                add(group.part, group.encode().len())
                    && group.pending.visit_parts(&parts, add)
                    && group.consumers.visit_parts(&parts, add)
                    && group.all_consumers(parts).all(|consumer| {
                        add(consumer.part, consumer.encode().len()) && consumer.pending.visit_parts(&parts, add)
                    })
            })
    }

    /// Copies the names of the groups from an abandoned owner, whose numbered parts were adopted.
    pub(super) fn adopt_groups(&mut self, parts: &mut PartsMut<'_, '_>, old: Owner) {
        if self.group_count > 0 {
            self.set_group_names(parts, &self.group_names(parts.read_other(old)));
        }
    }

    /// Adds a group that does not exist.
    pub(super) fn add_group(&mut self, parts: &mut PartsMut<'_, '_>, name: &[u8], last_id: Id, read: Option<u64>) {
        let part = parts.add_numbered(&Group { last_id, entries_read: read, ..Group::default() }.encode());
        let mut names = self.group_names(parts.read());
        names.insert(parts, name, &encoded(&[part]));
        self.set_group_names(parts, &names);
    }

    pub(super) fn remove_group(&mut self, parts: &mut PartsMut<'_, '_>, name: &[u8], mut group: Group) {
        let consumers: Vec<_> = group.consumers.range(parts.read(), 0..u64::MAX, false).map(|(_, part)| part).collect();
        for part in consumers {
            Consumer::load(parts.read(), Reader(&part).number()).discard(parts);
        }
        group.consumers.remove_range(parts, 0..u64::MAX);
        Order::discard(parts, &group);
        group.pending.discard_short(parts);
        parts.remove_numbered(group.part);
        let mut names = self.group_names(parts.read());
        names.remove(parts, name);
        self.set_group_names(parts, &names);
    }
}

impl Group {
    pub(super) fn load(parts: Parts<'_>, part: u64) -> Group {
        let bytes = parts.numbered(part);
        let reader = &mut Reader(&bytes);
        let (last_id, entries_read) = (Id::decode(reader), reader.number().checked_sub(1));
        let (pending, consumers) = (Tree::decode(reader), Tree::decode(reader));
        let [turns, has_order, released] = std::array::from_fn(|_| if reader.is_empty() { 0 } else { reader.number() });
        let (has_order, released) = (has_order == 1, released.checked_sub(1));
        Group { part, last_id, entries_read, pending, consumers, turns, has_order, released }
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.last_id.encode(&mut bytes);
        put_number(&mut bytes, self.entries_read.map_or(0, |read| read + 1));
        self.pending.encode(&mut bytes);
        self.consumers.encode(&mut bytes);
        for number in [self.turns, self.has_order.into(), self.released.map_or(0, |released| released + 1)] {
            put_number(&mut bytes, number);
        }
        bytes
    }

    pub(super) fn pending_finder<'a>(&'a self, parts: Parts<'a>) -> PendingFinder<'a> {
        PendingFinder(Finder::new(Cow::Borrowed(&self.pending), parts))
    }

    /// Iterates over the pending entries in a range: those of one consumer, or all.
    pub(super) fn pending_in<'a>(
        &'a self,
        parts: Parts<'a>,
        consumer: Option<&'a Consumer>,
        ids: RangeInclusive<Id>,
    ) -> impl Iterator<Item = (Id, Pending)> {
        let mut finder = self.pending_finder(parts);
        between(consumer.map_or(&self.pending, |consumer| &consumer.pending), parts, ids).map(move |(id, value)| {
            let pending = if consumer.is_some() { finder.get(id) } else { Some(Pending::decode(&value)) };
            (id, pending.expect("what is pending at a consumer is pending in its group"))
        })
    }

    pub(super) fn consumer(&self, parts: Parts<'_>, name: &[u8]) -> Option<Consumer> {
        Some(Consumer::load(parts, Reader(&self.consumers.get(&parts, name)?).number()))
    }

    /// Iterates over the consumers in the order of their names.
    pub(super) fn all_consumers<'a>(&'a self, parts: Parts<'a>) -> impl Iterator<Item = Consumer> {
        let names = self.consumers.range(parts, 0..u64::MAX, false);
        names.map(move |(_, part)| Consumer::load(parts, Reader(&part).number()))
    }

    /// Returns a consumer that is seen now, and whether it is new. The caller saves both.
    pub(super) fn meet(&mut self, parts: &mut PartsMut<'_, '_>, name: &[u8], now_ms: u64) -> (Consumer, bool) {
        if let Some(consumer) = self.consumer(parts.read(), name) {
            return (Consumer { seen_ms: now_ms, ..consumer }, false);
        }
        let part = parts.add_numbered(b"");
        self.consumers.insert(parts, name, &encoded(&[part]));
        (Consumer { part, seen_ms: now_ms, active_ms: None, pending: Tree::default(), name: name.to_vec() }, true)
    }

    /// Removes a consumer and its pending entries. The caller saves the group.
    pub(super) fn remove_consumer(&mut self, parts: &mut PartsMut<'_, '_>, consumer: Consumer) {
        if consumer.pending.len() == self.pending.len() {
            std::mem::take(&mut self.pending).discard_short(parts);
            Order::discard(parts, self);
        } else {
            let ids = between(&consumer.pending, parts.read(), Id::MIN..=Id::MAX);
            let keys: Vec<[u8; 16]> = ids.map(|(id, _)| id.key()).collect();
            self.pending.apply(parts, &keys.iter().map(|key| (&key[..], None)).collect::<Vec<_>>());
        }
        self.consumers.remove(parts, &consumer.name);
        consumer.discard(parts);
    }

    /// Whether [`Group::cut`] is possible, and costs less than acknowledging each id.
    pub(super) fn is_cheap_to_cut(&self, parts: Parts<'_>, ids: &RangeInclusive<Id>) -> bool {
        let Range { start, end } = ranks_between(&self.pending, parts, ids);
        // The cut drops the order, and building it again must cost less than the cut saves.
        let is_most = !self.has_order || 2 * (end - start) > self.pending.len();
        self.released.unwrap_or(0) == 0 && is_most && end - start > CUT_IDS_PER_CONSUMER_MIN * self.consumers.len()
    }

    /// Removes all pending ids in a range without decoding them, and saves the group.
    pub(super) fn cut(mut self, parts: &mut PartsMut<'_, '_>, ids: &RangeInclusive<Id>) {
        let numbers: Vec<u64> = self.all_consumers(parts.read()).map(|consumer| consumer.part).collect();
        for part in numbers {
            let mut consumer = Consumer::load(parts.read(), part);
            consumer.pending.remove_range(parts, ranks_between(&consumer.pending, parts.read(), ids));
            parts.put_numbered(part, &consumer.encode());
        }
        self.pending.remove_range(parts, ranks_between(&self.pending, parts.read(), ids));
        Order::discard(parts, &self);
        self.save(parts, None, Changes::default());
    }

    fn count_releases(&mut self, parts: &mut PartsMut<'_, '_>, old: Option<Pending>, new: Option<Pending>) {
        if let Some(new) = new.filter(|new| new.is_released()) {
            parts.report_third_layout();
            self.released = Some(self.released.unwrap_or(0) + 1);
            self.turns = self.turns.max(new.stamp);
            // XREADGROUP CLAIM then finds it at once, however many entries are pending.
            Order::require(parts, self);
        }
        if old.is_some_and(Pending::is_released) {
            self.released = Some(self.released.expect("every released entry is counted") - 1);
        }
    }

    /// Writes the group, the consumer that the command acts for, and changes of pending entries.
    pub(super) fn save(mut self, parts: &mut PartsMut<'_, '_>, mut acting: Option<Consumer>, changes: Changes) {
        // For each consumer, the ids that it gets or loses.
        let mut moves = Map::<u64, Vec<([u8; 16], Option<&[u8]>)>>::new();
        if let Some(acting) = &acting {
            moves.insert(acting.part, Vec::new());
        }
        let (mut changes, mut order) = (changes.take_turns(&mut self.turns), None);
        while changes.len() > 0 {
            let batch: Vec<Change> = changes.by_ref().take(SAVED_AT_ONCE_MAX).collect();
            for (id, old, new) in &batch {
                self.count_releases(parts, *old, *new);
                let [old, new] = [old, new].map(|state| state.and_then(Pending::consumer));
                for (consumer, value) in [(old, None), (new, Some(&b""[..]))] {
                    if let Some(consumer) = consumer.filter(|_| old != new) {
                        moves.entry(consumer).or_default().push((id.key(), value));
                    }
                }
            }
            let rows: Vec<_> = batch.iter().map(|(id, _, new)| (id.key(), new.map(Pending::encode))).collect();
            self.pending
                .apply(parts, &rows.iter().map(|(key, value)| (&key[..], value.as_deref())).collect::<Vec<_>>());
            if self.has_order {
                order.get_or_insert_with(|| Order::open(parts, &mut self)).apply(parts, &batch);
            }
        }
        order.into_iter().for_each(|order| order.save(parts, &self));
        parts.put_numbered(self.part, &self.encode());

        for (part, changes) in moves {
            let loaded = acting.take_if(|acting| acting.part == part);
            let mut consumer = loaded.unwrap_or_else(|| Consumer::load(parts.read(), part));
            consumer.pending.apply(parts, &changes.iter().map(|(key, value)| (&key[..], *value)).collect::<Vec<_>>());
            parts.put_numbered(part, &consumer.encode());
        }
    }
}

impl Consumer {
    pub(super) fn check_name(name: &[u8]) -> Result<()> {
        if name.len() > CONSUMER_NAME_BYTES_MAX {
            return Err("ERR the name of a consumer has at most 64 KiB".into());
        }
        Ok(())
    }

    pub(super) fn load(parts: Parts<'_>, part: u64) -> Consumer {
        let bytes = parts.numbered(part);
        let reader = &mut Reader(&bytes);
        let (seen_ms, active_ms) = (reader.number(), reader.number().checked_sub(1));
        Consumer { part, seen_ms, active_ms, pending: Tree::decode(reader), name: reader.bytes().to_vec() }
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = encoded(&[self.seen_ms, self.active_ms.map_or(0, |active_ms| active_ms + 1)]);
        self.pending.encode(&mut bytes);
        put_bytes(&mut bytes, &self.name);
        bytes
    }

    fn discard(self, parts: &mut PartsMut<'_, '_>) {
        self.pending.discard_short(parts);
        parts.remove_numbered(self.part);
    }
}
