//! Addresses at which members may listen that this node does not know.
//!
//! A peer that calls this address for another node has a later list of the members, or an earlier one.
//! Nothing proves who it is until this node calls back, so the addresses are only places to look.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard};

use outboard_wire::limits::MEMBERS_MAX;
use tokio::sync::Notify;

/// The addresses that the node has not taken yet.
#[derive(Default)]
pub(crate) struct Contacts {
    addresses: Mutex<BTreeSet<SocketAddr>>,
    added: Notify,
}

impl Contacts {
    /// Drops the address if many are waiting. A member calls again.
    pub(crate) fn add(&self, address: SocketAddr) {
        let mut addresses = self.lock();
        if addresses.len() < MEMBERS_MAX {
            addresses.insert(SocketAddr::new(address.ip().to_canonical(), address.port()));
            self.added.notify_one();
        }
    }

    /// Waits for an address. It is safe to cancel this.
    pub(crate) async fn next(&self) -> SocketAddr {
        loop {
            if let Some(address) = self.lock().pop_first() {
                return address;
            }
            self.added.notified().await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<SocketAddr>> {
        self.addresses.lock().expect("no thread panics while it holds this lock")
    }
}
