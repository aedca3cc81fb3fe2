//! Random producers and workers on a full disk. Whatever a worker does with its job must succeed, although
//! it sends the same commands as the producers.

use super::bench::{Bench, is_refused, lines, text};
use super::*;
use outboard_wire::limits::FULL_DISK_GROWTH_MAX;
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

/// Returns the number of drains after which the backlog is worked off.
fn work_off(seed: u64, producers: u64) -> u64 {
    let (mut bench, mut random) = (Bench::with_engine(outboard_embedded::REDIS), SplitMix64::new(seed));
    for job in 0..BACKLOG {
        bench.run(&lines(&format!("LPUSH jobs {job}{}", text(&mut random, 1_000))));
    }
    bench.apply(Command::FullDisks { nodes: vec![2] });
    bench.apply(Command::ConsumerReserve { bytes: SIZE });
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
                && refusals > 100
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
