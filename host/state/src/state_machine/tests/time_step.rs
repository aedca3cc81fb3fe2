//! What a step back does to the times in the control state and in the engine `kv`.

use super::*;
use outboard_wire::access::{AccessCommand, NodeRole, TokenPurpose, TokenSpec};
use outboard_wire::limits::{SESSION_IDLE_MS_MAX, WATCHER_AGE_MS_MAX};
use outboard_wire::status::LogTime;

const REAL_MS: u64 = 1_000_000_000;
const AHEAD_MS: u64 = REAL_MS + 86_400_000;

/// Steps from the time that is ahead to real time, and restarts the node.
fn step_back(machine: &mut TestMachine, from_ms: u64) {
    let before = machine.apply_at(from_ms, Command::StepTimeBack { to_ms: REAL_MS });
    assert_eq!(before, Response::LogTime(LogTime { log_ms: from_ms, real_ms: REAL_MS }));
    machine.reopen();
    assert_eq!(machine.machine.applied_state().time_ms, REAL_MS);
}

#[test]
fn sessions_and_watchers_keep_the_time_that_they_have_left() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    let mut open = |command| {
        machine.apply_at(AHEAD_MS, command);
        machine.next - 1
    };
    let [used, idle] = [(); 2].map(|()| open(Command::SessionOpen { owner: ana() }));
    let [early, late] = [(); 2].map(|()| open(Command::Watch { watcher: None, owner: ana(), keys: blobs(&["k"]) }));
    assert_eq!(machine.apply_at(AHEAD_MS, once(used, 1, 0, &["INCR", "n"])), reply(":1\r\n"));
    step_back(&mut machine, AHEAD_MS);
    assert_eq!(machine.apply_at(REAL_MS, once(used, 1, 0, &["INCR", "n"])), reply(":1\r\n"), "it is applied once");
    let end_ms = REAL_MS + WATCHER_AGE_MS_MAX;
    assert_eq!(machine.apply_at(end_ms, transaction("GET k", Some(early))), replies(&["_\r\n"]));
    assert_eq!(machine.apply_at(end_ms + 1, transaction("GET k", Some(late))), Response::WatchFailed);
    let end_ms = REAL_MS + SESSION_IDLE_MS_MAX;
    assert_eq!(machine.apply_at(end_ms + 1, once(idle, 1, 0, &["INCR", "n"])), Response::SessionExpired);
}

#[test]
fn tokens_keep_the_time_that_they_have_left_and_expired_ones_stay_so() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    for (id, time_ms) in [(1, REAL_MS), (2, AHEAD_MS)] {
        let purpose = TokenPurpose::Node(NodeRole::Voter);
        let spec = TokenSpec { id, verifier: [0; 32], purpose, ttl_ms: 60_000, uses: 1 };
        assert_eq!(machine.apply_at(time_ms, Command::Access(AccessCommand::TokenCreate(spec))), Response::Done);
    }
    step_back(&mut machine, AHEAD_MS + 10_000);
    let tokens = machine.machine.control().access_state.lists(REAL_MS).tokens;
    assert_eq!(tokens.iter().map(|token| token.remaining_ms).collect::<Vec<_>>(), [0, 50_000]);
}

#[test]
fn a_step_never_moves_the_time_forward_and_leaves_no_engine_change_in_the_future() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV_BASIC);
    machine.apply_at(AHEAD_MS, Command::StepTimeBack { to_ms: u64::MAX });
    assert_eq!(machine.machine.applied_state().time_ms, AHEAD_MS);
    machine.upgrade(outboard_embedded::KV_BASIC, outboard_embedded::KV);
    step_back(&mut machine, AHEAD_MS);
    let change = machine.machine.control().changes.list().pop().expect("the engine was changed");
    assert_eq!((change.began_ms, change.switched.map(|at| at.time_ms)), (REAL_MS, Some(REAL_MS)));
}

#[test]
fn housekeeping_removes_keys_that_expire_before_the_last_key_that_it_has_removed() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    let expire_a_key = |machine: &mut TestMachine, time_ms: u64| {
        machine.apply_at(time_ms, engine_command(&["SET", "k", "v", "PX", "5"]));
        machine.apply_at(time_ms + 10, engine_command(&["HOUSEKEEPING"]));
        assert_eq!(machine.apply_at(time_ms + 10, transaction("DBSIZE", None)), replies(&[":0\r\n"]));
    };
    expire_a_key(&mut machine, AHEAD_MS);
    step_back(&mut machine, AHEAD_MS + 10);
    expire_a_key(&mut machine, REAL_MS);
}
