//! A write of a pipeline runs only in its turn.

use super::allowance::{LONG, machine};
use super::*;
use outboard_wire::pipeline::WriteOrder;

const SET: [&str; 3] = ["SET", "key", "1"];

/// Applies a write with this pipeline, number and distance. Returns why it was deferred, if it was.
fn apply(machine: &mut TestMachine, [pipeline, number, distance]: [u64; 3], command: Command<'_>) -> Option<Cause> {
    let order = Some(WriteOrder { pipeline, number, distance });
    let stamped = TimestampedCommand { command, time_ms: 1_000, behind_ms: 0, order, expected_kilofuel: 0, claim: &[] };
    machine.push_bytes(stamped.to_payload(FORMAT_LEVEL).to_vec());
    machine.drain().deferred.pop().map(|deferred| deferred.cause)
}

#[test]
fn a_write_waits_for_its_predecessor_but_not_for_another_connection_of_its_session() {
    let machine = &mut machine();
    let session = machine.session();
    let set = |sequence, value| once(session, sequence, 0, &["SET", "key", value]);
    assert_eq!(apply(machine, [7, 2, 1], set(1, "b")), Some(Cause::OutOfTurn));
    assert_eq!(machine.call(&["GET", "key"]), reply("_\r\n"));
    assert_eq!(apply(machine, [8, 1, 0], set(2, "x")), None);
    assert_eq!(apply(machine, [7, 1, 0], set(0, "a")), None);
    machine.reopen();
    assert_eq!(apply(machine, [7, 2, 1], set(1, "b")), None);
    assert_eq!(apply(machine, [7, 1, 0], set(0, "a")), None, "the session answers a repeated write");
    assert_eq!(machine.call(&["GET", "key"]), reply("$1\r\nb\r\n"));
}

#[test]
fn a_write_that_was_given_up_never_follows_a_later_one_even_if_that_has_failed() {
    let machine = &mut machine();
    assert_eq!(apply(machine, [7, 2, 0], engine_command(&["TRAP", "key"])), None);
    machine.reopen();
    assert_eq!(apply(machine, [7, 1, 0], engine_command(&SET)), Some(Cause::OutOfTurn));
    assert_eq!(machine.call(&["GET", "key"]), reply("_\r\n"));
}

#[test]
fn a_deferred_write_keeps_its_turn() {
    let machine = &mut machine();
    assert_eq!(apply(machine, [7, 1, 0], engine_command(&LONG)), Some(Cause::Long));
    assert_eq!(apply(machine, [7, 2, 1], engine_command(&SET)), Some(Cause::BehindLong));
    machine.apply(Command::Resume);
    assert_eq!(apply(machine, [7, 2, 1], engine_command(&SET)), Some(Cause::OutOfTurn));
    machine.apply(Command::Grant);
    assert_eq!(apply(machine, [7, 1, 0], engine_command(&LONG)), None);
    assert_eq!(apply(machine, [7, 2, 1], engine_command(&SET)), None);
}
