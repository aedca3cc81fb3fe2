//! An engine that cannot open on empty tables fails `engine inspect` and founds no cluster, but it
//! may follow another engine.

use crate::OUTBOARD;
use outboard_tests::{Cluster, free_addresses, write_file};

const REASON: &str = "`open` fails on empty tables: ENGINE ran out of fuel";

fn engine_that_never_opens(cluster: &Cluster) -> String {
    let file = cluster.folder().join("sticks.wasm").display().to_string();
    write_file(&file, outboard_test_engines::misbehaving(b"sticks"));
    file
}

#[test]
fn inspect_and_new_clusters_refuse_an_engine_that_loops_in_open() {
    let cluster = Cluster::create(OUTBOARD, 1);
    let (program, file) = (cluster.program(), engine_that_never_opens(&cluster));
    let inspected = program.run(["engine", "inspect", &file]).assert_exit(7).assert_stderr(["OB7003", REASON]);
    assert!(inspected.text().contains("chaos-2") && !inspected.stderr.contains("all checks passed"), "{inspected}");
    let dir = cluster.folder().join("new");
    let (path, listen) = (dir.display().to_string(), free_addresses(1)[0].to_string());
    let start = ["start", "--data-dir", &path, "--listen", &listen, "--http", "off", "--engine", &file];
    program.run(start).assert_exit(7).assert_stderr([REASON]);
    program.run(["demo", "--keep", &path, "--engine", &file]).assert_exit(7).assert_stderr([REASON]);
    assert!(!dir.exists(), "nothing was created");
}

#[test]
fn an_existing_cluster_accepts_an_engine_that_does_not_open_on_empty_tables() {
    let mut cluster = Cluster::start(OUTBOARD, 1);
    let file = engine_that_never_opens(&cluster);
    cluster.terminate(1);
    let cluster = cluster.with_engine(&file).started();
    cluster.run(["put", "k", "v"]).ok();
    cluster.run(["engine", "push", &file, "--dry-run"]).ok().assert_stderr(["warning", REASON]);
    cluster.run(["engine", "upgrade", &file, "--dry-run"]).ok();
    cluster.run(["engine", "push", &file]).ok();
}

#[test]
fn a_node_that_has_never_run_warns_about_an_engine_that_does_not_open() {
    let cluster = Cluster::create(OUTBOARD, 1);
    let file = engine_that_never_opens(&cluster);
    let mut cluster = cluster.with_engine(&file);
    cluster.start_node(1);
    cluster.wait_for_log(1, "listens on");
    assert!(cluster.log(1).contains(REASON), "{}", cluster.log(1));
}
