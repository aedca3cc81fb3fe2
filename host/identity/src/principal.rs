//! Identities in certificates: a cluster, and one of its nodes or clients.
//!
//! A certificate contains the identity as one URI, `spiffe://<cluster>/node/<id>` or
//! `spiffe://<cluster>/client/<name>`, which does not depend on network addresses. A certificate
//! without exactly one such URI is rejected. Tests are at the end of this file.

use std::fmt;
use std::str::FromStr;
use std::time::{Duration, SystemTime};

use outboard_raft::NodeId;
use outboard_wire::command::Owner;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde::{Deserialize, Serialize};
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};

use crate::base32;

/// Maximum length of a client name, in bytes.
pub const CLIENT_NAME_BYTES_MAX: usize = 64;

const SCHEME: &str = "spiffe://";
const DIGITS: usize = 26;
/// The text of a cluster id is that of a number of 20 bytes without these digits.
const LEADING_ZEROS: &str = "000000";

/// The id of a cluster, a random number that is chosen when the cluster is created. Its text is
/// `c-` and 26 characters.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Hash)]
pub struct ClusterId(pub u128);

impl ClusterId {
    /// Creates a random id.
    pub fn random() -> ClusterId {
        ClusterId(u128::from_le_bytes(crate::crypto::random_bytes()))
    }

    /// The first characters, for messages. They are enough to tell clusters apart on a screen, but
    /// must not be used for comparisons.
    pub fn short(&self) -> String {
        self.to_string()[..8].to_string()
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digits = base32::encode(&[&[0; 4][..], &self.0.to_be_bytes()].concat());
        write!(f, "c-{}", &digits[LEADING_ZEROS.len()..])
    }
}

impl fmt::Debug for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for ClusterId {
    type Err = IdentityError;

    fn from_str(text: &str) -> Result<ClusterId, IdentityError> {
        let wrong = || IdentityError(format!("{text:?} is not a cluster id (c- and {DIGITS} characters)"));
        let digits = format!("{LEADING_ZEROS}{}", text.strip_prefix("c-").ok_or_else(wrong)?);
        let Some([0, 0, 0, 0, value @ ..]) = base32::decode::<20>(digits.as_bytes()) else { return Err(wrong()) };
        Ok(ClusterId(u128::from_be_bytes(value)))
    }
}

/// The owner of a certificate.
#[derive(Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Debug, Serialize, Deserialize)]
#[serde(from = "Owner", into = "Owner")]
pub enum Principal {
    /// A node that is or will be a member of the cluster.
    Node(NodeId),
    /// A client. Its permissions are not defined in this crate.
    Client {
        /// A name of 1 to [`CLIENT_NAME_BYTES_MAX`] letters, digits, `.`, `_` or `-`.
        name: String,
    },
}

impl From<Owner> for Principal {
    fn from(owner: Owner) -> Principal {
        match owner {
            Owner::Node(node) => Principal::Node(NodeId(node)),
            Owner::Client(name) => Principal::Client { name },
        }
    }
}

impl From<Principal> for Owner {
    fn from(principal: Principal) -> Owner {
        match principal {
            Principal::Node(node) => Owner::Node(node.0),
            Principal::Client { name } => Owner::Client(name),
        }
    }
}

impl Principal {
    /// The URI that identifies the principal in a certificate.
    pub fn uri(&self, cluster: ClusterId) -> String {
        match self {
            Principal::Node(id) => format!("{SCHEME}{cluster}/node/{}", id.0),
            Principal::Client { name } => format!("{SCHEME}{cluster}/client/{name}"),
        }
    }

    /// Parses the result of [`Principal::uri`].
    pub fn parse_uri(uri: &str) -> Result<(ClusterId, Principal), IdentityError> {
        let wrong = || IdentityError(format!("{uri:?} does not identify a node or client"));
        let mut parts = uri.strip_prefix(SCHEME).ok_or_else(wrong)?.split('/');
        let (Some(cluster), Some(kind), Some(name), None) = (parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return Err(wrong());
        };
        let cluster = cluster.parse()?;
        let principal = match kind {
            "node" if name.bytes().all(|byte| byte.is_ascii_digit()) => {
                Principal::Node(NodeId(name.parse().map_err(|_| wrong())?))
            }
            "client" if is_client_name(name) => Principal::Client { name: name.to_string() },
            _ => return Err(wrong()),
        };
        Ok((cluster, principal))
    }

    /// Returns the principal of a certificate that TLS has already verified.
    pub fn from_certificate(der: &[u8]) -> Result<(ClusterId, Principal), IdentityError> {
        Principal::parse_uri(&certificate_uri(der)?)
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Principal::Node(id) => write!(f, "node {}", id.0),
            Principal::Client { name } => write!(f, "client {name}"),
        }
    }
}

/// The serial number of a certificate. The [`Authority`](crate::Authority) chooses it at random, so
/// it is unique.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Serialize, Deserialize)]
pub struct Serial(pub u128);

impl fmt::Display for Serial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Debug for Serial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for Serial {
    type Err = IdentityError;

    fn from_str(text: &str) -> Result<Serial, IdentityError> {
        let wrong = || IdentityError(format!("{text:?} is not a serial number (32 hexadecimal digits)"));
        let legal = text.len() == 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        if !legal {
            return Err(wrong());
        }
        u128::from_str_radix(text, 16).map(Serial).map_err(|_| wrong())
    }
}

/// The identity in a certificate that TLS has verified.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct CertificateIdentity {
    /// The cluster that issued the certificate.
    pub cluster: ClusterId,
    /// The owner.
    pub principal: Principal,
    /// The certificate's serial number.
    pub serial: Serial,
}

impl CertificateIdentity {
    /// Parses a certificate.
    pub fn from_certificate(der: &[u8]) -> Result<CertificateIdentity, IdentityError> {
        let (cluster, principal) = Principal::parse_uri(&certificate_uri(der)?)?;
        let (_, certificate) = parse(der)?;
        let mut serial = 0u128;
        for byte in certificate.raw_serial() {
            if serial >> 120 != 0 {
                return Err(IdentityError("the certificate's serial number is too long".to_string()));
            }
            serial = serial << 8 | u128::from(*byte);
        }
        Ok(CertificateIdentity { cluster, principal, serial: Serial(serial) })
    }

    /// Returns the identity in the first certificate of a chain, which is the owner's. An empty
    /// chain is an error.
    pub fn from_chain(chain: &[CertificateDer<'_>]) -> Result<CertificateIdentity, IdentityError> {
        let certificate = chain.first().ok_or_else(|| IdentityError("no certificate was presented".to_string()))?;
        CertificateIdentity::from_certificate(certificate)
    }
}

/// An identity that cannot be parsed. The text describes the problem.
#[derive(Clone, Eq, PartialEq, Debug, thiserror::Error)]
#[error("{0}")]
pub struct IdentityError(pub(crate) String);

/// Whether a client can have this name.
pub(crate) fn is_client_name(name: &str) -> bool {
    (1..=CLIENT_NAME_BYTES_MAX).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

/// The URI in an authority's certificate, which identifies only the cluster.
pub(crate) fn authority_uri(cluster: ClusterId) -> String {
    format!("{SCHEME}{cluster}")
}

/// Returns the cluster of an authority's certificate.
pub(crate) fn authority_cluster(der: &[u8]) -> Result<ClusterId, IdentityError> {
    let uri = certificate_uri(der)?;
    uri.strip_prefix(SCHEME).ok_or_else(|| IdentityError(format!("{uri:?} does not identify a cluster")))?.parse()
}

/// The server name for a connection to this node. Only this node's certificate contains it, so
/// rustls checks the node and the cluster.
pub fn node_server_name(cluster: ClusterId, node: NodeId) -> String {
    format!("n{}.{cluster}.outboard", node.0)
}

/// Parses the result of [`node_server_name`].
pub fn parse_node_server_name(name: &str) -> Option<(ClusterId, NodeId)> {
    let (node, cluster) = name.strip_prefix('n')?.strip_suffix(".outboard")?.split_once('.')?;
    Some((cluster.parse().ok()?, NodeId(node.parse().ok()?)))
}

/// The server name for a connection to any node of the cluster. The certificates of all nodes
/// contain it.
pub fn cluster_server_name(cluster: ClusterId) -> String {
    format!("{cluster}.outboard")
}

/// Returns the public key of a certificate (SPKI in DER).
pub(crate) fn public_key(der: &[u8]) -> Result<Vec<u8>, IdentityError> {
    let (_, certificate) = parse(der)?;
    Ok(certificate.public_key().raw.to_vec())
}

/// Whether the authority's key has signed the certificate.
pub(crate) fn is_signed_by(certificate: &[u8], authority: &[u8]) -> Result<bool, IdentityError> {
    let ((_, certificate), (_, authority)) = (parse(certificate)?, parse(authority)?);
    Ok(certificate.verify_signature(Some(authority.public_key())).is_ok())
}

/// Returns the start and the end of a certificate's validity.
pub(crate) fn validity(der: &[u8]) -> Result<(SystemTime, SystemTime), IdentityError> {
    let (_, certificate) = parse(der)?;
    let time = |time: x509_parser::time::ASN1Time| {
        let seconds = u64::try_from(time.timestamp()).unwrap_or(0);
        SystemTime::UNIX_EPOCH + Duration::from_secs(seconds)
    };
    Ok((time(certificate.validity().not_before), time(certificate.validity().not_after)))
}

/// Returns when the first of the certificates in a PEM text expires, or `None` if it has none.
pub fn first_expiry(pem: &[u8]) -> Option<SystemTime> {
    CertificateDer::pem_slice_iter(pem).filter_map(|der| Some(validity(&der.ok()?).ok()?.1)).min()
}

/// Formats a time in UTC, for messages.
pub fn date(time: SystemTime) -> String {
    let seconds = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs();
    let date =
        i64::try_from(seconds).ok().and_then(|seconds| x509_parser::time::ASN1Time::from_timestamp(seconds).ok());
    date.map_or_else(|| format!("{seconds} s after 1970"), |date| date.to_string())
}

fn certificate_uri(der: &[u8]) -> Result<String, IdentityError> {
    let (_, certificate) = parse(der)?;
    let names = certificate.subject_alternative_name().map_err(unreadable)?;
    let mut uris = names
        .iter()
        .flat_map(|names| &names.value.general_names)
        .filter_map(|name| if let GeneralName::URI(uri) = name { Some(*uri) } else { None });
    match (uris.next(), uris.next()) {
        (Some(uri), None) => Ok(uri.to_string()),
        (None, _) => Err(IdentityError("the certificate does not contain a URI".to_string())),
        (Some(_), Some(_)) => Err(IdentityError("the certificate has more than one URI".to_string())),
    }
}

/// The server name for a join. A joining node or client does not know the cluster's id yet, so no
/// certificate contains this name, and only the authority's key is checked.
pub const JOIN_SERVER_NAME: &str = "join.outboard";

fn parse(der: &[u8]) -> Result<(&[u8], X509Certificate<'_>), IdentityError> {
    X509Certificate::from_der(der).map_err(unreadable)
}

fn unreadable(error: impl fmt::Display) -> IdentityError {
    IdentityError(format!("the certificate is malformed: {error}"))
}

/// The hash of a joining node's or client's public key, which identifies it until it gets a name.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Serialize, Deserialize)]
pub struct KeyHash(pub [u8; 32]);

impl KeyHash {
    /// Hashes a public key (SPKI in DER).
    pub(crate) fn of(public_key: &[u8]) -> KeyHash {
        KeyHash(blake3::derive_key("outboard joiner's public key 1", public_key))
    }
}

impl fmt::Display for KeyHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for KeyHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_id_is_read_back_from_its_text() {
        for value in [0, 1, 31, 32, 1 << 127, u128::MAX, 0x0123_4567_89ab_cdef_0123_4567_89ab_cdef] {
            let text = ClusterId(value).to_string();
            assert_eq!(text.len(), 28);
            assert_eq!(text.parse(), Ok(ClusterId(value)));
        }
        assert_ne!(ClusterId::random(), ClusterId::random());
    }

    #[test]
    fn text_that_is_no_cluster_id_is_refused() {
        let overflow = format!("c-{}", "z".repeat(26));
        let foreign = format!("c-{}u", "0".repeat(25));
        for text in ["", "c-", "c-0", overflow.as_str(), foreign.as_str(), "0123456789abcdefghjkmnpqrst"] {
            assert!(text.parse::<ClusterId>().is_err(), "{text:?} was taken");
        }
    }

    #[test]
    fn only_the_server_name_of_a_node_names_one() {
        let cluster = ClusterId::random();
        assert_eq!(parse_node_server_name(&node_server_name(cluster, NodeId(12))), Some((cluster, NodeId(12))));
        for other in [&cluster_server_name(cluster), JOIN_SERVER_NAME, "n1.example.outboard", "n.outboard", ""] {
            assert_eq!(parse_node_server_name(other), None, "{other}");
        }
    }

    #[test]
    fn a_principal_is_read_back_from_its_uri() {
        let cluster = ClusterId(77);
        for principal in [
            Principal::Node(NodeId(1)),
            Principal::Node(NodeId(u64::MAX)),
            Principal::Client { name: "ana.w-1_x".to_string() },
        ] {
            assert_eq!(Principal::parse_uri(&principal.uri(cluster)), Ok((cluster, principal)));
        }
    }

    #[test]
    fn a_uri_without_a_valid_principal_is_rejected() {
        let cluster = ClusterId(77);
        let long = format!("spiffe://{cluster}/client/{}", "a".repeat(65));
        for uri in [
            "https://x/node/1".to_string(),
            format!("spiffe://{cluster}"),
            format!("spiffe://{cluster}/node/"),
            format!("spiffe://{cluster}/node/+1"),
            format!("spiffe://{cluster}/node/1/2"),
            format!("spiffe://{cluster}/node/99999999999999999999"),
            format!("spiffe://{cluster}/client/"),
            format!("spiffe://{cluster}/client/a b"),
            format!("spiffe://{cluster}/king/1"),
            long,
        ] {
            assert!(Principal::parse_uri(&uri).is_err(), "{uri:?} was taken");
        }
    }
}
