//! The protocol `outboard-discovery/1`, for machines that share a secret and may have no
//! certificates yet. It has a UDP port of its own, because it is needed most while no node runs.
//!
//! ```text
//!   caller ──▶ listener   [proof 32][request]
//!   caller ◀── listener   [proof 32][reply]
//! ```
//!
//! A connection carries one request. The listener's certificate means nothing: both sides prove
//! that they know the [`SharedSecret`]. The caller sends first, so **a request must hold nothing
//! secret.** Requests and replies are opaque to this crate. Tests are in `tests/net/discovery.rs`.

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use outboard_identity::{Authority, ClusterId, SharedSecret, Side, crypto};
use outboard_raft::NodeId;
use quinn::{ClientConfig, Connection, Endpoint, Incoming, SendStream, TokioRuntime};
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::fair_queue::EvictingSlots;
use crate::refusal::CloseCode;
use crate::{join_client, tls, transport};

/// Maximum size of a request or a reply, in bytes.
const MESSAGE_BYTES_MAX: usize = 64 << 10;
/// Time for a handshake and a request, and for the delivery of a reply.
const STEP_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of connections whose request has not arrived yet.
const UNPROVEN_MAX: usize = 64;

/// Accepts calls until the receiver of `calls` is dropped. Needs a tokio runtime.
pub fn listen(socket: UdpSocket, calls: mpsc::Sender<Call>) -> io::Result<()> {
    let credentials = Authority::create(ClusterId::random()).and_then(|authority| authority.issue_node(NodeId(1)));
    let crypto = tls::discovery_server_config(&credentials.map_err(io::Error::other)?).map_err(io::Error::other)?;
    let config = transport::endpoint_config(&crypto::random_bytes::<32>());
    let endpoint = Endpoint::new(config, Some(transport::accepting(crypto)), socket, Arc::new(TokioRuntime))?;
    let unproven = Arc::new(EvictingSlots::new(UNPROVEN_MAX));
    tokio::spawn(async move {
        while let Some(incoming) = endpoint.accept().await.filter(|_| !calls.is_closed()) {
            // A source address first proves that it is real. `retry` fails for one that has.
            let Err(proven) = incoming.retry() else { continue };
            let (incoming, unproven, calls) = (proven.into_incoming(), unproven.clone(), calls.clone());
            tokio::spawn(async move {
                let mut place = unproven.enter(incoming.remote_address());
                tokio::select! {
                    // If too many calls wait, the caller sees a lost connection and tries again.
                    call = Call::read(incoming) => drop(call.map(|call| calls.try_send(call).is_ok())),
                    () = place.evicted() => {}
                    () = tokio::time::sleep(STEP_TIMEOUT) => {}
                }
            });
        }
    });
    Ok(())
}

/// A request that has arrived. Nothing in it can be trusted before [`Call::knows`] has said so.
pub struct Call {
    connection: Connection,
    send: SendStream,
    proof: [u8; 32],
    request: Vec<u8>,
}

impl Call {
    async fn read(incoming: Incoming) -> Option<Call> {
        let connection = incoming.await.ok()?;
        let (send, mut receive) = connection.accept_bi().await.ok()?;
        let bytes = receive.read_to_end(MESSAGE_BYTES_MAX).await.ok()?;
        let (proof, request) = bytes.split_first_chunk()?;
        Some(Call { connection, send, proof: *proof, request: request.to_vec() })
    }

    /// The caller's address.
    pub fn address(&self) -> SocketAddr {
        self.connection.remote_address()
    }

    /// Whether the caller has proved that it knows this secret.
    pub fn knows(&self, secret: &SharedSecret) -> bool {
        secret.is_proven(Side::Caller, &tls::join_binding(&self.connection), &self.proof)
    }

    /// The request.
    pub fn request(&self) -> &[u8] {
        &self.request
    }

    /// Returns when the caller no longer waits.
    pub async fn abandoned(&self) {
        self.connection.closed().await;
    }

    /// Tells the caller that its secret is wrong.
    pub fn refuse(self) {
        CloseCode::Role.close(&self.connection, None);
    }

    /// Sends the reply to a caller that knows this secret.
    pub async fn reply(mut self, secret: &SharedSecret, reply: &[u8]) {
        assert!(self.knows(secret), "only a caller that knows the secret gets a reply");
        let proof = secret.proof(Side::Listener, &tls::join_binding(&self.connection));
        let deliver = async {
            self.send.write_all(&[&proof, reply].concat()).await.ok()?;
            self.send.finish().ok()?;
            Some(self.connection.closed().await)
        };
        // A caller that gets no reply asks again.
        timeout(STEP_TIMEOUT, deliver).await.ok();
    }
}

/// Why a call got no reply.
#[derive(Clone, Eq, PartialEq, Debug, thiserror::Error)]
pub enum CallError {
    /// The request may have arrived or not.
    #[error("{0} does not answer")]
    NoAnswer(SocketAddr),
    /// One side did not accept the other's proof.
    #[error("{0} has another secret")]
    OtherSecret(SocketAddr),
}

/// Sends a request, and waits for the reply as long as the connection lives.
pub async fn call(address: SocketAddr, secret: &SharedSecret, request: &[u8]) -> Result<Vec<u8>, CallError> {
    let connect = async {
        let endpoint = join_client::endpoint(address).ok()?;
        let mut config = ClientConfig::new(Arc::new(tls::discovery_client_config().ok()?));
        config.transport_config(transport::client_transport());
        endpoint.connect_with(config, address, "outboard").ok()?.await.ok()
    };
    let connection = timeout(STEP_TIMEOUT, connect).await.ok().flatten().ok_or(CallError::NoAnswer(address))?;
    let exported = tls::join_binding(&connection);
    let exchange = async {
        let (mut send, mut receive) = connection.open_bi().await.ok()?;
        send.write_all(&[&secret.proof(Side::Caller, &exported), request].concat()).await.ok()?;
        send.finish().ok()?;
        receive.read_to_end(MESSAGE_BYTES_MAX).await.ok()
    };
    let Some(bytes) = exchange.await else {
        let is_refused = connection.close_reason().is_some_and(|error| CloseCode::Role.has_ended(&error));
        return Err(if is_refused { CallError::OtherSecret(address) } else { CallError::NoAnswer(address) });
    };
    CloseCode::Done.close(&connection, None);
    match bytes.split_first_chunk() {
        Some((proof, reply)) if secret.is_proven(Side::Listener, &exported, proof) => Ok(reply.to_vec()),
        Some(_) | None => Err(CallError::OtherSecret(address)),
    }
}
