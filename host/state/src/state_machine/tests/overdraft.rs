//! Random producers and workers on a full disk. Whatever a worker does with its job must succeed, although
//! it sends the same commands as the producers.

use super::bench::{Bench, is_refused, lines, text};
use super::*;
use outboard_wire::limits::FULL_DISK_GROWTH_MAX;
use outboard_wire::pipeline::LATE;
use outboard_wire::returns::QueueChange;

/// The size of the overdraft in these tests, in bytes.
const SIZE: u64 = 512 << 10;
const BACKLOG: u64 = 100;
const PRODUCERS: u64 = 4;
const WORKERS: u64 = 10;

fn add(job: u64, data: &str, random: &mut SplitMix64) -> String {
    match random.below(3) {
        0 => format!("LPUSH later {job}{data}"),
        1 => format!("ZADD retries {job} {job}{data}"),
        _ => format!("HSET results {job} {data}"),
    }
}

fn new_id(random: &mut SplitMix64) -> String {
    format!("{:016x}-{:08x}", random.number(), random.below(1 << 32))
}

fn fill_disk(bench: &mut Bench, size: u64) {
    bench.apply(Command::FullDisks { nodes: vec![2] });
    bench.apply(Command::ConsumerReserve { bytes: size });
}

/// The way in which a library sends its writes.
struct Library {
    connection: u64,
    /// How often it tries a write.
    attempts: u64,
    /// Whether it opens a new connection after each error.
    reconnects: bool,
}

impl Library {
    fn plain(connection: u64) -> Library {
        Library { connection, attempts: 1, reconnects: false }
    }

    /// Returns whether the write has taken effect.
    fn write(&mut self, bench: &mut Bench, line: &str) -> bool {
        for _ in 0..self.attempts {
            if !is_refused(&bench.run_as(self.connection, &lines(line))) {
                return true;
            }
            if self.reconnects {
                self.connection = LATE + bench.one.next;
            }
        }
        false
    }

    /// Repeats a write until that fails. In `form`, `*` stands for a new word of this length.
    fn flood(&mut self, bench: &mut Bench, form: &str, word_bytes: usize) {
        while self.write(bench, &form.replace('*', &format!("{:0word_bytes$}", bench.one.next))) {}
    }
}

/// Returns the number of drains after which the backlog is worked off.
fn work_off(seed: u64, producers: u64) -> u64 {
    let (mut bench, mut random) = (Bench::with_engine(outboard_embedded::REDIS), SplitMix64::new(seed));
    for job in 0..BACKLOG {
        bench.run(&lines(&format!("LPUSH jobs {job}{}", text(&mut random, 1_000))));
    }
    fill_disk(&mut bench, SIZE);
    let mut bytes_max = bench.table_bytes() + SIZE + FULL_DISK_GROWTH_MAX;

    let mut has_job = [false; WORKERS as usize];
    let (mut done, mut drains, mut refusals) = (0, 0, 0);
    while done < BACKLOG {
        let (index, worker) = (bench.one.next, random.below(WORKERS));
        if random.below(200) == 0 {
            bench.one.reopen();
        } else if random.below(PRODUCERS + 1) < producers {
            let line = add(index, &text(&mut random, 8_000), &mut random);
            refusals += u64::from(is_refused(&bench.run_as(100 + random.below(producers), &lines(&line))));
        } else if std::mem::take(&mut has_job[worker as usize]) {
            let line = add(index, &text(&mut random, 1_000), &mut random);
            assert!(!is_refused(&bench.run_as(1 + worker, &lines(&line))), "seed {seed}: a worker loses its job");
            done += 1;
        } else {
            let response = bench.run_as(1 + worker, &lines("RPOP jobs"));
            if let Response::Taken { entry, .. } = response {
                has_job[worker as usize] = true;
                bench.apply(Command::Delivered { entries: vec![entry] });
            } else if let Response::Rejected(text) = response
                && refusals > 1_000
            {
                assert!(text.ends_with("outboard queues drain"), "{text}");
                assert!(bench.table_bytes() <= bytes_max, "seed {seed}: more than the overdraft was added");
                bench.apply(Command::Queues(QueueChange::Drain));
                (drains, refusals, bytes_max) = (drains + 1, 0, bytes_max + SIZE);
            }
        }
    }
    bench.assert_same_state();
    drains
}

#[test]
fn workers_alone_work_off_their_backlog() {
    assert_eq!(work_off(0, 0), 0);
}

#[test]
fn workers_keep_their_jobs_beside_producers_and_finish_after_one_drain() {
    for seed in 0..2 {
        assert_eq!(work_off(seed, PRODUCERS), 1, "seed {seed}");
    }
}

/// The writes with which jobs and producers add to a queue, to a schedule and to a cache.
const FLOODS: [&str; 3] = ["LPUSH jobs *", "ZADD schedule 1 *", "SET * 1"];

#[test]
fn a_job_that_writes_until_it_fails_is_retried() {
    let (mut bench, mut random) = (Bench::with_engine(outboard_embedded::REDIS), SplitMix64::new(1));
    for round in 0..18 {
        fill_disk(&mut bench, 4 * SIZE);
        let connection = [1, LATE + 1][random.below(2) as usize];
        let mut library = Library { connection, attempts: 1 + random.below(5), reconnects: round % 2 == 0 };
        // With one attempt, such a library gives up before its key is used up.
        library.attempts += u64::from(library.reconnects);

        let bytes = 1_000 + random.below(1_000) as usize;
        library.flood(&mut bench, FLOODS[round % 3], bytes);

        let job = format!("{round}{}", "j".repeat(bytes + random.below(500) as usize));
        let retry = if round < 12 { format!("LPUSH jobs {job}") } else { format!("ZADD retries 1 {job}") };
        for line in [format!("HSET results {round} {}", &job[..100]), retry] {
            assert!(library.write(&mut bench, &line), "round {round}: the worker loses its job");
        }
        bench.apply(Command::FullDisks { nodes: Vec::new() });
    }
    bench.assert_same_state();
}

#[test]
fn a_worker_that_connects_late_keeps_its_job_beside_producers_that_connect_again_and_again() {
    let (mut bench, mut random) = (Bench::with_engine(outboard_embedded::REDIS), SplitMix64::new(1));
    fill_disk(&mut bench, 4 * SIZE);
    let bytes_max = bench.table_bytes() + 4 * SIZE + FULL_DISK_GROWTH_MAX;
    let mut job = || format!("id:{},{}", new_id(&mut random), text(&mut random, 2_000));
    let held = Vec::from_iter((0..20).map(|_| job()));
    for job in &held {
        bench.run(&lines(&format!("LPUSH jobs {job}")));
        bench.run_as(100, &lines("RPOP jobs"));
    }

    for connection in LATE..LATE + 600 {
        let (form, bytes) = (FLOODS[random.below(3) as usize], 100 + random.below(2_000) as usize);
        Library::plain(connection).flood(&mut bench, form, bytes);
    }
    // Earlier connections then shrink what is left to the late ones.
    for connection in 1..20 {
        Library::plain(connection).flood(&mut bench, FLOODS[random.below(2) as usize], 300);
    }

    let job = "j".repeat(1_000);
    for start in ["ZADD retries 1", "HSET results 1"] {
        assert!(Library::plain(LATE + 1_000).write(&mut bench, &format!("{start} {job}")), "{start} is refused");
    }
    // These are the very writes of the producers, except for the ids.
    for (connection, job) in (LATE + 2_000..).zip(held) {
        assert!(Library::plain(connection).write(&mut bench, &format!("LPUSH jobs retry:1,{job}")), "{connection}");
    }
    assert!(bench.table_bytes() <= bytes_max);
    bench.assert_same_state();
}

/// A job with the id of the first job of its family. The tag is new in each message.
fn message(id: &str, root: &str, user: &str, random: &mut SplitMix64) -> String {
    format!("id:{id},root:{root},user:{user},tag:{},body:{}", new_id(random), text(random, 1_000))
}

#[test]
fn long_jobs_from_before_the_disk_was_full_are_retried_after_a_restart_and_a_flood_of_their_children() {
    let (mut bench, mut random) = (Bench::with_engine(outboard_embedded::REDIS), SplitMix64::new(1));
    let users = Vec::from_iter((0..1_000).map(|_| new_id(&mut random)));
    let held = Vec::from_iter((0..20).map(|_| new_id(&mut random)));
    let mut hand_out = |bench: &mut Bench, id: &str, user: &str| {
        bench.run(&lines(&format!("LPUSH jobs {}", message(id, id, user, &mut random))));
        let Response::Taken { entry, .. } = bench.run_as(100, &lines("RPOP jobs")) else { panic!("no job") };
        bench.apply(Command::Delivered { entries: vec![entry] });
    };
    for (id, user) in held.iter().zip(&users) {
        hand_out(&mut bench, id, user);
    }
    // Short jobs come and go meanwhile.
    for (number, user) in users.iter().enumerate() {
        hand_out(&mut bench, &format!("{number:032x}"), user);
    }

    fill_disk(&mut bench, SIZE);
    let bytes_max = bench.table_bytes() + SIZE + FULL_DISK_GROWTH_MAX;
    bench.one.reopen();
    let push = |bench: &mut Bench, id: &str, root: &str, user: &str, random: &mut SplitMix64| {
        let line = format!("LPUSH jobs {}", message(id, root, user, random));
        Library { connection: LATE + bench.one.next, attempts: 2, reconnects: true }.write(bench, &line)
    };
    let mut refusals = 0;
    for (root, user) in held.iter().cycle().zip(&users) {
        refusals += u64::from(!push(&mut bench, &new_id(&mut random), root, user, &mut random));
    }
    assert!(refusals > 500, "{refusals}");

    for (id, user) in held.iter().zip(&users) {
        assert!(push(&mut bench, id, id, user, &mut random), "the worker loses its job");
        assert!(!push(&mut bench, id, id, user, &mut random), "an id admits a flood");
    }
    assert!(bench.table_bytes() <= bytes_max);
    bench.assert_same_state();
}

#[test]
fn a_scheduler_can_queue_all_the_jobs_that_it_has_taken_although_a_producer_uses_their_space() {
    const JOBS: u64 = 200;
    let (mut bench, mut random) = (Bench::with_engine(outboard_embedded::REDIS), SplitMix64::new(1));
    let jobs = Vec::from_iter((0..JOBS).map(|job| format!("{job:03}{}", text(&mut random, 2_000))));
    for job in &jobs {
        bench.run(&lines(&format!("ZADD schedule 1 {job}")));
    }
    fill_disk(&mut bench, SIZE);

    // The scheduler shares a pool of two connections with a worker.
    bench.run_as(2, &lines("ZPOPMIN schedule"));
    bench.run_as(1, &lines(&format!("ZPOPMIN schedule {JOBS}")));
    Library::plain(100).flood(&mut bench, "LPUSH jobs *", 2_000);

    for job in &jobs[1..] {
        let is_queued = Library::plain(1 + random.below(2)).write(&mut bench, &format!("LPUSH jobs {job}"));
        assert!(is_queued, "the scheduler loses a job");
    }
    bench.assert_same_state();
}

#[test]
fn what_a_transaction_reads_beside_a_pop_gives_no_room() {
    let mut bench = Bench::with_engine(outboard_embedded::REDIS);
    let long = "x".repeat(SIZE as usize);
    bench.run(&lines(&format!("SET long {long};LPUSH jobs 1")));
    fill_disk(&mut bench, SIZE);

    bench.run_as(1, &lines("GET long;RPOP jobs"));
    assert!(is_refused(&bench.run_as(1, &lines(&format!("SET copy {long}")))));
}
