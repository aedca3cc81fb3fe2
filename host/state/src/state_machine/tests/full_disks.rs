//! Which commands are refused while the disk of a voter is full.

use super::*;

impl TestMachine {
    fn fill_disks(&mut self, nodes: &[u64]) {
        assert_eq!(self.apply(Command::FullDisks { nodes: nodes.to_vec() }), Response::Done);
    }
}

fn is_refused(response: &Response) -> bool {
    matches!(response, Response::Rejected(text) if text.starts_with("DISKFULL the disk of n2 is almost full"))
}

#[test]
fn while_a_disk_is_full_what_adds_data_is_refused_and_all_else_is_done() {
    for engine in [outboard_embedded::KV_BASIC, outboard_embedded::KV] {
        let mut machine = TestMachine::with_engine(engine);
        for key in ["a", "b", "c"] {
            assert_eq!(machine.call(&["SET", key, "12345"]), reply("+OK\r\n"));
        }
        machine.fill_disks(&[2]);
        assert!(is_refused(&machine.call(&["SET", "d", "1"])), "a new key");
        assert!(is_refused(&machine.call(&["SET", "a", "0123456789012345678901234567890"])), "a longer value");
        assert_eq!(machine.call(&["SET", "a", "123"]), reply("+OK\r\n"), "a shorter value");
        assert_eq!(machine.call(&["DEL", "b"]), reply(":1\r\n"));
        assert_eq!(
            machine.apply(Command::SessionOpen { owner: ana() }),
            Response::SessionOpened { session: machine.next - 1 }
        );
        machine.fill_disks(&[]);
        assert_eq!(machine.call(&["SET", "d", "1"]), reply("+OK\r\n"));
    }
}

#[test]
fn a_transaction_is_judged_as_a_whole() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    assert_eq!(machine.call(&["SET", "old", &"v".repeat(500)]), reply("+OK\r\n"));
    machine.fill_disks(&[2]);
    assert!(is_refused(&machine.apply(transaction("SET new 1;GET old", None))));
    let moved = machine.apply(transaction("SET new 1;DEL old", None));
    assert_eq!(moved, replies(&["+OK\r\n", ":1\r\n"]), "it deletes more than it adds");
    assert_eq!(machine.call(&["GETDEL", "new"]), reply("$1\r\n1\r\n"));
}

#[test]
fn on_a_full_disk_counters_still_work_and_a_retry_gets_the_same_rejection() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    assert_eq!(machine.call(&["SET", "n", "9"]), reply("+OK\r\n"));
    let Response::SessionOpened { session } = machine.apply(Command::SessionOpen { owner: ana() }) else {
        panic!("no session")
    };
    machine.fill_disks(&[2]);
    assert_eq!(machine.call(&["INCR", "n"]), reply(":10\r\n"));
    assert!(is_refused(&machine.apply(once(session, 1, 1, &["SET", "new", "1"]))));
    machine.fill_disks(&[]);
    assert!(
        is_refused(&machine.apply(once(session, 1, 1, &["SET", "new", "1"]))),
        "the outcome was decided the first time"
    );
    assert_eq!(machine.apply(once(session, 2, 1, &["SET", "new", "1"])), reply("+OK\r\n"));
}

#[test]
fn full_disks_are_remembered_after_a_restart_and_do_not_depend_on_how_batches_are_cut() {
    let mut one = TestMachine::with_engine(outboard_embedded::KV);
    let mut other = TestMachine::with_engine(outboard_embedded::KV);
    for machine in [&mut one, &mut other] {
        assert_eq!(machine.call(&["SET", "k", "v"]), reply("+OK\r\n"));
        machine.fill_disks(&[2]);
    }
    for number in 0..40 {
        let appended = one.call(&["APPEND", "k", "1234567890"]);
        assert!(matches!(appended, Response::Reply(_)), "{appended:?}");
        if number == 20 {
            one.reopen();
        }
        other.push(1_000, engine_command(&["APPEND", "k", "1234567890"]));
    }
    other.drain();
    one.reopen();
    assert!(is_refused(&one.call(&["SET", "new", "1"])) && is_refused(&other.call(&["SET", "new", "1"])));
    assert_eq!(one.machine.applied_state().chain, other.machine.applied_state().chain);
    assert_eq!(one.machine.applied_state().full_disks, other.machine.applied_state().full_disks);
}
