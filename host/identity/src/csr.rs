//! Private keys and certificate signing requests (PKCS #10). The owner keeps the private key, and
//! the authority decides what it signs.
//!
//! A request only proves that its sender has the private key. Its subject and attributes are
//! ignored. Invariant: a [`CertificateRequest`] always has a valid signature and an ECDSA P-256
//! key, the only kind of key that this system uses.

use std::fmt;
use std::path::Path;

use rcgen::{
    CertificateParams, DistinguishedName, KeyPair, PKCS_ECDSA_P256_SHA256, PublicKeyData, SubjectPublicKeyInfo,
};
use x509_parser::certification_request::X509CertificationRequest;
use x509_parser::prelude::FromDer;

use crate::files::{CredentialsError, KEY_FILE, read_text, write_private};
use crate::principal::KeyHash;

/// Maximum size of a certificate signing request, in bytes. Typical ones have about 300.
pub const REQUEST_BYTES_MAX: usize = 4 << 10;

/// A private key without a certificate.
pub struct IdentityKey(KeyPair);

/// Creates a key of the only kind that this system uses.
pub(crate) fn new_key() -> Result<KeyPair, CredentialsError> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(|error| CredentialsError::Issue { what: error.to_string() })
}

impl IdentityKey {
    /// Creates a new key.
    pub fn generate() -> Result<IdentityKey, CredentialsError> {
        new_key().map(IdentityKey)
    }

    /// Loads the key in `dir`, or creates one there. A join that is repeated uses the same key, and
    /// therefore gets the same result. [`crate::Credentials::save`] adds the certificates in the
    /// same directory.
    pub fn load_or_create(dir: &Path) -> Result<IdentityKey, CredentialsError> {
        let path = dir.join(KEY_FILE);
        if !path.exists() {
            let key = IdentityKey::generate()?;
            write_private(dir, KEY_FILE, key.0.serialize_pem().as_bytes())?;
            return Ok(key);
        }
        IdentityKey::from_pem(&read_text(&path)?).ok_or_else(|| CredentialsError::Damaged {
            path,
            what: "this is not a supported private key (expected ECDSA P-256 in PKCS #8)".to_string(),
        })
    }

    /// Creates a certificate signing request for this key.
    pub fn request(&self) -> CertificateRequest {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        let request = params.serialize_request(&self.0).expect("a request without attributes can be signed");
        CertificateRequest::from_der(request.der()).expect("a new request is valid")
    }

    /// The private key in PEM, which is secret.
    pub(crate) fn pem(&self) -> String {
        self.0.serialize_pem()
    }

    pub(crate) fn from_pem(pem: &str) -> Option<IdentityKey> {
        let key = KeyPair::from_pem(pem).ok()?;
        key.is_compatible(&PKCS_ECDSA_P256_SHA256).then_some(IdentityKey(key))
    }
}

impl fmt::Debug for IdentityKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("IdentityKey").finish_non_exhaustive()
    }
}

/// A certificate signing request with a valid signature, so its sender has the private key.
#[derive(Clone)]
pub struct CertificateRequest {
    der: Vec<u8>,
    key: SubjectPublicKeyInfo,
    key_hash: KeyHash,
}

impl CertificateRequest {
    /// Decodes a request from another machine and verifies its signature.
    pub fn from_der(der: &[u8]) -> Result<CertificateRequest, InvalidCsr> {
        let refused = |what: &str| InvalidCsr(what.to_string());
        if der.len() > REQUEST_BYTES_MAX {
            return Err(refused("it is too long"));
        }
        let (rest, request) = X509CertificationRequest::from_der(der).map_err(|_| refused("it is malformed"))?;
        if !rest.is_empty() {
            return Err(refused("there are unexpected bytes after it"));
        }
        let key = SubjectPublicKeyInfo::from_der(request.certification_request_info.subject_pki.raw)
            .map_err(|_| refused("its key type is not supported"))?;
        if *key.algorithm() != PKCS_ECDSA_P256_SHA256 {
            return Err(refused("its key is not an ECDSA P-256 key"));
        }
        request.verify_signature().map_err(|_| refused("its signature is not valid"))?;
        let key_hash = KeyHash::of(request.certification_request_info.subject_pki.raw);
        Ok(CertificateRequest { der: der.to_vec(), key, key_hash })
    }

    /// The encoded request (DER).
    pub fn der(&self) -> &[u8] {
        &self.der
    }

    /// The hash of the public key, which identifies the sender.
    pub fn key_hash(&self) -> KeyHash {
        self.key_hash
    }

    /// The public key to certify.
    pub(crate) fn key(&self) -> &SubjectPublicKeyInfo {
        &self.key
    }
}

impl fmt::Debug for CertificateRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CertificateRequest").field("key_hash", &self.key_hash).finish_non_exhaustive()
    }
}

/// Why a certificate signing request is invalid.
#[derive(Clone, Eq, PartialEq, Debug, thiserror::Error)]
#[error("the certificate signing request is invalid: {0}")]
pub struct InvalidCsr(String);

#[cfg(test)]
mod tests {
    use rcgen::{PKCS_ECDSA_P384_SHA384, PKCS_ED25519};

    use super::*;

    #[test]
    fn a_request_is_read_back_and_no_damage_makes_it_one_for_another_key() {
        let key = IdentityKey::generate().expect("a key");
        let request = key.request();
        let again = CertificateRequest::from_der(request.der()).expect("the request is valid");
        assert_eq!(again.key_hash(), request.key_hash());
        assert_eq!(key.request().key_hash(), request.key_hash(), "the key is the identity, not the signature");
        for at in 0..request.der().len() {
            let mut damaged = request.der().to_vec();
            damaged[at] ^= 1;
            // The parser skips some bytes around the signature. A request that can still be read
            // must be for the same key.
            if let Ok(read) = CertificateRequest::from_der(&damaged) {
                assert_eq!(read.key_hash(), request.key_hash(), "byte {at}");
            }
            assert!(CertificateRequest::from_der(&request.der()[..at]).is_err(), "cut at {at}");
        }
        for wrong in [&[][..], &[0x30], &[0; 100], &[0x30; 5_000], &[request.der(), &[0]].concat()] {
            assert!(CertificateRequest::from_der(wrong).is_err());
        }
    }

    #[test]
    fn keys_of_other_kinds_are_refused() {
        for kind in [&PKCS_ECDSA_P384_SHA384, &PKCS_ED25519] {
            let key = KeyPair::generate_for(kind).expect("a key");
            let request = CertificateParams::default().serialize_request(&key).expect("a request");
            let refused = CertificateRequest::from_der(request.der()).expect_err("another kind of key").to_string();
            assert!(refused.contains("key"), "{refused}");
            assert!(IdentityKey::from_pem(&key.serialize_pem()).is_none());
        }
    }

    #[test]
    fn a_key_waits_in_its_folder_until_it_gets_a_certificate() {
        let dir = tempfile::tempdir().expect("a directory");
        let home = dir.path().join("identity");
        let first = IdentityKey::load_or_create(&home).expect("a key");
        let again = IdentityKey::load_or_create(&home).expect("the key");
        assert_eq!(first.request().key_hash(), again.request().key_hash());
        std::fs::write(home.join(KEY_FILE), "nonsense").expect("it is written");
        let damaged = IdentityKey::load_or_create(&home).expect_err("no key").to_string();
        assert!(damaged.contains("key.pem"), "{damaged}");
    }
}
