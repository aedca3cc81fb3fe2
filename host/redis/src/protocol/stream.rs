//! A TCP connection or that of a Unix socket, and the addresses of its ends.

use bytes::BufMut;
use outboard_wire::audit::Origin;
use std::fmt;
use std::io::{self, IoSlice, Write};
use std::net::SocketAddr;
use std::os::fd::{AsFd, BorrowedFd};
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use tokio::io::{AsyncReadExt, AsyncWrite, Interest, Ready};
use tokio::net::{TcpStream, UnixStream};

/// One end of a connection.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Address {
    Tcp(SocketAddr),
    /// Both ends have the path of the listener's socket.
    Unix(&'static str),
}

impl Address {
    pub(crate) fn tcp(self) -> Option<SocketAddr> {
        if let Address::Tcp(address) = self { Some(address) } else { None }
    }

    /// Returns whether a client's text names this address.
    pub(crate) fn is(self, text: &str) -> bool {
        match self {
            Address::Tcp(address) => text.parse() == Ok(address),
            Address::Unix(path) => text.strip_suffix(":0") == Some(path),
        }
    }
}

impl From<Address> for Origin {
    fn from(address: Address) -> Origin {
        address.tcp().map_or(Origin::UnixSocket, Origin::from)
    }
}

/// The form of CLIENT LIST, or with `#` that of MONITOR.
impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Address::Tcp(address) => write!(f, "{address}"),
            Address::Unix(path) if f.alternate() => write!(f, "unix:{path}"),
            Address::Unix(path) => write!(f, "{path}:0"),
        }
    }
}

/// A connected socket. No method blocks.
pub(crate) enum Stream {
    Tcp(TcpStream),
    Unix(UnixStream),
}

/// Both kinds have the same methods, but no trait for them.
macro_rules! either {
    ($stream:expr, $socket:ident => $call:expr) => {
        match $stream {
            Stream::Tcp($socket) => $call,
            Stream::Unix($socket) => $call,
        }
    };
}

impl Stream {
    pub(super) fn poll_read(&mut self, cx: &mut Context<'_>, into: &mut impl BufMut) -> Poll<io::Result<usize>> {
        either!(self, socket => pin!(socket.read_buf(into)).poll(cx))
    }

    pub(super) fn poll_readable(&self, cx: &mut Context<'_>) -> Poll<io::Result<Ready>> {
        either!(self, socket => pin!(socket.ready(Interest::READABLE)).poll(cx))
    }

    pub(super) fn poll_write_ready(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(self, socket => socket.poll_write_ready(cx))
    }

    pub(super) fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(self, socket => Pin::new(socket).poll_shutdown(cx))
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        either!(self, socket => socket.try_write(bytes))
    }

    fn write_vectored(&mut self, buffers: &[IoSlice<'_>]) -> io::Result<usize> {
        either!(self, socket => socket.try_write_vectored(buffers))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl AsFd for Stream {
    fn as_fd(&self) -> BorrowedFd<'_> {
        either!(self, socket => socket.as_fd())
    }
}
