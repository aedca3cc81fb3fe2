//! With an engine before contract 0.8, the purposes of commands decide on a full disk. Random producers and
//! consumers run on the engine `redis` of release 0.6.0, and are compared with a model that knows the jobs
//! and measures the tables.

use super::bench::{Bench, Lines, is_refused, lines, text};
use super::*;
use outboard_test_support::{read_bytes, root};
use outboard_wire::limits::FULL_DISK_GROWTH_MAX;
use std::io::Read;

/// Like the scripts of BullMQ: a job has a hash, a lock, events and a result.
const ADD: &str = "redis.call('incr', 'ids') redis.call('hset', 'job:' .. ARGV[1], 'data', ARGV[2]) \
    redis.call('lpush', 'script', ARGV[1]) redis.call('xadd', 'events', '*', 'added', ARGV[1])";
const TAKE: &str = "local id = redis.call('rpoplpush', 'script', 'active') \
    redis.call('set', 'lock:' .. id, 'token', 'px', 30000) redis.call('xadd', 'events', '*', 'active', id) return id";
const PROGRESS: &str =
    "redis.call('hset', 'job:' .. ARGV[1], 'progress', 50) redis.call('xadd', 'events', '*', 'progress', ARGV[1])";
const FINISH: &str = "redis.call('del', 'lock:' .. ARGV[1]) redis.call('lrem', 'active', -1, ARGV[1]) \
    redis.call('zadd', 'completed', 1, ARGV[1]) redis.call('hset', 'job:' .. ARGV[1], 'result', ARGV[2])";
/// Like a script that leases the entries of a stream.
const LEASE: &str = "local got = \
    redis.call('xreadgroup', 'group', 'group', ARGV[1], 'count', 1, 'streams', 'leased', '>') \
    redis.call('zadd', 'leases', 1, ARGV[1]) return got";
const RELEASE: &str = "redis.call('xack', 'leased', 'group', ARGV[1]) redis.call('zadd', 'released', 1, ARGV[1])";

/// The size of the reserve in these tests, in bytes.
const RESERVE_BYTES: u64 = 1 << 20;
/// The number of jobs in each queue when the disk becomes full.
const BACKLOG: u64 = 60;

/// A queue, named after the way in which its consumers take jobs.
#[derive(Copy, Clone, Debug)]
enum Queue {
    Script,
    /// Pops a job, and then records it as unacknowledged, as Celery does.
    Pop,
    Move,
    Stream,
    ScriptedStream,
    SortedSet,
}

const QUEUES: [Queue; 6] =
    [Queue::Script, Queue::Pop, Queue::Move, Queue::Stream, Queue::ScriptedStream, Queue::SortedSet];

fn line(words: &[&str]) -> Vec<String> {
    words.iter().map(|word| (*word).to_owned()).collect()
}

impl Queue {
    fn producer(self, job: u64, data: &str) -> Lines {
        match self {
            Queue::Script => vec![line(&["EVAL", ADD, "0", &format!("<{job}>"), data])],
            Queue::Pop => lines(&format!("SADD queues pop;LPUSH pop <{job}>{data}")),
            Queue::Move => lines(&format!("HSET rq:{job} data {data};EXPIRE rq:{job} 999;LPUSH move <{job}>")),
            Queue::Stream => lines(&format!("XADD stream 1-{job} job <{job}>{data}")),
            Queue::ScriptedStream => lines(&format!("XADD leased 1-{job} job <{job}>{data}")),
            Queue::SortedSet => lines(&format!("ZADD sorted {job} <{job}>{data}")),
        }
    }

    /// The entries for one job. The reply to the first one has the job.
    fn consumer(self, job: u64, result: &str) -> Vec<Lines> {
        let id = format!("<{job}>");
        match self {
            Queue::Script => vec![
                vec![line(&["EVAL", TAKE, "0"])],
                vec![line(&["EVAL", PROGRESS, "0", &id])],
                vec![line(&["EVAL", FINISH, "0", &id, result])],
            ],
            Queue::Pop => vec![
                lines("BRPOP pop 1"),
                lines(&format!("ZADD unacked-index 1 {job};HSET unacked {job} {result}")),
                lines(&format!("ZREM unacked-index {job};HDEL unacked {job}")),
                lines(&format!("SETEX result:{job} 999 {result};PUBLISH result:{job} done")),
            ],
            Queue::Move => vec![
                lines("LMOVE move moved RIGHT LEFT"),
                lines(&format!("HSET rq:{job} started 2027-01-04T04:42:59.123456Z")),
                lines(&format!("XADD results:{job} * value {result};ZADD finished 1 {job};LREM moved 1 {id}")),
            ],
            Queue::Stream => vec![
                lines(&format!("XREADGROUP GROUP group reader{} COUNT 1 STREAMS stream >", job % 7)),
                lines(&format!("XAUTOCLAIM stream group claimer{job} 0 0")),
                lines(&format!("XACK stream group 1-{job}")),
            ],
            Queue::ScriptedStream => vec![
                vec![line(&["EVAL", LEASE, "0", &format!("reader{job}")])],
                vec![line(&["EVAL", RELEASE, "0", &format!("1-{job}")])],
            ],
            Queue::SortedSet => vec![lines("ZPOPMIN sorted"), lines(&format!("INCRBY stat:{job} 1"))],
        }
    }
}

impl Bench {
    /// Returns machines with a backlog in each queue and a full disk, and the size of their tables.
    fn with_backlog(random: &mut SplitMix64, reserve: Option<u64>) -> (Bench, u64) {
        let packed = read_bytes(root().join("tests/fixtures/releases/bc655f1f/redis.wasm.gz"));
        let mut engine = Vec::new();
        flate2::read::GzDecoder::new(&packed[..]).read_to_end(&mut engine).expect("the fixture is intact");
        let mut bench = Bench::with_engine(&engine);
        bench.run(&lines("XGROUP CREATE stream group 0 MKSTREAM;XGROUP CREATE leased group 0 MKSTREAM"));
        for job in 1..=BACKLOG {
            for queue in QUEUES {
                assert!(!is_refused(&bench.run(&queue.producer(job, &text(random, 2_000)))));
            }
        }
        bench.apply(Command::FullDisks { nodes: vec![2] });
        if let Some(bytes) = reserve {
            bench.apply(Command::ConsumerReserve { bytes });
        }
        let bytes = bench.table_bytes();
        (bench, bytes)
    }
}

/// Lets consumers empty all queues while producers go on. Returns the first refusal of a consumer.
fn work_off(seed: u64, reserve: Option<u64>) -> Result<(), String> {
    let mut random = SplitMix64::new(seed);
    let (mut bench, _) = Bench::with_backlog(&mut random, reserve);
    // The model: the next job of each queue, and the entries that its consumer has yet to send.
    let mut next_jobs = [1; QUEUES.len()];
    let mut steps: [VecDeque<Lines>; QUEUES.len()] = Default::default();
    // The workers start only now.
    steps[0].push_back(vec![line(&["SCRIPT", "LOAD", &format!("return '{}'", text(&mut random, 9_000))])]);
    steps[0].push_back(vec![line(&["EVAL", "redis.call('xgroup', 'create', 'leased', 'late', 0)", "0"])]);
    steps[2].push_back(lines("DEL worker;HSET worker birth 1;SADD workers worker;EXPIRE worker 480"));
    steps[2].push_back(lines("SET maintenance 1 NX EX 899"));
    let mut new_job = BACKLOG;
    while next_jobs.iter().any(|job| *job <= BACKLOG) || steps.iter().any(|steps| !steps.is_empty()) {
        let number = random.below(QUEUES.len() as u64) as usize;
        let queue = QUEUES[number];
        new_job += 1;
        let data = text(&mut random, 2_000) + "0123456789abcdef";
        match random.below(100) {
            0 => bench.one.reopen(),
            1..20 => assert!(is_refused(&bench.run(&queue.producer(new_job, &data))), "seed {seed}: {queue:?}"),
            20..25 => assert!(is_refused(&bench.run(&lines(&format!("SET key:{new_job} {data}")))), "seed {seed}"),
            // These writes look like those of a worker, so they may use up their own shares.
            25..35 => drop(bench.run(&lines(&format!("SET cache:{new_job} {} EX 999", &data[..16])))),
            35..50 => drop(bench.run(&lines(&format!("HSET user:{new_job} a {data};EXPIRE user:{new_job} 99")))),
            _ => {
                let job = next_jobs[number];
                let takes_job = steps[number].is_empty() && job <= BACKLOG;
                if takes_job {
                    steps[number].extend(queue.consumer(job, &text(&mut random, 500)));
                    next_jobs[number] += 1;
                }
                let Some(step) = steps[number].pop_front() else { continue };
                let response = bench.run(&step);
                if is_refused(&response) {
                    return Err(format!("seed {seed}: {step:?} is refused"));
                }
                let has_job = format!("{response:?}").contains(&format!("<{job}>"));
                assert!(has_job || !takes_job, "seed {seed}: {queue:?} has not handed out job {job}");
            }
        }
    }
    let left = bench.run(&lines("EXISTS script active pop unacked move moved sorted;ZCARD completed"));
    assert_eq!(left, replies(&[":0\r\n", ":60\r\n"]), "seed {seed}");
    bench.assert_same_state();
    Ok(())
}

#[test]
fn consumers_of_every_kind_empty_their_queues_and_producers_stay_refused() {
    assert_eq!(work_off(0, Some(RESERVE_BYTES)), Ok(()));
}

#[test]
#[ignore = "slow"]
fn slow_consumers_empty_their_queues_with_many_seeds() {
    for seed in 1..12 {
        assert_eq!(work_off(seed, Some(RESERVE_BYTES)), Ok(()));
    }
}

#[test]
fn a_log_without_a_reserve_refuses_consumers_as_it_always_has() {
    assert!(work_off(0, None).is_err());
}

#[test]
fn the_reserve_is_bounded_and_what_is_freed_comes_back() {
    let mut random = SplitMix64::new(1);
    let (mut bench, before) = Bench::with_backlog(&mut random, Some(RESERVE_BYTES));
    let result = "r".repeat(50_000);
    let take = |job: u64| lines(&format!("RPOP move;SET result:{job} {result}"));
    let refused = (0..BACKLOG).find(|job| is_refused(&bench.run(&take(*job)))).expect("the reserve ends");
    let grown = bench.table_bytes() - before;
    assert!((RESERVE_BYTES * 9 / 10..=RESERVE_BYTES).contains(&grown), "{grown}");
    bench.one.reopen();
    let response = bench.run(&take(refused));
    assert!(matches!(&response, Response::Rejected(text) if text.contains("reserve for consumers is used up")));
    bench.run(&lines("DEL result:0"));
    assert!(!is_refused(&bench.run(&take(refused))) && is_refused(&bench.run(&take(refused + 1))));
    assert!(bench.table_bytes() <= before + RESERVE_BYTES + FULL_DISK_GROWTH_MAX);

    // The next full disk has a new reserve.
    bench.apply(Command::FullDisks { nodes: Vec::new() });
    bench.one.reopen();
    assert_eq!(bench.one.machine.applied_state().full_disks.reserve_bytes(), None);
    bench.apply(Command::FullDisks { nodes: vec![2] });
    bench.apply(Command::ConsumerReserve { bytes: RESERVE_BYTES });
    assert!(!is_refused(&bench.run(&take(refused + 1))));
    assert!(is_refused(&bench.run(&lines("LPUSH move a"))), "even a job that is shorter than a counter");
    bench.assert_same_state();
}
