//! Engines that extend `redis` and `kv`, in running clusters.

use crate::OUTBOARD;
use crate::samples::{example, sample};
use outboard_tests::{Cluster, Reply};

#[test]
fn a_default_cluster_takes_the_rate_limiter_without_a_conversion_and_goes_back() {
    let file = example("rate-limiter");
    let cluster = Cluster::create(OUTBOARD, 1).with_engine("redis").with_redis().started();
    let upgrade = ["engine", "upgrade", &file, "--trial", "0s"];
    let mut client = cluster.redis_client(1);
    assert_eq!(client.call(["SELECT", "3"]), Reply::ok());
    assert_eq!(client.call(["RPUSH", "jobs", "mail"]), Reply::Integer(1));

    let upgraded = cluster.run(upgrade).ok().assert_stderr(["(redis/1+rate-limiter/1)", "+ RATE|DEFINE"]);
    assert!(!upgraded.stderr.contains("converted"), "{}", upgraded.stderr);
    assert!(cluster.run(["call", "RATE", "DEFINE", "hourly", "2", "3600000"]).ok().text().contains("OK"));
    assert!(matches!(client.call(["INFO", "server"]), Reply::Bulk(text) if text.windows(5).any(|it| it == b"7.4.0")));
    let first = Reply::Array([1, 1, 0].map(Reply::Integer).into());
    assert_eq!(client.call(["RATE", "TAKE", "hourly", "ana"]), first);
    let script = "if redis.call('RATE', 'TAKE', 'hourly', 'ana')[1] == 0 then return 0 end
                  return redis.call('RPUSH', 'jobs', 'bill')";
    assert_eq!([(); 2].map(|()| client.call(["EVAL", script, "0"])), [2, 0].map(Reply::Integer));

    cluster.run(["engine", "rollback"]).ok();
    assert!(matches!(client.call(["RATE", "SHOW", "hourly"]), Reply::Error(text) if text.contains("unknown command")));
    assert_eq!(client.call(["LLEN", "jobs"]), Reply::Integer(2));
    assert_eq!(client.call(["FLUSHALL"]), Reply::ok());
    cluster.run(upgrade).ok();
    assert_eq!(client.call(["RATE", "TAKE", "hourly", "ana"]), first);
}

#[test]
fn the_tables_of_an_extension_are_converted_even_after_another_engine_has_run() {
    let [first, second] = ["counts", "counts_2"].map(sample);
    let mut cluster = Cluster::start_with_redis(OUTBOARD, 1);
    let upgrade = |cluster: &Cluster, engine: &str| {
        cluster.run(["engine", "upgrade", engine, "--trial", "0s", "--allow-removed", "VISIT", "--strict"])
    };
    let visit = |cluster: &Cluster| cluster.run(["call", "VISIT", "a"]).ok().text().to_owned();
    upgrade(&cluster, &first).ok();

    let mut watcher = cluster.redis_client(1);
    assert_eq!(watcher.call(["WATCH", "a"]), Reply::ok());
    assert_eq!(visit(&cluster), "1");
    assert_eq!(watcher.call(["MULTI"]), Reply::ok());
    watcher.call(["DEL", "all"]);
    watcher.call(["EXEC"]);
    let exported = cluster.run(["export", "-", "--allow-loss", "tables"]).ok().text().to_owned();
    assert!(exported.lines().count() == 1 && exported.contains("\"all\""), "{exported}");

    upgrade(&cluster, &second).ok().assert_stderr(["every record comes back"]);
    assert_eq!(visit(&cluster), "2");
    cluster.run(["engine", "rollback"]).ok();
    assert_eq!(visit(&cluster), "3");

    upgrade(&cluster, "kv").ok();
    cluster.crash_and_restart_all();
    cluster.settled();
    let plan = cluster.run(["engine", "upgrade", &second, "--dry-run"]).ok().text().to_owned();
    assert!(plan.contains("the tables would be converted") && !plan.contains("no rollback"), "{plan}");
    upgrade(&cluster, &second).ok().assert_stderr(["every record comes back"]);
    assert_eq!(visit(&cluster), "4");
    cluster.run(["engine", "rollback"]).ok();
    assert_eq!(cluster.run(["get", "all"]).ok().text(), "4");
    upgrade(&cluster, &first).ok();
    assert_eq!(visit(&cluster), "5");
}
