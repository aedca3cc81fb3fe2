//! Which members are not up to date, so that no other node may go yet, and which refuse writes.
//!
//! Under load, every follower is a little behind at every moment. So the number of entries says
//! nothing. A node is up to date if it soon has what the others had when `status` began.

use super::cluster::{self, name_of};
use crate::units;
use outboard_wire::condition::{Condition, Excess};
use outboard_wire::limits::http::BEHIND_MS_MAX;
use outboard_wire::status::{ClusterStatus, MemberStatus};
use std::time::Duration;

/// How long `status` waits for a node that says that it catches up or joins.
const NEWCOMER_PATIENCE: Duration = Duration::from_secs(1);
/// How long it waits for another node. A node that is this far behind reports a fault by itself, but
/// only once it has watched the others for that long.
const MEMBER_PATIENCE: Duration = Duration::from_millis(BEHIND_MS_MAX);

/// How far the cluster was at one moment.
#[derive(Copy, Clone)]
pub(crate) struct Progress {
    commit: u64,
    applied: u64,
}

/// A member that is not up to date.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) struct Laggard {
    pub(crate) node: u64,
    lag: Lag,
}

#[derive(Copy, Clone, Eq, PartialEq, Debug)]
enum Lag {
    /// It has started or returned, and has this many entries to apply.
    CatchesUp(u64),
    /// It has yet to get its vote.
    Joins,
    /// It lacks this many entries that another node has applied.
    Trails(u64),
}

impl Progress {
    pub(crate) fn of(status: &ClusterStatus) -> Progress {
        let commit = cluster::nodes(status).map(|node| node.commit).max().unwrap_or(0);
        Progress { commit, applied: cluster::latest(status).map_or(0, |node| node.applied) }
    }

    /// The members that have not come this far in a later status.
    pub(crate) fn laggards(self, status: &ClusterStatus, conditions: &[Condition]) -> Vec<Laggard> {
        let latest = Progress::of(status);
        let laggard = |member: &MemberStatus| {
            let applied = member.status.as_ref()?.applied;
            let condition = conditions.iter().find(|it| it.node == member.node).copied().unwrap_or_default();

            let lag = if condition.is_catching_up && applied < self.commit {
                Lag::CatchesUp(latest.commit.saturating_sub(applied))
            } else if condition.is_joining {
                Lag::Joins
            } else if applied < self.applied {
                Lag::Trails(latest.applied.saturating_sub(applied))
            } else {
                return None;
            };
            Some(Laggard { node: member.node, lag })
        };
        status.members.iter().filter_map(laggard).collect()
    }
}

impl Laggard {
    /// How long the member may take before the cluster is degraded.
    pub(crate) fn patience(&self) -> Duration {
        if self.is_newcomer() { NEWCOMER_PATIENCE } else { MEMBER_PATIENCE }
    }

    /// Whether the member itself says that it is not ready. Another one may be behind only for a moment.
    pub(crate) fn is_newcomer(&self) -> bool {
        !matches!(self.lag, Lag::Trails(_))
    }

    pub(crate) fn alarm(&self, status: &ClusterStatus) -> String {
        let what = match self.lag {
            Lag::CatchesUp(entries) | Lag::Trails(entries) => {
                let noun = if entries == 1 { "entry" } else { "entries" };
                format!("catching up: {} {noun} behind", units::thousands(entries))
            }
            Lag::Joins => "joining: it has no vote yet".to_owned(),
        };
        format!("{}  {what}; wait before you stop another node", name_of(status, self.node))
    }
}

/// Names the members that refuse writes because of `maxmemory`.
pub(crate) fn above_maxmemory(status: &ClusterStatus, conditions: &[Condition]) -> Option<String> {
    let mut above: Vec<(u64, Excess)> =
        conditions.iter().filter_map(|condition| Some((condition.node, condition.above_maxmemory?))).collect();
    above.sort_by_key(|(node, _)| *node);

    let (_, Excess { bytes, bytes_max }) = above.first()?;
    let names: Vec<String> = above.iter().map(|(node, _)| name_of(status, *node)).collect();
    Some(format!(
        "the data ({}) is above maxmemory ({}) on {}, so writes of Redis clients that add data are refused; delete \
         data, or raise maxmemory",
        units::size(*bytes),
        units::size(*bytes_max),
        names.join(", "),
    ))
}

/// Says that old copies withhold their votes, if that is why there is no leader.
pub(crate) fn waiting_copies(status: &ClusterStatus, conditions: &[Condition]) -> Option<String> {
    let copies = conditions.iter().filter(|condition| condition.is_old_copy);
    let names: Vec<String> = copies.map(|condition| name_of(status, condition.node)).collect();
    (!names.is_empty()).then(|| {
        format!(
            "the data of {} is an old copy; start all voters, since any may have the last writes; if that brings no \
             leader, run `outboard recover plan` on the side that you keep",
            names.join(", ")
        )
    })
}

/// Says why the limits do not rise although all members could hold more.
pub(crate) fn held_limits(conditions: &[Condition]) -> Option<String> {
    conditions.iter().any(|condition| condition.holds_limits).then(|| {
        "the limits of a command stay reduced, so that a removed node with little memory can be replaced; if it is \
         gone for good, run: outboard limits reset"
            .to_owned()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::status::tests;

    /// A cluster that has committed 100 entries, and whose nodes have applied this many.
    fn with_applied(applied: [u64; 3]) -> ClusterStatus {
        let mut status = tests::cluster();
        for (node, applied) in status.members.iter_mut().filter_map(|member| member.status.as_mut()).zip(applied) {
            (node.commit, node.applied) = (applied.max(100), applied);
        }
        status
    }

    #[test]
    fn a_follower_under_load_is_up_to_date_once_it_has_what_the_others_had() {
        let first = with_applied([90, 90, 70]);
        let progress = Progress::of(&first);
        assert_eq!(progress.laggards(&first, &[]), [Laggard { node: 3, lag: Lag::Trails(20) }]);
        assert_eq!(progress.laggards(&with_applied([900, 900, 90]), &[]), []);
    }

    #[test]
    fn a_node_that_has_started_must_apply_all_that_was_committed() {
        let mut started = Condition::of(3);
        started.is_catching_up = true;
        let first = with_applied([90, 90, 90]);
        let progress = Progress::of(&first);
        assert_eq!(progress.laggards(&first, &[started]), [Laggard { node: 3, lag: Lag::CatchesUp(10) }]);
        assert_eq!(progress.laggards(&with_applied([100, 100, 100]), &[started]), []);
    }
}
