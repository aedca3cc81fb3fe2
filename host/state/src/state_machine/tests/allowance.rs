//! A write that exceeds its allowance is deferred with those behind it, until it has a grant.

use super::*;
use outboard_wire::command::Exceeded;
use outboard_wire::entry_limits::{EntryLimits, Limit, LimitChange};

/// Needs more than an eighth of the fuel of [`machine`], and less than all.
pub(super) const LONG: [&str; 3] = ["WRITEMANY", "2000", "10"];

pub(super) fn machine() -> TestMachine {
    let mut machine = TestMachine::with_engine(outboard_test_engines::CHAOS);
    let limits = EntryLimits::default().with(Limit::Fuel, 100_000_000);
    assert_eq!(machine.apply(Command::Limits(LimitChange::Fit(limits))), Response::Done);
    machine
}

fn are_long(machine: &mut TestMachine) -> Vec<bool> {
    machine.drain().deferred.iter().map(|deferred| deferred.cause == Cause::Long).collect()
}

#[test]
fn a_granted_write_behind_a_deferred_one_is_still_known_to_be_long() {
    let mut machine = machine();
    assert_eq!(machine.call(&LONG), Response::Overloaded);
    machine.apply(Command::Grant);
    machine.push(1_000, engine_command(&LONG));
    machine.push(1_000, engine_command(&LONG));
    assert_eq!(are_long(&mut machine), [true, false]);
}

#[test]
fn a_long_write_and_those_behind_it_have_no_effect_until_they_are_proposed_again() {
    let mut machine = machine();
    let session = machine.session();
    machine.push(1_000, once(session, 0, 0, &LONG));
    machine.push(1_000, once(session, 1, 0, &["SET", "behind", "1"]));
    assert_eq!(are_long(&mut machine), [true, false]);
    machine.reopen();
    assert_eq!(machine.call(&["SET", "behind", "2"]), Response::Overloaded, "a restart does not end the deferral");

    machine.apply(Command::Resume);
    assert_eq!(machine.call(&["GET", "behind"]), reply("_\r\n"));
    machine.apply(Command::Grant);
    machine.reopen();
    let first = machine.apply(once(session, 0, 0, &LONG));
    assert!(matches!(first, Response::Reply(_)), "{first:?}");
    assert_eq!(machine.apply(once(session, 0, 0, &LONG)), first, "a retry needs no grant");
    assert_eq!(machine.call(&LONG), Response::Overloaded, "a grant is for one entry");
}

#[test]
fn a_granted_write_that_exceeds_the_limit_fails_with_the_way_out() {
    let mut machine = machine();
    machine.apply(Command::Grant);
    let answer = machine.push(1_000, engine_command(&["SPIN", "key"]));
    let refused = machine.drain().refused.pop().expect("it is counted");
    assert_eq!((refused.limit, refused.command.as_str()), (Limit::Fuel, "SPIN"));
    let error = "ENGINE ran out of fuel and changed nothing: the limit 'fuel' is 100000000 units (about 20 ms); an \
                 admin can raise it with: outboard limits set fuel 1s";
    assert_eq!(answer.try_recv(), Ok(Response::Failed(error.into())));
    assert_eq!(machine.call(&["GET", "key"]), reply("_\r\n"));
}

#[test]
fn a_refusal_does_not_replace_the_reply_of_an_earlier_attempt() {
    let mut machine = machine();
    let session = machine.session();
    let refusal = |sequence| Command::Refusal {
        id: Some(RequestId { session, sequence, acked_below: 0 }),
        watcher: None,
        owner: ana(),
        exceeded: Exceeded { limit: Limit::Fuel, command: "SET".into(), error: "ENGINE no".into() },
    };
    assert_eq!(machine.apply(once(session, 0, 0, &["SET", "a", "1"])), reply("+OK\r\n"));
    assert_eq!(machine.apply(refusal(0)), reply("+OK\r\n"));
    assert_eq!(machine.apply(refusal(1)), Response::Failed("ENGINE no".into()));
    assert_eq!(machine.apply(once(session, 1, 0, &["SET", "a", "2"])), Response::Failed("ENGINE no".into()));
}

#[test]
fn until_an_entry_sets_limits_a_write_fails_as_at_level_4() {
    let mut machine = TestMachine::with_engine(outboard_test_engines::CHAOS);
    assert_eq!(machine.call(&["SPIN", "key"]), Response::Failed("ENGINE ran out of fuel".into()));
    assert_eq!(machine.call(&["SET", "a", "1"]), reply("+OK\r\n"));
}
