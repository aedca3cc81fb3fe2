//! Encryption in version 1 of the age format (<https://age-encryption.org/v1>), for X25519 keys.
//!
//! This module has only the container. `ring` and `curve25519-dalek` do the cryptography.
//!
//! | file | job |
//! | --- | --- |
//! | `stream` | encrypts and decrypts the content in chunks |
//! | `header` | wraps the key of a file for each recipient, and unwraps it |
//! | `keys` | parses public and secret keys |

mod header;
mod keys;
mod stream;
#[cfg(test)]
pub(super) mod tests;

pub use keys::{Identity, KeyError, Recipient, parse_keys};
pub use stream::{Decryptor, Encryptor};

use std::io;

/// Whether a file that begins with these bytes is in a format of age.
pub fn is_encrypted(beginning: &[u8]) -> bool {
    beginning.starts_with(b"age-encryption.org/") || beginning.starts_with(header::ARMOR)
}

/// Why a file cannot be decrypted. A [`Decryptor`] returns it inside an [`io::Error`].
#[derive(Copy, Clone, Eq, PartialEq, Debug, thiserror::Error)]
pub enum DecryptError {
    /// There is no identity to try.
    #[error("it is encrypted, and no key was given")]
    NoKey,
    /// No identity fits a recipient. A changed byte in the wrapped key looks the same.
    #[error("it is encrypted to another key")]
    WrongKey,
    /// Only the age program can decrypt the file.
    #[error("it is ASCII-armored, or encrypted with a passphrase or a key that is not X25519")]
    Unsupported,
    /// The header is malformed, or fails its authentication.
    #[error("its encryption header is damaged")]
    Header,
    /// The chunk at this offset in the file fails its authentication.
    #[error("it is damaged: a byte has changed in the 64 KiB after byte {0}")]
    Changed(u64),
    /// The file ends after this many bytes, where no file can end.
    #[error("it is cut off after {0} bytes")]
    Cut(u64),
    /// The short last chunk of a file of this size fails its authentication. Chunks have no length.
    #[error("it is cut off after {0} bytes, or its last 64 KiB are damaged")]
    End(u64),
}

impl DecryptError {
    /// Finds the error that a [`Decryptor`] has returned.
    pub fn within(error: &io::Error) -> Option<DecryptError> {
        error.get_ref()?.downcast_ref().copied()
    }

    /// Whether the right key would help.
    pub fn needs_key(self) -> bool {
        matches!(self, DecryptError::NoKey | DecryptError::WrongKey)
    }
}

impl From<DecryptError> for io::Error {
    fn from(error: DecryptError) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, error)
    }
}
