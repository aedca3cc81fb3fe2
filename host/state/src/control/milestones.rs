//! The latest [`Milestone`]s of the log. They outlast its compaction, so two nodes can still see
//! whether one has a part of the other's history, or a history of its own.
//!
//! The record is not part of the hash chain. A backup does not have it.

use super::{HEAD, decode_record, encode_record, put_record};
use outboard_raft::{Entry, Payload};
use outboard_store::{StoreError, Transaction, View};
use outboard_wire::lineage::Milestone;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use xxhash_rust::xxh3::xxh3_64;

const KEY: &[u8] = b"milestones";
/// A term has at most two, so this covers 512 leaders in about 20 KB.
const MILESTONES_MAX: usize = 1024;

/// The milestones up to the last applied entry, oldest first.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct Milestones(pub(super) VecDeque<Milestone>);

impl Milestones {
    /// The last milestone at or before an index, unless it is forgotten.
    pub fn at(&self, index: u64) -> Option<Milestone> {
        let count = self.0.partition_point(|milestone| milestone.index <= index);
        count.checked_sub(1).map(|last| self.0[last])
    }

    /// Whether this entry is the first command since a term has begun without one.
    #[inline]
    pub(crate) fn awaits(&self, entry: &Entry) -> bool {
        self.0.back().is_some_and(|last| last.command.is_none()) && matches!(entry.payload, Payload::Command(_))
    }

    pub(crate) fn add(&mut self, entry: &Entry) {
        if self.0.len() == MILESTONES_MAX {
            self.0.pop_front();
        }
        self.0.push_back(Milestone { index: entry.index.0, term: entry.term.0, command: hash_of_command(entry) });
    }

    pub(super) fn load(view: &dyn View) -> Result<Milestones, StoreError> {
        view.get(HEAD, KEY)?.map_or_else(|| Ok(Milestones::default()), |bytes| decode_record("milestones", &bytes))
    }

    pub(crate) fn save(&self, txn: &mut Transaction) -> Result<(), StoreError> {
        put_record(txn, HEAD, KEY, encode_record(self))
    }
}

fn hash_of_command(entry: &Entry) -> Option<u64> {
    match &entry.payload {
        Payload::Command(bytes) => Some(xxh3_64(bytes)),
        Payload::Noop | Payload::Membership(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_raft::{Index, Term};

    #[test]
    fn only_the_latest_milestones_are_known() {
        let mut milestones = Milestones::default();
        for term in 1..=MILESTONES_MAX as u64 + 1 {
            milestones.add(&Entry { index: Index(10 * term), term: Term(term), payload: Payload::Noop });
        }

        let terms = [19, 20, 29, 30, u64::MAX].map(|index| milestones.at(index).map(|milestone| milestone.term));
        assert_eq!(terms, [None, Some(2), Some(2), Some(3), Some(1025)]);
    }
}
