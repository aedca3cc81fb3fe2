//! What the role, the rules and the key patterns of a user allow. Commands are checked when they
//! arrive, so a transaction cannot contain others.
//!
//! A reader may run what the engine's manifest declares as a read, and the commands of the listener
//! that concern only its own connection or show something.
//!
//! Only a rule with its own name allows a command that changes users.
//!
//! The engine gets the rules with each script, and checks its calls. With an engine that does not,
//! a user with rules runs no scripts.
//!
//! Key patterns are enforced in three places:
//!
//! - here: the keys and channels among the arguments, and commands that concern all users;
//! - in the engine, which gets the patterns with each command: keys that scripts and commands find
//!   themselves, and whole databases;
//! - where names go out: messages and invalidations (`worker`), MONITOR, and the lists of channels,
//!   clients and users.
//!
//! With an engine that does not check patterns, only commands whose keys are all among their
//! arguments are allowed.

use super::engine::catalog::Commands;
use super::engine::keys::KeyRules;
use super::engine::script_rules;
use super::spec::{Spec, flag};
use crate::access::categories::Categories;
use crate::access::patterns::Patterns;
use crate::access::rules::{Described, MANAGING};
use crate::access::user::{Rights, Role, User};
use crate::features::acl_log::Reason;
use bytes::Bytes;
use outboard_wire::adapter::is_reserved;
use outboard_wire::manifest::{CommandSpec, runs_script};

/// Why a user may not run a command.
pub(crate) struct Denial {
    pub(super) reason: Reason,
    /// The command, the key or the channel.
    pub(super) object: Bytes,
    pub(super) error: String,
}

type Checked = Result<(), Box<Denial>>;

/// Checks a command of the listener.
pub(super) fn check_builtin(user: &User, spec: &Spec, arguments: &[Bytes]) -> Checked {
    let rights = &user.rights;
    if rights.role == Role::Reader && !spec.has(flag::READER) {
        return Err(no_command(user, spec.name, ""));
    }
    if MANAGING.contains(&spec.name) {
        let how = format!(": only the rule +{} allows it; an admin can also use outboard redis acl", spec.name);
        let is_granted = rights.rules.grant(&Described::managing(spec.name));
        return if is_granted { Ok(()) } else { Err(no_command(user, spec.name, &how)) };
    }
    let concerns_others = rights.keys.is_some() && spec.has(flag::ADMIN);
    // A client can always log in and out.
    if !spec.has(flag::NO_AUTH) && (concerns_others || !rights.rules.allow_all()) {
        let command = describe(spec, arguments);
        if !rights.rules.allow(&command) || concerns_others && (user.is_of_file() || !rights.rules.name(&command)) {
            return Err(no_command(user, spec.name, ""));
        }
    }
    if rights.hide_names() { check_names(rights, spec, &arguments[spec.name.split('|').count()..]) } else { Ok(()) }
}

/// Checks a command of the engine.
#[inline]
pub(super) fn check_engine(user: &User, commands: &Commands, writes: bool, words: &[Bytes]) -> Checked {
    if writes && user.rights.role == Role::Reader {
        return Err(no_command(user, commands.spec_of(words).map_or("", |(_, spec)| &spec.name), ""));
    }
    if script_rules::are_needed(&user.rights) {
        check_rules(user, commands, words)?;
    }
    user.rights.keys.as_ref().map_or(Ok(()), |patterns| check_keys(user, patterns, commands, words))
}

/// Returns the categories of a command of the listener. SENTINEL has none, because a Sentinel is
/// another server with other users.
pub(super) fn categories_of(spec: &Spec) -> Categories {
    Categories::of_command(spec.name).unwrap_or(Categories::NONE)
}

fn describe(spec: &Spec, arguments: &[Bytes]) -> Described<'static> {
    // Libraries subscribe by themselves to the events of Sentinel and to invalidations.
    let is_of_listener = |channel: &Bytes| matches!(&channel[..], [b'+' | b'-', ..] | b"__redis__:invalidate");
    let classes = match spec.group {
        "pubsub" if spec.name == "subscribe" && arguments[1..].iter().all(is_of_listener) => {
            return Described {
                name: spec.name,
                categories: Categories::NONE,
                classes: Categories::CONNECTION,
                module: None,
            };
        }
        "transactions" => Categories::TRANSACTION,
        "scripting" => Categories::SCRIPTING,
        "pubsub" if spec.name.ends_with("unsubscribe") => Categories::CONNECTION,
        "pubsub" => Categories::PUBSUB,
        _ if spec.has(flag::READER) && !spec.has(flag::ADMIN) && spec.name != "client|list" => Categories::CONNECTION,
        _ => Categories::ADMIN,
    };
    Described { name: spec.name, categories: categories_of(spec), classes, module: None }
}

/// Checks the keys or channels that follow the name of a command of the listener.
fn check_names(rights: &Rights, spec: &Spec, names: &[Bytes]) -> Checked {
    if let Some(patterns) = rights.keys.as_ref().filter(|_| spec.has(flag::KEYS)) {
        return check_all(Reason::Key, names, |key| patterns.has_key(key));
    }
    if spec.has(flag::PUBLISHES) {
        check_all(Reason::Channel, &names[..1], |channel| rights.may_publish(channel))
    } else if spec.has(flag::CHANNELS) {
        check_all(Reason::Channel, names, |channel| rights.may_subscribe(channel))
    } else if spec.name == "psubscribe" {
        // Only the user's own channels are delivered, so a pattern just must not be in vain.
        check_all(Reason::Channel, names, |_| !rights.channel_patterns().is_some_and(Patterns::is_empty))
    } else {
        Ok(())
    }
}

fn check_all<'a>(
    reason: Reason,
    names: impl IntoIterator<Item = &'a Bytes>,
    is_own: impl Fn(&[u8]) -> bool,
) -> Checked {
    let Some(name) = names.into_iter().find(|name| !is_own(name)) else { return Ok(()) };
    let error = format!("NOPERM No permissions to access a {}", reason.name());
    Err(Box::new(Denial { reason, object: name.clone(), error }))
}

fn check_rules(user: &User, commands: &Commands, words: &[Bytes]) -> Checked {
    let (place, spec) = spec_for_limited(user, commands, words)?;
    if !user.rights.rules.allow(&commands.described(place)) {
        return Err(no_command(user, &spec.name, ""));
    }
    if runs_script(&words[0]) && !commands.checks_rules {
        let why = format!(
            ": the engine {} does not check which commands a script calls. Use a user that may run all commands, or \
             an engine that is built on this program's `redis`",
            engine_title(commands)
        );
        return Err(no_command(user, &spec.name, &why));
    }
    Ok(())
}

/// Finds the command of a user with rules or patterns, and its index in the manifest. Those of
/// hooks are refused, because they can run other commands and use any key.
fn spec_for_limited<'a>(
    user: &User,
    commands: &'a Commands,
    words: &[Bytes],
) -> Result<(usize, &'a CommandSpec), Box<Denial>> {
    // The engine may have changed since the command was parsed.
    let found = commands.spec_of(words).filter(|(_, spec)| !is_reserved(spec.name.as_bytes()));
    found.ok_or_else(|| no_command(user, &String::from_utf8_lossy(&words[0]), ""))
}

fn check_keys(user: &User, patterns: &Patterns, commands: &Commands, words: &[Bytes]) -> Checked {
    let (place, spec) = spec_for_limited(user, commands, words)?;
    let keys = if !commands.checks_patterns {
        all_keys(spec, words).ok_or_else(|| unchecked(user, commands, spec))?
    } else if commands.has_movable_keys(place) {
        // The engine reports what is wrong with the arguments.
        KeyRules::of(spec).find(words).unwrap_or_default()
    } else {
        KeyRules::fixed(spec.keys).find(words).unwrap_or_default()
    };
    check_all(Reason::Key, keys, |key| patterns.has_key(key))
}

/// Returns every argument that may be a key. `None` if there is none, or if the command is known to
/// use other keys too.
pub(super) fn all_keys<'a>(spec: &CommandSpec, words: &'a [Bytes]) -> Option<Vec<&'a Bytes>> {
    let has_option = |token: &[u8]| words.iter().skip(2).any(|word| word.eq_ignore_ascii_case(token));
    let finds_others = match spec.name.strip_suffix("_RO").unwrap_or(&spec.name) {
        "SORT" => has_option(b"BY") || has_option(b"GET"),
        name => is_reserved(name.as_bytes()) || runs_script(name.as_bytes()),
    };
    KeyRules::of(spec).find_possible(words).filter(|keys| !finds_others && !keys.is_empty())
}

fn unchecked(user: &User, commands: &Commands, spec: &CommandSpec) -> Box<Denial> {
    let why = format!(
        ": its arguments do not name all its keys, and the engine {} does not check key patterns. Use a user without \
         patterns, or the engine of `outboard engine upgrade redis`",
        engine_title(commands)
    );
    no_command(user, &spec.name, &why)
}

fn engine_title(commands: &Commands) -> String {
    commands.manifest().map(|it| format!("{} {}", it.name, it.version)).unwrap_or_default()
}

fn no_command(user: &User, command: &str, more: &str) -> Box<Denial> {
    let command = command.to_ascii_lowercase();
    let error = format!("NOPERM User {} has no permissions to run the '{command}' command{more}", user.name);
    Box::new(Denial { reason: Reason::Command, object: command.into(), error })
}
