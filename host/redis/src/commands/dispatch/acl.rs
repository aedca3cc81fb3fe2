//! Finds out what a subcommand of ACL has to do, for a Redis client or an admin of the cluster.

use super::parse::{ParsedCommand, builtin_call, parse_command};
use crate::access::categories::Categories;
use crate::access::modifiers::Modifiers;
use crate::access::rules::MODULE_PREFIX;
use crate::access::user::check_name;
use crate::commands::engine::catalog::{CommandRef, Commands};
use crate::commands::handlers::acl::{self, Asker};
use crate::commands::permission;
use crate::commands::table::builtins::{BUILTINS, row};
use crate::features::acl_log::Reason;
use bytes::Bytes;
use outboard_resp::Writer;
use outboard_wire::limits::redis::USERS_DELETED_MAX;

/// What a subcommand does.
pub(crate) enum AclWork {
    Set(String, Modifiers),
    Delete(Vec<Bytes>),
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
            Ok(AclWork::Set(name, Modifiers::parse(&words, |named| check_command(named, commands))?))
        }
        (b"deluser", names) if names.len() > USERS_DELETED_MAX => {
            Err(format!("ERR ACL DELUSER takes at most {USERS_DELETED_MAX} names at once").into())
        }
        (b"deluser", names) => Ok(AclWork::Delete(names.to_vec())),
        _ => Ok(AclWork::Show),
    }
}

/// Turns `+@json` into `+@module:json` if the engine has that module.
fn with_module_prefix(word: &Bytes, commands: &Commands) -> Bytes {
    match &word[..] {
        [sign @ (b'+' | b'-'), b'@', name @ ..] if commands.module_category(name).is_some() => {
            [&[*sign, b'@'], MODULE_PREFIX.as_bytes(), name].concat().into()
        }
        _ => word.clone(),
    }
}

/// Refuses the name in a rule if it is misspelt, or if a client could run the command in spite of it.
/// A command that only Redis has is harmless.
fn check_command(name: &str, commands: &Commands) -> Result<(), &'static str> {
    let (first, second) = name.split_once('|').map_or((name, None), |(first, second)| (first, Some(second.as_bytes())));
    let exists = match (commands.find(first.as_bytes()), second) {
        (found, None) => found.is_some(),
        (None, Some(_)) => false,
        (Some(CommandRef::Container(index)), Some(second)) => commands.container(index).find(second).is_some(),
        (Some(CommandRef::Builtin(row)), Some(second)) if !BUILTINS[row].subcommands.is_empty() => {
            BUILTINS[row].subcommand(second).is_some()
        }
        (Some(CommandRef::Builtin(_) | CommandRef::Engine(_)), Some(_)) => {
            return Err("this command has no subcommands, and a rule cannot depend on an argument");
        }
    };
    if exists || Categories::of_command(name).is_some() {
        Ok(())
    } else {
        Err("Unknown command or category name in ACL")
    }
}

/// Answers a subcommand that changes no user.
pub(crate) fn show(asker: &Asker<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    match &arguments[1].to_ascii_lowercase()[..] {
        b"cat" => acl::categories(asker.commands, BUILTINS, arguments, writer),
        b"dryrun" => dry_run(asker, &arguments[2], &arguments[3..], writer),
        _ => acl::show(asker, arguments, writer),
    }
}

/// Checks a command as if the user had sent it.
fn dry_run(asker: &Asker<'_>, name: &[u8], words: &[Bytes], writer: &mut Writer<'_>) {
    let short = |word: &[u8]| word[..word.len().min(128)].to_vec();
    let users = asker.listener.shared.credentials.users();
    let Some(user) = asker.find(&users, name) else {
        return writer.error([b"ERR User '", &short(name)[..], b"' not found"].concat());
    };
    let checked = match parse_command(asker.commands, words.to_vec()) {
        ParsedCommand::Builtin { spec, .. } => permission::check_builtin(user, spec, words),
        ParsedCommand::Engine { writes, .. } => permission::check_engine(user, asker.commands, writes, words),
        ParsedCommand::Rejected { error, .. } if asker.commands.find(&words[0]).is_some() => {
            return writer.error(error);
        }
        ParsedCommand::Rejected { .. }
        | ParsedCommand::NoEngineYet
        | ParsedCommand::Postponed { .. }
        | ParsedCommand::NoMemory
        | ParsedCommand::HttpRequest => {
            return writer.error([b"ERR Command '", &short(&words[0])[..], b"' not found"].concat());
        }
    };
    match checked {
        Ok(()) => writer.ok(),
        Err(denial) if denial.reason == Reason::Command => writer.bulk(denial.error.trim_start_matches("NOPERM ")),
        Err(denial) => {
            let (name, what) = (user.name.as_bytes(), denial.reason.name().as_bytes());
            writer.bulk([b"User ", name, b" has no permissions to access the '", &denial.object, b"' ", what].concat());
        }
    }
}
