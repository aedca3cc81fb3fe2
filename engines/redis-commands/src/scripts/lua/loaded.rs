//! Scripts whose bytecode has been decoded, and the cache that keeps them between calls.
//!
//! Decoding costs more than running a typical script of a job queue. Its result is immutable:
//! strings and the prototypes of functions. Every call builds a new interpreter around them, so a
//! script sees nothing of earlier calls, not even in the addresses of its values or in the
//! collector's counts.
//!
//! The cache finds a script by the SHA-256 of its bytecode, so it is never outdated. It changes
//! only the fuel of an entry: a fresh instance pays once more for decoding each cached script, and
//! for hashing its constants. [`BYTECODE_BYTES_MAX`] keeps that far below the fuel that the host
//! withholds from a used one.

use std::cell::RefCell;
use std::rc::Rc;

use sha2::{Digest as _, Sha256};

use super::CHUNK_NAME;
use super::bytecode::{self, Constants};
use super::machine::{Prototype, Strings};

/// The cache holds at most this many scripts, with this many bytes of bytecode in all.
const SCRIPTS_MAX: usize = 64;
const BYTECODE_BYTES_MAX: usize = 256 << 10;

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
    pub(super) main: Rc<Prototype>,
    /// The constants. The interpreter has them during a call.
    strings: Option<Strings>,
}

impl Loaded {
    pub(super) fn decode(bytecode: &[u8], digest: Option<Digest>) -> Loaded {
        let mut strings = Strings::new();
        let main = bytecode::decode(&mut strings, bytecode, CHUNK_NAME, Constants::Fixed);
        strings.fix();
        Loaded { digest, bytecode_bytes: bytecode.len(), main, strings: Some(strings) }
    }

    /// Takes a script out of the cache.
    pub(super) fn take(digest: Digest) -> Option<Loaded> {
        CACHE.with_borrow_mut(|cache| Some(cache.remove(cache.iter().rposition(|it| it.digest == Some(digest))?)))
    }

    /// Hands the script's strings to an interpreter.
    pub(super) fn lend_strings(&mut self) -> Strings {
        self.strings.take().expect("a script has one interpreter at a time")
    }

    /// Takes the strings back, and puts the script into the cache.
    pub(super) fn keep(mut self, mut strings: Strings) {
        if self.digest.is_none() {
            return;
        }
        strings.reset();
        self.strings = Some(strings);
        CACHE.with_borrow_mut(|cache| {
            cache.push(self);
            let mut bytes: usize = cache.iter().map(|script| script.bytecode_bytes).sum();
            while cache.len() > SCRIPTS_MAX || bytes > BYTECODE_BYTES_MAX {
                bytes -= cache.remove(0).bytecode_bytes;
            }
        });
    }
}
