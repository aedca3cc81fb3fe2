//! A proxy on the loopback that holds UDP datagrams and TCP data for half a round trip in each
//! direction. One thread serves all routes from one queue, so nothing is reordered. Its sockets
//! stay open until it is dropped.

use crate::poller::{Poller, sharpen_timers};
use anyhow::{Context, Result};
use std::collections::{HashMap, VecDeque};
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::rc::Rc;
use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, sync_channel};
use std::time::{Duration, Instant};

const HOST: &str = "127.0.0.1";
const SOCKET_BUFFER_BYTES: usize = 4 << 20;
const READ_BYTES_MAX: usize = 1 << 16;
/// How often an idle proxy looks for changes.
const IDLE_INTERVAL: Duration = Duration::from_millis(50);
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

/// The handle of the proxy's thread.
pub(super) struct Proxy(SyncSender<Change>);

enum Change {
    Udp(UdpSocket, u16),
    Tcp(TcpListener, u16),
    RoundTrip(Duration),
}

/// Two sockets that measure the round trip through a proxy.
pub(super) struct Probe {
    near: UdpSocket,
    far: UdpSocket,
}

impl Proxy {
    pub(super) fn start() -> Result<Proxy> {
        let (sender, changes) = sync_channel(0);
        let poller = Poller::new()?;
        std::thread::Builder::new().name("proxy".to_owned()).spawn(move || {
            let relay = Relay {
                poller,
                sources: Vec::new(),
                senders: HashMap::new(),
                queue: VecDeque::new(),
                delay: Duration::ZERO,
            };
            if let Err(error) = relay.run(&changes) {
                eprintln!("the proxy has failed: {error:#}");
            }
        })?;
        Ok(Proxy(sender))
    }

    /// Opens a port that leads to this one.
    pub(super) fn udp_route(&self, target: u16) -> Result<u16> {
        let socket = udp_socket()?;
        let port = socket.local_addr()?.port();
        self.change(Change::Udp(socket, target)).map(|()| port)
    }

    /// Opens a port that leads to this one.
    pub(super) fn tcp_route(&self, target: u16) -> Result<u16> {
        let listener = TcpListener::bind((HOST, 0))?;
        let port = listener.local_addr()?.port();
        self.change(Change::Tcp(listener, target)).map(|()| port)
    }

    pub(super) fn set_round_trip(&self, round_trip: Duration) -> Result<()> {
        self.change(Change::RoundTrip(round_trip))
    }

    pub(super) fn probe(&self) -> Result<Probe> {
        let (near, far) = (UdpSocket::bind((HOST, 0))?, UdpSocket::bind((HOST, 0))?);
        near.connect((HOST, self.udp_route(far.local_addr()?.port())?))?;
        [&near, &far].iter().try_for_each(|socket| socket.set_read_timeout(Some(PROBE_TIMEOUT)))?;
        Ok(Probe { near, far })
    }

    fn change(&self, change: Change) -> Result<()> {
        self.0.send(change).ok().context("the proxy has ended")
    }
}

impl Probe {
    pub(super) fn round_trip(&self) -> Result<Duration> {
        let began = Instant::now();
        self.near.send(&[0])?;
        let (_, sender) = self.far.recv_from(&mut [0])?;
        self.far.send_to(&[0], sender)?;
        self.near.recv(&mut [0])?;
        Ok(began.elapsed())
    }
}

/// A socket that the proxy reads.
#[derive(Clone)]
enum Source {
    Listener { listener: Rc<TcpListener>, target: u16 },
    Stream { from: Rc<TcpStream>, to: Rc<TcpStream> },
    Requests { socket: Rc<UdpSocket>, target: u16 },
    Responses { socket: Rc<UdpSocket>, to: Sink },
}

#[derive(Clone)]
enum Sink {
    Udp(Rc<UdpSocket>, SocketAddr),
    Tcp(Rc<TcpStream>),
}

/// The state of the proxy's thread.
struct Relay {
    poller: Poller,
    sources: Vec<Source>,
    /// Each sender of datagrams has its own socket for a target, which receives the responses.
    senders: HashMap<(SocketAddr, u16), Sink>,
    /// Data with the time at which it is due. No bytes mean the end of a stream.
    queue: VecDeque<(Instant, Sink, Vec<u8>)>,
    delay: Duration,
}

impl Relay {
    fn run(mut self, changes: &Receiver<Change>) -> Result<()> {
        sharpen_timers()?;
        let mut buffer = vec![0; READ_BYTES_MAX];
        loop {
            match changes.try_recv() {
                Ok(Change::Udp(socket, target)) => self.add(Source::Requests { socket: socket.into(), target })?,
                Ok(Change::Tcp(listener, target)) => {
                    self.add(Source::Listener { listener: listener.into(), target })?
                }
                Ok(Change::RoundTrip(round_trip)) => self.delay = round_trip / 2,
                Err(TryRecvError::Empty) => {}
                Err(TryRecvError::Disconnected) => return Ok(()),
            }
            let deadline = self.queue.front().map_or_else(|| Instant::now() + IDLE_INTERVAL, |(due, ..)| *due);
            for index in self.poller.wait(deadline)? {
                self.read(self.sources[index].clone(), &mut buffer)?;
            }
            while let Some((_, sink, bytes)) = self.queue.pop_front_if(|(due, ..)| *due <= Instant::now()) {
                // The receiver may not have started yet, or may have ended.
                sink.send(&bytes).ok();
            }
        }
    }

    fn add(&mut self, source: Source) -> Result<()> {
        let index = self.sources.len();
        match &source {
            Source::Listener { listener, .. } => self.poller.add(listener, index)?,
            Source::Stream { from, .. } => self.poller.add(from, index)?,
            Source::Requests { socket, .. } | Source::Responses { socket, .. } => self.poller.add(socket, index)?,
        }
        self.sources.push(source);
        Ok(())
    }

    fn read(&mut self, source: Source, buffer: &mut [u8]) -> Result<()> {
        let due = Instant::now() + self.delay;
        match source {
            Source::Listener { listener, target } => {
                let near = Rc::new(listener.accept()?.0);
                // A replica dials again if its primary does not listen yet.
                let Ok(far) = TcpStream::connect((HOST, target)).map(Rc::new) else { return Ok(()) };
                for (from, to) in [(near.clone(), far.clone()), (far, near)] {
                    to.set_nodelay(true)?;
                    self.add(Source::Stream { from, to })?;
                }
            }
            Source::Stream { from, to } => {
                let length = from.as_ref().read(buffer).unwrap_or(0);
                if length == 0 {
                    self.poller.remove(&from)?;
                }
                self.queue.push_back((due, Sink::Tcp(to), buffer[..length].to_vec()));
            }
            Source::Requests { socket, target } => {
                while let Ok((length, sender)) = socket.recv_from(buffer) {
                    let to = self.sink(&socket, sender, target)?;
                    self.queue.push_back((due, to, buffer[..length].to_vec()));
                }
            }
            Source::Responses { socket, to } => {
                while let Ok(length) = socket.recv(buffer) {
                    self.queue.push_back((due, to.clone(), buffer[..length].to_vec()));
                }
            }
        }
        Ok(())
    }

    fn sink(&mut self, route: &Rc<UdpSocket>, sender: SocketAddr, target: u16) -> Result<Sink> {
        if let Some(sink) = self.senders.get(&(sender, target)) {
            return Ok(sink.clone());
        }
        let socket = Rc::new(udp_socket()?);
        let sink = Sink::Udp(socket.clone(), SocketAddr::new(HOST.parse()?, target));
        self.add(Source::Responses { socket, to: Sink::Udp(route.clone(), sender) })?;
        self.senders.insert((sender, target), sink.clone());
        Ok(sink)
    }
}

impl Sink {
    fn send(&self, bytes: &[u8]) -> std::io::Result<()> {
        match self {
            Sink::Udp(socket, address) => socket.send_to(bytes, address).map(drop),
            Sink::Tcp(stream) if bytes.is_empty() => stream.shutdown(Shutdown::Write),
            Sink::Tcp(stream) => stream.as_ref().write_all(bytes),
        }
    }
}

fn udp_socket() -> Result<UdpSocket> {
    let socket = UdpSocket::bind((HOST, 0))?;
    socket.set_nonblocking(true)?;
    rustix::net::sockopt::set_socket_recv_buffer_size(&socket, SOCKET_BUFFER_BYTES)?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn datagrams_and_streams_take_the_round_trip() -> Result<()> {
        let (proxy, round_trip) = (Proxy::start()?, Duration::from_millis(40));
        proxy.set_round_trip(round_trip)?;
        assert!(proxy.probe()?.round_trip()? >= round_trip);

        let listener = TcpListener::bind((HOST, 0))?;
        let mut near = TcpStream::connect((HOST, proxy.tcp_route(listener.local_addr()?.port())?))?;
        let (mut far, _) = listener.accept()?;
        let began = Instant::now();
        near.write_all(b"ping")?;
        far.read_exact(&mut [0; 4])?;
        far.write_all(b"pong")?;
        drop(far);
        assert_eq!(std::io::read_to_string(near)?, "pong");
        assert!(began.elapsed() >= round_trip);
        Ok(())
    }
}
