//! A job that its client has received does not go back to its queue.

use crate::stepped::harness::{SteppedCluster, reply};
use outboard_wire::client::Response;

/// The index of `chaos` among the engines.
const CHAOS: usize = 2;
const DEQUEUE: &[&str] = &["DEQUEUE", "0", "none", "jobs"];
/// More ticks than a return waits.
const RETURN_TICKS: u64 = 100;

/// Pushes a job, and returns the leader and a follower that is connected.
fn push_job(cluster: &mut SteppedCluster) -> (usize, usize) {
    let leader = cluster.until_leader();
    assert!(matches!(cluster.call(leader, &["ENQUEUE", "jobs", "job", "none"]), Response::Reply(_)));
    let follower = (0..3).find(|node| *node != leader && Some(*node) != cluster.disconnected);
    (leader, follower.expect("two nodes are connected"))
}

#[track_caller]
fn assert_is_job(response: &Response) {
    assert!(matches!(response, Response::Reply(reply) if reply.windows(3).any(|it| it == b"job")), "{response:?}");
}

#[test]
fn a_new_cluster_confirms_deliveries_before_its_last_member_has_connected() {
    let mut cluster = SteppedCluster::with_engine(CHAOS);
    cluster.disconnected = Some(2);
    let (leader, follower) = push_job(&mut cluster);

    assert_is_job(&cluster.call(follower, DEQUEUE));
    cluster.pass_ticks(10);
    cluster.reopen(follower);
    cluster.pass_ticks(RETURN_TICKS);
    assert_eq!(cluster.call(leader, &["GET", "jobs"]), reply("$0\r\n\r\n"));
}

#[test]
fn a_stopping_follower_confirms_the_reply_for_which_it_has_stayed() {
    let mut cluster = SteppedCluster::with_engine(CHAOS);
    let (leader, follower) = push_job(&mut cluster);
    cluster.pass_ticks(10);

    let taken = cluster.ask(follower, DEQUEUE);
    let now = cluster.now();
    cluster.nodes[follower].stop(now);
    assert_is_job(&cluster.answer(taken));
    cluster.until("the end of the follower", |cluster| cluster.stopped.first().copied());
    cluster.pass_ticks(RETURN_TICKS);
    assert_eq!(cluster.call(leader, &["GET", "jobs"]), reply("$0\r\n\r\n"));
}
