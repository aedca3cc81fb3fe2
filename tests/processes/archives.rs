//! `backup follow`, and going back in time. `host/node/src/backup/archive/tests.rs` tears and
//! damages the files in every way, and `access/roles.rs` has what the role `backup` must not do.

pub(crate) mod health;
pub(crate) mod nodes;
pub(crate) mod resuming;

use crate::OUTBOARD;
use outboard_tests::{
    Cluster, CommandResult, Reply, Running, Writer, free_addresses, read_bytes, wait_for, write_file,
};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// The directory of a follower with the role `backup`.
#[derive(Clone)]
pub(crate) struct Archive {
    pub(crate) dir: String,
    context: String,
    token: String,
}

pub(crate) fn path_in(cluster: &Cluster, name: &str) -> String {
    cluster.folder().join(name).display().to_string()
}

fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or_else(|| panic!("{value} is not a number"))
}

/// The index and the content hash of the cluster's present state.
pub(crate) fn present(cluster: &Cluster) -> (u64, Value) {
    let saved = cluster.run(["backup", "save", &path_in(cluster, "present.obk"), "-o", "json"]).ok().document();
    (number(&saved["index"]), saved["content"].clone())
}

impl Archive {
    pub(crate) fn new(cluster: &Cluster) -> Archive {
        let token = cluster.run(["token", "create", "--client", "backup"]).ok().text().to_owned();
        let context = path_in(cluster, "backup.toml");
        cluster.program().run(["-c", &context, "join", &cluster.address(1).to_string(), &token]).ok();
        Archive { dir: path_in(cluster, "archive"), context, token }
    }

    fn spawn(&self, cluster: &Cluster, flags: &[&str]) -> Running {
        cluster.program().spawn(["-c", &self.context, "backup", "follow", &self.dir].iter().chain(flags))
    }

    /// Starts a follower, and waits until it prints this word.
    pub(crate) fn follow(&self, cluster: &Cluster, flags: &[&str], word: &str) -> Running {
        let mut follower = self.spawn(cluster, flags);
        wait_for(word, || {
            assert!(follower.is_running(), "{}", follower.stderr_text());
            follower.stdout_text().contains(word).then_some(())
        });
        follower
    }

    pub(crate) fn run(&self, cluster: &Cluster, command: &str, flags: &[&str]) -> CommandResult {
        cluster.program().run(["backup", command, &self.dir].iter().chain(flags))
    }

    /// Waits until the entry `index` can be restored, and returns what `verify` prints then.
    pub(crate) fn wait_for(&self, cluster: &Cluster, index: u64) -> Value {
        wait_for("the follower", || {
            let verified = self.run(cluster, "verify", &["--without-key", "-o", "json"]);
            let verified = (verified.code == Some(0)).then(|| verified.document())?;
            (number(&verified["spans"].as_array()?.last()?["last"]["index"]) >= index).then_some(verified)
        })
    }

    /// Returns the content hash of a moment.
    fn content_at(&self, cluster: &Cluster, until: &str) -> Value {
        let flags = ["--until", until, "--dry-run", "--data-dir", &path_in(cluster, "unused"), "-o", "json"];
        self.run(cluster, "restore", &flags).ok().document()["content"].clone()
    }

    /// Asserts that a restore fails with this text, and leaves nothing behind.
    #[track_caller]
    fn assert_refused(&self, cluster: &Cluster, until: &[&str], exit: i32, text: &str) {
        let dir = path_in(cluster, "refused");
        self.run(cluster, "restore", &[until, &["--data-dir", &dir]].concat()).assert_exit(exit).assert_stderr([text]);
        assert!(!Path::new(&dir).exists());
    }

    fn entries(&self, cluster: &Cluster, command: &str) -> Vec<Value> {
        self.run(cluster, "log", &["--command", command, "-o", "json"]).ok().documents()
    }

    /// The files with this extension, oldest first.
    fn files(&self, extension: &str) -> Vec<PathBuf> {
        let all = fs::read_dir(&self.dir).expect("readable").map(|file| file.expect("readable").path());
        let mut files: Vec<PathBuf> = all.filter(|file| file.to_string_lossy().ends_with(extension)).collect();
        files.sort();
        files
    }
}

#[test]
fn the_entry_before_a_flushall_has_every_acknowledged_write_although_the_leader_and_the_follower_were_killed() {
    let mut cluster = Cluster::start(OUTBOARD, 3);
    let archive = Archive::new(&cluster);
    // The follower asks this node first.
    cluster.make_leader(1);
    let writer = Writer::start(&cluster);
    writer.wait_for_more(100);
    let follower = archive.follow(&cluster, &[], "base");
    writer.wait_for_more(100);
    follower.signal("KILL");
    follower.finish();
    writer.wait_for_more(100);
    let follower = archive.follow(&cluster, &[], "following");
    writer.wait_for_more(100);
    cluster.kill(1);
    writer.wait_for_more(100);
    let acknowledged = writer.finish();
    cluster.run(["call", "FLUSHALL"]).ok();
    cluster.run(["put", "after", "the mistake"]).ok();
    let (end, content) = present(&cluster);
    let verified = archive.wait_for(&cluster, end);
    assert_eq!((verified["bases"].as_array().map(Vec::len), &verified["flaws"]), (Some(1), &json!([])));
    follower.signal("TERM");
    follower.finish().ok().assert_stderr(["lost the log of"]);

    let listed = archive.run(&cluster, "log", &["--around", "0s ago", "--command", "flushall"]).ok();
    // A flush of many keys is deferred, and then has a second entry.
    let first = listed.text().lines().next().unwrap_or_default();
    let [index, _, "admin", "FLUSHALL"] = first.split("  ").collect::<Vec<_>>()[..] else { panic!("{listed}") };
    let before = (index.parse::<u64>().expect("an index") - 1).to_string();
    let (dir, address) = (path_in(&cluster, "restored"), free_addresses(1)[0].to_string());
    archive.run(&cluster, "restore", &["--until", &before, "--data-dir", &dir, "--listen", &address]).ok();
    outboard_test_engines::add_compiled(Path::new(&dir), outboard_embedded::KV);
    let _node = cluster.program().spawn(["start", "--data-dir", &dir]);
    let exported = cluster.program().run(["-c", &format!("{dir}/admin.toml"), "export", "-"]).ok().documents();
    let text = |value: &Value| value["utf8"].as_str().expect("text").to_owned();
    let restored: BTreeMap<_, _> = exported.iter().map(|line| (text(&line["key"]), text(&line["value"]))).collect();
    assert!(acknowledged.iter().all(|(key, value)| restored.get(key) == Some(value)));
    assert!(acknowledged.len() >= 500 && !restored.contains_key("after"));

    let newest = archive.run(&cluster, "restore", &["--data-dir", &path_in(&cluster, "newest"), "-o", "json"]);
    assert_eq!(newest.ok().document()["content"], content);
    for file in archive.files("") {
        assert_eq!(fs::metadata(&file).expect("readable").permissions().mode() & 0o077, 0, "{}", file.display());
        let content = String::from_utf8_lossy(&read_bytes(&file)).into_owned();
        assert!(!content.contains(&archive.token) && !content.contains("-----BEGIN"), "{}", file.display());
    }
}

#[test]
fn a_conversion_a_rollback_a_limit_and_a_deferred_write_replay_alike() {
    let cluster = Cluster::start_with_redis(OUTBOARD, 1);
    let archive = Archive::new(&cluster);
    cluster.run(["put", "before", "the base"]).ok();
    let follower = archive.follow(&cluster, &[], "base");
    cluster.run(["limits", "set", "fuel", "100000000"]).ok();
    let mut redis = cluster.redis_client(1);
    let pairs = (0..6_000).map(|number| format!("key-{number}"));
    assert_eq!(redis.call(["MSET".to_owned()].into_iter().chain(pairs)), Reply::ok());
    for command in ["MULTI", "INCR runs", "FLUSHDB", "SET in transaction", "EXEC"] {
        assert!(!redis.call(command.split(' ')).is_error(), "{command}");
    }
    cluster.run(["engine", "upgrade", "redb", "--trial", "0"]).ok();
    cluster.run(["put", "with", "redb"]).ok();
    let upgraded = present(&cluster);
    archive.wait_for(&cluster, upgraded.0);
    assert!(!archive.entries(&cluster, "grant").is_empty(), "the long write was deferred");
    let flush = &archive.entries(&cluster, "flushdb")[0];
    assert_eq!((&flush["kind"], &flush["commands"][0]["name"]), (&json!("transaction"), &json!("FLUSHDB")));
    assert_eq!(archive.content_at(&cluster, &upgraded.0.to_string()), upgraded.1);

    // This base has both engines, and the tables of both.
    follower.signal("TERM");
    follower.finish().ok();
    fs::remove_file(&archive.files(".base")[0]).expect("deleted");
    let _follower = archive.follow(&cluster, &[], "base");
    cluster.run(["put", "before", "the rollback"]).ok();
    cluster.run(["engine", "rollback"]).ok();
    cluster.run(["put", "with", "kv again"]).ok();
    let returned = present(&cluster);
    archive.wait_for(&cluster, returned.0);
    assert_eq!(archive.content_at(&cluster, &returned.0.to_string()), returned.1);
}

#[test]
fn a_gap_and_damage_are_named_and_never_skipped() {
    let mut cluster = Cluster::start_with(OUTBOARD, 2, "kv-basic");
    let archive = Archive::new(&cluster);
    let follower = archive.follow(&cluster, &[], "base");
    archive.spawn(&cluster, &[]).finish().assert_exit(1).assert_stderr(["another `backup follow`"]);
    cluster.run(["put", "before", "the gap"]).ok();
    let before = present(&cluster);
    archive.wait_for(&cluster, before.0);
    drop(follower);
    cluster.run(["put", "in", "the gap"]).ok();
    // A recovery leaves no node with the earlier entries.
    cluster.kill_all();
    cluster.run(["recover", "apply", "--yes", &cluster.dir(1).display().to_string()]).ok();
    cluster.start_node(1);
    let follower = archive.follow(&cluster, &["--endpoint", &cluster.address(1).to_string()], "base");
    assert!(follower.stdout_text().starts_with("there is a gap"), "{}", follower.stdout_text());
    cluster.run(["put", "after", "the gap"]).ok();
    let after = present(&cluster);
    let verified = archive.wait_for(&cluster, after.0);
    follower.signal("TERM");
    follower.finish().ok();
    let (gap, spans) = (&verified["flaws"][0], &verified["spans"]);
    assert_eq!((&gap["kind"], number(&gap["first"])), (&json!("gap"), number(&spans[0]["last"]["index"]) + 1));
    archive.assert_refused(&cluster, &["--until", &gap["first"].to_string()], 8, "there is a gap");
    archive.assert_refused(&cluster, &["--until", "1h ago"], 2, "no base is as old");
    archive.assert_refused(&cluster, &["--until", &(after.0 + 1_000).to_string()], 2, "after the newest");
    assert_eq!(archive.content_at(&cluster, &after.0.to_string()), after.1);

    for extension in [".log", ".base"] {
        let file = archive.files(extension).pop().expect("a file");
        let intact = read_bytes(&file);
        let mut damaged = intact.clone();
        damaged[intact.len() - 40] ^= 1;
        write_file(&file, damaged);
        let named = format!("{} is damaged", file.display());
        archive.run(&cluster, "verify", &[]).assert_exit(8).assert_stderr([named.as_str()]);
        archive.assert_refused(&cluster, &[], 8, &named);
        write_file(&file, intact);
    }
    assert_eq!(archive.content_at(&cluster, &before.0.to_string()), before.1);

    let other = Cluster::create(OUTBOARD, 1);
    other.run(["backup", "follow", &archive.dir]).assert_exit(4).assert_stderr(["has the backups of the cluster"]);
}

#[test]
fn bases_are_renewed_and_old_ones_dropped_but_every_moment_within_the_age_stays() {
    let cluster = Cluster::start_with(OUTBOARD, 1, "kv-basic");
    let archive = Archive::new(&cluster);
    let follower = archive.follow(&cluster, &["--keep", "1500ms", "--base-every", "1s"], "base");
    cluster.run(["put", "count", "0"]).ok();
    archive.wait_for(&cluster, present(&cluster).0);
    let (first_base, first_log) = (archive.files(".base").remove(0), archive.files(".log").remove(0));
    let mut count = 0;
    wait_for("the first files to be dropped", || {
        count += 1;
        cluster.run(["put", "count", &count.to_string()]).ok();
        (!first_base.exists() && !first_log.exists()).then_some(())
    });
    cluster.run(["client", "role", "client-1", "reader"]).ok();
    follower.finish().assert_exit(6).assert_stderr(["is a reader and may not follow the log"]);
    cluster.run(["client", "role", "client-1", "backup"]).ok();
    let _follower = archive.follow(&cluster, &[], "following");
    cluster.run(["put", "count", "the last"]).ok();
    let verified = archive.wait_for(&cluster, present(&cluster).0);
    let [span] = &verified["spans"].as_array().expect("a list")[..] else { panic!("{verified}") };
    assert!(number(&span["last"]["time_ms"]) - number(&span["first"]["time_ms"]) >= 1_500, "{verified}");
    // The time that `log` prints selects its entry, or a later one of the same millisecond.
    let entry = archive.entries(&cluster, "set").pop().expect("an entry");
    let time = entry["time"].as_str().expect("text");
    let flags = ["--until", time, "--data-dir", &path_in(&cluster, "restored"), "-o", "json"];
    let restored = archive.run(&cluster, "restore", &flags).ok().document();
    assert!(restored["time_ms"] == entry["time_ms"] && number(&restored["index"]) >= number(&entry["index"]));
}

#[test]
fn a_time_is_read_in_the_zone_of_tz_or_refused_and_may_be_seconds_since_1970() {
    let cluster = Cluster::start_with(OUTBOARD, 1, "kv-basic");
    let archive = Archive::new(&cluster);
    let _follower = archive.follow(&cluster, &[], "base");
    let seconds = wait_for("a whole second in the archive", || {
        cluster.run(["put", "k", "v"]).ok();
        let verified = archive.wait_for(&cluster, present(&cluster).0);
        let [first, last] = ["first", "last"].map(|end| number(&verified["spans"][0][end]["time_ms"]) / 1_000);
        (first < last).then_some(last)
    });
    let run = |zone: &str, line: &[&str]| {
        let mut command = cluster.program().command();
        let output = command.env("TZ", zone).args(["backup", line[0], &archive.dir]).args(&line[1..]).output();
        let output = output.expect("the program runs");
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    let unused = path_in(&cluster, "unused");
    let restore = |zone, until: &str| run(zone, &["restore", "--until", until, "--dry-run", "--data-dir", &unused]);
    let clock =
        |hours: u64| format!("{:02}:{:02}:{:02}", (seconds / 3_600 + hours) % 24, seconds / 60 % 60, seconds % 60);
    for until in [seconds.to_string(), format!("@{seconds}"), clock(1), clock(1) + " CET", clock(0) + " UTC"] {
        let (code, stderr) = restore("CET-1", &until);
        assert!(code == Some(0) && stderr.contains(&format!(" {}.000+01:00", clock(1))), "{until}: {stderr}");
    }
    for (code, stderr) in [restore("Europe/Berln", &clock(0)), run("Europe/Berln", &["log", "--around", &clock(0)])] {
        assert!(code == Some(2) && stderr.contains("TZ=Europe/Berln is unknown"), "{stderr}");
    }
    let (code, stderr) = restore("Europe/Berln", &(clock(0) + "Z"));
    assert!(code == Some(0) && stderr.matches("times are shown in UTC").count() == 1, "{stderr}");
}
