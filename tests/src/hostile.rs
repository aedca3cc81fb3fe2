//! Clients that try to exhaust a cluster with small but expensive requests, with replies that they
//! never read, and with idle connections. Each attack is legal for a client with write access; none
//! depends on a bug.
//!
//! An attack ignores all responses: nodes may refuse, disconnect or serve it. The test checks that
//! the nodes stay within their memory limits, keep their leader and serve other clients.

use crate::cluster::Cluster;
use crate::command;
use crate::unauthorized;
use outboard_identity::Credentials;
use outboard_sim::random::Random;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{JoinHandle, sleep};
use std::time::{Duration, Instant};

/// Number of concurrent attackers.
const ATTACKERS: u64 = 4;
/// Duration of one attack, after which its connections are closed.
const ATTACK: Duration = Duration::from_secs(5);
/// Maximum pause between two attacks, in milliseconds.
const REST_MS_MAX: u64 = 1_000;
/// Time that an attacker waits for a node to accept its bytes.
const WRITE_TIMEOUT: Duration = Duration::from_millis(500);
/// Number of keys that the long reads scan.
const KEYS: usize = 20_000;
/// Size of a large value, in bytes.
const VALUE_BYTES: usize = 1 << 20;
/// The key with the large value.
const BIG: &str = "hostile/big";

/// A kind of attack.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub enum Attack {
    /// Reads large values without reading the replies.
    UnreadValues,
    /// Like [`Attack::UnreadValues`], over QUIC.
    UnreadAnswers,
    /// Announces long commands and never completes them.
    HalfCommands,
    /// Repeatedly requests the longest replies that need no data.
    LongListings,
    /// Lists all keys many times in one pipeline.
    KeyWalks,
    /// Lists all keys many times in one transaction, on many connections.
    TransactionOfWalks,
    /// Writes much data with few bytes: transactions that extend many strings.
    Inflation,
    /// Writes a series of commands of almost the maximum size.
    LargeCommands,
    /// Uses a pattern that takes quadratic time in a naive matcher.
    Pattern,
    /// Opens connections and sends nothing.
    Silence,
    /// Watches many long keys, then disconnects.
    Watches,
    /// Sends datagrams that look like the start of a handshake.
    Garbage,
    /// Subscribes to ever more channels, with short and long names in one command.
    Subscriptions,
    /// Subscribes to many patterns that are slow to match, and publishes on a long channel.
    SlowPatterns,
    /// Publishes long messages to many subscribers that never read.
    UnreadMessages,
    /// Reads ever new keys with CLIENT TRACKING.
    TrackedKeys,
    /// Blocks at many long keys, with a long pipeline behind the command.
    Waiters,
    /// Runs scripts that never end, that are always new, or that publish without end.
    Scripts,
    /// Sends an endless pipeline without reading.
    EndlessPipeline,
}

/// All attacks.
pub const ATTACKS: [Attack; 19] = [
    Attack::UnreadValues,
    Attack::UnreadAnswers,
    Attack::HalfCommands,
    Attack::LongListings,
    Attack::KeyWalks,
    Attack::TransactionOfWalks,
    Attack::Inflation,
    Attack::LargeCommands,
    Attack::Pattern,
    Attack::Silence,
    Attack::Watches,
    Attack::Garbage,
    Attack::Subscriptions,
    Attack::SlowPatterns,
    Attack::UnreadMessages,
    Attack::TrackedKeys,
    Attack::Waiters,
    Attack::Scripts,
    Attack::EndlessPipeline,
];

/// Running attackers, until [`Hostile::finish`] is called.
#[derive(Debug)]
pub struct Hostile {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

#[derive(Debug)]
struct Shared {
    /// For each node, the address for Redis clients and the address for QUIC.
    nodes: Vec<(SocketAddr, SocketAddr)>,
    credentials: Credentials,
    is_stopped: AtomicBool,
    done: Mutex<BTreeMap<Attack, u64>>,
}

/// Number of times that each attack was made.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Attacks(BTreeMap<Attack, u64>);

impl Hostile {
    /// Writes the keys that the attacks need, then starts them. The cluster must serve Redis
    /// clients, with the engine `redis`.
    pub fn start(cluster: &Cluster, seed: u64) -> Hostile {
        let mut redis = cluster.redis_client(cluster.leader());
        redis.call(["SETRANGE", BIG, &(VALUE_BYTES - 1).to_string(), "x"]);
        for page in 0..KEYS / 1_000 {
            let arguments = (0..1_000).flat_map(|number| [format!("hostile/{page}/{number}"), "x".to_owned()]);
            redis.call(std::iter::once("MSET".to_owned()).chain(arguments));
        }
        let nodes = cluster.all().into_iter().map(|n| (cluster.redis(n), cluster.listen_address(n))).collect();
        let shared = Arc::new(Shared {
            nodes,
            credentials: cluster.client_context().credentials.clone(),
            is_stopped: AtomicBool::new(false),
            done: Mutex::default(),
        });
        let attacker = |number| {
            let shared = Arc::clone(&shared);
            let mut random = Random::of(seed, &format!("attacker {number}"));
            std::thread::spawn(move || {
                // The first attacks are shared out, so that a short run has every kind.
                let mut first = ATTACKS.into_iter().skip(number as usize).step_by(ATTACKERS as usize);
                while !shared.is_stopped.load(Ordering::Relaxed) {
                    let attack = first.next().unwrap_or_else(|| ATTACKS[random.below(ATTACKS.len() as u64) as usize]);
                    shared.run(attack, random.below(shared.nodes.len() as u64) as usize);
                    sleep(Duration::from_millis(random.below(REST_MS_MAX)));
                }
            })
        };
        let threads = (0..ATTACKERS).map(attacker).collect();
        Hostile { shared, threads }
    }

    /// Stops all attacks.
    pub fn finish(self) -> Attacks {
        self.shared.is_stopped.store(true, Ordering::Relaxed);
        self.threads.into_iter().for_each(|thread| thread.join().expect("the attacker does not panic"));
        Attacks(self.shared.done.lock().expect("no thread panics while it holds this lock").clone())
    }
}

impl fmt::Display for Attacks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let each: Vec<String> = self.0.iter().map(|(attack, times)| format!("{attack:?} {times}")).collect();
        write!(f, "{} attacks: {}", self.0.values().sum::<u64>(), each.join(", "))
    }
}

impl Shared {
    fn run(&self, attack: Attack, node: usize) {
        *self.done.lock().expect("no thread panics while it holds this lock").entry(attack).or_default() += 1;
        let (redis, quic) = self.nodes[node];
        match attack {
            Attack::UnreadValues => self.flood(redis, 20, &command(["GET", BIG]).repeat(64), false),
            Attack::UnreadAnswers => {
                let runtime = crate::runtime();
                runtime.block_on(unauthorized::send_and_never_read(quic, &self.credentials, &["GET", BIG], ATTACK));
            }
            Attack::HalfCommands => {
                let mut half = b"*3\r\n$3\r\nSET\r\n$12\r\nhostile/half\r\n$1048576\r\n".to_vec();
                half.resize(half.len() + (1 << 20) - 1, b'x');
                self.flood_once(redis, 64, &half);
            }
            Attack::LongListings => {
                let all = [command(["COMMAND", "DOCS"]), command(["COMMAND"]), command(["CLIENT", "LIST"])].concat();
                self.flood(redis, 4, &all.repeat(32), true);
            }
            Attack::KeyWalks => self.flood(redis, 2, &command(["KEYS", "hostile/*"]).repeat(16), true),
            Attack::TransactionOfWalks => {
                self.flood(redis, 30, &transaction(&command(["KEYS", "hostile/*"]).repeat(100)), true);
            }
            Attack::Inflation => {
                let extend = |number: usize| command(["SETRANGE", &format!("hostile/string/{number}"), "1048570", "x"]);
                self.flood(redis, 2, &transaction(&(0..60).flat_map(extend).collect::<Vec<u8>>()), true);
            }
            Attack::LargeCommands => {
                let value = "x".repeat(VALUE_BYTES - 1);
                let pairs = (0..7).flat_map(|number| [format!("hostile/large/{number}"), value.clone()]);
                self.flood(redis, 2, &command(std::iter::once("MSET".to_owned()).chain(pairs)).repeat(2), true);
            }
            Attack::Pattern => {
                let key = "a".repeat(60_000);
                let pattern = format!("*{}b", "a".repeat(30_000));
                let both = [command(["SET", &key, "x"]), command(["KEYS", &pattern]), command(["DEL", &key])].concat();
                self.flood(redis, 1, &both, true);
            }
            Attack::Silence => self.flood_once(redis, 500, b""),
            Attack::Watches => {
                let keys = (0..1_000).map(|number| format!("hostile/watch/{number}/{}", "k".repeat(4_000)));
                self.flood_once(redis, 4, &command(std::iter::once("WATCH".to_owned()).chain(keys)));
            }
            Attack::Garbage => unauthorized::datagrams_of_garbage(quic, 5_000),
            Attack::Subscriptions => {
                let long = "c".repeat(VALUE_BYTES);
                self.flood_with(redis, 50, true, |round| {
                    let names = (0..160).map(|number| format!("hostile/{round}/{number}"));
                    let names = names.chain((round % 8 == 0).then(|| long.clone()));
                    command(std::iter::once("SUBSCRIBE".to_owned()).chain(names)).into()
                });
            }
            Attack::SlowPatterns => {
                let patterns = (0..500).map(|number| format!("*{}b{number}*", "a".repeat(240)));
                let _subscriber =
                    send_once(redis, 1, &command(std::iter::once("PSUBSCRIBE".to_owned()).chain(patterns)));
                self.flood(redis, 2, &command(["PUBLISH", &"a".repeat(200_000), "x"]), true);
            }
            Attack::UnreadMessages => {
                let _subscribers = send_once(redis, 300, &command(["SUBSCRIBE", "hostile/news"]));
                let messages =
                    [100, 1_000, 40_000].map(|bytes| command(["PUBLISH", "hostile/news", &"x".repeat(bytes)]));
                self.flood(redis, 2, &messages.concat().repeat(8), true);
            }
            Attack::TrackedKeys => self.flood_with(redis, 4, true, |round| {
                let keys = (0..2_000).map(|number| format!("hostile/cached/{round}/{number}"));
                let read = command(std::iter::once("EXISTS".to_owned()).chain(keys));
                [command(["HELLO", "3"]), command(["CLIENT", "TRACKING", "ON"]), read].concat().into()
            }),
            Attack::Waiters => {
                let keys = (0..500).map(|number| format!("hostile/queue/{number}/{}", "k".repeat(100)));
                let wait = command(std::iter::once("BLPOP".to_owned()).chain(keys).chain(["0".to_owned()]));
                self.flood_once(redis, 300, &[wait, command(["PING"]).repeat(4_000)].concat());
            }
            Attack::Scripts => self.flood_with(redis, 4, true, |round| {
                let script = match round % 3 {
                    0 => "while true do end".to_owned(),
                    1 => format!("return '{round}{}'", "x".repeat(10_000)),
                    _ => {
                        "for n = 1, 1e9 do redis.call('publish', 'hostile/news', string.rep('x', 1000)) end".to_owned()
                    }
                };
                command(["EVAL", &script, "0"]).into()
            }),
            Attack::EndlessPipeline => self.flood(redis, 8, &command(["ECHO", &"x".repeat(1_000)]).repeat(100), false),
        }
    }

    /// Sends the same bytes repeatedly on every connection; with `reads`, also reads and discards
    /// the replies.
    fn flood(&self, to: SocketAddr, connections: usize, bytes: &[u8], reads: bool) {
        self.flood_with(to, connections, reads, |_| bytes.into());
    }

    /// Like [`Shared::flood`], with other bytes in each round.
    fn flood_with<'a>(&self, to: SocketAddr, connections: usize, reads: bool, bytes: impl Fn(u64) -> Cow<'a, [u8]>) {
        let mut round = 0;
        let mut streams = connect(to, connections);
        let mut buffer = vec![0; 64 << 10];
        let began = Instant::now();
        while !self.is_over(began) && !streams.is_empty() {
            streams.retain_mut(|stream| {
                round += 1;
                let sent = stream.write_all(&bytes(round));
                // After a timeout, part of a command has been sent, so the connection can't be used
                // for another.
                sent.is_ok() && (!reads || stream.read(&mut buffer).is_ok_and(|count| count > 0))
            });
            if streams.is_empty() {
                streams = connect(to, connections);
            }
        }
    }

    /// Sends the bytes once on every connection and keeps all connections open.
    fn flood_once(&self, to: SocketAddr, connections: usize, bytes: &[u8]) {
        let began = Instant::now();
        let _streams = send_once(to, connections, bytes);
        while !self.is_over(began) {
            sleep(Duration::from_millis(100));
        }
    }

    fn is_over(&self, began: Instant) -> bool {
        self.is_stopped.load(Ordering::Relaxed) || began.elapsed() >= ATTACK
    }
}

/// Sends the bytes on new connections, and returns those that have accepted them.
fn send_once(to: SocketAddr, connections: usize, bytes: &[u8]) -> Vec<TcpStream> {
    let mut streams = connect(to, connections);
    streams.retain_mut(|stream| stream.write_all(bytes).is_ok());
    streams
}

/// Opens up to `count` connections, as many as the node accepts.
fn connect(to: SocketAddr, count: usize) -> Vec<TcpStream> {
    let connect = |_| {
        let stream = TcpStream::connect_timeout(&to, WRITE_TIMEOUT)?;
        stream.set_write_timeout(Some(WRITE_TIMEOUT))?;
        stream.set_read_timeout(Some(WRITE_TIMEOUT))?;
        Ok::<_, std::io::Error>(stream)
    };
    (0..count).map_while(|number| connect(number).ok()).collect()
}

fn transaction(commands: &[u8]) -> Vec<u8> {
    [&command(["MULTI"])[..], commands, &command(["EXEC"])].concat()
}
