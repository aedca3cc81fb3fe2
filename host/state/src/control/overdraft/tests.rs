use super::producers::{PRODUCER_PAUSE_MS, PRODUCER_REFUSALS};
use super::*;

const SIZE: u64 = 8 << 20;

/// A write with the same command and key as all others.
fn write(connection: u64, bytes: u64) -> Addition {
    Addition { index: 1_000, connection, bytes, ..Addition::default() }
}

fn admit(overdraft: &mut Overdraft, connection: u64, bytes: u64) -> bool {
    overdraft.admit(SIZE, write(connection, bytes))
}

/// Lets these connections write in turns until all are refused. Returns the bytes that they have added.
fn flood(overdraft: &mut Overdraft, connections: std::ops::Range<u64>) -> u64 {
    let round = |_| connections.clone().filter(|connection| admit(overdraft, *connection, 1_000)).count() as u64;
    (0..).map(round).take_while(|writes| *writes > 0).sum::<u64>() * 1_000
}

/// Returns an overdraft that was drained while the connections 1 to 4 kept trying.
fn drained() -> Overdraft {
    let mut overdraft = Overdraft::default();
    // A few of their writes pass.
    for _ in 0..2 * PRODUCER_REFUSALS {
        flood(&mut overdraft, 1..5);
    }
    // A job of this worker has pushed others until that failed.
    flood(&mut overdraft, 9..10);
    overdraft.drain();
    overdraft
}

#[test]
fn jobs_stop_before_any_write_is_refused_and_many_producers_leave_room_for_a_worker() {
    let mut overdraft = Overdraft::default();
    assert!(admit(&mut overdraft, 1, SIZE / 4) && !overdraft.is_stopped());
    assert!(admit(&mut overdraft, 1, 1) && overdraft.is_stopped());
    assert!(flood(&mut overdraft, 1..101) < SIZE / 4 * 3);
    assert!(admit(&mut overdraft, 200, 32 << 10));
}

#[test]
fn producers_that_connect_again_and_again_leave_most_of_the_room() {
    for first in [LATE, SESSION + 2_000] {
        let mut overdraft = Overdraft::default();
        flood(&mut overdraft, 1..2);
        for connection in first..first + 1_000 {
            flood(&mut overdraft, connection..connection + 1);
        }
        assert!([2, SESSION + 999].into_iter().all(|worker| admit(&mut overdraft, worker, SIZE / 20)));
        assert!(overdraft.admit(SIZE, Addition { key: 1, ..write(first + 1_000, SIZE / 100) }));
    }
}

#[test]
fn any_number_of_connections_commands_and_keys_stays_within_the_size_and_has_a_small_record() {
    let mut overdraft = Overdraft::default();
    let mut random = outboard_raft::SplitMix64::new(1);
    let mut added = 0;
    for time_ms in 0..30_000 {
        let connection = (1 << 48) + random.below(1_000) + LATE * random.below(2);
        let (command, key) = (random.below(20), random.below(1_000));
        let write = Addition {
            time_ms,
            command,
            key,
            job: Some(random.below(1 << 32)),
            ..write(connection, random.below(2_000))
        };
        overdraft.on_handed_out(SIZE, connection, 0);
        added += if overdraft.admit(SIZE, write) { write.bytes } else { 0 };
    }
    assert!((SIZE / 4..SIZE).contains(&added), "{added}");
    assert!(encode_record(&overdraft).len() < 28 << 10);
}

#[test]
fn a_connection_that_frees_what_it_adds_is_never_refused_whichever_commands_it_uses() {
    for connection in [1, 2, LATE + 1, LATE + 2] {
        let mut overdraft = Overdraft::default();
        flood(&mut overdraft, 1..2);
        flood(&mut overdraft, LATE + 1..LATE + 2);
        for _ in 0..1_000 {
            assert!(overdraft.admit(SIZE, Addition { command: 1, ..write(connection, 50 << 10) }));
            overdraft.credit(SIZE, connection, 50 << 10);
        }
    }
}

#[test]
fn a_write_that_is_too_large_stops_the_jobs() {
    let mut overdraft = Overdraft::default();
    assert!(!admit(&mut overdraft, 1, SIZE) && overdraft.is_stopped());
}

#[test]
fn an_overdraft_that_shrinks_below_its_use_stops_the_jobs_and_keeps_room_for_the_workers() {
    let mut overdraft = Overdraft::default();
    assert!(overdraft.admit(16 * SIZE, write(1, 2 * SIZE)) && !overdraft.is_stopped());
    overdraft.shrink(SIZE, 2);
    assert!(overdraft.is_stopped() && admit(&mut overdraft, 2, SIZE / 20));
}

#[test]
fn what_was_removed_can_be_added_by_any_connection_but_removals_give_no_endless_credit() {
    let mut overdraft = Overdraft::default();
    overdraft.credit(SIZE, 1, 10 * SIZE);
    assert!(admit(&mut overdraft, 2, 10 * SIZE) && !overdraft.is_stopped());
    for _ in 0..100 {
        overdraft.credit(SIZE, 1, SIZE);
        overdraft.on_handed_out(SIZE, 1, SIZE);
    }
    assert!(!admit(&mut overdraft, 1, 2 * SIZE));
}

#[test]
fn after_a_drain_those_that_kept_trying_stay_refused_without_stopping_the_jobs() {
    let mut overdraft = drained();
    assert_eq!(flood(&mut overdraft, 1..5), 0);
    assert!(admit(&mut overdraft, 9, SIZE / 4) && !overdraft.is_stopped());
}

#[test]
fn a_connection_that_takes_a_job_or_retries_one_or_pauses_is_no_producer() {
    let mut overdraft = drained();
    overdraft.on_handed_out(SIZE, 1, 0);
    assert!(admit(&mut overdraft, 1, 1_000));
    assert!(overdraft.admit(SIZE, Addition { job: Some(7), ..write(4, 1_000) }));

    let mut admit_at = |connection, time_ms| overdraft.admit(SIZE, Addition { time_ms, ..write(connection, 1_000) });
    assert!((1..=3).all(|pauses| !admit_at(2, pauses * PRODUCER_PAUSE_MS)));
    assert!(admit_at(3, 3 * PRODUCER_PAUSE_MS));
}

#[test]
fn a_worker_that_looks_like_a_producer_can_retry_any_number_of_jobs_after_a_drain() {
    let mut overdraft = drained();
    for job in 0..1_000 {
        overdraft.credit(SIZE, 9, SIZE / 100);
        assert!(overdraft.admit(SIZE, Addition { job: Some(job), ..write(4, SIZE / 100) }), "job {job}");
    }
}

#[test]
fn large_commits_of_reads_leave_room_for_small_ones() {
    let mut overdraft = Overdraft::default();
    while overdraft.admit_read(SIZE, 50 << 10) {}
    assert!((0..500).all(|_| overdraft.admit_read(SIZE, 500)));
}

/// Returns an overdraft in which connection 2 has used up its share of these keys.
fn flooded(keys: std::ops::Range<u64>) -> Overdraft {
    let mut overdraft = Overdraft::default();
    for key in keys {
        for _ in 0..SIZE / 1_000 {
            overdraft.admit(SIZE, Addition { key, ..write(2, 1_000) });
        }
    }
    overdraft
}

#[test]
fn the_id_of_a_job_admits_one_write_to_each_of_a_few_keys_beyond_the_shares() {
    let mut overdraft = flooded(0..6);
    let mut retry = |job, key| overdraft.admit(SIZE, Addition { job, key, ..write(2, 1_000) });

    assert!(!retry(None, 0));
    assert!(retry(Some(7), 0) && !retry(Some(7), 0));
    assert_eq!((1..6).filter(|key| retry(Some(7), *key)).count(), 3);
    assert!(retry(Some(8), 0));
}

#[test]
fn a_flood_with_the_ids_of_old_jobs_leaves_room_for_a_worker() {
    let mut overdraft = flooded(0..1);
    let admitted = (0..100_000).filter(|job| overdraft.admit(SIZE, Addition { job: Some(*job), ..write(2, 1_000) }));

    assert_eq!(admitted.count() as u64, SIZE / 4 / 1_000);
    assert!(admit(&mut overdraft, 3, 32 << 10));
}
