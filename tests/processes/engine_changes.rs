//! Changes of the engine while clients write and read.

use crate::OUTBOARD;
use outboard_client::{Client, ClientError, Reply};
use outboard_tests::{Cluster, Writer, runtime, wait_for};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

#[test]
fn an_upgrade_waits_for_a_node_that_still_applies_its_log_after_a_restart() {
    let mut cluster = Cluster::start(OUTBOARD, 1);
    cluster.run(["engine", "push", "redb"]).ok();
    let writer = Writer::start(&cluster);
    writer.wait_for_more(20_000);
    cluster.kill(1);
    writer.stop();
    cluster.start_node(1);
    // The engine was pushed in the log, so the node does not know it before it has applied that
    // entry.
    cluster.run(["engine", "upgrade", "redb", "--trial", "0s"]).ok();
    let acknowledged = writer.finish();
    assert_eq!(cluster.run(["call", "DBSIZE"]).ok().text(), acknowledged.len().to_string());
}

#[test]
fn a_change_continues_after_a_crash_of_the_leader_in_each_phase() {
    let mut cluster = Cluster::start(OUTBOARD, 3);
    let file = cluster.engine_file("chaos-2", outboard_test_engines::CHAOS_2);
    cluster.run(["bench", "put", "--distribution", "sequential", "--requests", "20000", "--keys", "20000"]).ok();
    let crash = |cluster: &mut Cluster| {
        let leader = cluster.leader();
        cluster.kill(leader);
        cluster.start_node(leader);
    };
    // During the conversion: the same command continues it.
    let mut upgrade = cluster.spawn(["engine", "upgrade", &file, "--trial", "0s"]);
    wait_for("the conversion to begin", || {
        let status = cluster.run(["engine", "status"]);
        (status.text().contains(" %") || !upgrade.is_running()).then_some(())
    });
    crash(&mut cluster);
    drop(upgrade);
    wait_for("the upgrade", || {
        let upgraded = cluster.run(["engine", "upgrade", &file, "--trial", "0s"]);
        (upgraded.code == Some(0) || upgraded.stderr.contains("already running")).then_some(())
    });
    // While the old engine stands by, and after the way back.
    cluster.run(["put", "before the crash", "v"]).ok();
    crash(&mut cluster);
    cluster.run(["put", "after the crash", "v"]).ok();
    cluster.run(["engine", "rollback"]).ok();
    crash(&mut cluster);
    assert_eq!(cluster.run(["call", "MGET", "before the crash", "after the crash"]).ok().text(), "1) v\n2) v");
    assert_eq!(cluster.run(["call", "DBSIZE"]).ok().text(), "20002");
    cluster.settled();
}

#[test]
fn a_change_can_be_aborted_before_the_switch_and_not_after_it() {
    let cluster = Cluster::start(OUTBOARD, 1);
    let clients = Clients::start(&cluster, 4, Duration::from_millis(20));
    cluster.run(["engine", "abort"]).assert_stderr(["no change of the engine is in progress"]);
    let mut upgrade = cluster.spawn(["engine", "upgrade", "kv-basic", "--trial", "10m"]);
    wait_for("the trial", || cluster.run(["engine", "status"]).text().contains("ready;").then_some(()));
    assert_eq!(cluster.run(["engine", "abort"]).ok().text(), "the change was cancelled; the old engine keeps running");
    wait_for("the upgrade to end", || (!upgrade.is_running()).then_some(()));
    cluster.run(["engine", "upgrade", "kv-basic", "--trial", "0s"]).ok();
    cluster.run(["engine", "abort"]).assert_stderr(["has already switched to kv-basic", "outboard engine rollback"]);
    clients.finish();
}

#[test]
fn a_removed_engine_loses_its_compiled_form_and_keeps_its_file_while_the_log_may_need_it() {
    let mut cluster = Cluster::start(OUTBOARD, 1);
    // The node compiles such a file itself.
    let file = cluster.folder().join("basic.wasm").display().to_string();
    cluster.run(["engine", "extract", "kv-basic", &file]).ok();
    let pushed = cluster.run(["engine", "push", &file, "-o", "json"]).ok().document();
    let digest = pushed["engine"]["digest"].as_str().expect("a digest");
    let dir = cluster.dir(1).to_owned();
    let is_compiled = || {
        let mut files = std::fs::read_dir(dir.join("compiled")).expect("a directory").flatten();
        files.any(|file| file.file_name().to_string_lossy().starts_with(digest))
    };
    assert!(is_compiled());
    cluster.run(["engine", "remove", "redb"]).assert_stderr(["the cluster has no engine named redb"]);
    cluster.run(["engine", "remove", "kv-basic"]).ok();
    assert!(!is_compiled());
    cluster.terminate(1);
    cluster.start_node(1);
    cluster.settled();
    assert!(dir.join(format!("engines/{digest}.wasm")).exists());
    cluster.run(["engine", "upgrade", "kv-basic", "--trial", "0s"]).ok();
}

#[test]
#[ignore = "slow"]
fn a_backup_taken_after_a_change_of_the_engine_has_the_converted_tables() {
    let cluster = Cluster::start(OUTBOARD, 1);
    cluster.run(["put", "k", "v"]).ok();
    cluster.run(["engine", "upgrade", "redb", "--timeout", "60s"]).ok();
    let file = cluster.folder().join("redb.obk");
    let saved = cluster.run(["backup", "save", &file.display().to_string(), "-o", "json"]).ok().document();
    assert_eq!(saved["engine"]["name"], "redb");
    let restored = crate::fixtures::restore(&file);
    restored.run(["put", "k2", "v2", "--timeout", "100s"]).ok();
    assert_eq!(restored.run(["get", "k"]).ok().text(), "v");
    // The backup has no trace of the change, so the next one begins as on a new cluster.
    restored.run(["engine", "upgrade", "kv", "--timeout", "60s"]).ok();
    assert_eq!(restored.run(["export", "-"]).ok().documents().len(), 2);
}

/// How `chaos-2` can misbehave, and what the operator reads about it.
const MISBEHAVIOURS: [(&[u8; 6], &str); 5] = [
    (b"panics", "this engine panics in every command"),
    (b"sticks", "ran out of fuel"),
    (b"spins.", "ENGINE ran out of fuel"),
    (b"bloats", "ENGINE ran out of memory"),
    (b"babble", "ENGINE gave a malformed reply"),
];

/// Writes an engine that misbehaves in this way to a file, and returns its path.
pub(crate) fn broken_engine(cluster: &Cluster, misbehaviour: &[u8; 6]) -> String {
    cluster.engine_file(&misbehaviour.escape_ascii().to_string(), &outboard_test_engines::misbehaving(misbehaviour))
}

/// Creates a cluster with Redis listeners whose first engine is this component.
pub(crate) fn cluster_with(nodes: usize, engine: &[u8]) -> Cluster {
    let cluster = Cluster::create(OUTBOARD, nodes).with_redis();
    let file = cluster.engine_file("first", engine);
    cluster.with_engine(&file)
}

/// Requests an upgrade without the checks of the command line, and returns the cluster's refusal.
#[track_caller]
pub(crate) fn refusal_of_upgrade(cluster: &Cluster, digest: &str) -> String {
    let upgraded = runtime().block_on(async {
        let client = Client::new(&cluster.client_context(), cluster.client_options());
        client.expect("a valid context").upgrade(digest, None, |_| {}).await
    });
    let Err(ClientError::Refused(why)) = upgraded else { panic!("{upgraded:?}") };
    why
}

#[test]
fn clients_notice_no_misbehaviour_of_a_new_engine_and_operators_read_about_it() {
    let cluster = Cluster::start(OUTBOARD, 3);
    let clients = Clients::start(&cluster, 4, Duration::from_millis(20));
    let shown_one_of = |what: &str, reasons: &[&str]| {
        let mut last = String::new();
        wait_for("the reason in the status", || {
            let status = cluster.run(["engine", "status"]).ok();
            if last != status.text() {
                last = status.text().to_owned();
                println!("waiting for {what:?} and one of {reasons:?} in: {last}");
            }
            (last.contains(what) && reasons.iter().any(|reason| last.contains(reason))).then_some(())
        });
    };
    let shown = |what: &str, reason: &str| shown_one_of(what, &[reason]);
    for (misbehaviour, reason) in MISBEHAVIOURS {
        let engine = broken_engine(&cluster, misbehaviour);
        // On a busy machine, a trial can end before it has run a command. The switch fails then.
        let refused = wait_for("a trial with commands", || {
            let result = cluster.run(["engine", "upgrade", &engine]);
            let is_tried = !result.stderr.contains("ran no command");
            if !is_tried {
                cluster.run(["engine", "rollback"]);
            }
            is_tried.then_some(result)
        });
        refused.assert_exit(7).assert_stderr(["the trial of the new engine failed", reason]);
        shown("the trial of the new engine failed", reason);
        // Without a trial, the cluster returns to the old engine when the new one fails.
        cluster.run(["engine", "upgrade", &engine, "--trial", "0s"]);
        match misbehaviour {
            b"sticks" => shown("cannot open", reason),
            b"spins." => shown("GET failed: ", "it took more than 500ms"),
            // On a busy machine, a read can run out of time before the engine fails in its own way.
            _ => shown_one_of(" failed: ", &[reason, "it took more than 500ms"]),
        }
    }
    // An engine that fails for one key passes the trial.
    cluster.run(["engine", "upgrade", &broken_engine(&cluster, b"none.."), "--trial", "1s"]).ok();
    cluster.run(["put", "trap", "v"]).ok();
    shown("SET failed", "this engine fails for such keys");
    for command in [&["status"][..], &["status", "-o", "json"], &["engine", "status", "-o", "json"]] {
        assert!(cluster.run(command).ok().text().contains("this engine fails for such keys"), "{command:?}");
    }
    assert_eq!(cluster.run(["get", "trap"]).ok().text(), "v");
    clients.finish();
    cluster.settled();
}

/// Clients that run in a thread of their own.
struct Clients {
    is_stopped: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Clients {
    fn start(cluster: &Cluster, count: usize, pause: Duration) -> Clients {
        let is_stopped = Arc::new(AtomicBool::new(false));
        let context = cluster.client_context();
        let options = cluster.client_options();
        let until = is_stopped.clone();
        let thread = std::thread::spawn(move || {
            runtime().block_on(async {
                let client = Client::new(&context, options).expect("the context is valid");
                load(client, count, pause, until).await;
            })
        });
        Clients { is_stopped, thread: Some(thread) }
    }

    /// Stops the clients. Panics if one of their requests has failed.
    fn finish(mut self) {
        self.is_stopped.store(true, Ordering::Relaxed);
        self.thread.take().expect("the thread is joined only once").join().expect("no client has panicked")
    }
}

impl Drop for Clients {
    fn drop(&mut self) {
        self.is_stopped.store(true, Ordering::Relaxed);
    }
}

/// Number of clients in the measurements below.
const CLIENTS: usize = 64;

#[test]
#[ignore = "a measurement: how long a broken engine runs under load if there is no trial"]
fn fallback_under_load_manually() {
    let cluster = Cluster::start(OUTBOARD, 3);
    let clients = Clients::start(&cluster, CLIENTS, Duration::ZERO);
    for (misbehaviour, _) in MISBEHAVIOURS {
        cluster.run(["engine", "upgrade", &broken_engine(&cluster, misbehaviour), "--trial", "0s"]);
        let change = wait_for("the end of the change", || {
            let status = cluster.run(["engine", "status", "-o", "json"]).ok().document();
            Some(status["change"].clone()).filter(|change| change["ended"].is_object())
        });
        let reason = &change["ended"]["reason"];
        match change["switched"]["time_ms"].as_u64().zip(change["ended"]["at"]["time_ms"].as_u64()) {
            Some((switched_ms, ended_ms)) => println!("back {} ms after the switch: {reason}", ended_ms - switched_ms),
            None => println!("no switch: {reason}"),
        }
    }
    clients.finish();
}

/// Measures changes of the engine under load. `CHANGES` and `CHANGES_RECORDS` set the numbers of
/// changes and records, and `CHANGES_ENGINE` selects one of the engines that alternate with `kv`.
///
/// ```text
/// cargo test --release -p outboard --test processes -- --ignored --nocapture changes_under_load
/// ```
#[test]
#[ignore = "a measurement that takes minutes"]
fn changes_under_load_manually() {
    let setting = |name, default| std::env::var(name).map_or(default, |text| text.parse().expect("a number"));
    let records: usize = setting("CHANGES_RECORDS", 1_000_000);
    let runs = [(["kv", "redb"], 2, records / 10), (["kv", "kv-basic"], 50, records), (["kv", "chaos-2"], 20, records)];
    for (engines, changes, records) in runs {
        if std::env::var("CHANGES_ENGINE").is_ok_and(|name| name != engines[1]) {
            continue;
        }
        let cluster = Cluster::start(OUTBOARD, 3);
        let file = cluster.engine_file("chaos-2", outboard_test_engines::CHAOS_2);
        let digests = engines.map(|name| {
            let target = if name == "chaos-2" { &file } else { name };
            let pushed = cluster.run(["engine", "push", target, "-o", "json"]).ok().document();
            pushed["engine"]["digest"].as_str().expect("a digest").to_owned()
        });
        let fill = "bench put --distribution sequential --clients 512 --value-size 64";
        let fill = format!("{fill} --keys {records} --requests {records}");
        cluster.spawn(fill.split(' ')).finish_within(Duration::from_secs(3_600)).ok();
        let started = Instant::now();
        let term = cluster.status().term();
        runtime().block_on(async {
            let client =
                Client::new(&cluster.client_context(), cluster.client_options()).expect("the context is valid");
            let is_stopped = Arc::new(AtomicBool::new(false));
            let clients = tokio::spawn(load(client.clone(), CLIENTS, Duration::ZERO, is_stopped.clone()));
            let mut results = Vec::new();
            for number in 1..=setting("CHANGES", changes) {
                tokio::time::sleep(Duration::from_millis(2_600)).await;
                let began = Instant::now();
                let upgraded = client.upgrade(&digests[number % 2], None, |_| {}).await.expect("the upgrade succeeds");
                results.push((Instant::now(), began.elapsed(), upgraded.pause_us));
            }
            tokio::time::sleep(Duration::from_millis(1_500)).await;
            is_stopped.store(true, Ordering::Relaxed);
            let latencies = clients.await.expect("no client has panicked");
            report(&engines, &results, &latencies);
        });
        println!("  {} elections in {:.0?}", cluster.settled().term() - term, started.elapsed());
    }
}

/// Runs clients that write a number to a key of their own, read it and delete it. The replies show
/// if a write is lost or a deletion runs twice. Returns the end and the latency of every request,
/// in order, when the clients have stopped.
async fn load(client: Client, count: usize, pause: Duration, is_stopped: Arc<AtomicBool>) -> Vec<(Instant, Duration)> {
    let task = |number| tokio::spawn(write_and_read(client.clone(), number, pause, is_stopped.clone()));
    let tasks: Vec<_> = (0..count).map(task).collect();
    let mut latencies = Vec::new();
    for task in tasks {
        latencies.extend(task.await.expect("no request fails or returns an old value"));
    }
    latencies.sort();
    latencies
}

async fn write_and_read(
    client: Client,
    number: usize,
    pause: Duration,
    is_stopped: Arc<AtomicBool>,
) -> Vec<(Instant, Duration)> {
    let key = format!("client {number}");
    let mut latencies = Vec::new();
    for value in 0_u64.. {
        if is_stopped.load(Ordering::Relaxed) {
            break;
        }
        let value = value.to_string();
        for command in [vec!["SET", &key, &value], vec!["GET", &key], vec!["DEL", &key]] {
            let began = Instant::now();
            let reply: Result<Reply, ClientError> = client.command(&command).await;
            let reply = reply.unwrap_or_else(|error| panic!("{command:?} failed: {error}"));
            latencies.push((Instant::now(), began.elapsed()));
            if command[0] == "GET" {
                assert_eq!(reply, Reply::Bytes(value.clone().into()), "{key}");
            } else if command[0] == "DEL" {
                assert_eq!(reply, Reply::Integer(1), "{key}");
            }
        }
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }
    }
    latencies
}

#[allow(clippy::print_stdout, reason = "the measurement shows its result")]
fn report(engines: &[&str; 2], changes: &[(Instant, Duration, u64)], latencies: &[(Instant, Duration)]) {
    let second = Duration::from_secs(1);
    let count_until = |at: Instant| latencies.partition_point(|(end, _)| *end < at);
    // The p99 of all requests that end in the seconds around these moments, in milliseconds.
    let p99 = |moments: &[Instant]| {
        let around = |at: &Instant| &latencies[count_until(*at - second / 2)..count_until(*at + second / 2)];
        let mut within: Vec<Duration> = moments.iter().flat_map(around).map(|(_, latency)| *latency).collect();
        within.sort();
        within.get(within.len() * 99 / 100).copied().unwrap_or_default().as_secs_f64() * 1_000.0
    };
    let rise = |at: Instant| p99(&[at]) - p99(&[at - second]);
    let show = |what: &str, value: &dyn Fn(Instant, Duration, u64) -> f64| {
        let mut values: Vec<f64> = changes.iter().map(|(at, took, pause_us)| value(*at, *took, *pause_us)).collect();
        values.sort_by(f64::total_cmp);
        let [median, p90, highest] = [50, 90, 100].map(|percent| values[(values.len() - 1) * percent / 100]);
        println!("  {what}: median {median:.3}, p90 {p90:.3}, highest {highest:.3}");
    };
    println!("{}: {} changes, {} requests, none failed", engines.join(" <-> "), changes.len(), latencies.len());
    show("time of a change, in s", &|_, took, _| took.as_secs_f64());
    show("pause, in ms", &|_, _, pause_us| pause_us as f64 / 1_000.0);
    println!("  all pauses, in µs: {:?}", changes.iter().map(|(.., pause_us)| pause_us).collect::<Vec<_>>());
    show("p99 around the switch minus p99 in the second before, in ms", &|at, _, _| rise(at));
    show("the same one second earlier, without a switch", &|at, _, _| rise(at - second));
    let switches: Vec<Instant> = changes.iter().map(|(at, ..)| *at).collect();
    let before: Vec<Instant> = switches.iter().map(|at| *at - second).collect();
    let high = |moments: &[Instant]| moments.iter().filter(|at| rise(**at) > 2.0).count();
    println!("  rises of more than 2 ms: {} at a switch, {} without one", high(&switches), high(&before));
    println!("  p99 around all switches {:.2} ms, in the seconds before {:.2} ms", p99(&switches), p99(&before));
}
