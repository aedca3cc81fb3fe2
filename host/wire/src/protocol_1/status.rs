//! The status of nodes in protocol 1. The `bench` command of that release asks for it.

use crate::status::{ClusterStatus, DivergenceStage, MemberStatus, NodeStatus};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
pub(super) struct OldClusterStatus {
    cluster: String,
    queried_node: u64,
    members: Vec<OldMemberStatus>,
}

#[derive(Serialize, Deserialize)]
struct OldMemberStatus {
    node: u64,
    name: String,
    address: String,
    voter: bool,
    rtt_us: Option<u64>,
    status: Option<OldNodeStatus>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct OldNodeStatus {
    node: u64,
    name: String,
    address: String,
    role: String,
    term: u64,
    leader: Option<u64>,
    commit: u64,
    applied: u64,
    applied_durable: u64,
    log_first: u64,
    log_last: u64,
    disk_bytes: u64,
    uptime_ms: u64,
    engine: Option<OldEngine>,
    engine_since: u64,
    missing_engine: Option<String>,
    durability: String,
    /// Index and hash.
    state_hashes: Vec<(u64, [u8; 32])>,
    /// The other node, the last equal index, and the first different one.
    diverged: Option<(u64, u64, u64)>,
    refused: u64,
    suspended: bool,
    damage: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct OldEngine {
    digest: [u8; 32],
    name: String,
    version: String,
    schema: u32,
    reads_schemas: Vec<u32>,
    bytes: u64,
}

impl From<ClusterStatus> for OldClusterStatus {
    fn from(ClusterStatus { cluster, queried_node, members }: ClusterStatus) -> OldClusterStatus {
        let member = |MemberStatus { node, name, address, voter, rtt_us, status, .. }| OldMemberStatus {
            node,
            name,
            address,
            voter,
            rtt_us,
            status: status.map(OldNodeStatus::from),
        };
        OldClusterStatus { cluster, queried_node, members: members.into_iter().map(member).collect() }
    }
}

impl From<NodeStatus> for OldNodeStatus {
    fn from(status: NodeStatus) -> OldNodeStatus {
        let engine = status.engine.map(|engine| OldEngine {
            digest: engine.digest.0,
            name: engine.name,
            version: engine.version,
            schema: engine.layout.number,
            reads_schemas: engine.reads.iter().map(|layout| layout.number).collect(),
            bytes: engine.bytes,
        });
        // The old client knows no repair, and would report a repaired node as wrong forever.
        let diverged = status
            .diverged
            .filter(|found| matches!(found.stage, DivergenceStage::Undecided | DivergenceStage::Isolated));
        OldNodeStatus {
            node: status.node,
            name: status.name,
            address: status.address,
            role: status.role,
            term: status.term,
            leader: status.leader,
            commit: status.commit,
            applied: status.applied,
            applied_durable: status.applied_durable,
            log_first: status.log_first,
            log_last: status.log_last,
            disk_bytes: status.disk_bytes,
            uptime_ms: status.uptime_ms,
            engine,
            engine_since: status.engine_since,
            missing_engine: status.missing_engine,
            durability: status.durability,
            state_hashes: status.state_hashes.iter().map(|hash| (hash.index, hash.hash)).collect(),
            diverged: diverged.map(|found| (found.with, found.equal_at, found.differs_at)),
            refused: status.refused,
            suspended: status.suspended,
            damage: status.damage,
        }
    }
}
