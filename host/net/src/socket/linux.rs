//! A UDP socket with `IP_RECVERR`, which puts each ICMP error into a queue.
//!
//! The option has two side effects. An error also fails the next call on the socket, whatever its
//! destination, so that call is repeated. And tokio takes an error as a sign that the socket is
//! writable forever, so a full socket is registered anew for each wait.

use std::collections::VecDeque;
use std::fmt;
use std::io::{self, ErrorKind, IoSliceMut};
use std::net::SocketAddr;
use std::os::fd::{AsFd, AsRawFd};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use nix::libc::{ECONNREFUSED, ENOBUFS, sock_extended_err, sockaddr_in6};
use nix::sys::socket::{ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, setsockopt, sockopt};
use quinn::udp::{RecvMeta, Transmit, UdpSocketState};
use quinn::{AsyncUdpSocket, UdpPoller};
use tokio::io::Interest;
use tokio::net::UdpSocket;

/// Time for which a report counts. A machine that stays without its node sends the next one then.
const REPORT_AGE_MAX: Duration = Duration::from_secs(1);
/// Maximum number of closed ports that are remembered. A further one replaces the oldest.
const REPORTS_MAX: usize = 256;
/// Maximum number of errors that are read at once. If more are left, the next call fails again.
const ERRORS_PER_TURN_MAX: usize = 64;
/// How often a datagram is sent again after an error that may belong to an earlier one.
const SEND_RETRIES_MAX: usize = 2;
/// Room for the control messages of one error, in bytes, including those that quinn has enabled.
const CONTROL_BYTES: usize = 256 + size_of::<sock_extended_err>() + size_of::<sockaddr_in6>();

/// Prepares a socket for quinn.
pub(crate) fn wrap(socket: std::net::UdpSocket) -> io::Result<(Arc<dyn AsyncUdpSocket>, ClosedPorts)> {
    // Some sandboxes lack these options. The probe still works there.
    setsockopt(&socket, sockopt::Ipv4RecvErr, &true).ok();
    if socket.local_addr()?.is_ipv6() {
        setsockopt(&socket, sockopt::Ipv6RecvErr, &true).ok();
    }
    let socket = Arc::new(Socket {
        state: UdpSocketState::new((&socket).into())?,
        io: UdpSocket::from_std(socket)?,
        full: Mutex::default(),
        reports: Mutex::default(),
    });
    let closed = ClosedPorts(Arc::downgrade(&socket));
    Ok((socket, closed))
}

/// The addresses whose machines have recently answered a packet with "port unreachable".
#[derive(Clone, Debug)]
pub(crate) struct ClosedPorts(Weak<Socket>);

impl ClosedPorts {
    pub(crate) fn contains(&self, address: SocketAddr) -> bool {
        let Some(socket) = self.0.upgrade() else { return false };
        socket.read_errors();
        lock(&socket.reports).iter().any(|(closed, at)| is_same(*closed, address) && at.elapsed() < REPORT_AGE_MAX)
    }

    /// Forgets the report about an address that has accepted a connection since.
    pub(crate) fn remove(&self, address: SocketAddr) {
        let Some(socket) = self.0.upgrade() else { return };
        socket.read_errors();
        lock(&socket.reports).retain(|(closed, _)| !is_same(*closed, address));
    }
}

/// A socket for both IP versions writes an IPv4 address as an IPv6 one.
fn is_same(one: SocketAddr, other: SocketAddr) -> bool {
    one.port() == other.port() && one.ip().to_canonical() == other.ip().to_canonical()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no thread panics while it holds this lock")
}

#[derive(Debug)]
struct Socket {
    io: UdpSocket,
    state: UdpSocketState,
    /// While the send buffer is full: a copy of the socket that waits for room.
    full: Mutex<Option<Arc<UdpSocket>>>,
    /// Closed ports with the time of their last report, the oldest first.
    reports: Mutex<VecDeque<(SocketAddr, Instant)>>,
}

impl Socket {
    /// Empties the error queue, which shares its memory with received datagrams.
    fn read_errors(&self) {
        let mut control = [0; CONTROL_BYTES];
        let flags = MsgFlags::MSG_ERRQUEUE | MsgFlags::MSG_DONTWAIT;
        for _ in 0..ERRORS_PER_TURN_MAX {
            let mut no_data: [IoSliceMut<'_>; 0] = [];
            let read = recvmsg::<SockaddrStorage>(self.io.as_raw_fd(), &mut no_data, Some(&mut control), flags);
            let Ok(error) = read else { return };
            let is_refused = error.cmsgs().into_iter().flatten().any(|message| is_refusal(&message));
            if let Some(destination) = error.address.as_ref().and_then(socket_address).filter(|_| is_refused) {
                self.record(destination);
            }
        }
    }

    fn record(&self, address: SocketAddr) {
        let mut reports = lock(&self.reports);
        reports.retain(|(closed, at)| *closed != address && at.elapsed() < REPORT_AGE_MAX);
        if reports.len() == REPORTS_MAX {
            reports.pop_front();
        }
        reports.push_back((address, Instant::now()));
    }

    fn send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        for _ in 0..SEND_RETRIES_MAX {
            match self.state.try_send((&self.io).into(), transmit) {
                // The queue of the network device has dropped the datagram. QUIC notices the loss.
                Err(error) if error.raw_os_error() == Some(ENOBUFS) => return Ok(()),
                Err(error) if error.kind() != ErrorKind::WouldBlock => self.read_errors(),
                sent_or_full => return sent_or_full,
            }
        }
        // This drops the datagram after an error.
        self.state.send((&self.io).into(), transmit)
    }

    fn watch_for_room(&self) -> io::Result<()> {
        let mut full = lock(&self.full);
        if full.is_none() {
            self.read_errors();
            *full = Some(Arc::new(UdpSocket::from_std(self.io.as_fd().try_clone_to_owned()?.into())?));
        }
        Ok(())
    }
}

fn is_refusal(message: &ControlMessageOwned) -> bool {
    use ControlMessageOwned::{Ipv4RecvErr, Ipv6RecvErr};
    matches!(message, Ipv4RecvErr(cause, _) | Ipv6RecvErr(cause, _) if cause.ee_errno == ECONNREFUSED.unsigned_abs())
}

fn socket_address(address: &SockaddrStorage) -> Option<SocketAddr> {
    let v4 = address.as_sockaddr_in().map(|v4| SocketAddr::from(*v4));
    v4.or_else(|| address.as_sockaddr_in6().map(|v6| SocketAddr::from(*v6)))
}

impl AsyncUdpSocket for Socket {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Box::pin(Poller { socket: self, room: None })
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        match self.send(transmit) {
            // Without a free file descriptor to wait with, the datagram is dropped.
            Err(full) if self.watch_for_room().is_ok() => Err(full),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    fn poll_recv(
        &self,
        cx: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        loop {
            ready!(self.io.poll_recv_ready(cx))?;
            match self.io.try_io(Interest::READABLE, || self.state.recv((&self.io).into(), buffers, meta)) {
                Ok(count) => return Poll::Ready(Ok(count)),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(_) => self.read_errors(),
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.io.local_addr()
    }

    fn may_fragment(&self) -> bool {
        self.state.may_fragment()
    }

    fn max_transmit_segments(&self) -> usize {
        self.state.max_gso_segments()
    }

    fn max_receive_segments(&self) -> usize {
        self.state.gro_segments()
    }
}

/// Lets one connection wait for room in the send buffer.
struct Poller {
    socket: Arc<Socket>,
    room: Option<Pin<Box<dyn Future<Output = io::Result<()>> + Send + Sync>>>,
}

impl UdpPoller for Poller {
    fn poll_writable(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Poller { socket, room } = self.get_mut();
        let waiting = match room {
            Some(waiting) => waiting,
            None => {
                let Some(copy) = lock(&socket.full).clone() else { return Poll::Ready(Ok(())) };
                room.insert(Box::pin(async move { copy.writable().await }))
            }
        };
        let result = ready!(waiting.as_mut().poll(cx));
        *room = None;
        *lock(&socket.full) = None;
        Poll::Ready(result)
    }
}

impl fmt::Debug for Poller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Poller").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bind(address: &str) -> (std::net::UdpSocket, SocketAddr) {
        let socket = std::net::UdpSocket::bind(address).expect("a free port");
        let address = socket.local_addr().expect("an address");
        (socket, address)
    }

    fn send(socket: &dyn AsyncUdpSocket, destination: SocketAddr, contents: &[u8]) {
        let transmit = Transmit { destination, ecn: None, contents, segment_size: None, src_ip: None };
        socket.try_send(&transmit).expect("there is room");
    }

    #[tokio::test]
    async fn a_closed_port_is_reported_and_costs_no_datagram_to_an_open_one() {
        for loopback in ["127.0.0.1:0", "[::1]:0"] {
            let (socket, closed_ports) = wrap(bind(loopback).0).expect("a socket");
            let (listener, open) = bind(loopback);
            let (_, closed) = bind(loopback);
            listener.set_read_timeout(Some(Duration::from_secs(60))).expect("a socket");
            for number in 0..100 {
                send(&*socket, closed, b"lost");
                send(&*socket, open, &[number]);
                let mut received = [0];
                listener.recv(&mut received).expect("the datagram arrives");
                assert_eq!(received, [number]);
            }
            send(&*socket, closed, b"lost");
            assert!(closed_ports.contains(closed) && !closed_ports.contains(open), "{loopback}");
            closed_ports.remove(closed);
            assert!(!closed_ports.contains(closed));
        }
    }
}
