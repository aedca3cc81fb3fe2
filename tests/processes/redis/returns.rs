//! What a pop has taken goes back if its reply may not have reached the client.

#![allow(clippy::print_stdout, reason = "a test prints the number of repeats")]

use super::engine::run;
use super::recipes::wait_until_ready;
use crate::OUTBOARD;
use crate::disks::noise;
use crate::fixtures::restore;
use crate::monitoring::{get, with_pages};
use outboard_client::Client;
use outboard_tests::{Cluster, LinkConditions, Redis, Reply, command, runtime, utf8, wait_for};
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::Duration;

/// Returns run after twice this time.
const ELECTION_TIMEOUT: [&str; 2] = ["--election-timeout", "3s"];
/// Longer than a leader waits for a claim.
const BEYOND_DELAY: Duration = Duration::from_secs(8);

fn create(nodes: usize) -> Cluster {
    with_queues(Cluster::create(OUTBOARD, nodes))
}

fn with_queues(cluster: Cluster) -> Cluster {
    cluster.with_redis().with_engine("redis").with_arguments(ELECTION_TIMEOUT)
}

/// An element that does not fit into the buffer of a client that does not read.
fn long_job() -> Vec<u8> {
    noise(1, 1 << 20)
}

/// Stores the long job with `put`, and returns a client of the node `n` that has sent `take` and reads nothing.
fn take_unread(cluster: &Cluster, n: usize, put: &str, take: &[&str]) -> Redis {
    let (mut producer, mut worker) = (cluster.redis_client(n), cluster.redis_client(n));
    let (job, exists) = (long_job(), format!("EXISTS {}", put.split(' ').nth(1).expect("a key")));
    assert_eq!(producer.call(put.split(' ').map(str::as_bytes).chain([&job[..]])), Reply::Integer(1));
    worker.send(&Vec::from_iter(take.iter().flat_map(|line| command(line.split(' '))))).expect("the node reads");
    wait_for("the pop", || (run(&mut producer, &exists) == Reply::Integer(0)).then_some(()));
    worker
}

fn wait_for_no_open_return(cluster: &Cluster) -> serde_json::Value {
    wait_for("the end of all returns", || {
        Some(cluster.run(["queues", "show", "-o", "json"]).ok().document()).filter(|it| it["open_returns"] == 0)
    })
}

/// Lets a follower fail while it holds the replies to all kinds of pops.
fn assert_returns_after(cluster: Cluster, fail: impl FnOnce(&mut Cluster, usize)) {
    let mut cluster = cluster.started();
    let leader = cluster.leader();
    let follower = leader % 3 + 1;
    let cases: [(&str, &[&str], &str); 4] = [
        ("RPUSH list", &["BRPOP list 0"], "LRANGE list 0 -1"),
        ("ZADD zset 7", &["ZPOPMIN zset"], "ZRANGE zset 7 7 BYSCORE"),
        ("SADD set", &["MULTI", "SPOP set", "EXEC"], "SMEMBERS set"),
        ("RPUSH scripted", &["EVAL return{redis.call('LPOP',KEYS[1])} 1 scripted"], "LRANGE scripted 0 -1"),
    ];
    let _workers = cases.map(|(put, take, _)| take_unread(&cluster, follower, put, take));
    let mut client = cluster.redis_client(leader);
    fail(&mut cluster, follower);
    let expected = Reply::Array(vec![Reply::bulk(long_job())]);
    for (.., read) in cases {
        wait_for(read, || (run(&mut client, read) == expected).then_some(()));
    }
}

#[test]
fn what_a_killed_node_has_not_delivered_goes_back_without_its_disk() {
    assert_returns_after(create(3), Cluster::kill);
}

#[test]
fn what_a_hanging_node_has_not_delivered_goes_back() {
    assert_returns_after(create(3), |cluster, n| cluster.freeze(n));
}

#[test]
fn what_an_isolated_node_has_not_delivered_goes_back() {
    assert_returns_after(with_queues(Cluster::create_behind_proxy(OUTBOARD, 3)), |cluster, n| {
        for other in cluster.all() {
            cluster.proxy().set_both(n, other, LinkConditions { is_cut: true, ..LinkConditions::default() });
        }
    });
}

#[test]
fn a_slow_client_keeps_its_job_and_that_of_a_departed_one_goes_back_unless_its_key_is_exempt() {
    let (cluster, pages) = with_pages(create(2));
    let follower = 3 - cluster.leader();
    cluster.run(["queues", "exempt", "coupons:*"]).ok();
    let mut slow = take_unread(&cluster, follower, "RPUSH slow", &["LPOP slow"]);
    drop(take_unread(&cluster, follower, "RPUSH jobs", &["LPOP jobs"]));
    drop(take_unread(&cluster, follower, "RPUSH coupons:1", &["LPOP coupons:1"]));
    let mut client = cluster.redis_client(follower);
    drop(take_unread(&cluster, follower, "RPUSH purged", &["LPOP purged"]));
    run(&mut client, "DEL purged");

    std::thread::sleep(BEYOND_DELAY);
    assert!(slow.reply().expect("the connection is open") == Reply::bulk(long_job()));
    let report = wait_for_no_open_return(&cluster);
    assert_eq!(report["returns"], serde_json::json!({ "returned": 1, "exempt": 1, "failed": 0 }));
    assert_eq!(run(&mut client, "KEYS *"), Reply::Array(vec![Reply::bulk("jobs")]));
    cluster.wait_for_log(follower, "put back what was taken");
    let (_, metrics) = wait_for("the metrics", || get(pages[follower - 1], "/metrics"));
    assert!(metrics.contains("outboard_returns_total{outcome=\"returned\"} 1\n"), "{metrics}");
}

#[test]
fn a_native_client_keeps_what_it_has_printed_and_a_killed_one_gives_it_back() {
    let cluster = create(1).started();
    let mut client = cluster.redis_client(1);
    run(&mut client, "RPUSH printed a b");
    assert!(cluster.run(["call", "LPOP", "printed"]).ok().text().contains('a'));
    assert!(cluster.run(["call", "BLPOP", "printed", "0"]).ok().text().contains('b'));

    let waiting = cluster.spawn(["call", "BLPOP", "jobs", "0"]);
    // On a busy machine, the command may not have blocked by then. The job stays in that case too.
    std::thread::sleep(Duration::from_secs(1));
    waiting.signal("KILL");
    waiting.finish();
    run(&mut client, "RPUSH jobs c");
    wait_for_no_open_return(&cluster);
    assert_eq!(run(&mut client, "KEYS *"), Reply::Array(vec![Reply::bulk("jobs")]));
}

#[test]
fn calls_that_are_dropped_at_any_moment_lose_no_job_and_repeat_none() {
    const JOBS: usize = 300;
    let cluster = create(1).started();
    let push = ["RPUSH", "jobs"].map(String::from).into_iter().chain((0..JOBS).map(|job| job.to_string()));
    cluster.redis_client(1).call(push);
    let runtime = runtime();
    let (client, mut jobs) = runtime.block_on(async {
        let client = Client::connect_with(&cluster.client_context(), cluster.client_options()).await.expect("a client");
        let mut jobs = Vec::new();
        for round in 0..JOBS {
            // The call is dropped when it is woken for one of the first times, or else it ends.
            let (mut call, mut polls) = (pin!(client.command(["LPOP", "jobs"]).send_raw()), 0..1 + round % 5);
            let reply = poll_fn(|cx| polls.next().map_or(Poll::Ready(None), |_| call.as_mut().poll(cx).map(Some)));
            jobs.extend(reply.await.map(|reply| reply.expect("the node is healthy")));
        }
        (client, jobs)
    });
    assert!((1..JOBS).contains(&jobs.len()), "{} calls have ended", jobs.len());
    let pop = || runtime.block_on(client.command(["LPOP", "jobs"]).send_raw()).expect("the node is healthy");
    wait_for("all jobs", || {
        jobs.extend(std::iter::repeat_with(pop).take_while(|reply| reply.starts_with(b"$")));
        (jobs.len() >= JOBS).then_some(())
    });
    wait_for_no_open_return(&cluster);
    assert_eq!((BTreeSet::from_iter(&jobs).len(), &pop()[..]), (JOBS, &b"_\r\n"[..]));
}

/// Stops all nodes, the leader a moment after the others, while workers take jobs as fast as they can.
fn assert_no_repeat_after_a_planned_stop(nodes: usize, work: impl Fn(&Cluster) -> Box<dyn FnOnce() -> usize + Send>) {
    const JOBS: i64 = 200_000;
    let mut cluster = create(nodes).started();
    let mut client = cluster.redis_client(nodes);
    client.call(["RPUSH", "jobs"].into_iter().chain(std::iter::repeat_n("job", JOBS as usize)));
    let workers = [(); 4].map(|()| std::thread::spawn(work(&cluster)));
    wait_for("busy workers", || matches!(run(&mut client, "LLEN jobs"), Reply::Integer(..199_900)).then_some(()));
    let leader = cluster.leader();
    cluster.all().into_iter().filter(|n| *n != leader).for_each(|n| cluster.ask_to_stop(n));
    std::thread::sleep(Duration::from_millis(100));
    cluster.ask_to_stop(leader);
    cluster.all().into_iter().for_each(|n| assert_eq!(cluster.wait_for_end(n), Some(0)));
    let received: usize = workers.into_iter().map(|worker| worker.join().expect("no worker panics")).sum();

    cluster.start_all();
    cluster.leader();
    wait_for_no_open_return(&cluster);
    assert_eq!(run(&mut cluster.redis_client(1), "LLEN jobs"), Reply::Integer(JOBS - received as i64));
}

#[test]
fn a_planned_stop_of_the_whole_cluster_repeats_no_job() {
    assert_no_repeat_after_a_planned_stop(3, |cluster| {
        let mut client = cluster.redis_client(cluster.leader());
        Box::new(move || (0..).take_while(|_| matches!(client.try_call(["LPOP", "jobs"]), Ok(Reply::Bulk(_)))).count())
    });
}

#[test]
fn a_planned_stop_repeats_no_job_of_a_native_client() {
    assert_no_repeat_after_a_planned_stop(1, |cluster| {
        let (context, options, runtime) = (cluster.client_context(), cluster.client_options(), runtime());
        let client = runtime.block_on(Client::connect_with(&context, options)).expect("a client");
        let pop = move || runtime.block_on(client.command(["LPOP", "jobs"]).timeout(Duration::from_secs(5)).send_raw());
        Box::new(move || (0..).take_while(|_| pop().is_ok()).count())
    });
}

#[test]
fn a_job_that_cannot_go_back_is_kept_and_named_until_it_can() {
    let cluster = Cluster::create(OUTBOARD, 1).with_redis().with_engine("redis");
    let cluster = cluster.with_arguments(["--election-timeout", "1s"]).started();
    let mut client = cluster.redis_client(1);
    drop(take_unread(&cluster, 1, "RPUSH jobs", &["LPOP jobs"]));
    run(&mut client, "SET jobs text");
    cluster.wait_for_log(1, "cannot put back");
    wait_for("the report", || cluster.run(["queues", "show"]).ok().text().contains("1 cannot go back").then_some(()));
    let logs = cluster.run(["engine", "logs", "--no-follow"]).ok().text().to_owned();
    assert!(logs.contains("\"jobs\" in database 0: WRONGTYPE"), "{logs}");

    run(&mut client, "RENAME jobs text");
    assert_eq!(wait_for_no_open_return(&cluster)["failing_returns"], 0);
    assert!(run(&mut client, "LPOP jobs") == Reply::bulk(long_job()));
}

#[test]
fn a_backup_has_the_job_whose_reply_was_under_way() {
    let cluster = create(1).started();
    let _worker = take_unread(&cluster, 1, "RPUSH jobs", &["LPOP jobs"]);
    let file = cluster.folder().join("backup.obk");
    cluster.run(["backup", "save", utf8(&file)]).ok();
    let restored = restore(&file);
    let (mut client, job) = (restored.redis_client(1), Reply::bulk(long_job()));
    wait_for("the job", || (run(&mut client, "LINDEX jobs 0") == job).then_some(()));
}

#[test]
fn ten_workers_lose_no_job_while_the_leader_is_killed_eight_times() {
    assert_few_repeats_after_kills(8, &["BRPOP jobs 0.2"]);
}

#[test]
fn workers_that_pipeline_their_pops_lose_no_job_and_repeat_at_most_two_pipelines() {
    assert_few_repeats_after_kills(3, &["RPOP jobs"; 8]);
}

/// Ten workers send these commands together, each of which takes one job, and then read the replies.
fn assert_few_repeats_after_kills(kills: usize, pops: &[&str]) {
    const WORKERS: usize = 10;
    const JOBS_PER_KILL: usize = 2_000;
    let mut cluster = create(3).started();
    let listeners = [1, 2, 3].map(|n| cluster.redis(n));
    let (runs, is_over) = (Mutex::new(BTreeMap::<Vec<u8>, usize>::new()), AtomicBool::new(false));
    let jobs_run = || runs.lock().expect("no worker panics").len();
    let pipeline = Vec::from_iter(pops.iter().flat_map(|line| command(line.split(' '))));
    let take_jobs = |client: &mut Redis| -> std::io::Result<()> {
        client.send(&pipeline)?;
        for _ in pops {
            let reply = client.reply()?;
            let last = if let Reply::Array(mut parts) = reply { parts.pop() } else { Some(reply) };
            if let Some(Reply::Bulk(job)) = last {
                *runs.lock().expect("no worker panics").entry(job).or_default() += 1;
            }
        }
        Ok(())
    };
    let work = |worker: usize| {
        while !is_over.load(Ordering::Relaxed) {
            let mut client = wait_for("a listener", || Redis::connect(listeners[worker % 3]).ok());
            while take_jobs(&mut client).is_ok() {
                if is_over.load(Ordering::Relaxed) {
                    return;
                }
            }
        }
    };
    /// Ends the workers, also if the test fails.
    struct End<'a>(&'a AtomicBool);
    impl Drop for End<'_> {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    let mut repeats_max = 0;
    std::thread::scope(|threads| {
        let _end = End(&is_over);
        (0..WORKERS).for_each(|worker| drop(threads.spawn(move || work(worker))));
        for round in 0..kills {
            let (leader, first) = (wait_until_ready(&cluster), round * JOBS_PER_KILL);
            let jobs = (first..first + JOBS_PER_KILL).map(|job| job.to_string());
            let push = ["LPUSH", "jobs"].map(String::from).into_iter().chain(jobs);
            assert!(!cluster.redis_client(leader).call(push).is_error());
            wait_for("busy workers", || (jobs_run() > first + JOBS_PER_KILL / 10).then_some(()));
            cluster.kill(leader);
            repeats_max += 2 * pops.len() * (0..WORKERS).filter(|worker| worker % 3 + 1 == leader).count();
            cluster.leader();
            cluster.start_node(leader);
        }
        wait_for("all jobs", || (jobs_run() == kills * JOBS_PER_KILL).then_some(()));
        wait_for_no_open_return(&cluster);
    });
    let Reply::Integer(waiting) = run(&mut cluster.redis_client(1), "LLEN jobs") else { panic!("a length") };
    let deliveries: usize = runs.lock().expect("no worker panics").values().sum();
    let repeats = deliveries + waiting as usize - jobs_run();
    println!("{repeats} of {} jobs were repeated", jobs_run());
    assert!(repeats <= repeats_max, "{repeats} jobs were repeated");
}
