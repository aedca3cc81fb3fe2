//! The credentials of a node or client: a certificate, its private key, and the certificate of the
//! authority that it trusts.
//!
//! They are stored in three files in one directory: `certificate.pem`, `key.pem` (mode 0600) and
//! `ca.pem`. The directory is created with mode 0700. The key never appears in `Debug` output,
//! errors or logs.
//!
//! While a cluster changes its authority, `ca.pem` contains two certificates. Both are trusted, and
//! *the* authority is the one that has signed `certificate.pem`.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::crypto;
use crate::csr::{CertificateRequest, IdentityKey};
use crate::files::{CredentialsError, KEY_FILE, read_text, rename, warn_of_open_key, write_private};
use crate::principal::{self, CertificateIdentity, ClusterId, Principal, Serial};
use crate::token::AuthorityPin;

const CERTIFICATE_FILE: &str = "certificate.pem";
/// The certificate while it is being saved. After a crash, it may be the one that belongs to the
/// key.
const PENDING_FILE: &str = "certificate.pending.pem";
const CA_FILE: &str = "ca.pem";

/// A certificate with its private key and the authority's certificate. They have been parsed, and
/// belong together.
#[derive(Clone)]
pub struct Credentials {
    cluster: ClusterId,
    principal: Principal,
    serial: Serial,
    from: SystemTime,
    until: SystemTime,
    pin: AuthorityPin,
    certificate_pem: String,
    key_pem: String,
    ca_pem: String,
    /// The certificates in `ca_pem`, beginning with that of the authority that has signed this one.
    trusted: Vec<CertificateDer<'static>>,
}

impl Credentials {
    /// Parses the three texts and checks that they belong together.
    pub fn from_pem(certificate: &str, key: &str, ca: &str) -> Result<Credentials, CredentialsError> {
        Credentials::parse([CERTIFICATE_FILE, KEY_FILE, CA_FILE].map(PathBuf::from), [certificate, key, ca])
    }

    /// Combines a private key with a certificate for it.
    pub fn of_key(key: &IdentityKey, certificate_pem: &str, ca_pem: &str) -> Result<Credentials, CredentialsError> {
        Credentials::from_pem(certificate_pem, &key.pem(), ca_pem)
    }

    /// Writes the three files to `dir`, and creates `dir` if it is missing.
    pub fn save(&self, dir: &Path) -> Result<(), CredentialsError> {
        write_private(dir, PENDING_FILE, self.certificate_pem.as_bytes())?;
        write_private(dir, KEY_FILE, self.key_pem.as_bytes())?;
        write_private(dir, CA_FILE, self.ca_pem.as_bytes())?;
        rename(dir, PENDING_FILE, CERTIFICATE_FILE)
    }

    /// Reads the files that [`Credentials::save`] has written.
    pub fn load(dir: &Path) -> Result<Credentials, CredentialsError> {
        Credentials::load_with(dir, CERTIFICATE_FILE).or_else(|error| {
            let pending = Credentials::load_with(dir, PENDING_FILE).map_err(|_| error)?;
            rename(dir, PENDING_FILE, CERTIFICATE_FILE).map(|()| pending)
        })
    }

    fn load_with(dir: &Path, certificate_file: &str) -> Result<Credentials, CredentialsError> {
        let paths = [certificate_file, KEY_FILE, CA_FILE].map(|name| dir.join(name));
        let texts = [read_text(&paths[0])?, read_text(&paths[1])?, read_text(&paths[2])?];
        warn_of_open_key(&paths[1]);
        Credentials::parse(paths, [&texts[0], &texts[1], &texts[2]])
    }

    /// The cluster of the node or client.
    pub fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// The owner of the credentials.
    pub fn principal(&self) -> &Principal {
        &self.principal
    }

    /// The serial number of the certificate.
    pub fn serial(&self) -> Serial {
        self.serial
    }

    /// The start of the certificate's validity: one day before it was issued, because clocks
    /// differ.
    pub fn valid_from(&self) -> SystemTime {
        self.from
    }

    /// The end of the certificate's validity.
    pub fn valid_until(&self) -> SystemTime {
        self.until
    }

    /// Whether two thirds of the certificate's validity have passed. If a renewal fails, there are
    /// then weeks left to retry it.
    pub fn renewal_due(&self, now: SystemTime) -> bool {
        let lifetime = self.until.duration_since(self.from).unwrap_or_default();
        now >= self.from + lifetime * 2 / 3
    }

    /// Returns an error text if the certificate is not valid at this time.
    pub fn check_date(&self, now: SystemTime) -> Result<(), String> {
        if (self.from..=self.until).contains(&now) {
            return Ok(());
        }
        let [now, from, until] = [now, self.from, self.until].map(principal::date);
        Err(format!("the clock says {now}, but the certificate is valid from {from} to {until}"))
    }

    /// Creates a certificate signing request for a renewal. It is for the same key, so that the
    /// certificate and key files match at any moment of the renewal. Stateless resets, which are
    /// derived from the key, then also still reach peers and clients that were connected before a
    /// restart.
    pub fn renewal_request(&self) -> Result<CertificateRequest, CredentialsError> {
        let key = IdentityKey::from_pem(&self.key_pem)
            .ok_or_else(|| CredentialsError::Issue { what: "the key is not an ECDSA P-256 key".to_string() })?;
        Ok(key.request())
    }

    /// Returns these credentials with the renewed certificate, or an error if it belongs to another
    /// principal.
    pub fn renewed(&self, certificate_pem: &str, ca_pem: &str) -> Result<Credentials, CredentialsError> {
        let renewed = Credentials::from_pem(certificate_pem, &self.key_pem, ca_pem)?;
        self.check_replacement(&renewed).map_err(|what| CredentialsError::Issue { what })?;
        // A renewal never changes which authorities are trusted.
        let renewed = Credentials::from_pem(certificate_pem, &self.key_pem, &self.ca_pem)?;
        if !renewed.is_signed_by(&self.trusted[0]) {
            return Err(CredentialsError::Issue { what: "another authority has signed the certificate".to_string() });
        }
        Ok(renewed)
    }

    /// The hash of the authority's public key, which tokens contain.
    pub fn authority_pin(&self) -> AuthorityPin {
        self.pin
    }

    /// Whether this authority's key has signed the certificate.
    pub fn is_signed_by(&self, ca: &[u8]) -> bool {
        principal::is_signed_by(&self.der().0, ca).unwrap_or(false)
    }

    /// Checks the signatures of the certificates that were loaded from `dir`. A flipped bit can
    /// leave a certificate that parses, and with which every handshake fails.
    pub fn check_signatures(&self, dir: &Path) -> Result<(), CredentialsError> {
        let damaged = |name, what: &str| Err(CredentialsError::Damaged { path: dir.join(name), what: what.into() });
        if !self.trusted.iter().all(|ca| principal::is_signed_by(ca, ca).unwrap_or(false)) {
            return damaged(CA_FILE, "the certificate does not match its own signature");
        }
        if !self.is_signed_by(&self.trusted[0]) {
            return damaged(CERTIFICATE_FILE, "it does not match the signature of the certificate authority");
        }
        Ok(())
    }

    /// Checks whether other credentials can replace these while connections are open. They must
    /// have the same cluster, the same principal and the same authority's key.
    pub fn check_replacement(&self, other: &Credentials) -> Result<(), String> {
        if other.cluster != self.cluster || other.principal != self.principal {
            let ours = (self.cluster, &self.principal);
            let theirs = (other.cluster, &other.principal);
            return Err(format!("they belong to {} of {}, not to {} of {}", theirs.1, theirs.0, ours.1, ours.0));
        }
        if other.pin != self.pin { Err("their certificate authority has another key".to_string()) } else { Ok(()) }
    }

    /// The certificate in PEM.
    pub fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }

    /// The private key in PEM, which is secret.
    pub fn key_pem(&self) -> &str {
        &self.key_pem
    }

    /// The certificates of all trusted authorities.
    pub fn trusted(&self) -> &[CertificateDer<'static>] {
        &self.trusted
    }

    /// Whether a change of the authority has begun and is not finished.
    pub fn is_changing_authority(&self) -> bool {
        self.trusted.len() > 1
    }

    /// The certificates of all trusted authorities in PEM.
    pub fn ca_pem(&self) -> &str {
        &self.ca_pem
    }

    fn parse(paths: [PathBuf; 3], texts: [&str; 3]) -> Result<Credentials, CredentialsError> {
        let [certificate_path, key_path, ca_path] = paths;
        let damaged = |path: &Path, what: String| CredentialsError::Damaged { path: path.to_path_buf(), what };
        let certificate = certificate_der(&certificate_path, texts[0])?;
        let mut trusted = vec![certificate_der(&ca_path, texts[2])?];
        for further in CertificateDer::pem_slice_iter(texts[2].as_bytes()).skip(1) {
            trusted.push(further.map_err(|error| damaged(&ca_path, format!("not a certificate: {error}")))?);
        }
        trusted.sort_by_key(|ca| !principal::is_signed_by(&certificate, ca).unwrap_or(false));
        let key = key_der(&key_path, texts[1])?;
        let unfit = |error: principal::IdentityError| damaged(&certificate_path, error.to_string());
        let CertificateIdentity { cluster, principal, serial } =
            CertificateIdentity::from_certificate(&certificate).map_err(unfit)?;
        let pins: Result<Vec<_>, _> = trusted.iter().map(|ca| AuthorityPin::of(ca)).collect();
        let pins = pins.map_err(|error| damaged(&ca_path, error.to_string()))?;
        let (pin, _) = pins[0];
        if let Some((_, ca_cluster)) = pins.iter().find(|(_, ca_cluster)| *ca_cluster != cluster) {
            let what = format!("this certificate authority belongs to {ca_cluster}, the certificate to {cluster}");
            return Err(damaged(&ca_path, what));
        }
        crypto::check_key(certificate.clone(), key).map_err(|error| damaged(&key_path, error))?;
        let (from, until) = principal::validity(&certificate).map_err(unfit)?;
        Ok(Credentials {
            cluster,
            principal,
            serial,
            from,
            until,
            pin,
            certificate_pem: texts[0].to_string(),
            key_pem: texts[1].to_string(),
            ca_pem: texts[2].to_string(),
            trusted,
        })
    }

    /// Returns the certificate, the private key and the authority's certificate for TLS.
    pub fn der(&self) -> (CertificateDer<'static>, PrivateKeyDer<'static>, CertificateDer<'static>) {
        let parsed = "the PEM texts were parsed when the credentials were created";
        (
            CertificateDer::from_pem_slice(self.certificate_pem.as_bytes()).expect(parsed),
            PrivateKeyDer::from_pem_slice(self.key_pem.as_bytes()).expect(parsed),
            self.trusted[0].clone(),
        )
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials")
            .field("cluster", &self.cluster)
            .field("principal", &self.principal)
            .finish_non_exhaustive()
    }
}

/// Parses the certificate in a PEM text.
pub(crate) fn certificate_der(path: &Path, pem: &str) -> Result<CertificateDer<'static>, CredentialsError> {
    CertificateDer::from_pem_slice(pem.as_bytes()).map_err(|error| CredentialsError::Damaged {
        path: path.to_path_buf(),
        what: format!("not a certificate: {error}"),
    })
}

fn key_der(path: &Path, pem: &str) -> Result<PrivateKeyDer<'static>, CredentialsError> {
    // The parser's error could quote the key, so it is not included.
    PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(|_| CredentialsError::Damaged {
        path: path.to_path_buf(),
        what: "not a private key in PEM".to_string(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Authority;

    #[test]
    fn a_crash_while_the_key_is_replaced_leaves_the_old_or_the_new_credentials() {
        let dir = tempfile::tempdir().expect("a directory");
        let authority = Authority::create(ClusterId::random()).expect("an authority");
        let [old, new] = [(); 2].map(|()| authority.issue_client("ana").expect("credentials"));
        old.save(dir.path()).expect("writable");
        for (file, text, expected) in [(PENDING_FILE, new.certificate_pem(), &old), (KEY_FILE, new.key_pem(), &new)] {
            write_private(dir.path(), file, text.as_bytes()).expect("writable");
            assert_eq!(Credentials::load(dir.path()).expect("usable").serial(), expected.serial());
        }
    }

    #[test]
    fn a_renewal_neither_removes_nor_adds_an_authority() {
        let cluster = ClusterId::random();
        let [other, own] = [(); 2].map(|()| Authority::create(cluster).expect("an authority"));
        let issued = own.issue_client("ana").expect("credentials");
        let both = [other.certificate_pem(), own.certificate_pem()].concat();
        let present = Credentials::from_pem(issued.certificate_pem(), issued.key_pem(), &both).expect("valid");
        let renewed = present.renewed(issued.certificate_pem(), own.certificate_pem()).expect("the same authority");
        assert!(renewed.is_changing_authority() && renewed.authority_pin() == own.pin());
        let offered_both = issued.renewed(issued.certificate_pem(), &both).expect("the same authority");
        assert!(!offered_both.is_changing_authority());
    }
}
