//! Changes of the engine in a cluster whose nodes fail, fall behind or run out of disk space.

use crate::stepped::harness::{SteppedCluster, command_with, ok, reply};
use outboard_node::stepped::record;
use outboard_raft::NodeId;
use outboard_wire::client::{AdminRequest, Consistency, LocalRequest, RequestBody, Response};
use outboard_wire::engine_change::EngineChange;
use outboard_wire::peer::PeerMessage;
use outboard_wire::status::DiskSpace;

/// Indexes of the engines in the cluster.
const KV: usize = 1;
const CHAOS_2: usize = 3;

/// A cluster with the engine `kv` and this many keys, and its leader.
fn filled(keys: u32) -> (SteppedCluster, usize) {
    let mut cluster = SteppedCluster::with_engine(KV);
    cluster.fetches = true;
    let leader = cluster.until_leader();
    let keys = Vec::from_iter((0..keys).map(|key| format!("k{key:04}")));
    let words = Vec::from_iter(["MSET"].into_iter().chain(keys.iter().flat_map(|key| [key.as_str(), "v"])));
    assert_eq!(cluster.call(leader, &words), ok());
    cluster.stage(leader, CHAOS_2);
    cluster.pass_ticks(40);
    (cluster, leader)
}

/// What an operator asks for.
#[derive(Copy, Clone, Debug)]
enum Order {
    Try(usize),
    Switch(usize),
    Rollback,
    Finalize,
}

/// Every transition of a change, beginning and ending with `kv`.
const ORDERS: [Order; 11] = {
    use Order::{Finalize, Rollback, Switch, Try};
    [
        Try(CHAOS_2),
        Rollback,
        Try(CHAOS_2),
        Switch(CHAOS_2),
        Rollback,
        Try(CHAOS_2),
        Switch(CHAOS_2),
        Finalize,
        Try(KV),
        Switch(KV),
        Finalize,
    ]
};

impl Order {
    fn send(self, cluster: &mut SteppedCluster, node: usize) {
        let request = match self {
            Order::Try(engine) | Order::Switch(engine) => {
                let digest = record(&cluster.engines[engine]).digest.to_string();
                AdminRequest::EngineUpgrade { digest, change: None, switches: matches!(self, Order::Switch(_)) }
            }
            Order::Rollback | Order::Finalize => {
                AdminRequest::EngineChangeEnd { keeps_new: matches!(self, Order::Finalize), reason: "test".into() }
            }
        };
        cluster.request(node, RequestBody::Admin(request));
    }

    fn is_done(self, change: &EngineChange) -> bool {
        let keeps_new = change.ended.as_ref().map(|end| end.keeps_new);
        match self {
            Order::Try(_) => keeps_new.is_none() && change.is_copied(),
            Order::Switch(_) => keeps_new.is_none() && change.switched.is_some(),
            Order::Rollback => keeps_new == Some(false),
            Order::Finalize => keeps_new == Some(true),
        }
    }

    /// Repeats the request until all nodes show its result, and checks the number of keys.
    fn complete(self, cluster: &mut SteppedCluster, keys: u32) -> usize {
        let leader = cluster.until(&format!("{self:?}"), |cluster| {
            let leader = cluster.leader()?;
            let is_done = (0..3).all(|node| last_change(cluster, node).is_some_and(|change| self.is_done(&change)));
            if !is_done {
                self.send(cluster, leader);
            }
            is_done.then_some(leader)
        });
        cluster.set(leader, "k0000", "w");
        cluster.pass_ticks(25);
        for node in 0..3 {
            let size = cluster.submit(node, command_with(&["DBSIZE"], Consistency::Stale, None));
            assert_eq!(size, Response::Reply(format!(":{keys}\r\n").into()), "{self:?}");
        }
        assert!(cluster.discarded.is_empty(), "the states differ after {self:?}");
        leader
    }
}

fn last_change(cluster: &mut SteppedCluster, node: usize) -> Option<EngineChange> {
    let listed = cluster.request(node, RequestBody::Local(LocalRequest::EngineChanges));
    let Response::EngineChanges(mut changes) = cluster.answer(listed) else { panic!("not a list of changes") };
    changes.pop()
}

#[test]
fn a_change_survives_a_crash_of_the_leader_at_every_kind_of_entry() {
    let (mut cluster, mut leader) = filled(300);
    // The entry is not written, replicated, committed, or followed by steps of the conversion.
    for steps in [0, 1, 2, 3, 5, 8] {
        for order in ORDERS {
            order.send(&mut cluster, leader);
            for _ in 0..steps {
                cluster.step();
            }
            cluster.restart_without_components(leader);
            leader = order.complete(&mut cluster, 300);
        }
    }
}

#[test]
fn one_failed_read_ends_a_change_however_soon_it_follows_the_last_one() {
    let (mut cluster, leader) = filled(1);
    let await_result = |cluster: &mut SteppedCluster, order: Order| {
        cluster.until(&format!("{order:?}"), |cluster| {
            (0..3).all(|node| last_change(cluster, node).is_some_and(|change| order.is_done(&change))).then_some(())
        });
    };
    for reader in [0, 0, 1, 1, 2, 2] {
        for order in [Order::Try(CHAOS_2), Order::Switch(CHAOS_2)] {
            order.send(&mut cluster, leader);
            await_result(&mut cluster, order);
        }
        let answer = cluster.submit(reader, command_with(&["GET", "trap"], Consistency::Stale, None));
        assert_eq!(answer, reply("_\r\n"), "the old engine answers");
        await_result(&mut cluster, Order::Rollback);
    }
}

#[test]
fn a_partitioned_node_without_either_engine_returns_by_snapshot_in_each_phase() {
    let (mut cluster, mut leader) = filled(300);
    for is_during_copy in [true, false] {
        for order in ORDERS {
            let away = (leader + 1) % 3;
            cluster.disconnected = Some(away);
            cluster.fill(leader);
            cluster.persist();
            order.send(&mut cluster, leader);
            if is_during_copy && matches!(order, Order::Try(_)) {
                while cluster.nodes[leader].status().conversion.is_none_or(|progress| progress.records == 0) {
                    assert!(cluster.step(), "the conversion begins without a tick");
                }
                cluster.behind = Some(leader);
            }
            cluster.tick();
            cluster.restart_without_components(away);
            cluster.disconnected = None;
            cluster.snapshots = 0;
            cluster.until("a snapshot", |cluster| (cluster.snapshots > 0).then_some(()));
            cluster.behind = None;
            leader = order.complete(&mut cluster, 301);
        }
    }
}

#[test]
#[ignore = "slow"]
fn the_old_tables_are_deleted_ten_minutes_after_the_switch() {
    let (mut cluster, _) = filled(3);
    let leader = Order::Switch(CHAOS_2).complete(&mut cluster, 3);
    while cluster.now().wall_ms < 595_000 {
        cluster.tick();
    }
    assert!(cluster.generations(leader).contains(&1));
    cluster.until("the old tables to go", |cluster| (!cluster.generations(leader).contains(&1)).then_some(()));
    assert!(last_change(&mut cluster, leader).is_some_and(|change| Order::Finalize.is_done(&change)));
}

#[test]
fn a_disk_that_fills_up_during_a_conversion_cancels_it_and_no_write_is_lost() {
    let (mut cluster, leader) = filled(2_000);
    let before = cluster.generations(leader);

    let digest = record(&cluster.engines[CHAOS_2]).digest.to_string();
    let upgrade = RequestBody::Admin(AdminRequest::EngineUpgrade { digest, change: None, switches: true });
    let begun = cluster.until("the engine to be ready", |cluster| {
        let mut waiting = cluster.request(leader, upgrade.clone());
        loop {
            match waiting.poll().expect("every request is answered") {
                Some(Response::EngineConverting(progress)) => return Some(progress),
                Some(Response::UpgradeRefused(_)) => return None,
                Some(other) => panic!("{other:?}"),
                None => assert!(cluster.step(), "the request is answered without a tick"),
            }
        }
    });
    assert!(!begun.is_complete, "{begun:?}");
    while cluster.nodes[leader].status().conversion.expect("it is in progress").records == 0 {
        assert!(cluster.step(), "the conversion continues without a tick");
    }
    let during = cluster.ask(leader, &["SET", "k0000", "w"]);

    // A follower reports that its disk is full.
    let follower = NodeId((leader as u64 + 1) % 3 + 1);
    let report = |cluster: &mut SteppedCluster, free| {
        let space = PeerMessage::DiskSpace(DiskSpace { total: 100, free, reserve: 10 });
        let now = cluster.now();
        assert!(cluster.nodes[leader].on_frame(follower, &space.encode(), now), "the frame is valid");
    };
    report(&mut cluster, 5);
    let cancelled = "cancelled: a disk is almost full";
    cluster.until("the end of the change", |cluster| {
        let shows = |change: String| change.contains(cancelled).then_some(());
        cluster.nodes[leader].status().engine_change.and_then(shows)
    });
    assert_eq!(cluster.answer(during), ok(), "it replaces a value by one of the same size");
    for number in 0..3 {
        cluster.until("the converted tables to be removed", |cluster| {
            (cluster.generations(number) == before).then_some(())
        });
    }
    report(&mut cluster, 50);
    for (key, value) in [("k0000", "w"), ("k1999", "v")] {
        assert_eq!(cluster.call(leader, &["GET", key]), Response::Reply(format!("$1\r\n{value}\r\n").into()));
    }
    assert_eq!(cluster.call(leader, &["DBSIZE"]), reply(":2000\r\n"));
}
