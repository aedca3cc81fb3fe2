//! A made-up node for unit tests.

use crate::backend::NodeState;
use outboard_wire::command::{Digest, EngineRecord, Layout};
use outboard_wire::metrics::{NodeReport, PendingCounts};
use outboard_wire::status::{DiskSpace, NodeStatus};
use std::sync::Arc;
use std::time::Duration;

/// A healthy leader of three nodes.
pub(crate) fn report() -> NodeReport {
    let engine = EngineRecord {
        digest: Digest([0xa7; 32]),
        name: "kv".into(),
        version: "0.1.0".into(),
        layout: Layout { name: "kv".into(), number: 1 },
        reads: Vec::new(),
        converts: Vec::new(),
        publishes: None,
        bytes: 1,
    };
    NodeReport {
        status: NodeStatus {
            node: 1,
            name: "n1".into(),
            address: "127.0.0.1:4410".into(),
            role: "leader".into(),
            term: 2,
            leader: Some(1),
            commit: 900,
            applied: 899,
            applied_durable: 800,
            log_first: 1,
            log_last: 901,
            disk_bytes: 5 << 20,
            uptime_ms: 60_000,
            engine: Some(engine),
            engine_since: 3,
            engine_change: None,
            conversion: None,
            trial: None,
            missing_engine: None,
            durability: "sync".into(),
            state_hashes: Vec::new(),
            diverged: None,
            refused: 0,
            suspended: false,
            damage: None,
            wall_ms: 1_700_000_060_000,
            disk: Some(DiskSpace { total: 100 << 30, free: 50 << 30, reserve: 4 << 30 }),
            full_disks: Vec::new(),
            version: "0.1.0".into(),
            format_level: 2,
        },
        leader_since_ms: 1_700_000_010_000,
        leader_changes: 1,
        housekeeping_faults: 0,
        faults: Vec::new(),
        members: vec![(1, "n1".into())],
        standby: outboard_wire::standby::StandbyReport {
            node: 1,
            incarnation: 0,
            is_superseded: false,
            has_leader: true,
            is_voter: true,
            has_data: true,
            term: 2,
            last: Default::default(),
            members: vec![outboard_wire::standby::RegionMember {
                node: 4,
                name: "far".into(),
                address: "far:4410".into(),
                is_standby: true,
                lag_ms: Some(120),
                complete_until_ms: Some(1_700_000_059_880),
            }],
        },
        disk_wait_ms: 0,
        log_time: Some(outboard_wire::status::LogTime { log_ms: 1_000, real_ms: 1_000 }),
        clock_ahead_ms: Some(-3),
        behind_ms: Some(40),
        condition: outboard_wire::condition::Condition::of(1),
        log_last_term: 1,
        is_voter: true,
        voters: 3,
        learners: 0,
        connected_peers: 2,
        limits: outboard_wire::entry_limits::EntryLimits::default(),
        pending: PendingCounts::default(),
        write_queue_bytes: 0,
        entries_bytes: 1 << 20,
        log_bytes: 2 << 20,
        tables_bytes: 3 << 20,
        is_leaving: false,
    }
}

/// This state, as published a moment ago.
pub(crate) fn state(report: NodeReport) -> NodeState {
    let age = Duration::from_millis(20);
    NodeState { cluster: "c-1".into(), report: Arc::new(report), counters: Default::default(), age }
}
