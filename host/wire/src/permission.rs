//! The limits of a Redis user against the commands of one engine. The listener asks this when a
//! command arrives, and the leader again if the user has changed meanwhile.
//!
//! The arguments do not tell all that a command does. An engine that enforces limits gets them with
//! the command, and checks the keys that it finds itself and the calls of a script. With any other
//! engine, a limited user runs only what its arguments tell completely.

use crate::adapter::is_reserved;
use crate::context::Context;
use crate::hooks::Hook;
use crate::invocation::Preamble;
use crate::manifest::{CommandSpec, Manifest, runs_script};
use crate::sender::{Caller, Login, Sender, SentLimits};
use crate::subscribers::SHARD_PREFIX;
use bytes::Bytes;
use outboard_access::keys::{self, KeyRules};
use outboard_access::{Categories, Denial, Described, Limits, Names, Patterns};
use std::sync::{Arc, OnceLock};

/// The commands of the listener that the engine `redis` answers by itself in a script.
const CALLABLE: &str =
    "publish spublish time select ping echo wait waitaof info lastsave cluster asking readonly readwrite";

/// What a user has lacked.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Lack {
    /// The right to run a command.
    Command,
    /// A key.
    Key,
    /// A channel.
    Channel,
}

/// Why a user may not run a command.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Denied {
    /// What it lacks.
    pub lack: Lack,
    /// The command, the key or the channel.
    pub object: Bytes,
    /// The error for the client.
    pub error: String,
}

/// The outcome of a check.
pub type Checked = Result<(), Box<Denied>>;

/// Judges the commands of one engine. A command is named by its index in the manifest.
pub struct Judge {
    manifest: Arc<Manifest>,
    /// Whether the engine keeps a command within the key patterns of its user.
    pub checks_patterns: bool,
    /// Whether it keeps a script within the commands that its user may run.
    pub checks_rules: bool,
    /// Whether it knows channel patterns, and read-only and write-only keys.
    knows_whole_limits: bool,
    facts: OnceLock<Vec<Facts>>,
}

/// What takes long to find out about a command.
struct Facts {
    categories: Categories,
    is_of_redis: bool,
    /// The index of its module.
    module: Option<usize>,
    has_movable_keys: bool,
}

impl Judge {
    /// Begins to judge for this engine.
    pub fn new(manifest: Arc<Manifest>) -> Judge {
        let offers = |hook: &Hook| manifest.commands.iter().any(|spec| spec.name == hook.command());
        Judge {
            checks_patterns: Hook::PATTERNS.iter().all(offers),
            checks_rules: Hook::RULES.iter().all(offers),
            knows_whole_limits: offers(&Hook::CheckAccess),
            facts: OnceLock::new(),
            manifest,
        }
    }

    fn facts(&self, place: usize) -> &Facts {
        let of = |spec: &CommandSpec| Facts {
            categories: categories(&self.manifest, spec),
            is_of_redis: Categories::of_command(&spec.name.to_ascii_lowercase()).is_some(),
            module: self.manifest.modules.iter().position(|module| module.commands.contains(&spec.name)),
            has_movable_keys: key_rules(spec).are_movable(),
        };
        &self.facts.get_or_init(|| self.manifest.commands.iter().map(of).collect())[place]
    }

    fn described(&self, place: usize) -> Described<'_> {
        let (spec, facts) = (&self.manifest.commands[place], self.facts(place));
        let summary = if facts.has_movable_keys { &spec.summary[..] } else { "" };
        Described {
            name: &spec.name,
            categories: facts.categories,
            classes: classes(spec),
            module: facts.module.map(|module| &self.manifest.modules[module].name[..]),
            writes: spec.writes,
            names: Names::Keys { positions: spec.keys, summary, is_last_check: !self.checks_patterns },
        }
    }

    /// Checks a call of the user with this name and these limits.
    pub fn check(&self, user: &str, limits: &Limits, place: usize, words: &[Bytes]) -> Checked {
        let (spec, command) = (&self.manifest.commands[place], self.described(place));
        // A hook can run other commands and use any key.
        if is_reserved(spec.name.as_bytes()) && !limits.are_none() {
            return Err(Denied::command(user, &spec.name, ""));
        }
        check(user, limits, &command, words)?;
        let (lack, remedy) = if self.ignores_rules(limits, &words[0]) {
            let remedy = "Use a user that may run all commands, or an engine that is built on this program's `redis`";
            ("does not check which commands a script calls", remedy)
        } else if limits.keys.is_some() && !self.checks_patterns && all_keys(spec, words).is_none() {
            let remedy = "Use a user without patterns, or the engine of `outboard engine upgrade redis`";
            ("does not check key patterns, and the arguments do not name all keys", remedy)
        } else if self.ignores_permissions(limits, &command, words) {
            let remedy =
                "Upgrade it to an engine that is built with this program, as with `outboard engine upgrade redis`";
            ("lets a write use only keys that the user may both read and write", remedy)
        } else {
            return Ok(());
        };
        let Manifest { name, version, .. } = &*self.manifest;
        Err(Denied::command(user, &spec.name, &format!(": the engine {name} {version} {lack}. {remedy}")))
    }

    fn ignores_rules(&self, limits: &Limits, name: &[u8]) -> bool {
        !self.checks_rules && runs_script(name) && limits.split(true).rules.is_some()
    }

    /// Returns whether the engine would refuse a key that is allowed, because it is of an earlier contract.
    fn ignores_permissions(&self, limits: &Limits, command: &Described<'_>, words: &[Bytes]) -> bool {
        self.checks_patterns
            && !self.knows_whole_limits
            && limits.keys.as_ref().is_some_and(Patterns::has_one_way)
            && Limits { keys: limits.keys_for(command.writes), ..limits.clone() }.judge(command, words).is_err()
    }

    /// Returns whether the engine has to enforce the limits, because the arguments do not tell all.
    pub fn must_enforce(&self, limits: &Limits, place: usize) -> bool {
        let may_publish = || limits.hide_names() && !self.facts(place).is_of_redis;
        self.checks_patterns && (limits.keys.is_some() || may_publish())
            || self.checks_rules && runs_script(self.manifest.commands[place].name.as_bytes())
    }

    /// Returns keys whose readers may see a call: all that it concerns. `None` if only the engine knows
    /// them. That holds for a command that Redis lacks, because its argument may stand for other keys,
    /// as the name of an index does.
    pub fn all_keys<'a>(&self, place: usize, words: &'a [Bytes]) -> Option<Vec<&'a Bytes>> {
        let arguments_tell_all = self.facts(place).is_of_redis || !self.checks_patterns;
        all_keys(&self.manifest.commands[place], words).filter(|_| arguments_tell_all)
    }

    /// Returns the text of the limits for the engine; `None` if it would limit nothing.
    pub fn text_for_engine(&self, limits: &Limits) -> Option<String> {
        let of_listener = CALLABLE.split(' ').map(|name| {
            Described::of_listener(
                name,
                if name.ends_with("publish") { Categories::PUBSUB } else { Categories::CONNECTION },
            )
        });
        let places = self.manifest.commands.iter().enumerate().filter(|(_, spec)| !spec.is_hook());
        let of_engine = places.map(|(place, _)| self.described(place));
        let callable = of_engine.filter(|command| !command.classes.overlaps(Categories::SCRIPTING)).chain(of_listener);
        let limits = Limits { is_reader: false, rules: limits.rules.for_engine(callable), ..limits.clone() };
        (!limits.are_none()).then(|| limits.to_string())
    }
}

/// Judges a call, and returns the error of Redis.
pub fn check(user: &str, limits: &Limits, command: &Described<'_>, words: &[Bytes]) -> Checked {
    let (lack, name, what) = match limits.judge(command, words) {
        Ok(()) => return Ok(()),
        Err(Denial::Command) => return Err(Denied::command(user, command.name, "")),
        Err(Denial::Key(key)) => (Lack::Key, key, "key"),
        Err(Denial::Channel(channel)) => (Lack::Channel, channel, "channel"),
    };
    let error = format!("NOPERM No permissions to access a {what}");
    Err(Box::new(Denied { lack, object: Bytes::copy_from_slice(name), error }))
}

/// Checks a PUBLISH as a listener sends it to the node. That may be a client's SPUBLISH.
pub fn check_message(user: &str, limits: &Limits, channel: &Bytes) -> Checked {
    let (name, start) =
        if channel.starts_with(SHARD_PREFIX) { ("spublish", SHARD_PREFIX.len()) } else { ("publish", 0) };
    let command =
        Described { writes: true, names: Names::Publishes, ..Described::of_listener(name, Categories::PUBSUB) };
    check(user, limits, &command, &[Bytes::new(), channel.slice(start..)])
}

/// Returns the text of limits that ends with a refusal of writes, if there is one.
pub fn with_refusal(text: Option<&str>, refusal: Option<&[u8]>) -> Option<Vec<u8>> {
    match refusal {
        Some(refusal) => Some([text.unwrap_or("~* &* +@all").as_bytes(), b" ", refusal].concat()),
        None => text.map(Into::into),
    }
}

/// Returns the preamble of a user's command. `text` has its limits, if there are any.
pub fn preamble(context: Context, login: Login<'_>, text: Option<&[u8]>, is_enforced: bool) -> Preamble {
    let login = Login { limits: text.filter(|_| !is_enforced), ..login }.encode();
    let limits = text.filter(|_| is_enforced).map(SentLimits::Whole);
    Preamble::new(context, Sender { limits, caller: Some(Caller::Login(&login)) })
}

impl Denied {
    /// Decodes the error of an engine that has denied a user something, and whether a script has
    /// met it. The contract carries only the text of an error, so these are the forms that Redis
    /// defines.
    pub fn of_engine(error: &str) -> Option<(Denied, bool)> {
        let in_script = error.starts_with("ERR ACL failure in script");
        if !in_script && !error.starts_with("NOPERM ") {
            return None;
        }
        let named = error.split_once("to run the '").or(error.split_once("NOPERM '"));
        let (lack, object) = match named.and_then(|(_, rest)| rest.split_once('\'')) {
            Some((command, _)) => (Lack::Command, command),
            None if error.contains("a channel") => (Lack::Channel, ""),
            None => (Lack::Key, ""),
        };
        Some((Denied { lack, object: object.to_owned().into(), error: error.to_owned() }, in_script))
    }

    /// Denies a command. `more` continues the error.
    pub fn command(user: &str, command: &str, more: &str) -> Box<Denied> {
        let command = command.to_ascii_lowercase();
        let error = format!("NOPERM User {user} has no permissions to run the '{command}' command{more}");
        Box::new(Denied { lack: Lack::Command, object: command.into(), error })
    }
}

/// Returns the rules that find the keys of a command.
pub fn key_rules(spec: &CommandSpec) -> KeyRules<'_> {
    KeyRules::of(&spec.name, spec.keys, &spec.summary)
}

/// Returns every argument that may be a key. `None` if there is none, or if the command is known to
/// use other keys too.
pub fn all_keys<'a>(spec: &CommandSpec, words: &'a [Bytes]) -> Option<Vec<&'a Bytes>> {
    let has_option = |token| words.iter().skip(2).any(|word| keys::is(word, token));
    let finds_others = match spec.name.strip_suffix("_RO").unwrap_or(&spec.name) {
        "SORT" => has_option("BY") || has_option("GET"),
        name => is_reserved(name.as_bytes()) || runs_script(name.as_bytes()),
    };
    key_rules(spec).find_possible(words).filter(|keys| !finds_others && !keys.is_empty())
}

/// Returns the classes of an engine's command.
fn classes(spec: &CommandSpec) -> Categories {
    let is_of_libraries = spec.name.starts_with("FUNCTION|");
    match spec.writes {
        // Other users run the code of a library.
        true if is_of_libraries => Categories::SCRIPTING | Categories::WRITE,
        _ if runs_script(spec.name.as_bytes()) || is_of_libraries || spec.name.starts_with("SCRIPT|") => {
            Categories::SCRIPTING
        }
        true => Categories::WRITE,
        false => Categories::READ,
    }
}

/// Returns the categories of an engine's command. An engine may use the name of a Redis command for
/// something else, so its manifest says whether it writes.
pub fn categories(manifest: &Manifest, spec: &CommandSpec) -> Categories {
    let access = if spec.writes { Categories::WRITE } else { Categories::READ };
    if let Some((_, declared)) = manifest.categories.iter().find(|(name, _)| *name == spec.name) {
        return declared.without(Categories::READ) | access;
    }
    match Categories::of_command(&spec.name.to_ascii_lowercase()) {
        Some(known) if spec.writes && !known.overlaps(Categories::SCRIPTING) => {
            known.without(Categories::READ) | access
        }
        Some(known) => known,
        None if spec.waits => access | Categories::SLOW | Categories::BLOCKING,
        None => access | Categories::SLOW,
    }
}
