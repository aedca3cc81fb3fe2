//! Requests in sessions are executed once and get the same response each time.

use super::*;
use outboard_wire::limits::SESSION_IDLE_MS_MAX;

impl TestMachine {
    pub(super) fn session(&mut self) -> u64 {
        let opened = self.apply(Command::SessionOpen { owner: ana() });
        let Response::SessionOpened { session } = opened else { panic!("not opened: {opened:?}") };
        session
    }

    pub(super) fn chain(&self) -> [u8; 32] {
        self.machine.applied_state().chain
    }
}

#[test]
fn a_retry_gets_the_first_reply_s_bytes_and_does_nothing() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    let session = machine.session();
    assert_eq!(session, machine.next - 1, "its number is its entry's index");
    for _ in 0..3 {
        assert_eq!(machine.apply(once(session, 0, 0, &["INCR", "n"])), reply(":1\r\n"));
    }
    assert_eq!(machine.apply(once(session, 1, 0, &["INCR", "n"])), reply(":2\r\n"));
    assert_eq!(
        machine.apply(once(session, 0, 0, &["INCR", "n"])),
        reply(":1\r\n"),
        "the reply to this request, not the newest one"
    );
    assert_eq!(machine.call(&["INCR", "n"]), reply(":3\r\n"));
}

#[test]
fn a_retry_in_the_same_batch_is_a_retry_too() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    let session = machine.session();
    let mut all: Vec<_> = (0..3).map(|_| machine.push(1_000, once(session, 0, 0, &["INCR", "n"]))).collect();
    machine.drain();
    for answer in &mut all {
        assert_eq!(answer.try_recv(), Ok(reply(":1\r\n")));
    }
}

#[test]
fn refusals_and_failures_are_kept_as_replies_are() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    let session = machine.session();
    assert_eq!(machine.call(&["SET", "n", "word"]), reply("+OK\r\n"));
    let refused = machine.apply(once(session, 0, 0, &["INCR", "n"]));
    assert!(matches!(&refused, Response::Rejected(text) if text.contains("not an integer")), "{refused:?}");
    assert_eq!(machine.call(&["SET", "n", "1"]), reply("+OK\r\n"));
    assert_eq!(machine.apply(once(session, 0, 0, &["INCR", "n"])), refused, "it would succeed now");
    let mut machine = TestMachine::with_engine(outboard_test_engines::CHAOS);
    let session = machine.session();
    let failed = machine.apply(once(session, 0, 0, &["TRAP", "k"]));
    assert!(matches!(failed, Response::Failed(_)));
    assert_eq!(machine.apply(once(session, 0, 0, &["TRAP", "k"])), failed);
}

#[test]
fn a_retry_after_a_restart_and_over_an_upgrade_gets_the_first_reply() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV_BASIC);
    let session = machine.session();
    let refused = machine.apply(once(session, 0, 0, &["INCR", "n"]));
    assert!(matches!(refused, Response::Rejected(_)), "kv-basic has no INCR");
    assert_eq!(machine.apply(once(session, 1, 0, &["SET", "k", "old"])), reply("+OK\r\n"));
    machine.reopen();
    machine.upgrade(outboard_embedded::KV_BASIC, outboard_embedded::KV);
    assert_eq!(machine.apply(once(session, 2, 0, &["SET", "k", "new"])), reply("+OK\r\n"));
    machine.reopen();
    assert_eq!(machine.apply(once(session, 0, 0, &["INCR", "n"])), refused, "the outcome on the old engine");
    assert_eq!(machine.apply(once(session, 1, 0, &["SET", "k", "old"])), reply("+OK\r\n"));
    assert_eq!(machine.call(&["GETDEL", "k"]), reply("$3\r\nnew\r\n"), "the retries wrote nothing");
}

#[test]
fn sessions_and_watchers_come_with_a_snapshot() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    let session = machine.session();
    assert_eq!(machine.apply(once(session, 0, 0, &["INCR", "n"])), reply(":1\r\n"));
    let watcher = machine.watch(&["n"], None);
    let broken = machine.watch(&["m"], None);
    assert_eq!(machine.call(&["SET", "m", "1"]), reply("+OK\r\n"));
    let meta = machine.machine.applied_state().snapshot_meta();
    let view = machine.store.view();
    let mut other = TestMachine::new();
    other.insert(outboard_embedded::KV);
    other.machine.install(&meta, view.records()).expect("memory");
    other.next = machine.next;
    for machine in [&mut machine, &mut other] {
        assert_eq!(machine.apply(once(session, 0, 0, &["INCR", "n"])), reply(":1\r\n"));
        assert_eq!(machine.apply(transaction("GET n", Some(watcher))), replies(&["$1\r\n1\r\n"]));
        assert_eq!(machine.apply(transaction("GET n", Some(broken))), Response::WatchFailed);
    }
    assert_eq!(machine.chain(), other.chain());
}

#[test]
fn a_session_expires_by_the_log_s_time_and_says_so() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    let session = machine.session();
    let late = 1_000 + SESSION_IDLE_MS_MAX;
    assert_eq!(machine.apply_at(late, once(session, 0, 0, &["INCR", "n"])), reply(":1\r\n"));
    machine.reopen();
    assert_eq!(machine.apply_at(late + SESSION_IDLE_MS_MAX, once(session, 0, 0, &["INCR", "n"])), reply(":1\r\n"));
    let gone = machine.apply_at(late + 2 * SESSION_IDLE_MS_MAX + 1, once(session, 1, 0, &["INCR", "n"]));
    assert_eq!(gone, Response::SessionExpired);
    assert_eq!(machine.call(&["INCR", "n"]), reply(":2\r\n"), "the request without a session was not executed");
}

#[test]
fn acknowledged_replies_and_closed_sessions_are_removed() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    let session = machine.session();
    assert_eq!(machine.apply(once(session, 0, 0, &["INCR", "n"])), reply(":1\r\n"));
    assert_eq!(machine.apply(once(session, 1, 1, &["INCR", "n"])), reply(":2\r\n"));
    assert_eq!(machine.apply(once(session, 0, 0, &["INCR", "n"])), Response::ReplyEvicted);
    assert_eq!(machine.apply(Command::SessionClose { session, owner: ana() }), Response::Done);
    assert_eq!(machine.apply(once(session, 1, 1, &["INCR", "n"])), Response::SessionExpired);
    assert_eq!(
        machine.apply(Command::SessionClose { session, owner: ana() }),
        Response::Done,
        "closing twice is closing"
    );
    machine.reopen();
    assert_eq!(machine.apply(once(session, 1, 1, &["INCR", "n"])), Response::SessionExpired);
}

#[test]
fn machines_that_cut_their_batches_differently_or_restart_have_the_same_chain() {
    let mut one = TestMachine::with_engine(outboard_embedded::KV);
    let mut other = TestMachine::with_engine(outboard_embedded::KV);
    let session = one.session();
    other.session();
    for round in 0..60 {
        // Each request is sent twice, sometimes with many others in between.
        let sequence = (round * 7) % 20;
        let words = ["APPEND", "k", "x"];
        one.apply(once(session, sequence, 0, &words));
        other.push(1_000, once(session, sequence, 0, &words));
        if round % 13 == 0 {
            one.reopen();
        }
    }
    other.drain();
    assert_eq!(one.call(&["STRLEN", "k"]), reply(":20\r\n"));
    assert_eq!(other.call(&["STRLEN", "k"]), reply(":20\r\n"));
    assert_eq!(one.chain(), other.chain());
}

#[test]
fn a_batch_ends_by_what_its_sessions_write_however_short_their_requests_are() {
    let mut machine = TestMachine::with_engine(outboard_test_engines::CHAOS);
    let sessions: Vec<u64> = (0..6).map(|_| machine.session()).collect();
    for session in &sessions {
        assert!(matches!(machine.apply(once(*session, 0, 0, &["HUGE", "k", "900000"])), Response::Reply(_)));
    }
    sessions.iter().for_each(|session| drop(machine.push(1_000, once(*session, 1, 0, &["SET", "k", "v"]))));
    machine.machine.apply(&mut machine.queue, 2 << 20).expect("memory");
    assert_eq!(machine.queue.len(), 3, "each request writes its session's replies again");
}

#[test]
fn a_session_is_written_once_for_a_batch() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    let session = machine.session();
    let bytes = |machine: &TestMachine| {
        let records = machine.store.view().records();
        let control = records.map(|record| record.expect("memory")).filter(|(table, _, _)| table.generation() == 0);
        control.map(|(table, _, value)| (table.number(), value.len())).collect::<Vec<_>>()
    };
    for sequence in 0..100 {
        machine.push(1_000, once(session, sequence, sequence, &["INCR", "n"]));
    }
    machine.drain();
    let tables: Vec<u32> = bytes(&machine).iter().map(|(table, _)| *table).collect();
    assert_eq!(tables, [0, 0, 1, 3], "the head, the milestones, the engine, one session");
    assert!(bytes(&machine)[3].1 < 64, "one reply is kept: the others are settled");
}
