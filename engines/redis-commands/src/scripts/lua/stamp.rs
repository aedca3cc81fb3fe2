//! What a record says about its bytecode: the format, the compiler, and a digest for the cache.
//!
//! Engines before 0.3.0 write the same format, but their compiler has faults, so their bytecode
//! never runs here. They store its SHA-256 where this engine stores a stamp, and they take any 32
//! bytes there for a digest. So after a rollback they run the correct bytecode of this engine, and
//! whatever they compile lacks the mark of this compiler.

use sha2::{Digest as _, Sha256};

/// Changes with the format of bytecode, of images, and of their records. It is never 0.
pub(in crate::scripts) const BYTECODE_VERSION: u8 = 3;

/// Begins every stamp. Change it to have all stored scripts and libraries compiled again. That
/// resets the variables of libraries, because their changes refer to the compiled code.
const COMPILER_MARK: [u8; 8] = *b"oblua\0\0\x01";

/// The longest bytecode that stays loaded between calls, in bytes.
pub(super) const CACHED_BYTES_MAX: usize = 128 << 10;

/// The start of the SHA-256 of bytecode.
pub(super) type Digest = [u8; 24];

/// Identifies bytecode of this compiler. It has no digest if it is too large to stay loaded.
#[derive(Copy, Clone)]
pub(in crate::scripts) struct Stamp(pub(super) Option<Digest>);

impl Stamp {
    pub(in crate::scripts) fn of(bytecode: &[u8]) -> Stamp {
        let digest = || *Sha256::digest(bytecode).first_chunk().expect("SHA-256 has 32 bytes");
        Stamp((bytecode.len() <= CACHED_BYTES_MAX).then(digest))
    }

    /// Returns `None` if the source has to be compiled again.
    pub(in crate::scripts) fn decode(version: u8, stored: &[u8]) -> Option<Stamp> {
        let (mark, digest) = stored.split_first_chunk()?;
        (version == BYTECODE_VERSION && *mark == COMPILER_MARK).then(|| Stamp(digest.try_into().ok()))
    }

    pub(in crate::scripts) fn encode(self) -> Vec<u8> {
        COMPILER_MARK.into_iter().chain(self.0.into_iter().flatten()).collect()
    }
}
