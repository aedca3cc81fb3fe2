//! Replaces the program and the engine `redis` of a release while a queue is in use:
//!
//! ```text
//! RELEASED_PROGRAM=/path/to/outboard cargo test -p outboard --test processes -- --ignored --nocapture redis::rolling
//! ```

use crate::OUTBOARD;
use outboard_tests::{Cluster, Program, Redis, Reply, wait_for};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::JoinHandle;

/// Number of pops that must be acknowledged after each step.
const POPS_PER_STEP: usize = 300;
const LARGE_BYTES: usize = 16 << 20;
/// Returns 1, but 0 with the compiler of `redis` before 0.3.0.
const MISTRANSLATED: &str = "local function f(a) a = nil return a and 0 or 1 end return f(1)";

/// What the clients share.
#[derive(Default)]
struct Progress {
    is_stopped: AtomicBool,
    /// Number of pushes that were sent. None is repeated, because its outcome may be unknown.
    sent: AtomicUsize,
    popped: AtomicUsize,
}

/// Sends one command, and returns the job for which it was acknowledged.
type Step = fn(&mut Redis, &Progress) -> std::io::Result<Option<Vec<u8>>>;

fn job(number: usize) -> Vec<u8> {
    format!("{number:09} ").repeat(30).into_bytes()
}

fn push(client: &mut Redis, progress: &Progress) -> std::io::Result<Option<Vec<u8>>> {
    let job = job(progress.sent.fetch_add(1, Ordering::Relaxed));
    let script = b"return redis.call('lpush', KEYS[1], ARGV[1])";
    let reply = client.try_call([&b"EVAL"[..], script, b"1", b"jobs", &job])?;
    Ok((!reply.is_error()).then_some(job))
}

/// Moves a job to the list `taken`, where it also is if the reply is lost with the client's node.
fn pop(client: &mut Redis, progress: &Progress) -> std::io::Result<Option<Vec<u8>>> {
    let Reply::Bulk(job) = client.try_call(["BLMOVE", "jobs", "taken", "RIGHT", "LEFT", "0.2"])? else {
        return Ok(None);
    };
    progress.popped.fetch_add(1, Ordering::Relaxed);
    Ok(Some(job))
}

/// Starts one client at each node, which goes to the next node when it loses its connection. Each
/// returns its acknowledged jobs.
fn start_clients(cluster: &Cluster, progress: &Arc<Progress>, step: Step) -> Vec<JoinHandle<Vec<Vec<u8>>>> {
    let addresses: Vec<SocketAddr> = cluster.all().into_iter().map(|n| cluster.redis(n)).collect();
    let start = |first: usize| {
        let (mut addresses, progress) = (addresses.clone().into_iter().cycle().skip(first), progress.clone());
        std::thread::spawn(move || {
            let mut connect = || wait_for("a node", || Redis::connect(addresses.next()?).ok());
            let (mut client, mut jobs) = (connect(), Vec::new());
            while !progress.is_stopped.load(Ordering::Relaxed) {
                match step(&mut client, &progress) {
                    Ok(job) => jobs.extend(job),
                    Err(_) => client = connect(),
                }
            }
            jobs
        })
    };
    (0..addresses.len()).map(start).collect()
}

fn elements(client: &mut Redis, key: &str) -> Vec<Vec<u8>> {
    let mut elements = Vec::new();
    loop {
        let (first, last) = (elements.len().to_string(), (elements.len() + 999).to_string());
        let Reply::Array(page) = client.call(["LRANGE", key, &first, &last]) else { panic!("{key} is a list") };
        if page.is_empty() {
            return elements;
        }
        elements.extend(page.into_iter().map(|element| {
            let Reply::Bulk(bytes) = element else { panic!("{element:?}") };
            bytes
        }));
    }
}

#[test]
#[ignore = "needs the program of an earlier release"]
fn a_queue_loses_nothing_in_an_upgrade_and_then_takes_elements_of_16_mib_manually() {
    let released = std::env::var("RELEASED_PROGRAM").expect("RELEASED_PROGRAM is the path of a released program");
    let cluster = Cluster::create(&released, 3).with_redis().with_engine("redis");
    let mut cluster = cluster.with_arguments(["--memory", "1GiB"]).started();
    let (program, context) = (Program::new(OUTBOARD, cluster.folder()), cluster.context().display().to_string());
    let run = |line: &[&str]| program.run([&["-c", &context], line].concat());
    let progress = Arc::new(Progress::default());
    let [producers, consumers] = [push, pop].map(|step| start_clients(&cluster, &progress, step));
    let serve_for_a_while = || {
        wait_for("a healthy cluster", || (run(&["status"]).code == Some(0)).then_some(()));
        let goal = progress.popped.load(Ordering::Relaxed) + POPS_PER_STEP;
        wait_for("more pops", || (progress.popped.load(Ordering::Relaxed) >= goal).then_some(()));
    };

    serve_for_a_while();
    let Reply::Bulk(sha) = cluster.redis_client(1).call(["SCRIPT", "LOAD", MISTRANSLATED]) else { panic!("no SHA") };
    // The manual upgrades the leader last.
    let (mut nodes, leader) = (cluster.all(), cluster.leader());
    nodes.sort_by_key(|n| *n == leader);
    for n in nodes {
        assert_eq!(cluster.terminate(n), Some(0));
        cluster.set_program(n, OUTBOARD);
        cluster.start_node(n);
        serve_for_a_while();
    }
    let level = || cluster.status().0["format_level"].as_u64();
    wait_for("the new format level", || (level() == Some(outboard_wire::FORMAT_LEVEL.into())).then_some(()));
    run(&["engine", "upgrade", "redis", "--timeout", "110s"]).ok();
    serve_for_a_while();
    assert_eq!(cluster.redis_client(2).call([&b"EVALSHA"[..], &sha, b"0"]), Reply::Integer(1));
    run(&["engine", "rollback"]).ok();
    serve_for_a_while();
    run(&["engine", "upgrade", "redis", "--timeout", "110s"]).ok();

    let large: Vec<u8> = (0..LARGE_BYTES).map(|index| (index % 251) as u8).collect();
    assert_eq!(cluster.redis_client(1).call([&b"LPUSH"[..], b"large", &large]), Reply::Integer(1));
    serve_for_a_while();
    assert!(cluster.redis_client(2).call(["RPOP", "large"]) == Reply::Bulk(large), "the large element differs");

    progress.is_stopped.store(true, Ordering::Relaxed);
    let [pushed, popped] = [producers, consumers]
        .map(|clients| clients.into_iter().flat_map(|client| client.join().expect("it ends")).collect::<Vec<_>>());
    let mut client = cluster.redis_client(3);
    let [waiting, taken] = ["jobs", "taken"].map(|key| elements(&mut client, key));
    let stored: BTreeSet<&Vec<u8>> = waiting.iter().chain(&taken).collect();
    assert_eq!(stored.len(), waiting.len() + taken.len(), "a job is stored twice");
    assert_eq!(pushed.iter().filter(|job| !stored.contains(job)).count(), 0, "acknowledged pushes are lost");
    let sent: BTreeSet<Vec<u8>> = (0..progress.sent.load(Ordering::Relaxed)).map(job).collect();
    assert!(stored.iter().all(|job| sent.contains(*job)), "a job is damaged");
    let mut taken: BTreeSet<&Vec<u8>> = taken.iter().collect();
    assert!(popped.iter().all(|job| taken.remove(job)), "an acknowledged pop is lost or repeated");
    cluster.settled();
    run(&["status"]).ok();
    println!("{} pushes and {} pops were acknowledged, and none is lost", pushed.len(), popped.len());
}
