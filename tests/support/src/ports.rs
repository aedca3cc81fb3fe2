//! Gives each test ports that no other test gets, also one in another process. They are below the
//! ephemeral range, so no client connection takes the port of a node that was killed and restarts.

use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::ops::Range;
use std::sync::Mutex;

const PORTS: Range<u16> = 20_000..30_000;
const BLOCK: u16 = 20;

/// A process owns a block of ports by listening on the first one until it ends.
struct Blocks {
    owned: Vec<TcpListener>,
    unused: Range<u16>,
}

impl Blocks {
    fn next_port(&mut self) -> u16 {
        if self.unused.is_empty() {
            // Each process begins elsewhere, so that a port is not used again at once.
            let firsts = PORTS.step_by(BLOCK.into());
            let count = firsts.len();
            let firsts = firsts.cycle().skip(std::process::id() as usize % count).take(count);
            // A thread in another network namespace may have claimed a block that seems free here.
            let is_owned = |first| self.owned.iter().any(|it| it.local_addr().is_ok_and(|at| at.port() == first));
            let mut firsts = firsts.filter(|first| !is_owned(*first));
            let claimed = firsts.find_map(|first| Some((first, TcpListener::bind(loopback(first)).ok()?)));
            let (first, listener) = claimed.expect("a block of ports is free");
            self.owned.push(listener);
            self.unused = first + 1..first + BLOCK;
        }
        self.unused.next().expect("a block has several ports")
    }
}

/// Returns `count` loopback addresses that are free for UDP and TCP.
pub fn free_addresses(count: usize) -> Vec<SocketAddr> {
    static BLOCKS: Mutex<Blocks> = Mutex::new(Blocks { owned: Vec::new(), unused: 0..0 });
    let mut blocks = BLOCKS.lock().expect("a block of ports was free");
    let free = |address: &SocketAddr| UdpSocket::bind(address).is_ok() && TcpListener::bind(address).is_ok();
    std::iter::repeat_with(|| loopback(blocks.next_port())).filter(free).take(count).collect()
}

fn loopback(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}
