//! Finds out whether Sentinels watch the source, and whether they could replace it.
//!
//! A Sentinel publishes a greeting at the source every two seconds. The pause blocks the greeting
//! and the PINGs behind it, so the Sentinel takes the source for dead. It then promotes a replica,
//! which takes writes that never reach the cluster. It never promotes one with the priority 0.
//!
//! There are two signs of a Sentinel: its greetings, which are part of the stream, and its
//! subscription, which not every user may count. A greeting has the address at which the Sentinel
//! tells its replicas, including those that are down.

use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, Instant};

use super::replicas::{Candidates, Listed, Sentinel};
use crate::import::live::server::Server;
use crate::import::live::url::Address;

/// A Sentinel gives a sign within this time, even if it has to connect again. It also promotes no
/// replica on the basis of a priority that it has read longer ago.
pub(super) const QUIET: Duration = Duration::from_secs(6);
const CHANNEL: &str = "__sentinel__:hello";
/// A replica that has left counts for this long, unless the Sentinels say which replicas they know.
const REPLICA_MEMORY: Duration = Duration::from_secs(300);
/// A Sentinel is gone if only others have sent greetings for this long.
const GREETER_MEMORY: Duration = Duration::from_secs(15);
/// Maximum number of Sentinels that are asked.
const SENTINELS_MAX: usize = 32;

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
    /// The Sentinels that send greetings.
    greeters: BTreeMap<Sentinel, Greeter>,
}

struct Greeter {
    /// The time of its latest greeting.
    greeted: Instant,
    /// The replicas in its latest answer.
    listed: Vec<Listed>,
    /// Why it has not answered the latest question.
    failure: Option<String>,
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
        let [own_host, own_port, _, _, name, host, port, _] = message.split(',').collect::<Vec<_>>()[..] else {
            return;
        };
        let (Ok(own_port), Ok(port), false) = (own_port.parse(), port.parse(), message.contains(char::is_control))
        else {
            return;
        };
        self.master_name = Some(name.to_owned());
        let address = Address { host: own_host.to_owned(), port: own_port };
        self.on_greeting(Sentinel { address, master_name: name.to_owned() });
        // Just after a failover to the source, a Sentinel may still name the former primary, which
        // is now a replica that is connected.
        let primary = Address { host: host.to_owned(), port };
        if self.replicas.contains_key(&primary) && !self.connected.contains(&primary) {
            self.promoted = Some(primary.to_string());
        }
    }

    /// Only a greeting makes other Sentinels count as gone, because a pause silences all of them.
    fn on_greeting(&mut self, sentinel: Sentinel) {
        let greeted = Instant::now();
        if let Some(greeter) = self.greeters.get_mut(&sentinel) {
            greeter.greeted = greeted;
        } else if self.greeters.len() < SENTINELS_MAX {
            let failure = Some("it has just appeared".to_owned());
            self.greeters.insert(sentinel, Greeter { greeted, listed: Vec::new(), failure });
        }
        self.greeters.retain(|_, greeter| greeter.greeted.elapsed() < GREETER_MEMORY);
    }

    /// The Sentinels that can be asked for their replicas.
    pub(super) fn greeters(&self) -> Vec<Sentinel> {
        self.greeters.keys().cloned().collect()
    }

    /// Takes the replicas that a Sentinel knows. If it does not say, its earlier answer stands.
    pub(super) fn on_answer(&mut self, sentinel: &Sentinel, answer: Result<Vec<Listed>, String>) {
        let Some(greeter) = self.greeters.get_mut(sentinel) else { return };
        match answer {
            Ok(listed) => (greeter.listed, greeter.failure) = (listed, None),
            Err(why) => greeter.failure = Some(why),
        }
    }

    /// Why the Sentinels may know further replicas.
    pub(super) fn doubt(&self) -> Option<String> {
        if self.greeters.is_empty() {
            return Some("no Sentinel has told its address".to_owned());
        }
        self.greeters.iter().find_map(|(Sentinel { address, .. }, greeter)| {
            Some(format!("the Sentinel {address} does not list its replicas ({})", greeter.failure.as_ref()?))
        })
    }

    pub(super) fn candidates(&self) -> Candidates {
        let is_complete = self.doubt().is_none();
        let listed = || self.greeters.values().flat_map(|greeter| &greeter.listed);
        let counts = |address: &Address| !is_complete || listed().any(|replica| replica.address == *address);
        Candidates {
            connected: self.connected.clone(),
            departed: self.replicas.keys().filter(|it| !self.connected.contains(it) && counts(it)).cloned().collect(),
            others: listed().filter(|replica| !self.replicas.contains_key(&replica.address)).cloned().collect(),
            is_complete,
        }
    }

    /// Takes the replicas that are connected now.
    pub(super) fn on_replicas(&mut self, connected: &[Address]) {
        self.replicas.retain(|_, time| time.elapsed() < REPLICA_MEMORY);
        self.replicas.extend(connected.iter().map(|address| (address.clone(), Instant::now())));
        self.connected = connected.to_vec();
    }

    /// The replicas that were connected when the source last answered.
    pub(super) fn connected(&self) -> &[Address] {
        &self.connected
    }

    /// Whether a replica is connected or was so lately.
    pub(super) fn has_replicas(&self) -> bool {
        !self.replicas.is_empty()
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

    #[test]
    fn a_replica_that_has_left_counts_until_every_sentinel_has_forgotten_it() {
        let address = |port| Address { host: "10.0.0.2".to_owned(), port };
        let listed = |port| Listed { address: address(port), run_id: String::new() };
        let mut sentinels = Sentinels::default();
        sentinels.on_replicas(&[address(1), address(2)]);
        sentinels.on_replicas(&[address(1)]);
        for port in [26379, 26380] {
            let message = format!("10.0.0.9,{port},a1,9,shop,10.0.0.1,6379,4");
            sentinels.on_command(&["publish", CHANNEL, &message].map(Vec::from));
        }
        let greeters = sentinels.greeters();
        let mut answer = |index: usize, answer| {
            sentinels.on_answer(&greeters[index], answer);
            let Candidates { departed, others, is_complete, .. } = sentinels.candidates();
            (departed, others, is_complete)
        };
        assert_eq!(answer(0, Ok(vec![listed(1)])), (vec![address(2)], vec![], false));
        assert_eq!(answer(1, Ok(vec![listed(2), listed(3)])), (vec![address(2)], vec![listed(3)], true));
        assert_eq!(answer(1, Err("NOAUTH".to_owned())), (vec![address(2)], vec![listed(3)], false));
        assert_eq!(answer(1, Ok(vec![listed(1)])), (vec![], vec![], true));
    }
}
