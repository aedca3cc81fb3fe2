//! The task of a link: it dials the peer, sends the frames of its lanes, and dials again when the
//! connection is lost.
//!
//! A peer that dials this node may just have restarted. The link is then notified, so that both
//! directions are connected within a few round trips, without waiting for the backoff. The task
//! never gives up, and never sends a frame twice.
//!
//! A peer that has moved to another address knows its peers, but they do not know its new address
//! yet. If its old address does not respond, the task dials the one from which the peer has dialled
//! this node. The certificate shows that it is the same peer.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use outboard_identity::{Principal, cluster_server_name, date, node_server_name};
use outboard_raft::NodeId;
use quinn::{Connection, SendStream};
use tokio::time::timeout;

use crate::counters::{AtomicCounters, add};
use crate::error::NetError;
use crate::event::NetEvent;
use crate::frame::FrameWriter;
use crate::lane::{StreamKind, open_greeted, open_one_way};
use crate::link::Link;
use crate::outbox::Outbox;
use crate::refusal::{CloseCause, CloseCode, RejectReason, describe};
use crate::revocation::ConnectionGuard;
use crate::shared::Shared;
use crate::tls;

/// Maximum duration of one connection attempt. Within it, QUIC resends its first packet after 150,
/// 300 and 600 ms.
const DIAL_TIMEOUT: Duration = Duration::from_secs(2);
/// Age from which an unanswered connection attempt is abandoned when the peer dials this node. Its
/// packets were probably lost, so a new attempt succeeds sooner.
const STALE_DIAL_AGE: Duration = Duration::from_millis(100);
const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(2);
/// Time after which an unreachable peer is worth a warning. Nodes that are started together do not
/// become ready at the same moment.
const UNREACHABLE_WARN_AFTER: Duration = Duration::from_secs(5);
/// Interval at which a link checks whether its peer answers.
const SILENCE_CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// Time that a connection with a failed stream has to report its cause.
const CLOSE_REASON_TIMEOUT: Duration = Duration::from_millis(100);
/// Duration from which a connection counts as successful and resets the backoff. Without this, a
/// peer that rejects this node after the handshake would be dialled in a busy loop.
const STABLE_CONNECTION_AGE: Duration = Duration::from_secs(1);

/// Runs the task of a link.
pub(crate) async fn run(shared: Arc<Shared>, link: Arc<Link>) {
    let _writing = shared.writers.enter();
    tokio::select! {
        () = link.wait_end() => {
            if let Some(connection) = link.connection() {
                CloseCode::Done.close(&connection, None);
                link.down(&shared.counters);
                if shared.links.get(link.node).is_none() {
                    shared.send_event(NetEvent::PeerDown(link.node)).await;
                }
            }
        }
        () = keep_connected(&shared, &link) => {}
    }
}

async fn keep_connected(shared: &Shared, link: &Link) {
    let mut backoff = Backoff::new();
    let mut connected_before = false;
    let mut missed_since = Instant::now();
    // Whether the last attempt was at the configured address and has failed.
    let mut has_failed = false;
    while !shared.is_closing() {
        // A removed peer is not dialled. It learns about its removal when it dials this node.
        tokio::select! {
            () = shared.registry.wait_not_removed(link.node) => {}
            () = shared.wait_closing() => return,
        }
        let address = link.address_to_dial(has_failed);
        has_failed = address == link.address();
        let dialled = tokio::select! {
            dialled = dial(shared, link, address) => dialled,
            () = shared.wait_closing() => return,
        };
        let Some(dialled) = dialled.transpose() else { continue };
        match dialled {
            Ok(_) if shared.is_closing() => return,
            Ok((connection, lanes, guard)) => {
                let stood = Instant::now();
                has_failed = false;
                add(&shared.counters.peers_connected, 1);
                add(&shared.counters.reconnects, usize::from(std::mem::replace(&mut connected_before, true)));
                tracing::debug!(peer = %shared.name_of(link.node), %address, "connected");
                shared.clear_removal(link.node);
                shared.closed_ports.remove(address);
                link.up(&connection);
                shared.send_event(NetEvent::PeerUp(link.node)).await;
                let watch = async {
                    link.test_probe().await;
                    knock_while_silent(shared, link.node, &connection).await
                };
                let end = tokio::select! {
                    end = write_lanes(shared, link, &connection, lanes) => end,
                    never = watch => never,
                };
                drop(guard);
                link.down(&shared.counters);
                tracing::debug!(peer = %shared.name_of(link.node), %end, "connection ended");
                shared.send_event(NetEvent::PeerDown(link.node)).await;
                missed_since = Instant::now();
                if stood.elapsed() >= STABLE_CONNECTION_AGE {
                    backoff = Backoff::new();
                }
            }
            Err(error) => {
                add(&shared.counters.dials_failed, 1);
                tracing::debug!(peer = %shared.name_of(link.node), %address, %error, "cannot connect to peer");
                // The attempt has waited already. So a silent address gets a packet every second, and
                // a node that has founded a cluster there by mistake soon hears of this one.
                if matches!(error, NetError::NoAnswer { .. }) {
                    backoff = Backoff::new();
                }
                let is_refusal = matches!(error, NetError::Refused { .. });
                if (is_refusal || missed_since.elapsed() >= UNREACHABLE_WARN_AFTER)
                    && let Some(held) = shared.counters.dials.pass()
                {
                    tracing::warn!(peer = %shared.name_of(link.node), %address, suppressed = held, "cannot connect to peer: {error}");
                }
            }
        }
        tokio::select! {
            () = tokio::time::sleep(backoff.next()) => {}
            () = link.redial_requested() => {}
            () = shared.wait_closing() => return,
        }
    }
}

/// Calls the address of a peer again whenever it leaves packets unanswered.
///
/// An old copy of another node may have taken the address. It cannot reset this connection, and would
/// elect itself before the connection times out. The call fails there, and the copy calls back.
async fn knock_while_silent(shared: &Shared, peer: NodeId, connection: &Connection) -> ! {
    let datagrams = || (connection.stats().udp_tx.datagrams, connection.stats().udp_rx.datagrams);
    let mut before = datagrams();
    let mut unanswered_since = None;
    loop {
        tokio::time::sleep(SILENCE_CHECK_INTERVAL).await;
        let (sent, received) = datagrams();
        if received > before.1 {
            unanswered_since = None;
        } else if sent > before.0 {
            unanswered_since.get_or_insert_with(Instant::now);
        }
        before = (sent, received);

        if unanswered_since.is_some_and(|since| since.elapsed() >= SILENCE_CHECK_INTERVAL.max(3 * connection.rtt())) {
            // Only the other side learns something from the outcome.
            drop(call(shared, connection.remote_address(), &node_server_name(shared.cluster, peer)).await);
            unanswered_since = None;
        }
    }
}

/// The streams of a link, one for each lane.
struct LaneStreams {
    control: SendStream,
    append: SendStream,
    forward: SendStream,
}

type Dialled = (Connection, LaneStreams, ConnectionGuard);

/// Returns `None` if a new attempt should replace this one. An attempt that has been answered is never
/// replaced: it makes the peer dial too, so two distant nodes would interrupt each other for ever.
async fn dial(shared: &Shared, link: &Link, address: SocketAddr) -> Result<Option<Dialled>, NetError> {
    let name = node_server_name(shared.cluster, link.node);
    let connecting = shared
        .endpoint
        .connect_with(shared.client_config(), address, &name)
        .map_err(|error| NetError::lost(format!("cannot connect to {address}: {error}")))?;
    let connect = async {
        let connection = tokio::select! {
            biased;
            connection = connecting => connection?,
            () = link.redial_requested_after(STALE_DIAL_AGE) => return Ok(None),
        };
        let (control, _) = open_greeted(&connection, StreamKind::Control).await?;
        let append = open_one_way(&connection, StreamKind::Append).await?;
        let forward = open_one_way(&connection, StreamKind::Forward).await?;
        Ok(Some((connection, LaneStreams { control, append, forward })))
    };
    match timeout(DIAL_TIMEOUT, connect).await {
        Ok(Ok(None)) => Ok(None),
        Ok(Ok(Some((connection, lanes)))) => match admit(shared, &connection) {
            Ok(guard) => Ok(Some((connection, lanes, guard))),
            Err(reason) => {
                reason.close_code().close(&connection, None);
                Err(refused_by_us(address, reason))
            }
        },
        Ok(Err(error)) => {
            shared.record_removal(link.node, &error);
            Err(connect_error(address, DIAL_TIMEOUT, &error))
        }
        Err(_) => Err(NetError::NoAnswer { address, seconds: DIAL_TIMEOUT.as_secs() }),
    }
}

/// Returns the node of this cluster that proves its identity at an address.
pub(crate) async fn identify(shared: &Shared, address: SocketAddr) -> Result<NodeId, NetError> {
    call(shared, address, &cluster_server_name(shared.cluster)).await
}

/// Makes a handshake with the node of this name, as a client, because a second connection of a peer
/// would replace the first.
async fn call(shared: &Shared, address: SocketAddr, name: &str) -> Result<NodeId, NetError> {
    let connecting = shared
        .endpoint
        .connect_with(shared.config_as_client()?, address, name)
        .map_err(|error| NetError::lost(format!("cannot connect to {address}: {error}")))?;
    let connected = timeout(DIAL_TIMEOUT, connecting).await.unwrap_or(Err(quinn::ConnectionError::TimedOut));
    let connection = connected.map_err(|error| connect_error(address, DIAL_TIMEOUT, &error))?;
    let identity = tls::peer_identity(&connection);
    CloseCode::Done.close(&connection, None);
    match identity.map(|identity| identity.principal) {
        Ok(Principal::Node(node)) => Ok(node),
        Ok(Principal::Client { .. }) | Err(_) => Err(refused_by_us(address, RejectReason::BadCertificate)),
    }
}

/// Checks that the dialled node was not revoked or removed, as for incoming connections.
fn admit(shared: &Shared, connection: &Connection) -> Result<ConnectionGuard, RejectReason> {
    let identity = tls::peer_identity(connection).map_err(|_| RejectReason::BadCertificate)?;
    shared.registry.enter(connection, &identity)
}

fn refused_by_us(address: SocketAddr, cause: RejectReason) -> NetError {
    let what = if cause == RejectReason::Expired { wrong_date("here") } else { cause.to_string() };
    NetError::Refused { by: format!("this side, after connecting to {address}"), what, cause }
}

/// Describes a certificate that is not valid according to the clock at `place`. Usually a clock is
/// wrong, not the certificate.
fn wrong_date(place: &str) -> String {
    let now = date(SystemTime::now());
    format!(
        "{} according to the clock {place}. This machine's clock says {now}: check both clocks first",
        RejectReason::Expired
    )
}

/// Converts the error of a failed connection attempt.
pub(crate) fn connect_error(address: SocketAddr, waited: Duration, error: &quinn::ConnectionError) -> NetError {
    let (cause, by_them) = CloseCause::of(error);
    match cause {
        CloseCause::TimedOut => NetError::NoAnswer { address, seconds: waited.as_secs() },
        CloseCause::Other(what) => NetError::Lost { what },
        CloseCause::BrokenOff => NetError::Lost { what: cause.to_string() },
        CloseCause::Refused(cause) if by_them => {
            let what = if cause == RejectReason::Expired { wrong_date("there") } else { cause.to_string() };
            NetError::Refused { by: address.to_string(), what, cause }
        }
        CloseCause::Refused(cause) => refused_by_us(address, cause),
    }
}

/// Writes the lanes until the connection ends. When the node stops, ends once the peer has received
/// everything.
async fn write_lanes(shared: &Shared, link: &Link, connection: &Connection, streams: LaneStreams) -> String {
    let lanes = async {
        tokio::try_join!(
            write_lane(&link.control, streams.control, &shared.counters),
            write_lane(&link.append, streams.append, &shared.counters),
            write_lane(&link.forward, streams.forward, &shared.counters)
        )
    };
    tokio::select! {
        error = connection.closed() => {
            shared.record_removal(link.node, &error);
            describe(&error)
        }
        written = lanes => match written {
            Ok(_) => {
                CloseCode::Stopping.close(connection, None);
                "finished".to_string()
            }
            Err(error) => {
                // A stream fails shortly before its connection reports the cause.
                if let Ok(error) = timeout(CLOSE_REASON_TIMEOUT, connection.closed()).await {
                    shared.record_removal(link.node, &error);
                }
                CloseCode::Done.close(connection, None);
                error.to_string()
            }
        },
    }
}

async fn write_lane(queue: &Outbox, mut stream: SendStream, counters: &AtomicCounters) -> Result<(), NetError> {
    let mut writer = FrameWriter::new();
    let mut frames = Vec::new();
    while queue.take_all(&mut frames).await {
        let count = frames.iter().filter(|frame| !frame.body.is_empty()).count();
        let bytes = writer.write(&mut stream, &mut frames).await?;
        add(&counters.frames_sent, count);
        add(&counters.bytes_sent, bytes);
    }
    stream.finish().map_err(NetError::lost)?;
    stream.stopped().await.map(drop).map_err(NetError::lost)
}

/// The pause between two connection attempts. It doubles each time, with a random part, so that
/// restarted nodes do not dial at the same time.
struct Backoff(Duration);

impl Backoff {
    fn new() -> Backoff {
        Backoff(BACKOFF_MIN)
    }

    fn next(&mut self) -> Duration {
        let pause = self.0;
        self.0 = (pause * 2).min(BACKOFF_MAX);
        let [random]: [u8; 1] = outboard_identity::crypto::random_bytes();
        pause.mul_f64(0.5 + f64::from(random) / 512.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_limit_and_are_jittered_downwards() {
        let mut backoff = Backoff::new();
        for full in [50, 100, 200, 400, 800, 1_600, 2_000, 2_000].map(Duration::from_millis) {
            let pause = backoff.next();
            assert!(pause >= full / 2 && pause <= full, "{pause:?} instead of up to {full:?}");
        }
    }
}
