//! The cost of large collections and of waiting clients, with the engine `redis`.

use super::{Load, SETS, await_idle, median, program, read_files, setting};
use outboard_sim::random::Random;
use outboard_tests::{Cluster, Reply, ThreadTimes, command, resident_kib, wait_for};
use std::time::{Duration, Instant};

/// Makes a command from a number below the size of the collection.
type Line = fn(u64, &mut Random) -> String;

/// Elements that one command adds while a collection is filled.
const FILL: u64 = 200;

/// The scores are multiples of this number at first, so that changed ones can fall in between.
const SCORE_STEP: u64 = 10;

const FILLING: [Line; 3] = [
    |batch, _| fill("RPUSH list", batch, |n| format!("element:{n:012}")),
    |batch, _| fill("HSET hash", batch, |n| format!("field:{n:012} {n:016x}")),
    |batch, _| fill("ZADD sorted", batch, |n| format!("{} member:{n:012}", n * SCORE_STEP)),
];

fn fill(start: &str, batch: u64, element: fn(u64) -> String) -> String {
    (batch * FILL..(batch + 1) * FILL).fold(start.to_owned(), |line, n| line + " " + &element(n))
}

/// Each pop follows its push, so the sizes stay the same.
const OPERATIONS: [(&str, Line); 9] = [
    ("RPUSH", |n, _| format!("RPUSH list element:{n:012}")),
    ("LPOP", |_, _| "LPOP list".into()),
    ("LINDEX", |n, _| format!("LINDEX list {n}")),
    ("LSET", |n, random| format!("LSET list {n} {:020}", random.number())),
    ("HGET", |n, _| format!("HGET hash field:{n:012}")),
    ("HSET", |n, random| format!("HSET hash field:{n:012} {:016x}", random.number())),
    ("ZSCORE", |n, _| format!("ZSCORE sorted member:{n:012}")),
    ("ZRANK", |n, _| format!("ZRANK sorted member:{n:012}")),
    ("ZADD", |n, random| format!("ZADD sorted {} member:{n:012}", random.below((n + 1) * SCORE_STEP * 2))),
];

fn cluster(nodes: usize) -> Cluster {
    let cluster = Cluster::create(&program(), nodes).with_engine("redis").with_redis();
    cluster.with_arguments(["--memory", "512MiB"]).started()
}

fn filled(elements: u64) -> Cluster {
    let cluster = cluster(1);
    for line in FILLING {
        Load { clients: 2, pipeline: 4, from_key: Some(0), line: Some(line), ..SETS }.run(&cluster, 1, elements / FILL);
    }
    cluster
}

/// The two nodes are measured in turn. A cost includes the flushes and merges that follow.
#[test]
#[ignore = "a measurement: the cost of commands on collections with SCALE_ELEMENTS elements"]
fn scale_manually() {
    const FEW: u64 = 100_000;
    const ROUNDS: usize = 5;
    const REQUESTS: u64 = 20_000;
    let many = setting("SCALE_ELEMENTS", 10_000_000);
    let began = Instant::now();
    let nodes = [FEW, many].map(|elements| (filled(elements), elements));
    println!("filled in {:.0?}", began.elapsed());
    let mut costs = OPERATIONS.map(|_| [Vec::new(), Vec::new()]);
    for _ in 0..ROUNDS {
        for ((_, line), costs) in OPERATIONS.into_iter().zip(&mut costs) {
            for ((cluster, keys), costs) in nodes.iter().zip(costs) {
                read_files(&cluster.dir(1).join("tables"));
                await_idle(cluster);
                let before = ThreadTimes::of(cluster.pid(1));
                Load { clients: 50, pipeline: 1, keys: *keys, line: Some(line), ..SETS }.run(cluster, 1, REQUESTS);
                await_idle(cluster);
                costs.push(ThreadTimes::of(cluster.pid(1)).per_operation(&before, REQUESTS).total());
            }
        }
    }
    for ((name, _), costs) in OPERATIONS.into_iter().zip(costs) {
        let means = costs.clone().map(|costs| costs.iter().sum::<f64>() / ROUNDS as f64);
        let [small, large] = costs.map(median);
        let (ratio, of_means) = (large / small, means[1] / means[0]);
        println!(
            "{name:<6} {small:.1} µs with {FEW}, {large:.1} µs with {many}: {ratio:.2} times (means {of_means:.2})"
        );
    }
    let large = &nodes[1].0;
    println!("at most {} MiB resident", resident_kib(large.pid(1), "VmHWM") >> 10);
    let mut client = large.redis_client(1);
    let began = Instant::now();
    assert_eq!(client.call(["DEL", "list", "hash", "sorted"]), Reply::Integer(3));
    println!("DEL of all three replies after {:.1?}", began.elapsed());
}

#[test]
#[ignore = "a measurement: the processor time of three nodes while 10,000 clients wait at a follower"]
fn waiters_manually() {
    const WAITERS: usize = 10_000;
    const INTERVAL: Duration = Duration::from_secs(3);
    let clusters = [cluster(3), cluster(3)];
    let follower = clusters[1].leader() % 3 + 1;
    let mut observer = clusters[1].redis_client(follower);
    let wait = |n: usize| {
        let mut client = clusters[1].redis_client(follower);
        client.send(&command(["BLPOP", &format!("queue:{}", n % 1_000), "0"])).expect("the node is running");
        client
    };
    let _clients: Vec<_> = (0..WAITERS).map(wait).collect();
    wait_for("all clients to wait", || {
        let Reply::Bulk(info) = observer.call(["INFO", "clients"]) else { return None };
        String::from_utf8_lossy(&info).contains(&format!("blocked_clients:{WAITERS}\r")).then_some(())
    });
    let used_us =
        |cluster: &Cluster| cluster.all().iter().map(|n| ThreadTimes::of(cluster.pid(*n)).total()).sum::<f64>();
    let mut shares = [Vec::new(), Vec::new()];
    for _ in 0..5 {
        let before = clusters.each_ref().map(used_us);
        std::thread::sleep(INTERVAL);
        for ((cluster, before), shares) in clusters.iter().zip(before).zip(&mut shares) {
            shares.push(100.0 * (used_us(cluster) - before) / INTERVAL.as_micros() as f64);
        }
    }
    let [idle, waiting] = shares.map(median);
    let resident = resident_kib(clusters[1].pid(follower), "VmRSS") >> 10;
    println!("{waiting:.2} % of a core with {WAITERS} waiters, {idle:.2} % without; the follower has {resident} MiB");
}

/// The workers wait, and one client pushes the next element when a worker has got the last one.
#[test]
#[ignore = "a measurement: the time from a push until a waiting worker has the element"]
fn handover_manually() {
    const WORKERS: usize = 10;
    const ELEMENTS: usize = 2_000;
    let cluster = cluster(3);
    let leader = cluster.leader();
    let (taken, arrivals) = std::sync::mpsc::channel();
    for _ in 0..WORKERS {
        let (mut worker, taken) = (cluster.redis_client(leader), taken.clone());
        // It ends with its connection.
        std::thread::spawn(move || {
            while worker.send(&command(["BLPOP", "jobs", "0"])).is_ok() && worker.reply().is_ok() {
                // An error means that the measurement is over.
                taken.send(Instant::now()).ok();
            }
        });
    }
    let mut producer = cluster.redis_client(leader);
    let mut push = |key, wait: &dyn Fn() -> Instant| {
        let began = Instant::now();
        assert!(!producer.call(["RPUSH", key, "job"]).is_error());
        wait().duration_since(began).as_secs_f64() * 1e6
    };
    let round = |_| [push("unwatched", &Instant::now), push("jobs", &|| arrivals.recv().expect("a worker takes it"))];
    let times: Vec<[f64; 2]> = (0..ELEMENTS).map(round).collect();
    let [alone, handed] = [0, 1].map(|kind| median(times.iter().map(|round| round[kind]).collect()));
    println!("a worker has the element after {handed:.0} µs, {:.1} times the {alone:.0} µs of a push", handed / alone);
}
