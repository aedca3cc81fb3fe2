//! Cryptography: the cipher suites for TLS, the check that a key belongs to a certificate, and
//! random bytes.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::crypto::ring;
use rustls::crypto::ring::cipher_suite::{
    TLS13_AES_128_GCM_SHA256, TLS13_AES_256_GCM_SHA384, TLS13_CHACHA20_POLY1305_SHA256,
};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

/// Checks that a private key belongs to a certificate. The error never contains the key.
pub(crate) fn check_key(certificate: CertificateDer<'static>, key: PrivateKeyDer<'static>) -> Result<(), String> {
    match CertifiedKey::from_der(vec![certificate], key, &provider()) {
        Ok(_) => Ok(()),
        Err(rustls::Error::InconsistentKeys(_)) => Err("this key does not belong to the certificate".to_string()),
        Err(_) => Err("this key is not supported (expected ECDSA P-256 in PKCS #8)".to_string()),
    }
}

/// Returns bytes from the operating system's secure random number generator.
#[expect(deprecated, reason = "the other provider, aws-lc, would lengthen the first build")]
pub fn random_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    ring::default_provider().secure_random.fill(&mut bytes).expect("the system's random number generator works");
    bytes
}

/// Returns the ring provider with AES-128 first, which is secure enough here and the fastest on
/// machines with AES instructions. X25519 is the only key exchange: a client that could choose
/// P-384 would cost a node ten times as much CPU time.
#[expect(deprecated, reason = "the other provider, aws-lc, would lengthen the first build")]
pub fn provider() -> Arc<CryptoProvider> {
    let mut provider = ring::default_provider();
    provider.cipher_suites = vec![TLS13_AES_128_GCM_SHA256, TLS13_AES_256_GCM_SHA384, TLS13_CHACHA20_POLY1305_SHA256];
    provider.kx_groups = vec![ring::kx_group::X25519];
    Arc::new(provider)
}
