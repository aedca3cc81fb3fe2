//! The commands that are audited on every engine, and the arguments of theirs that are recorded.

use super::{Action, Category};
use crate::adapter::SET_SETTINGS;
use crate::client::{RequestBody, UpdateRequest};
use crate::hooks::Hook;
use crate::invocation::Invocation;

impl RequestBody {
    /// Whether the request may lead to a record, so that it needs its actor.
    #[inline]
    pub fn needs_actor(&self) -> bool {
        // A script may call an audited command.
        let needs = |name: &[u8]| may_be_audited(name) || is_among(name, ["EVAL", "EVALSHA", "FCALL"]);
        match self {
            RequestBody::Command(request) | RequestBody::IncidentalRead(request) => needs(request.command().name()),
            RequestBody::Transaction(request) => request.commands().any(|command| needs(command.name())),
            RequestBody::Admin(_)
            | RequestBody::Local(crate::client::LocalRequest::Standby(_))
            | RequestBody::Update(
                UpdateRequest::Access(_)
                | UpdateRequest::EngineStage(_)
                | UpdateRequest::RedisUsers(_)
                | UpdateRequest::Archive(_)
                | UpdateRequest::Queues(_)
                | UpdateRequest::Rebuild(_),
            ) => true,
            RequestBody::Update(_) | RequestBody::Local(_) | RequestBody::Wait(_) => false,
        }
    }
}

#[inline]
fn may_be_audited(name: &[u8]) -> bool {
    is_among(name, ["FLUSHALL", "FLUSHDB", "SWAPDB", "FT.DROPINDEX", "FUNCTION", "SCRIPT"]) || stores_settings(name)
}

#[inline]
fn stores_settings(name: &[u8]) -> bool {
    is_among(name, [Hook::SetSettings.command(), SET_SETTINGS])
}

#[inline]
fn is_among<const N: usize>(name: &[u8], names: [&str; N]) -> bool {
    names.iter().any(|known| known.as_bytes().eq_ignore_ascii_case(name))
}

impl Action {
    /// Describes a command of the engine, if it is audited.
    #[inline]
    pub fn of_command<W: AsRef<[u8]>>(command: Invocation<'_, W>) -> Option<Action> {
        let words = may_be_audited(command.name()).then(|| Vec::from_iter(command.words.iter().map(AsRef::as_ref)))?;
        of_known(&words, command.context().database)
    }

    /// Names the subcommand of ACL, if it changes users.
    pub fn of_acl(subcommand: &[u8]) -> Option<Action> {
        let name = || [&b"acl "[..], &subcommand.to_ascii_lowercase()].concat();
        is_among(subcommand, ["SETUSER", "DELUSER"]).then(|| Action::new(Category::Cluster, name()))
    }

    /// Describes what an engine has reported with `changes.audit` in this database.
    pub fn of_report(words: &[&[u8]], database: u8) -> Option<Action> {
        // The names of the cluster's own actions are in lower case.
        let other = Action::new(Category::Data, words.first()?.to_ascii_uppercase()).with(&words[1..]);
        of_known(words, database).or(Some(Action { database: Some(database), ..other }))
    }
}

fn of_known(words: &[&[u8]], database: u8) -> Option<Action> {
    let (name, rest) = (words.first()?.to_ascii_uppercase(), &words[1..]);
    let is = |word: &[u8], keyword| is_among(word, [keyword]);
    let (data, setting) = (Action::new(Category::Data, &name), |name| Action::new(Category::Settings, name));
    Some(match (&name[..], rest) {
        (b"FLUSHALL", _) => data,
        (b"FLUSHDB", _) => Action { database: Some(database), ..data },
        (b"SWAPDB", _) => data.with(rest.iter().take(2).filter(|it| it.len() < 4 && it.iter().all(u8::is_ascii_digit))),
        (b"FT.DROPINDEX", [index, options @ ..]) => {
            let option = options.iter().any(|option| is(option, "DD")).then_some("DD");
            Action { database: Some(database), ..data }.with([index]).with(option)
        }
        (b"FUNCTION", [verb, .., code]) if is(verb, "LOAD") => setting("FUNCTION LOAD").with(library_name(code)),
        (b"FUNCTION", [verb, library]) if is(verb, "DELETE") => setting("FUNCTION DELETE").with([library]),
        (b"FUNCTION", [verb, ..]) if is(verb, "FLUSH") => setting("FUNCTION FLUSH"),
        (b"FUNCTION", [verb, ..]) if is(verb, "RESTORE") => setting("FUNCTION RESTORE"),
        (b"SCRIPT", [verb, ..]) if is(verb, "FLUSH") => setting("SCRIPT FLUSH"),
        _ if stores_settings(&name) => setting("CONFIG SET").with(rest.iter().step_by(2)),
        _ => return None,
    })
}

/// The name in a first line such as `#!lua name=jobs`.
fn library_name(code: &[u8]) -> Option<&[u8]> {
    let mut words = code.strip_prefix(b"#!")?.split(|byte| *byte == b'\n').next()?.split(u8::is_ascii_whitespace);
    words.find_map(|word| word.split_at_checked(5).filter(|(key, _)| is_among(key, ["name="])).map(|(_, name)| name))
}
