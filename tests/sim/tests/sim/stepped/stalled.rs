//! Nodes with a blocked disk, and nodes whose tables are behind.

use crate::stepped::harness::{SteppedCluster, command_with, ok, removal, reply, settings};
use outboard_node::stepped::{Now, Settings, SteppedNode, Waiting, record};
use outboard_raft::{Config, NodeId};
use outboard_store::MemoryStore;
use outboard_wal::MemDisk;
use outboard_wire::access::{AccessCommand, Enrolment, MemberChange, NodeRole, TokenPurpose, TokenSpec};
use outboard_wire::client::{AdminRequest, Consistency, RequestBody, RequestId, Response, UpdateRequest};
use outboard_wire::peer::PeerMessage;
use std::sync::Arc;

fn create_token(id: u64) -> RequestBody {
    let purpose = TokenPurpose::Node(NodeRole::Voter);
    let token = TokenSpec { id, verifier: [0; 32], purpose, ttl_ms: 1_000_000, uses: 1 };
    RequestBody::Update(UpdateRequest::Access(AccessCommand::TokenCreate(token)))
}

/// Enrols a node with token 1.
fn enrol_newcomer() -> RequestBody {
    let enrolment = Enrolment { token: 1, key: [1; 32], name: String::new(), address: "newcomer:1".into() };
    RequestBody::Update(UpdateRequest::Access(AccessCommand::Enrol(enrolment)))
}

/// REGRESSIONS D4: the leader still sends heartbeats, and entries may even commit, but its clients
/// get no responses. It must transfer its leadership, and the new leader responds.
#[test]
fn d4_a_leader_whose_disk_stalls_hands_leadership_over_and_the_cluster_goes_on() {
    let mut cluster = SteppedCluster::new();
    let leader = cluster.until_leader();
    cluster.set(leader, "k", "before");
    let term = cluster.nodes[leader].raft().term();

    cluster.stalled = Some(leader);
    let doubtful = cluster.ask(leader, &["SET", "k", "during"]);
    let next = cluster.until_leader_other_than(leader);
    assert!(cluster.nodes[next].raft().term() > term);
    cluster.set(next, "k", "after");

    // The disk works again: the node is an ordinary follower, and the pending request gets its
    // response.
    cluster.stalled = None;
    assert_eq!(cluster.answer(doubtful), ok(), "it was committed by the others");
    assert_eq!(cluster.call(leader, &["GET", "k"]), reply("$5\r\nafter\r\n"));
    assert_eq!(cluster.leader(), Some(next));
}

/// The reports of all voters are committed, and a follower that has applied them reports this to
/// the client. The leader may not have applied them yet, and must not decide before it has.
#[test]
fn a_leader_decides_about_an_upgrade_only_after_it_has_applied_the_reports_of_the_voters() {
    let mut cluster = SteppedCluster::new();
    let leader = cluster.until_leader();
    let digest = record(&cluster.engines[1]).digest;
    let upgrade =
        RequestBody::Admin(AdminRequest::EngineUpgrade { digest: digest.to_string(), change: None, switches: true });
    cluster.stage(leader, 1);
    let early = cluster.submit(leader, upgrade.clone());
    assert!(matches!(&early, Response::UpgradeRefused(why) if why.contains("ready")), "{early:?}");

    cluster.behind = Some(leader);
    let kv = cluster.engines[1].clone();
    let now = cluster.now();
    assert_eq!(cluster.wanted.len(), 3, "every node fetches the engine");
    for number in std::mem::take(&mut cluster.wanted) {
        cluster.nodes[number].on_component(digest, Some(&kv), now);
    }
    cluster.pass_ticks(20);
    let mut upgraded = cluster.request(leader, upgrade);
    cluster.tick();
    assert_eq!(upgraded.poll(), Ok(None), "the outcome is not known yet");
    cluster.behind = None;
    let upgraded = cluster.answer(upgraded);
    assert!(matches!(upgraded, Response::Upgraded(_)), "{upgraded:?}");
}

/// Otherwise a token, a client or a member would seem not to exist for a moment.
#[test]
fn a_new_leader_lists_and_changes_members_only_after_it_has_applied_earlier_terms() {
    let mut cluster = SteppedCluster::new();
    let first = cluster.until_leader();
    let next = (first + 1) % 3;
    cluster.behind = Some(next);
    for body in [create_token(1), create_token(2), enrol_newcomer()] {
        assert!(matches!(cluster.submit(first, body), Response::Done | Response::Enrolled(_)));
    }
    let _moved = cluster.force_transfer(first, next);
    assert_eq!(cluster.until_leader_other_than(first), next);

    let removal = AdminRequest::MemberChange { change: MemberChange::Remove { node: 4 }, forced: false, dry_run: true };
    let requests = [AdminRequest::AccessLists, AdminRequest::MemberList, removal];
    let waiting = requests.map(|request| cluster.request(next, RequestBody::Admin(request)));
    cluster.pass_ticks(3);
    cluster.behind = None;
    let [tokens, members, removal] = waiting.map(|waiting| cluster.answer(waiting));
    assert!(matches!(&tokens, Response::AccessLists(it) if it.tokens.iter().any(|it| it.id == 2)), "{tokens:?}");
    assert!(matches!(&members, Response::Members(members) if members.len() == 4), "{members:?}");
    assert_eq!(removal, Response::Done);
}

/// The node joins and is removed before the leader's tables contain either change. (Found by the
/// simulator, seed 127767.)
#[test]
fn a_leader_with_outdated_tables_does_not_add_a_removed_node_again() {
    let mut cluster = SteppedCluster::new();
    let leader = cluster.until_leader();
    assert_eq!(cluster.submit(leader, create_token(1)), Response::Done);
    let mut enrolled = cluster.request(leader, enrol_newcomer());
    while enrolled.poll() == Ok(None) {
        assert!(cluster.step(), "the enrolment needs no tick");
    }
    cluster.behind = Some(leader);
    let newcomer = NodeId(4);
    cluster.until("the newcomer", |cluster| cluster.is_member(leader, newcomer).then_some(()));
    let removed = cluster.request(leader, removal(4));
    cluster.until("its removal", |cluster| (!cluster.is_member(leader, newcomer)).then_some(()));
    for _ in 0..40 {
        cluster.tick();
        assert!(!cluster.is_member(leader, newcomer), "it was admitted again");
    }
    cluster.behind = None;
    assert_eq!(cluster.answer(removed), Response::Done);
    cluster.pass_ticks(40);
    assert!((0..3).all(|number| !cluster.is_member(number, newcomer)));
}

/// The entries that the leader had proposed and lost had higher indexes than all entries that the
/// log has now.
#[test]
fn a_leader_that_lost_proposals_in_an_earlier_term_still_admits_new_nodes() {
    let mut cluster = SteppedCluster::new();
    let first = cluster.until_leader();
    assert_eq!(cluster.submit(first, create_token(1)), Response::Done);
    cluster.disconnected = Some(first);
    let lost: Vec<Waiting> = (2..60).map(|id| cluster.request(first, create_token(id))).collect();
    let second = cluster.until_leader_other_than(first);
    cluster.disconnected = None;
    cluster.pass_ticks(20);
    assert_eq!(cluster.leader(), Some(second));

    cluster.behind = Some(second);
    let enrolled = cluster.request(second, enrol_newcomer());
    cluster.pass_ticks(5);
    assert!(!cluster.is_member(second, NodeId(4)), "the leader has not applied the enrolment yet");
    let to = Some(first as u64 + 1);
    let moved = cluster.request(second, RequestBody::Admin(AdminRequest::LeaderTransfer { to }));
    cluster.until("the first leader again", |cluster| (cluster.leader() == Some(first)).then_some(()));
    cluster.until("the newcomer", |cluster| cluster.is_member(first, NodeId(4)).then_some(()));
    drop((lost, enrolled, moved));
}

/// The entries are committed, so the writes have succeeded. Their clients must get a response.
/// (Found by the simulator, seed 315991.)
#[test]
fn writes_that_wait_for_slow_tables_get_a_response_after_a_snapshot() {
    let mut cluster = SteppedCluster::new();
    let first = cluster.until_leader();
    let session = cluster.open_session(first);
    // After it the leader knows that the command is cheap, and proposes two at a time.
    cluster.set(first, "k", "known");

    cluster.behind = Some(first);
    let mut plain = cluster.ask(first, &["SET", "k", "plain"]);
    let id = Some(RequestId { session, sequence: 0, acked_below: 0 });
    let mut named = cluster.request(first, command_with(&["SET", "k", "named"], Consistency::Linearizable, id));
    cluster.pass_ticks(5);
    assert!(cluster.nodes[first].raft().commit() > cluster.nodes[first].running().0.index, "committed, not applied");
    cluster.disconnected = Some(first);
    let second = cluster.until_leader_other_than(first);
    cluster.fill(second);
    cluster.persist();
    cluster.disconnected = None;
    cluster.until("a snapshot", |cluster| (cluster.snapshots > 0).then_some(()));
    assert_eq!((plain.poll(), named.poll()), (Ok(None), Ok(None)), "the outcome is not known yet");
    cluster.behind = None;
    assert_eq!(cluster.answer(named), ok(), "its session knows it");
    let plain = cluster.answer(plain);
    assert!(matches!(&plain, Response::Unknown(why) if why.contains("a snapshot")), "{plain:?}");
    assert_eq!(cluster.call(first, &["GET", "k"]), reply("$5\r\nnamed\r\n"));
}

/// While a snapshot is being sent, the leader keeps the entries that its receiver needs next,
/// however long it takes.
#[test]
fn n5_a_follower_needs_no_second_snapshot_after_a_slow_transfer() {
    let mut cluster = SteppedCluster::new();
    let leader = cluster.until_leader();
    let away = (0..3).find(|number| *number != leader).expect("there are three");
    cluster.begin_slow_snapshot(leader, away);
    cluster.fill(leader);
    cluster.persist();
    cluster.slow = false;
    let last = cluster.nodes[leader].raft().last().index;
    cluster.until("the follower to catch up", |cluster| (cluster.nodes[away].raft().commit() >= last).then_some(()));
    assert_eq!(cluster.snapshots, 1);

    // After the snapshot has been installed, these entries are compacted.
    let base = cluster.nodes[leader].raft().base();
    cluster.persist();
    assert!(cluster.nodes[leader].raft().base().index > base.index);
}

/// The entries are committed, and the other nodes have compacted them.
#[test]
fn n11_a_node_whose_tables_are_behind_keeps_the_log_that_they_need() {
    let mut cluster = SteppedCluster::new();
    let leader = cluster.until_leader();
    let behind = (0..3).find(|number| *number != leader).expect("there are three");
    cluster.fill(leader);
    cluster.behind = Some(behind);
    cluster.fill(leader);
    cluster.persist();
    let base = |cluster: &SteppedCluster, number: usize| cluster.nodes[number].raft().base().index;
    let applied = cluster.nodes[behind].raft().applied();
    assert!(base(&cluster, leader) > applied, "the others compact their logs");
    assert!(base(&cluster, behind) <= applied);
    cluster.behind = None;
    let last = cluster.nodes[leader].raft().last().index;
    cluster.until("its tables", |cluster| (cluster.nodes[behind].raft().applied() >= last).then_some(()));
    assert_eq!(cluster.snapshots, 0, "its own log is enough");
}

/// A follower can answer a linearizable read itself, but only after its tables have reached the
/// index that the leader named.
#[test]
fn r9_a_read_on_a_follower_waits_for_its_tables() {
    let mut cluster = SteppedCluster::new();
    let leader = cluster.until_leader();
    let behind = (0..3).find(|number| *number != leader).expect("there are three");
    cluster.set(leader, "k", "before");
    cluster.pass_ticks(5);
    cluster.behind = Some(behind);
    cluster.set(leader, "k", "after");
    let mut read = cluster.request(behind, command_with(&["GET", "k"], Consistency::Follower, None));
    cluster.pass_ticks(20);
    assert_eq!(read.poll(), Ok(None), "the reply would be stale");
    cluster.behind = None;
    assert_eq!(cluster.answer(read), reply("$5\r\nafter\r\n"));
}

/// The node has installed the snapshot, but lost its connection before it could report that. When
/// it reconnects, the leader must ask it. (Found by the simulator, seed 702411.)
#[test]
fn a_leader_asks_a_reconnected_peer_whether_its_snapshot_is_installed() {
    let mut cluster = SteppedCluster::new();
    let leader = cluster.until_leader();
    let away = (leader + 1) % 3;
    cluster.begin_slow_snapshot(leader, away);
    let stream = cluster.streams.pop().expect("it is on its way");
    let at = stream.meta.position;
    cluster.deliver_snapshot(stream);
    cluster.disconnected = Some(away);
    cluster.pass_ticks(3);
    assert_eq!(cluster.nodes[away].raft().last(), at, "it is installed");
    cluster.disconnected = None;
    cluster.set(leader, "k", "v");
    let now = cluster.now();
    cluster.nodes[leader].on_peer_up(NodeId(away as u64 + 1), now);
    cluster.pass_ticks(20);
    assert_eq!(cluster.nodes[away].raft().last(), cluster.nodes[leader].raft().last());
}

/// The leader recognizes another loss only by a higher number. (Found by the simulator, seed
/// 759742.)
#[test]
fn a_data_loss_gets_a_higher_id_than_the_last_one_even_if_the_clock_went_back() {
    let sandbox = outboard_test_engines::sandbox();
    let engine = sandbox.admit(outboard_embedded::KV_BASIC).expect("an engine");
    for (last_loss, wall_ms, named) in [(0, 1_000, 1_000), (5_000, 1_000, 5_001), (5_000, 9_000, 9_000)] {
        let settings = Settings { begun: true, last_loss, ..settings(1, &sandbox, &engine) };
        let now = Now { wall_ms, mono_us: 0 };
        let opened = SteppedNode::open(settings, Box::new(MemDisk::new()), Arc::new(MemoryStore::new()), now);
        let node = opened.expect("its log is missing, and there are others");
        assert_eq!(node.wal().data_loss().map(|loss| loss.loss_id), Some(named));
        assert!(node.raft().is_suspended());
    }
}

/// Only a disk that is blocked for longer than usual counts as stalled.
#[test]
fn a_leader_with_a_slow_disk_keeps_its_leadership() {
    let mut cluster = SteppedCluster::new();
    let leader = cluster.until_leader();
    cluster.stalled = Some(leader);
    let slow = cluster.ask(leader, &["SET", "k", "v"]);
    for _ in 0..Config::default().stall_ticks_max / 2 {
        cluster.tick();
    }
    cluster.stalled = None;
    assert_eq!(cluster.answer(slow), ok());
    assert_eq!(cluster.leader(), Some(leader));
}

/// After a restart of the whole cluster, the wall clock of one node does not show how long the
/// cluster was down. With a wrong time, new keys could expire immediately.
#[test]
fn a_leader_writes_and_reads_nothing_before_it_has_heard_the_clocks_of_a_majority() {
    let mut cluster = SteppedCluster::new();
    cluster.loses = |message| matches!(message, PeerMessage::Clock(_));
    let leader = cluster.until_leader();
    let mut written = cluster.ask(leader, &["SET", "k", "v"]);
    let mut read = cluster.ask(leader, &["GET", "k"]);
    cluster.pass_ticks(60);
    assert_eq!((written.poll(), read.poll()), (Ok(None), Ok(None)));
    cluster.loses = |_| false;
    assert_eq!(cluster.answer(written), ok());
    assert!(matches!(cluster.answer(read), Response::Reply(_)));
}
