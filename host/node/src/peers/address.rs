//! The IP address at which a peer is dialled, given its `HOST:PORT`.
//!
//! A name can appear late, move to another address, and have several addresses of which only one
//! works. So the name of a peer without a connection is resolved often, and its addresses are tried
//! in turn. A failure of the name service changes nothing, and neither does any answer while the
//! peer is connected, because a cache may answer with an old address.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// How often the name of a connected peer is resolved.
const RESOLVE_INTERVAL: Duration = Duration::from_secs(30);
/// How often the name of a peer without a connection is resolved.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// Time without a connection after which the next address of a name is tried.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(2);

/// What this node knows about the address of a peer.
pub(crate) struct PeerAddress {
    /// `HOST:PORT`, as the directory has it.
    name: String,
    /// The addresses of the name; the first one is dialled.
    addresses: Vec<SocketAddr>,
    /// When the first address was chosen, or last had a connection.
    good_at: Instant,
    lookup: Lookup,
    /// Why the last lookup has failed.
    error: Option<String>,
    /// Where the peer was found although its name leads elsewhere or nowhere. It is dialled first.
    found: Option<SocketAddr>,
}

#[derive(Copy, Clone)]
enum Lookup {
    /// The host is an IP address.
    Unneeded,
    Due,
    Running,
    Ended(Instant),
}

impl PeerAddress {
    pub(crate) fn new(name: String, now: Instant) -> PeerAddress {
        let literal: Option<SocketAddr> = name.parse().ok();
        let lookup = if literal.is_some() { Lookup::Unneeded } else { Lookup::Due };
        PeerAddress { name, addresses: Vec::from_iter(literal), good_at: now, lookup, error: None, found: None }
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Takes another `HOST:PORT`. The old address stays until the new one is resolved.
    pub(crate) fn rename(&mut self, name: String, now: Instant) {
        let old = std::mem::replace(self, PeerAddress::new(name, now));
        if self.addresses.is_empty() {
            self.addresses.extend(old.to_dial());
        }
    }

    pub(crate) fn to_dial(&self) -> Option<SocketAddr> {
        self.found.or(self.addresses.first().copied())
    }

    /// Whether the peer can move without an entry in the log.
    pub(crate) fn has_host_name(&self) -> bool {
        !matches!(self.lookup, Lookup::Unneeded)
    }

    /// The peer, which is not connected, seems to have moved here.
    pub(crate) fn on_found(&mut self, address: SocketAddr, now: Instant) {
        if self.to_dial() != Some(address) {
            (self.found, self.good_at) = (Some(address), now);
        }
    }

    /// Stays with the address at which the peer is `reached`, or moves on to the next one if this
    /// one does not work. Call it several times a second, and before [`PeerAddress::to_dial`].
    pub(crate) fn on_tick(&mut self, reached: Option<SocketAddr>, now: Instant) {
        if let Some(reached) = reached {
            self.good_at = now;
            if self.has_host_name() {
                self.found = Some(reached).filter(|reached| self.addresses.first() != Some(reached));
            }
        } else if now >= self.good_at + ADDRESS_TIMEOUT {
            if self.found.take().is_none() && self.addresses.len() > 1 {
                self.addresses.rotate_left(1);
            }
            self.good_at = now;
        }
    }

    /// Returns the name if the caller has to resolve it now, and then call
    /// [`PeerAddress::on_resolved`].
    pub(crate) fn begin_lookup(&mut self, is_connected: bool, now: Instant) -> Option<String> {
        let interval = if is_connected && self.error.is_none() { RESOLVE_INTERVAL } else { RETRY_INTERVAL };
        let is_due = match self.lookup {
            Lookup::Unneeded | Lookup::Running => false,
            Lookup::Due => true,
            Lookup::Ended(at) => now >= at + interval,
        };
        is_due.then(|| {
            self.lookup = Lookup::Running;
            self.name.clone()
        })
    }

    /// Takes the result of a lookup for a node that listens on `local`. Returns the error if it is
    /// a new one.
    pub(crate) fn on_resolved(
        &mut self,
        found: Result<Vec<SocketAddr>, String>,
        local: SocketAddr,
        now: Instant,
    ) -> Option<&str> {
        self.lookup = Lookup::Ended(now);
        match found.and_then(|found| self.reachable(found, local)) {
            Ok(found) => {
                // The order of a name's addresses changes between lookups. Known ones keep theirs.
                let dialled = self.to_dial();
                self.addresses.retain(|address| found.contains(address));
                for address in found {
                    if !self.addresses.contains(&address) {
                        self.addresses.push(address);
                    }
                }
                if self.to_dial() != dialled {
                    self.good_at = now;
                }
                self.error = None;
                None
            }
            Err(error) if self.error.as_ref() == Some(&error) => None,
            Err(error) => Some(self.error.insert(error).as_str()),
        }
    }

    /// Nodes dial from their listening socket. Only one on `[::]` reaches both IP versions.
    fn reachable(&self, mut found: Vec<SocketAddr>, local: SocketAddr) -> Result<Vec<SocketAddr>, String> {
        let has_both = local.is_ipv6() && local.ip().is_unspecified();
        found.retain(|address| has_both || address.is_ipv4() == local.is_ipv4());
        if found.is_empty() {
            let version = if local.is_ipv4() { 4 } else { 6 };
            return Err(format!("{} has no IPv{version} address, and this node listens on {local}", self.name));
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(text: &str) -> SocketAddr {
        text.parse().expect("an address")
    }

    fn found(addresses: &[&str]) -> Result<Vec<SocketAddr>, String> {
        Ok(addresses.iter().copied().map(address).collect())
    }

    #[test]
    fn a_name_is_resolved_within_a_second_while_its_peer_is_not_connected() {
        let (start, local) = (Instant::now(), address("0.0.0.0:1"));
        let later = start + Duration::from_millis(500);
        let mut peer = PeerAddress::new("db:1".to_owned(), start);
        assert!(peer.begin_lookup(false, start).is_some());
        assert!(peer.begin_lookup(false, later).is_none(), "one lookup at a time");
        assert_eq!(peer.on_resolved(Err("unknown".to_owned()), local, start), Some("unknown"));
        assert!(peer.begin_lookup(false, start).is_none() && peer.begin_lookup(false, later).is_some());
        assert_eq!(peer.on_resolved(Err("unknown".to_owned()), local, start), None, "it is logged once");
        peer.on_resolved(found(&["10.0.0.1:1"]), local, start);
        assert!(peer.begin_lookup(true, later).is_none() && peer.begin_lookup(false, later).is_some());
        peer.on_resolved(Err("unknown".to_owned()), local, later);
        assert_eq!(peer.to_dial(), Some(address("10.0.0.1:1")), "a failure keeps the address");
        assert!(PeerAddress::new("10.0.0.1:1".to_owned(), start).begin_lookup(false, later).is_none());
    }

    #[test]
    fn the_addresses_that_the_socket_can_reach_are_tried_in_turn_until_one_works() {
        let start = Instant::now();
        let both = ["[fd00::1]:1", "10.0.0.1:1"];
        let mut peer = PeerAddress::new("db:1".to_owned(), start);
        peer.on_resolved(found(&both), address("0.0.0.0:1"), start);
        assert_eq!(peer.addresses, [address(both[1])]);
        let error = peer.on_resolved(found(&both[..1]), address("0.0.0.0:1"), start);
        assert!(error.is_some_and(|error| error.contains("no IPv4 address")));

        let mut peer = PeerAddress::new("db:1".to_owned(), start);
        peer.on_resolved(found(&both), address("[::]:1"), start);
        assert_eq!(peer.to_dial(), Some(address(both[0])));
        peer.on_tick(None, start + ADDRESS_TIMEOUT);
        peer.on_resolved(found(&both), address("[::]:1"), start + ADDRESS_TIMEOUT);
        assert_eq!(peer.to_dial(), Some(address(both[1])));
        peer.on_tick(peer.to_dial(), start + 3 * ADDRESS_TIMEOUT);
        assert_eq!(peer.to_dial(), Some(address(both[1])));
    }

    #[test]
    fn an_old_answer_of_a_cache_does_not_end_a_connection() {
        let (start, local, reached) = (Instant::now(), address("0.0.0.0:1"), Some(address("10.0.0.2:1")));
        let mut peer = PeerAddress::new("db:1".to_owned(), start);
        for answer in ["10.0.0.2:1", "10.0.0.1:1"] {
            peer.on_resolved(found(&[answer]), local, start);
            peer.on_tick(reached, start);
            assert_eq!(peer.to_dial(), reached);
        }
        peer.on_tick(None, start + ADDRESS_TIMEOUT);
        assert_eq!(peer.to_dial(), Some(address("10.0.0.1:1")), "without a connection, the name counts again");
    }
}
