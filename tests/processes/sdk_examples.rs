//! The engines in the pages of the SDK and in `engines/examples`, built as their authors would.

mod ledger;

use crate::OUTBOARD;
use crate::mistakes::{tried, under_load};
use crate::samples::{example, sample};
use outboard_tests::Cluster;

/// Upgrades to an engine that must cause no warning.
fn passes(cluster: &Cluster, engine: &str) {
    tried(cluster, engine, &["--strict"]).ok().assert_stderr(["every record comes back", " 0 writes differ"]);
}

#[test]
fn the_examples_pass_all_checks_there_and_back() {
    let [visits, visits_2, bank, bank_2] = ["visits", "visits_2", "bank", "bank_2"].map(sample);

    let cluster = Cluster::start_with(OUTBOARD, 1, &visits);
    under_load(&cluster, &[&["VISIT", "busy"], &["VISITS", "busy"]], || {
        passes(&cluster, &visits_2);
        cluster.run(["call", "VISIT", "later"]).ok();
        cluster.run(["engine", "rollback", "--allow-loss", "PAGES.visited_ms"]).ok();
    });
    assert_eq!(cluster.run(["call", "VISITS", "later"]).ok().text(), "1");

    let cluster = Cluster::start_with(OUTBOARD, 1, &bank);
    cluster.run(["call", "OPEN", "1", "Ana"]).ok();
    under_load(&cluster, &[&["BOOK", "1", "5"]], || {
        for account in ["2", "3"] {
            passes(&cluster, &bank_2);
            cluster.run(["call", "OPEN", account, "Ben"]).ok();
            // This creates a piece that changes nothing in the merged record.
            cluster.run(["call", "BOOK", account, "0"]).ok();
            cluster.run(["engine", "rollback", "--allow-loss", "BALANCES"]).ok();
            assert_eq!(cluster.run(["call", "ACCOUNT", account]).ok().text(), "Ben: 0 after 1 entries");
        }
    });
}

#[test]
fn a_waiting_worker_gets_a_job_whose_lease_has_ended() {
    let engine = example("job-queue");
    let cluster = Cluster::start_with(OUTBOARD, 1, &engine);
    let call = |line: &str| cluster.run(["call", "--timeout", "60s"].into_iter().chain(line.split(' ')));
    call("PUSH mail welcome DELAY 500").ok();
    for _ in 0..2 {
        assert!(call("TAKE mail LEASE 1500 WAIT 0").ok().text().contains("welcome"));
    }
    assert!(call("DONE mail 1 1").stderr.contains("another worker has taken it"));
    call("DONE mail 1 2").ok();
}
