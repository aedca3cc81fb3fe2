//! An admin steps the log's time back, and no node undoes that with the time that it had before.

use crate::stepped::harness::{SteppedCluster, command_with, ok, reply};
use outboard_wire::client::{AdminRequest, Consistency, RequestBody, Response};
use outboard_wire::peer::PeerMessage;
use outboard_wire::status::LogTime;

const DAY_MS: u64 = 86_400_000;
/// Sets a key that expires an hour after the start of the test.
const SET: [&str; 5] = ["SET", "k", "v", "EXAT", "3600"];

/// Returns a cluster whose log time is a day ahead, and its leader.
fn ahead() -> (SteppedCluster, usize) {
    let mut cluster = SteppedCluster::with_engine(1);
    cluster.walls_ahead_ms = DAY_MS;
    cluster.set(0, "old", "v");
    cluster.walls_ahead_ms = 0;
    cluster.pass_ticks(40);
    assert!(log_time(&mut cluster, 0).needs_step());
    let leader = cluster.leader().expect("a leader has answered");
    (cluster, leader)
}

fn log_time(cluster: &mut SteppedCluster, node: usize) -> LogTime {
    time_in(cluster.submit(node, RequestBody::Admin(AdminRequest::LogTime)))
}

fn time_in(response: Response) -> LogTime {
    let Response::LogTime(time) = response else { panic!("{response:?}") };
    time
}

/// Returns the time before the step.
fn step_back(cluster: &mut SteppedCluster, node: usize) -> LogTime {
    time_in(cluster.submit(node, RequestBody::Admin(AdminRequest::StepTimeBack)))
}

fn get(consistency: Consistency) -> RequestBody {
    command_with(&["GET", "k"], consistency, None)
}

fn value() -> Response {
    reply("$1\r\nv\r\n")
}

/// Asserts that the time is right on all connected nodes, now and after they have exchanged it.
fn assert_time_is_right(cluster: &mut SteppedCluster) {
    let nodes: Vec<usize> = (0..3).filter(|node| cluster.disconnected != Some(*node)).collect();
    for _ in 0..2 {
        for node in &nodes {
            assert_eq!(cluster.call(*node, &SET), ok());
            assert!(!log_time(cluster, *node).is_ahead());
            assert_eq!(cluster.submit(*node, get(Consistency::Follower)), value());
        }
        cluster.pass_ticks(40);
    }
}

/// Disconnects the leader, and makes this node the next one.
fn fail_over(cluster: &mut SteppedCluster, leader: usize, to: usize) {
    let _unanswered = cluster.force_transfer(leader, to);
    cluster.until("the next leader", |cluster| cluster.leader().filter(|leader| *leader == to));
    cluster.disconnected = Some(leader);
}

#[test]
fn writes_that_arrive_during_the_step_get_the_new_time() {
    let (mut cluster, leader) = ahead();
    cluster.behind = Some(leader);
    let stepped = cluster.request((leader + 1) % 3, RequestBody::Admin(AdminRequest::StepTimeBack));
    cluster.tick();
    let written = cluster.ask(leader, &SET);
    cluster.tick();
    cluster.behind = None;
    assert!(time_in(cluster.answer(stepped)).ahead_ms().abs_diff(DAY_MS) < 1_000);
    assert_eq!(cluster.answer(written), ok());
    assert_eq!(cluster.submit(leader, get(Consistency::Linearizable)), value());
    assert_time_is_right(&mut cluster);
    let last = cluster.nodes[leader].raft().last();
    assert!(!step_back(&mut cluster, leader).is_ahead());
    assert_eq!(cluster.nodes[leader].raft().last(), last, "there is nothing to do");
}

#[test]
fn a_new_leader_that_has_not_applied_the_step_does_not_undo_it() {
    let (mut cluster, leader) = ahead();
    let next = (leader + 1) % 3;
    cluster.behind = Some(next);
    assert!(step_back(&mut cluster, leader).is_ahead());
    fail_over(&mut cluster, leader, next);
    let written = cluster.ask(next, &SET);
    cluster.tick();
    cluster.behind = None;
    assert_eq!(cluster.answer(written), ok());
    assert_time_is_right(&mut cluster);
}

#[test]
fn a_restarted_leader_does_not_take_the_time_of_a_node_that_has_missed_the_step() {
    let (mut cluster, leader) = ahead();
    let (next, missed) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.disconnected = Some(missed);
    assert!(step_back(&mut cluster, leader).is_ahead());
    cluster.pass_ticks(5);
    cluster.disconnected = Some(leader);
    cluster.reopen(next);
    cluster.until("the next leader", |cluster| cluster.leader().filter(|leader| *leader == next));
    assert_time_is_right(&mut cluster);
}

#[test]
fn nodes_that_apply_the_whole_log_again_end_at_the_new_time() {
    let (mut cluster, leader) = ahead();
    assert!(step_back(&mut cluster, leader).is_ahead());
    (0..3).for_each(|node| cluster.restart_without_tables(node));
    assert_time_is_right(&mut cluster);
}

#[test]
fn a_read_on_a_follower_that_has_yet_to_apply_the_step_gets_the_new_time() {
    let (mut cluster, leader) = ahead();
    let follower = (leader + 1) % 3;
    cluster.behind = Some(follower);
    assert!(step_back(&mut cluster, leader).is_ahead());
    assert_eq!(cluster.call(leader, &SET), ok());
    let read = cluster.request(follower, get(Consistency::Follower));
    cluster.tick();
    cluster.behind = None;
    assert_eq!(cluster.answer(read), value());
}

#[test]
fn a_node_that_gets_the_step_in_a_snapshot_leads_with_the_new_time() {
    let (mut cluster, leader) = ahead();
    let away = (leader + 1) % 3;
    cluster.disconnected = Some(away);
    assert!(step_back(&mut cluster, leader).is_ahead());
    cluster.fill(leader);
    cluster.persist();
    cluster.loses = |message| matches!(message, PeerMessage::Clock(_));
    cluster.disconnected = None;
    cluster.until("a snapshot", |cluster| (cluster.snapshots > 0).then_some(()));
    fail_over(&mut cluster, leader, away);
    cluster.loses = |_| false;
    assert_time_is_right(&mut cluster);
}
