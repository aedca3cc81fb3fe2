//! What the role, the rules and the key patterns of a user allow. Commands are checked when they
//! arrive, so a transaction cannot contain others.
//!
//! A reader may run what the engine's manifest declares as a read, and the commands of the listener
//! that concern only its own connection or show something.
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

use super::context::session::Session;
use super::engine::catalog::Commands;
use super::engine::keys::KeyRules;
use super::spec::{Spec, flag};
use crate::access::patterns::Patterns;
use crate::access::rules::{Category, Rules};
use crate::access::users::{DEFAULT, Role};
use bytes::Bytes;
use outboard_wire::adapter::is_reserved;
use outboard_wire::manifest::{CommandSpec, runs_script};

const NO_KEY: &str = "NOPERM No permissions to access a key";
const NO_CHANNEL: &str = "NOPERM No permissions to access a channel";

/// Returns the error if the user may not run this command of the listener.
pub(super) fn check_builtin(session: &Session, spec: &Spec, arguments: &[Bytes]) -> Result<(), String> {
    if is_reader(session) && !spec.has(flag::READER) || session.patterns.is_some() && spec.has(flag::ADMIN) {
        return Err(no_permission(session, spec.name));
    }
    // A client can always log in and out, and a Sentinel port has no data.
    if let Some(rules) = &session.rules
        && !(spec.has(flag::NO_AUTH) || session.discovery.port.is_sentinel())
        && !rules.allow(spec.name, category_of_builtin(spec, arguments))
    {
        return Err(no_permission(session, spec.name));
    }
    let Some(patterns) = &session.patterns else { return Ok(()) };
    let names = &arguments[spec.name.split('|').count()..];
    if spec.has(flag::KEYS) && !names.iter().all(|key| patterns.has_key(key)) {
        Err(NO_KEY.into())
    } else if spec.has(flag::PUBLISHES) && !patterns.may_publish(&names[0])
        || spec.has(flag::CHANNELS) && !names.iter().all(|channel| patterns.may_subscribe(channel))
    {
        Err(NO_CHANNEL.into())
    } else {
        Ok(())
    }
}

/// Returns the error if the user may not run this command of the engine.
#[inline]
pub(super) fn check_engine(
    session: &Session,
    commands: &Commands,
    writes: bool,
    words: &[Bytes],
) -> Result<(), String> {
    if writes && is_reader(session) {
        return Err(no_permission(session, commands.spec_of(words).map_or("", |(_, spec)| &spec.name)));
    }
    session.rules.as_ref().map_or(Ok(()), |rules| check_rules(session, rules, commands, words))?;
    session.patterns.as_ref().map_or(Ok(()), |patterns| check_keys(session, patterns, commands, words))
}

fn category_of_builtin(spec: &Spec, arguments: &[Bytes]) -> Category {
    // Libraries subscribe by themselves to the events of Sentinel and to invalidations.
    let is_of_listener = |channel: &Bytes| matches!(&channel[..], [b'+' | b'-', ..] | b"__redis__:invalidate");
    match spec.group {
        "transactions" => Category::Transaction,
        "scripting" => Category::Scripting,
        "pubsub" if spec.name.ends_with("unsubscribe") => Category::Connection,
        "pubsub" if spec.name == "subscribe" && arguments[1..].iter().all(is_of_listener) => Category::Connection,
        "pubsub" => Category::PubSub,
        _ if spec.has(flag::READER) && !spec.has(flag::ADMIN) && spec.name != "client|list" => Category::Connection,
        _ => Category::Admin,
    }
}

fn check_rules(session: &Session, rules: &Rules, commands: &Commands, words: &[Bytes]) -> Result<(), String> {
    let spec = spec_for_limited(session, commands, words)?.1;
    let is_script = runs_script(&words[0]);
    let is_of_libraries = spec.name.starts_with("FUNCTION|");
    let categories: &[Category] = match spec.writes {
        // Other users run the code of a library.
        true if is_of_libraries => &[Category::Scripting, Category::Write],
        _ if is_script || is_of_libraries || spec.name.starts_with("SCRIPT|") => &[Category::Scripting],
        true => &[Category::Write],
        false => &[Category::Read],
    };
    if !categories.iter().all(|category| rules.allow(&spec.name, *category)) {
        return Err(no_permission(session, &spec.name));
    }
    if is_script && !commands.checks_rules {
        return Err(format!(
            "{}: the engine {} does not check which commands a script calls. Use a user that may run all commands, or \
             an engine that is built on this program's `redis`",
            no_permission(session, &spec.name),
            engine_title(commands)
        ));
    }
    Ok(())
}

/// Finds the command of a user with rules or patterns, and its index in the manifest. Those of
/// hooks are refused, because they can run other commands and use any key.
fn spec_for_limited<'a>(
    session: &Session,
    commands: &'a Commands,
    words: &[Bytes],
) -> Result<(usize, &'a CommandSpec), String> {
    // The engine may have changed since the command was parsed.
    let found = commands.spec_of(words).filter(|(_, spec)| !is_reserved(spec.name.as_bytes()));
    found.ok_or_else(|| no_permission(session, &String::from_utf8_lossy(&words[0])))
}

fn check_keys(session: &Session, patterns: &Patterns, commands: &Commands, words: &[Bytes]) -> Result<(), String> {
    let (place, spec) = spec_for_limited(session, commands, words)?;
    let keys = if !commands.checks_patterns {
        all_keys(spec, words).ok_or_else(|| unchecked(session, commands, spec))?
    } else if commands.has_movable_keys(place) {
        // The engine reports what is wrong with the arguments.
        KeyRules::of(spec).find(words).unwrap_or_default()
    } else {
        KeyRules::fixed(spec.keys).find(words).unwrap_or_default()
    };
    if keys.into_iter().all(|key| patterns.has_key(key)) { Ok(()) } else { Err(NO_KEY.into()) }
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

fn unchecked(session: &Session, commands: &Commands, spec: &CommandSpec) -> String {
    let engine = engine_title(commands);
    format!(
        "{}: its arguments do not name all its keys, and the engine {engine} does not check key patterns. Use a user \
         without patterns, or the engine of `outboard engine upgrade redis`",
        no_permission(session, &spec.name)
    )
}

fn engine_title(commands: &Commands) -> String {
    commands.manifest().map(|it| format!("{} {}", it.name, it.version)).unwrap_or_default()
}

fn is_reader(session: &Session) -> bool {
    session.revision.is_some_and(|revision| revision.role == Role::Reader)
}

fn no_permission(session: &Session, command: &str) -> String {
    let user = session.user.as_deref().unwrap_or(DEFAULT);
    format!("NOPERM User {user} has no permissions to run the '{}' command", command.to_ascii_lowercase())
}
