//! WATCH and blocking commands with the most keys, through a follower of nodes with the least memory.

use super::super::engine::{fields, run};
use crate::OUTBOARD;
use outboard_tests::{Cluster, MemoryWatch, Redis, Reply, command, wait_for};

const KEYS: usize = 100_000;
const MEMORY_BYTES: u64 = 512 << 20;

fn start() -> Cluster {
    Cluster::create(OUTBOARD, 3).with_redis().with_engine("redis").with_arguments(["--memory", "512MiB"]).started()
}

/// The keys have 100 bytes.
fn key(number: usize) -> String {
    format!("{number:k>100}")
}

/// A command with all keys between two lists of words.
fn with_keys(before: &str, after: &str) -> Vec<u8> {
    let words = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
    command(words(before).into_iter().chain((0..KEYS).map(key)).chain(words(after)))
}

fn exec(client: &mut Redis) -> Reply {
    assert_eq!(run(client, "MULTI"), Reply::ok());
    run(client, "SET result 1");
    run(client, "EXEC")
}

/// Kills the leader, starts it again, and waits for the next one.
fn replace_leader(cluster: &mut Cluster) {
    let leader = cluster.leader();
    cluster.kill(leader);
    cluster.start_node(leader);
    cluster.caught_up();
}

#[test]
#[ignore = "slow"]
fn slow_the_most_keys_are_watched_across_a_lost_leader() {
    let mut cluster = start();
    let follower = cluster.leader() % 3 + 1;
    let mut writer = cluster.redis_client(follower);
    // Keys that exist cost the engine most.
    for first in (0..KEYS).step_by(5_000) {
        let pairs = (first..first + 5_000).flat_map(|number| [key(number), "1".to_owned()]);
        assert_eq!(writer.call(["MSET".to_owned()].into_iter().chain(pairs)), Reply::ok());
    }
    let term = cluster.status().term();
    let memory = MemoryWatch::start(&cluster);
    let mut clients = [(); 2].map(|()| cluster.redis_client(follower));
    for client in &mut clients {
        // On a busy machine, three nodes may need longer than the timeout of a request.
        wait_for("the keys to be watched", || {
            assert_eq!(run(client, "UNWATCH"), Reply::ok());
            client.send(&with_keys("WATCH", "")).expect("it is sent");
            let reply = client.reply().expect("a reply");
            assert!(!reply.is_error_of("ERR"), "{reply:?}");
            (reply == Reply::ok()).then_some(())
        });
    }
    assert_eq!(cluster.settled().term(), term, "there was an election");
    assert!(memory.finish().highest() <= MEMORY_BYTES);
    replace_leader(&mut cluster);
    assert_eq!(exec(&mut clients[0]), Reply::Array(vec![Reply::ok()]));
    assert_eq!(writer.call(["SET", &key(KEYS - 1), "2"]), Reply::ok());
    assert_eq!(exec(&mut clients[1]), Reply::Nil);
    cluster.settled();
}

#[test]
#[ignore = "slow"]
fn slow_commands_wait_at_the_most_keys_across_a_lost_leader() {
    let mut cluster = start();
    let last = key(KEYS - 1);
    let ids = "$ ".repeat(KEYS);
    let cases = [
        ("BLPOP", "0", format!("RPUSH {last} job")),
        ("BZPOPMIN", "0", format!("ZADD {last} 1 job")),
        ("BLMPOP 0 100000", "LEFT", format!("RPUSH {last} job")),
        ("XREAD BLOCK 0 STREAMS", &ids, format!("XADD {last} * name job")),
    ];
    for (number, (before, after, push)) in cases.into_iter().enumerate() {
        let follower = cluster.leader() % 3 + 1;
        let memory = MemoryWatch::start(&cluster);
        let mut waiter = cluster.redis_client(follower);
        let mut writer = cluster.redis_client(follower);
        waiter.send(&with_keys(before, after)).expect("it is sent");
        wait_for("the client to wait", || (fields(&mut writer, "clients")["blocked_clients"] == "1").then_some(()));
        assert!(memory.finish().highest() <= MEMORY_BYTES);
        if number == 0 {
            replace_leader(&mut cluster);
        }
        assert!(!run(&mut writer, &push).is_error());
        let Reply::Array(reply) = waiter.reply().expect("a reply") else { panic!("{before} has failed") };
        let found = if let Reply::Array(stream) = &reply[0] { &stream[0] } else { &reply[0] };
        assert_eq!(*found, Reply::bulk(&last), "{before}");
    }
}
