//! Compares a status in protocol 1 with the bytes that release cf07655 encodes for it.
//! `tests/processes/releases/` of the workspace has the other messages.

use outboard_wire::client::{NodeAddress, Response, ResponseFrame};
use outboard_wire::command::{Digest, EngineRecord, Layout};
use outboard_wire::protocol_1::translate_response;
use outboard_wire::status::{ClusterStatus, Divergence, DivergenceStage, MemberStatus, NodeStatus, StateHash};

const STATUS: &str = "\
        01010103613a310703632d31010102026e3203623a310101130102026e3203623a3108666f6c6c6f7765720301010e0d0c040f10\
        11010707070707070707070707070707070707070707070707070707070707070707026b7605302e312e30020101090501026162\
        0473796e63010d080808080808080808080808080808080808080808080808080808080808080801010607120101036c6f67";

#[test]
fn a_status_has_the_bytes_of_the_first_release() {
    let engine = EngineRecord {
        digest: Digest([7; 32]),
        name: "kv".into(),
        version: "0.1.0".into(),
        layout: Layout::new("kv", 2),
        reads: vec![Layout::new("kv", 1)],
        converts: Vec::new(),
        publishes: None,
        bytes: 9,
    };
    let diverged =
        Divergence { with: 1, equal_at: 6, differs_at: 7, engine: "kv".into(), stage: DivergenceStage::Undecided };
    let status = NodeStatus {
        node: 2,
        name: "n2".into(),
        address: "b:1".into(),
        role: "follower".into(),
        term: 3,
        leader: Some(1),
        commit: 14,
        applied: 13,
        applied_durable: 12,
        log_first: 4,
        log_last: 15,
        disk_bytes: 16,
        uptime_ms: 17,
        engine: Some(engine),
        engine_since: 5,
        engine_change: None,
        conversion: None,
        trial: None,
        missing_engine: Some("ab".into()),
        durability: "sync".into(),
        state_hashes: vec![StateHash { index: 13, hash: [8; 32] }],
        diverged: Some(diverged),
        refused: 18,
        suspended: true,
        damage: Some("log".into()),
        wall_ms: 20,
        disk: None,
        full_disks: Vec::new(),
        version: "0.2.0".into(),
        format_level: 4,
    };
    let member = MemberStatus {
        node: 2,
        name: "n2".into(),
        address: "b:1".into(),
        voter: true,
        rtt_us: Some(19),
        clock_ahead_ms: Some(21),
        status: Some(status),
    };
    let status = ClusterStatus { cluster: "c-1".into(), queried_node: 1, members: vec![member] };
    let leader = Some(NodeAddress { node: 1, address: "a:1".into() });
    let frame = ResponseFrame { leader, response: Response::Status(Box::new(status)) }.encode();
    let translated: String = translate_response(frame.into()).iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(translated, STATUS);
}
