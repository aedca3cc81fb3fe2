//! Delays, leases and waiting workers.

use outboard_sdk::testing::{TestEngine, run_script, run_scripts};

#[test]
fn a_job_belongs_to_one_worker_until_its_lease_ends() {
    let script = r#"
        PUSH mail welcome    => (integer) 1
        DONE mail 1 0        => (error) LOST the job is done, or another worker has taken it
        TAKE other           => (nil)
        TAKE mail LEASE 1000 =>
            | 1) "id"
            | 2) (integer) 1
            | 3) "attempt"
            | 4) (integer) 1
            | 5) "payload"
            | 6) "welcome"
        .wait 999
        RENEW mail 1 1 500   => OK
        .wait 499
        TAKE mail            => (nil)
        .wait 1
        TAKE mail            =>
            | 1) "id"
            | 2) (integer) 1
            | 3) "attempt"
            | 4) (integer) 2
            | 5) "payload"
            | 6) "welcome"
        RENEW mail 1 1 500   => (error) LOST the job is done, or another worker has taken it
        DONE mail 1 1        => (error) LOST the job is done, or another worker has taken it
        DONE mail 1 2        => OK
        .wait 60000
        TAKE mail            => (nil)
    "#;
    let engine = run_script(&job_queue::ENGINE, script);
    assert_eq!(engine.tables().records().count(), 1, "only the counter is left");
}

#[test]
fn jobs_are_taken_in_the_order_in_which_they_become_due() {
    let mut engine = TestEngine::new(&job_queue::ENGINE);
    for line in ["PUSH mail third DELAY 100", "PUSH mail first", "PUSH mail second", "PUSH mail later DELAY 101"] {
        engine.run(line);
    }
    engine.advance_ms(100);
    for expected in ["first", "second", "third", "(nil)"] {
        assert!(engine.run("TAKE mail").contains(expected), "{expected}");
    }
}

#[test]
fn workers_wait_until_a_job_is_due() {
    run_scripts(&job_queue::ENGINE, "tests");
}

/// The jobs of that layout have no timers, so their workers would wait forever.
#[test]
fn the_tables_of_the_first_layout_are_refused() {
    let first = outboard_sdk::Layout { name: "job-queue", number: 1 };
    assert!(!job_queue::ENGINE.can_use(first) && job_queue::ENGINE.conversions.is_empty());
}
