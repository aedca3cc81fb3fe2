//! The settings of QUIC and of the UDP socket, with their reasons.
//!
//! They were chosen with `examples/pingpong.rs`, with 256-byte messages on loopback. Large
//! datagrams halve the CPU time when many messages are in flight, from 1.8 to 1.0 µs per message
//! for both sides together. Less frequent acknowledgements save another tenth, also for a single
//! client. The congestion window makes no difference there.

use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use outboard_identity::{Credentials, crypto};
use quinn::congestion::CubicConfig;
use quinn::crypto::rustls::QuicServerConfig;
use quinn::crypto::{CryptoError, HmacKey};
use quinn::udp::{UdpSockRef, UdpSocketState};
use quinn::{
    AckFrequencyConfig, ConnectionId, ConnectionIdGenerator, EndpointConfig, IdleTimeout, MtuDiscoveryConfig,
    ServerConfig, TransportConfig, VarInt,
};

use crate::error::NetError;
use crate::options::TimeSource;
use crate::tls;

/// Maximum number of concurrent bulk streams on one connection.
pub(crate) const BULK_STREAMS_MAX: u32 = 4;
/// Receive window of one stream, in bytes. All streams of a connection together fit into the
/// connection's window, so a stream that nobody reads never blocks the control lane: (4 bulk +
/// append + forward + control) * 8 MiB <= 64 MiB.
const STREAM_WINDOW_BYTES: u32 = 8 << 20;
/// Receive and send window of a connection between nodes, in bytes.
pub(crate) const CONNECTION_WINDOW_BYTES: u32 = 64 << 20;
const _: () = assert!((BULK_STREAMS_MAX + 3) * STREAM_WINDOW_BYTES <= CONNECTION_WINDOW_BYTES);

/// Receive window of a connection from a client, or from an unauthenticated sender, in bytes. QUIC
/// buffers this much for each of them, and there can be thousands.
pub(crate) const CLIENT_WINDOW_BYTES: u32 = 32 << 10;
/// Receive window of a busy client, in bytes. The client is charged for it.
pub(crate) const CLIENT_WINDOW_BYTES_MAX: u32 = 256 << 10;
/// Send window of a connection from a client, in bytes: data that was sent but not acknowledged.
/// Further data waits in the queue of the connection.
const CLIENT_SEND_WINDOW_BYTES: u64 = 4 << 20;

/// Idle time after which a connection to a peer is lost.
const PEER_IDLE: Duration = Duration::from_secs(3);
/// Idle time after which a client's connection is lost. It is longer than for peers, because a
/// client may have an unreliable network, and it can retry.
const CLIENT_IDLE: Duration = Duration::from_secs(10);
/// Idle timeout of incoming connections. The shorter timeout of the dialling side is what counts.
const SERVER_IDLE: Duration = Duration::from_secs(30);
const PEER_KEEP_ALIVE: Duration = Duration::from_secs(1);
const CLIENT_KEEP_ALIVE: Duration = Duration::from_secs(3);
/// Minimum interval between two stateless resets. After a restart, every peer and client waits for
/// one.
const RESET_INTERVAL: Duration = Duration::from_millis(1);

/// The round-trip time that is assumed before the first measurement. If the first packet is lost,
/// it is sent again after three times this duration.
const INITIAL_RTT: Duration = Duration::from_millis(50);
/// Maximum size of a datagram, in bytes. Path MTU discovery reaches it on loopback and with jumbo
/// frames. On Ethernet, it finds the smaller limit within a few round trips. quinn passes ten
/// datagrams to the kernel in one call, which must be less than 64 KiB, or every burst would be
/// lost. Datagrams of 64 KiB without this offload would be a quarter cheaper for large frames on
/// loopback, but far more expensive on every real network.
const DATAGRAM_BYTES_MAX: u16 = 6_500;
/// Initial congestion window, in bytes. A LAN can take this much at once, because Linux routers and
/// switches queue more. On a WAN, congestion control adapts from there.
const INITIAL_WINDOW_BYTES: u64 = 512 << 10;
/// Maximum number of packets that a receiver leaves unacknowledged.
const ACK_EVERY_PACKETS: u32 = 15;
/// Maximum time for which a receiver delays an acknowledgement. Most acknowledgements are then sent
/// with a reply. A separate one costs as much as a request. The disadvantage is that the loss of a
/// last packet is detected this much later.
const ACK_DELAY_MAX: Duration = Duration::from_millis(20);
/// Requested size of the kernel's send and receive buffers, in bytes. They must hold a burst from
/// every peer while this thread is busy.
const SOCKET_BUFFER_BYTES: usize = 4 << 20;
/// Limits for handshakes with unverified addresses, which may use little memory.
const INCOMING_MAX: usize = 1_024;
const INCOMING_BYTES_MAX: u64 = 16 << 10;
const INCOMING_TOTAL_BYTES_MAX: u64 = 4 << 20;

/// The transport settings for dialling peers.
pub(crate) fn peer_transport() -> Arc<TransportConfig> {
    client_config(PEER_IDLE, PEER_KEEP_ALIVE)
}

/// The transport settings of a client.
pub(crate) fn client_transport() -> Arc<TransportConfig> {
    client_config(CLIENT_IDLE, CLIENT_KEEP_ALIVE)
}

/// Only the dialling side opens streams, and only it has to keep the connection alive.
fn client_config(idle: Duration, keep_alive: Duration) -> Arc<TransportConfig> {
    let mut transport = common(idle);
    transport.keep_alive_interval(Some(keep_alive));
    transport.max_concurrent_bidi_streams(VarInt::from_u32(0));
    transport.max_concurrent_uni_streams(VarInt::from_u32(0));
    Arc::new(transport)
}

/// The settings for incoming connections.
pub(crate) fn server_config(
    credentials: &Credentials,
    reception: &tls::Reception,
    time: &TimeSource,
) -> Result<ServerConfig, NetError> {
    tls::server_config(credentials, reception, time).map(accepting)
}

/// The same settings, with any configuration of TLS.
pub(crate) fn accepting(crypto: QuicServerConfig) -> ServerConfig {
    let mut config = ServerConfig::with_crypto(Arc::new(crypto));
    let mut transport = common(SERVER_IDLE);
    transport.receive_window(VarInt::from_u32(CLIENT_WINDOW_BYTES));
    transport.send_window(CLIENT_SEND_WINDOW_BYTES);
    // One control lane or request stream, and the bulk streams.
    transport.max_concurrent_bidi_streams(VarInt::from_u32(1 + BULK_STREAMS_MAX));
    // The append lane and the forward lane.
    transport.max_concurrent_uni_streams(VarInt::from_u32(2));
    config.transport_config(Arc::new(transport));
    config.max_incoming(INCOMING_MAX);
    config.incoming_buffer_size(INCOMING_BYTES_MAX);
    config.incoming_buffer_size_total(INCOMING_TOTAL_BYTES_MAX);
    config
}

fn common(idle: Duration) -> TransportConfig {
    let mut transport = TransportConfig::default();
    transport.max_idle_timeout(Some(IdleTimeout::try_from(idle).expect("the idle timeout is within QUIC's limits")));
    transport.stream_receive_window(VarInt::from_u32(STREAM_WINDOW_BYTES));
    transport.receive_window(VarInt::from_u32(CONNECTION_WINDOW_BYTES));
    transport.send_window(u64::from(CONNECTION_WINDOW_BYTES));
    // The priorities order the streams. Streams of the same priority are best sent in the order of
    // writing.
    transport.send_fairness(false);
    transport.datagram_receive_buffer_size(None);
    transport.initial_rtt(INITIAL_RTT);
    let mut mtu = MtuDiscoveryConfig::default();
    mtu.upper_bound(DATAGRAM_BYTES_MAX);
    transport.mtu_discovery_config(Some(mtu));
    let mut congestion = CubicConfig::default();
    congestion.initial_window(INITIAL_WINDOW_BYTES);
    transport.congestion_controller_factory(Arc::new(congestion));
    let mut acks = AckFrequencyConfig::default();
    acks.ack_eliciting_threshold(VarInt::from_u32(ACK_EVERY_PACKETS));
    acks.max_ack_delay(Some(ACK_DELAY_MAX));
    transport.ack_frequency_config(Some(acks));
    transport.enable_segmentation_offload(true);
    transport
}

/// The settings of the endpoint. The key for stateless resets is derived from `secret`, the node's
/// private key, so it stays the same after a restart. Peers and clients that still use an old
/// connection are then reset at once, instead of waiting for the idle timeout.
pub(crate) fn endpoint_config(secret: &[u8]) -> EndpointConfig {
    let key = blake3::derive_key("outboard net stateless reset 1", secret);
    let mut config = EndpointConfig::new(Arc::new(ResetKey(key)));
    config.max_udp_payload_size(DATAGRAM_BYTES_MAX).expect("the size is within QUIC's limits");
    config.min_reset_interval(RESET_INTERVAL);
    // quinn's own generator verifies connection ids with a key that changes at every start. It
    // would silently drop packets of old connections, which must be answered with a reset.
    config.cid_generator(|| Box::new(RandomIds(blake3::Hasher::new_keyed(&crypto::random_bytes()).finalize_xof())));
    config
}

/// Binds a socket and enlarges its buffers.
pub(crate) fn bind(address: SocketAddr) -> Result<UdpSocket, NetError> {
    let socket = UdpSocket::bind(address).map_err(|source| NetError::Bind { address, source })?;
    enlarge_buffers(&socket);
    Ok(socket)
}

/// Requests large buffers for a socket, and logs a warning if the kernel provides smaller ones.
/// They also work, but packets are lost more often.
pub(crate) fn enlarge_buffers(socket: &UdpSocket) {
    static IS_WARNED: std::sync::Once = std::sync::Once::new();
    let got = try_enlarge(socket).unwrap_or(0);
    if got < SOCKET_BUFFER_BYTES {
        IS_WARNED.call_once(|| {
            tracing::warn!(
                "the kernel's UDP buffers have only {got} bytes instead of {SOCKET_BUFFER_BYTES}: \
                 increase net.core.rmem_max and net.core.wmem_max"
            );
        });
    }
}

fn try_enlarge(socket: &UdpSocket) -> std::io::Result<usize> {
    let state = UdpSocketState::new(UdpSockRef::from(socket))?;
    state.set_send_buffer_size(UdpSockRef::from(socket), SOCKET_BUFFER_BYTES)?;
    state.set_recv_buffer_size(UdpSockRef::from(socket), SOCKET_BUFFER_BYTES)?;
    let sending = state.send_buffer_size(UdpSockRef::from(socket))?;
    Ok(sending.min(state.recv_buffer_size(UdpSockRef::from(socket))?))
}

struct ResetKey([u8; 32]);

impl HmacKey for ResetKey {
    fn sign(&self, data: &[u8], signature_out: &mut [u8]) {
        signature_out.copy_from_slice(blake3::keyed_hash(&self.0, data).as_bytes());
    }

    fn signature_len(&self) -> usize {
        blake3::OUT_LEN
    }

    fn verify(&self, data: &[u8], signature: &[u8]) -> Result<(), CryptoError> {
        let signature: [u8; blake3::OUT_LEN] = signature.try_into().map_err(|_| CryptoError)?;
        // blake3 compares hashes in constant time.
        if blake3::keyed_hash(&self.0, data) == signature { Ok(()) } else { Err(CryptoError) }
    }
}

/// Generates connection ids of eight random bytes.
struct RandomIds(blake3::OutputReader);

impl ConnectionIdGenerator for RandomIds {
    fn generate_cid(&mut self) -> ConnectionId {
        let mut id = [0; 8];
        self.0.fill(&mut id);
        ConnectionId::new(&id)
    }

    fn cid_len(&self) -> usize {
        8
    }

    fn cid_lifetime(&self) -> Option<Duration> {
        None
    }
}
