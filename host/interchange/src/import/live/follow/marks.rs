//! What applying the changes has shown about keys, for the task that copies and compares them.

use std::collections::{HashMap, HashSet};

use super::effect::{Reach, Write};
use crate::import::pipeline::Place;
use crate::import::sink::weight;

/// Maximum memory for the stale keys, in bytes. The comparison finds further ones.
const STALE_BYTES_MAX: usize = 8 << 20;
/// Maximum memory for the written keys, in bytes.
const WRITTEN_BYTES_MAX: usize = 16 << 20;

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
        if is_current && self.keys.remove(place).is_some() {
            self.bytes -= weight([&place.1]);
        }
        is_current
    }

    fn set_written(&mut self, place: &Place, is_written: bool) {
        if let Some(flag) = self.keys.get_mut(place) {
            *flag = is_written;
        }
    }
}

/// The keys that were written since they were last compared.
#[derive(Default)]
pub(super) struct Written {
    keys: HashSet<Place>,
    bytes: usize,
    /// Whether further keys were written, which are not known.
    pub(super) is_incomplete: bool,
}

impl Written {
    pub(super) fn insert(&mut self, place: &Place) {
        if self.bytes >= WRITTEN_BYTES_MAX {
            self.is_incomplete = true;
        } else if self.keys.insert(place.clone()) {
            self.bytes += weight([&place.1]);
        }
    }

    pub(super) fn contains(&self, place: &Place) -> bool {
        self.keys.contains(place)
    }

    pub(super) fn is_crowded(&self) -> bool {
        self.bytes >= WRITTEN_BYTES_MAX / 4
    }

    pub(super) fn take(&mut self) -> Vec<Place> {
        self.bytes = 0;
        std::mem::take(&mut self.keys).into_iter().collect()
    }
}

#[derive(Default)]
pub(super) struct Marks {
    pub(super) stale: Stale,
    /// Only a switch needs these.
    pub(super) written: Option<Written>,
}

impl Marks {
    /// Records a write, after it was applied or when it is dropped.
    pub(super) fn touch(&mut self, write: &Write) {
        for place in write.keys() {
            self.stale.set_written(place, true);
            if let Some(written) = &mut self.written {
                written.insert(place);
            }
        }
        if write.reach == Reach::Everything {
            self.stale.keys.values_mut().for_each(|is_written| *is_written = true);
            if let Some(written) = &mut self.written {
                written.is_incomplete = true;
            }
        }
    }

    /// Records that a write is dropped. Returns whether all of its keys are now stale.
    pub(super) fn spoil(&mut self, write: &Write) -> bool {
        self.touch(write);
        write.keys().iter().filter(|place| !self.stale.insert(place)).count() == 0
    }

    /// Whether a comparison of this key would have to be repeated.
    pub(super) fn is_unsettled(&self, place: &Place) -> bool {
        self.stale.contains(place) || self.written.as_ref().is_some_and(|written| written.contains(place))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_that_is_written_during_its_copy_stays_stale() {
        let (mut marks, place) = (Marks::default(), (0, "a".into()));
        let write =
            Write { name: "INCR".into(), database: 0, words: None, reach: Reach::Keys(vec![Place::clone(&place)]) };
        assert!(marks.spoil(&write));
        for during in [write.clone(), Write { reach: Reach::Everything, ..write }] {
            marks.stale.begin_copy(&place);
            marks.touch(&during);
            assert!(!marks.stale.end_copy(&place) && marks.is_unsettled(&place));
        }
        marks.stale.begin_copy(&place);
        assert!(marks.stale.end_copy(&place) && !marks.is_unsettled(&place));
    }
}
