//! Checks commands before they reach the log, against the size limits and the manifest of the
//! active engine.

use crate::keys::keys;
use bytes::Bytes;
use outboard_sandbox::{CommandSpec, Component};
use outboard_wire::client::{RequestId, Response, TransactionRequest, in_transaction};
use outboard_wire::context::words;
use outboard_wire::limits::{
    ARGUMENTS_MAX, COMMAND_BYTES_MAX, KEY_BYTES_MAX, LONG_TRANSACTION_COMMANDS_MAX, TRANSACTION_BYTES_MAX,
    VALUE_BYTES_MAX, WATCHER_KEYS_MAX,
};

/// Checks one command. Returns whether it writes, or the error to answer it with.
pub fn admit(component: &Component, arguments: &[Bytes], id: Option<RequestId>) -> Result<bool, Response> {
    let arguments = words(arguments);
    let Some(name) = arguments.first() else { return Err(Response::Invalid("the command is empty".into())) };
    within_limits(arguments)?;
    let Some(spec) = component.find(arguments) else {
        let text = if component.has_subcommands(name) { unknown_subcommand } else { unknown };
        return reject_without_id(id, || text(arguments));
    };
    let count = u32::try_from(arguments.len() - 1).expect("bounded above");
    if count < spec.arguments_min || spec.arguments_max.is_some_and(|max| count > max) {
        let name = spec.name.to_ascii_lowercase();
        return reject_without_id(id, || format!("ERR wrong number of arguments for '{name}' command"));
    }
    keys_within_limits(spec, arguments)?;
    Ok(spec.writes)
}

/// Checks all commands of a transaction. The error says which command is wrong. A transaction
/// without commands is valid if it has a watcher to check.
pub fn admit_all(component: &Component, transaction: &TransactionRequest) -> Result<(), Response> {
    let TransactionRequest { commands, watcher, id } = transaction;
    if commands.len() > LONG_TRANSACTION_COMMANDS_MAX || commands.is_empty() && watcher.is_none() {
        let text =
            format!("ERR a transaction has 1 to {LONG_TRANSACTION_COMMANDS_MAX} commands, or a watcher to check");
        return Err(Response::Rejected(text));
    }
    if commands.iter().flatten().map(Bytes::len).sum::<usize>() > TRANSACTION_BYTES_MAX {
        return Err(Response::Rejected(format!("ERR a transaction is longer than {TRANSACTION_BYTES_MAX} bytes")));
    }
    for (place, command) in commands.iter().enumerate() {
        admit(component, command, *id).map_err(|answer| {
            let Response::Rejected(text) = answer else { return answer };
            Response::Rejected(format!("{text}{}", in_transaction(place)))
        })?;
    }
    Ok(())
}

/// Checks the keys of a request to watch them.
pub fn admit_keys(keys: &[Bytes]) -> Result<(), Response> {
    if !(1..=WATCHER_KEYS_MAX).contains(&keys.len()) {
        return Err(Response::Rejected(format!("ERR 1 to {WATCHER_KEYS_MAX} keys can be watched")));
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
fn reject_without_id(id: Option<RequestId>, text: impl FnOnce() -> String) -> Result<bool, Response> {
    let was_never_done = id.is_none_or(|id| id == RequestId::READ_ONLY);
    if was_never_done { Err(Response::Rejected(text())) } else { Ok(true) }
}

fn within_limits(arguments: &[Bytes]) -> Result<(), Response> {
    if arguments.len() > ARGUMENTS_MAX {
        return Err(Response::Rejected(format!("ERR a command has at most {ARGUMENTS_MAX} arguments")));
    }
    if arguments.iter().any(|argument| argument.len() > VALUE_BYTES_MAX) {
        return Err(Response::Rejected(format!("ERR a value is longer than {VALUE_BYTES_MAX} bytes")));
    }
    if arguments.iter().map(Bytes::len).sum::<usize>() > COMMAND_BYTES_MAX {
        return Err(Response::Rejected(format!("ERR a command is longer than {COMMAND_BYTES_MAX} bytes")));
    }
    Ok(())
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
