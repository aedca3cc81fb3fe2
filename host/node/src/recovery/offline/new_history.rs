//! The step of a recovery that creates the new cluster, in the data directory of its first leader.

use super::{RecoveryPlan, open};
use crate::audit;
use crate::data_dir::folder::DataFolder;
use crate::error::StartError;
use crate::history;
use crate::recovery::replayed::ReplayedNode;
use outboard_raft::{Membership, Payload, Position};
use outboard_state::state_machine::StateMachine;
use outboard_wire::audit::NoteBatch;
use outboard_wire::command::{Command, TimestampedCommand};
use outboard_wire::level::Feature;

/// Applies the rest of the leader's log, and begins the new history with this membership.
pub(super) fn begin(plan: &RecoveryPlan, membership: Membership) -> Result<(), StartError> {
    let leader = plan.leader();
    let folder = DataFolder::open(&leader.dir)?;
    let others = plan.survivors.iter().filter(|survivor| survivor.node != leader.node);
    let others = others.map(|survivor| survivor.dir.clone()).collect();
    let node = ReplayedNode::open(&folder, open(&leader.dir, &folder)?, others)?;

    let first = Position { index: history::first_index(node.position().index), term: plan.term };
    let payloads = [Payload::Membership(Box::new(membership))].into_iter().chain(audit_record(plan, &node.machine));
    node.continue_with(first, payloads.collect())
}

/// The entry that records the recovery. The log's time stands still until a leader runs.
fn audit_record(plan: &RecoveryPlan, machine: &StateMachine) -> Option<Payload> {
    let state = Some(machine.applied_state()).filter(|state| state.has(Feature::Audit))?;
    let (event, now_ms) =
        audit::offline("recover", &Vec::from_iter(plan.missing_voters.iter().flat_map(|(_, name)| ["without", name])));
    let events = vec![(event, (state.time_ms + state.behind_ms).wrapping_sub(now_ms).cast_signed())];
    let command = Command::Audit(Box::new(NoteBatch { node: plan.leader().node.0, id: None, events }));
    let stamped = TimestampedCommand {
        command,
        time_ms: state.time_ms,
        behind_ms: state.behind_ms,
        order: None,
        expected_kilofuel: 0,
        claim: &[],
    };
    Some(Payload::Command(stamped.to_payload(state.format_level)))
}
