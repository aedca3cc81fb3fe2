//! The stored scripts, which all databases share.
//!
//! | table    | key                         | value                                          |
//! |----------|-----------------------------|------------------------------------------------|
//! | programs | SHA-1 in hexadecimal        | origin, access, version of bytecode, bytecode  |
//! | sources  | SHA-1 in hexadecimal        | the source                                     |
//! | ring     | position, 2 bytes           | the SHA-1 of a script that EVAL has stored     |
//! | ring     | empty                       | the next position                              |
//!
//! A call reads only the program. The source is compiled again if the bytecode has another version.
//! Version 0 means that the bytecode was too large for a record. Positions are big-endian.

use outboard_sdk::{ReadAccess, Result, Store, View};

use super::shebang::{self, Access};
use super::{Sha, lua};
use crate::codec::Reader;
use crate::keyspace::FIRST_SHARED_TABLE;

const PROGRAMS: u32 = FIRST_SHARED_TABLE;
const SOURCES: u32 = FIRST_SHARED_TABLE + 1;
const RING: u32 = FIRST_SHARED_TABLE + 2;
pub(crate) const TABLES: [u32; 3] = [PROGRAMS, SOURCES, RING];

/// How many scripts from EVAL are kept. A further one replaces the oldest.
const EVAL_SCRIPTS_MAX: u16 = 10_000;

const HEADER_BYTES: usize = 3;
const PROGRAM_BYTES_MAX: usize = 1 << 20;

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
    pub(super) sha: Sha,
    pub(super) access: Access,
    program: Vec<u8>,
    /// Whether the table holds bytecode of another version.
    is_outdated: bool,
}

impl Script {
    pub(super) fn compile(sha: Sha, source: &[u8], origin: Origin) -> Result<Script> {
        let (access, code) = shebang::split(source)?;
        let program = [&[origin as u8, access as u8, lua::BYTECODE_VERSION], &lua::compile(code)?[..]].concat();
        Ok(Script { sha, access, program, is_outdated: false })
    }

    pub(super) fn bytecode(&self) -> &[u8] {
        &self.program[HEADER_BYTES..]
    }

    fn put(&self, store: &mut Store) {
        match self.program[..] {
            [origin, access, ..] if self.program.len() > PROGRAM_BYTES_MAX => {
                store.put(PROGRAMS, &self.sha.0, &[origin, access, 0]);
            }
            _ => store.put(PROGRAMS, &self.sha.0, &self.program),
        }
    }
}

/// How a script was stored, or `None` if it is unknown.
pub(super) fn origin(store: &View, sha: Sha) -> Option<Origin> {
    store.get(PROGRAMS, &sha.0).map(|program| Origin::of(&program))
}

pub(super) fn find(store: &View, sha: Sha) -> Result<Option<Script>> {
    let Some(program) = store.get(PROGRAMS, &sha.0) else { return Ok(None) };
    let [_, access, version] = Reader(&program).array();
    if version == lua::BYTECODE_VERSION {
        let access = [Access::Undeclared, Access::Writes, Access::NoWrites][usize::from(access)];
        return Ok(Some(Script { sha, access, program, is_outdated: false }));
    }
    let source = store.get(SOURCES, &sha.0).expect("every program has a source");
    Ok(Some(Script { is_outdated: version != 0, ..Script::compile(sha, &source, Origin::of(&program))? }))
}

/// Finds a script, and replaces bytecode of another version.
pub(super) fn find_and_update(store: &mut Store, sha: Sha) -> Result<Option<Script>> {
    let found = find(&store.view(), sha)?;
    if let Some(script) = found.as_ref().filter(|script| script.is_outdated) {
        script.put(store);
    }
    Ok(found)
}

/// Compiles and stores a script. One from EVAL must be new.
pub(super) fn add(store: &mut Store, sha: Sha, source: &[u8], origin: Origin) -> Result<Script> {
    let script = Script::compile(sha, source, origin)?;
    if origin == Origin::Eval {
        replace_oldest(store, sha);
    }
    script.put(store);
    store.put(SOURCES, &sha.0, source);
    Ok(script)
}

fn replace_oldest(store: &mut Store, sha: Sha) {
    let position: [u8; 2] = store.get(RING, b"").map_or([0; 2], |next| Reader(&next).array());
    if let Some(oldest) = store.get(RING, &position).map(|oldest| Sha(Reader(&oldest).array()))
        && origin(&store.view(), oldest) == Some(Origin::Eval)
    {
        store.remove(PROGRAMS, &oldest.0);
        store.remove(SOURCES, &oldest.0);
    }
    store.put(RING, &position, &sha.0);
    store.put(RING, b"", &((u16::from_be_bytes(position) + 1) % EVAL_SCRIPTS_MAX).to_be_bytes());
}

pub(super) fn clear(store: &mut Store) {
    for table in [PROGRAMS, SOURCES, RING] {
        store.clear(table);
    }
}
