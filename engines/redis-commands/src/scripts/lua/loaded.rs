//! Scripts and programs of libraries that are decoded, and the cache that keeps them between calls.
//!
//! Decoding costs more than running a typical script of a job queue. Its result is immutable:
//! strings, the prototypes of functions, and an image. Every call builds a new interpreter around
//! them, so a script sees nothing of earlier calls, not even in the addresses of its values or in
//! the collector's counts.
//!
//! The cache finds a script by the digest of its bytecode, so it is never outdated. It changes
//! only the fuel of an entry: a fresh instance pays once more for decoding each cached script, and
//! for hashing its constants. [`BYTECODE_BYTES_MAX`] keeps that far below the fuel that the host
//! withholds from a used one.
//!
//! No script evicts one that has run in the same entry. So the second run of an entry decodes no more
//! than any used instance does, which the host relies on to find overruns.

use std::cell::RefCell;
use std::rc::Rc;

use outboard_lua::bytecode::{self, Constants};
use outboard_lua::{Image, Prototype, Strings};
use outboard_sdk::Moment;

use super::stamp::{CACHED_BYTES_MAX, Digest, Stamp};
use super::{Bytecode, CHUNK_NAME, LIBRARY_CHUNK_NAME};
use outboard_lua::codec::Reader;

/// The cache holds at most this many scripts, with this many bytes of bytecode in all.
const SCRIPTS_MAX: usize = 64;
const BYTECODE_BYTES_MAX: usize = 2 * CACHED_BYTES_MAX;

/// What stored bytes are. The same bytes could be valid as both.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) enum Form {
    Script,
    /// A program of a library.
    Program,
}

/// What a call begins with.
pub(super) enum Start {
    Main(Rc<Prototype>),
    Image(Image),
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
    /// The index and the time of the entry in which it has run last.
    ran_at: (u64, u64),
    form: Form,
    pub(super) start: Start,
    /// The constants. The interpreter has them during a call.
    strings: Option<Strings>,
}

impl Loaded {
    /// Takes a script out of the cache, or decodes it.
    pub(super) fn get(code: Bytecode, form: Form) -> Loaded {
        match code {
            Bytecode::Given(bytecode) => Loaded::decode(bytecode, form, None),
            Bytecode::Stored(Stamp(digest), read) => {
                let cached = digest.and_then(|digest| Loaded::take(digest, form));
                cached.unwrap_or_else(|| Loaded::decode(&read(), form, digest))
            }
        }
    }

    fn decode(bytes: &[u8], form: Form, digest: Option<Digest>) -> Loaded {
        let mut strings = Strings::new();
        let start = match form {
            Form::Script => Start::Main(bytecode::decode(&mut strings, bytes, CHUNK_NAME, Constants::Fixed)),
            Form::Program => {
                let mut reader = Reader(bytes);
                let functions =
                    bytecode::decode_all(&mut strings, reader.bytes(), LIBRARY_CHUNK_NAME, Constants::Fixed);
                Start::Image(Image::decode(reader.0, &mut strings, functions))
            }
        };
        strings.fix();
        Loaded { digest, bytecode_bytes: bytes.len(), ran_at: (0, 0), form, start, strings: Some(strings) }
    }

    fn take(digest: Digest, form: Form) -> Option<Loaded> {
        let is_it = |loaded: &Loaded| loaded.digest == Some(digest) && loaded.form == form;
        CACHE.with_borrow_mut(|cache| Some(cache.remove(cache.iter().rposition(is_it)?)))
    }

    /// Hands the script's strings to an interpreter.
    pub(super) fn lend_strings(&mut self) -> Strings {
        self.strings.take().expect("a script has one interpreter at a time")
    }

    /// Takes the strings back, and puts the script into the cache.
    pub(super) fn keep(mut self, mut strings: Strings, moment: Moment) {
        if self.digest.is_none() {
            return;
        }
        strings.reset();
        self.strings = Some(strings);
        let now = (moment.index, moment.time_ms);
        self.ran_at = now;
        CACHE.with_borrow_mut(|cache| {
            cache.push(self);
            let mut bytes: usize = cache.iter().map(|script| script.bytecode_bytes).sum();
            while cache.len() > SCRIPTS_MAX || bytes > BYTECODE_BYTES_MAX {
                let evicted = if cache[0].ran_at == now { cache.len() - 1 } else { 0 };
                bytes -= cache.remove(evicted).bytecode_bytes;
            }
        });
    }
}
