//! How clients find a node: the names of masters, the IDs and addresses of members, what clients
//! were told, and when they should move.

use super::sentinel_events::EventSubscriptions;
use crate::lock::Lock;
use crate::options::Options;
use outboard_wire::gateway::NodeSummary;
use outboard_wire::limits::redis::{LEADERLESS_TIMEOUT, MASTER_NAME_BYTES_MAX, MASTER_NAMES_MAX};
use outboard_wire::listeners::{Endpoint, Listener, Listeners, Port};
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Time after an answer in which its client may still subscribe to `+switch-master`.
const SUBSCRIBE_TIME_MAX: Duration = Duration::from_secs(10);
/// Time for which the master refers a host to the other Sentinels. go-redis tries to connect five
/// times within 400 ms, so a client that knows no other Sentinel gets its answer in the end.
const REFERRAL_TIME: Duration = Duration::from_millis(250);
/// Time from one referral of a host to the next. A program that gives up after the error succeeds
/// when it is restarted.
const REFERRAL_INTERVAL: Duration = Duration::from_secs(60);
/// Time after an election in which a former leader that hangs may still count as live.
const SETTLING_TIME: Duration = Duration::from_secs(3);
/// Number of hosts that the master refers within that interval. It answers all further hosts.
const REFERRED_HOSTS_MAX: usize = 4_096;

/// What Sentinel knows about one connection.
#[derive(Debug, Default)]
pub(crate) struct Discovery {
    pub(crate) port: Port,
    /// Whether the client has sent HELLO or PING.
    pub(crate) has_greeted: bool,
    /// Whether the client has asked for the master's address.
    pub(crate) has_asked: bool,
    /// Its subscriptions on a Sentinel port.
    pub(crate) events: EventSubscriptions,
}

/// Returns the summary with the addresses at which the clients of a port get data. A member without
/// a forwarded port keeps its usual address.
pub(crate) fn seen_from(port: Port, mut summary: NodeSummary) -> NodeSummary {
    if port.for_data() != Port::Redis {
        for listener in &mut Arc::make_mut(&mut summary.listeners).live {
            if let Some(endpoint) = summary.ports.get(&(listener.node, port.for_data())) {
                listener.endpoint = endpoint.clone();
            }
        }
    }
    summary
}

/// Returns the members that appear as replicas of the master.
pub(crate) fn replicas_of<'a>(listeners: &'a Listeners, options: &Options) -> Vec<&'a Listener> {
    let Some(master) = listeners.master().filter(|_| options.has_replicas) else { return Vec::new() };
    listeners.live.iter().filter(|other| other.node != master.node).collect()
}

/// Returns whether the node names no master although others may. A summary without voters says
/// nothing about that.
pub(crate) fn is_cut_off(summary: &NodeSummary) -> bool {
    summary.listeners.master().is_none() && summary.voters > 1
}

/// The master that a connection was told.
#[derive(Clone, Debug)]
pub(crate) struct Answer {
    pub(crate) name: String,
    /// Which of the master's ports it names.
    pub(crate) port: Port,
    pub(crate) master: Endpoint,
    pub(crate) at: Instant,
}

/// The last answers to the connections of one thread, by their IDs, while they may need a
/// correction.
#[derive(Default)]
pub(crate) struct Answers(RefCell<BTreeMap<u64, Answer>>);

impl Answers {
    pub(crate) fn add(&self, id: u64, answer: Answer) {
        self.0.borrow_mut().insert(id, answer);
    }

    /// Of the answers that name this port of a master, removes and returns those that `is_due`
    /// chooses, and forgets the old ones.
    pub(crate) fn take(&self, port: Port, now: Instant, is_due: impl Fn(u64, &Answer) -> bool) -> Vec<(u64, Answer)> {
        let mut answers = self.0.borrow_mut();
        let due = answers.extract_if(.., |id, answer| answer.port == port && is_due(*id, answer)).collect();
        answers
            .retain(|_, answer| answer.port != port || now.saturating_duration_since(answer.at) < SUBSCRIBE_TIME_MAX);
        due
    }

    /// Forgets the answer to a connection that has ended.
    pub(crate) fn remove(&self, id: u64) {
        self.0.borrow_mut().remove(&id);
    }
}

/// Returns whether a master can have this name. Spaces separate the parts of `+switch-master`.
pub fn is_master_name(name: &[u8]) -> bool {
    (1..=MASTER_NAME_BYTES_MAX).contains(&name.len()) && name.iter().all(u8::is_ascii_graphic)
}

/// Returns the ID of a member in the format of Redis: 40 hexadecimal digits. Number 0 is the shard.
pub(crate) fn member_id(summary: &NodeSummary, node: u64) -> String {
    blake3::hash(format!("{} {node}", summary.cluster).as_bytes()).to_hex()[..40].to_owned()
}

/// The master names that clients have asked this node for, the most recent last.
#[derive(Default)]
pub(crate) struct AskedNames {
    names: Lock<VecDeque<String>>,
    has_any_of_redis_port: AtomicBool,
    /// The hosts that have asked and were sent to another Sentinel.
    pub(crate) referrals: Lock<Referrals>,
}

impl AskedNames {
    pub(crate) fn all(&self) -> VecDeque<String> {
        self.names.lock().clone()
    }

    /// Returns whether a client has asked for a name on a port that also serves data.
    pub(crate) fn has_any_of_redis_port(&self) -> bool {
        self.has_any_of_redis_port.load(Ordering::Relaxed)
    }

    /// Remembers a name, because its client ignores `+switch-master` with other names.
    pub(crate) fn add(&self, name: &str, port: Port) {
        self.has_any_of_redis_port.fetch_or(!port.is_sentinel(), Ordering::Relaxed);
        let mut names = self.names.lock();
        names.retain(|known| known != name);
        if names.len() == MASTER_NAMES_MAX {
            names.pop_front();
        }
        names.push_back(name.to_owned());
    }
}

/// A request for the master's address, which the master itself has received.
#[derive(Copy, Clone, Debug)]
pub(crate) struct Lookup {
    pub(crate) host: IpAddr,
    /// Whether the connection has asked before.
    pub(crate) is_repeated: bool,
    pub(crate) term: u64,
    pub(crate) at: Instant,
}

/// The hosts that the master has recently referred to the other Sentinels.
///
/// A new connection does not show whether its client knows another Sentinel. So a referral is
/// short and rare, and the master answers a client that keeps asking.
#[derive(Debug, Default)]
pub(crate) struct Referrals {
    /// The Raft term of the referrals. After an election, all clients have to choose again.
    term: u64,
    /// The time of the first lookup in that term.
    term_seen: Option<Instant>,
    /// When the last referral of each host began.
    began: BTreeMap<IpAddr, Instant>,
}

impl Referrals {
    /// Returns whether this host has to ask another Sentinel now. Begins a referral if one is due.
    pub(crate) fn refers(&mut self, lookup: Lookup) -> bool {
        let Lookup { host, is_repeated, term, at: now } = lookup;
        // Another thread may come with an older term or an earlier time.
        if term > self.term {
            *self = Referrals { term, ..Referrals::default() };
        }
        let age = |began: &Instant| now.saturating_duration_since(*began);
        // One error turns a searching client away, but only a second one makes go-redis give up the
        // Sentinel that it has. That has to wait until it is certain that no node hangs.
        let is_settling = age(self.term_seen.get_or_insert(now)) < SETTLING_TIME;
        if is_settling && is_repeated {
            self.began.remove(&host);
            return false;
        }
        if let Some(age) = self.began.get(&host).map(age).filter(|age| *age < REFERRAL_INTERVAL) {
            return age < REFERRAL_TIME;
        }
        if self.began.len() == REFERRED_HOSTS_MAX {
            self.began.retain(|_, began| age(began) < REFERRAL_INTERVAL);
        }
        let has_room = self.began.len() < REFERRED_HOSTS_MAX;
        if has_room {
            self.began.insert(host, now);
        }
        has_room
    }
}

/// Returns whether a library can stay with a Sentinel that hangs, instead of asking the next one.
///
/// Since 9.17, go-redis ends the search for the master after its `DialTimeout`. If the timeout for
/// replies is not shorter, every search ends at the Sentinel that answered the last one.
pub(crate) fn stays_with_hung_sentinel(library_name: &str, library_version: &str) -> bool {
    let minor = library_version.strip_prefix("9.").and_then(|rest| rest.split('.').next()?.parse::<u32>().ok());
    library_name.starts_with("go-redis(") && minor.is_some_and(|minor| minor >= 17)
}

/// The time during which this node reaches no leader.
#[derive(Copy, Clone, Debug)]
pub(crate) enum Outage {
    None,
    Since(Instant),
    /// The clients have been sent away.
    Handled,
}

impl Outage {
    /// Returns true once per outage: when it is long, and clients can be led to another node.
    pub(crate) fn sends_clients_away(&mut self, listeners: &Listeners, own: u64, now: Instant) -> bool {
        let can_move = listeners.has_lookups && listeners.master != Some(own);
        match *self {
            _ if listeners.has_leader => *self = Outage::None,
            Outage::None => *self = Outage::Since(now),
            Outage::Since(since) if can_move && now - since >= LEADERLESS_TIMEOUT => {
                *self = Outage::Handled;
                return true;
            }
            Outage::Since(_) | Outage::Handled => {}
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_most_recent_names_are_remembered() {
        let asked = AskedNames::default();
        for number in 0..10 * MASTER_NAMES_MAX {
            asked.add(&number.to_string(), Port::Redis);
            asked.add("regular", Port::Redis);
        }
        let names = asked.all();
        assert_eq!((names.len(), names.iter().filter(|name| *name == "regular").count()), (MASTER_NAMES_MAX, 1));
    }

    fn first_lookup(host: usize, term: u64, at: Instant) -> Lookup {
        Lookup { host: IpAddr::from((host as u128).to_be_bytes()), is_repeated: false, term, at }
    }

    #[test]
    fn a_client_keeps_its_sentinel_just_after_an_election_and_is_referred_later() {
        let mut referrals = Referrals::default();
        let began = Instant::now();
        for (at, is_referred_again) in [(began, false), (began + SETTLING_TIME, true)] {
            let lookup = first_lookup(1, 1, at);
            assert!(referrals.refers(lookup));
            assert_eq!(referrals.refers(Lookup { is_repeated: true, ..lookup }), is_referred_again);
        }
    }

    #[test]
    fn a_host_is_referred_briefly_once_per_interval_and_again_after_an_election() {
        let mut referrals = Referrals::default();
        let began = Instant::now();
        let mut refers = |host, term, after| referrals.refers(first_lookup(host, term, began + after));
        assert!(refers(1, 1, Duration::ZERO));
        assert!(refers(1, 1, REFERRAL_TIME / 2));
        assert!(!refers(1, 1, REFERRAL_TIME));
        assert!(refers(2, 1, REFERRAL_TIME), "another host");
        assert!(!refers(1, 1, REFERRAL_INTERVAL / 2));
        assert!(refers(1, 1, REFERRAL_INTERVAL));
        assert!(!refers(1, 1, REFERRAL_INTERVAL + REFERRAL_TIME));
        assert!(refers(1, 2, REFERRAL_INTERVAL + REFERRAL_TIME), "a new term");
    }

    #[test]
    fn a_host_that_cannot_be_remembered_is_not_referred() {
        let mut referrals = Referrals::default();
        let began = Instant::now();
        for number in 0..REFERRED_HOSTS_MAX {
            assert!(referrals.refers(first_lookup(number, 1, began)));
        }
        assert!(!referrals.refers(first_lookup(REFERRED_HOSTS_MAX, 1, began)));
        assert!(referrals.refers(first_lookup(REFERRED_HOSTS_MAX, 1, began + REFERRAL_INTERVAL)));
        assert_eq!(referrals.began.len(), 1);
    }

    #[test]
    fn only_go_redis_since_9_17_stays_with_a_hung_sentinel() {
        for version in ["9.17.0", "9.18.0-beta.2", "9.100.1"] {
            assert!(stays_with_hung_sentinel("go-redis(,go1.25.0)", version), "{version}");
            assert!(!stays_with_hung_sentinel("redis-py", version), "{version}");
        }
        for version in ["9.16.0", "9.7.3", "10.17.0", "9.", ""] {
            assert!(!stays_with_hung_sentinel("go-redis(,go1.25.0)", version), "{version}");
        }
    }

    #[test]
    fn clients_are_sent_away_once_per_long_outage_if_they_can_find_another_node() {
        let cut_off = Listeners { has_lookups: true, ..Listeners::default() };
        let began = Instant::now();
        let steps = |listeners: &Listeners, outage: &mut Outage| {
            [0, 1, 2, 3].map(|halves| outage.sends_clients_away(listeners, 1, began + LEADERLESS_TIMEOUT * halves / 2))
        };
        let mut outage = Outage::None;
        for _ in 0..2 {
            assert_eq!(steps(&cut_off, &mut outage), [false, false, true, false]);
            assert_eq!(steps(&Listeners { has_leader: true, ..cut_off.clone() }, &mut outage), [false; 4]);
        }
        assert_eq!(steps(&Listeners::default(), &mut Outage::None), [false; 4], "no client looks for the master");
        assert_eq!(steps(&Listeners { master: Some(1), ..cut_off }, &mut Outage::None), [false; 4], "an election");
    }
}
