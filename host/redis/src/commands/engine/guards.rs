//! Which writes `maxmemory` and `min-replicas-to-write` refuse, as in Redis.
//!
//! Only the engine knows what a script does, so it gets the refusal as the last word of the
//! script's limits, from which the sandbox makes a `refusal`. With an engine that checks no rules, every
//! script that may write is refused. The engine declares which writes run above `maxmemory`.

use super::catalog::Commands;
use crate::features::guards::Refusal;
use bytes::Bytes;
use outboard_wire::manifest::{CommandSpec, runs_script};

const NO_REPLICAS: &str = "NOREPLICAS Not enough good replicas to write. Start the nodes that are down, or lower \
                           min-replicas-to-write with CONFIG SET.";
const OOM: &str =
    "OOM command not allowed when used memory > 'maxmemory'. Delete data, or raise maxmemory with CONFIG SET.";

/// Returns the error if a command of the engine is refused before it reaches the log.
pub(crate) fn check(refusal: Refusal, commands: &Commands, words: &[Bytes]) -> Result<(), &'static str> {
    let Some((_, spec)) = commands.spec_of(words).filter(|(_, spec)| spec.writes) else { return Ok(()) };
    match refusal {
        _ if is_never_refused(commands, spec) => Ok(()),
        Refusal::NoReplicas => Err(NO_REPLICAS),
        Refusal::Oom if freeing(commands).any(|name| name == spec.name) => Ok(()),
        Refusal::Oom => Err(OOM),
    }
}

/// Returns the flag `denyoom` for COMMAND INFO, if `maxmemory` refuses this command.
pub(crate) fn oom_flag(commands: &Commands, spec: &CommandSpec) -> Option<&'static str> {
    let runs = !spec.writes || is_never_refused(commands, spec) || freeing(commands).any(|name| name == spec.name);
    (!runs).then_some("denyoom")
}

/// Programs load their scripts before they can read or remove anything.
fn is_never_refused(commands: &Commands, spec: &CommandSpec) -> bool {
    spec.name.starts_with("SCRIPT|") || runs_script(spec.name.as_bytes()) && commands.checks_rules()
}

fn freeing(commands: &Commands) -> impl Iterator<Item = &str> {
    commands.manifest().into_iter().flat_map(|manifest| manifest.freeing_commands())
}

/// Returns the word that ends the limits of a script during a refusal.
pub(crate) fn word(refusal: Refusal, commands: &Commands) -> Vec<u8> {
    match refusal {
        Refusal::NoReplicas => b"!@noreplicas".to_vec(),
        Refusal::Oom => format!("!@oom={}", Vec::from_iter(freeing(commands)).join(",")).into_bytes(),
    }
}
