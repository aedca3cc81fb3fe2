//! Proofs that a joining node or client knows the secret of a token. It signs with an Ed25519 key
//! that is derived from the secret, and the cluster verifies with the public half.
//!
//! A hash of the secret would require the secret to be sent, and its receiver could then use it. A
//! MAC would require the cluster to store a key that can create proofs. With a key pair, the
//! cluster's state, snapshots and backups contain nothing that allows anyone to join.

use rustls::SignatureScheme;
use rustls::crypto::ring;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::sign::SigningKey;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::Arc;

/// Length of a proof, in bytes.
pub(crate) const PROOF_BYTES: usize = 64;

/// The PKCS #8 header of a 32-byte Ed25519 private key (RFC 8410).
const PKCS8_HEAD: [u8; 16] =
    [0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20];
/// The header of an Ed25519 public key.
const PUBLIC_HEAD: [u8; 12] = [0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];

/// The public key of a token, which can verify proofs but not create them.
#[derive(Copy, Clone, Eq, PartialEq, Hash, Serialize, Deserialize)]
pub struct TokenPublicKey(pub [u8; 32]);

impl TokenPublicKey {
    /// Whether the proof is a signature of exactly this statement by the token's key.
    #[expect(deprecated, reason = "the other provider, aws-lc, would lengthen the first build")]
    pub fn verify(&self, statement: &[u8], proof: &[u8]) -> bool {
        let algorithms = ring::default_provider().signature_verification_algorithms;
        let known = algorithms.mapping.iter().find(|(scheme, _)| *scheme == SignatureScheme::ED25519);
        let [algorithm] = known.expect("ring verifies Ed25519").1 else { unreachable!("one way to verify Ed25519") };
        proof.len() == PROOF_BYTES && algorithm.verify_signature(&self.0, statement, proof).is_ok()
    }
}

impl fmt::Debug for TokenPublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenPublicKey").finish_non_exhaustive()
    }
}

/// Returns the public key for a seed.
pub(crate) fn public_key(seed: &[u8; 32]) -> TokenPublicKey {
    let key = key(seed);
    let public = key.public_key().expect("an Ed25519 key knows its public half");
    let bytes = public.as_ref().strip_prefix(&PUBLIC_HEAD[..]).expect("an Ed25519 key has one encoding");
    TokenPublicKey(bytes.try_into().expect("an Ed25519 key has 32 bytes"))
}

/// Signs a statement with the private key for a seed.
pub(crate) fn sign(seed: &[u8; 32], statement: &[u8]) -> Vec<u8> {
    let signer = key(seed).choose_scheme(&[SignatureScheme::ED25519]).expect("an Ed25519 key signs by its scheme");
    signer.sign(statement).expect("Ed25519 signs anything")
}

fn key(seed: &[u8; 32]) -> Arc<dyn SigningKey> {
    let mut encoded = PKCS8_HEAD.to_vec();
    encoded.extend_from_slice(seed);
    ring::sign::any_eddsa_type(&PrivatePkcs8KeyDer::from(encoded)).expect("any 32 bytes are an Ed25519 key")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proof_holds_for_its_key_and_its_statement_only() {
        let seed = [3; 32];
        let other = [4; 32];
        let proof = sign(&seed, b"me, here, now");
        assert!(public_key(&seed).verify(b"me, here, now", &proof));
        assert!(!public_key(&other).verify(b"me, here, now", &proof));
        assert!(!public_key(&seed).verify(b"me, there, now", &proof));
        for wrong in [&proof[..63], &[], &[0; 64], &[&proof[..], &[0]].concat()] {
            assert!(!public_key(&seed).verify(b"me, here, now", wrong));
        }
        assert!(!TokenPublicKey([0xff; 32]).verify(b"me, here, now", &proof));
    }
}
