//! Replays what client libraries send to their Sentinels, and decides as their sources do: Jedis 7,
//! Lettuce 6 and 7, Redisson 3 and 4, StackExchange.Redis 2 and 3, and those that a node which is
//! cut off has to satisfy at the same time.

use super::engine::run;
use super::finding::{address, items, map, text, wait_for_master, wait_for_members, without};
use crate::OUTBOARD;
use outboard_tests::{Cluster, LinkConditions, Redis, Reply, free_addresses, wait_for};
use std::collections::BTreeSet;
use std::net::SocketAddr;

const LOOKUP: &str = "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster";

/// What a library gets instead of a master's address.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
enum Refusal {
    Nil,
    /// The error IDONTKNOW.
    Error,
    Closed,
}

/// How a library finds the master. After a failed handshake, all of them ask their next Sentinel.
struct Library {
    name: &'static str,
    handshake: &'static [&'static str],
    goes_on_after: &'static [Refusal],
    needs_sentinel_port: bool,
}

const ANY: &[Refusal] = &[Refusal::Nil, Refusal::Error, Refusal::Closed];
const NOT_NIL: &[Refusal] = &[Refusal::Error, Refusal::Closed];

const fn library(name: &'static str, handshake: &'static [&'static str], goes_on_after: &'static [Refusal]) -> Library {
    Library { name, handshake, goes_on_after, needs_sentinel_port: false }
}

const LIBRARIES: [Library; 9] = [
    library("Lettuce", &["HELLO 3", "CLIENT SETINFO lib-name Lettuce", "CLIENT SETINFO lib-ver 7.7.0"], &[]),
    Library { needs_sentinel_port: true, ..library("Lettuce 6.2", &["HELLO 3"], &[]) },
    library("Redisson", &["PING"], NOT_NIL),
    library("Jedis", &["CLIENT SETINFO LIB-NAME jedis"], ANY),
    library("Predis 3", &["HELLO 2 SETNAME predis", "CLIENT SETINFO LIB-NAME predis"], NOT_NIL),
    Library { needs_sentinel_port: true, ..library("Predis 2", &[], NOT_NIL) },
    library("Sidekiq 6", &[], &[Refusal::Nil, Refusal::Closed]),
    library("Sidekiq 7", &["HELLO 3"], ANY),
    library("go-redis 9", &["HELLO 3", "CLIENT SETINFO LIB-NAME go-redis"], ANY),
];

impl Library {
    /// Returns the master, or why the library gives up.
    fn find_master(&self, sentinels: &[SocketAddr]) -> Result<String, Refusal> {
        for sentinel in sentinels {
            let mut redis = Redis::connect(*sentinel).expect("the node listens");
            let mut ask = |line: &str| redis.try_call(line.split(' '));
            if !self.handshake.iter().all(|line| ask(line).is_ok_and(|reply| !reply.is_error())) {
                continue;
            }
            let refusal = match ask(LOOKUP) {
                Ok(Reply::Nil) => Refusal::Nil,
                Ok(reply) if reply.is_error_of("IDONTKNOW") => Refusal::Error,
                Ok(reply) => return Ok(text(&reply)),
                Err(_) => Refusal::Closed,
            };
            if !self.goes_on_after.contains(&refusal) {
                return Err(refusal);
            }
        }
        Ok("none".to_owned())
    }
}

/// Starts the nodes with Sentinel ports, and returns their addresses by the number of the node.
fn start(mut cluster: Cluster) -> (Cluster, impl Fn(usize) -> SocketAddr) {
    let ports = free_addresses(3);
    for (n, port) in (1..).zip(&ports) {
        cluster.set_environment(n, vec![("OUTBOARD_REDIS_SENTINEL".into(), port.to_string())]);
    }
    let cluster = cluster.with_redis().started();
    wait_for_members(&cluster, &cluster.all());
    (cluster, move |n: usize| ports[n - 1])
}

fn ask_as_go_redis(sentinel: SocketAddr, version: &str) -> String {
    let version = format!("CLIENT SETINFO LIB-VER {version}");
    let lines = ["HELLO 3", "CLIENT SETINFO LIB-NAME go-redis(,go1.25.0)", &version, LOOKUP];
    text(&replay(sentinel, &lines).1[3])
}

/// Sends these commands on a new connection until the node has a master, and returns the replies.
fn replay(sentinel: SocketAddr, lines: &[&str]) -> (Redis, Vec<Reply>) {
    wait_for("a Sentinel with a master", || {
        let mut redis = Redis::connect(sentinel).ok()?;
        let replies = lines.iter().map(|line| redis.try_call(line.split(' ')).ok()).collect::<Option<_>>()?;
        Some((redis, replies))
    })
}

#[test]
fn every_library_finds_the_master_although_its_first_sentinel_is_cut_off() {
    let (cluster, sentinel) = start(Cluster::create_behind_proxy(OUTBOARD, 3));
    for n in [2, 3] {
        cluster.proxy().set_both(1, n, LinkConditions { is_cut: true, ..LinkConditions::default() });
    }
    let redis_ports = [1, 2, 3].map(|n| cluster.redis(n));
    wait_for("no master", || (replay(redis_ports[0], &[LOOKUP]).1 == [Reply::Nil]).then_some(()));
    let majority = [2, 3].map(|n| address(&cluster, n));
    for library in &LIBRARIES {
        let redis_ports = (!library.needs_sentinel_port).then_some(redis_ports);
        for sentinels in redis_ports.into_iter().chain([[1, 2, 3].map(&sentinel)]) {
            wait_for(&format!("{} to find the master at {sentinels:?}", library.name), || {
                let found = library.find_master(&sentinels).unwrap_or_else(|it| panic!("{}: {it:?}", library.name));
                majority.contains(&found).then_some(())
            });
        }
    }
}

#[test]
fn the_master_answers_go_redis_by_default() {
    let (cluster, _) = start(Cluster::create(OUTBOARD, 3));
    let master = wait_for_master(&cluster, &cluster.all());
    assert_eq!(ask_as_go_redis(cluster.redis(master), "9.18.0"), address(&cluster, master));
}

#[test]
fn the_master_refers_go_redis_to_the_other_sentinels_and_answers_if_it_keeps_asking() {
    let (cluster, sentinel) = start(Cluster::create(OUTBOARD, 3).with_arguments(["--redis-sentinel-refer"]));
    // A host is referred once in a term, so each kind of port needs its own election.
    for is_sentinel_port in [false, true] {
        let port = |n| if is_sentinel_port { sentinel(n) } else { cluster.redis(n) };
        let follower = cluster.leader();
        let master = without(&cluster, follower)[0];
        cluster.make_leader(master);
        assert_eq!(wait_for_master(&cluster, &cluster.all()), master);
        wait_for("the other Sentinels", || {
            let others = items(replay(port(master), &["SENTINEL SENTINELS mymaster"]).1.remove(0));
            (others.len() == 2).then_some(())
        });

        let expected = address(&cluster, master);
        assert_eq!(ask_as_go_redis(port(follower), "9.18.0"), expected);
        assert_eq!(ask_as_go_redis(port(master), "9.16.0"), expected);
        let referral = ask_as_go_redis(port(master), "9.18.0");
        assert!(referral.starts_with("IDONTKNOW this node is the master"), "{referral}");
        wait_for("the master to answer", || (ask_as_go_redis(port(master), "9.18.0") == expected).then_some(()));
    }
}

#[test]
fn the_libraries_for_java_and_dotnet_follow_the_master_through_the_sentinel_port() {
    let (mut cluster, sentinel) = start(Cluster::create(OUTBOARD, 3));
    let leader = wait_for_master(&cluster, &cluster.all());
    let follower = without(&cluster, leader)[0];

    // StackExchange.Redis takes the last mode that it reads as the type of a server.
    let handshake = ["SENTINEL MASTERS", "INFO replication", "INFO server", "PING", "SENTINEL REPLICAS mymaster"];
    for (address, mode) in [(sentinel(follower), "sentinel"), (cluster.redis(leader), "standalone")] {
        let (_, replies) = replay(address, &handshake);
        assert!(!replies.iter().any(Reply::is_error), "{replies:?}");
        assert!(text(&replies[2]).contains(&format!("\r\nredis_mode:{mode}\r\n")), "{replies:?}");
    }
    // It adds the other Sentinels to its list, as Redisson does, which demands two.
    let others: BTreeSet<String> = without(&cluster, follower).into_iter().map(|n| sentinel(n).to_string()).collect();
    wait_for("the Sentinel ports of the other nodes", || {
        let listed = items(replay(sentinel(follower), &["SENTINEL SENTINELS mymaster"]).1.remove(0));
        let listed = listed.into_iter().map(map).map(|other| format!("{}:{}", other["ip"], other["port"]));
        (listed.collect::<BTreeSet<_>>() == others).then_some(())
    });

    // Lettuce with replicas subscribes to everything. The Redis port still sends all messages.
    let (mut lettuce, _) = replay(sentinel(follower), &["HELLO 3", "PSUBSCRIBE *"]);
    let (mut application, _) = replay(cluster.redis(follower), &["PSUBSCRIBE *"]);
    for channel in ["+switch-master", "news"] {
        assert!(!run(&mut cluster.redis_client(leader), &format!("PUBLISH {channel} secret")).is_error());
    }
    while text(&application.reply().expect("a message")) != "pmessage * news secret" {}
    assert_eq!(wait_for_master(&cluster, &cluster.all()), leader);
    cluster.kill(leader);
    let switch = format!("pmessage * +switch-master mymaster {}", address(&cluster, leader));
    loop {
        let message = text(&lettuce.reply().expect("an event"));
        assert!(!message.contains("secret"), "{message}");
        if message.starts_with(&switch) {
            break;
        }
    }

    // Jedis asks a Sentinel as soon as it is back, and then believes only its messages.
    cluster.start_node(leader);
    let (mut jedis, mut believed) = wait_for("an answer", || {
        let (redis, replies) = replay(sentinel(leader), &[LOOKUP, "SUBSCRIBE +switch-master"]);
        (replies[0] != Reply::Nil).then(|| (redis, text(&replies[0])))
    });
    wait_for("Jedis to use the leader", || {
        let mut reply = text(&jedis.call(["PING"]));
        while let Some(switch) = reply.strip_prefix("message +switch-master ") {
            believed = switch.split(' ').skip(3).collect::<Vec<_>>().join(" ");
            reply = text(&jedis.reply().expect("the reply to PING"));
        }
        (believed == address(&cluster, cluster.try_leader()?)).then_some(())
    });
}
