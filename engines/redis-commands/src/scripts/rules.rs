//! Keeps the script of a user that is limited to certain commands away from all others.
//!
//! The node passes such a script to HOUSEKEEPING-RULES. Only the calls of the script are checked,
//! not what these commands call in turn. `host/redis/src/access/rules.rs` reads the rules in the
//! same way for the commands that a client sends.
//!
//! The node also passes a script there while it refuses writes. The last rule is then a [`Refusal`].

use std::cell::RefCell;

use outboard_sdk::reply::Encoded;
use outboard_sdk::{Command, Error, OneOrMore, ReadAccess, Result, Store, Value, View};
use outboard_sdk::{command, commands, find_command};

pub(crate) const COMMANDS: &[Command] = commands![within_rules, within_rules_ro];

/// The category of the commands that are allowed unless a rule names them or it.
pub(super) const CONNECTION: &str = "@connection";

thread_local! {
    /// The rules of the running command, separated by spaces.
    static RULES: RefCell<Option<Value>> = const { RefCell::new(None) };
}

/// Removes the rules, also after a panic in a native test.
struct Reset;

impl Drop for Reset {
    fn drop(&mut self) {
        RULES.take();
    }
}

/// HOUSEKEEPING-RULES rules command [arg ...] -- runs a script that may call only the commands
/// that the rules allow. The node runs it for users that are limited to certain commands.
#[command(write, name = "HOUSEKEEPING-RULES")]
fn within_rules(store: &mut Store, rules: Value, words: OneOrMore<Vec<u8>>) -> Result<Encoded> {
    let command = find_command(store.view().commands().unwrap_or_default(), &words.0)?;
    within(rules, || command.apply(store, words.0))
}

/// HOUSEKEEPING-RULES_RO rules command [arg ...] -- the same for a script that only reads.
#[command(read, name = "HOUSEKEEPING-RULES_RO")]
fn within_rules_ro(store: &View, rules: Value, words: OneOrMore<Vec<u8>>) -> Result<Encoded> {
    let command = find_command(store.commands().unwrap_or_default(), &words.0)?;
    within(rules, || command.query(store, words.0))
}

fn within(rules: Value, run: impl FnOnce() -> Result<Vec<u8>>) -> Result<Encoded> {
    if RULES.with_borrow(Option::is_some) {
        return Err(Error::constant("NOPERM a command cannot replace its rules"));
    }
    let _reset = Reset;
    RULES.set(Some(rules));
    run().map(Encoded)
}

/// Why the node of the client refuses writes. It is part of the log entry, so all nodes agree.
pub(super) enum Refusal {
    /// `!@noreplicas`
    NoReplicas,
    /// `!@oom=DEL,LPOP`, with the names of the writes that add no data.
    Oom(Vec<u8>),
}

impl Refusal {
    /// Returns that of the current rules.
    #[inline]
    pub(super) fn current() -> Option<Refusal> {
        RULES.with_borrow(|rules| match rules.as_ref()?.rsplit(|byte| *byte == b' ').next()? {
            b"!@noreplicas" => Some(Refusal::NoReplicas),
            last => last.strip_prefix(b"!@oom=").map(|allowed| Refusal::Oom(allowed.to_vec())),
        })
    }

    pub(super) fn spares(&self, command: &Command) -> bool {
        let Refusal::Oom(allowed) = self else { return false };
        allowed.split(|byte| *byte == b',').any(|name| name == command.name.as_bytes())
    }

    pub(super) fn error(&self) -> Error {
        Error::constant(match self {
            Refusal::NoReplicas => {
                "NOREPLICAS Not enough good replicas to write. Start the nodes that are down, or lower \
                 min-replicas-to-write with CONFIG SET."
            }
            Refusal::Oom(_) => {
                "OOM command not allowed when used memory > 'maxmemory'. Delete data, or raise maxmemory with \
                 CONFIG SET."
            }
        })
    }
}

/// Fails if the current rules do not allow a command of the engine.
#[inline]
pub(super) fn check(command: &Command) -> Result<()> {
    check_name(command.name.as_bytes(), if command.writes() { "@write" } else { "@read" })
}

/// Fails if the current rules do not allow the command with this name and category.
#[inline]
pub(super) fn check_name(name: &[u8], category: &str) -> Result<()> {
    RULES.with_borrow(|rules| rules.as_ref().map_or(Ok(()), |rules| decide(rules, name, category)))
}

#[inline(never)]
fn decide(rules: &[u8], name: &[u8], category: &str) -> Result<()> {
    let first_word = name.split(|byte| *byte == b'|').next().unwrap_or(name);
    let all = if category == CONNECTION { category } else { "@all" };
    let subjects = [name, first_word, category.as_bytes(), all.as_bytes()];
    let mut rules = rules.rsplit(|byte| *byte == b' ').filter_map(<[u8]>::split_first);
    let last = rules.find(|(_, subject)| subjects.iter().any(|known| known.eq_ignore_ascii_case(subject)));
    if last.map_or(category == CONNECTION, |(sign, _)| *sign == b'+') {
        return Ok(());
    }
    let name = String::from_utf8_lossy(name).to_ascii_lowercase();
    Err(format!("NOPERM This user has no permissions to run the '{name}' command").into())
}
