//! Lost and damaged logs, as far as the other files of a data directory matter. The stepped tests
//! in `tests/sim/tests/sim/stepped/damage.rs` have the rules for votes and repairs.

use super::{node_status, with_one_key};
use outboard_tests::{Cluster, Log, files_below, read, read_bytes, write_file};

/// Starts a cluster with `k` and twenty more keys.
fn filled(count: usize) -> Cluster {
    let cluster = with_one_key(count);
    for number in 0..20 {
        cluster.run(["put", &format!("k{number}"), "kept"]).ok();
    }
    cluster.settled();
    cluster
}

fn delete(cluster: &Cluster, n: usize, folder: &str) {
    std::fs::remove_dir_all(cluster.dir(n).join(folder)).expect("the directory exists");
}

/// Checks that a repaired node has all rights again, and does not report its loss after a restart.
fn assert_counts_again(cluster: &mut Cluster, n: usize) {
    cluster.settled();
    cluster.kill(n % 3 + 1);
    cluster.run(["put", "after", "1"]).ok();
    cluster.start_all();
    cluster.settled();
    cluster.kill(n);
    cluster.start_node(n);
    assert!(!node_status(cluster, n).suspended);
}

/// Only `node.toml` shows that the node has been part of the cluster.
#[test]
fn e20_a_node_whose_log_and_tables_are_gone_is_suspended_until_it_is_readmitted() {
    let mut cluster = with_one_key(3);
    cluster.settled();
    cluster.kill_all();
    delete(&cluster, 3, "tables");
    delete(&cluster, 3, "log");
    // At its second start, the node must not mistake its new log for the original one.
    for _ in 0..2 {
        cluster.start_node(3);
        assert!(node_status(&cluster, 3).suspended);
        cluster.kill(3);
    }
    cluster.start_all();
    assert_counts_again(&mut cluster, 3);
}

/// A copy from before the first entry does not know that data is missing. The leader notices it,
/// because the node has acknowledged later entries.
#[test]
fn a_node_that_starts_from_an_older_copy_of_its_directory_is_restored_by_its_peers() {
    let mut cluster = with_one_key(3);
    cluster.settled();
    let victim = cluster.leader() % 3 + 1;
    cluster.kill(victim);
    delete(&cluster, victim, "tables");
    delete(&cluster, victim, "log");
    let file = cluster.dir(victim).join("node.toml");
    write_file(&file, read(&file).replace("begun = true\n", ""));
    cluster.start_node(victim);
    cluster.wait_for_log(victim, "older copy");
    assert_counts_again(&mut cluster, victim);
}

#[test]
fn a_node_with_a_damaged_log_and_no_tables_restores_its_data_from_the_peers() {
    let mut cluster = filled(3);
    cluster.kill(3);
    let log = Log::of(cluster.dir(3));
    log.flip_a_bit_in_the_middle();
    delete(&cluster, 3, "tables");
    cluster.start_node(3);
    for text in ["the log is damaged", log.file_name(), "this node lost data", "peers restored the lost data"] {
        cluster.wait_for_log(3, text);
    }
    cluster.settled();
    assert_eq!(cluster.records_of(3).len(), 21);
    assert_counts_again(&mut cluster, 3);
}

#[test]
fn a_flipped_bit_in_entries_that_the_tables_contain_is_repaired() {
    let mut cluster = filled(1);
    // A node persists its tables when it stops.
    cluster.terminate(1);
    cluster.start_node(1);
    cluster.settled();
    cluster.kill(1);
    Log::of(cluster.dir(1)).flip_a_bit_in_the_middle();
    cluster.start_node(1);
    cluster.wait_for_log(1, "repaired the damaged log");
    assert_eq!(cluster.run(["get", "k7"]).ok().text(), "kept");
    cluster.run(["put", "after", "kept"]).ok();
}

#[test]
fn the_only_voter_refuses_to_start_with_a_damaged_truncated_or_missing_log_and_changes_nothing() {
    let mut cluster = filled(1);
    cluster.kill(1);
    delete(&cluster, 1, "tables");
    let folder = cluster.dir(1).join("log");
    let assert_refused = |texts: [&str; 2]| {
        cluster.try_start(1).assert_exit(8).assert_stderr(texts);
        // The second start shows that the first one has repaired nothing.
        cluster.try_start(1).assert_exit(8).assert_stderr(texts)
    };

    let log = Log::of(cluster.dir(1));
    let segment = folder.join(log.file_name());
    let beginning = read_bytes(&segment)[..300].to_vec();
    log.flip_a_bit_in_the_middle();
    let files = || Vec::from_iter(files_below(&folder).into_iter().map(|file| (read_bytes(&file), file)));
    let before = files();
    let refused = assert_refused([log.file_name(), "no other voter"]).assert_stderr(["OB8001"]);
    let words = refused.stderr.split(|letter: char| !letter.is_ascii_digit());
    let highest = words.filter_map(|word| word.parse::<u64>().ok()).max();
    assert!(highest.is_some_and(|offset| offset >= 64), "the error does not contain the offset: {refused}");
    assert!(files() == before, "the start has changed the files of the log");

    write_file(&segment, beginning);
    assert_refused([log.file_name(), "no other voter"]);

    delete(&cluster, 1, "log");
    assert_refused(["the log in", "is missing"]);
}
