//! Finds out what a subcommand of ACL has to do, for a Redis client or an admin of the cluster.

use super::parse::{ParsedCommand, builtin_call, parse_command};
use crate::access::modifiers::Modifiers;
use crate::access::names::NameError;
use crate::access::rules::Rule;
use crate::access::user::{User, check_name};
use crate::commands::engine::catalog::{CommandRef, Commands};
use crate::commands::handlers::acl::{self, Asker};
use crate::commands::permission;
use crate::commands::table::builtins::{BUILTINS, row};
use bytes::Bytes;
use outboard_access::MODULE_PREFIX;
use outboard_resp::Writer;
use outboard_wire::context::Context;
use outboard_wire::hooks::{Hook, HookCall};
use outboard_wire::invocation::{OwnedInvocation, Preamble};
use outboard_wire::limits::redis::USERS_DELETED_MAX;
use outboard_wire::permission::Lack;
use outboard_wire::sender::{Sender, SentLimits};

/// What a subcommand does.
pub(crate) enum AclWork {
    Set(String, Modifiers),
    Delete(Vec<Bytes>),
    /// It begins with [`dry_run`].
    DryRun,
    /// Only [`show`].
    Show,
}

/// Checks the arguments, which begin with `ACL`.
pub(crate) fn plan(commands: &Commands, arguments: &[Bytes]) -> Result<AclWork, Vec<u8>> {
    if let ParsedCommand::Rejected { error, .. } = builtin_call(row("acl"), arguments.to_vec()) {
        return Err(error);
    }
    match (&arguments[1].to_ascii_lowercase()[..], &arguments[2..]) {
        (b"setuser", [name, words @ ..]) => {
            let name = String::from_utf8_lossy(name).into_owned();
            check_name(&name).map_err(|why| format!("ERR {why}"))?;
            let words: Vec<Bytes> = words.iter().map(|word| with_module_prefix(word, commands)).collect();
            Ok(AclWork::Set(name, Modifiers::parse(&words, |rule| check_rule(rule, commands))?))
        }
        (b"deluser", names) if names.len() > USERS_DELETED_MAX => {
            Err(format!("ERR ACL DELUSER takes at most {USERS_DELETED_MAX} names at once").into())
        }
        (b"deluser", names) => Ok(AclWork::Delete(names.to_vec())),
        (b"dryrun", _) => Ok(AclWork::DryRun),
        _ => Ok(AclWork::Show),
    }
}

/// Turns `+@json` into `+@module:json` if the engine or Redis has that module.
fn with_module_prefix(word: &Bytes, commands: &Commands) -> Bytes {
    match &word[..] {
        [sign @ (b'+' | b'-'), b'@', name @ ..]
            if str::from_utf8(name).is_ok_and(|it| commands.names.has_module(it)) =>
        {
            [&[*sign, b'@'], MODULE_PREFIX.as_bytes(), name].concat().into()
        }
        _ => word.clone(),
    }
}

/// Refuses a rule with an unknown name, or one in spite of which a client could run its command.
fn check_rule(rule: &Rule, commands: &Commands) -> Result<(), String> {
    let first = rule.command().and_then(|name| name.split_once('|')).and_then(|it| commands.find(it.0.as_bytes()));
    let is_about_argument = match first {
        Some(CommandRef::Builtin(row)) => BUILTINS[row].subcommands.is_empty(),
        Some(CommandRef::Engine(_)) => true,
        Some(CommandRef::Container(_)) | None => false,
    };
    if is_about_argument {
        return Err(NameError::Argument.to_string());
    }
    rule.check(&commands.names).map_err(|error| match commands.manifest() {
        Some(_) => error.to_string(),
        None => format!("{error}; this node has not loaded its engine yet"),
    })
}

/// Answers a subcommand that changes no user.
pub(crate) fn show(asker: &Asker<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    match &arguments[1].to_ascii_lowercase()[..] {
        b"cat" => acl::categories(asker.commands, BUILTINS, arguments, writer),
        b"save" => writer.ok(),
        _ => acl::show(asker, arguments, writer),
    }
}

/// Checks a command as if the user had sent it in this database. Writes the reply, or returns the read
/// that asks the engine for the rest of the check.
pub(crate) fn dry_run(
    asker: &Asker<'_>,
    database: u8,
    arguments: &[Bytes],
    writer: &mut Writer<'_>,
) -> Option<OwnedInvocation> {
    let (name, words, commands) = (&arguments[2], &arguments[3..], asker.commands);
    let short = |word: &[u8]| word[..word.len().min(128)].to_vec();
    let users = asker.credentials.users();
    let Some(user) = asker.find(&users, name) else {
        writer.error([b"ERR User '", &short(name)[..], b"' not found"].concat());
        return None;
    };
    let checked = match parse_command(commands, words.to_vec()) {
        ParsedCommand::Builtin { spec, .. } => permission::check_builtin(user, commands, spec, words).map(|()| None),
        ParsedCommand::Engine { .. } => {
            permission::check_engine(user, commands, words).map(|()| question(user, commands, database, words))
        }
        ParsedCommand::Rejected { error, .. } if commands.find(&words[0]).is_some() => {
            writer.error(error);
            return None;
        }
        ParsedCommand::Rejected { .. }
        | ParsedCommand::NoEngineYet
        | ParsedCommand::Postponed { .. }
        | ParsedCommand::NoMemory
        | ParsedCommand::HttpRequest => {
            writer.error([b"ERR Command '", &short(&words[0])[..], b"' not found"].concat());
            return None;
        }
    };
    match checked {
        Ok(Some(question)) => return Some(question),
        Ok(None) => writer.ok(),
        Err(denied) if denied.lack == Lack::Command => writer.bulk(denied.error.trim_start_matches("NOPERM ")),
        Err(denied) => {
            let what: &[u8] = if denied.lack == Lack::Key { b"key" } else { b"channel" };
            let name = user.name.as_bytes();
            writer.bulk([b"User ", name, b" has no permissions to access the '", &denied.object, b"' ", what].concat());
        }
    }
    None
}

/// Returns the read that asks the engine about a command, if the engine may refuse what the listener allows.
fn question(user: &User, commands: &Commands, database: u8, words: &[Bytes]) -> Option<OwnedInvocation> {
    let judge = commands.judge.as_ref().filter(|_| user.rights.keys.is_some() && commands.offers(Hook::CheckAccess))?;
    let text = judge.text_for_engine(&user.rights)?;
    let sender = Sender { limits: Some(SentLimits::Whole(text.as_bytes())), caller: None };
    let command: Vec<&[u8]> = words.iter().map(|word| &word[..]).collect();
    let preamble = Preamble::new(Context { database, ..Context::default() }, sender);
    Some(OwnedInvocation { preamble, words: HookCall::CheckAccess { command: &command }.words() })
}
