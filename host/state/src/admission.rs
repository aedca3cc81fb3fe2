//! Checks commands before they reach the log, against the size limits and the manifest of the
//! active engine.

use crate::control::Control;
use crate::keys::keys;
use bytes::Bytes;
use outboard_sandbox::{CommandSpec, Component};
use outboard_wire::client::{RequestId, Response, in_transaction};
use outboard_wire::entry_limits::{EntryLimits, Oversize, RequestLimits};
use outboard_wire::invocation::{Invocation, OwnedInvocation};
use outboard_wire::level::Feature;
use outboard_wire::limits::{ARGUMENTS_MAX, FEW_KEYS_MAX, KEY_BYTES_MAX, VALUE_BYTES_MAX, WATCHER_KEYS_MAX};
use outboard_wire::passwords::WithPassword;
use outboard_wire::subscribers::Publish;

/// Why a request does not reach the log.
#[derive(Debug)]
pub struct NotAdmitted {
    /// The answer to it.
    pub response: Response,
    /// How it is too large, if it is.
    pub oversize: Option<Oversize>,
}

impl From<Response> for NotAdmitted {
    fn from(response: Response) -> NotAdmitted {
        NotAdmitted { response, oversize: None }
    }
}

/// What decides how large a request may be, beside the engine.
pub trait ClusterLimits {
    /// The limits that entries have set, if any.
    fn entry_limits(&self) -> Option<EntryLimits>;

    /// The format level of the cluster.
    fn format_level(&self) -> u8;
}

impl ClusterLimits for Control {
    fn entry_limits(&self) -> Option<EntryLimits> {
        self.allowance.limits()
    }

    fn format_level(&self) -> u8 {
        self.format_level
    }
}

/// The limits of a request for this engine, in this cluster.
pub fn request_limits(component: &Component, cluster: &dyn ClusterLimits) -> RequestLimits {
    let long_arguments = component.manifest().long_arguments;
    RequestLimits { entry: cluster.entry_limits(), long_arguments, format_level: cluster.format_level() }
}

/// Whether an engine has a command, and accepts its sender and the length of its arguments.
pub fn can_run<A: AsRef<[u8]>>(component: &Component, command: Invocation<'_, A>) -> bool {
    let fits = || command.lengths().all(|length| length <= VALUE_BYTES_MAX);
    component.find_in_engine(command.words).is_some()
        && component.honours_sender(command)
        && (component.manifest().long_arguments || fits())
}

/// How an admitted command runs.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Access {
    /// On a view of the tables.
    Read,
    /// As an entry of the log.
    Write,
}

/// Checks the words of one command.
pub fn admit(
    component: &Component,
    cluster: &dyn ClusterLimits,
    arguments: &[Bytes],
    id: Option<RequestId>,
) -> Result<Access, NotAdmitted> {
    let Some(name) = arguments.first() else { return Err(Response::Invalid("the command is empty".into()).into()) };
    within_limits(component, cluster, arguments)?;
    let Some(spec) = component.find(arguments) else {
        if let Some(secret) = WithPassword::find(arguments) {
            return Err(Response::Rejected(secret.rejection()).into());
        }
        let text = if component.has_subcommands(name) { unknown_subcommand } else { unknown };
        return Ok(reject_without_id(id, || text(arguments))?);
    };
    let count = u32::try_from(arguments.len() - 1).expect("bounded above");
    // A listener's PUBLISH has one more word.
    let is_message = || Publish::of(arguments).is_some() && component.find_in_engine(arguments).is_none();
    if count < spec.arguments_min || spec.arguments_max.is_some_and(|max| count > max) && !is_message() {
        let name = spec.name.to_ascii_lowercase();
        return Ok(reject_without_id(id, || format!("ERR wrong number of arguments for '{name}' command"))?);
    }
    keys_within_limits(spec, arguments)?;
    Ok(if spec.writes { Access::Write } else { Access::Read })
}

/// Checks all commands of a transaction. The error says which command is wrong. A transaction
/// without commands is valid if it has a watcher to check.
pub fn admit_all(
    component: &Component,
    cluster: &dyn ClusterLimits,
    commands: &[OwnedInvocation],
    watcher: Option<u64>,
    id: Option<RequestId>,
) -> Result<(), NotAdmitted> {
    let request = request_limits(component, cluster);
    if commands.is_empty() && watcher.is_none() {
        let text = format!("ERR a transaction has 1 to {} commands, or a watcher to check", request.arguments());
        return Err(Response::Rejected(text).into());
    }
    if commands.len() > request.arguments() {
        return Err(too_large(&request, Oversize::Commands));
    }
    // An entry also has a length for each argument.
    let lengths = || commands.iter().flat_map(|command| command.view().lengths());
    let length_bytes = request.entry.map_or(0, |_| lengths().count().saturating_sub(request.arguments()));
    if lengths().sum::<usize>() + length_bytes > request.command_bytes() {
        return Err(too_large(&request, Oversize::Transaction));
    }
    for (place, command) in commands.iter().enumerate() {
        admit(component, cluster, &command.words, id).map_err(|mut refusal| {
            if let Response::Rejected(text) = &mut refusal.response {
                text.push_str(&in_transaction(place));
            }
            refusal
        })?;
    }
    Ok(())
}

/// Checks the keys of a request to watch them, in a cluster with this state.
pub fn admit_keys(control: &Control, keys: &[Bytes]) -> Result<(), Response> {
    let keys_max = if control.has(Feature::ManyKeys) { WATCHER_KEYS_MAX } else { FEW_KEYS_MAX };
    if !(1..=keys_max).contains(&keys.len()) {
        let way_out = if keys.is_empty() { "" } else { "; divide the transaction, or use a script" };
        return Err(Response::Rejected(format!("ERR 1 to {keys_max} keys can be watched{way_out}")));
    }
    let limits = RequestLimits { entry: control.allowance.limits(), ..RequestLimits::default() };
    if keys.len() > FEW_KEYS_MAX && keys.iter().map(Bytes::len).sum::<usize>() > limits.command_bytes() {
        return Err(too_large(&limits, Oversize::Command).response);
    }
    if keys.iter().any(|key| key.len() > KEY_BYTES_MAX) {
        return Err(Response::Rejected(format!("ERR a key is longer than {KEY_BYTES_MAX} bytes")));
    }
    Ok(())
}

/// The active engine does not accept this command.
///
/// A request without a request id is rejected. One with a request id may have been applied earlier,
/// by another engine. Only its entry's place in the log can show that, so the leader proposes it as
/// a write.
fn reject_without_id(id: Option<RequestId>, text: impl FnOnce() -> String) -> Result<Access, Response> {
    let was_never_done = id.is_none_or(|id| id == RequestId::READ_ONLY);
    if was_never_done { Err(Response::Rejected(text())) } else { Ok(Access::Write) }
}

fn within_limits(component: &Component, cluster: &dyn ClusterLimits, arguments: &[Bytes]) -> Result<(), NotAdmitted> {
    let lengths = arguments.iter().map(Bytes::len);
    // Every cluster and every engine takes this much.
    if arguments.len() <= ARGUMENTS_MAX && lengths.clone().sum::<usize>() <= VALUE_BYTES_MAX {
        return Ok(());
    }
    let limits = request_limits(component, cluster);
    limits.oversize(lengths).map_or(Ok(()), |oversize| Err(too_large(&limits, oversize)))
}

fn too_large(limits: &RequestLimits, oversize: Oversize) -> NotAdmitted {
    NotAdmitted { response: Response::Rejected(limits.refusal(oversize)), oversize: Some(oversize) }
}

fn keys_within_limits(spec: &CommandSpec, arguments: &[Bytes]) -> Result<(), Response> {
    if keys(&spec.keys, arguments).any(|key| key.len() > KEY_BYTES_MAX) {
        return Err(Response::Rejected(format!("ERR a key is longer than {KEY_BYTES_MAX} bytes")));
    }
    Ok(())
}

/// Builds Redis's error message for an unknown command: the name, and the arguments in quotes. Like
/// Redis, it shows about 128 bytes of arguments, and cuts each text at its first zero byte.
fn unknown(arguments: &[Bytes]) -> String {
    const SHOWN_BYTES_MAX: usize = 128;
    let mut shown: Vec<u8> = Vec::new();
    for argument in &arguments[1..] {
        if shown.len() >= SHOWN_BYTES_MAX {
            break;
        }
        let room = SHOWN_BYTES_MAX - shown.len();
        shown.push(b'\'');
        shown.extend_from_slice(until_zero(&argument[..argument.len().min(room)]));
        shown.extend_from_slice(b"' ");
    }
    let name = &arguments[0][..arguments[0].len().min(SHOWN_BYTES_MAX)];
    let name = String::from_utf8_lossy(until_zero(name));
    let shown = String::from_utf8_lossy(&shown);
    format!("ERR unknown command '{name}', with args beginning with: {shown}").replace(['\r', '\n'], " ")
}

/// Builds Redis's error message for a missing or unknown subcommand.
fn unknown_subcommand(arguments: &[Bytes]) -> String {
    let name = String::from_utf8_lossy(&arguments[0]);
    let Some(word) = arguments.get(1) else {
        return format!("ERR wrong number of arguments for '{}' command", name.to_ascii_lowercase());
    };
    let word = String::from_utf8_lossy(until_zero(&word[..word.len().min(128)])).replace(['\r', '\n'], " ");
    format!("ERR unknown subcommand '{word}'. Try {} HELP.", name.to_ascii_uppercase())
}

fn until_zero(bytes: &[u8]) -> &[u8] {
    bytes.split(|byte| *byte == 0).next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arguments(words: &[&str]) -> Vec<Bytes> {
        words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
    }

    #[test]
    fn an_unknown_command_is_answered_as_redis_does() {
        let text = unknown(&arguments(&["FOO", "a", "b\r\nc"]));
        assert_eq!(text, "ERR unknown command 'FOO', with args beginning with: 'a' 'b  c' ");
        assert_eq!(unknown(&arguments(&["F\0O", "a\0b"])), "ERR unknown command 'F', with args beginning with: 'a' ");
        let long = "x".repeat(200);
        let cut = "x".repeat(128);
        let text = unknown(&arguments(&[&long, &long, "y"]));
        assert_eq!(text, format!("ERR unknown command '{cut}', with args beginning with: '{cut}' "));
    }
}
