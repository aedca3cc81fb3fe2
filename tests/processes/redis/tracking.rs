//! CLIENT TRACKING: clients with a cache learn of writes through any node.

use super::engine::{self, fields, run};
use super::on_threads;
use outboard_tests::{Cluster, Redis, Reply, wait_for};

fn invalidation(keys: &[&str]) -> Reply {
    let keys = if keys.is_empty() { Reply::Nil } else { Reply::Array(keys.iter().map(Reply::bulk).collect()) };
    Reply::Push(vec![Reply::bulk("invalidate"), keys])
}

/// Returns a connection with RESP3 that has run these commands without an invalidation.
fn caching(cluster: &Cluster, node: usize, lines: &[&str]) -> Redis {
    let mut client = cluster.redis_client(node);
    for line in ["HELLO 3"].iter().chain(lines) {
        let reply = run(&mut client, line);
        assert!(!reply.is_error() && !matches!(reply, Reply::Push(_)), "{line}: {reply:?}");
    }
    client
}

/// Waits until a node runs reads on its own tables. A follower first has to learn the log's time.
/// Until then it cannot catch up before a read, and may invalidate what the read has already seen.
fn wait_until_it_reads(cluster: &Cluster, node: usize) {
    let mut client = caching(cluster, node, &["CLIENT TRACKING ON"]);
    let mut observer = cluster.redis_client(node);
    let before = fields(&mut observer, "stats").remove("keyspace_misses");
    wait_for("a read on the node itself", || {
        run(&mut client, "GET missing");
        (fields(&mut observer, "stats").remove("keyspace_misses") != before).then_some(())
    });
    assert_eq!(run(&mut client, "CLIENT TRACKING OFF"), Reply::ok());
}

#[track_caller]
fn expect(client: &mut Redis, invalidations: &[&[&str]]) {
    invalidations.iter().for_each(|keys| assert_eq!(client.reply().expect("a message"), invalidation(keys)));
}

#[test]
fn every_mode_gets_its_invalidations_for_writes_through_any_node() {
    let cluster = on_threads(3);
    for (node, other) in [(1, 2), (2, 3), (3, 1)] {
        wait_until_it_reads(&cluster, node);
        let mut writer = cluster.redis_client(other);
        // A write that the read has seen invalidates nothing, also on a follower that lags.
        let mut default = caching(&cluster, node, &["CLIENT TRACKING ON", "MSET a 0 b 0 c 0", "GET a", "MGET b end"]);
        let transaction = ["CLIENT CACHING YES", "MULTI", "PTTL b", "GET end", "EXEC", "GET c"];
        let mut opt_in = caching(&cluster, node, &[&["CLIENT TRACKING ON OPTIN", "GET a"], &transaction[..]].concat());
        let mut opt_out =
            caching(&cluster, node, &["CLIENT TRACKING ON OPTOUT", "CLIENT CACHING NO", "GET a", "GET c"]);
        let mut broadcast = caching(&cluster, node, &["CLIENT TRACKING ON BCAST PREFIX user: PREFIX end"]);
        let mut target = cluster.redis_client(node);
        let Reply::Integer(id) = run(&mut target, "CLIENT ID") else { panic!("a number") };
        run(&mut target, "SUBSCRIBE __redis__:invalidate");
        let mut redirected = cluster.redis_client(node);
        assert_eq!(run(&mut redirected, &format!("CLIENT TRACKING ON REDIRECT {id}")), Reply::ok());
        run(&mut redirected, "GET b");
        wait_for("five clients", || (fields(&mut redirected, "clients")["tracking_clients"] == "5").then_some(()));

        for line in ["SET a 1", "SET a 2", "DEL b", "INCR c", "MSET user:1 x other y user:2 z", "SET end 1"] {
            run(&mut writer, line);
        }
        expect(&mut default, &[&["a"], &["b"], &["end"]]);
        expect(&mut opt_in, &[&["b"], &["end"]]);
        expect(&mut opt_out, &[&["c"]]);
        expect(&mut broadcast, &[&["user:1", "user:2"], &["end"]]);
        let message = ["message", "__redis__:invalidate"].map(Reply::bulk);
        let message = Reply::Array([&message[..], &[Reply::Array(vec![Reply::bulk("b")])]].concat());
        assert_eq!(target.reply().expect("a message"), message);

        assert_eq!(run(&mut default, "GET a"), Reply::bulk("2"));
        run(&mut writer, "PEXPIRE a 1");
        expect(&mut default, &[&["a"]]);
        assert_eq!(run(&mut default, "CLIENT TRACKING OFF"), Reply::ok());
        drop((opt_in, opt_out, broadcast, redirected));
        wait_for("the end of tracking", || {
            (fields(&mut default, "stats")["tracking_total_items"] == "0").then_some(())
        });
        wait_for("the end of the clients", || {
            (fields(&mut default, "clients")["tracking_clients"] == "0").then_some(())
        });
    }
}

#[test]
fn a_cache_is_never_left_with_an_old_value_and_is_emptied_when_its_node_loses_the_leader() {
    let mut cluster = on_threads(3);
    let leader = cluster.leader();
    let follower = leader % 3 + 1;
    let mut writer = cluster.redis_client(leader);
    let mut client = caching(&cluster, follower, &["CLIENT TRACKING ON"]);
    let writing = std::thread::spawn(move || (0..300).for_each(|_| drop(run(&mut writer, "INCR n"))));
    // The client reads only after an invalidation. If one is lost or too early, it waits forever.
    loop {
        let mut value = run(&mut client, "GET n");
        while matches!(value, Reply::Push(_)) {
            value = client.reply().expect("the reply");
        }
        if value == Reply::bulk("300") {
            break;
        }
        assert!(matches!(client.reply().expect("an invalidation"), Reply::Push(_)));
    }
    writing.join().expect("no panic");
    cluster.all().into_iter().filter(|node| *node != follower).for_each(|node| cluster.kill(node));
    while client.reply().expect("an invalidation") != invalidation(&[]) {}
}

#[test]
fn a_cache_is_emptied_before_a_long_election_timeout_has_passed() {
    let cluster =
        Cluster::create(crate::OUTBOARD, 2).with_redis().with_arguments(["--election-timeout", "1m"]).started();
    let leader = cluster.leader();
    let follower = 3 - leader;
    let mut client = caching(&cluster, follower, &["CLIENT TRACKING ON", "GET k"]);
    let before = cluster.log(follower).len();
    cluster.freeze(leader);
    assert_eq!(client.reply().expect("an invalidation"), invalidation(&[]));
    assert!(!cluster.log(follower)[before..].contains("there is no leader"));
}

#[test]
fn all_types_scripts_and_flushes_invalidate_and_info_counts_expiries() {
    let cluster = engine::cluster(1);
    let mut writer = cluster.redis_client(1);
    let lines =
        ["CLIENT TRACKING ON", "HGETALL h", "ZUNION 2 y z", "XREAD STREAMS s 0", "EVAL_RO redis.call('get','k') 0"];
    let mut client = caching(&cluster, 1, &lines);
    for line in ["EVAL redis.call('hset','h','f',1) 0", "ZADD z 1 m", "XADD s * f v", "SET k 1 EX 1000", "FLUSHDB"] {
        assert!(!run(&mut writer, line).is_error(), "{line}");
    }
    expect(&mut client, &[&["h"], &["z"], &["s"], &["k"], &[]]);

    ["SET a 1 EX 1000", "SET b 1", "SELECT 3"].iter().for_each(|line| drop(run(&mut writer, line)));
    for start in [0, 3_000] {
        let script = format!("for n = {start}, {start} + 2999 do redis.call('set', n, 1, 'ex', 1000) end");
        wait_for("the keys", || (writer.call(["EVAL", &script, "0"]) == Reply::Nil).then_some(()));
    }
    wait_for("both counts", || {
        let counts: Vec<String> = fields(&mut writer, "keyspace").into_values().collect();
        (counts == ["keys=2,expires=1,avg_ttl=0", "keys=6000,expires=6000,avg_ttl=0"]).then_some(())
    });

    run(&mut client, "SSUBSCRIBE room");
    writer.call(["EVAL", "redis.call('spublish', 'room', 'hello')", "0"]);
    assert_eq!(client.reply().expect("a message"), Reply::Push(["smessage", "room", "hello"].map(Reply::bulk).into()));
}

#[test]
fn a_script_tracks_the_keys_that_it_has_read_and_no_others() {
    const READ: &str = "redis.call('GET', KEYS[1]) redis.call('ZUNION', 1, 'undeclared') return {7, ARGV[1]}";
    let library = format!(
        "#!lua name=reads\nredis.register_function{{function_name='read', flags={{'no-writes'}}, \
         callback=function(KEYS, ARGV) {READ} end}}"
    );
    let cluster = engine::cluster(3);
    let mut writer = cluster.redis_client(1);
    assert!(!writer.call(["FUNCTION", "LOAD", &library]).is_error());
    let Reply::Bulk(sha) = writer.call(["SCRIPT", "LOAD", READ]) else { panic!("a SHA is a text") };
    let sha = String::from_utf8(sha).expect("a text");
    let calls = [("EVAL", READ), ("EVALSHA", &sha), ("FCALL", "read")];
    for node in cluster.all() {
        wait_until_it_reads(&cluster, node);
        for ((name, script), way) in calls.into_iter().flat_map(|call| ["", "_RO", "MULTI"].map(|way| (call, way))) {
            let mut client = caching(&cluster, node, &["CLIENT TRACKING ON", "GET end"]);
            let name = if way == "_RO" { format!("{name}_RO") } else { name.to_owned() };
            let words = [&name, script, "2", "declared", "unread", "word"];
            let expected = Reply::Array(vec![Reply::Integer(7), Reply::bulk("word")]);
            if way == "MULTI" {
                run(&mut client, "MULTI");
                client.call(words);
                assert_eq!(run(&mut client, "EXEC"), Reply::Array(vec![expected]));
            } else {
                assert_eq!(client.call(words), expected);
            }
            for line in ["MSET unread 1 word 1", "ZINCRBY undeclared 1 m", "SET declared 1", "SET end 1"] {
                run(&mut writer, line);
            }
            expect(&mut client, &[&["undeclared"], &["declared"], &["end"]]);
        }
    }

    // A script's own write invalidates what it has read, and a script that reads very many keys all of the cache.
    let mut client = caching(&cluster, 2, &["CLIENT TRACKING ON"]);
    let own = "redis.call('GET', 'own') return redis.call('INCR', 'own')";
    assert_eq!(client.call(["EVAL", own, "0"]), Reply::Integer(1));
    expect(&mut client, &[&["own"]]);
    assert_eq!(
        client.call(["EVAL_RO", "for i = 1, 20000 do redis.call('GET', i) end return 1", "0"]),
        Reply::Integer(1)
    );
    expect(&mut client, &[&[]]);
    assert!(client.call(["EVALSHA", &"0".repeat(40), "0"]).is_error_of("NOSCRIPT"));
}
