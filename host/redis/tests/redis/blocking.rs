//! Commands that let their client wait. The tests play the node.

use crate::by_hand::{RESP2, changes, reply, server, shown, until};
use crate::harness::{Client, Server};
use outboard_redis::Options;
use outboard_wire::changes::Effect;
use outboard_wire::client::{RequestBody, Response, UpdateRequest};
use outboard_wire::context::Context;
use outboard_wire::gateway::GatewayRequest;
use outboard_wire::limits::{REQUEST_TIMEOUT_MS_MAX, SESSION_OUTSTANDING_MAX};
use outboard_wire::waiting::{Blocked, Queues, WaitRequest};
use std::net::{Shutdown, TcpStream};
use std::time::{Duration, Instant};

const FIRST: Context = Context { may_wait: true, ..RESP2 };
const AGAIN: Context = Context { has_waited: true, ..FIRST };
const POP: &str = "BLPOP q 0";
const JOB: &str = "$3\r\njob\r\n";
const NIL: &str = "*-1\r\n";

fn blocked(index: u64, timeout_ms: u64) -> Response {
    let queues = Queues { database: 0, keys: vec![1], class: Some(2) };
    Response::Blocked(Box::new(Blocked { reply: NIL.into(), index, timeout_ms, retry: Vec::new(), queues }))
}

fn unknown() -> Response {
    Response::Unknown("the leader has changed".into())
}

#[track_caller]
fn open_session(server: &Server, session: u64) {
    assert_eq!(server.answer(Response::SessionOpened { session }), RequestBody::Update(UpdateRequest::SessionOpen));
}

/// Takes the next request, which must ask for a turn after this index.
#[track_caller]
fn turn(server: &Server, index: u64) -> GatewayRequest {
    let request = server.fake.next();
    let body = &request.body;
    assert!(matches!(body, RequestBody::Wait(WaitRequest::Turn { after, .. }) if *after == index), "{body:?}");
    assert_eq!(request.timeout_ms, REQUEST_TIMEOUT_MS_MAX);
    request
}

#[track_caller]
fn expect_leave(server: &Server) {
    let body = server.answer(Response::Done);
    assert!(matches!(body, RequestBody::Wait(WaitRequest::Leave(place)) if place.index == 10), "{body:?}");
}

/// Returns the first client of a listener, blocked at index 10, and its request for a turn.
fn waiting(server: &Server, timeout_ms: u64) -> (Client<TcpStream>, GatewayRequest) {
    let mut client = server.client();
    client.send("BLPOP q 0\r\n");
    open_session(server, 7);
    server.answer_command(FIRST, POP, blocked(10, timeout_ms));
    (client, turn(server, 10))
}

fn has_blocked(server: &Server, count: usize) -> bool {
    server.client().ask("INFO clients").contains(&format!("blocked_clients:{count}\r\n"))
}

#[test]
fn a_waiting_client_takes_nothing_during_a_pause() {
    let server = server(Options::default());
    let (mut client, turn) = waiting(&server, 0);
    let mut admin = server.client();
    assert_eq!(admin.ask("CLIENT PAUSE 600000 WRITE"), "+OK\r\n");
    (turn.reply)(Response::Turn(true));
    admin.send("GET k\r\n");
    server.answer_command(RESP2, "GET k", reply("_\r\n"));
    assert_eq!([admin.text(), admin.ask("CLIENT UNPAUSE")], ["$-1\r\n", "+OK\r\n"]);
    server.answer_command(AGAIN, POP, reply(":1\r\n"));
    assert_eq!(client.text(), ":1\r\n");
}

#[test]
fn a_client_tries_again_at_its_turn_and_later_commands_wait() {
    let server = server(Options::default());
    let (mut client, asked) = waiting(&server, 0);
    client.send("SET k v\r\n");
    assert!(has_blocked(&server, 1));
    assert!(server.client().ask("INFO clients").contains("blocking_keys:1\r\ntotal_blocking_keys_on_nokey:0\r\n"));
    assert!(server.client().ask("CLIENT LIST ID 1").contains(" flags=b "));
    (asked.reply)(Response::Turn(false));
    (turn(&server, 10).reply)(Response::Overloaded);
    (turn(&server, 10).reply)(Response::Turn(true));
    let second = server.answer_command(AGAIN, POP, blocked(12, 0)).expect("an id");
    (turn(&server, 12).reply)(Response::Turn(true));
    let third = server.answer_command(AGAIN, POP, reply(JOB)).expect("an id");
    assert_eq!((second.session, third.sequence), (7, second.sequence + 1));
    assert_eq!(third.acked_below, third.sequence, "no id is held while the client waits");
    assert_eq!(client.text(), JOB);
    assert!(has_blocked(&server, 0));
    let last = [server.answer(reply("+OK\r\n")), server.answer(reply("+OK\r\n"))];
    assert!(last.iter().any(|body| matches!(body, RequestBody::Wait(WaitRequest::Leave(_)))), "{last:?}");
    assert_eq!(client.text(), "+OK\r\n");
}

#[test]
fn the_listener_keeps_the_timeout_without_further_requests() {
    let server = server(Options::default());
    let began = Instant::now();
    let mut client = server.client();
    client.send("XREAD $\r\n");
    server.answer_command(FIRST, "XREAD $", blocked(10, 300));
    assert_eq!(client.text(), NIL);
    assert!(began.elapsed() >= Duration::from_millis(300));
    until(|| {
        let requests = server.fake.state().requests.lock().expect("no panics");
        matches!(requests.last(), Some(RequestBody::Wait(WaitRequest::Leave(_))))
    });
    assert!(server.request_count() <= 3, "the attempt, the turn and the leave");
    assert!(has_blocked(&server, 0));
}

#[test]
fn a_read_needs_no_session_and_tries_again_with_the_command_that_the_engine_gives() {
    let server = server(Options::default());
    let mut client = server.client();
    client.send("XREAD $\r\n");
    let Response::Blocked(mut first) = blocked(10, u64::MAX) else { unreachable!() };
    first.retry = vec!["XREAD".into(), "5-0".into()];
    assert_eq!(server.answer_command(FIRST, "XREAD $", Response::Blocked(first)), None);
    (turn(&server, 10).reply)(Response::Turn(true));
    server.answer_command(AGAIN, "XREAD 5-0", unknown());
    server.answer_command(AGAIN, "XREAD 5-0", Response::Rejected("WRONGTYPE no".into()));
    assert_eq!(client.text(), "-WRONGTYPE no\r\n");
    expect_leave(&server);
}

#[test]
fn an_undecided_attempt_keeps_its_id_beyond_every_timeout() {
    let server = server(Options { timeout_ms: 1, ..Options::default() });
    let mut client = server.client();
    client.send("BLPOP q 0\r\n");
    open_session(&server, 7);
    let responses = [unknown(), Response::NotDone("no leader".into()), Response::Overloaded, reply(JOB)];
    let ids = responses.map(|response| server.answer_command(FIRST, POP, response).expect("an id"));
    assert_eq!(ids, [ids[0]; 4]);
    assert_eq!(client.text(), JOB);
}

#[test]
fn unblocking_waits_for_an_attempt_that_may_have_taken_an_element() {
    let server = server(Options::default());
    let (mut client, asked) = waiting(&server, 0);
    (asked.reply)(Response::Turn(true));
    let id = server.answer_command(AGAIN, POP, unknown());
    assert_eq!(server.client().ask("CLIENT UNBLOCK 1"), ":1\r\n");
    assert_eq!(server.answer_command(AGAIN, POP, Response::Overloaded), id);
    assert_eq!(server.answer_command(AGAIN, POP, reply(JOB)), id);
    assert_eq!(client.text(), JOB);
    expect_leave(&server);
}

#[test]
fn an_attempt_that_was_never_executed_ends_with_the_waiting() {
    let server = server(Options::default());
    let (mut client, asked) = waiting(&server, 0);
    (asked.reply)(Response::Turn(true));
    let attempt = server.fake.next();
    assert_eq!(server.client().ask("CLIENT UNBLOCK 1 TIMEOUT"), ":1\r\n");
    (attempt.reply)(Response::NotDone("no leader".into()));
    assert_eq!(client.text(), NIL);
    expect_leave(&server);
}

#[test]
fn without_a_leader_the_first_attempt_fails_like_any_command() {
    let server = server(Options { timeout_ms: 0, ..Options::default() });
    let mut client = server.client();
    client.send("BLPOP q 0\r\n");
    assert_eq!(server.answer(unknown()), RequestBody::Update(UpdateRequest::SessionOpen));
    assert!(client.text().starts_with("-CLUSTERDOWN "));
}

#[test]
fn client_unblock_can_end_the_waiting_with_an_error() {
    let server = server(Options::default());
    let (mut client, _asked) = waiting(&server, 0);
    let mut other = server.client();
    assert_eq!(other.ask("CLIENT UNBLOCK 2"), ":0\r\n");
    assert_eq!(other.ask("CLIENT UNBLOCK 1 ERROR"), ":1\r\n");
    assert_eq!(other.ask("CLIENT UNBLOCK 1"), ":0\r\n");
    assert_eq!(client.text(), "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n");
    expect_leave(&server);
    assert_eq!(client.ask("PING"), "+PONG\r\n");
}

#[test]
fn a_client_that_has_left_takes_nothing_whatever_it_has_sent_meanwhile() {
    // The last is more than the listener reads ahead.
    for (later, resets) in [(0, false), (0, true), (10, false), (8_000, false)] {
        let server = server(Options::default());
        let (mut client, asked) = waiting(&server, 0);
        client.send("SET k v\r\n".repeat(later));
        if resets {
            client.reset();
        } else {
            client.get_ref().shutdown(Shutdown::Write).expect("a socket");
            assert_eq!(client.rest(), b"");
        }
        expect_leave(&server);
        (asked.reply)(Response::Turn(true));
        until(|| has_blocked(&server, 0));
        assert_eq!(server.request_count(), 4, "the session, the attempt, the turn and the leave");
    }
}

#[test]
fn an_undecided_attempt_is_not_sent_again_for_a_client_that_has_left() {
    let server = server(Options::default());
    let (client, asked) = waiting(&server, 0);
    (asked.reply)(Response::Turn(true));
    let attempt = server.fake.next();
    client.reset();
    until(|| has_blocked(&server, 0));
    (attempt.reply)(unknown());
    expect_leave(&server);
}

#[test]
fn a_client_that_has_closed_its_side_gets_an_element_that_is_there() {
    let server = server(Options::default());
    let mut client = server.client();
    client.send("BLPOP q 0\r\nPING\r\n");
    open_session(&server, 7);
    let attempt = server.fake.next();
    client.get_ref().shutdown(Shutdown::Write).expect("a socket");
    assert_eq!(server.client().ask("PING"), "+PONG\r\n");
    (attempt.reply)(reply(JOB));
    assert_eq!(client.rest(), format!("{JOB}+PONG\r\n").as_bytes());
}

#[test]
fn an_expired_session_is_replaced_but_an_undecided_attempt_is_not_repeated_in_the_new_one() {
    let server = server(Options::default());
    let (mut client, asked) = waiting(&server, 0);
    (asked.reply)(Response::Turn(true));
    server.answer_command(AGAIN, POP, Response::SessionExpired);
    open_session(&server, 8);
    assert_eq!(server.answer_command(AGAIN, POP, unknown()).expect("an id").session, 8);
    server.answer_command(AGAIN, POP, Response::SessionExpired);
    assert!(client.text().starts_with("-UNKNOWN "));
    expect_leave(&server);
    client.send("BLPOP q 0\r\n");
    open_session(&server, 9);
    server.answer_command(FIRST, POP, Response::ReplyEvicted);
    assert!(client.text().starts_with("-UNKNOWN "));
}

#[test]
fn attempts_queue_while_the_oldest_id_of_a_full_session_is_outstanding() {
    let server = server(Options { timeout_ms: 60_000, ..Options::default() });
    let (mut slow, mut fast) = (server.client(), server.client());
    slow.send("BLPOP q 0\r\n");
    open_session(&server, 7);
    let oldest = server.fake.next();
    let first = oldest.body.id().expect("an id").sequence;
    for _ in 1..SESSION_OUTSTANDING_MAX {
        fast.send("BLPOP q 0\r\n");
        assert_eq!(server.answer_command(FIRST, POP, reply(JOB)).expect("an id").acked_below, first);
        assert_eq!(fast.text(), JOB);
    }
    fast.send("BLPOP q 0\r\n");
    assert_eq!(server.client().ask("PING"), "+PONG\r\n");
    assert_eq!(server.request_count() as u64, 1 + SESSION_OUTSTANDING_MAX);
    (oldest.reply)(reply(JOB));
    let id = server.answer_command(FIRST, POP, reply(JOB)).expect("an id");
    assert_eq!((id.sequence, id.acked_below), (first + SESSION_OUTSTANDING_MAX, id.sequence));
    assert_eq!([slow.text(), fast.text()], [JOB; 2]);
}

#[test]
fn a_command_in_a_transaction_may_not_wait() {
    let server = server(Options::default());
    let mut client = server.client();
    client.send("MULTI\r\nBLPOP q 0\r\nEXEC\r\n");
    assert_eq!(server.answer_transaction(Response::Replies(vec![NIL.into()])), [(RESP2, POP.to_owned())]);
    assert_eq!([client.text(), client.text(), client.text()].concat(), "+OK\r\n+QUEUED\r\n*1\r\n*-1\r\n");
}

#[test]
fn a_waiting_subscriber_gets_its_messages() {
    let server = server(Options::default());
    let mut client = server.client();
    client.ask("HELLO 3");
    client.ask("SUBSCRIBE news");
    let following = server.fake.next();
    client.send("XREAD $\r\n");
    let RequestBody::Command(first) = server.answer(blocked(10, 0)) else { panic!("a command") };
    assert_eq!(shown(&first.arguments).0, Context { is_resp2: false, ..FIRST });
    let _asked = turn(&server, 10);
    let effect = Effect::Message { channel: "news".into(), text: "hi".into() };
    (following.reply)(changes(11, "PUBLISH", &[effect]));
    assert_eq!(client.text(), ">3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$2\r\nhi\r\n");
    assert_eq!(server.client().ask("CLIENT UNBLOCK 1"), ":1\r\n");
    assert_eq!(client.text(), "_\r\n");
}

#[test]
fn a_waiter_that_leaves_behind_a_long_pipeline_is_noticed() {
    // The pipeline fits into the memory, or is refused.
    for request_bytes_max in [64 << 20, 1 << 20] {
        let server = server(Options { request_bytes_max, ..Options::default() });
        let (mut client, _turn) = waiting(&server, 0);
        client.send(format!("SET k {}\r\n", "x".repeat(1_000)).repeat(12_000));
        drop(client);
        expect_leave(&server);
    }
}
