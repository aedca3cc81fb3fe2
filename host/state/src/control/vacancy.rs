//! The record that a member is gone, and may be replaced.
//!
//! A replacement begins with a removal. If the limits of entries rose to fit the remaining members,
//! the successor of the smallest one could never join. So the leader raises no limit while the cluster
//! has fewer members than this record says. A backup does not have the record.

use super::{HEAD, decode_record, encode_record, put_record};
use outboard_raft::Membership;
use outboard_store::{StoreError, Transaction, View};
use serde::{Deserialize, Serialize};

const KEY: &[u8] = b"vacancy";

/// A cluster has lost members while its limits could still rise.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Vacancy {
    /// The number of members that the cluster has when all are replaced.
    pub members: u64,
}

impl Vacancy {
    /// The vacancy after a change of the membership, if the change leaves a place open.
    pub(crate) fn after(earlier: Option<Vacancy>, before: &Membership, after: &Membership) -> Option<Vacancy> {
        // A voter that a learner replaces leaves at the end of a joint membership, and needs no successor.
        let promoted = if before.is_joint() { before.voters.difference(&before.outgoing).count() } else { 0 };
        let places = before.members().len() - promoted;

        let members = (places as u64).max(earlier.map_or(0, |earlier| earlier.members));
        (after.members().len() < places).then_some(Vacancy { members })
    }

    pub(super) fn load(view: &dyn View) -> Result<Option<Vacancy>, StoreError> {
        view.get(HEAD, KEY)?.map(|bytes| decode_record("vacancy", &bytes)).transpose()
    }

    pub(crate) fn save(&self, txn: &mut Transaction) -> Result<(), StoreError> {
        put_record(txn, HEAD, KEY, encode_record(self))
    }

    pub(crate) fn delete(txn: &mut Transaction) -> Result<(), StoreError> {
        txn.delete(HEAD, KEY)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_raft::NodeId;

    fn voters(ids: &[u64]) -> Membership {
        Membership::of_voters(ids.iter().copied().map(NodeId))
    }

    #[test]
    fn a_removal_leaves_a_place_open_and_a_swap_does_not() {
        let first = Vacancy::after(None, &voters(&[1, 2, 3, 4, 5]), &voters(&[1, 2, 3, 4]));
        assert_eq!(first, Some(Vacancy { members: 5 }));
        assert_eq!(Vacancy::after(first, &voters(&[1, 2, 3, 4]), &voters(&[1, 2, 3])), first);

        let with_learner = Membership { learners: [NodeId(4)].into(), ..voters(&[1, 2, 3]) };
        assert_eq!(Vacancy::after(None, &with_learner, &voters(&[1, 2, 3])), Some(Vacancy { members: 4 }));

        let joint = Membership { outgoing: voters(&[1, 2, 3]).voters, ..voters(&[1, 2, 4]) };
        assert_eq!(Vacancy::after(None, &with_learner, &joint), None);
        assert_eq!(Vacancy::after(None, &joint, &voters(&[1, 2, 4])), None);
    }
}
