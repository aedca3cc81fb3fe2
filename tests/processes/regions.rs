//! Two regions that are 80 ms apart, under a queue. The commands are those of the manual's page.

mod queue;

use crate::OUTBOARD;
use crate::readmes::{examples, without_numbers};
use outboard_tests::{Cluster, CommandResult, LinkConditions, Redis, Reply, free_addresses, utf8, wait_for};
use queue::Queue;
use std::path::{Path, PathBuf};
use std::time::Duration;

const PAGE: &str = "host/docs/operating/standby.md";
/// The time that a datagram needs from one region to the other.
const ONE_WAY: Duration = Duration::from_millis(40);

/// The first nodes are the voters, and the others their standbys.
struct Regions {
    cluster: Cluster,
    home: Vec<usize>,
    away: Vec<usize>,
}

impl Regions {
    fn start(voters: usize, standbys: usize) -> Regions {
        let mut cluster = Cluster::create_with_room(OUTBOARD, voters, standbys + 2).with_engine("redis").with_redis();
        cluster = cluster.started();

        let away = (0..standbys).map(|_| add_node(&mut cluster, &["--standby"])).collect();
        let mut regions = Regions { cluster, home: (1..=voters).collect(), away };
        regions.connect(true);
        regions.cluster.start_all();
        regions.cluster.caught_up();
        regions.cluster.run(["member", "list"]).ok();
        regions
    }

    fn connect(&self, is_connected: bool) {
        let conditions = LinkConditions { delay: ONE_WAY, is_cut: !is_connected, ..LinkConditions::default() };
        for (home, away) in self.pairs() {
            self.cluster.proxy().set_both(home, away, conditions);
        }
    }

    fn pairs(&self) -> impl Iterator<Item = (usize, usize)> {
        self.home.iter().flat_map(|home| self.away.iter().map(|away| (*home, *away)))
    }

    fn run(&self, line: &str) -> CommandResult {
        self.cluster.run(line.split(' '))
    }

    /// Runs the commands of the page's example with this text, and compares what they print.
    fn follow_page(&self, text: &str) {
        for example in examples(PAGE, text) {
            let result = self.run(example.line.strip_prefix("outboard ").expect("the example runs outboard")).ok();
            assert_eq!(without_numbers(result.text()), without_numbers(&example.output.join("\n")), "{}", example.line);
        }
    }

    /// Waits until no standby has heard from a leader for some seconds, and returns the plan.
    fn plan_promotion(&self) -> serde_json::Value {
        let plan = || Some(self.run("standby promote --dry-run -o json")).filter(|plan| plan.code == Some(0));
        wait_for("the standbys to miss the leader", plan).document()
    }

    fn roles(&self) -> Vec<String> {
        let list = self.run("member list -o json").ok().document();
        let role = |member: &serde_json::Value| member["role"].as_str().expect("a role").replace("leader", "voter");
        list["members"].as_array().expect("a list").iter().map(role).collect()
    }

    fn wait_until_refusing(&self, n: usize) {
        wait_for("the old node to refuse", || {
            let address = self.cluster.address(n).to_string();
            let read = self.run(&format!("get k --consistency stale --timeout 1s --endpoint {address}"));
            read.stderr.contains("outboard standby rejoin").then_some(())
        });
    }

    fn outdated_backups(&self) -> Vec<PathBuf> {
        let files = self.cluster.all().into_iter().flat_map(|n| self.cluster.dir(n).read_dir().expect("readable"));
        let paths = files.map(|file| file.expect("readable").path());
        paths.filter(|path| path.extension().is_some_and(|it| it == "backup")).collect()
    }
}

/// Enrols a node that serves Redis clients, without starting it.
fn add_node(cluster: &mut Cluster, flags: &[&str]) -> usize {
    let n = cluster.add_vacant_node();
    cluster.set_redis(n, Some(free_addresses(1)[0]));
    let member = format!("n{n}={}", cluster.address(n));
    cluster.run(["member", "add", &member, "--out", utf8(cluster.dir(n))].iter().chain(flags)).ok();
    n
}

#[test]
fn a_region_is_lost_and_returns_under_a_queue_as_the_page_shows() {
    let mut regions = Regions::start(3, 3);
    let archive = regions.cluster.folder().join("archive");
    for n in regions.away.clone() {
        regions.cluster.terminate(n);
        regions.cluster.set_environment(n, vec![("OUTBOARD_ARCHIVE".into(), utf8(&archive).into())]);
        regions.cluster.start_node(n);
    }
    let user = ["redis", "acl", "setuser", "app", "--add-password", "on", "allkeys", "+@all"];
    regions.cluster.run_with_input(user, b"a-long-password-of-the-app").ok();
    let queue = Queue::start(regions.cluster.redis(1));
    queue.wait_for_more();
    regions.cluster.caught_up();
    regions.run("standby promote --yes").assert_exit(4).assert_stderr(["outboard standby switch"]);

    cut_the_standbys_off(&regions, &queue);
    lose_the_home_region(&mut regions, &queue);
    use_the_promoted_cluster(&mut regions, &archive);
    restart_the_old_region(&mut regions);
    go_back(&regions, queue);

    let audit = regions.run("audit").ok();
    assert!(["standby promote", "standby rejoin", "standby switch"].iter().all(|it| audit.text().contains(it)));
}

/// The voters do not need the standbys, and say what these lack.
fn cut_the_standbys_off(regions: &Regions, queue: &Queue) {
    regions.connect(false);
    assert_eq!(regions.cluster.redis_client(2).call(["SET", "only", "at home"]), Reply::ok());
    queue.wait_for_more();
    let home = regions.cluster.address(1).to_string();
    regions.run("standby promote --yes").assert_exit(4).assert_stderr(["stop the voters first"]);
    wait_for("the lag to grow", || {
        let status = regions.run(&format!("status -o json --endpoint {home}")).document();
        status["standby_lag_ms"].as_u64().filter(|lag_ms| *lag_ms > 1_000)
    });
}

fn lose_the_home_region(regions: &mut Regions, queue: &Queue) {
    regions.home.clone().into_iter().for_each(|n| regions.cluster.kill(n));
    let complete_until_ms = regions.plan_promotion()["complete_until_ms"].as_u64().expect("a time");
    regions.run("standby promote").assert_exit(2).assert_stderr(["may be lost", "--yes"]);
    regions.follow_page("standby promote");
    queue.point_at(regions.cluster.redis(4));
    queue.wait_for_more();
    queue.assert_delivered_until(complete_until_ms);
}

/// The promoted cluster has its users, grows, and keeps its archive.
fn use_the_promoted_cluster(regions: &mut Regions, archive: &Path) {
    let mut redis = regions.cluster.redis_client(5);
    assert_eq!(redis.call(["AUTH", "app", "a-long-password-of-the-app"]), Reply::ok());
    assert_eq!(redis.call(["EXISTS", "only"]), Reply::Integer(0));
    assert_eq!(redis.call(["SET", "only", "away"]), Reply::ok());
    let new = add_node(&mut regions.cluster, &[]);
    regions.cluster.start_node(new);
    wait_for("a fourth voter", || (regions.roles()[new - 1] == "voter").then_some(()));
    regions.run(&format!("member remove n{new}")).ok();
    regions.cluster.wait_for_end(new);
    wait_for("the archive to have the write", || (restored(regions, archive)? == "away").then_some(()));
}

/// The old region serves nobody, also after another restart without a connection.
fn restart_the_old_region(regions: &mut Regions) {
    regions.connect(true);
    for is_connected in [true, false] {
        regions.home.clone().into_iter().for_each(|n| regions.cluster.start_node(n));
        for n in regions.home.clone() {
            regions.wait_until_refusing(n);
            let write = Redis::connect(regions.cluster.redis(n)).and_then(|mut it| it.try_call(["SET", "k", "v"]));
            assert_ne!(write.ok(), Some(Reply::ok()));
        }
        if is_connected {
            regions.home.clone().into_iter().for_each(|n| regions.cluster.kill(n));
        }
        regions.connect(!is_connected);
    }
}

fn go_back(regions: &Regions, queue: Queue) {
    regions.follow_page("standby rejoin");
    regions.cluster.caught_up();
    let [backup] = &regions.outdated_backups()[..] else { panic!("one node saves its data") };
    assert_eq!(restored(regions, backup).as_deref(), Some("at home"));

    let before = queue.next_job();
    regions.follow_page("standby switch");
    queue.wait_for_more();
    queue.point_at(regions.cluster.redis(1));
    queue.wait_for_more();
    queue.finish_with_each_job_once_since(before);
    assert_eq!(regions.roles(), ["voter", "voter", "voter", "standby", "standby", "standby"]);
    regions.cluster.settled();
}

/// Restores a backup or an archive, and returns the value of the key `only`.
fn restored(regions: &Regions, from: &Path) -> Option<String> {
    let folder = outboard_tests::temp_dir();
    let (dir, program) = (folder.path().join("data"), regions.cluster.program());
    let address = free_addresses(1)[0].to_string();
    let restore = program.run(["backup", "restore", utf8(from), "--data-dir", utf8(&dir), "--listen", &address]);
    restore.code.filter(|code| *code == 0)?;

    let _node = program.spawn(["start", "--data-dir", utf8(&dir), "--http", "off"]);
    let read = program.run(["-c", utf8(&dir.join("admin.toml")), "get", "only"]);
    Some(read.text().to_owned())
}

#[test]
fn entries_cross_the_distance_once_and_standbys_serve_reads_without_their_relay() {
    const VALUES: u64 = 200;
    const VALUE_BYTES: u64 = 20_000;
    let mut regions = Regions::start(1, 3);
    let crossed = |regions: &Regions| -> u64 {
        regions.pairs().map(|(home, away)| regions.cluster.proxy().bytes_sent(home, away)).sum()
    };
    let write_and_read = |regions: &Regions, value: &str| {
        let mut redis = regions.cluster.redis_client(1);
        (0..VALUES).for_each(|key| assert_eq!(redis.call(["SET", &key.to_string(), value]), Reply::ok()));

        for n in &regions.away {
            let mut redis = regions.cluster.redis_client(*n);
            assert_eq!(redis.call(["READONLY"]), Reply::ok());
            let last = (VALUES - 1).to_string();
            wait_for("the last write", || (redis.call(["GET", &last]) == Reply::bulk(value)).then_some(()));
        }
    };

    // The leader learns within a second which standbys reach each other.
    let mut letters = 'a'..='z';
    wait_for("one copy of each entry", || {
        let before = crossed(&regions);
        write_and_read(&regions, &letters.next().expect("few attempts").to_string().repeat(VALUE_BYTES as usize));
        (crossed(&regions) - before < VALUES * VALUE_BYTES * 3 / 2).then_some(())
    });

    // One of these is the relay.
    while regions.away.len() > 1 {
        regions.cluster.kill(regions.away.pop().expect("a standby"));
        write_and_read(&regions, &format!("{} standbys", regions.away.len()));
    }
    regions.run("standby switch --timeout 2s").assert_exit(4).assert_stderr(["n3 does not respond"]);
}

#[test]
fn standbys_that_lag_or_are_down_follow_the_one_that_is_promoted() {
    let mut regions = Regions::start(1, 3);
    regions.cluster.kill(3);
    regions.cluster.kill(4);
    regions.run("put k last").ok();
    wait_for("the write to cross", || (regions.cluster.records_of(2).contains_key("k")).then_some(()));
    regions.cluster.kill(1);

    // All standbys have restarted, so none has heard from a leader how far it is.
    regions.cluster.kill(2);
    regions.cluster.start_node(2);
    regions.cluster.start_node(3);
    wait_for("both standbys", || (regions.plan_promotion()["voters"] == serde_json::json!(["n2", "n3"])).then_some(()));
    regions.run("standby promote --yes").ok().assert_stderr(["get no vote: n4"]);
    assert_eq!(regions.run("get k").ok().text(), "last");
    regions.run("put k promoted").ok();

    regions.cluster.start_node(4);
    regions.wait_until_refusing(4);
    regions.run("standby promote --yes").assert_exit(4).assert_stderr(["promoted already"]);
    regions.run("standby rejoin --no-backup").assert_exit(5).assert_stderr(["n1 did not answer"]);
    regions.run("member replace n1 --dry-run").ok();
    regions.run("member remove n1").ok();
    regions.cluster.settled();
    assert_eq!(regions.roles(), ["voter", "voter", "standby"]);
    assert_eq!(regions.cluster.records_of(4)["k"], "promoted");
    assert_eq!(regions.outdated_backups(), [] as [PathBuf; 0]);

    regions.cluster.start_node(1);
    assert_eq!(regions.cluster.wait_for_end(1), Some(6));
}

#[test]
fn a_promotion_announces_all_that_a_stalled_standby_has_missed_and_takes_the_archive() {
    let mut regions = Regions::start(1, 1);
    let archive = regions.cluster.folder().join("archive");
    for n in [1, 2] {
        regions.cluster.terminate(n);
        regions.cluster.set_environment(n, vec![("OUTBOARD_ARCHIVE".into(), utf8(&archive).into())]);
        regions.cluster.start_node(n);
        regions.cluster.wait_for_log(1, "this node writes the archive");
    }
    regions.cluster.caught_up();

    // The news of the leader wait for the standby, and are old when it reads them.
    regions.cluster.freeze(2);
    let queue = Queue::start(regions.cluster.redis(1));
    let home = regions.cluster.address(1).to_string();
    wait_for("the lag to grow", || {
        let status = regions.run(&format!("status -o json --endpoint {home}")).document();
        status["standby_lag_ms"].as_u64().filter(|lag_ms| *lag_ms > 4_000)
    });
    regions.cluster.freeze(1);
    let stalled_ms = queue.first_acknowledged_ms();
    drop(queue);
    regions.cluster.thaw(2);

    let complete_until_ms = regions.plan_promotion()["complete_until_ms"].as_u64().expect("a time");
    assert!(complete_until_ms <= stalled_ms, "the leader has seen no job at the standby");
    regions.run("standby promote --yes").ok();

    regions.cluster.thaw(1);
    regions.wait_until_refusing(1);
    regions.run("put only promoted").ok();
    wait_for("the archive to have the write", || (restored(&regions, &archive)? == "promoted").then_some(()));

    regions.cluster.kill(2);
    regions.run("standby rejoin").assert_exit(5).assert_stderr(["delete the file superseded"]);
}

#[test]
fn standbys_that_are_promoted_without_each_other_become_one_cluster_and_keep_their_writes() {
    let mut regions = Regions::start(1, 2);
    regions.cluster.kill_all();
    for (n, value) in [(2, "first"), (3, "second")] {
        regions.cluster.kill_all();
        regions.cluster.start_node(n);
        regions.plan_promotion();
        regions.run("standby promote --yes").ok();
        regions.run(&format!("put only {value}")).ok();
    }

    regions.cluster.start_all();
    regions.wait_until_refusing(1);
    regions.wait_until_refusing(2);
    assert_eq!(regions.run("standby rejoin").ok().text(), "rejoined n1, n2");
    regions.cluster.settled();
    assert_eq!(regions.cluster.records_of(2)["only"], "second");
    let [_, of_first_promotion] = &regions.outdated_backups()[..] else { panic!("each history has a backup") };
    assert_eq!(restored(&regions, of_first_promotion).as_deref(), Some("first"));
}

#[test]
fn a_standby_that_was_removed_and_promoted_stops_serving_when_it_reaches_its_cluster() {
    let mut regions = Regions::start(1, 1);
    regions.cluster.kill(2);
    regions.run("member remove n2").ok();
    regions.cluster.kill(1);
    regions.cluster.start_node(2);
    let [home, away] = [1, 2].map(|n| regions.cluster.address(n));
    let promote = |flag: &str| regions.run(&format!("standby promote {flag} --endpoint {away}"));
    wait_for("the standby to answer", || promote("--dry-run").code.filter(|code| *code == 0));
    promote("--yes").ok();

    regions.cluster.start_node(1);
    wait_for("the promoted node to step down", || {
        let status = regions.run(&format!("status -o json --endpoint {away}")).document();
        status["leader"].is_null().then_some(())
    });
    regions.run(&format!("put k v --endpoint {home}")).ok();
}

#[test]
fn a_node_that_joined_the_old_region_late_does_not_take_the_place_of_the_new_member_with_its_id() {
    let mut regions = Regions::start(1, 1);
    regions.cluster.kill(2);
    let late = add_node(&mut regions.cluster, &["--learner"]);
    regions.cluster.start_node(late);
    regions.cluster.wait_for_log(late, "this node is now a learner");
    regions.cluster.kill_all();

    regions.cluster.start_node(2);
    regions.plan_promotion();
    regions.run("standby promote --yes").ok();
    let new = add_node(&mut regions.cluster, &["--learner"]);
    regions.cluster.start_all();
    regions.wait_until_refusing(1);
    regions.wait_until_refusing(late);

    let rejoined = regions.run("standby rejoin").ok().assert_stderr(["is not a member of the promoted cluster"]);
    assert_eq!(rejoined.text(), "rejoined n1");
    regions.cluster.kill(late);
    regions.cluster.settled();
    assert_eq!(regions.cluster.status().nodes().last().map(|node| node.name().to_owned()), Some(format!("n{new}")));
}

/// Prints the longest pause of a producer in each of six switches.
#[test]
#[ignore = "a measurement"]
fn measure_the_pause_of_a_switch_manually() {
    let regions = Regions::start(3, 3);
    let queue = Queue::start(regions.cluster.redis(1));
    for _ in 0..6 {
        queue.wait_for_more();
        let before = queue.next_job();
        regions.run("standby switch").ok();
        queue.wait_for_more();
        println!("writes paused for {:?}", queue.longest_pause_since(before));
    }
    queue.finish_with_each_job_once_since(0);
}
