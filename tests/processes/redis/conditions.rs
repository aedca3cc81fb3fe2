//! The conditional writes and counters of Redis 8 and Valkey 9 on real nodes.

use super::callers::log_in;
use super::engine::{run, says};
use super::patterns::bulks;
use super::users::start_with_users;
use crate::OUTBOARD;
use crate::releases::built_redis;
use outboard_tests::{Cluster, Reply, wait_for};

#[test]
fn a_user_with_patterns_has_them_and_only_a_change_aborts_a_transaction_or_invalidates() {
    let cluster = Cluster::create(OUTBOARD, 1).with_engine("redis");
    let user = cluster.program().run_with_input(["redis", "user", "a", "--keys", "a:*"], b"a").ok();
    let cluster = start_with_users(cluster, &format!("{}\n", user.text()));
    let [mut writer, mut watcher, mut cache] = [(); 3].map(|()| log_in(&cluster, 1, "a"));
    wait_for("the engine", || (run(&mut writer, "MSETEX 2 a:1 1 a:2 2 EX 999") == Reply::Integer(1)).then_some(()));
    assert_eq!(run(&mut writer, "COMMAND GETKEYS MSETEX 2 a:1 1 b:1 2 NX"), bulks(&["a:1", "b:1"]));
    for line in ["MSETEX 2 a:1 a:1 b:1 a:1", "DELEX b:1", "DELIFEQ b:1 1", "DIGEST b:1", "INCREX b:1"] {
        assert!(says(&run(&mut writer, line), "NOPERM"), "{line}");
    }

    run(&mut cache, "HELLO 3");
    assert_eq!(run(&mut cache, "CLIENT TRACKING ON BCAST PREFIX a:watched:"), Reply::ok());
    let cases = [
        ("SET @ 1 IFEQ 1", "SET @ 1 IFNE 1"),
        ("MSETEX 1 @ 1 XX", "MSETEX 2 a:3 1 @ 1"),
        ("INCREX @ UBOUND 0", "INCREX @ UBOUND 1"),
        ("HSETEX @ XX FIELDS 1 f 1", "HSETEX @ NX FIELDS 1 f 1"),
        ("DELEX @ IFNE 1", "BITOP ONE @ a:1 a:2"),
    ];
    for (number, (idle, change)) in cases.into_iter().enumerate() {
        let [idle_key, key] = ["idle", "changed"].map(|name| format!("a:watched:{name}:{number}"));
        for (line, key, is_aborted) in [(idle, &idle_key, false), (change, &key, true)] {
            assert_eq!(watcher.call(["WATCH", key]), Reply::ok());
            assert!(!run(&mut writer, &line.replace('@', key)).is_error(), "{line}");
            run(&mut watcher, "MULTI");
            run(&mut watcher, "DIGEST a:none");
            assert_eq!(run(&mut watcher, "EXEC") != Reply::Array(vec![Reply::Nil]), is_aborted, "{line}");
        }
        let invalidation = Reply::Push(vec![Reply::bulk("invalidate"), bulks(&[&key])]);
        assert_eq!(cache.reply().expect("a message"), invalidation, "{change}");
    }
}

#[test]
fn a_cluster_gets_them_in_place_and_can_still_roll_back() {
    let cluster = Cluster::create(OUTBOARD, 1).with_redis();
    let released = cluster.engine_file("redis", &built_redis("7c94ccb"));
    let cluster = cluster.with_engine(&released).started();
    let mut client = cluster.redis_client(1);
    assert!(says(&run(&mut client, "DELEX lock"), "outboard engine upgrade redis"));

    cluster.run(["engine", "upgrade", "redis", "--trial", "0", "--timeout", "100s"]).ok();
    assert_eq!(run(&mut client, "MSETEX 2 lock a count 4 EX 999"), Reply::Integer(1));
    assert_eq!(run(&mut client, "SET lock b IFEQ a"), Reply::ok());
    assert_eq!(client.call(["EVAL", "return server.call('increx', 'count')[1]", "0"]), Reply::Integer(5));

    cluster.run(["engine", "rollback", "--timeout", "100s"]).ok();
    assert_eq!(run(&mut client, "MGET lock count"), bulks(&["b", "5"]));
}
