//! A UDP proxy between real nodes that can degrade each direction of each connection separately.
//!
//! ```text
//!   n1 ──▶ proxy address of n2 ──▶ n2      a datagram; the source address identifies the sender
//!   n1 ◀── proxy address of n2 ◀── n2      the response, through a socket for this sender
//! ```
//!
//! Nodes reach each other at their proxy addresses and listen on different ones. Senders that are
//! not nodes, such as clients and the command line, have number 0. The random decisions about
//! datagrams use no seed, because the timing of real nodes is not reproducible anyway. Bound: a
//! socket that has carried no response for a minute is closed, so that the many clients of a long
//! test do not exhaust the file descriptors.

use outboard_sim::random::Random;
use std::collections::HashMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::net::UdpSocket;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

/// Maximum size of a UDP datagram, in bytes.
const DATAGRAM_BYTES_MAX: usize = 65_535;
const IDLE_MAX: Duration = Duration::from_secs(60);
const SOCKET_BUFFER_BYTES: usize = 4 << 20;

/// Conditions for the datagrams of one direction.
#[derive(Copy, Clone, Eq, PartialEq, Default, Debug)]
pub struct LinkConditions {
    /// Drops all datagrams.
    pub is_cut: bool,
    /// Percentage of datagrams that are lost.
    pub loss_percent: u32,
    /// Percentage of datagrams that arrive twice.
    pub twice_percent: u32,
    /// Percentage of datagrams that are delayed by up to [`LinkConditions::late`], so that others
    /// overtake them.
    pub late_percent: u32,
    /// Maximum delay.
    pub late: Duration,
    /// The time that every datagram takes.
    pub delay: Duration,
}

/// The proxy for nodes 1, 2 and so on.
#[derive(Debug)]
pub struct Proxy {
    addresses: Vec<SocketAddr>,
    fabric: Arc<Fabric>,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug)]
struct Fabric {
    nodes: Vec<SocketAddr>,
    /// Conditions by sender and receiver, row by row.
    links: Mutex<Vec<LinkConditions>>,
    /// The bytes that were sent, in the same order.
    bytes: Vec<AtomicU64>,
    random: Mutex<Random>,
}

impl Proxy {
    /// Opens a proxy address for each node. At first, all datagrams pass unchanged.
    pub fn start(nodes: Vec<SocketAddr>) -> Proxy {
        let sockets: Vec<std::net::UdpSocket> = nodes.iter().map(|_| bound()).collect();
        let addresses = sockets.iter().map(|socket| socket.local_addr().expect("the socket is bound")).collect();
        let links = Mutex::new(vec![LinkConditions::default(); (nodes.len() + 1).pow(2)]);
        let bytes = (0..(nodes.len() + 1).pow(2)).map(|_| AtomicU64::new(0)).collect();
        let fabric = Arc::new(Fabric { nodes, links, bytes, random: Mutex::new(Random::new(1)) });
        let (stop, stopped) = oneshot::channel();
        let shared = Arc::clone(&fabric);
        let thread = std::thread::spawn(move || {
            let runtime = crate::runtime();
            runtime.block_on(async {
                for (node, socket) in (1..).zip(sockets) {
                    let socket = UdpSocket::from_std(socket).expect("the socket is non-blocking");
                    tokio::spawn(forward_requests(Arc::clone(&shared), node, Arc::new(socket)));
                }
                // An error means that the proxy was dropped, which also ends this thread.
                stopped.await.ok();
            });
        });
        Proxy { addresses, fabric, stop: Some(stop), thread: Some(thread) }
    }

    /// Returns the address under which others reach a node.
    pub fn proxy_address(&self, node: usize) -> SocketAddr {
        self.addresses[node - 1]
    }

    /// Returns the address on which a node listens, if the proxy has a node with this number.
    pub fn listen_address(&self, node: usize) -> Option<SocketAddr> {
        self.fabric.nodes.get(node - 1).copied()
    }

    /// Returns how many bytes one node has sent to another.
    pub fn bytes_sent(&self, from: usize, to: usize) -> u64 {
        self.fabric.bytes[self.fabric.index(from, to)].load(Relaxed)
    }

    /// Sets the conditions from one node to another; 0 stands for all senders that are not nodes.
    pub fn set(&self, from: usize, to: usize, conditions: LinkConditions) {
        let index = self.fabric.index(from, to);
        self.fabric.links.lock().expect("no thread panics while it holds this lock")[index] = conditions;
    }

    /// Sets the conditions between two nodes in both directions.
    pub fn set_both(&self, one: usize, other: usize, conditions: LinkConditions) {
        self.set(one, other, conditions);
        self.set(other, one, conditions);
    }

    /// Removes all faults.
    pub fn heal(&self) {
        self.fabric.links.lock().expect("no thread panics while it holds this lock").fill(LinkConditions::default());
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        drop(self.stop.take());
        let ended = self.thread.take().expect("the thread is joined only once").join();
        assert!(ended.is_ok() || std::thread::panicking(), "the proxy panicked");
    }
}

impl Fabric {
    fn index(&self, from: usize, to: usize) -> usize {
        from * (self.nodes.len() + 1) + to
    }

    fn number_of(&self, sender: SocketAddr) -> usize {
        self.nodes.iter().position(|node| *node == sender).map_or(0, |index| index + 1)
    }

    /// Returns the delay of each copy of a datagram; empty if the datagram is lost.
    fn delays(&self, from: usize, to: usize) -> Vec<Duration> {
        let conditions = self.links.lock().expect("no thread panics while it holds this lock")[self.index(from, to)];
        let mut random = self.random.lock().expect("no thread panics while it holds this lock");
        if conditions.is_cut || random.percent(conditions.loss_percent) {
            return Vec::new();
        }
        let copies = if random.percent(conditions.twice_percent) { 2 } else { 1 };
        let mut late = || {
            let is_late = random.percent(conditions.late_percent);
            if is_late {
                Duration::from_micros(random.below(conditions.late.as_micros() as u64 + 1))
            } else {
                Duration::ZERO
            }
        };
        (0..copies).map(|_| conditions.delay + late()).collect()
    }

    fn forward(&self, from: usize, to: usize, bytes: &[u8], send: impl Fn(&[u8]) + Clone + Send + 'static) {
        self.bytes[self.index(from, to)].fetch_add(bytes.len() as u64, Relaxed);
        for late in self.delays(from, to) {
            if late.is_zero() {
                send(bytes);
                continue;
            }
            let bytes = bytes.to_vec();
            let send = send.clone();
            tokio::spawn(async move {
                sleep(late).await;
                send(&bytes);
            });
        }
    }
}

/// Receives the datagrams for a node and forwards them.
async fn forward_requests(fabric: Arc<Fabric>, node: usize, socket: Arc<UdpSocket>) {
    let mut links: HashMap<SocketAddr, Arc<UdpSocket>> = HashMap::new();
    let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
    socket.writable().await.expect("the socket becomes writable");
    loop {
        // The error refers to an earlier datagram that could not be delivered.
        let Ok((length, sender)) = socket.recv_from(&mut buffer).await else { continue };
        // A probe of the port comes from a new socket each time, and gets no response.
        if length == 1 {
            continue;
        }
        let from = fabric.number_of(sender);
        if !links.contains_key(&sender) {
            // A socket that only this map still references has been idle for too long.
            links.retain(|_, node_socket| Arc::strong_count(node_socket) > 1);
            let node_socket = Arc::new(socket_to(fabric.nodes[node - 1]).expect("a loopback socket can be opened"));
            // The runtime must report a new socket as writable before the first send can succeed.
            node_socket.writable().await.expect("the socket becomes writable");
            tokio::spawn(forward_replies(
                Arc::clone(&fabric),
                (node, from),
                Arc::clone(&node_socket),
                Arc::clone(&socket),
                sender,
            ));
            links.insert(sender, node_socket);
        }
        let node_socket = Arc::clone(&links[&sender]);
        // If the socket buffer is full, the datagram is lost, as UDP allows.
        fabric.forward(from, node, &buffer[..length], move |bytes| drop(node_socket.try_send(bytes)));
    }
}

/// Forwards the responses of a node to the sender of the request.
async fn forward_replies(
    fabric: Arc<Fabric>,
    (node, sender): (usize, usize),
    node_socket: Arc<UdpSocket>,
    socket: Arc<UdpSocket>,
    to: SocketAddr,
) {
    let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
    while let Ok(received) = timeout(IDLE_MAX, node_socket.recv(&mut buffer)).await {
        let Ok(length) = received else { continue };
        let socket = Arc::clone(&socket);
        fabric.forward(node, sender, &buffer[..length], move |bytes| drop(socket.try_send_to(bytes, to)));
    }
}

fn socket_to(node: SocketAddr) -> io::Result<UdpSocket> {
    let socket = bound();
    socket.connect(node)?;
    UdpSocket::from_std(socket)
}

fn bound() -> std::net::UdpSocket {
    let socket = std::net::UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).expect("a loopback port is free");
    socket.set_nonblocking(true).expect("the socket can be non-blocking");
    // One thread forwards everything, so the buffer must hold a burst while the thread is busy.
    rustix::net::sockopt::set_socket_recv_buffer_size(&socket, SOCKET_BUFFER_BYTES)
        .expect("the buffer size can be changed");
    socket
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::UdpSocket as Socket;

    /// Two plain sockets as nodes, the proxy between them, and a client.
    struct TestProxy {
        nodes: [Socket; 2],
        proxy: Proxy,
    }

    fn socket() -> Socket {
        let socket = Socket::bind((Ipv4Addr::LOCALHOST, 0)).expect("a loopback port is free");
        socket.set_read_timeout(Some(Duration::from_secs(20))).expect("the timeout can be set");
        socket
    }

    fn test_proxy() -> TestProxy {
        let nodes = [socket(), socket()];
        let proxy = Proxy::start(nodes.iter().map(|node| node.local_addr().expect("the socket is bound")).collect());
        TestProxy { nodes, proxy }
    }

    fn next(socket: &Socket) -> (Vec<u8>, SocketAddr) {
        let mut bytes = [0; 64];
        let (length, from) = socket.recv_from(&mut bytes).expect("a datagram arrives");
        (bytes[..length].to_vec(), from)
    }

    #[test]
    fn datagrams_and_responses_pass_and_nodes_see_only_proxy_addresses() {
        let TestProxy { nodes: [one, two], proxy } = test_proxy();
        one.send_to(b"question", proxy.proxy_address(2)).expect("the datagram can be sent");
        let (bytes, node_socket) = next(&two);
        assert_eq!(bytes, b"question");
        two.send_to(b"answer", node_socket).expect("the datagram can be sent");
        assert_eq!(next(&one), (b"answer".to_vec(), proxy.proxy_address(2)));
    }

    #[test]
    fn one_direction_can_be_cut_and_healed_while_the_other_and_clients_pass() {
        let TestProxy { nodes: [one, two], proxy } = test_proxy();
        let client = socket();
        proxy.set(1, 2, LinkConditions { is_cut: true, ..LinkConditions::default() });
        one.send_to(b"lost", proxy.proxy_address(2)).expect("the datagram can be sent");
        client.send_to(b"client", proxy.proxy_address(2)).expect("the datagram can be sent");
        assert_eq!(next(&two).0, b"client");
        two.send_to(b"back", proxy.proxy_address(1)).expect("the datagram can be sent");
        assert_eq!(next(&one).0, b"back");
        proxy.heal();
        one.send_to(b"healed", proxy.proxy_address(2)).expect("the datagram can be sent");
        assert_eq!(next(&two).0, b"healed");
    }

    #[test]
    fn duplicated_and_delayed_datagrams_arrive_in_both_directions() {
        let TestProxy { nodes: [one, two], proxy } = test_proxy();
        let late = Duration::from_millis(20);
        proxy.set(1, 2, LinkConditions { twice_percent: 100, late_percent: 100, late, ..LinkConditions::default() });
        one.send_to(b"twice", proxy.proxy_address(2)).expect("the datagram can be sent");
        assert_eq!([next(&two).0, next(&two).0], [b"twice", b"twice"]);
        two.send_to(b"once", proxy.proxy_address(1)).expect("the datagram can be sent");
        let (bytes, node_socket) = next(&one);
        assert_eq!(bytes, b"once");
        one.send_to(b"answer", node_socket).expect("the datagram can be sent");
        assert_eq!([next(&two).0, next(&two).0], [b"answer", b"answer"]);
        // The next datagram arrives directly afterwards, so the first one was not duplicated.
        two.send_to(b"then", proxy.proxy_address(1)).expect("the datagram can be sent");
        assert_eq!(next(&one).0, b"then");
    }
}
