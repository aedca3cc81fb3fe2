//! One client spreads its connections over three nodes while the leader changes, and sends the same
//! generated commands to one Redis server. Replies, lists and invalidations must be the same.

use super::{id_of, listed};
use crate::redis::acl::{acl, ok};
use crate::redis::engine::{cluster, run};
use outboard_raft::SplitMix64;
use outboard_tests::{Cluster, Redis, RedisServer, Reply, command, wait_for};
use std::collections::{BTreeMap, BTreeSet};
use std::io;

/// The first connections are one to each node. They are never closed, and do the writes and the lists.
const OBSERVERS: usize = 3;
const CONNECTIONS: usize = OBSERVERS + 6;
const USERS: [&str; 2] = ["ana", "ben"];
const COMPARED_FIELDS: [&str; 6] = ["name", "user", "db", "sub", "resp", "multi"];
const OURS: usize = 0;
const THEIRS: usize = 1;

/// What a connection gets without asking.
#[derive(Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
enum Message {
    Invalidate(Vec<u8>),
    Flush,
    /// With the number of the connection that is gone.
    Broken(usize),
}

/// The connection to one server.
struct End {
    redis: Redis,
    messages: Vec<Message>,
}

/// The same connection to both servers.
struct Pair {
    /// Counts the connections of the whole test.
    number: usize,
    ends: [End; 2],
    node: usize,
    /// Whether it has ever asked for invalidations, or was named as their target.
    expects_invalidations: bool,
}

struct World<'a> {
    cluster: &'a Cluster,
    server: &'a RedisServer,
    random: SplitMix64,
    pairs: Vec<Option<Pair>>,
    /// For each server, the IDs by the number of the connection.
    ids: [Vec<i64>; 2],
    history: Vec<String>,
    /// How often each thing has happened between two nodes.
    crossings: BTreeMap<&'static str, usize>,
}

impl End {
    /// Returns the next reply, and keeps the messages before it.
    fn reply(&mut self, ids: &[i64]) -> io::Result<Reply> {
        loop {
            if let Some(reply) = self.read(ids)? {
                return Ok(reply);
            }
        }
    }

    fn read(&mut self, ids: &[i64]) -> io::Result<Option<Reply>> {
        let reply = self.redis.reply()?;
        let (Reply::Push(items) | Reply::Array(items)) = &reply else { return Ok(Some(reply)) };
        let is = |name: &str| items.first() == Some(&Reply::bulk(name));
        match items.last() {
            Some(Reply::Integer(id)) if is("tracking-redir-broken") => {
                self.messages.push(Message::Broken(number_of(*id, ids)));
            }
            Some(Reply::Array(keys)) if is("invalidate") || is("message") => {
                for key in keys {
                    let Reply::Bulk(key) = key else { panic!("{key:?} is no key") };
                    self.messages.push(Message::Invalidate(key.clone()));
                }
            }
            Some(Reply::Nil) if is("invalidate") || is("message") => self.messages.push(Message::Flush),
            _ => return Ok(Some(reply)),
        }
        Ok(None)
    }

    fn call(&mut self, line: &str, ids: &[i64]) -> io::Result<Reply> {
        self.redis.send(&command(line.split(' ')))?;
        self.reply(ids)
    }
}

fn number_of(id: i64, ids: &[i64]) -> usize {
    ids.iter().position(|known| *known == id).unwrap_or_else(|| panic!("no connection has had the ID {id}"))
}

impl World<'_> {
    fn below(&mut self, bound: usize) -> usize {
        self.random.below(bound as u64) as usize
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    fn pair(&mut self, index: usize) -> &mut Pair {
        self.pairs[index].as_mut().expect("the connection is open")
    }

    fn count_crossing(&mut self, what: &'static str, one: usize, other: usize) {
        let is_crossing = self.pair(one).node != self.pair(other).node;
        *self.crossings.entry(what).or_default() += usize::from(is_crossing);
    }

    fn connect(&mut self, index: usize) {
        let node = if index < OBSERVERS { index + 1 } else { self.below(3) + 1 };
        let addresses = [self.cluster.redis(node), self.server.address()];
        let mut ends = addresses.map(|at| End { redis: Redis::connect(at).expect("it listens"), messages: Vec::new() });
        for (end, ids) in ends.iter_mut().zip(&mut self.ids) {
            let id = id_of(&mut end.redis);
            assert!(!ids.contains(&id), "two connections have the ID {id}");
            ids.push(id);
        }
        let number = self.ids[OURS].len() - 1;
        self.pairs[index] = Some(Pair { number, ends, node, expects_invalidations: false });
        self.history.push(format!("{number} connects to n{node}"));
        if index >= OBSERVERS {
            let (protocol, user) = (self.pick(&[2, 3]), self.pick(&USERS));
            self.replies(index, &format!("HELLO {protocol} AUTH {user} secret SETNAME c{number}"));
        }
    }

    /// Sends a command to both servers. In it, `#7` is the ID of connection 7, and `@4` is the address
    /// of the open connection with the index 4.
    fn replies(&mut self, index: usize, line: &str) -> [Reply; 2] {
        let number = self.pair(index).number;
        self.history.push(format!("{number}: {line}"));
        [OURS, THEIRS].map(|side| {
            let mut words = Vec::new();
            for word in line.split(' ') {
                let number = || word[1..].parse::<usize>().expect("a number");
                words.push(match word.as_bytes()[0] {
                    b'#' => self.ids[side][number()].to_string(),
                    b'@' => {
                        self.pair(number()).ends[side].redis.socket().local_addr().expect("it is bound").to_string()
                    }
                    _ => word.to_owned(),
                });
            }
            let end = &mut self.pairs[index].as_mut().expect("the connection is open").ends[side];
            let reply = end.call(&words.join(" "), &self.ids[side]);
            reply.unwrap_or_else(|error| panic!("{error} on side {side} after {:#?}", self.history))
        })
    }

    #[track_caller]
    fn same(&mut self, index: usize, line: &str) -> Reply {
        let [ours, theirs] = self.replies(index, line);
        assert!(ours == theirs || ours.is_error() && theirs.is_error(), "{ours:?} {theirs:?} {:#?}", self.history);
        theirs
    }

    /// Waits until the lists are equal, because a server takes a moment to notice a closed connection.
    fn compare_lists(&mut self, options: &str) -> BTreeSet<String> {
        let observer = self.below(OBSERVERS);
        let length = self.history.len();
        let mut attempts = 0;
        wait_for("equal lists", || {
            let replies = self.replies(observer, &format!("CLIENT LIST{options}"));
            let [ours, theirs] = [OURS, THEIRS].map(|side| describe(&replies[side], &self.ids[side]));
            self.history.truncate(length);
            attempts += 1;
            assert!(attempts < 300, "CLIENT LIST{options}: {ours:#?} {theirs:#?} {:#?}", self.history);
            (ours == theirs).then_some(ours)
        })
    }

    /// Forgets the connections that Redis has closed, which ours must have closed too, and compares the
    /// messages that the others have got.
    fn settle(&mut self) {
        for slot in &mut self.pairs {
            let Some(Pair { number, ends: [ours, theirs], expects_invalidations, .. }) = slot else { continue };
            if theirs.call("PING", &self.ids[THEIRS]).is_err() {
                assert!(ours.call("PING", &self.ids[OURS]).is_err(), "{number} is open: {:#?}", self.history);
                *slot = None;
                continue;
            }
            // A change of the leader may empty a cache, and then no key of it is tracked any more.
            for message in theirs.messages.drain(..) {
                while !ours.messages.contains(&message) && !ours.messages.contains(&Message::Flush) {
                    let read = ours.read(&self.ids[OURS]);
                    assert!(matches!(read, Ok(None)), "{number} lacks {message:?}: {read:?} {:#?}", self.history);
                }
                *self.crossings.entry("messages").or_default() += usize::from(ours.messages.contains(&message));
            }
            assert!(ours.call("PING", &self.ids[OURS]).is_ok(), "{number} is closed: {:#?}", self.history);
            assert!(*expects_invalidations || ours.messages.is_empty(), "{number} is a stranger: {:#?}", self.history);
            ours.messages.clear();
        }
    }

    fn step(&mut self, step: usize) {
        for index in 0..CONNECTIONS {
            if self.pairs[index].is_none() {
                self.connect(index);
            }
        }
        let [own, other] = [(); 2].map(|()| OBSERVERS + self.below(CONNECTIONS - OBSERVERS));
        // Sometimes a command names a connection that may be gone.
        let is_open = self.below(8) > 0;
        let named =
            if is_open { self.pair(other).number } else { OBSERVERS + self.below(self.ids[OURS].len() - OBSERVERS) };
        match self.below(20) {
            0..=4 => self.track(own, named),
            5 => _ = self.same(own, "CLIENT TRACKING OFF"),
            6 => _ = self.same(own, "SUBSCRIBE __redis__:invalidate"),
            7..=12 => self.read_and_write(step),
            13 | 14 => self.kill(own, other, named),
            15 | 16 => self.block(own, other),
            17 => {
                let number = self.pairs[own].take().expect("the connection is open").number;
                self.history.push(format!("{number} closes"));
            }
            18 => {
                let options =
                    self.pick(&[" TYPE pubsub", " TYPE normal", " ID #0 #2"]).replace("#0", &format!("#{named}"));
                self.compare_lists(&options);
            }
            _ => {
                let node = self.cluster.leader() % 3 + 1;
                self.history.push(format!("n{node} becomes the leader"));
                self.cluster.make_leader(node);
            }
        }
        self.settle();
        self.compare_lists("");
    }

    fn track(&mut self, own: usize, target: usize) {
        let mode = self.pick(&["", "", " BCAST PREFIX all:"]);
        self.same(own, "CLIENT TRACKING OFF");
        if self.same(own, &format!("CLIENT TRACKING ON REDIRECT #{target}{mode}")).is_error() {
            return;
        }
        let ids = [OURS, THEIRS].map(|side| Reply::Integer(self.ids[side][target]));
        assert_eq!(self.replies(own, "CLIENT GETREDIR"), ids);
        let is_target = |pair: &Option<Pair>| pair.as_ref().is_some_and(|pair| pair.number == target);
        let other = self.pairs.iter().position(is_target).expect("the target is open");
        self.pair(own).expects_invalidations = true;
        self.pair(other).expects_invalidations = true;
        self.count_crossing("redirects", own, other);
        if self.below(3) == 0 {
            self.same(other, "SUBSCRIBE __redis__:invalidate");
        }
    }

    fn read_and_write(&mut self, step: usize) {
        let key = format!("{}{step}", self.pick(&["all:", "one:"]));
        for index in OBSERVERS..CONNECTIONS {
            if self.below(3) > 0 {
                self.same(index, &format!("GET {key}"));
            }
        }
        let writer = self.below(OBSERVERS);
        self.same(writer, &format!("SET {key} v"));
    }

    fn kill(&mut self, own: usize, other: usize, named: usize) {
        let user = self.pick(&USERS);
        let filters = match self.below(8) {
            0..=2 => format!("ID #{named}"),
            3 => format!("ID #{named} USER {user} SKIPME no"),
            4 => format!("@{other}"),
            5 => format!("ADDR @{other}"),
            6 => "TYPE pubsub".to_owned(),
            _ => format!("USER {user} TYPE normal"),
        };
        if self.same(own, &format!("CLIENT KILL {filters}")) == Reply::Integer(1) {
            self.count_crossing("kills", own, other);
        }
    }

    fn block(&mut self, own: usize, other: usize) {
        if self.same(own, "EXISTS empty").is_error() || own == other {
            return;
        }
        let number = self.pair(own).number;
        self.history.push(format!("{number}: BLPOP empty 0"));
        for end in &mut self.pair(own).ends {
            end.redis.send(&command(["BLPOP", "empty", "0"])).expect("it is connected");
        }
        let is_blocked = |line: &String| line.split(' ').any(|word| word.starts_with("flags=") && word.contains('b'));
        wait_for("the blocked client", || self.compare_lists(&format!(" ID #{number}")).into_iter().find(is_blocked));
        let observer = self.below(OBSERVERS);
        let reason = self.pick(&["", " TIMEOUT", " ERROR"]);
        assert_eq!(self.same(observer, &format!("CLIENT UNBLOCK #{number}{reason}")), Reply::Integer(1));
        let ends = &mut self.pairs[own].as_mut().expect("the connection is open").ends;
        let [ours, theirs] = [OURS, THEIRS].map(|side| ends[side].reply(&self.ids[side]).expect("a reply"));
        assert_eq!(ours, theirs, "{:#?}", self.history);
        assert_eq!(self.same(observer, &format!("CLIENT UNBLOCK #{number}")), Reply::Integer(0));
        self.count_crossing("unblocks", own, observer);
    }
}

/// Describes the listed connections by their numbers.
fn describe(reply: &Reply, ids: &[i64]) -> BTreeSet<String> {
    let number = |id: &str| match id.parse().expect("a number") {
        id @ ..=0 => id,
        id => ids.iter().position(|known| *known == id).map_or(id, |number| number as i64),
    };
    let describe = |fields: BTreeMap<String, String>| {
        // Whether a redirection is known to be broken depends on the last flush of the caches.
        let flags = fields["flags"].replace('R', "");
        let others = COMPARED_FIELDS.map(|name| &fields[name]);
        format!("{} redir={} flags={flags} {others:?}", number(&fields["id"]), number(&fields["redir"]))
    };
    listed(reply).into_iter().map(describe).collect()
}

fn compare(seeds: std::ops::Range<u64>) {
    let cluster = cluster(3);
    for user in USERS {
        let create = || acl(&cluster, &format!("setuser {user} --add-password on allkeys allchannels +@all"), "secret");
        wait_for("the format level with users", || (create().code == Some(0)).then_some(()));
    }
    let mut crossings = BTreeMap::new();
    for seed in seeds {
        let server = RedisServer::start(&RedisServer::newer_program(), &[]);
        let mut admin = Redis::connect(server.address()).expect("it listens");
        USERS.iter().for_each(|user| ok(&mut admin, &format!("ACL SETUSER {user} on >secret ~* &* +@all")));
        drop(admin);
        cluster.all().into_iter().for_each(|node| _ = run(&mut cluster.redis_client(node), "FLUSHALL"));
        cluster.caught_up();
        let mut world = World {
            cluster: &cluster,
            server: &server,
            random: SplitMix64::new(seed),
            pairs: Vec::from_iter((0..CONNECTIONS).map(|_| None)),
            ids: Default::default(),
            history: vec![format!("seed {seed}")],
            crossings,
        };
        (0..150).for_each(|step| world.step(step));
        crossings = world.crossings;
    }
    let has_covered = ["redirects", "messages", "kills", "unblocks"].iter().all(|what| crossings.get(what) > Some(&2));
    assert!(has_covered, "{crossings:?}");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_commands_about_connections_on_three_nodes_are_those_of_one_redis() {
    compare(0..2);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_commands_about_connections_are_those_of_one_redis_with_many_seeds() {
    compare(2..22);
}
