//! QUIC transport between nodes, and between clients and nodes. This crate carries frames and does
//! not interpret them.
//!
//! ```text
//!   node 1 ──dials──▶ node 2    control lane   ━━━━━━▶  votes, heartbeats (highest priority)
//!                               append lane    ━━━━━━▶  log entries
//!                               forward lane   ━━━━━━▶  forwarded client requests and replies
//!                               bulk streams   ◀━━━━━▶  snapshots, components (lowest, at most 4)
//!   client ──dials──▶ node      request stream ◀━━━━━▶  [id][request] and [id][response], any order
//!                               bulk streams   ◀━━━━━▶  a component that the client pushes
//!   joiner ──dials──▶ node      one stream     ◀━━━━━▶  proof of the token; certificate
//! ```
//!
//! One UDP port serves peers, clients and joining nodes. The TLS protocol name (ALPN) tells them
//! apart. Each node dials every other node. It sends on the connections that it dialled, and
//! receives on those that it accepted. A node also dials a peer that it does not know yet but that
//! has dialled it. Without this, a node that was down while another one joined and became leader
//! could not respond to that leader. Both sides present certificates of the cluster's own
//! authority. Only joining nodes and clients have no certificate. [`discovery`] has a port of its
//! own.
//!
//! Guarantees and limits:
//! - Frames may be dropped, and frames of different connections may be reordered. Within one
//!   connection, a lane keeps its order and delivers no frame twice. The correctness of consensus
//!   must not depend on this crate.
//! - [`PeerSender::send`] never blocks. Every queue is bounded by count and by bytes. Frames that
//!   do not fit are dropped and counted ([`Counters`]).
//! - An unread lane, a slow snapshot or a large append never delays the control lane, because each
//!   lane is a stream of its own with a priority and a flow-control window.
//! - All queued frames are written together, and all received frames are handed over together.
//!   Batching determines the throughput. That is why requests share a stream.
//! - Untrusted bytes cause errors, never panics. A peer or client that violates the format loses
//!   its connection and nothing else.
//! - No client can use up the memory, the connection slots or the time of a node ([`Limits`]). The
//!   memory for its requests and unread replies is counted (`clients.rs`). Unauthenticated
//!   connections give way to newer ones (`fair_queue.rs`). All work for clients is done in short
//!   turns (`tasks.rs`).
//!
//! # Joining, renewal and revocation
//!
//! `outboard-identity` defines tokens, certificates and the messages of a join. This crate carries
//! them:
//!
//! - Join: the new node or client calls [`join()`] and saves the credentials that it gets. The node
//!   that answers receives a [`JoinRequest`] on the channel in [`Options::joins`]; a node without
//!   this channel accepts no joins. It checks the token with [`JoinRequest::check_token`], records
//!   its use in the log, and calls [`JoinRequest::admit`]. If it does not have the authority's key,
//!   it forwards [`JoinRequest::certificate_request`] to a node that has it, and passes the
//!   certificate on with [`JoinRequest::answer`].
//! - Renewal: the request for a new certificate is an ordinary request. The new certificate is
//!   issued to the principal of the connection ([`ClientInfo::principal`]), whatever the request
//!   contains. It replaces the old one ([`Net::set_credentials`], [`Connector::set_credentials`])
//!   without closing any connection.
//! - Revocation: the node passes the replicated state to [`Net::set_access`]. Connections of
//!   revoked clients and removed nodes are closed, and later handshakes fail. Both report a
//!   [`RejectReason`]. Peers also tell a node that it was removed ([`Net::removal_reports`]). A
//!   client learns that it was revoked from [`NetError::Refused`] or
//!   [`ClientConnection::reject_reason`].
//!
//! The node looks up a client's role for each request, by the name in [`ClientInfo`].
//!
//! This crate never repeats a frame or request, never decides about a join, writes no files and
//! starts no threads. It runs inside the caller's tokio runtime.
//!
//! Tests are in `tests/`, with real sockets on loopback. `examples/pingpong.rs` measures the speed.

mod arrivals;
mod bulk;
mod client;
mod clients;
mod contacts;
mod counters;
mod deprecated;
mod dial;
pub mod discovery;
mod driver;
mod error;
mod event;
mod fair_queue;
mod frame;
mod join_client;
mod join_server;
mod lane;
mod link;
mod net;
mod options;
mod outbox;
mod probe;
mod refusal;
mod request_stream;
mod responder;
mod revocation;
mod rivals;
mod serve;
mod shared;
mod socket;
mod tasks;
mod tls;
mod transport;

pub use bulk::{BULK_FRAME_BYTES_MAX, BULK_HEADER_BYTES_MAX, BulkStream};
pub use client::{CONNECT_TIMEOUT, ClientConnection, Connector, RequestError};
pub use counters::Counters;
pub use deprecated::*;
pub use error::NetError;
pub use event::{NetEvent, QueuePermits};
pub use frame::{CLIENT_FRAME_BYTES_MAX, PEER_FRAME_BYTES_MAX, REQUEST_FRAME_BYTES_MAX};
pub use join_client::{JOIN_CONNECT_TIMEOUT, JoinError, JoinOutcome, JoinParams, join, local_address_for};
pub use join_server::{DECISION_TIMEOUT, JoinRequest};
pub use lane::Lane;
pub use link::{LinkStatus, PeerSender};
pub use net::Net;
pub use options::{Limits, Listen, Options, TimeSource};
pub use probe::is_port_closed;
pub use refusal::RejectReason;
pub use responder::{ClientHandle, ClientInfo, Responder};
pub use revocation::RevocationList;
pub use rivals::Rivals;
