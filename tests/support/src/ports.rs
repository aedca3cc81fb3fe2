//! Allocates ports below the ephemeral range, so that no client connection takes the port of a node
//! that was killed and restarts.

use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::sync::atomic::{AtomicU16, Ordering};

const FIRST: u16 = 20_000;
const COUNT: u16 = 10_000;

/// Shared by the tests of this process. Other processes start at a distant port.
static NEXT: AtomicU16 = AtomicU16::new(0);

/// Returns `count` loopback addresses that are free for UDP and TCP. This process never returns the
/// same address twice.
pub fn free_addresses(count: usize) -> Vec<SocketAddr> {
    // Processes that run at the same time often have similar ids. The factor spreads them.
    let start = (u64::from(std::process::id()) * 6_181 % u64::from(COUNT)) as u16;
    let candidates = std::iter::repeat_with(|| {
        let step = NEXT.fetch_add(1, Ordering::Relaxed);
        SocketAddr::from((Ipv4Addr::LOCALHOST, FIRST + (start + step % COUNT) % COUNT))
    });
    let free = |address: &SocketAddr| UdpSocket::bind(address).is_ok() && TcpListener::bind(address).is_ok();
    candidates.take(usize::from(COUNT)).filter(free).take(count).collect()
}
