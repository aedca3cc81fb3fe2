//! A user runs FLUSHALL, the audit trail names the moment, all nodes are lost, and the encrypted
//! archive brings the data back.

use super::seaweed::{download, names};
use super::site::{ARCHIVE, PREFIX, Site, number, wait_for_word};
use crate::OUTBOARD;
use crate::archives::present;
use crate::audit::expect;
use crate::redis::acl::{boss, create_boss, log_in, ok};
use outboard_tests::{Cluster, Writer, wait_for};
use std::time::UNIX_EPOCH;

#[test]
#[ignore = "needs outside programs"]
fn outside_the_moment_before_a_flushall_is_restored_from_an_encrypted_archive_after_all_nodes_are_lost() {
    let site = Site::encrypted();
    let mut cluster = Cluster::create(OUTBOARD, 3).with_engine("redis").with_redis().started();
    create_boss(&cluster);
    cluster.caught_up();
    ok(&mut boss(&cluster, 1), "ACL SETUSER worker on >worker-secret ~* +@all");
    let mut worker = wait_for("the user", || log_in(&cluster, 2, "worker", "worker-secret"));
    site.join(&cluster, "backup");
    site.proxy.disturb(1, 10);

    let writer = Writer::start(&cluster);
    writer.wait_for_more(200);
    let mut follower = site.write(&["follow", ARCHIVE]);
    wait_for_word(&mut follower, "base");
    for job in 0..50 {
        for command in ["RPUSH queue N", "HSET job:N state waiting", "ZADD due N job:N", "XADD events * job N"] {
            assert!(!worker.call(command.replace('N', &job.to_string()).split(' ')).is_error(), "{command}");
        }
    }
    writer.wait_for_more(500);
    // The load pauses, so that the state before the mistake is known exactly.
    let acknowledged = writer.finish();
    let (exported, (_, content)) = (cluster.run(["export", "-"]).ok().documents(), present(&cluster));
    assert!(exported.len() >= acknowledged.len() + 53);
    let now_ms = || UNIX_EPOCH.elapsed().unwrap().as_millis() as u64;
    let before_ms = now_ms();
    ok(&mut worker, "FLUSHALL");
    let record = expect(&cluster, "user worker: FLUSHALL: ok");
    assert!((before_ms - 1_000..now_ms() + 1_000).contains(&number(&record["time_ms"])), "{record}");
    expect(&cluster, "client *: backup follow base: ok");
    let writer = Writer::start(&cluster);
    writer.wait_for_more(100);
    writer.finish();
    site.wait_for_entry(present(&cluster).0);

    drop(follower);
    cluster.kill_all();
    cluster.all().into_iter().for_each(|node| std::fs::remove_dir_all(cluster.dir(node)).unwrap());

    let flush = site.read(&["log", ARCHIVE, "--command", "flushall"]).ok().documents().remove(0);
    assert_eq!((&flush["caller"], &flush["index"]), (&"worker".into(), &record["index"]));
    let restored = site.revive(number(&record["index"]) - 1, outboard_embedded::REDIS);
    assert_eq!(restored.0, content);
    assert!(restored.1 == exported);

    site.program.run(["backup", "log", ARCHIVE]).assert_exit(6).assert_stderr(["--identity"]);
    let bucket = site.store.bucket(PREFIX);
    for name in names(&bucket).iter().filter(|name| !name.starts_with("head")) {
        let text = String::from_utf8_lossy(&download(&bucket, name, 0)).into_owned();
        assert!(text.contains("age-encryption.org/v1") && !text.contains("waiting"), "{name}");
    }
}
