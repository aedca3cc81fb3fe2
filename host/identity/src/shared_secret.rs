//! A secret that several machines share, with which two of them recognize each other before either
//! has a certificate.
//!
//! Each side sends a keyed hash of a value that TLS derives from their connection. The hash is
//! useless on any other connection, and so to a machine in the middle. That machine could test
//! guesses of the secret with it, which is why a secret must be long.

use std::fmt;

use crate::{base32, crypto};

/// Minimum length of a secret, in characters.
pub const SHARED_SECRET_CHARACTERS_MIN: usize = 32;

/// A shared secret.
#[derive(Clone, Eq, PartialEq)]
pub struct SharedSecret(blake3::Hash);

/// A side of a connection. Neither can send the other's proof back.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Side {
    /// The side that has dialled.
    Caller,
    /// The side that listens.
    Listener,
}

impl SharedSecret {
    /// Returns the text of a new secret: 32 letters and digits, which hold 160 random bits.
    pub fn generate() -> String {
        base32::encode(&crypto::random_bytes::<20>())
    }

    /// Ignores whitespace around the text. Returns `None` if the rest is too short.
    pub fn parse(text: &str) -> Option<SharedSecret> {
        let text = Some(text.trim()).filter(|text| text.chars().count() >= SHARED_SECRET_CHARACTERS_MIN)?;
        Some(SharedSecret(blake3::derive_key("outboard shared secret 1", text.as_bytes()).into()))
    }

    /// Returns what one side sends on the connection from which TLS has derived `exported`.
    pub fn proof(&self, side: Side, exported: &[u8; 32]) -> [u8; 32] {
        blake3::Hasher::new_keyed(self.0.as_bytes()).update(&[side as u8]).update(exported).finalize().into()
    }

    /// Checks a proof, in constant time.
    pub fn is_proven(&self, side: Side, exported: &[u8; 32], proof: &[u8; 32]) -> bool {
        blake3::Hash::from(self.proof(side, exported)) == *proof
    }
}

impl fmt::Debug for SharedSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedSecret").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proof_holds_only_for_its_secret_its_side_and_its_connection() {
        let text = SharedSecret::generate();
        let secret = SharedSecret::parse(&text).expect("long enough");
        let other = SharedSecret::parse(&SharedSecret::generate()).expect("long enough");
        assert_eq!(SharedSecret::parse(&format!(" {text}\r\n")).as_ref(), Some(&secret));
        assert_eq!(SharedSecret::parse(&format!("{}\n", &text[1..])), None);
        let proof = secret.proof(Side::Caller, &[1; 32]);
        assert!(secret.is_proven(Side::Caller, &[1; 32], &proof));
        assert!(!secret.is_proven(Side::Listener, &[1; 32], &proof));
        assert!(!secret.is_proven(Side::Caller, &[2; 32], &proof));
        assert!(!other.is_proven(Side::Caller, &[1; 32], &proof));
    }
}
