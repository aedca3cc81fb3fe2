//! The side that joins a cluster. It connects to a node, verifies the node with the token, sends
//! the request and returns credentials.
//!
//! It trusts only the token. Before it sends anything, the node must present a certificate of the
//! authority that the token names. It then checks that the answer contains a certificate for its
//! own key, from that authority, with a principal that matches the token. There is one attempt and
//! no retry. A join that is repeated with the same key continues where it was interrupted. Tests
//! are in `tests/net/enrolment.rs`.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use outboard_identity::join::{
    ADVERTISED_BYTES_MAX, JOIN_ANSWER_BYTES_MAX, JOIN_DETAILS_BYTES_MAX, JOIN_REQUEST_BYTES_MAX, JoinAnswer, JoinFrame,
    JoinRejection, Statement, decode, encode, signed_bytes,
};
use outboard_identity::{
    CLIENT_NAME_BYTES_MAX, ClusterId, Credentials, CredentialsError, IdentityKey, JOIN_SERVER_NAME, NodeCheck,
    NodeVerifier, Principal, Token, crypto,
};
use quinn::{ClientConfig, Connection, Endpoint, TokioRuntime};
use tokio::time::timeout;

use crate::error::NetError;
use crate::frame::read_frame;
use crate::join_server::DECISION_TIMEOUT;
use crate::lane::StreamKind;
use crate::refusal::{CloseCause, CloseCode, RejectReason};
use crate::{tls, transport};

/// Time within which the node must accept the connection.
pub const JOIN_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Time within which the decision must arrive. It is a little longer than the node's own timeout.
const ANSWER_TIMEOUT: Duration = DECISION_TIMEOUT.saturating_add(Duration::from_secs(5));
/// Time within which the last packets must be sent.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(200);

/// What a joining node or client sends.
#[derive(Debug)]
pub struct JoinParams<'a> {
    /// The private key, which is not sent. Save it before the join
    /// ([`IdentityKey::load_or_create`]), so that an interrupted join can be continued.
    pub key: &'a IdentityKey,
    /// The cluster that the node or client already belongs to, if any.
    pub cluster: Option<ClusterId>,
    /// The requested name. If it is empty, the cluster chooses one.
    pub name: String,
    /// The address at which the other nodes can reach this node, as `host:port`. Empty for a
    /// client.
    pub advertised: String,
    /// Further data for the node, which is opaque to this crate. At most
    /// [`JOIN_DETAILS_BYTES_MAX`](crate::JOIN_DETAILS_BYTES_MAX) bytes.
    pub details: Vec<u8>,
}

/// The result of a successful join.
#[derive(Debug)]
pub struct JoinOutcome {
    /// The new credentials, which the caller must save.
    pub credentials: Credentials,
    /// The member list, which is opaque to this crate.
    pub members: Bytes,
}

/// Tries once to join the cluster at one node. Needs a tokio runtime, and takes about 40 seconds at
/// most.
pub async fn join(address: SocketAddr, token: &Token, params: JoinParams<'_>) -> Result<JoinOutcome, JoinError> {
    check_length(&params)?;
    let verifier = NodeVerifier::new(token.pin());
    let endpoint = endpoint(address)?;
    let joined = async {
        let connection = connect(&endpoint, address, &verifier).await?;
        let joined = exchange(address, &connection, &verifier, token, params).await;
        CloseCode::Done.close(&connection, None);
        joined
    };
    let joined = joined.await;
    // There is no need to wait longer for a node that does not respond.
    timeout(CLOSE_TIMEOUT, endpoint.wait_idle()).await.ok();
    joined
}

/// Returns the address from which this machine sends packets to `target`. Other machines on that
/// network can usually reach it there. Sends nothing. Returns None if there is no route.
pub fn local_address_for(target: SocketAddr) -> Option<IpAddr> {
    let any = match target {
        SocketAddr::V4(_) => SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)),
        SocketAddr::V6(_) => SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0)),
    };
    let socket = std::net::UdpSocket::bind(any).ok()?;
    socket.connect(target).ok()?;
    socket.local_addr().ok().map(|address| address.ip())
}

/// Why a join failed. Each error says what to check.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// Nothing responds at the address.
    #[error(
        "no response from {address} within {seconds} s: no node listens there, or a firewall blocks UDP \
         (the node's port must be open for UDP, not TCP)"
    )]
    NoAnswer {
        /// The address that was dialled.
        address: SocketAddr,
        /// The timeout, in seconds.
        seconds: u64,
    },
    /// The authority's public key does not match the pin in the token.
    #[error(
        "{address} does not belong to the cluster that issued this token: its certificate authority has another key. \
         Either the address is wrong or the connection was intercepted; nothing was sent"
    )]
    WrongAuthority {
        /// The address that was dialled.
        address: SocketAddr,
    },
    /// The authority is correct, but the node's own certificate is not valid.
    #[error("the certificate of {address} is not valid: {what}")]
    NodeCertificate {
        /// The address that was dialled.
        address: SocketAddr,
        /// The cause. If the certificate seems to have expired, this machine's clock may be wrong.
        what: String,
    },
    /// The program at this address does not accept joins.
    #[error("{address} does not accept joins: it runs another program or version, or joins are disabled")]
    NotEnrolling {
        /// The address that was dialled.
        address: SocketAddr,
    },
    /// The node or client already belongs to another cluster.
    #[error("this directory already belongs to the cluster {here}, and the token is for another cluster, {there}")]
    OtherCluster {
        /// The current cluster.
        here: ClusterId,
        /// The cluster that the token is for.
        there: ClusterId,
    },
    /// Too many nodes and clients are joining.
    #[error("too many nodes and clients are joining at {address}: try again later, or use another node")]
    Busy {
        /// The address that was dialled.
        address: SocketAddr,
    },
    /// The cluster rejected the join.
    #[error("{0}")]
    Refused(JoinRejection),
    /// The connection was lost after the request was sent, so the join may have succeeded.
    #[error("lost the connection to {address} before it responded: {what}")]
    Lost {
        /// The address that was dialled.
        address: SocketAddr,
        /// The cause.
        what: String,
    },
    /// The answer is invalid.
    #[error("{address} sent an invalid response: {what}")]
    BadAnswer {
        /// The address that was dialled.
        address: SocketAddr,
        /// What is wrong with the answer.
        what: String,
    },
    /// A part of the request is too long. Nothing was sent.
    #[error("the {what} of the join request is too long: {bytes} bytes (maximum: {max})")]
    TooLarge {
        /// The part that is too long.
        what: &'static str,
        /// The length, in bytes.
        bytes: usize,
        /// The limit, in bytes.
        max: usize,
    },
    /// The UDP socket could not be opened.
    #[error("cannot open a UDP socket: {source}")]
    Socket {
        /// The error from the operating system.
        source: io::Error,
    },
}

pub(crate) fn endpoint(address: SocketAddr) -> Result<Endpoint, JoinError> {
    let any = match address {
        SocketAddr::V4(_) => SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)),
        SocketAddr::V6(_) => SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0)),
    };
    let socket = std::net::UdpSocket::bind(any).map_err(|source| JoinError::Socket { source })?;
    let config = transport::endpoint_config(&crypto::random_bytes::<32>());
    Endpoint::new(config, None, socket, Arc::new(TokioRuntime)).map_err(|source| JoinError::Socket { source })
}

async fn connect(
    endpoint: &Endpoint,
    address: SocketAddr,
    verifier: &Arc<NodeVerifier>,
) -> Result<Connection, JoinError> {
    let lost = |what: String| JoinError::Lost { address, what };
    let crypto = tls::join_config(verifier.clone()).map_err(|error: NetError| lost(error.to_string()))?;
    let mut config = ClientConfig::new(Arc::new(crypto));
    config.transport_config(transport::client_transport());
    let connecting = endpoint.connect_with(config, address, JOIN_SERVER_NAME);
    let connecting = connecting.map_err(|error| lost(error.to_string()))?;
    let seconds = JOIN_CONNECT_TIMEOUT.as_secs();
    match timeout(JOIN_CONNECT_TIMEOUT, connecting).await {
        Ok(Ok(connection)) => Ok(connection),
        Ok(Err(error)) => Err(match (verifier.result(), CloseCause::of(&error).0) {
            (Some(NodeCheck::OtherAuthority), _) => JoinError::WrongAuthority { address },
            (Some(NodeCheck::BadCertificate(what)), _) => JoinError::NodeCertificate { address, what },
            (_, CloseCause::Refused(RejectReason::Protocol)) => JoinError::NotEnrolling { address },
            (_, CloseCause::Refused(RejectReason::Busy)) => JoinError::Busy { address },
            (_, CloseCause::TimedOut) => JoinError::NoAnswer { address, seconds },
            (_, cause @ (CloseCause::Refused(_) | CloseCause::BrokenOff | CloseCause::Other(_))) => {
                lost(cause.to_string())
            }
        }),
        Err(_) => Err(JoinError::NoAnswer { address, seconds }),
    }
}

async fn exchange(
    address: SocketAddr,
    connection: &Connection,
    verifier: &NodeVerifier,
    token: &Token,
    params: JoinParams<'_>,
) -> Result<JoinOutcome, JoinError> {
    let Some(NodeCheck::Good { cluster, ca }) = verifier.result() else {
        panic!("a connection exists only after the node's certificate was verified");
    };
    let node = tls::peer_identity(connection).map(|holder| holder.principal);
    if !matches!(node, Ok(Principal::Node(_))) {
        let what = "it does not belong to a node".to_string();
        return Err(JoinError::NodeCertificate { address, what });
    }
    if let Some(here) = params.cluster.filter(|here| *here != cluster) {
        return Err(JoinError::OtherCluster { here, there: cluster });
    }
    let request = request(connection, cluster, token, &params);
    let answer = match timeout(ANSWER_TIMEOUT, send_request(connection, &request)).await {
        Ok(Ok(answer)) => answer,
        Ok(Err(what)) => return Err(lost(address, connection, what).await),
        Err(_) => return Err(JoinError::Lost { address, what: "it did not respond before the timeout".to_string() }),
    };
    let answer = decode(&answer, JOIN_ANSWER_BYTES_MAX);
    match answer.map_err(|error| JoinError::BadAnswer { address, what: error.to_string() })? {
        JoinAnswer::Refused(why) => Err(JoinError::Refused(why)),
        JoinAnswer::Admitted { certificate_pem, ca_pem, members } => {
            let credentials = Credentials::of_key(params.key, &certificate_pem, &ca_pem);
            let credentials = credentials.and_then(|credentials| check(credentials, token, &ca));
            let credentials = credentials.map_err(|error| JoinError::BadAnswer { address, what: error.to_string() })?;
            Ok(JoinOutcome { credentials, members: members.into() })
        }
    }
}

fn check_length(params: &JoinParams<'_>) -> Result<(), JoinError> {
    let parts = [
        ("name", params.name.len(), CLIENT_NAME_BYTES_MAX),
        ("advertised address", params.advertised.len(), ADVERTISED_BYTES_MAX),
        ("opaque part", params.details.len(), JOIN_DETAILS_BYTES_MAX),
    ];
    match parts.into_iter().find(|(_, bytes, max)| bytes > max) {
        Some((what, bytes, max)) => Err(JoinError::TooLarge { what, bytes, max }),
        None => Ok(()),
    }
}

/// Encodes the complete join request, as it is sent on the stream.
fn request(connection: &Connection, cluster: ClusterId, token: &Token, params: &JoinParams<'_>) -> Vec<u8> {
    let statement = encode(&Statement {
        cluster: cluster.0,
        request: params.key.request().der().to_vec(),
        name: params.name.clone(),
        advertised: params.advertised.clone(),
        details: params.details.clone(),
    });
    let proof = token.sign(&signed_bytes(&tls::join_binding(connection), &statement));
    let frame = encode(&JoinFrame { token: token.id(), proof, statement });
    assert!(frame.len() <= JOIN_REQUEST_BYTES_MAX, "what an offer may hold fits a request");
    let mut bytes = vec![StreamKind::Join.byte()];
    bytes.extend_from_slice(&(frame.len() as u32).to_le_bytes());
    bytes.extend_from_slice(&frame);
    bytes
}

async fn send_request(connection: &Connection, request: &[u8]) -> Result<Bytes, String> {
    let (mut send, mut receive) = connection.open_bi().await.map_err(|error| error.to_string())?;
    send.write_all(request).await.map_err(|error| error.to_string())?;
    send.finish().map_err(|error| error.to_string())?;
    let answer = read_frame(&mut receive, JOIN_ANSWER_BYTES_MAX).await.map_err(|error| error.to_string())?;
    answer.ok_or_else(|| "the stream ended".to_string())
}

/// Returns the cause of a failed stream. The connection learns the cause only shortly after the
/// stream fails.
async fn lost(address: SocketAddr, connection: &Connection, what: String) -> JoinError {
    match timeout(Duration::from_millis(500), connection.closed()).await {
        Err(_) => JoinError::Lost { address, what },
        Ok(error) => match CloseCause::of(&error).0 {
            CloseCause::Refused(RejectReason::Busy) => JoinError::Busy { address },
            cause @ (CloseCause::Refused(_) | CloseCause::TimedOut | CloseCause::BrokenOff | CloseCause::Other(_)) => {
                JoinError::Lost { address, what: cause.to_string() }
            }
        },
    }
}

/// Checks that the certificate matches the token's purpose and that the authority named in the
/// token signed it.
fn check(credentials: Credentials, token: &Token, ca: &[u8]) -> Result<Credentials, CredentialsError> {
    let wrong = |what: &str| Err(CredentialsError::Issue { what: what.to_string() });
    if credentials.authority_pin() != token.pin() {
        return wrong("it is not from the certificate authority that the token names");
    }
    if !credentials.is_signed_by(ca) {
        return wrong("the certificate authority did not sign it");
    }
    let is_node = matches!(credentials.principal(), Principal::Node(_));
    if is_node != token.purpose().is_node() {
        return wrong("its purpose is not that of the token");
    }
    Ok(credentials)
}
