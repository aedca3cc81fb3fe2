//! Accepts connections, and hands each to the thread that has the fewest. One thread does this for
//! all, so the IDs and the limits on connections need no agreement between threads.

use super::sockets::Sockets;
use crate::access::newcomers::Newcomers;
use crate::access::source::Source;
use crate::connection::Connection;
use crate::features::client_ids::ClientIds;
use crate::lock::FairLock;
use crate::protocol::stream::{Address, Stream};
use crate::protocol::transport::Transport;
use crate::replies::route::ReplyRoute;
use crate::state::clients::Clients;
use crate::state::log_throttle::LogTopic;
use crate::worker::Worker;
use crate::worker::connections::ConnectionRef;
use outboard_wire::limits::redis::{ACCEPT_PAUSE, FILES_RESERVED, KEEPALIVE, NEWCOMERS_PER_SOURCE_MAX};
use rustls::ServerConnection;
use std::convert::Infallible;
use std::future::poll_fn;
use std::io::Write;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// The new connections of one thread, with their IDs.
pub(crate) type Arrivals = UnboundedReceiver<(u64, ConnectionRef)>;

/// The way to hand connections to one thread.
pub(crate) struct Entrance {
    runtime: Handle,
    connections: UnboundedSender<(u64, ConnectionRef)>,
}

impl Entrance {
    /// Returns an entrance to the current runtime, and its other end.
    pub(crate) fn open() -> (Entrance, Arrivals) {
        let (connections, arrivals) = unbounded_channel();
        (Entrance { runtime: Handle::current(), connections }, arrivals)
    }
}

/// Raises the soft limit on open files to the hard limit, because each connection needs a file and
/// shells often allow only about a thousand. If that is still not enough, lowers the number of
/// connections, since the node needs files too. Returns that number.
pub(crate) fn allow_files(connections_max: usize) -> usize {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    // `None` means that there is no limit.
    let wanted = Rlimit { current: maximum, maximum };
    let allowed = if current == maximum || setrlimit(Resource::Nofile, wanted).is_ok() { maximum } else { current };
    let Some(files) = allowed else { return connections_max };
    let left = usize::try_from(files.saturating_sub(FILES_RESERVED).max(files / 2)).unwrap_or(usize::MAX);
    if left < connections_max {
        tracing::warn!(
            files,
            "only {left} Redis clients can be served at once: raise the limit on open files (ulimit -Hn)"
        );
    }
    left.min(connections_max)
}

/// Accepts connections for the threads with these entrances.
pub(crate) struct Acceptor {
    pub(super) sockets: Sockets,
    entrances: Vec<Entrance>,
    ids: ClientIds,
}

impl Acceptor {
    pub(super) fn new(sockets: Sockets, entrances: Vec<Entrance>, ids: ClientIds) -> Acceptor {
        Acceptor { sockets, entrances, ids }
    }

    /// Accepts connections until the future is dropped.
    pub(super) async fn accept(&mut self, worker: &Worker) -> Infallible {
        let Acceptor { sockets, entrances, ids } = self;
        loop {
            let (thread, accepted) = poll_fn(|cx| {
                let thread = worker.clients.next_thread();
                // A socket reports its events to the runtime that is current when it is accepted.
                let _runtime = entrances[thread].runtime.enter();
                sockets.poll_accept(cx).map(|accepted| (thread, accepted))
            })
            .await;
            match accepted {
                Ok((port, stream, peer)) => {
                    let Some((transport, local)) = welcome(worker, stream, peer) else { continue };
                    let backend = &worker.listener.backend;
                    let id = ids.next(backend.summary().node, backend.client_number());
                    let connection = register(worker, thread, id, transport, peer, local);
                    connection.lock().set_port(port);
                    // An error means that the thread has ended, which ends the listener.
                    entrances[thread].connections.send((id, connection)).ok();
                }
                Err(error) => {
                    let address = Address::Tcp(worker.listener.shared.address);
                    worker.listener.accounts.log_event(
                        LogTopic::Accept,
                        address,
                        format_args!("cannot accept a connection: {error}"),
                    );
                    // The most likely cause is that too many files are open.
                    close_newcomer(worker, Newcomers::busiest);
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }
}

/// Prepares the socket of a client that can be served, and returns it with its local address.
fn welcome(worker: &Worker, mut stream: Stream, peer: Address) -> Option<(Transport, Address)> {
    if !make_room(worker, peer.into()) {
        worker.listener.accounts.counters.rejected.add(1);
        let limit = worker.listener.options.connections_max;
        worker.listener.accounts.log_event(
            LogTopic::Full,
            peer,
            format_args!("connection refused: the limit of {limit} connections is reached; see --redis-maxclients"),
        );
        if worker.listener.options.tls.is_none() || peer.tcp().is_none() {
            // The connection is closed even if the client does not get the reason.
            stream.write_all(b"-ERR max number of clients reached\r\n").ok();
        }
        return None;
    }
    let Stream::Tcp(tcp) = &stream else { return Some((Transport::plain(stream), peer)) };
    // These options are not essential, so errors are ignored.
    tcp.set_nodelay(true).ok();
    keep_alive(tcp).ok();
    let local = Address::Tcp(tcp.local_addr().unwrap_or(worker.listener.shared.address));
    match worker.listener.shared.credentials.tls().map(ServerConnection::new) {
        None => Some((Transport::plain(stream), local)),
        Some(Ok(session)) => Some((Transport::tls(stream, session), local)),
        Some(Err(error)) => {
            worker.listener.accounts.log_event(
                LogTopic::Tls,
                peer,
                format_args!("cannot start a TLS session: {error}"),
            );
            None
        }
    }
}

/// Creates a connection of this thread, which all threads can find from now on.
pub(crate) fn register(
    worker: &Worker,
    thread: usize,
    id: u64,
    transport: Transport,
    peer: Address,
    local: Address,
) -> ConnectionRef {
    let route = ReplyRoute::new(&worker.listener.shared.threads[thread].inbox, id);
    let credentials = &worker.listener.shared.credentials;
    let connection = Connection::new(transport, route, peer, local, credentials, &worker.listener.accounts);
    let connection = Arc::new(FairLock::new(connection));
    worker.clients.add(thread, id, connection.clone());
    worker.listener.accounts.counters.connections.add(1);
    connection
}

/// Returns whether a new connection from this source can be served. Closes newcomers if necessary.
fn make_room(worker: &Worker, source: Source) -> bool {
    close_newcomer(worker, |newcomers| (newcomers.count(source) >= NEWCOMERS_PER_SOURCE_MAX).then_some(source));
    worker.clients.count() < worker.listener.options.connections_max || close_newcomer(worker, Newcomers::busiest)
}

/// Closes the newcomer from the chosen source that has been idle for the longest time. Returns
/// false if there is none.
fn close_newcomer(worker: &Worker, choose: impl Fn(&Newcomers) -> Option<Source>) -> bool {
    loop {
        let mut newcomers = worker.listener.accounts.newcomers.lock();
        let Some(id) = choose(&newcomers).and_then(|source| newcomers.give_way(source)) else { return false };
        drop(newcomers);
        // On its own thread, the connection may have ended or logged in since.
        let Some(connection) = worker.clients.with_id(id) else { return true };
        let mut connection = connection.lock();
        if connection.is_newcomer() {
            let why = "it was idle and not logged in, and a new client needs its place";
            connection.disconnect(LogTopic::Full, why, &worker.listener.accounts);
            return true;
        }
    }
}

fn keep_alive(stream: &TcpStream) -> rustix::io::Result<()> {
    use rustix::net::sockopt;
    sockopt::set_tcp_keepidle(stream, KEEPALIVE)?;
    sockopt::set_tcp_keepintvl(stream, KEEPALIVE / 3)?;
    sockopt::set_tcp_keepcnt(stream, 3)?;
    sockopt::set_socket_keepalive(stream, true)
}
