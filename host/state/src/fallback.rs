//! When a command fails on the new engine of a change, the old engine runs it. That answer counts,
//! and the cluster returns to the old engine, only if the old engine has done what the client asked
//! for. An error may merely mean that it lacks a command, an argument or an option.

use outboard_sandbox::{CommandSpec, Component, Outcome, TransactionOutcome};
use outboard_wire::invocation::Invocation;
use outboard_wire::manifest::runs_script;

/// Whether a command means the same to both engines. A script can call any command and hide its
/// error, so the old engine has to have them all.
pub fn is_understood(old: &Component, new: &Component, command: Invocation<'_>) -> bool {
    !runs_script(command.name()) || new.manifest().listed_commands().all(|spec| accepts_all_calls(old, spec))
}

/// Whether an engine has a command of another one, and takes the same numbers of arguments.
fn accepts_all_calls(engine: &Component, spec: &CommandSpec) -> bool {
    let most = |spec: &CommandSpec| spec.arguments_max.unwrap_or(u32::MAX);
    let own = engine.find_in_engine(&spec.name.split('|').collect::<Vec<_>>());
    own.is_some_and(|own| {
        own.writes == spec.writes && own.arguments_min <= spec.arguments_min && most(own) >= most(spec)
    })
}

/// Whether a read has ended without an error.
pub fn is_answered(outcome: &Outcome) -> bool {
    match outcome {
        Outcome::Reply(reply) => !reply.starts_with(b"-"),
        Outcome::Blocked(_) => true,
        Outcome::Rejected(_) | Outcome::Failed(_) => false,
    }
}

/// Whether all commands of an entry have ended without an error.
pub(crate) fn are_done(outcome: &TransactionOutcome) -> bool {
    matches!(outcome, TransactionOutcome::Done(all) if all.iter().all(|done| !done.reply.starts_with(b"-")))
}
