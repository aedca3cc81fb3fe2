//! Unauthorized clients: senders of random datagrams, and QUIC clients that use another protocol.
//! Of the product's crates, they use only the one for certificates.

use bytes::Bytes;
use outboard_identity::Credentials;
use outboard_wire::client::{CommandRequest, Consistency, Request, RequestBody};
use quinn::crypto::rustls::QuicClientConfig;
use quinn::{ClientConfig, Connection, ConnectionError, Endpoint};
use rustls::client::WantsClientCert;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig as TlsConfig, ConfigBuilder, RootCertStore};
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

/// Sends `count` datagrams of various lengths. Every second one looks like the start of a
/// handshake.
pub(crate) fn datagrams_of_garbage(to: SocketAddr, count: usize) {
    const LIKE_QUIC_1: [u8; 6] = [0xc3, 0, 0, 0, 1, 8];
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).expect("a socket can be opened");
    let mut random = outboard_sim::random::Random::new(1);
    for round in 0..count {
        let mut bytes: Vec<u8> = std::iter::repeat_with(|| random.number() as u8).take(round % 1_400 + 1).collect();
        if round % 2 == 0 {
            let shared = LIKE_QUIC_1.len().min(bytes.len());
            bytes[..shared].copy_from_slice(&LIKE_QUIC_1[..shared]);
        }
        socket.send_to(&bytes, to).expect("the datagram can be sent");
    }
}

/// Returns whether a node rejects a QUIC client with these credentials and this protocol (ALPN).
/// The client considers the handshake complete before the node checks the certificate, so this
/// function waits for the node's next message.
pub async fn is_rejected(at: SocketAddr, credentials: &Credentials, protocol: &[u8]) -> bool {
    match connect(at, credentials, protocol).await {
        Ok(connection) => was_closed(&connection).await,
        Err(_) => true,
    }
}

/// Like [`is_rejected`], for a client without a certificate that trusts the authority in these
/// credentials.
pub async fn is_rejected_without_certificate(at: SocketAddr, trusted: &Credentials, protocol: &[u8]) -> bool {
    match connect_with(at, trusted, without_certificate(trusted), protocol).await {
        Ok(connection) => was_closed(&connection).await,
        Err(_) => true,
    }
}

/// Returns whether an authorized client loses its connection after it sends these bytes on a
/// stream.
pub async fn is_disconnected_for(at: SocketAddr, credentials: &Credentials, protocol: &[u8], bytes: &[u8]) -> bool {
    let connection = connect(at, credentials, protocol).await.expect("the node accepts an authorized client");
    let (mut send, _receive) = connection.open_bi().await.expect("a stream can be opened");
    send.write_all(bytes).await.expect("the stream is open");
    send.finish().expect("the stream is open");
    was_closed(&connection).await
}

/// Sends the same command repeatedly over ten connections and never reads a response.
pub(crate) async fn send_and_never_read(at: SocketAddr, credentials: &Credentials, command: &[&str], time: Duration) {
    /// First byte of a stream that carries requests.
    const REQUESTS: u8 = 3;
    let arguments = command.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
    let body = RequestBody::Command(CommandRequest { arguments, consistency: Consistency::Linearizable, id: None });
    let request = Request { timeout_ms: 10_000, body }.encode();
    let frame = |id: u64| {
        let length = u32::try_from(request.len() + 8).expect("the request is short");
        [&length.to_le_bytes()[..], &id.to_le_bytes(), &request].concat()
    };
    let load = async || {
        let connection = connect(at, credentials, b"outboard-client/1").await.ok()?;
        // Dropping the receiving half would signal to the node that the client never reads.
        let (mut send, _receive) = connection.open_bi().await.ok()?;
        send.write_all(&[REQUESTS]).await.ok()?;
        for id in 0.. {
            send.write_all(&frame(id)).await.ok()?;
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Some(())
    };
    let all = async { tokio::join!(load(), load(), load(), load(), load(), load(), load(), load(), load(), load()) };
    drop(tokio::time::timeout(time, all).await);
}

async fn connect(at: SocketAddr, credentials: &Credentials, protocol: &[u8]) -> Result<Connection, ConnectionError> {
    connect_with(at, credentials, with_certificate(credentials), protocol).await
}

async fn connect_with(
    at: SocketAddr,
    trusted: &Credentials,
    mut tls: TlsConfig,
    protocol: &[u8],
) -> Result<Connection, ConnectionError> {
    tls.alpn_protocols = vec![protocol.to_vec()];
    let quic = QuicClientConfig::try_from(tls).expect("the TLS provider supports QUIC");
    let config = ClientConfig::new(Arc::new(quic));
    let endpoint = Endpoint::client((Ipv4Addr::UNSPECIFIED, 0).into()).expect("a socket can be opened");
    let server_name = format!("{}.outboard", trusted.cluster());
    endpoint.connect_with(config, at, &server_name).expect("the client configuration is valid").await
}

/// Returns whether the peer closed the connection explicitly; a timeout does not count.
async fn was_closed(connection: &Connection) -> bool {
    matches!(connection.closed().await, ConnectionError::ConnectionClosed(_) | ConnectionError::ApplicationClosed(_))
}

const VALID: &str = "the credentials are valid";

/// Configuration of a client with a certificate.
fn with_certificate(credentials: &Credentials) -> TlsConfig {
    let chain = vec![CertificateDer::from_pem_slice(credentials.certificate_pem().as_bytes()).expect(VALID)];
    let key = PrivateKeyDer::from_pem_slice(credentials.key_pem().as_bytes()).expect(VALID);
    config_builder(credentials).with_client_auth_cert(chain, key).expect(VALID)
}

/// Configuration of a client without a certificate.
fn without_certificate(trusted: &Credentials) -> TlsConfig {
    config_builder(trusted).with_no_client_auth()
}

/// Starts a configuration that trusts the authority in these credentials.
#[expect(deprecated, reason = "the other provider, aws-lc, would lengthen the first build")]
fn config_builder(credentials: &Credentials) -> ConfigBuilder<TlsConfig, WantsClientCert> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(credentials.ca_pem().as_bytes()).expect(VALID)).expect(VALID);
    TlsConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect("ring supports TLS 1.3")
        .with_root_certificates(roots)
}
