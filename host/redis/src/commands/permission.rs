//! What the limits of a user allow. Commands are checked when they arrive, so a transaction cannot
//! contain others.
//!
//! [`outboard_wire::permission`] judges the commands of the engine. This module describes those of the
//! listener to the same function. A reader may run those that concern only its own connection or show
//! something. Only a rule with its own name allows a command that changes users, and a user with key
//! patterns needs such a rule for a command that concerns all users.
//!
//! Limits are also enforced where names go out: messages and invalidations (`worker`), MONITOR, and the
//! lists of channels, clients and users.

use super::engine::catalog::Commands;
use super::spec::{Spec, flag};
use crate::access::rules::{MANAGING, grant};
use crate::access::user::User;
use bytes::Bytes;
use outboard_access::{Access, Categories, Described, Names};
use outboard_wire::permission::{Checked, Denied, Lack, check};

const NOT_EVERYTHING: &str = "NOPERM an RDB file has all keys, so its user must be allowed to run DUMP";
const NOT_ALL_KEYS: &str = "NOPERM an RDB file has all keys, so its user must not have key patterns, or must have %R~*";

/// Checks a command of the listener.
pub(super) fn check_builtin(user: &User, commands: &Commands, spec: &Spec, arguments: &[Bytes]) -> Checked {
    let rights = &user.rights;
    if MANAGING.contains(&spec.name) && !rights.is_reader {
        let how = format!(": only the rule +{} allows it; an admin can also use outboard redis acl", spec.name);
        return if grant(&rights.rules, spec.name) {
            Ok(())
        } else {
            Err(Denied::command(&user.name, spec.name, &how))
        };
    }
    // A client can always log in and out.
    if rights.are_none() || spec.has(flag::NO_AUTH) {
        return Ok(());
    }
    check_names(user, commands, spec.name.as_bytes())?;
    let command = describe(spec, arguments);
    if rights.keys.is_some() && spec.has(flag::ADMIN) && (user.is_of_file() || !rights.rules.name(&command)) {
        return Err(Denied::command(&user.name, spec.name, ""));
    }
    check(&user.name, rights, &command, arguments)?;
    if spec.name == "sync" { check_snapshot(user) } else { Ok(()) }
}

/// Checks a command of the engine.
#[inline]
pub(super) fn check_engine(user: &User, commands: &Commands, words: &[Bytes]) -> Checked {
    if user.rights.are_none() {
        return Ok(());
    }
    check_names(user, commands, &words[0])?;
    match commands.spec_of(words).zip(commands.judge.as_ref()) {
        Some(((place, _), judge)) => judge.check(&user.name, &user.rights, place, words),
        // The engine has changed since the command was parsed.
        None => Err(Denied::command(&user.name, &String::from_utf8_lossy(&words[0]), "")),
    }
}

/// A users file is read before the engine is known. If a line forbids a name that the engine lacks
/// too, nobody knows which command it was to forbid, so its user can run none.
#[inline]
fn check_names(user: &User, commands: &Commands, command: &[u8]) -> Checked {
    if user.unverified.is_empty() || commands.manifest().is_none() {
        return Ok(());
    }
    let Some(rule) = user.unenforceable(&commands.names) else { return Ok(()) };
    let why = format!(": its line in the users file has the rule {rule}, and the engine has no such command");
    Err(Denied::command(&user.name, &String::from_utf8_lossy(command), &why))
}

/// Returns the categories of a command of the listener. SENTINEL has none, because a Sentinel is
/// another server with other users.
pub(super) fn categories_of(spec: &Spec) -> Categories {
    Categories::of_command(spec.name).unwrap_or(Categories::NONE)
}

fn describe(spec: &Spec, arguments: &[Bytes]) -> Described<'static> {
    // Libraries subscribe by themselves to the events of Sentinel and to invalidations.
    let is_of_listener = |channel: &Bytes| matches!(&channel[..], [b'+' | b'-', ..] | b"__redis__:invalidate");
    let class = match spec.group {
        "pubsub" if spec.name == "subscribe" && arguments[1..].iter().all(is_of_listener) => {
            return Described::in_class(spec.name, Categories::CONNECTION);
        }
        "transactions" => Categories::TRANSACTION,
        "scripting" => Categories::SCRIPTING,
        "pubsub" if spec.name.ends_with("unsubscribe") => Categories::CONNECTION,
        "pubsub" => Categories::PUBSUB,
        _ if spec.has(flag::READER) && !spec.has(flag::ADMIN) && spec.name != "client|list" => Categories::CONNECTION,
        _ => Categories::ADMIN,
    };
    let names = match spec.name {
        _ if spec.has(flag::KEYS) => Names::WatchedKeys,
        _ if spec.has(flag::PUBLISHES) => Names::Publishes,
        _ if spec.has(flag::CHANNELS) => Names::Channels,
        "psubscribe" => Names::ChannelPatterns,
        _ => Names::None,
    };
    Described { writes: !spec.has(flag::READER), names, ..Described::of_listener(spec.name, class) }
}

/// Checks that a user could read all that SYNC sends.
fn check_snapshot(User { rights, .. }: &User) -> Checked {
    let error = if rights.keys.as_ref().is_some_and(|keys| !keys.has_prefix(b"", Access::READ)) {
        NOT_ALL_KEYS
    } else if !rights.rules.allow(&Described::of_listener("dump", Categories::READ)) {
        NOT_EVERYTHING
    } else {
        return Ok(());
    };
    Err(Box::new(Denied { lack: Lack::Command, object: Bytes::from_static(b"sync"), error: error.to_owned() }))
}
