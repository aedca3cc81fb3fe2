//! Scripts whose bytecode has been decoded, and the cache that keeps them between calls.
//!
//! Decoding costs more than running a typical script of a job queue. Its result is immutable:
//! strings and the prototypes of functions. Every call builds a new interpreter around them, so a
//! script sees nothing of earlier calls, not even in the addresses of its values or in the
//! collector's counts.
//!
//! The cache finds a script by the SHA-256 of its bytecode, so it is never outdated. It changes
//! only the fuel of an entry: a fresh instance pays for decoding each cached script once more.
//! [`BYTECODE_BYTES_MAX`] keeps that far below the fuel that the host withholds from a used one.

use std::cell::RefCell;

use rilua::vm::callinfo::{CallInfo, LUA_MULTRET};
use rilua::vm::gc::Color;
use rilua::vm::gc::arena::{Arena, GcRef};
use rilua::vm::gc::collector::GcState;
use rilua::vm::metatable::TM_N;
use rilua::vm::proto::ProtoRef;
use rilua::vm::state::{Gc, HookState, LUA_MINSTACK};
use rilua::vm::string::{LuaString, StringTable};
use sha2::{Digest as _, Sha256};

use super::api::{Lua, Table, Val};
use super::{CHUNK_NAME, bytecode};

/// The cache holds at most this many scripts, with this many bytes of bytecode in all.
const SCRIPTS_MAX: usize = 64;
const BYTECODE_BYTES_MAX: usize = 256 << 10;

/// A script leaves the cache if a call ends with more strings of its own, because the room for them
/// would stay allocated.
const CALL_STRINGS_MAX: u32 = 1024;

/// The stack of a new interpreter has this many values.
const STACK_VALUES: usize = 128;

/// The SHA-256 of bytecode.
pub(in crate::scripts) type Digest = [u8; 32];

/// Returns the digest of bytecode, unless it is too large for the cache.
pub(in crate::scripts) fn digest(bytecode: &[u8]) -> Option<Digest> {
    (bytecode.len() <= BYTECODE_BYTES_MAX / 2).then(|| Sha256::digest(bytecode).into())
}

thread_local! {
    /// The script that has run last is at the end.
    static CACHE: RefCell<Vec<Loaded>> = const { RefCell::new(Vec::new()) };
}

/// A decoded script.
pub(super) struct Loaded {
    /// `None` if the script is not for the cache.
    digest: Option<Digest>,
    bytecode_bytes: usize,
    pub(super) main: ProtoRef,
    /// The constants and the names of metamethods. The interpreter has them during a call.
    strings: Option<(StringTable, Arena<LuaString>)>,
    string_count: u32,
    metamethod_names: [Option<GcRef<LuaString>>; TM_N],
    /// What the collector has counted for the strings, in bytes.
    allocated_bytes: usize,
}

impl Loaded {
    pub(super) fn decode(bytecode: &[u8], digest: Option<Digest>) -> Loaded {
        let mut gc = Gc::default();
        let main = bytecode::decode(&mut gc, bytecode, CHUNK_NAME);
        Loaded {
            digest,
            bytecode_bytes: bytecode.len(),
            main,
            string_count: gc.string_arena.len(),
            metamethod_names: gc.tm_names,
            allocated_bytes: gc.total_alloc(),
            strings: Some((gc.strings, gc.string_arena)),
        }
    }

    /// Takes a script out of the cache.
    pub(super) fn take(digest: Digest) -> Option<Loaded> {
        CACHE.with_borrow_mut(|cache| Some(cache.remove(cache.iter().rposition(|it| it.digest == Some(digest))?)))
    }

    /// Creates an interpreter that has nothing but the script's strings.
    pub(super) fn start(&mut self) -> Lua {
        let (strings, string_arena) = self.strings.take().expect("a script has one interpreter at a time");
        let mut gc = Gc {
            strings,
            string_arena,
            tables: Arena::new(),
            closures: Arena::new(),
            upvalues: Arena::new(),
            userdata: Arena::new(),
            threads: Arena::new(),
            current_white: Color::White0,
            type_metatables: Default::default(),
            tm_names: self.metamethod_names,
            gc_state: GcState { total_bytes: self.allocated_bytes, ..GcState::new() },
        };
        let mut call_stack = Vec::with_capacity(8);
        call_stack.push(CallInfo::new(0, 1, 1 + LUA_MINSTACK, LUA_MULTRET));
        Lua {
            stack: vec![Val::Nil; STACK_VALUES],
            base: 1,
            top: 1,
            call_stack,
            ci: 0,
            n_ccalls: 0,
            call_depth: 0,
            ci_overflow: false,
            global: gc.alloc_table(Table::new()),
            registry: gc.alloc_table(Table::with_sizes(4, 0)),
            open_upvalues: Vec::new(),
            gc,
            error_object: None,
            rng_state: 1,
            current_thread: None,
            hook: HookState::new(),
            yielded_in_hook: false,
            saved_threads: Vec::new(),
        }
    }

    /// Takes the strings back from an interpreter that has never collected garbage, and puts the
    /// script into the cache.
    pub(super) fn keep(mut self, lua: Lua) {
        let Gc { mut strings, mut string_arena, .. } = lua.gc;
        if self.digest.is_none() || string_arena.len() - self.string_count > CALL_STRINGS_MAX {
            return;
        }
        let mut added = Vec::with_capacity((string_arena.len() - self.string_count) as usize);
        added.extend(string_arena.iter().skip(self.string_count as usize).map(|(string, ..)| string));
        // The arena reuses the place that was freed last, so the next call gets ascending ones.
        for string in added.into_iter().rev() {
            strings.remove(string, &string_arena);
            string_arena.free(string);
        }
        assert_eq!(strings.count(), self.string_count as usize, "a cached script has only its own strings");
        self.strings = Some((strings, string_arena));
        CACHE.with_borrow_mut(|cache| {
            cache.push(self);
            let mut bytes: usize = cache.iter().map(|script| script.bytecode_bytes).sum();
            while cache.len() > SCRIPTS_MAX || bytes > BYTECODE_BYTES_MAX {
                bytes -= cache.remove(0).bytecode_bytes;
            }
        });
    }
}
