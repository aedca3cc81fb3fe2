//! Pending entries, and the changes that a command makes to them.
//!
//! A stored [`Pending`] has its fields in their order. Engines before 0.4 store no `turn`.

use outboard_sdk::Map;

use super::group::Consumer;
use super::id::Id;
use crate::keyspace::Parts;
use crate::tree::Finder;
use outboard_lua::codec::{Reader, put_number};

/// The consumer of a released entry. No part has this number, and only `redis/3` has such entries.
const NOBODY: u64 = 0;
/// Redis counts deliveries up to this number.
pub(super) const DELIVERIES_MAX: u64 = i64::MAX as u64;

/// An entry that was delivered and not acknowledged.
#[derive(Copy, Clone)]
pub(super) struct Pending {
    /// The part of its consumer, or [`NOBODY`].
    consumer: u64,
    /// When it was last delivered, in milliseconds since 1970. In a released entry, this is the
    /// turn of its group in which it was released.
    pub(super) stamp: u64,
    pub(super) deliveries: u64,
    /// Orders the entries with the same stamp, before their ids do.
    turn: u64,
}

impl Pending {
    pub(super) fn delivered(consumer: u64, delivered_ms: u64, deliveries: u64) -> Pending {
        Pending { consumer, stamp: delivered_ms, deliveries, turn: 0 }
    }

    /// An entry that XNACK has taken from its consumer.
    pub(super) fn released(turn: u64, deliveries: u64) -> Pending {
        Pending::delivered(NOBODY, turn, deliveries)
    }

    pub(super) fn decode(bytes: &[u8]) -> Pending {
        let mut reader = Reader(bytes);
        let (consumer, stamp, deliveries) = (reader.number(), reader.number(), reader.number());
        Pending { consumer, stamp, deliveries, turn: if reader.is_empty() { 0 } else { reader.number() } }
    }

    pub(super) fn encode(self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(16);
        for number in [self.consumer, self.stamp, self.deliveries, self.turn] {
            put_number(&mut bytes, number);
        }
        bytes
    }

    /// The part of its consumer, unless it is released.
    pub(super) fn consumer(self) -> Option<u64> {
        Some(self.consumer).filter(|consumer| *consumer != NOBODY)
    }

    pub(super) fn is_released(self) -> bool {
        self.consumer == NOBODY
    }

    /// When it was last delivered, in milliseconds since 1970; 0 if it is released.
    pub(super) fn delivered_ms(self) -> u64 {
        if self.is_released() { 0 } else { self.stamp }
    }

    pub(super) fn idle_ms(self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.delivered_ms())
    }

    /// Whether it is released, or has been idle for this many milliseconds.
    pub(super) fn is_idle(self, now_ms: u64, idle_ms_min: u64) -> bool {
        self.is_released() || self.idle_ms(now_ms) >= idle_ms_min
    }

    /// The same entry after one more delivery.
    pub(super) fn delivered_again(self, consumer: u64, now_ms: u64) -> Pending {
        Pending::delivered(consumer, now_ms, DELIVERIES_MAX.min(self.deliveries + 1))
    }

    /// A key that sorts the released entries first, and then the others by their last delivery.
    pub(super) fn order_key(self, id: Id) -> [u8; 32] {
        let (stamp, mut key) = (u64::from(!self.is_released()) << 63 | self.stamp, [0; 32]);
        key[..16].copy_from_slice(&(u128::from(stamp) << 64 | u128::from(self.turn)).to_be_bytes());
        key[16..].copy_from_slice(&id.key());
        key
    }
}

/// An id with its stored state and its new one.
pub(super) type Change = (Id, Option<Pending>, Option<Pending>);

/// Changes of pending entries, which the group saves together.
#[derive(Default)]
pub(super) struct Changes {
    /// The stored and the new state. Without the box, a node of the map would exceed 1 KiB, and the
    /// allocator would give it 2 KiB.
    by_id: Map<Id, (Option<Box<Pending>>, Option<Pending>)>,
    /// The turn and the id of the last change. A turn lasts while the ids ascend.
    last: (u64, Id),
}

impl Changes {
    /// Replaces a state. Of several changes of one id, only the first needs the old state.
    pub(super) fn set(&mut self, id: Id, old: Option<Pending>, new: Option<Pending>) {
        self.last = (self.last.0 + u64::from(id <= self.last.1), id);
        let (_, state) = self.by_id.entry(id).or_insert_with(|| (old.map(Box::new), None));
        *state = new.map(|new| Pending { turn: self.last.0, ..new });
    }

    /// The state of an id after the changes.
    pub(super) fn get(&self, stored: &mut PendingFinder<'_>, id: Id) -> Option<Pending> {
        self.by_id.get(&id).map_or_else(|| stored.get(id), |(_, new)| *new)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Takes further turns of a group, and returns the changes in the order of their ids.
    pub(super) fn take_turns(self, turns: &mut u64) -> impl ExactSizeIterator<Item = Change> + use<> {
        let first = *turns + 1;
        if self.by_id.values().any(|(_, new)| new.is_some()) {
            *turns = first + self.last.0;
        }
        let in_turn = move |new: Pending| Pending { turn: first + new.turn, ..new };
        self.by_id.into_iter().map(move |(id, (old, new))| (id, old.map(|old| *old), new.map(in_turn)))
    }
}

/// Looks up the pending entries of a group.
pub(super) struct PendingFinder<'a>(pub(super) Finder<'a>);

impl PendingFinder<'_> {
    pub(super) fn get(&mut self, id: Id) -> Option<Pending> {
        self.0.get(&id.key()).map(|bytes| Pending::decode(&bytes))
    }
}

/// The names of consumers by their parts, each of which is read once.
#[derive(Default)]
pub(super) struct Names(Map<u64, Vec<u8>>);

impl Names {
    /// The name is empty for a released entry.
    pub(super) fn of(&mut self, parts: Parts<'_>, pending: Pending) -> &[u8] {
        let Some(consumer) = pending.consumer() else { return b"" };
        self.0.entry(consumer).or_insert_with(|| Consumer::load(parts, consumer).name)
    }
}
