//! Positions that clients have kept from another history of the cluster.

use crate::OUTBOARD;
use outboard_tests::{Cluster, CommandResult, Running, utf8, wait_for};

/// Waits until a watch has printed a change of this key, and returns the index after it.
fn position_after(watch: &Running, key: &str) -> u64 {
    wait_for("the change", || {
        let text = watch.stdout_text();
        let line = text.lines().find(|line| line.split_whitespace().nth(3) == Some(key))?;
        Some(line.split(' ').next()?.parse::<u64>().ok()? + 1)
    })
}

/// Asserts that a watch was refused, and returns the index that it recommends.
#[track_caller]
fn refused(watch: CommandResult) -> String {
    let watch = watch.assert_exit(4).assert_stderr(["OB4007", "another history"]);
    watch.stderr.split_whitespace().last().expect("the help ends with an index").to_owned()
}

#[test]
fn an_index_from_after_a_backup_is_refused_although_the_restored_cluster_has_written_more() {
    let cluster = Cluster::start(OUTBOARD, 1);
    let backup = cluster.folder().join("backup");
    cluster.run(["backup", "save", utf8(&backup)]).ok();
    cluster.run(["put", "lost", "v"]).ok();
    let mut kept = position_after(&cluster.spawn(["watch", "--from", "1"]), "lost");
    // The second round loses the history of the first one.
    for _ in 0..2 {
        let restored = crate::fixtures::restore(&backup);
        restored.run(["put", "new", "v"]).ok();
        restored.run(["bench", "put", "--clients", "2", "--requests", "50"]).ok();
        let oldest = refused(restored.run(["watch", "--from", &kept.to_string()]));
        kept = position_after(&restored.spawn(["watch", "new", "--from", &oldest]), "new");
    }
}

#[test]
fn an_index_that_a_recovery_has_cut_off_is_refused_and_nothing_else_is_lost() {
    let mut cluster = Cluster::start(OUTBOARD, 5);
    cluster.run(["call", "INCR", "kept"]).ok();
    cluster.settled();
    // After a kill, the entries are only in the logs, so the recovery has to apply them.
    cluster.kill(1);
    cluster.kill(2);
    cluster.run(["put", "lost", "v"]).ok();
    let running = cluster.spawn(["watch", "--from", "1"]);
    let kept = position_after(&running, "lost");
    cluster.kill_all();
    let dirs = [1, 2].map(|n| cluster.dir(n).display().to_string());
    cluster.run(["recover", "apply", "--yes", &dirs[0], &dirs[1]]).ok();
    cluster.start_node(1);
    cluster.start_node(2);
    assert_eq!(cluster.run(["call", "INCR", "kept"]).ok().text(), "2");
    cluster.run(["bench", "put", "--clients", "2", "--requests", "50"]).ok();
    cluster.settled();
    refused(running.finish());
    let oldest = refused(cluster.run(["watch", "--from", &kept.to_string()]));
    position_after(&cluster.spawn(["watch", "kept", "--from", &oldest]), "kept");
}
