//! The pending entries of a group in the order in which XREADGROUP CLAIM takes them.
//!
//! A group gets this index when a command first needs it. The part `o`, followed by the number of
//! the group's part (8 bytes, big-endian), has a tree of [`Pending::order_key`]s without values,
//! and then the id in [`Order::unread`], if any.
//!
//! The index follows from the pending entries, so it needs no new layout. It is valid only if its
//! part exists and the group says that it has one. An engine that does not know it drops that mark
//! when it saves the group, and drops the part when a trim copies the stream.
//!
//! Invariant: a valid index has the key of every pending entry before `unread` that the stream still
//! has. Other keys are removed when a search meets them.

use super::Stream;
use super::group::Group;
use super::id::Id;
use super::pending::{Change, Pending};
use crate::keyspace::{Parts, PartsMut};
use crate::tree::{DequeFinder, Tree};
use outboard_lua::codec::Reader;

/// An index grows by this many keys at a time, which bounds the memory.
const STEP_KEYS: usize = 16_384;
/// A search adds at most this many keys to an incomplete index, and removes as many obsolete ones.
/// That stays within the limits of one command.
const SEARCH_KEYS_MAX: usize = 32 * STEP_KEYS;

pub(super) struct Order {
    keys: Tree,
    /// From this id on, the index has only the entries that have changed since it was created.
    unread: Option<Id>,
}

/// The result of a search for idle entries.
#[derive(Default)]
pub(super) struct Idle {
    pub(super) entries: Vec<(Id, Pending)>,
    /// When another search can find more, in milliseconds since 1970. `None` means that no other
    /// entry is pending.
    pub(super) next_ms: Option<u64>,
    /// Whether it has run out of work before it knew the oldest entries. It then has none.
    pub(super) is_unfinished: bool,
}

fn part_name(group: &Group) -> Vec<u8> {
    [&b"o"[..], &group.part.to_be_bytes()].concat()
}

impl Order {
    fn stored(parts: Parts<'_>, group: &Group) -> Option<Order> {
        let bytes = parts.get(&part_name(group))?;
        let reader = &mut Reader(&bytes);
        Some(Order { keys: Tree::decode(reader), unread: (!reader.is_empty()).then(|| Id::decode(reader)) })
    }

    /// Returns the index of a group, or begins one. The caller saves both.
    pub(super) fn open(parts: &mut PartsMut<'_, '_>, group: &mut Group) -> Order {
        Order::require(parts, group);
        Order::stored(parts.read(), group).unwrap_or(Order { keys: Tree::default(), unread: Some(Id::MIN) })
    }

    /// Makes a group keep an index from now on. The caller saves the group.
    pub(super) fn require(parts: &mut PartsMut<'_, '_>, group: &mut Group) {
        if !std::mem::replace(&mut group.has_order, true) {
            Order::discard(parts, group);
        }
    }

    /// Removes the index of a group, valid or not.
    pub(super) fn discard(parts: &mut PartsMut<'_, '_>, group: &Group) {
        if let Some(order) = Order::stored(parts.read(), group) {
            order.keys.discard_short(parts);
            parts.remove(&part_name(group));
        }
    }

    pub(super) fn save(&self, parts: &mut PartsMut<'_, '_>, group: &Group) {
        let mut bytes = Vec::new();
        self.keys.encode(&mut bytes);
        self.unread.into_iter().for_each(|id| id.encode(&mut bytes));
        parts.put(&part_name(group), &bytes);
    }

    pub(super) fn apply(&mut self, parts: &mut PartsMut<'_, '_>, changes: &[Change]) {
        let mut rows = Vec::with_capacity(changes.len());
        for (id, old, new) in changes {
            rows.extend(old.map(|old| (old.order_key(*id), None)));
            rows.extend(new.map(|new| (new.order_key(*id), Some(&b""[..]))));
        }
        self.write(parts, rows);
    }

    /// Adds the keys that have a value, and removes the others.
    fn write(&mut self, parts: &mut PartsMut<'_, '_>, mut rows: Vec<([u8; 32], Option<&[u8]>)>) {
        rows.sort_by_key(|(key, _)| *key);
        self.keys.apply(parts, &rows.iter().map(|(key, value)| (&key[..], *value)).collect::<Vec<_>>());
    }

    /// Adds a step of unread entries.
    fn extend(&mut self, parts: &mut PartsMut<'_, '_>, group: &Group) {
        let Some(start) = self.unread.take() else { return };
        let mut rows = Vec::new();
        for (id, pending) in group.pending_in(parts.read(), None, start..=Id::MAX) {
            if rows.len() == STEP_KEYS {
                self.unread = Some(id);
                break;
            }
            rows.push((pending.order_key(id), Some(&b""[..])));
        }
        self.write(parts, rows);
    }
}

impl Stream {
    /// Finds up to `count` entries that have been pending for `idle_ms_min`, the longest first. The
    /// caller saves the group.
    pub(super) fn idle_entries(
        &self,
        parts: &mut PartsMut<'_, '_>,
        group: &mut Group,
        idle_ms_min: u64,
        count: u64,
    ) -> Idle {
        let (now_ms, mut order) = (parts.read().now_ms(), Order::open(parts, group));
        let is_idle = |pending: Pending| pending.idle_ms(now_ms) >= idle_ms_min;
        let was_complete = order.unread.is_none();
        // The pending entries before the first entry of the stream cannot be claimed.
        order.unread = order.unread.map(|id| id.max(self.first_id));
        if !was_complete {
            (0..SEARCH_KEYS_MAX / STEP_KEYS).for_each(|_| order.extend(parts, group));
        }
        let unfinished = Idle { entries: Vec::new(), next_ms: Some(now_ms), is_unfinished: true };
        if order.unread.is_some() {
            order.save(parts, group);
            return unfinished;
        }

        let (mut idle, mut obsolete) = (Idle::default(), Vec::new());
        let (mut stored, mut entries) =
            (group.pending_finder(parts.read()), DequeFinder::new(&self.entries, parts.read()));
        for (key, _) in order.keys.range(parts.read(), 0..u64::MAX, false) {
            let (key, id) = (Reader(&key).array(), Id::from_key(&key[16..]));
            let exists = id >= self.first_id && entries.rank(&id.key()).is_some();
            match exists.then(|| stored.get(id)).flatten().filter(|pending| pending.order_key(id) == key) {
                Some(pending) if is_idle(pending) && (idle.entries.len() as u64) < count => {
                    idle.entries.push((id, pending));
                }
                Some(pending) => {
                    idle.next_ms = Some(pending.delivered_ms().saturating_add(idle_ms_min));
                    break;
                }
                None if obsolete.len() == SEARCH_KEYS_MAX => break,
                None => obsolete.push((key, None)),
            }
        }
        if obsolete.len() == SEARCH_KEYS_MAX {
            idle = unfinished;
        }
        if !was_complete || !obsolete.is_empty() {
            order.write(parts, obsolete);
            order.save(parts, group);
        }
        idle
    }
}
