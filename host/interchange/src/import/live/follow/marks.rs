//! What applying the changes has shown about keys, for the task that copies and compares them.

use std::collections::{HashMap, HashSet};

use super::deadlines::Harm;
use super::effect::{Reach, Write};
use super::parts::{Due, Large, Part, Shape};
use crate::import::pipeline::Place;
use crate::import::sink::weight;
use bytes::Bytes;
use outboard_client::Reply;

/// Maximum memory for the stale keys, in bytes. The comparison finds further ones.
const STALE_BYTES_MAX: usize = 8 << 20;
/// Maximum memory for the written keys, in bytes.
const WRITTEN_BYTES_MAX: usize = 16 << 20;
/// Maximum memory for the names of the large keys, in bytes. Further ones are compared whole.
const LARGE_BYTES_MAX: usize = 8 << 20;

/// The keys whose value in the cluster is wrong. Their commands are dropped until they are copied
/// again, because a copy may already include them.
#[derive(Default)]
pub(super) struct Stale {
    /// For each key, whether the source has written it since its copy began.
    keys: HashMap<Place, bool>,
    bytes: usize,
}

impl Stale {
    /// Returns whether there is room.
    pub(super) fn insert(&mut self, place: &Place) -> bool {
        let has_room = self.contains(place) || self.bytes < STALE_BYTES_MAX;
        if has_room && self.keys.insert(place.clone(), true).is_none() {
            self.bytes += weight([&place.1]);
        }
        has_room
    }

    pub(super) fn contains(&self, place: &Place) -> bool {
        self.keys.contains_key(place)
    }

    pub(super) fn all(&self) -> Vec<Place> {
        self.keys.keys().cloned().collect()
    }

    pub(super) fn begin_copy(&mut self, place: &Place) {
        self.set_written(place, false);
    }

    /// Call this when the cluster has caught up with the copy. Returns whether the copy is current.
    pub(super) fn end_copy(&mut self, place: &Place) -> bool {
        let is_current = self.keys.get(place) != Some(&true);
        if is_current {
            self.remove(place);
        }
        is_current
    }

    pub(super) fn remove(&mut self, place: &Place) {
        if self.keys.remove(place).is_some() {
            self.bytes -= weight([&place.1]);
        }
    }

    fn set_written(&mut self, place: &Place, is_written: bool) {
        if let Some(flag) = self.keys.get_mut(place) {
            *flag = is_written;
        }
    }
}

/// What was written since it was last compared.
#[derive(Default)]
pub(super) struct Written {
    /// The keys that are compared whole.
    keys: HashSet<Place>,
    bytes: usize,
    /// The keys whose written parts become due instead.
    large: HashMap<Place, Large>,
    large_bytes: usize,
    /// For each time series, those that its compaction rules write. No command names them, so
    /// none may be forgotten, however many there are.
    destinations: HashMap<Place, Vec<Bytes>>,
    /// Whether further keys were written, which are not known.
    pub(super) is_incomplete: bool,
}

impl Written {
    fn insert(&mut self, place: &Place) {
        if self.large.remove(place).is_some() {
            self.large_bytes -= weight([&place.1]);
        }
        if self.bytes >= WRITTEN_BYTES_MAX {
            self.is_incomplete = true;
        } else if self.keys.insert(place.clone()) {
            self.bytes += weight([&place.1]);
        }
    }

    fn remove(&mut self, place: &Place) {
        if self.keys.remove(place) {
            self.bytes -= weight([&place.1]);
        }
    }

    pub(super) fn take(&mut self) -> Vec<Place> {
        self.bytes = 0;
        std::mem::take(&mut self.keys).into_iter().collect()
    }
}

#[derive(Default)]
pub(super) struct Marks {
    pub(super) stale: Stale,
    /// The parts that may be wrong. During a switch, also the written parts of large keys.
    pub(super) due: Due,
    /// Only a switch needs these.
    pub(super) written: Option<Written>,
}

impl Marks {
    /// Records a write that the cluster has applied until `now_ms`.
    pub(super) fn on_applied(&mut self, write: &Write, reply: &Reply, harm: Harm, now_ms: u64) {
        let is_doubtful = |input| self.stale.contains(input) || (self.written.is_none() && self.due.contains(input));
        if harm == Harm::Keys || write.inputs.iter().any(is_doubtful) {
            self.spoil(write);
            return;
        }
        self.touch_databases(write);
        for place in write.keys() {
            self.stale.set_written(place, true);
            for destination in self.destinations(place).to_vec() {
                self.stale.set_written(&(place.0, destination), true);
            }
            let large = self.written.as_mut().and_then(|written| written.large.get_mut(place));
            if large.and_then(|large| large.on_write(place, write, reply, now_ms, &mut self.due)).is_none() {
                self.compare_whole(place);
            }
        }
        match (write.keys(), harm) {
            // The switch finds what has no room.
            _ if self.due.is_crowded() => {}
            ([place], Harm::Fields(fields)) => {
                self.due.insert(place, Part::Outline(Shape::Hash));
                fields.into_iter().for_each(|field| self.due.insert(place, Part::Elements(Shape::Hash, vec![field])));
            }
            // Redis 7.0 and 7.2 send only this when a group reads, and so leave out its counter.
            ([place], _) if write.name == "XCLAIM" => self.due.insert(place, Part::Groups),
            _ => {}
        }
    }

    /// Records that a write is dropped or wrong. Returns whether all of its keys are now stale.
    pub(super) fn spoil(&mut self, write: &Write) -> bool {
        self.touch_databases(write);
        write.keys().iter().for_each(|place| self.condemn(place));
        write.keys().iter().all(|place| self.stale.contains(place))
    }

    fn touch_databases(&mut self, write: &Write) {
        if write.reach != Reach::Everything {
            return;
        }
        self.stale.keys.values_mut().for_each(|is_written| *is_written = true);
        if let Some(written) = &mut self.written {
            written.is_incomplete = true;
        }
        if let Some([one, other]) = write.swapped() {
            let wrong = self.stale.keys.keys().chain(self.due.places()).filter(|place| [one, other].contains(&place.0));
            for (database, key) in wrong.cloned().collect::<Vec<_>>() {
                self.stale.insert(&(if database == one { other } else { one }, key));
            }
        }
    }

    /// Arranges for a key to be copied again.
    pub(super) fn condemn(&mut self, place: &Place) {
        self.stale.insert(place);
        self.compare_whole(place);
    }

    /// During a switch, arranges for all of a key to be compared.
    pub(super) fn compare_whole(&mut self, place: &Place) {
        let destinations = self.destinations(place).to_vec();
        if let Some(written) = &mut self.written {
            written.insert(place);
            for key in destinations {
                written.insert(&(place.0, key));
            }
        }
    }

    /// The series that the rules of a time series write, as far as a switch has seen them.
    pub(super) fn destinations(&self, source: &Place) -> &[Bytes] {
        self.written.as_ref().and_then(|written| written.destinations.get(source)).map_or(&[], Vec::as_slice)
    }

    /// During a switch, lets each write of a time series count for the destination of its rule too.
    pub(super) fn follow_rule(&mut self, source: Place, destination: &Bytes) {
        let Some(written) = &mut self.written else { return };
        // A slice would keep the whole reply in memory.
        let destinations = written.destinations.entry((source.0, Bytes::copy_from_slice(&source.1))).or_default();
        if !destinations.contains(destination) {
            destinations.push(Bytes::copy_from_slice(destination));
        }
    }

    /// Returns whether a key is to be compared whole now.
    pub(super) fn begin_comparison(&mut self, place: &Place) -> bool {
        let is_wanted = !self.stale.contains(place) && self.large(place).is_none();
        if let Some(written) = self.written.as_mut().filter(|_| is_wanted) {
            written.remove(place);
        }
        is_wanted
    }

    /// Lets the writes of a large key make only their parts due. Returns whether there is room.
    pub(super) fn follow_parts(&mut self, place: &Place, large: Large) -> bool {
        let has_room = |written: &&mut Written| written.large_bytes < LARGE_BYTES_MAX && !self.stale.contains(place);
        let Some(written) = self.written.as_mut().filter(has_room) else { return false };
        written.remove(place);
        if written.large.insert(place.clone(), large).is_none() {
            written.large_bytes += weight([&place.1]);
        }
        true
    }

    /// Like [`Marks::follow_parts`], and makes all parts due.
    pub(super) fn sweep(&mut self, place: &Place, mut large: Large) -> bool {
        let parts = large.begin_sweep();
        let has_room = !self.due.is_full() && self.follow_parts(place, large);
        parts.into_iter().filter(|_| has_room).for_each(|part| self.due.insert(place, part));
        has_room
    }

    pub(super) fn large(&mut self, place: &Place) -> Option<&mut Large> {
        self.written.as_mut()?.large.get_mut(place)
    }

    /// Whether a comparison of this key would have to be repeated.
    pub(super) fn is_unsettled(&self, place: &Place) -> bool {
        self.stale.contains(place) || self.written.as_ref().is_some_and(|written| written.keys.contains(place))
    }

    /// Whether nothing is left to copy or to compare.
    pub(super) fn is_settled(&self) -> bool {
        let is_compared = |written: &Written| written.keys.is_empty() && !written.is_incomplete;
        self.stale.keys.is_empty() && self.due.is_empty() && self.written.as_ref().is_some_and(is_compared)
    }

    /// Whether a round must not wait.
    pub(super) fn is_crowded(&self) -> bool {
        let is_crowded = |written: &Written| written.bytes >= WRITTEN_BYTES_MAX / 4 || written.is_incomplete;
        self.due.is_crowded() || self.written.as_ref().is_some_and(is_crowded)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_that_is_written_during_its_copy_stays_stale() {
        let (mut marks, place) = (Marks::default(), (0, "a".into()));
        assert!(marks.spoil(&Write::parse("INCR a")));
        for during in ["INCR a", "FLUSHDB"] {
            marks.stale.begin_copy(&place);
            marks.on_applied(&Write::parse(during), &Reply::Nil, Harm::None, 0);
            assert!(!marks.stale.end_copy(&place) && marks.is_unsettled(&place));
        }
        marks.stale.begin_copy(&place);
        assert!(marks.stale.end_copy(&place) && !marks.is_unsettled(&place));
    }

    #[test]
    fn a_write_of_a_series_unsettles_the_destination_of_its_rule() {
        let mut marks = Marks { written: Some(Written::default()), ..Marks::default() };
        marks.follow_rule((0, "a".into()), &"b".into());
        marks.follow_rule((0, "c".into()), &"d".into());
        marks.follow_rule((0, "e".into()), &"f".into());
        marks.on_applied(&Write::parse("TS.ADD a 1 1"), &Reply::Nil, Harm::None, 0);
        marks.spoil(&Write::parse("TS.ADD c 1 1"));
        assert_eq!(["b", "d", "f"].map(|key| marks.is_unsettled(&(0, key.into()))), [true, true, false]);

        let copied = (0, "f".into());
        marks.condemn(&copied);
        marks.stale.begin_copy(&copied);
        marks.on_applied(&Write::parse("TS.ADD e 1 1"), &Reply::Nil, Harm::None, 0);
        assert!(!marks.stale.end_copy(&copied));
    }

    #[test]
    fn every_rule_is_followed_however_much_memory_their_names_take() {
        let mut marks = Marks { written: Some(Written::default()), ..Marks::default() };
        let destination = Bytes::from(vec![b'd'; 60_000]);
        for number in 0..1_000 {
            marks.follow_rule((0, format!("series{number}").into()), &destination);
        }

        marks.on_applied(&Write::parse("TS.ADD series999 1 1"), &Reply::Nil, Harm::None, 0);
        assert!(marks.is_unsettled(&(0, destination)));
    }

    #[test]
    fn a_wrong_value_spreads_to_the_keys_that_get_it() {
        let mut marks = Marks::default();
        marks.spoil(&Write::parse("SADD a 1"));
        for line in ["SUNIONSTORE b a", "SUNIONSTORE c d", "SWAPDB 0 2"] {
            marks.on_applied(&Write::parse(line), &Reply::Nil, Harm::None, 0);
        }
        assert!(marks.stale.contains(&(2, "b".into())) && !marks.stale.contains(&(2, "c".into())));
    }
}
