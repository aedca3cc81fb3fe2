//! The TLS configuration: version 1.3, certificates of the cluster's authority on both sides, no
//! session resumption and no 0-RTT.
//!
//! Without resumption, every connection verifies both certificates again, so an expired certificate
//! cannot be used for a new connection. A handshake takes about a millisecond, and connections last
//! for days.
//!
//! rustls verifies the chain to the cluster's own authority (so nodes and clients of other clusters
//! cannot connect at all), the validity period, the key usage (a client's certificate cannot be
//! used by a server), and the server name, which contains the cluster and the node.
//!
//! A joining node or client has no certificate yet. If joins are enabled, TLS therefore also
//! accepts connections without one, and `serve.rs` closes them if they request anything but a join.
//!
//! The time comes from a [`TimeSource`], but is never before the moment when this side's own
//! certificate was signed. A clock that is behind therefore does not reject valid certificates.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use outboard_identity::join::EXPORTER_LABEL;
use outboard_identity::{
    CLOCK_SKEW_MAX, CertificateIdentity, ClusterId, Credentials, IdentityError, crypto, parse_node_server_name,
};
use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ClientHello, ResolvesServerCert, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use rustls::time_provider::TimeProvider;
use rustls::version::TLS13;
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, RootCertStore, SignatureScheme};

use quinn::Connection;
use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use tokio::sync::watch;

use crate::error::NetError;
use crate::options::TimeSource;
use crate::rivals::Rivals;

/// The protocol between nodes.
const ALPN_PEER: &str = "outboard-peer/1";
/// The protocol between clients and nodes.
pub(crate) const ALPN_CLIENT: &[u8] = b"outboard-client/1";

/// The protocol for joining a cluster.
pub(crate) const ALPN_JOIN: &[u8] = b"outboard-join/1";

/// The protocol of the discovery port.
const ALPN_DISCOVERY: &[u8] = b"outboard-discovery/1";

/// Maximum number of earlier incarnations whose nodes learn that the cluster was recovered.
const EARLIER_INCARNATIONS_MAX: usize = 64;
/// Maximum number of later incarnations from whose calls a node learns that it was left behind.
const LATER_INCARNATIONS_MAX: u64 = 32;

/// Returns the protocol name for nodes of one incarnation of the cluster. A node exchanges frames
/// only with those of its own incarnation. That is 0 until the cluster is recovered from the loss
/// of its majority.
pub(crate) fn peer_protocol(incarnation: u64) -> Vec<u8> {
    match incarnation {
        0 => ALPN_PEER.into(),
        incarnation => format!("{ALPN_PEER}.{incarnation}").into_bytes(),
    }
}

/// Returns the protocol names of the incarnations after this one.
pub(crate) fn later_peer_protocols(incarnation: u64) -> impl Iterator<Item = Vec<u8>> {
    (1..=LATER_INCARNATIONS_MAX).map(move |ahead| peer_protocol(incarnation + ahead))
}

/// What a node accepts, whichever credentials it has.
pub(crate) struct Reception {
    pub(crate) incarnation: u64,
    pub(crate) accepts_joins: bool,
    /// Where to report a call of another cluster.
    pub(crate) rivals: watch::Sender<Rivals>,
}

/// The configuration for incoming connections. Peers and clients use the same port.
pub(crate) fn server_config(
    credentials: &Credentials,
    reception: &Reception,
    time: &TimeSource,
) -> Result<QuicServerConfig, NetError> {
    let Reception { incarnation, accepts_joins, .. } = *reception;
    let shown = Arc::new(CertificateResolver::new(credentials, reception.rivals.clone())?);
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots(credentials)?), crypto::provider());
    let verifier = if accepts_joins { verifier.allow_unauthenticated() } else { verifier };
    let verifier = verifier.build().map_err(|error| NetError::Tls { what: error.to_string() })?;
    let mut config =
        rustls::ServerConfig::builder_with_details(crypto::provider(), CertificateTime::of(credentials, time))
            .with_protocol_versions(&[&TLS13])
            .map_err(not_tls)?
            .with_client_cert_verifier(Arc::new(WithoutIntermediates(verifier)))
            .with_cert_resolver(shown);
    // A node of another incarnation completes the handshake, so that the earlier one can trust what it learns.
    let peers = (0..=incarnation).rev().take(1 + EARLIER_INCARNATIONS_MAX).map(peer_protocol);
    config.alpn_protocols = peers.chain(later_peer_protocols(incarnation)).chain([ALPN_CLIENT.to_vec()]).collect();
    if accepts_joins {
        config.alpn_protocols.push(ALPN_JOIN.to_vec());
    }
    config.send_tls13_tickets = 0;
    config.max_early_data_size = 0;
    config.try_into().map_err(|_| NetError::Tls { what: "no cipher suite for QUIC".to_string() })
}

/// The configuration for outgoing connections with one protocol.
pub(crate) fn client_config(
    credentials: &Credentials,
    alpn: &[u8],
    time: &TimeSource,
) -> Result<QuicClientConfig, NetError> {
    let (certificate, key, _) = credentials.der();
    let mut config =
        rustls::ClientConfig::builder_with_details(crypto::provider(), CertificateTime::of(credentials, time))
            .with_protocol_versions(&[&TLS13])
            .map_err(not_tls)?
            .with_root_certificates(roots(credentials)?)
            .with_client_auth_cert(vec![certificate], key)
            .map_err(not_tls)?;
    config.alpn_protocols = vec![alpn.to_vec()];
    config.resumption = Resumption::disabled();
    config.enable_early_data = false;
    config.try_into().map_err(|_| NetError::Tls { what: "no cipher suite for QUIC".to_string() })
}

/// The configuration for a join: no certificate, and a separate verifier for the node's
/// certificate.
pub(crate) fn join_config(verifier: Arc<dyn ServerCertVerifier>) -> Result<QuicClientConfig, NetError> {
    anonymous_config(verifier, ALPN_JOIN)
}

/// The configuration for a call to a discovery port, which proves who it is after the handshake.
pub(crate) fn discovery_client_config() -> Result<QuicClientConfig, NetError> {
    anonymous_config(Arc::new(AnyCertificate(crypto::provider().signature_verification_algorithms)), ALPN_DISCOVERY)
}

/// The configuration of a discovery port.
pub(crate) fn discovery_server_config(credentials: &Credentials) -> Result<QuicServerConfig, NetError> {
    let (certificate, key, _) = credentials.der();
    let mut config = rustls::ServerConfig::builder_with_provider(crypto::provider())
        .with_protocol_versions(&[&TLS13])
        .map_err(not_tls)?
        .with_no_client_auth()
        .with_single_cert(vec![certificate], key)
        .map_err(not_tls)?;
    config.alpn_protocols = vec![ALPN_DISCOVERY.to_vec()];
    config.send_tls13_tickets = 0;
    config.try_into().map_err(|_| NetError::Tls { what: "no cipher suite for QUIC".to_string() })
}

fn anonymous_config(verifier: Arc<dyn ServerCertVerifier>, alpn: &[u8]) -> Result<QuicClientConfig, NetError> {
    let mut config = rustls::ClientConfig::builder_with_provider(crypto::provider())
        .with_protocol_versions(&[&TLS13])
        .map_err(not_tls)?
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_no_client_auth();
    config.alpn_protocols = vec![alpn.to_vec()];
    config.resumption = Resumption::disabled();
    config.enable_early_data = false;
    config.try_into().map_err(|_| NetError::Tls { what: "no cipher suite for QUIC".to_string() })
}

/// Accepts every certificate whose key the other side has.
#[derive(Debug)]
struct AnyCertificate(WebPkiSupportedAlgorithms);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(rustls::PeerIncompatible::Tls13RequiredForQuic.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}

/// Rejects certificate chains with intermediates before any signature is verified. The authority
/// signs all certificates directly, so a valid chain has no intermediates. A crafted chain could
/// cost up to a hundred signature checks.
#[derive(Debug)]
struct WithoutIntermediates(Arc<dyn ClientCertVerifier>);

impl ClientCertVerifier for WithoutIntermediates {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }

    fn client_auth_mandatory(&self) -> bool {
        self.0.client_auth_mandatory()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        if !intermediates.is_empty() {
            return Err(CertificateError::UnknownIssuer.into());
        }
        self.0.verify_client_cert(end_entity, intermediates, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.0.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.0.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}

/// The clock for checking the other side's certificate.
#[derive(Debug)]
struct CertificateTime {
    source: TimeSource,
    /// When this side's own certificate was signed.
    signed: SystemTime,
}

impl CertificateTime {
    fn of(credentials: &Credentials, source: &TimeSource) -> Arc<dyn TimeProvider> {
        Arc::new(CertificateTime { source: source.clone(), signed: credentials.valid_from() + CLOCK_SKEW_MAX })
    }
}

impl TimeProvider for CertificateTime {
    fn current_time(&self) -> Option<UnixTime> {
        let now = self.source.now().max(self.signed);
        Some(UnixTime::since_unix_epoch(now.duration_since(UNIX_EPOCH).unwrap_or_default()))
    }
}

/// Selects the certificate chain that a node presents. Only joining nodes and clients get the
/// authority's certificate, because all others already have it.
///
/// It also reports the calls of other clusters. Only here is the name that they ask for known even
/// if they have another incarnation.
#[derive(Debug)]
struct CertificateResolver {
    own: Arc<CertifiedKey>,
    with_authority: Arc<CertifiedKey>,
    cluster: ClusterId,
    rivals: watch::Sender<Rivals>,
}

impl CertificateResolver {
    fn new(credentials: &Credentials, rivals: watch::Sender<Rivals>) -> Result<CertificateResolver, NetError> {
        let (certificate, key, ca) = credentials.der();
        let own = CertifiedKey::from_der(vec![certificate.clone()], key, &crypto::provider()).map_err(not_tls)?;
        let with_authority = CertifiedKey::new(vec![certificate, ca], own.key.clone());
        let cluster = credentials.cluster();
        Ok(CertificateResolver { own: Arc::new(own), with_authority: Arc::new(with_authority), cluster, rivals })
    }
}

impl ResolvesServerCert for CertificateResolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        if hello.alpn().is_some_and(|mut offered| offered.any(|protocol| protocol.starts_with(ALPN_PEER.as_bytes())))
            && let Some((cluster, _)) = hello.server_name().and_then(parse_node_server_name)
            && cluster != self.cluster
        {
            self.rivals.send_modify(|rivals| rivals.caller = Some(cluster));
        }
        let joins = hello.alpn().is_some_and(|mut offered| offered.any(|protocol| protocol == ALPN_JOIN));
        Some(if joins { self.with_authority.clone() } else { self.own.clone() })
    }
}

fn roots(credentials: &Credentials) -> Result<RootCertStore, NetError> {
    let mut roots = RootCertStore::empty();
    credentials.trusted().iter().try_for_each(|ca| roots.add(ca.clone())).map_err(not_tls)?;
    Ok(roots)
}

fn not_tls(error: rustls::Error) -> NetError {
    NetError::Tls { what: error.to_string() }
}

/// Returns the identity of the other side of a connection, or an error if it presented no
/// certificate.
pub(crate) fn peer_identity(connection: &Connection) -> Result<CertificateIdentity, IdentityError> {
    let chain = connection.peer_identity().and_then(|chain| chain.downcast::<Vec<CertificateDer<'static>>>().ok());
    CertificateIdentity::from_chain(&chain.unwrap_or_default())
}

/// Returns a value that only the two sides of this connection can derive. A proof that signs it is
/// useless on any other connection.
pub(crate) fn join_binding(connection: &Connection) -> [u8; 32] {
    let mut exported = [0; 32];
    let exporting = connection.export_keying_material(&mut exported, EXPORTER_LABEL, b"");
    exporting.expect("TLS can export 32 bytes");
    exported
}
