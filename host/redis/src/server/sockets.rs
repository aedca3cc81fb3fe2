//! The sockets on which a listener accepts connections.

use crate::options::is_exposed;
use crate::protocol::stream::{Address, Stream};
use outboard_wire::limits::redis::ACCEPT_PAUSE;
use outboard_wire::listeners::Port;
use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};
use tokio::net::{TcpListener, UnixListener};

/// The listening sockets of a listener. All share its threads, users and limits.
#[derive(Default)]
pub struct Sockets(Vec<Socket>);

enum Socket {
    Tcp(Port, TcpListener),
    Unix(&'static str, UnixListener),
}

impl Sockets {
    /// Adds a port. Call [`check_exposure`](crate::check_exposure) for it first.
    #[must_use]
    pub fn with_port(mut self, port: Port, socket: TcpListener) -> Sockets {
        self.0.push(Socket::Tcp(port, socket));
        self
    }

    /// Adds a Unix socket, which serves like the Redis port but never uses TLS. Clients see `path` as
    /// their address.
    #[must_use]
    pub fn with_unix(mut self, path: &'static str, socket: UnixListener) -> Sockets {
        self.0.push(Socket::Unix(path, socket));
        self
    }

    /// Returns the address of the Redis port. Without one, the port is 0, as in Redis.
    pub(super) fn address(&self) -> SocketAddr {
        let address =
            |socket: &Socket| if let Socket::Tcp(Port::Redis, it) = socket { it.local_addr().ok() } else { None };
        self.0.iter().find_map(address).unwrap_or(SocketAddr::from(([0, 0, 0, 0], 0)))
    }

    /// Returns whether other machines may reach one of the ports.
    pub(super) fn are_exposed(&self) -> bool {
        self.0.iter().any(|socket| matches!(socket, Socket::Tcp(_, it) if it.local_addr().map_or(true, is_exposed)))
    }

    /// Accepts a connection. The sockets take turns, so that a busy one does not delay the others.
    pub(super) fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<(Port, Stream, Address)>> {
        for _ in 0..self.0.len() {
            self.0.rotate_left(1);
            let accepted = match &self.0[0] {
                Socket::Tcp(port, it) => {
                    it.poll_accept(cx).map_ok(|(stream, peer)| (*port, Stream::Tcp(stream), Address::Tcp(peer)))
                }
                Socket::Unix(path, it) => {
                    it.poll_accept(cx).map_ok(|(stream, _)| (Port::Redis, Stream::Unix(stream), Address::Unix(path)))
                }
            };
            if accepted.is_ready() {
                return accepted;
            }
        }
        Poll::Pending
    }

    /// Closes each new connection at once.
    pub(super) async fn turn_away(&mut self) -> Infallible {
        loop {
            if poll_fn(|cx| self.poll_accept(cx)).await.is_err() {
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }

    /// Closes the sockets for good, so that the system refuses new connections.
    pub(super) fn close(&mut self) {
        self.0.clear();
    }
}
