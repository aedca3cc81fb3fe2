//! A long command gets its reply, and endless scripts do not stop other clients.

use super::engine::{self, run};
use super::programs::follower_of;
use outboard_tests::{Cluster, Redis, Reply, command, wait_for};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

/// Ends at once unless the key `stuck` exists.
const SOMETIMES_ENDLESS: &str = "if redis.call('exists', 'stuck') == 1 then while true do end end return 1";

/// Starts nodes that would replace a leader which a long command blocks.
fn impatient_cluster() -> Cluster {
    let cluster = Cluster::create(crate::OUTBOARD, 3).with_redis().with_engine("redis").with_arguments(super::THREADS);
    cluster.with_default_election_timeout().started()
}

fn is_not_executed(reply: &Reply) -> bool {
    reply.is_error_of("TRYAGAIN") || reply.is_error_of("CLUSTERDOWN")
}

fn refused_for_fuel(cluster: &Cluster) -> u64 {
    cluster.run(["limits", "-o", "json"]).ok().document()["limits"][0]["refusals"]["count"].as_u64().unwrap_or(0)
}

/// The command waits in the log for longer than the timeout of a request, however fast the machine.
#[test]
fn a_client_gets_the_reply_to_its_long_command_and_the_others_a_truthful_error() {
    let cluster = impatient_cluster();
    cluster.run(["limits", "set", "fuel", "30m"]).ok();
    let (node, term) = (follower_of(cluster.leader()), cluster.status().term());
    let (mut long, mut other) = (cluster.redis_client(node), cluster.redis_client(node));
    long.socket().set_read_timeout(Some(Duration::from_secs(600))).expect("the timeout can be set");
    let (has_ended, has_refused) = (AtomicBool::new(false), AtomicBool::new(false));
    let (mut runs, mut counted, mut unknown) = (0, 0, 0);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !has_ended.load(Ordering::Relaxed) {
                let reply = run(&mut other, "INCR counted");
                if matches!(reply, Reply::Integer(_)) {
                    counted += 1;
                } else if is_not_executed(&reply) {
                    has_refused.store(true, Ordering::Relaxed);
                } else {
                    // On a busy machine, the leader's refusal can come too late.
                    assert!(reply.is_error_of("UNKNOWN"), "neither done nor refused: {reply:?}");
                    unknown += 1;
                }
                std::thread::sleep(Duration::from_millis(20));
            }
        });
        let script = "for i = 1, ARGV[1] + 0 do end return redis.call('incr', 'runs')";
        let (mut steps, mut replies) = (2_000_000_u64, Vec::new());
        while !has_refused.load(Ordering::Relaxed) && replies.last().is_none_or(|it: &Reply| !it.is_error()) {
            let began = std::time::Instant::now();
            replies.push(long.call(["EVAL", script, "0", &steps.to_string()]));
            // It runs twice, first on a view.
            steps = (steps as f64 * (14.0 / began.elapsed().as_secs_f64()).clamp(1.3, 20.0)) as u64;
        }
        has_ended.store(true, Ordering::Relaxed);
        runs = replies.len() as i64;
        assert_eq!(replies, (1..=runs).map(Reply::Integer).collect::<Vec<_>>());
    });
    let Reply::Integer(stored) = run(&mut long, "INCRBY counted 0") else { panic!("it is a number") };
    assert!((counted..=counted + unknown).contains(&stored), "a refused write has no effect: {stored}, {counted}");
    assert_eq!(cluster.settled().term(), term, "the leader has stayed");
}

#[test]
fn the_commands_of_a_pipeline_stay_in_order_behind_a_long_one() {
    let cluster = engine::cluster(3);
    let long = ["EVAL", "for i = 1, 2e7 do end return redis.call('rpush', KEYS[1], 'long')", "1"];
    for n in cluster.all() {
        let key = format!("order{n}");
        let push = |word: &str| command(["RPUSH", &key, word]);
        let script = command(long.into_iter().chain([key.as_str()]));
        let mut client = cluster.redis_client(n);
        client.send(&[push("a"), script.clone(), push("b"), script, push("c")].concat()).expect("it is sent");
        (1..=5).for_each(|length| assert_eq!(client.reply().expect("a reply"), Reply::Integer(length)));
        let all = Reply::Array(["a", "long", "b", "long", "c"].map(Reply::bulk).to_vec());
        assert_eq!(client.call(["LRANGE", &key, "0", "-1"]), all);
    }
    cluster.settled();
}

/// A long read runs on another thread or node, and so later than the short one behind it.
#[test]
fn the_reads_of_a_pipeline_stay_in_order_behind_a_long_one() {
    let cluster = engine::cluster(3);
    let leader = cluster.leader();
    let read = |rounds| command(["EVAL_RO", "for _ = 1, ARGV[1] do end return redis.call('strlen', 'k')", "0", rounds]);
    let pipeline = [read("100000"), command(["STRLEN", "k"]), read("0")].concat().repeat(20);
    for node in [leader, follower_of(leader)] {
        let (mut reader, mut writer) = (cluster.redis_client(node), cluster.redis_client(leader));
        let lengths = std::thread::scope(|scope| {
            let reading = scope.spawn(|| {
                let mut lengths = Vec::new();
                while lengths.windows(2).filter(|pair| pair[0] != pair[1]).count() < 20 {
                    reader.send(&pipeline).expect("the node is running");
                    for reply in (0..60).map(|_| reader.reply().expect("the node replies")) {
                        if let Reply::Integer(length) = reply {
                            lengths.push(length);
                        } else {
                            assert!(is_not_executed(&reply), "{reply:?}");
                        }
                    }
                }
                lengths
            });
            while !reading.is_finished() {
                run(&mut writer, "APPEND k x");
                // Long reads have a low priority.
                std::thread::sleep(Duration::from_millis(2));
            }
            reading.join().expect("no read fails")
        });
        assert!(lengths.is_sorted(), "n{node}: {lengths:?}");
    }
}

/// Lets `count` clients repeat the scripts that `script` returns, while `others` runs.
fn with_endless_scripts(
    cluster: &Cluster,
    count: usize,
    script: impl Fn(usize) -> String + Sync,
    others: impl FnOnce(),
) {
    let (has_ended, sent) = (AtomicBool::new(false), AtomicUsize::new(0));
    let clients: Vec<Redis> = (0..count).map(|number| cluster.redis_client(1 + number % cluster.all().len())).collect();
    let sockets: Vec<_> = clients.iter().map(|client| client.socket().try_clone().expect("a handle")).collect();
    std::thread::scope(|scope| {
        for mut client in clients {
            let (has_ended, sent, script) = (&has_ended, &sent, &script);
            scope.spawn(move || {
                while !has_ended.load(Ordering::Relaxed) {
                    let script = script(sent.fetch_add(1, Ordering::Relaxed));
                    let Ok(reply) = client.try_call(["EVAL", &script, "0"]) else { return };
                    assert!(reply.is_error(), "{reply:?}");
                }
            });
        }
        wait_for("all clients to send", || (sent.load(Ordering::Relaxed) >= count).then_some(()));
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(others));
        has_ended.store(true, Ordering::Relaxed);
        sockets.iter().for_each(|socket| drop(socket.shutdown(std::net::Shutdown::Both)));
        result.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    });
}

/// Runs writes, reads and a short script. None may fail once the first endless script has.
fn assert_others_work(cluster: &Cluster, key: &str) {
    wait_for("the first refusal", || (refused_for_fuel(cluster) > 0).then_some(()));
    let mut client = cluster.redis_client(follower_of(cluster.leader()));
    for round in 0..100 {
        assert_eq!(client.call(["INCR", key]), Reply::Integer(2 * round + 1));
        assert_eq!(
            client.call(["EVAL", "return redis.call('incr', KEYS[1])", "1", key]),
            Reply::Integer(2 * round + 2)
        );
        assert_eq!(client.call(["GET", key]), Reply::bulk((2 * round + 2).to_string()));
    }
}

#[test]
fn endless_scripts_do_not_stop_the_others_even_if_they_were_cheap_or_are_all_different() {
    let cluster = impatient_cluster();
    cluster.run(["limits", "set", "fuel", "1000000000"]).ok();
    let term = cluster.status().term();
    let mut client = cluster.redis_client(1);
    (0..200).for_each(|_| assert_eq!(client.call(["EVAL", SOMETIMES_ENDLESS, "0"]), Reply::Integer(1)));
    run(&mut client, "SET stuck 1");
    with_endless_scripts(&cluster, 500, |_| SOMETIMES_ENDLESS.to_owned(), || assert_others_work(&cluster, "same"));
    let unique = |number| format!("while true do end -- {number}");
    with_endless_scripts(&cluster, 50, unique, || assert_others_work(&cluster, "unique"));

    run(&mut client, "DEL stuck");
    assert_eq!(client.call(["EVAL", SOMETIMES_ENDLESS, "0"]), Reply::Integer(1), "a script is not banned");
    assert_eq!(cluster.settled().term(), term, "the leader has stayed");
}
