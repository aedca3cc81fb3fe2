//! The certificate authority of a cluster. The holder of its private key decides who can join the
//! cluster.
//!
//! It is stored in two files, `ca.pem` and `ca-key.pem`. Nodes and clients get only the first one,
//! as part of their [`Credentials`].

use std::fmt;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use outboard_raft::NodeId;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PublicKeyData, SanType, SerialNumber,
};

use crate::credentials::{Credentials, certificate_der};
use crate::csr::{CertificateRequest, new_key};
use crate::files::{CredentialsError, ReadText, read_utf8, read_with, write_private};
use crate::principal::{self, ClusterId, Principal};
use crate::token::AuthorityPin;

/// Validity of an authority's certificate.
pub const AUTHORITY_LIFETIME: Duration = Duration::from_secs(10 * 365 * 24 * 3600);
/// Validity of the certificates of nodes and clients.
pub const CERTIFICATE_LIFETIME: Duration = Duration::from_secs(90 * 24 * 3600);
/// Certificates are backdated by this time, so that machines with different clocks agree that a new
/// one is valid.
pub const CLOCK_SKEW_MAX: Duration = Duration::from_secs(24 * 3600);

const CERTIFICATE_FILE: &str = "ca.pem";
const KEY_FILE: &str = "ca-key.pem";

/// The validity period of a certificate.
#[derive(Copy, Clone, Debug)]
pub struct Validity {
    /// The start.
    pub from: SystemTime,
    /// The end.
    pub until: SystemTime,
}

impl Validity {
    /// The usual validity of a node's or client's certificate, starting now.
    pub fn usual() -> Validity {
        Validity::usual_from(SystemTime::now())
    }

    /// The usual validity of a node's or client's certificate, starting at `now`, for a machine
    /// whose clock may be wrong.
    pub fn usual_from(now: SystemTime) -> Validity {
        Validity::lasting(now, CERTIFICATE_LIFETIME)
    }

    /// From one day before `now`, because clocks differ, until `lifetime` after it.
    pub(crate) fn lasting(now: SystemTime, lifetime: Duration) -> Validity {
        Validity { from: now - CLOCK_SKEW_MAX, until: now + lifetime }
    }
}

/// The certificate authority of a cluster, with its private key.
pub struct Authority {
    cluster: ClusterId,
    pin: AuthorityPin,
    until: SystemTime,
    issuer: Issuer<'static, KeyPair>,
    certificate_pem: String,
}

impl Authority {
    /// Creates an authority with a new key.
    pub fn create(cluster: ClusterId) -> Result<Authority, CredentialsError> {
        let key = new_key()?;
        // TLS finds an authority by its name, and a cluster has two while it changes its authority.
        let name = format!("outboard {cluster} {:08x}", u32::from_le_bytes(crate::crypto::random_bytes()));
        let mut params = params(name, Validity::lasting(SystemTime::now(), AUTHORITY_LIFETIME));
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        params.subject_alt_names = vec![uri(&principal::authority_uri(cluster))?];
        let certificate = params.self_signed(&key).map_err(not_issued)?;
        let (pin, _) = AuthorityPin::of(certificate.der()).map_err(not_issued)?;
        let (_, until) = principal::validity(certificate.der()).map_err(not_issued)?;
        let certificate_pem = certificate.pem();
        Ok(Authority { cluster, pin, until, issuer: Issuer::new(params, key), certificate_pem })
    }

    /// Writes the authority to `dir`. Only the owner can read the key.
    pub fn save(&self, dir: &Path) -> Result<(), CredentialsError> {
        write_private(dir, KEY_FILE, self.issuer.key().serialize_pem().as_bytes())?;
        write_private(dir, CERTIFICATE_FILE, self.certificate_pem.as_bytes())
    }

    /// Reads the files that [`Authority::save`] has written.
    pub fn load(dir: &Path) -> Result<Authority, CredentialsError> {
        Authority::load_with(dir, read_utf8)
    }

    /// Like [`Authority::load`], with the function that reads the text of a file.
    pub fn load_with(dir: &Path, read: ReadText) -> Result<Authority, CredentialsError> {
        let certificate_path = dir.join(CERTIFICATE_FILE);
        let key_path = dir.join(KEY_FILE);
        let texts = [read_with(&certificate_path, read)?, read_with(&key_path, read)?];
        Authority::parse([certificate_path, key_path], [&texts[0], &texts[1]])
    }

    /// Reads only the certificate, which is not secret. Returns it in PEM, with its pin and its
    /// cluster.
    pub fn load_certificate(dir: &Path, read: ReadText) -> Result<(String, AuthorityPin, ClusterId), CredentialsError> {
        let path = dir.join(CERTIFICATE_FILE);
        let pem = read_with(&path, read)?;
        match AuthorityPin::of(&certificate_der(&path, &pem)?) {
            Ok((pin, cluster)) => Ok((pem, pin, cluster)),
            Err(error) => Err(CredentialsError::Damaged { path, what: error.to_string() }),
        }
    }

    /// Whether `dir` contains both files. A single file is left over from an interrupted
    /// [`save`](Authority::save) or [`delete`](Authority::delete).
    pub fn is_kept_in(dir: &Path) -> bool {
        dir.join(CERTIFICATE_FILE).exists() && dir.join(KEY_FILE).exists()
    }

    /// Deletes the files that [`Authority::save`] has written, the key first. Missing files are not
    /// an error.
    pub fn delete(dir: &Path) -> Result<(), CredentialsError> {
        for name in [KEY_FILE, CERTIFICATE_FILE] {
            let path = dir.join(name);
            match std::fs::remove_file(&path) {
                Err(source) if source.kind() != ErrorKind::NotFound => {
                    return Err(CredentialsError::Write { path, source });
                }
                Ok(()) | Err(_) => {}
            }
        }
        match std::fs::remove_dir(dir) {
            // Files from other sources are kept.
            Err(source) if !matches!(source.kind(), ErrorKind::NotFound | ErrorKind::DirectoryNotEmpty) => {
                Err(CredentialsError::Write { path: dir.to_owned(), source })
            }
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Creates an authority from the results of [`Authority::certificate_pem`] and
    /// [`Authority::key_pem`].
    pub fn from_pem(certificate: &str, key: &str) -> Result<Authority, CredentialsError> {
        Authority::parse([CERTIFICATE_FILE, KEY_FILE].map(PathBuf::from), [certificate, key])
    }

    fn parse(paths: [PathBuf; 2], texts: [&str; 2]) -> Result<Authority, CredentialsError> {
        let [certificate_path, key_path] = paths;
        let damaged = |path: &Path, what: String| CredentialsError::Damaged { path: path.to_path_buf(), what };
        let unfit = |error: principal::IdentityError| damaged(&certificate_path, error.to_string());
        let der = certificate_der(&certificate_path, texts[0])?;
        let (pin, cluster) = AuthorityPin::of(&der).map_err(unfit)?;
        let (_, until) = principal::validity(&der).map_err(unfit)?;
        // The parser's error could quote the key.
        let key = KeyPair::from_pem(texts[1])
            .map_err(|_| damaged(&key_path, "this is not a supported private key".to_string()))?;
        if key.subject_public_key_info() != principal::public_key(&der).map_err(unfit)? {
            return Err(damaged(&key_path, "this key does not belong to the certificate".to_string()));
        }
        let issuer =
            Issuer::from_ca_cert_der(&der, key).map_err(|error| damaged(&certificate_path, error.to_string()))?;
        Ok(Authority { cluster, pin, until, issuer, certificate_pem: texts[0].to_string() })
    }

    /// The cluster of this authority.
    pub fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// The hash of the authority's public key, which tokens contain.
    pub fn pin(&self) -> AuthorityPin {
        self.pin
    }

    /// When the authority's certificate expires, and with it everything that it has signed.
    pub fn valid_until(&self) -> SystemTime {
        self.until
    }

    /// The authority's certificate, which every node and client of the cluster trusts.
    pub fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }

    /// The private key in PEM. The security of the whole cluster depends on it.
    pub fn key_pem(&self) -> String {
        self.issuer.key().serialize_pem()
    }

    /// Issues credentials for a node. With them it can accept connections, dial its peers, and act
    /// as a client.
    pub fn issue_node(&self, node: NodeId) -> Result<Credentials, CredentialsError> {
        self.issue(Principal::Node(node), Validity::usual())
    }

    /// Issues credentials for a client.
    pub fn issue_client(&self, name: &str) -> Result<Credentials, CredentialsError> {
        self.issue(Principal::Client { name: name.to_string() }, Validity::usual())
    }

    /// Issues credentials for a principal, with a new key.
    pub fn issue(&self, principal: Principal, validity: Validity) -> Result<Credentials, CredentialsError> {
        let key = new_key()?;
        let certificate_pem = self.certify(&key, &principal, validity)?;
        Credentials::from_pem(&certificate_pem, &key.serialize_pem(), &self.certificate_pem)
    }

    /// Signs a certificate for the key of a request, for a new member or a renewal. The caller
    /// alone decides about the principal and the validity. Returns PEM.
    pub fn sign(
        &self,
        request: &CertificateRequest,
        principal: &Principal,
        validity: Validity,
    ) -> Result<String, CredentialsError> {
        self.certify(request.key(), principal, validity)
    }

    fn certify(
        &self,
        key: &impl PublicKeyData,
        principal: &Principal,
        validity: Validity,
    ) -> Result<String, CredentialsError> {
        // A certificate must not outlive the authority: it would become invalid early, before its
        // owner renews it.
        let validity = Validity { until: validity.until.min(self.until), ..validity };
        let mut params = params(principal.to_string(), validity);
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        params.subject_alt_names = vec![uri(&principal.uri(self.cluster))?];
        match principal {
            Principal::Node(node) => {
                params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
                params.subject_alt_names.push(dns(&principal::node_server_name(self.cluster, *node))?);
                params.subject_alt_names.push(dns(&principal::cluster_server_name(self.cluster))?);
            }
            Principal::Client { name } if !principal::is_client_name(name) => {
                let what = format!("{name:?} is not a valid client name (1 to 64 letters, digits, '.', '_', '-')");
                return Err(CredentialsError::Issue { what });
            }
            Principal::Client { .. } => {}
        }
        Ok(params.signed_by(key, &self.issuer).map_err(not_issued)?.pem())
    }
}

impl fmt::Debug for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Authority").field("cluster", &self.cluster).finish_non_exhaustive()
    }
}

pub(crate) fn params(common_name: String, validity: Validity) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params.not_before = validity.from.into();
    params.not_after = validity.until.into();
    let mut serial: [u8; 16] = crate::crypto::random_bytes();
    // A serial number is a positive integer without leading zeros.
    serial[0] = serial[0] & 0x7f | 0x40;
    params.serial_number = Some(SerialNumber::from_slice(&serial));
    params
}

fn uri(text: &str) -> Result<SanType, CredentialsError> {
    Ok(SanType::URI(text.try_into().map_err(not_issued)?))
}

pub(crate) fn dns(text: &str) -> Result<SanType, CredentialsError> {
    Ok(SanType::DnsName(text.try_into().map_err(not_issued)?))
}

pub(crate) fn not_issued(error: impl fmt::Display) -> CredentialsError {
    CredentialsError::Issue { what: error.to_string() }
}
