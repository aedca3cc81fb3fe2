//! The cluster's format level, which determines the encoding of log entries and records.
//!
//! During a rolling upgrade, nodes of two versions read the same log. Each node tells its peers on
//! every new connection which format level it supports. When all members are connected and support
//! a higher level than the current one, the leader proposes that level, and it applies from that
//! log entry on. Before that entry, a node can still be downgraded. After it, the older version
//! refuses to start on the data, with an error that says why.

use crate::settings::RELEASED_LEVEL_MIN;
use outboard_raft::NodeId;
use outboard_wire::level::Feature;
use outboard_wire::peer::Program;
use std::collections::BTreeMap;

/// The levels that this node and its peers support.
pub(crate) struct FormatLevels {
    own: u8,
    /// Levels of the peers that this node is connected to.
    peers: BTreeMap<NodeId, u8>,
    /// What each peer has reported last, also if it is no longer connected.
    programs: BTreeMap<NodeId, Program>,
    /// When this node last proposed a higher level.
    proposed_us: Option<u64>,
}

/// Interval at which a lost proposal is repeated, in microseconds.
const PROPOSE_AGAIN_US: u64 = 1_000_000;

impl FormatLevels {
    pub(super) fn new(own: u8) -> FormatLevels {
        FormatLevels { own, peers: BTreeMap::new(), programs: BTreeMap::new(), proposed_us: None }
    }

    /// The version and format level that this node reports to its peers.
    pub(super) fn own_program(&self) -> Program {
        Program { version: outboard_wire::PROGRAM_VERSION.to_owned(), format_level: self.own }
    }

    pub(super) fn on_program(&mut self, from: NodeId, program: &Program) {
        self.peers.insert(from, program.format_level);
        self.programs.insert(from, program.clone());
    }

    /// Names both versions if the peer runs another one than this node, for a log line.
    pub(super) fn version_difference(&self, peer: NodeId) -> Option<String> {
        let own = self.own_program().version;
        let other = self.programs.get(&peer).map(|it| &it.version).filter(|other| **other != own)?;
        Some(format!("this node runs {own} and the peer runs {other}, which may be the cause"))
    }

    /// Whether a peer is connected and supports this feature, as this node does.
    pub(super) fn supports(&self, peer: NodeId, feature: Feature) -> bool {
        self.peers.get(&peer).is_some_and(|supported| feature.is_in(*supported)) && feature.is_in(self.own)
    }

    /// Like [`FormatLevels::supports`], but also true if the peer has not told its level.
    pub(super) fn may_support(&self, peer: NodeId, feature: Feature) -> bool {
        self.peers.get(&peer).is_none_or(|known| feature.is_in(self.reported(peer).max(*known)))
            && feature.is_in(self.own)
    }

    /// Whether this node supports a feature, and no peer has last reported a level without it.
    pub(super) fn may_all_support(&self, feature: Feature) -> bool {
        feature.is_in(self.own) && self.programs.values().all(|program| feature.is_in(program.format_level))
    }

    /// The level that a peer has reported last, or 0.
    pub(super) fn reported(&self, peer: NodeId) -> u8 {
        self.programs.get(&peer).map_or(0, |program| program.format_level)
    }

    /// A peer has sent a message that needs this feature. It does not repeat its level if only this
    /// node's connection to it was lost.
    pub(super) fn on_message_with(&mut self, peer: NodeId, feature: Feature) {
        self.peers.entry(peer).or_insert(feature.level());
    }

    pub(super) fn on_peer_down(&mut self, peer: NodeId) {
        self.peers.remove(&peer);
    }

    /// The highest level that all of these nodes support, or `None` if one of them is not
    /// connected.
    pub(super) fn common(&self, own: NodeId, mut members: impl Iterator<Item = NodeId>) -> Option<u8> {
        members.try_fold(self.own, |common, member| {
            let level = if member == own { Some(self.own) } else { self.peers.get(&member).copied() };
            level.map(|level| level.min(common))
        })
    }

    /// The level of a new cluster of which some members are not connected. They may run any release.
    pub(super) fn assumed(&self) -> u8 {
        self.peers.values().copied().fold(self.own, u8::min).min(RELEASED_LEVEL_MIN)
    }

    /// Returns whether to propose a higher level now, or to wait for the last proposal.
    pub(super) fn may_propose(&mut self, now_us: u64) -> bool {
        self.proposed_us.take_if(|at_us| now_us - *at_us >= PROPOSE_AGAIN_US);
        let is_due = self.proposed_us.is_none();
        self.proposed_us.get_or_insert(now_us);
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_level_is_that_of_the_member_that_supports_least_and_waits_for_all() {
        let nodes = || [1, 2, 3].map(NodeId).into_iter();
        let program = |format_level| Program { version: String::new(), format_level };
        let mut levels = FormatLevels::new(3);
        levels.on_program(NodeId(2), &program(3));
        assert_eq!(levels.common(NodeId(1), nodes()), None, "n3 has not reported its level");
        levels.on_program(NodeId(3), &program(2));
        assert_eq!(levels.common(NodeId(1), nodes()), Some(2));
        levels.on_program(NodeId(3), &program(4));
        assert_eq!(levels.common(NodeId(1), nodes()), Some(3));
        levels.on_peer_down(NodeId(2));
        assert_eq!(levels.common(NodeId(1), nodes()), None, "n2 may come back with an older version");
    }

    #[test]
    fn only_a_peer_of_another_version_is_named() {
        let mut levels = FormatLevels::new(4);
        levels.on_program(NodeId(2), &levels.own_program());
        levels.on_program(NodeId(3), &Program { version: "0.1.0".into(), format_level: 3 });
        levels.on_peer_down(NodeId(3));
        assert_eq!(levels.version_difference(NodeId(2)), None);
        assert!(levels.version_difference(NodeId(3)).is_some_and(|text| text.contains("the peer runs 0.1.0")));
    }
}
