//! The stored scripts, which all databases share.
//!
//! | table    | key                         | value                                          |
//! |----------|-----------------------------|------------------------------------------------|
//! | programs | SHA-1 in hexadecimal        | origin, access, version of bytecode, stamp     |
//! | programs | the same, and a zero byte   | the bytecode                                   |
//! | sources  | SHA-1 in hexadecimal        | the source                                     |
//! | ring     | position, 2 bytes           | the SHA-1 of a script that EVAL has stored     |
//! | ring     | empty                       | the next position                              |
//! | ring     | `clock`                     | the last reading of TIME (`clock.rs`)          |
//!
//! These are the tables 64, 65 and 66. Origin, access and version have one byte each. Positions are
//! big-endian.
//!
//! A call reads the bytecode only if no script with its [`Stamp`] is loaded. The source is compiled
//! again if the bytecode has another version or comes from another compiler, and a write stores the
//! result. Version 0 means that the bytecode was too large for a record.

use outboard_sdk::{ReadAccess, Result, Store, View};

use super::caller::Caller;
use super::lua::{self, Bytecode, Ending, Stamp};
use super::shebang::{self, Access, Flags};
use super::{Inputs, Sha};
use crate::keyspace::FIRST_SHARED_TABLE;
use outboard_lua::codec::Reader;

const PROGRAMS: u32 = FIRST_SHARED_TABLE;
const SOURCES: u32 = FIRST_SHARED_TABLE + 1;
pub(super) const RING: u32 = FIRST_SHARED_TABLE + 2;
pub(crate) const TABLES: [u32; 3] = [PROGRAMS, SOURCES, RING];

/// The key in [`RING`] that belongs to no script. Earlier engines ignore it.
pub(super) const CLOCK_KEY: &[u8] = b"clock";

/// How many scripts from EVAL are kept. A further one replaces the oldest.
const EVAL_SCRIPTS_MAX: u16 = 10_000;

/// One call of [`count`] counts this many scripts.
const COUNTED_AT_ONCE: u64 = 500;

/// The longest value of a record, and so the longest source and stored bytecode.
const RECORD_BYTES_MAX: usize = 1 << 20;

/// The version of a script whose bytecode is not stored.
const TOO_LARGE: u8 = 0;

/// The command that has stored a script. The numbers are stored.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) enum Origin {
    Eval = 0,
    /// SCRIPT LOAD, whose scripts are never replaced.
    Load = 1,
}

impl Origin {
    fn of(program: &[u8]) -> Origin {
        if program[0] == Origin::Load as u8 { Origin::Load } else { Origin::Eval }
    }
}

/// A script that is ready to run.
pub(super) struct Script {
    sha: Sha,
    pub(super) access: Access,
    code: Code,
}

enum Code {
    Compiled(Vec<u8>),
    Stored(Stamp),
}

impl Script {
    pub(super) fn compile(sha: Sha, source: &[u8]) -> Result<Script> {
        if source.len() > RECORD_BYTES_MAX {
            let problem = format!("the script has {} bytes, and the limit is {RECORD_BYTES_MAX}", source.len());
            return Err(format!("ERR {problem}; pass its data in ARGV").into());
        }
        let (flags, code) = shebang::split(source)?;
        let access = flags.map_or(Access::Undeclared, Flags::access);
        Ok(Script { sha, access, code: Code::Compiled(lua::compile(code)?) })
    }

    /// Whether a stored script has the flag `allow-oom`, which only its source tells.
    pub(super) fn allows_oom(&self, store: &View) -> bool {
        let source = store.get(SOURCES, &self.sha.0).expect("every program has a source");
        shebang::split(&source).is_ok_and(|(flags, _)| flags.is_some_and(Flags::allow_oom))
    }

    pub(super) fn run(&self, store: &View, inputs: Inputs, caller: Caller) -> Result<Ending> {
        let read = || store.get(PROGRAMS, &bytecode_key(self.sha)).expect("a program of this version has bytecode");
        let bytecode = match &self.code {
            Code::Compiled(bytecode) => Bytecode::Given(bytecode),
            Code::Stored(stamp) => Bytecode::Stored(*stamp, &read),
        };
        lua::run(self.sha, bytecode, inputs, caller)
    }

    fn put(&self, store: &mut Store, origin: Origin) {
        let Code::Compiled(bytecode) = &self.code else { return };
        let mut program = vec![origin as u8, self.access as u8, TOO_LARGE];
        if bytecode.len() <= RECORD_BYTES_MAX {
            program[2] = lua::BYTECODE_VERSION;
            program.extend(Stamp::of(bytecode).encode());
            store.put(PROGRAMS, &bytecode_key(self.sha), bytecode);
        }
        store.put(PROGRAMS, &self.sha.0, &program);
    }
}

fn bytecode_key(sha: Sha) -> Vec<u8> {
    [&sha.0[..], &[0]].concat()
}

/// How a script was stored, or `None` if it is unknown.
pub(super) fn origin(store: &View, sha: Sha) -> Option<Origin> {
    store.get(PROGRAMS, &sha.0).map(|program| Origin::of(&program))
}

pub(super) fn find(store: &View, sha: Sha) -> Result<Option<Script>> {
    store.get(PROGRAMS, &sha.0).map(|program| script(store, sha, &program)).transpose()
}

/// Finds a script, and replaces bytecode of another version or compiler.
pub(super) fn find_and_update(store: &mut Store, sha: Sha) -> Result<Option<Script>> {
    let Some(program) = store.get(PROGRAMS, &sha.0) else { return Ok(None) };
    let script = script(&store.view(), sha, &program)?;
    if let Code::Compiled(bytecode) = &script.code
        && (program[2] != TOO_LARGE || bytecode.len() <= RECORD_BYTES_MAX)
    {
        script.put(store, Origin::of(&program));
    }
    Ok(Some(script))
}

fn script(store: &View, sha: Sha, program: &[u8]) -> Result<Script> {
    let [_, access, version, stamp @ ..] = program else { unreachable!("a program begins with three bytes") };
    let Some(stamp) = Stamp::decode(*version, stamp) else {
        return Script::compile(sha, &store.get(SOURCES, &sha.0).expect("every program has a source"));
    };
    let access = [Access::Undeclared, Access::Writes, Access::NoWrites][usize::from(*access)];
    Ok(Script { sha, access, code: Code::Stored(stamp) })
}

/// Compiles and stores a script. One from EVAL must be new.
pub(super) fn add(store: &mut Store, sha: Sha, source: &[u8], origin: Origin) -> Result<Script> {
    let script = Script::compile(sha, source)?;
    if origin == Origin::Eval {
        replace_oldest(store, sha);
    }
    script.put(store, origin);
    store.put(SOURCES, &sha.0, source);
    Ok(script)
}

fn replace_oldest(store: &mut Store, sha: Sha) {
    let position: [u8; 2] = store.get(RING, b"").map_or([0; 2], |next| Reader(&next).array());
    if let Some(oldest) = store.get(RING, &position).map(|oldest| Sha(Reader(&oldest).array()))
        && origin(&store.view(), oldest) == Some(Origin::Eval)
    {
        store.remove(PROGRAMS, &oldest.0);
        store.delete(PROGRAMS, &bytecode_key(oldest));
        store.remove(SOURCES, &oldest.0);
    }
    store.put(RING, &position, &sha.0);
    store.put(RING, b"", &((u16::from_be_bytes(position) + 1) % EVAL_SCRIPTS_MAX).to_be_bytes());
}

/// Counts some scripts from a key on, without reading their bytecode. Returns where to continue.
pub(super) fn count(store: &View, mut next: Vec<u8>) -> (u64, Option<Vec<u8>>) {
    for count in 0..COUNTED_AT_ONCE {
        let Some((sha, _)) = store.scan(PROGRAMS, &next, None, 1).pop() else { return (count, None) };
        next = [&sha[..], &[1]].concat();
    }
    (COUNTED_AT_ONCE, Some(next))
}

pub(super) fn clear(store: &mut Store) {
    let clock = store.get(RING, CLOCK_KEY);
    for table in [PROGRAMS, SOURCES, RING] {
        store.clear(table);
    }
    if let Some(clock) = clock {
        store.put(RING, CLOCK_KEY, &clock);
    }
}
