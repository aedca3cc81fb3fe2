//! Linearizable reads do not depend on clocks.

use crate::stepped::harness::{SteppedCluster, ok};
use outboard_raft::{Envelope, Message, NodeId};
use outboard_wire::client::{CommandRequest, Consistency, Owner, Request, RequestBody, Response};
use outboard_wire::peer::PeerMessage;

/// This is why leaders have no lease. A hypervisor can pause a machine together with all its
/// clocks, and nothing on that machine shows how long the pause was.
#[test]
fn a_leader_whose_machine_was_paused_serves_no_read_although_a_lease_would_still_be_valid() {
    let mut cluster = SteppedCluster::new();
    let written = cluster.ask(0, &["SET", "k", "old"]);
    assert_eq!(cluster.answer(written), ok());
    let leader = cluster.leader().expect("a leader has answered");
    let other = (leader + 1) % 3;
    let paused_at = cluster.now();
    let mut paused = cluster.take_out(leader);
    cluster.until("a new leader", |cluster| cluster.leader());
    let written = cluster.ask(other, &["SET", "k", "new"]);
    assert_eq!(cluster.answer(written), ok());

    // According to the clocks of the old leader, a quorum has confirmed it in this microsecond.
    let arguments = vec!["GET".into(), "k".into()];
    let body = RequestBody::Command(CommandRequest { arguments, consistency: Consistency::Linearizable, id: None });
    let mut read = paused.on_request(Owner::Client("admin".into()), Request { timeout_ms: 1_000, body }, paused_at);
    paused.flush(paused_at).and_then(|_| paused.queries_step(paused_at)).expect("nothing fails");
    assert_eq!(read.poll(), Ok(None));

    // A lease assumes this confirmation instead of waiting for it.
    let from = NodeId(other as u64 + 1);
    let message = Message::HeartbeatReply { read_round: u64::MAX };
    let assumed = PeerMessage::Raft(Envelope { from, to: paused.raft().id(), term: paused.raft().term(), message });
    assert!(paused.on_frame(from, &assumed.encode(), paused_at));
    paused.flush(paused_at).and_then(|_| paused.queries_step(paused_at)).expect("nothing fails");
    assert_eq!(read.poll(), Ok(Some(Response::Reply("$3\r\nold\r\n".into()))));
}
