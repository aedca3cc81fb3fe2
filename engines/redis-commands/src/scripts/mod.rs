//! Lua scripts and functions.
//!
//! Every call gets a new interpreter. Only a script's decoded bytecode stays in memory, which is
//! immutable, so a script can't behave differently on two nodes.
//!
//! - `catalog` stores the scripts.
//! - `libraries` has the commands of functions, and stores them.
//! - `caller` runs the commands that a script calls. `clock` answers TIME.
//! - `reads` reports the keys that it reads, for a client with a cache.
//! - `refusal` keeps a script from writing while its node refuses writes.
//! - `lua` connects the interpreter to all this.

mod caller;
mod catalog;
mod clock;
pub(crate) mod libraries;
mod lua;
mod pops;
mod reads;
pub(crate) mod refusal;
mod shebang;

use outboard_sdk::reply::{Encoded, KeptError, encode};
use outboard_sdk::{Command, Error, OneOrMore, ReadAccess, Result, SimpleString, Store, Value, View};
use outboard_sdk::{command, commands, hook};

use crate::numbers::integer;
use caller::Caller;
pub(crate) use catalog::TABLES;
use catalog::{Origin, Script};
use lua::Ending;
use shebang::Access;

pub(crate) const COMMANDS: &[Command] = commands![
    evalsha,
    eval,
    evalsha_ro,
    eval_ro,
    script_load,
    script_exists,
    script_flush,
    script_kill,
    script_debug,
    script_help,
    housekeeping_scripts,
];

const NO_SCRIPT: Error = Error::constant("NOSCRIPT No matching script. Please use EVAL.");
const NOT_BUSY: Error = Error::constant("NOTBUSY No scripts in execution right now.");
const WRITES_IN_READ: Error = Error::constant("ERR Can not execute a script with write flag using *_ro command.");

/// The SHA-1 of a script's source, in lowercase hexadecimal digits.
#[derive(Copy, Clone)]
struct Sha([u8; 40]);

impl Sha {
    fn of(source: &[u8]) -> Sha {
        let digest = sha1_smol::Sha1::from(source).digest().bytes();
        let digit = |at: usize| digest[at / 2] >> if at.is_multiple_of(2) { 4 } else { 0 } & 15;
        Sha(std::array::from_fn(|at| b"0123456789abcdef"[usize::from(digit(at))]))
    }

    fn parse(text: &[u8]) -> Result<Sha> {
        let mut digits: [u8; 40] = text.try_into().map_err(|_| NO_SCRIPT)?;
        digits.make_ascii_lowercase();
        Ok(Sha(digits))
    }
}

/// The words after `numkeys`. They become the strings of a script without a copy.
struct Inputs {
    /// The keys, and then the arguments.
    words: Vec<Value>,
    key_count: usize,
}

impl Inputs {
    fn new(key_count: &[u8], words: Vec<Value>) -> Result<Inputs> {
        Inputs::counted(integer(key_count)?, words)
    }

    fn counted(key_count: i64, words: Vec<Value>) -> Result<Inputs> {
        match key_count {
            ..0 => Err("ERR Number of keys can't be negative".into()),
            count if count > words.len() as i64 => {
                Err("ERR Number of keys can't be greater than number of args".into())
            }
            count => Ok(Inputs { words, key_count: count as usize }),
        }
    }
}

/// EVAL script numkeys [key ...] [arg ...] -- runs a Lua script as one transaction, and stores it
/// for EVALSHA.
#[command(write)]
fn eval(store: &mut Store, source: Value, key_count: Value, words: Vec<Value>) -> Result<Encoded> {
    reads::reported(source, |source| {
        let inputs = Inputs::new(&key_count, words)?;
        let sha = Sha::of(&source);
        if let Some(script) = catalog::find_and_update(store, sha)? {
            return reply(store, run(store, &script, inputs)?);
        }
        let script = catalog::add(store, sha, &source, Origin::Eval)?;
        match run(store, &script, inputs)? {
            // The script itself is the only write, and clients expect EVALSHA to know it from now on.
            Ending::Failed { error, has_written: false } => Ok(Encoded(encode(&KeptError(error)))),
            ending @ (Ending::Failed { .. } | Ending::Returned(_)) => reply(store, ending),
        }
    })
}

/// EVALSHA sha1 numkeys [key ...] [arg ...] -- runs a stored script as one transaction.
#[command(write)]
fn evalsha(store: &mut Store, sha: Value, key_count: Value, words: Vec<Value>) -> Result<Encoded> {
    reads::reported(sha, |sha| {
        let sha = Sha::parse(&sha)?;
        let inputs = Inputs::new(&key_count, words)?;
        let script = catalog::find_and_update(store, sha)?.ok_or(NO_SCRIPT)?;
        reply(store, run(store, &script, inputs)?)
    })
}

/// EVAL_RO script numkeys [key ...] [arg ...] -- runs a Lua script that only reads. It does not
/// store the script.
#[command(read)]
fn eval_ro(store: &View, source: Value, key_count: Value, words: Vec<Value>) -> Result<Encoded> {
    reads::reported(source, |source| {
        let inputs = Inputs::new(&key_count, words)?;
        let sha = Sha::of(&source);
        let script = match catalog::find(store, sha)? {
            Some(script) => script,
            None => Script::compile(sha, &source)?,
        };
        query(store, &script, inputs)
    })
}

/// EVALSHA_RO sha1 numkeys [key ...] [arg ...] -- runs a stored script that only reads.
#[command(read)]
fn evalsha_ro(store: &View, sha: Value, key_count: Value, words: Vec<Value>) -> Result<Encoded> {
    reads::reported(sha, |sha| {
        let sha = Sha::parse(&sha)?;
        let inputs = Inputs::new(&key_count, words)?;
        query(store, &catalog::find(store, sha)?.ok_or(NO_SCRIPT)?, inputs)
    })
}

fn run(store: &Store, script: &Script, inputs: Inputs) -> Result<Ending> {
    let view = store.view();
    script.run(&view, inputs, Caller::writing(&view, script.access, &|| script.allows_oom(&view))?)
}

fn reply(store: &Store, ending: Ending) -> Result<Encoded> {
    match ending {
        Ending::Returned(reply) => Ok(Encoded(reply)),
        Ending::Failed { error, .. } if store.context().keeps_going => Ok(Encoded(encode(&KeptError(error)))),
        Ending::Failed { error, .. } => Err(error),
    }
}

fn query(store: &View, script: &Script, inputs: Inputs) -> Result<Encoded> {
    if script.access == Access::Writes {
        return Err(WRITES_IN_READ);
    }
    reply_of_read(script.run(store, inputs, Caller::reading(store)?)?)
}

fn reply_of_read(ending: Ending) -> Result<Encoded> {
    match ending {
        Ending::Returned(reply) => Ok(Encoded(reply)),
        Ending::Failed { error, .. } => Err(error),
    }
}

/// SCRIPT LOAD script -- stores a script until SCRIPT FLUSH, and returns its SHA-1.
#[command(write, name = "SCRIPT|LOAD")]
fn script_load(store: &mut Store, source: Value) -> Result<Vec<u8>> {
    let sha = Sha::of(&source);
    if catalog::origin(&store.view(), sha) == Some(Origin::Load) {
        catalog::find_and_update(store, sha)?;
    } else {
        catalog::add(store, sha, &source, Origin::Load)?;
    }
    Ok(sha.0.to_vec())
}

/// SCRIPT EXISTS sha1 [sha1 ...] -- 1 for each script that is stored, 0 for the others.
#[command(read, name = "SCRIPT|EXISTS")]
fn script_exists(store: &View, shas: OneOrMore<Value>) -> Result<Vec<i64>> {
    let exists = |sha: &Value| Sha::parse(sha).is_ok_and(|sha| catalog::origin(store, sha).is_some());
    Ok(shas.iter().map(|sha| i64::from(exists(sha))).collect())
}

/// SCRIPT FLUSH [ASYNC | SYNC] -- removes all scripts.
#[command(write, frees, name = "SCRIPT|FLUSH")]
fn script_flush(store: &mut Store, options: Vec<Value>) -> Result<()> {
    crate::limits::refuse("SCRIPT|FLUSH")?;
    match &options[..] {
        [] => {}
        [mode] if mode.eq_ignore_ascii_case(b"ASYNC") || mode.eq_ignore_ascii_case(b"SYNC") => {}
        _ => return Err("ERR SCRIPT FLUSH only support SYNC|ASYNC option".into()),
    }
    catalog::clear(store);
    Ok(())
}

/// SCRIPT KILL -- always replies NOTBUSY, because a script that runs too long fails by itself.
#[command(read, name = "SCRIPT|KILL")]
fn script_kill(_store: &View) -> Result<()> {
    Err(NOT_BUSY)
}

/// SCRIPT DEBUG NO -- does nothing. There is no debugger for scripts.
#[command(read, name = "SCRIPT|DEBUG")]
fn script_debug(_store: &View, mode: Value) -> Result<()> {
    match &mode.to_ascii_uppercase()[..] {
        b"NO" => Ok(()),
        b"YES" | b"SYNC" => Err("ERR Outboard has no debugger for scripts; use redis.log".into()),
        _ => Err("ERR Use SCRIPT DEBUG YES/SYNC/NO".into()),
    }
}

/// SCRIPT HELP -- lists the subcommands of SCRIPT.
#[command(read, name = "SCRIPT|HELP")]
fn script_help(_store: &View) -> Result<Vec<SimpleString>> {
    Ok(help("SCRIPT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:", COMMANDS))
}

/// Counts some stored scripts; returns their number and the next
/// cursor, or nil. INFO runs it.
#[hook(count_scripts)]
fn housekeeping_scripts(store: &View, cursor: Option<Value>) -> Result<(u64, Option<Vec<u8>>)> {
    Ok(catalog::count(store, cursor.map(|cursor| cursor.0).unwrap_or_default()))
}

/// Describes the subcommands among some commands.
fn help(title: &'static str, commands: &[Command]) -> Vec<SimpleString> {
    let subcommands = commands.iter().filter(|command| command.name.contains('|'));
    [title].into_iter().chain(subcommands.map(|command| command.summary)).map(SimpleString).collect()
}
