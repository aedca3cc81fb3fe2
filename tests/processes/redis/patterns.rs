//! Applications that share a cluster, each with the key patterns of its user.

use super::engine::run;
use super::installation;
use super::programs::follower_of;
use super::users::{reload, start_with_users, write_users};
use crate::OUTBOARD;
use outboard_tests::{Cluster, Program, Redis, Reply, command, wait_for};

/// Returns a line of the users file. The password is the name.
fn user_line(cluster: &Cluster, name: &str, patterns: &[&str]) -> String {
    let arguments = ["redis", "user", name].into_iter().chain(patterns.iter().flat_map(|pattern| ["--keys", pattern]));
    format!("{}\n", cluster.program().run_with_input(arguments, name.as_bytes()).ok().text())
}

fn log_in(cluster: &Cluster, n: usize, name: &str) -> Redis {
    let mut client = super::callers::log_in(cluster, n, name);
    wait_for("the engine", || (run(&mut client, &format!("GET {name}:none")) == Reply::Nil).then_some(()));
    client
}

pub(crate) fn bulks(words: &[&str]) -> Reply {
    Reply::Array(words.iter().map(Reply::bulk).collect())
}

fn is_denied_in_script(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(text) if text.starts_with("ERR ACL failure in script: No permissions"))
}

fn next(client: &mut Redis) -> Reply {
    client.reply().expect("a message")
}

#[test]
fn two_applications_share_a_cluster_and_learn_nothing_of_each_other() {
    let cluster = Cluster::create(OUTBOARD, 3).with_engine("redis").with_arguments(super::THREADS);
    let users = user_line(&cluster, "a", &["a:*"]) + &user_line(&cluster, "b", &["b:*"]);
    let mut cluster = start_with_users(cluster, &users);
    let leader = cluster.leader();
    let n = follower_of(leader);
    let [mut a, mut subscriber, mut events, mut cache, mut monitor, mut waiter] =
        [(); 6].map(|()| log_in(&cluster, n, "a"));
    let mut b = log_in(&cluster, leader, "b");
    // A publisher may wait for all receivers that are counted, so those that cannot hear it are not.
    let count = ["EVAL", "return redis.call('publish', ARGV[1], 'x')", "0"];
    let mut narrow = log_in(&cluster, n, "b");
    run(&mut subscriber, "PSUBSCRIBE *");
    run(&mut narrow, "PSUBSCRIBE b:counted*");
    wait_for("the count", || (b.call(count.iter().chain(&["b:counted"])) == Reply::Integer(1)).then_some(()));
    assert_eq!(b.call(count.iter().chain(&["b:other"])), Reply::Integer(0));
    drop(narrow);
    run(&mut events, "SUBSCRIBE __keyevent@0__:set");
    run(&mut cache, "HELLO 3");
    assert_eq!(run(&mut cache, "CLIENT TRACKING ON BCAST"), Reply::ok());
    let [mut redirected, mut target] = ["a", "b"].map(|name| log_in(&cluster, n, name));
    let Reply::Integer(id) = run(&mut target, "CLIENT ID") else { panic!("an ID is a number") };
    run(&mut redirected, "HELLO 3");
    assert_eq!(run(&mut redirected, &format!("CLIENT TRACKING ON BCAST REDIRECT {id}")), Reply::ok());
    assert_eq!(run(&mut monitor, "MONITOR CLUSTER"), Reply::ok());
    waiter.send(&command(["BLMPOP", "0", "1", "a:jobs", "LEFT"])).expect("it is sent");

    assert_eq!(run(&mut b, "SET b:1 secret"), Reply::ok());
    assert!(!run(&mut b, "PUBLISH b:news secret").is_error());
    let script = "redis.call('set', ARGV[1] .. ':1', 'x') redis.call('publish', ARGV[1] .. ':news', 'y')";
    assert!(is_denied_in_script(&a.call(["EVAL", script, "0", "b"])));
    assert_eq!(log_in(&cluster, leader, "a").call(["EVAL", script, "0", "a"]), Reply::Nil);
    assert_eq!(next(&mut subscriber), bulks(&["pmessage", "*", "a:news", "y"]));
    assert_eq!(next(&mut events), bulks(&["message", "__keyevent@0__:set", "a:1"]));
    assert_eq!(next(&mut cache), Reply::Push(vec![Reply::bulk("invalidate"), bulks(&["a:1"])]));
    assert_eq!(next(&mut redirected), Reply::Push(vec![Reply::bulk("tracking-redir-broken"), Reply::Integer(id)]));
    for end in [r#"] "set" "a:1""#, r#"] "publish" "a:news" "y""#] {
        let line = next(&mut monitor);
        assert!(matches!(&line, Reply::Simple(line) if line.contains(" [0 log:") && line.ends_with(end)), "{line:?}");
    }

    assert_eq!(run(&mut a, "KEYS *"), bulks(&["a:1"]));
    assert_eq!(run(&mut a, "SCAN 0"), Reply::Array(vec![Reply::bulk("0"), bulks(&["a:1"])]));
    let read = ["EVAL_RO", "return redis.call('get', 'b:1')", "0"];
    assert!(is_denied_in_script(&a.call(read)));
    let replies = [run(&mut a, "MULTI"), run(&mut a, "SET a:2 x"), a.call(read), run(&mut a, "EXEC")];
    assert!(replies[3].is_error_of("EXECABORT"), "{replies:?}");
    assert!(run(&mut a, "HOUSEKEEPING-PATTERNS * GET b:1").is_error_of("NOPERM"));
    assert!(matches!(run(&mut a, "MEMORY STATS"), Reply::Array(_)) && !run(&mut a, "MEMORY USAGE a:1").is_error());
    assert_eq!(run(&mut a, "RPUSH a:jobs one"), Reply::Integer(1));
    assert_eq!(next(&mut waiter), Reply::Array(vec![Reply::bulk("a:jobs"), bulks(&["one"])]));
    assert_eq!((run(&mut a, "FLUSHALL"), run(&mut a, "DBSIZE")), (Reply::ok(), Reply::Integer(0)));

    // Sentinel's messages get through, and a node that applies the log again keeps to the patterns.
    run(&mut a, "SENTINEL GET-MASTER-ADDR-BY-NAME main");
    cluster.kill(leader);
    while !matches!(next(&mut subscriber), Reply::Array(words) if words[2] == Reply::bulk("+switch-master")) {}
    cluster.start_node(leader);
    cluster.settled();
    let mut b = log_in(&cluster, leader, "b");
    assert_eq!([run(&mut b, "READONLY"), run(&mut b, "GET b:1")], [Reply::ok(), Reply::bulk("secret")]);
}

#[test]
fn patterns_follow_sighup_and_the_engine() {
    let cluster = Cluster::create(OUTBOARD, 1).with_engine("kv");
    cluster
        .program()
        .run_with_input(["redis", "user", "a", "--keys", "a b"], b"a")
        .assert_exit(2)
        .assert_stderr(["no white space"]);
    let line = user_line(&cluster, "a", &["a:*"]);
    let cluster = start_with_users(cluster, &line);
    let mut a = log_in(&cluster, 1, "a");
    assert_eq!(run(&mut a, "SET a:1 x"), Reply::ok());
    assert!(run(&mut a, "SET b:1 x").is_error_of("NOPERM"));
    let refusal = run(&mut a, "FLUSHALL");
    assert!(matches!(&refusal, Reply::Error(text) if text.contains("`outboard engine upgrade redis`")), "{refusal:?}");
    cluster.run(["put", "b:1", "x"]).ok();
    cluster.run(["engine", "upgrade", "redis"]).ok();
    wait_for("the new engine", || (run(&mut a, "KEYS *") == bulks(&["a:1"])).then_some(()));
    write_users(&cluster, &format!("{} ~b:*\n", line.trim_end()));
    reload(&cluster, "reloaded the users of the Redis listener");
    assert!(a.try_call(["PING"]).is_err());
    assert_eq!(run(&mut log_in(&cluster, 1, "a"), "KEYS *"), bulks(&["a:1", "b:1"]));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_bullmq_works_within_its_prefix() {
    let node = installation::node();
    let cluster = Cluster::create(OUTBOARD, 1).with_engine("redis");
    // The program counts its jobs in two keys of its own.
    let users =
        user_line(&cluster, "default", &["bull:*", "attempts", "completed"]) + &user_line(&cluster, "b", &["b:*"]);
    let cluster = start_with_users(cluster, &users);
    let mut b = log_in(&cluster, 1, "b");
    let (script, port) = (node.folder.join("bullmq.mjs"), cluster.redis(1).port().to_string());
    let program = Program::new("env", cluster.folder());
    let result = program
        .run([
            "REDIS_PASSWORD=default".as_ref(),
            node.program.as_os_str(),
            script.as_os_str(),
            port.as_ref(),
            "0".as_ref(),
            "100".as_ref(),
        ])
        .ok();
    assert!(result.text().contains("verified 100 jobs"), "{result}");
    assert_eq!(run(&mut b, "KEYS *"), bulks(&[]));
}
