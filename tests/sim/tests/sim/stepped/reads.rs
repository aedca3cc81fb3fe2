//! Linearizable reads do not depend on clocks, and agree with writes on when a key expires.

use crate::stepped::harness::{SteppedCluster, command, reply};
use outboard_raft::{Envelope, Message, NodeId};
use outboard_wire::client::{Owner, Request};
use outboard_wire::peer::PeerMessage;

/// This is why leaders have no lease. A hypervisor can pause a machine together with all its
/// clocks, and nothing on that machine shows how long the pause was.
#[test]
fn a_leader_whose_machine_was_paused_serves_no_read_although_a_lease_would_still_be_valid() {
    let mut cluster = SteppedCluster::new();
    cluster.set(0, "k", "old");
    let leader = cluster.leader().expect("a leader has answered");
    let other = (leader + 1) % 3;
    let paused_at = cluster.now();
    let mut paused = cluster.take_out(leader);
    cluster.until("a new leader", |cluster| cluster.leader());
    cluster.set(other, "k", "new");

    // According to the clocks of the old leader, a quorum has confirmed it in this microsecond.
    let body = command(&["GET", "k"]);
    let mut read = paused.on_request(Owner::Client("admin".into()), Request { timeout_ms: 1_000, body }, paused_at);
    paused.flush(paused_at).and_then(|_| paused.queries_step(paused_at)).expect("nothing fails");
    assert_eq!(read.poll(), Ok(None));

    // A lease assumes this confirmation instead of waiting for it.
    let from = NodeId(other as u64 + 1);
    let message = Message::HeartbeatReply { read_round: u64::MAX };
    let assumed = PeerMessage::Raft(Envelope { from, to: paused.raft().id(), term: paused.raft().term(), message });
    assert!(paused.on_frame(from, &assumed.encode(), paused_at));
    paused.flush(paused_at).and_then(|_| paused.queries_step(paused_at)).expect("nothing fails");
    assert_eq!(read.poll(), Ok(Some(reply("$3\r\nold\r\n"))));
}

#[test]
fn a_read_does_not_find_a_key_expired_that_an_entry_in_progress_renews() {
    // After one tick the read is dated back, and after three it waits.
    for (ticks, waits) in [(1, false), (3, true)] {
        let mut cluster = SteppedCluster::with_engine(1);
        cluster.set(0, "k", "v");
        let leader = cluster.leader().expect("a leader has answered");
        let _taken = cluster.ask(leader, &["SET", "lock", "mine", "PX", "20"]);
        while cluster.step() {}

        // A quorum still confirms the leader, but commits nothing.
        (cluster.stalled, cluster.disconnected) = (Some(leader), Some((leader + 1) % 3));
        let renewed = cluster.ask(leader, &["PEXPIRE", "lock", "60000"]);
        (0..ticks).for_each(|_| cluster.tick());
        let mut read = cluster.ask(leader, &["GET", "lock"]);
        cluster.pass_ticks(2);
        let early = read.poll().expect("the node runs");
        assert_eq!(early.is_none(), waits, "{early:?}");

        (cluster.stalled, cluster.disconnected) = (None, None);
        assert_eq!(cluster.answer(renewed), reply(":1\r\n"));
        assert_eq!(early.unwrap_or_else(|| cluster.answer(read)), reply("$4\r\nmine\r\n"));
    }
}
