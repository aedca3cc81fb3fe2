//! FCALL_RO keeps what its function changes in a library: once, and in the order of its connection.

use super::engine::{cluster, run};
use crate::OUTBOARD;
use crate::disks::fill;
use crate::space::start_on_small_disk;
use outboard_sim::random::Random;
use outboard_tests::{Cluster, Redis, Reply, command, wait_for};
use std::collections::BTreeMap;

const LIBRARY: &str = "#!lua name=lib
    local count, firsts = 0, {}
    local function register(name, callback)
        local call = function(_, args) return callback(args[1], tonumber(args[2])) end
        redis.register_function{function_name = name, callback = call, flags = {'no-writes'}}
    end
    register('next', function() count = count + 1 return count end)
    register('count', function() return count end)
    register('claim', function(name, n) firsts[name] = firsts[name] or n return firsts[name] end)
    register('first', function(name) return firsts[name] or 0 end)
    register('free', function(name) firsts[name] = nil return 0 end)";

fn load(client: &mut Redis) {
    assert_eq!(client.call(["FUNCTION", "LOAD", LIBRARY]), Reply::bulk("lib"));
}

/// The variables of the library.
#[derive(Default)]
struct Model {
    count: i64,
    firsts: BTreeMap<u64, i64>,
}

impl Model {
    /// Returns a random call, and its reply.
    fn call(&mut self, random: &mut Random) -> (Vec<u8>, Reply) {
        let (name, number) = (random.below(6), 1 + random.below(1_000) as i64);
        let function = *random.pick(&["next", "count", "count", "claim", "claim", "first", "first", "free"]);
        let reply = match function {
            "next" => {
                self.count += 1;
                self.count
            }
            "count" => self.count,
            "claim" => *self.firsts.entry(name).or_insert(number),
            "first" => self.firsts.get(&name).copied().unwrap_or(0),
            _ => self.firsts.remove(&name).map_or(0, |_| 0),
        };
        let kind = if random.below(12) == 0 { "FCALL" } else { "FCALL_RO" };
        (command([kind, function, "0", &name.to_string(), &number.to_string()]), Reply::Integer(reply))
    }

    /// Returns a pipeline in which some calls are muted or in a transaction, and its replies.
    fn pipeline(&mut self, random: &mut Random) -> (Vec<u8>, Vec<Reply>) {
        let (mut requests, mut replies) = (Vec::new(), Vec::new());
        for _ in 0..1 + random.below(40) {
            let (call, reply) = self.call(random);
            match random.below(16) {
                0 => requests.extend([command(["CLIENT", "REPLY", "SKIP"]), call]),
                1 => {
                    let (second, second_reply) = self.call(random);
                    requests.extend([command(["MULTI"]), call, second, command(["EXEC"])]);
                    let queued = || Reply::Simple("QUEUED".into());
                    replies.extend([Reply::ok(), queued(), queued(), Reply::Array(vec![reply, second_reply])]);
                }
                _ => {
                    requests.push(call);
                    replies.push(reply);
                }
            }
        }
        requests.push(command(["FCALL_RO", "count", "0"]));
        replies.push(Reply::Integer(self.count));
        (requests.concat(), replies)
    }
}

#[test]
fn random_pipelines_on_all_nodes_get_the_replies_of_a_single_server() {
    let cluster = cluster(3);
    let mut clients: Vec<Redis> = cluster.all().into_iter().map(|node| cluster.redis_client(node)).collect();
    load(&mut clients[0]);

    let (random, model) = (&mut Random::new(1), &mut Model::default());
    for round in 0..36 {
        let (client, (requests, expected)) = (&mut clients[round % 3], model.pipeline(random));
        client.send(&requests).expect("the node listens");
        let replies: Vec<Reply> = expected.iter().map(|_| client.reply().expect("a reply")).collect();
        assert_eq!(replies, expected, "round {round}");
    }
    cluster.settled();
}

#[test]
fn clients_that_count_at_the_same_time_get_each_number_once_and_in_order() {
    const CALLS: usize = 100;
    let cluster = cluster(3);
    load(&mut cluster.redis_client(1));

    let count = |mut client: Redis| {
        client.send(&command(["FCALL_RO", "next", "0"]).repeat(CALLS)).expect("the node listens");
        let number = |reply| if let Reply::Integer(number) = reply { number } else { panic!("{reply:?}") };
        let numbers: Vec<i64> = (0..CALLS).map(|_| number(client.reply().expect("a reply"))).collect();
        assert!(numbers.is_sorted(), "{numbers:?}");
        numbers
    };
    let clients = [1, 2, 3, 1, 2, 3].map(|node| cluster.redis_client(node));
    let threads = clients.map(|client| std::thread::spawn(move || count(client)));
    let mut all: Vec<i64> = threads.into_iter().flat_map(|thread| thread.join().expect("no panic")).collect();
    all.sort_unstable();
    assert_eq!(all, Vec::from_iter(1..=6 * CALLS as i64));
}

#[test]
fn no_call_takes_effect_behind_an_error_that_invites_a_retry() {
    let cluster = cluster(3);
    let lonely = cluster.leader() % 3 + 1;
    let others = Vec::from_iter(cluster.all().into_iter().filter(|node| *node != lonely));
    let client = &mut cluster.redis_client(lonely);
    load(client);
    cluster.caught_up();
    // The node runs the reads itself, and only their writes lack a leader.
    assert_eq!(run(client, "READONLY"), Reply::ok());
    assert_eq!(run(client, "FCALL_RO count 0"), Reply::Integer(0));
    others.iter().for_each(|node| cluster.freeze(*node));
    let mut probe = Redis::connect(cluster.redis(lonely)).expect("the node listens");
    wait_for("the loss of the leader", || run(&mut probe, "SET probe 1").is_error_of("CLUSTERDOWN").then_some(()));

    let next = command(["FCALL_RO", "next", "0"]);
    client.send(&[&next[..], &command(["GET", "k"]), &next].concat()).expect("the node listens");
    let first = client.reply().expect("a reply");
    assert!(first.is_error_of("CLUSTERDOWN"), "{first:?}");
    others.iter().for_each(|node| cluster.thaw(*node));
    let [_, last] = [(); 2].map(|()| client.reply().expect("a reply"));
    assert!(last.is_error_of("CLUSTERDOWN"), "{last:?}");
    assert_eq!(run(&mut cluster.redis_client(lonely), "FCALL_RO count 0"), Reply::Integer(0));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_read_fills_a_cache_on_a_full_disk() {
    let (cluster, _disk) = start_on_small_disk(Cluster::create(OUTBOARD, 1).with_engine("redis"), 260);
    let client = &mut cluster.redis_client(1);
    load(client);
    fill(client, 60_000);
    let mut writes = (0..100_000).map(|number| run(client, &format!("FCALL claim 0 {number:0500} 1")));
    assert!(writes.any(|reply| reply.is_error_of("DISKFULL")));

    for name in 0..20 {
        assert_eq!(run(client, &format!("FCALL_RO claim 0 {name} 7")), Reply::Integer(7));
        assert_eq!(run(client, &format!("FCALL_RO claim 0 {name} 8")), Reply::Integer(7));
    }
}
