//! Finds out whether Sentinels watch the source, and whether they could replace it.
//!
//! A Sentinel publishes a greeting at the source every two seconds. The pause blocks the greeting
//! and the PINGs behind it, so the Sentinel takes the source for dead. It then promotes a replica,
//! which takes writes that never reach the cluster. It never promotes one with the priority 0.
//!
//! There are two signs of a Sentinel: its greetings, which are part of the stream, and its
//! subscription, which not every user may count.

use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, Instant};

use crate::import::error::Promotion;
use crate::import::live::access::Access;
use crate::import::live::info::Info;
use crate::import::live::server::Server;
use crate::import::live::url::Address;

/// A Sentinel gives a sign within this time, even if it has to connect again. It also promotes no
/// replica on the basis of a priority that it has read longer ago.
pub(super) const QUIET: Duration = Duration::from_secs(6);
const CHANNEL: &str = "__sentinel__:hello";
/// A replica that has left counts for this long. By default, a Sentinel would still promote it.
const REPLICA_MEMORY: Duration = Duration::from_secs(300);
/// The time in which a replica must answer. The writers may be paused meanwhile.
const REPLICA_TIMEOUT: Duration = Duration::from_secs(5);

/// What is known about the Sentinels and the replicas of the source.
#[derive(Default)]
pub(super) struct Sentinels {
    pub(super) last_sign: Option<Instant>,
    /// The name under which they know the source.
    pub(super) master_name: Option<String>,
    /// The replica that they have made the primary.
    pub(super) promoted: Option<String>,
    /// The replicas that are connected.
    connected: Vec<Address>,
    /// When each replica was last connected.
    replicas: BTreeMap<Address, Instant>,
}

impl Sentinels {
    /// Takes the first words of a command in the stream.
    pub(super) fn on_command(&mut self, words: &[Vec<u8>]) {
        let [name, channel, message] = words else { return };
        if channel != CHANNEL.as_bytes() || !name.eq_ignore_ascii_case(b"PUBLISH") {
            return;
        }
        self.last_sign = Some(Instant::now());
        let message = String::from_utf8_lossy(message);
        let [_, _, _, _, name, host, port, _] = message.split(',').collect::<Vec<_>>()[..] else { return };
        let Ok(port) = port.parse() else { return };
        self.master_name = Some(name.to_owned());
        // Just after a failover to the source, a Sentinel may still name the former primary, which
        // is now a replica that is connected.
        let primary = Address { host: host.to_owned(), port };
        if self.replicas.contains_key(&primary) && !self.connected.contains(&primary) {
            self.promoted = Some(primary.to_string());
        }
    }

    /// Takes the replicas that are connected now.
    pub(super) fn on_replicas(&mut self, connected: &[Address]) {
        self.replicas.retain(|_, time| time.elapsed() < REPLICA_MEMORY);
        self.replicas.extend(connected.iter().map(|address| (address.clone(), Instant::now())));
        self.connected = connected.to_vec();
    }

    /// The replicas that are connected or were so lately.
    pub(super) fn replicas(&self) -> Vec<Address> {
        self.replicas.keys().cloned().collect()
    }

    /// Whether there may have been a Sentinel at this time or later.
    pub(super) fn were_there(&self, time: Instant) -> bool {
        self.last_sign.is_some_and(|sign| sign + QUIET > time)
    }
}

/// Counts the Sentinels' subscriptions. Returns `None` if the server lacks or forbids the command.
pub(super) fn subscriptions(server: &mut Server) -> io::Result<Option<u64>> {
    Ok(server.ask(["PUBSUB", "NUMSUB", CHANNEL])?.field(CHANNEL).and_then(|count| count.to_number()))
}

/// Asks the replicas whether a Sentinel could promote one. `history` is the source's replication
/// id. This blocks.
pub(super) fn promotion(access: &Access, replicas: &[Address], history: &str) -> Option<Promotion> {
    if replicas.is_empty() {
        return Some(Promotion::OfAbsent);
    }
    replicas.iter().find_map(|address| {
        let replica = address.to_string();
        let connected = access.connect_within(address, REPLICA_TIMEOUT);
        let why = match connected.and_then(|mut server| Info::required(&mut server, "replication")) {
            // An address may mean another server on this machine than at the source.
            Ok(info) if info.get("master_replid") != Some(history) => "it does not have the source's data".to_owned(),
            Ok(info) if info.get("slave_priority") == Some("0") => return None,
            Ok(_) => return Some(Promotion::Of(replica)),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => "it does not answer".to_owned(),
            Err(error) => error.to_string(),
        };
        Some(Promotion::OfUnknown { replica, why })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_greeting_that_names_a_replica_that_has_left_is_a_promotion() {
        let (mut sentinels, replica) = (Sentinels::default(), [Address { host: "10.0.0.2".to_owned(), port: 6379 }]);
        let mut greet = |connected: &[Address], host: &str| {
            sentinels.on_replicas(connected);
            let message = format!("10.0.0.9,26379,a1,9,shop,{host},6379,4");
            sentinels.on_command(&["publish", CHANNEL, &message].map(Vec::from));
            sentinels.promoted.clone()
        };
        assert_eq!([greet(&[], "10.0.0.2"), greet(&replica, "10.0.0.2"), greet(&[], "10.0.0.1")], [None, None, None]);
        assert_eq!(greet(&[], "10.0.0.2").as_deref(), Some("10.0.0.2:6379"));
        assert_eq!(sentinels.master_name.as_deref(), Some("shop"));
        assert!(sentinels.were_there(Instant::now()) && !sentinels.were_there(Instant::now() + QUIET));
    }
}
