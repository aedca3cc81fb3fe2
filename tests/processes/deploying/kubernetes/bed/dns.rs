//! The DNS server of the pods. Like CoreDNS, it caches its answers, also that a name does not exist.
//! A test can make it fail.

use super::NAMESPACE;
use crate::deploying::container::Mount;
use crate::deploying::network::Network;
use crate::deploying::write;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, UdpSocket};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

const HEADER_BYTES: usize = 12;
const TYPE_A: [u8; 2] = [0, 1];
const NO_ERROR: u8 = 0;
const SERVER_FAILURE: u8 = 2;
const NO_SUCH_NAME: u8 = 3;

/// The addresses of each name.
pub(super) type Records = BTreeMap<String, Vec<Ipv4Addr>>;

/// How the server answers.
#[derive(Copy, Clone, Debug)]
pub(in super::super) enum Answers {
    /// Each answer is repeated for this time.
    CachedFor(Duration),
    /// With SERVFAIL.
    Failing,
    /// With NXDOMAIN, as a server does that has not loaded the Services.
    Empty,
}

impl Answers {
    /// CoreDNS's usual 30 seconds would only make the tests slow.
    pub(in super::super) const USUAL: Answers = Answers::CachedFor(Duration::from_secs(1));
}

pub(super) struct Dns(Arc<Mutex<State>>);

struct State {
    answers: Answers,
    records: Records,
    cache: BTreeMap<String, (Instant, Vec<Ipv4Addr>)>,
}

impl Dns {
    /// Serves in the network of the hub, in which the calling thread must be, until the process ends.
    pub(super) fn start(network: &Network) -> Dns {
        let host = network.hub.ipv4();
        let domains = format!("{NAMESPACE}.svc.cluster.local svc.cluster.local cluster.local");
        write(network.path("pod-resolv.conf"), &format!("nameserver {host}\nsearch {domains}\noptions ndots:5\n"));
        write(network.path("pod-nsswitch.conf"), "passwd: files\ngroup: files\nhosts: files dns\n");
        write(network.path("pod-hosts"), "127.0.0.1 localhost\n");

        let socket = UdpSocket::bind((host, 53)).expect("the port is free in this network");
        let state = State { answers: Answers::USUAL, records: Records::new(), cache: BTreeMap::new() };
        let dns = Dns(Arc::new(Mutex::new(state)));
        let server = Dns(dns.0.clone());
        std::thread::spawn(move || {
            let mut query = [0; 512];
            while let Ok((length, client)) = socket.recv_from(&mut query) {
                // The pod may be gone.
                socket.send_to(&server.state().answer(&query[..length]), client).ok();
            }
        });
        dns
    }

    /// The files with which a pod asks this server, and nothing else.
    pub(super) fn mounts(network: &Network) -> [Mount; 3] {
        ["resolv.conf", "nsswitch.conf", "hosts"]
            .map(|file| Mount::read_only(network.path(&format!("pod-{file}")), &format!("/etc/{file}")))
    }

    pub(super) fn set_records(&self, records: Records) {
        self.state().records = records;
    }

    /// Also empties the cache.
    pub(super) fn set_answers(&self, answers: Answers) {
        let mut state = self.state();
        state.answers = answers;
        state.cache.clear();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no thread panics with this lock")
    }
}

impl State {
    /// Returns the response code and the addresses.
    fn look_up(&mut self, name: String) -> (u8, Vec<Ipv4Addr>) {
        let lifetime = match self.answers {
            Answers::CachedFor(lifetime) => lifetime,
            Answers::Failing => return (SERVER_FAILURE, Vec::new()),
            Answers::Empty => return (NO_SUCH_NAME, Vec::new()),
        };

        self.cache.retain(|_, (since, _)| since.elapsed() < lifetime);
        let current = self.records.get(&name).cloned().unwrap_or_default();
        let (_, addresses) = self.cache.entry(name).or_insert((Instant::now(), current));
        (if addresses.is_empty() { NO_SUCH_NAME } else { NO_ERROR }, addresses.clone())
    }

    /// The formats are those of RFC 1035. A query of the C library has one question.
    fn answer(&mut self, query: &[u8]) -> Vec<u8> {
        let mut labels = Vec::new();
        let mut at = HEADER_BYTES;
        while query[at] != 0 {
            let end = at + 1 + usize::from(query[at]);
            labels.push(String::from_utf8_lossy(&query[at + 1..end]));
            at = end;
        }

        let (code, mut addresses) = self.look_up(labels.join("."));
        if query[at + 1..at + 3] != TYPE_A {
            addresses.clear();
        }

        // The reply repeats the ID, and the question with its type and class.
        let mut reply = query[..at + 5].to_vec();
        reply[2..HEADER_BYTES].copy_from_slice(&[0x81, 0x80 | code, 0, 1, 0, addresses.len() as u8, 0, 0, 0, 0]);
        for address in addresses {
            // A pointer to the question's name, the type A, the class IN, no lifetime, and four bytes.
            reply.extend([0xc0, HEADER_BYTES as u8, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4]);
            reply.extend(address.octets());
        }
        reply
    }
}
