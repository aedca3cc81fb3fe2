//! A planned switch of the regions: one joint change makes the standbys the voters, and the voters
//! standbys. It loses nothing, because a majority of each region commits it.

use crate::action::Action;
use crate::core::duties::succession::Succession;
use crate::core::node::NodeState;
use outboard_raft::{MembershipChange, MembershipStep, NodeId};

/// The steps of the switch that makes `to` a voter, or the reason why there is none.
pub(super) fn steps(node: &NodeState, to: NodeId) -> Result<MembershipChange, String> {
    let (directory, membership) = (&node.control.directory, node.raft.membership());
    if !directory.is_standby(to) {
        return Err(format!("{} is not a standby", node.name_of(to)));
    }
    if let Some(joining) = membership.joining.keys().next() {
        return Err(format!("{} is still becoming a voter; wait for it, or remove it", node.name_of(*joining)));
    }

    let promotions = directory.standbys().map(MembershipStep::Promote);
    let demotions = membership.voters.iter().copied().map(MembershipStep::Demote);
    Ok(MembershipChange { steps: promotions.chain(demotions).collect() })
}

/// Why a standby could not serve at once. Call this at every tick until there is no such reason.
pub(super) fn obstacle(node: &NodeState, succession: &mut Succession, out: &mut Vec<Action>) -> Option<String> {
    succession.ask(node, out);

    node.control.directory.standbys().find_map(|standby| {
        let name = node.name_of(standby);
        let Some(peer) = node.progress_of(standby) else { return Some(format!("{name} is not a member yet")) };
        succession.obstacle_of(node, &peer).map(|obstacle| format!("{name} {obstacle}"))
    })
}
