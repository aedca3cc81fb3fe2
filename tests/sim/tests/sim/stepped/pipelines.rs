//! The commands of a listener's connection, in situations that random schedules rarely reach.

use crate::stepped::harness::{SteppedCluster, command, ok, reply};
use outboard_node::stepped::{ListenerClient, Waiting};
use outboard_raft::{NodeId, SplitMix64};
use outboard_wire::client::{AdminRequest, CommandRequest, Consistency, Request, RequestBody, Response, UpdateRequest};
use outboard_wire::context::Context;
use outboard_wire::entry_limits::Limit;
use outboard_wire::invocation::OwnedInvocation;
use outboard_wire::limits::PENDING_REQUESTS_MAX;
use outboard_wire::permission;
use outboard_wire::redis_users::UserChange;
use outboard_wire::sender::Login;

struct Connection {
    node: usize,
    client: ListenerClient,
}

impl Connection {
    /// Returns a cluster, its leader, and a connection to the node this far behind the leader.
    fn open(offset: usize) -> (SteppedCluster, usize, Connection) {
        let mut cluster = SteppedCluster::new();
        let leader = cluster.until_leader();
        let connection = Connection { node: (leader + offset) % 3, client: ListenerClient::new(1) };
        let written = connection.send(&mut cluster, "SET k first", 60_000);
        assert_eq!(cluster.answer(written), ok());
        cluster.tick();
        (cluster, leader, connection)
    }

    fn send(&self, cluster: &mut SteppedCluster, line: &str, timeout_ms: u32) -> Waiting {
        let body = command(&Vec::from_iter(line.split(' ')));
        let now = cluster.now();
        cluster.nodes[self.node].on_listener_request(&self.client, Request { timeout_ms, body }, now)
    }

    #[track_caller]
    fn assert_reads(&self, cluster: &mut SteppedCluster, value: &str) {
        let read = self.send(cluster, "GET k", 60_000);
        assert_eq!(cluster.answer(read), Response::Reply(format!("${}\r\n{value}\r\n", value.len()).into()));
    }

    /// Takes what the node sends now, and returns a function that delivers it.
    fn delay(&self, cluster: &mut SteppedCluster) -> impl FnOnce(&mut SteppedCluster) + use<> {
        let (now, from) = (cluster.now(), NodeId(self.node as u64 + 1));
        cluster.nodes[self.node].flush(now).expect("nothing fails");
        let frames = cluster.nodes[self.node].take_frames();
        assert!(!frames.is_empty());
        move |cluster| {
            let now = cluster.now();
            frames.iter().for_each(|it| assert!(cluster.nodes[it.to.0 as usize - 1].on_frame(from, &it.bytes, now)));
            cluster.tick();
        }
    }
}

#[test]
fn a_write_with_an_unknown_outcome_does_not_take_effect_after_the_next_read() {
    let (mut cluster, _, connection) = Connection::open(1);
    // While this write is missing, their common session still accepts the late one.
    let other = Connection { client: ListenerClient::new(2), ..connection };
    let _missing = (other.send(&mut cluster, "SET other 1", 60_000), other.delay(&mut cluster));
    let late = connection.send(&mut cluster, "SET k late", 100);
    let deliver = connection.delay(&mut cluster);
    assert!(matches!(cluster.answer(late), Response::Unknown(_)));
    connection.assert_reads(&mut cluster, "first");
    deliver(&mut cluster);
    connection.assert_reads(&mut cluster, "first");
}

#[test]
fn a_leader_that_was_cut_off_sends_its_overwritten_writes_to_its_successor() {
    let (mut cluster, leader, connection) = Connection::open(0);
    cluster.disconnected = Some(leader);
    let mut writes = Vec::from_iter((0..20).map(|n| connection.send(&mut cluster, &format!("SET k {n}"), 60_000)));
    cluster.until("a new leader", |cluster| cluster.leader().filter(|new| *new != leader));
    writes.push(connection.send(&mut cluster, "SET k last", 60_000));
    cluster.disconnected = None;
    writes.into_iter().for_each(|write| assert_eq!(cluster.answer(write), ok()));
    connection.assert_reads(&mut cluster, "last");
}

#[test]
fn the_successor_judges_an_overwritten_write_by_the_rights_that_its_user_has_now() {
    let (mut cluster, leader, connection) = Connection::open(0);
    cluster.disconnected = Some(leader);
    let preamble =
        permission::preamble(Context::default(), Login { name: b"default", ..Login::default() }, None, false);
    let command = OwnedInvocation { preamble, words: vec!["SET".into(), "k".into(), "second".into()] };
    let body = RequestBody::Command(CommandRequest::new(command, Consistency::default()));
    let now = cluster.now();
    let write =
        cluster.nodes[leader].on_listener_request(&connection.client, Request { timeout_ms: 60_000, body }, now);
    let new = cluster.until("a new leader", |cluster| cluster.leader().filter(|new| *new != leader));
    let change = UserChange::Set { name: "default".into(), before: None, after: "on nopass ~* &* +@all -set".into() };
    let request =
        Request { timeout_ms: 60_000, body: RequestBody::Update(UpdateRequest::RedisUsers(Box::new(change))) };
    let now = cluster.now();
    let changed = cluster.nodes[new].on_listener_request(&ListenerClient::new(2), request, now);
    assert_eq!(cluster.answer(changed), Response::Done);
    cluster.disconnected = None;
    assert_eq!(
        cluster.answer(write),
        Response::Rejected("NOPERM User default has no permissions to run the 'set' command".into())
    );
    connection.assert_reads(&mut cluster, "first");
}

#[test]
fn an_applied_write_gets_its_reply_even_if_its_retry_exceeds_a_lowered_limit() {
    let (mut cluster, leader, connection) = Connection::open(1);
    let mut write = connection.send(&mut cluster, &format!("DEL{}", " k".repeat(70_000)), 60_000);
    (cluster.disconnected, cluster.behind) = (Some(connection.node), Some(connection.node));
    connection.delay(&mut cluster)(&mut cluster);
    let lower = AdminRequest::SetLimit { limit: Limit::Arguments, value: Some(65_536), dry_run: false };
    assert_eq!(cluster.submit(leader, RequestBody::Admin(lower)), Response::Done);
    let (now, peer) = (cluster.now(), NodeId(leader as u64 + 1));
    cluster.nodes[connection.node].on_peer_down(peer, now);
    cluster.nodes[connection.node].on_peer_up(peer, now);
    cluster.disconnected = None;
    cluster.pass_ticks(5);
    assert_eq!(write.poll(), Ok(None));
    cluster.behind = None;
    assert_eq!(cluster.answer(write), reply(":1\r\n"));
}

#[test]
fn each_request_of_a_mixed_batch_gets_its_own_reply_on_any_node() {
    let (mut cluster, _, connection) = Connection::open(0);
    let (writer, mut random, mut value) = (ListenerClient::new(2), SplitMix64::new(1), None::<String>);
    for round in 0..40 {
        // Each round reads the key that the round before it has written.
        let [old_key, new_key] = [round, round + 1].map(|number| format!("k{number}"));
        let old = value.take().map(|old| Response::Reply(format!("${}\r\n{old}\r\n", old.len()).into()));
        let invalid = Response::Rejected("ERR wrong number of arguments for 'get' command".into());
        let (mut requests, mut expected) = (Vec::new(), Vec::new());
        for number in 0..random.below(12) {
            let (client, body, response) = match (random.below(5), &old) {
                (0, _) => (&writer, command(&["SET", &new_key, value.insert(number.to_string())]), ok()),
                (1, _) => (&connection.client, command(&["GET"]), invalid.clone()),
                (2, _) | (_, None) => (&connection.client, command(&["GET", "k"]), reply("$5\r\nfirst\r\n")),
                (_, Some(old)) => (&connection.client, command(&["GET", &old_key]), old.clone()),
            };
            requests.push((client, Request { timeout_ms: 60_000, body }));
            expected.push(response);
        }
        let now = cluster.now();
        let waiting = cluster.nodes[random.below(3) as usize].on_listener_requests(requests, now);
        assert_eq!(Vec::from_iter(waiting.into_iter().map(|it| cluster.answer(it))), expected, "round {round}");
    }
}

#[test]
fn the_reads_and_writes_of_a_batch_share_the_limit_on_pending_requests() {
    let (mut cluster, leader, connection) = Connection::open(0);
    let request = |number| {
        let body = if number == 5 { command(&["SET", "a", "1"]) } else { command(&["GET", "k"]) };
        (&connection.client, Request { timeout_ms: 60_000, body })
    };
    let now = cluster.now();
    let mut waiting =
        cluster.nodes[leader].on_listener_requests((0..=PENDING_REQUESTS_MAX).map(request).collect(), now);
    cluster.nodes[leader].flush(now).expect("nothing fails");
    let first_refused = waiting.iter_mut().position(|it| it.poll() == Ok(Some(Response::Overloaded)));
    assert_eq!(first_refused, Some(PENDING_REQUESTS_MAX));
}
