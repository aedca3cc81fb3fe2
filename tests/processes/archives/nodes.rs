//! Nodes that keep the archive themselves, and new clusters that start from an archive or a backup.

use super::health::wait_for_status;
use super::{number, path_in, present};
use crate::OUTBOARD;
use crate::encryption::{ANA, BEN};
use outboard_tests::{Cluster, Writer, free_addresses, wait_for};
use serde_json::{Value, json};

/// Waits until the only archive is healthy and has what is committed now, and returns its document.
pub(crate) fn archived(cluster: &Cluster) -> Value {
    let commit = cluster.status().commit();
    wait_for("the archive", || {
        let listed = cluster.run(["backup", "list", "-o", "json"]).ok().document();
        let [archive] = &listed["archives"].as_array()?[..] else { return None };
        (archive["healthy"] == true && number(&archive["last"]["index"]) >= commit).then(|| archive.clone())
    })
}

/// The number of the node that writes an archive.
pub(crate) fn writer_of(archive: &Value) -> usize {
    archive["writer"].as_str().and_then(|name| name[1..].parse().ok()).expect("a node writes")
}

fn with_archive(nodes: usize) -> (Cluster, String) {
    let cluster = Cluster::create(OUTBOARD, nodes).with_engine("kv-basic");
    let dir = path_in(&cluster, "archive");
    (cluster.with_arguments(["--archive", &dir, "--archive-encrypt-to", ANA.public, "--archive-max-lag", "10s"]), dir)
}

#[test]
#[ignore = "slow"]
fn slow_another_node_continues_the_archive_and_a_new_cluster_starts_with_its_data_limits_and_audit_trail() {
    let (cluster, archive) = with_archive(3);
    let mut cluster = cluster.started();
    let first = archived(&cluster);
    let writer = Writer::start(&cluster);
    writer.wait_for_more(100);
    cluster.kill(writer_of(&first));
    writer.wait_for_more(100);
    writer.finish();
    cluster.run(["limits", "set", "fuel", "123456789"]).ok();
    let exported = cluster.run(["export", "-"]).ok().documents();
    let trail = cluster.run(["audit", "-o", "jsonl"]).ok().documents();
    present(&cluster);
    let last = archived(&cluster);
    assert!(last["writer"] != first["writer"] && last["base"] == first["base"], "{first} {last}");
    cluster.kill_all();

    let key = ANA.file(cluster.folder());
    let start = |dir: &str, flags: &[&str]| {
        let listen = free_addresses(1)[0].to_string();
        cluster.program().spawn(["start", "--data-dir", dir, "--listen", &listen, "--http", "off"].iter().chain(flags))
    };
    for (flags, exit, text) in [
        (&["--restore-from", &archive][..], 6, "--restore-identity FILE"),
        (&["--restore-from", &archive, "--archive", &archive], 2, "add --archive-encrypt-to"),
        (&["--archive", &archive], 2, "add --restore-from"),
        (&["--restore-identity", &key], 2, "--restore-from is missing"),
    ] {
        start(&path_in(&cluster, "refused"), flags).finish().assert_exit(exit).assert_stderr([text]);
        assert!(!cluster.folder().join("refused").exists());
    }
    for source in [archive, path_in(&cluster, "present.obk")] {
        let dir = format!("{source}.new");
        let context = format!("{dir}/admin.toml");
        let run = |line: &[&str]| cluster.program().run(["-c", &context].iter().chain(line));
        let flags = ["--restore-from", &source, "--restore-identity", &key, "--archive", &format!("{source}.2")];
        let node = start(&dir, &flags);
        wait_for("the new cluster", || run(&["status"]).code.filter(|code| *code == 0));
        assert!(run(&["export", "-"]).ok().documents() == exported);
        assert!(run(&["limits", "-o", "json"]).ok().text().contains("123456789"));
        let continued = run(&["audit", "-o", "jsonl"]).ok().documents();
        let facts = |record: &Value| ["number", "time_ms", "who", "action"].map(|field| record[field].clone());
        assert!(trail.len() > 1 && trail.iter().map(facts).eq(continued[..trail.len()].iter().map(facts)));
        assert!(continued[trail.len()..].iter().any(|record| record["action"] == "backup restore"));

        // The same command later starts the node with its own data.
        run(&["put", "after", "the restore"]).ok();
        drop(node);
        let node = start(&dir, &flags);
        wait_for("the node", || node.stderr_text().contains("the cluster is told").then_some(()));
        wait_for("the key", || (run(&["get", "after"]).text() == "the restore").then_some(()));
    }
}

#[test]
#[ignore = "slow"]
fn slow_a_node_with_a_key_replaces_a_writer_without_one_and_keys_that_differ_are_reported() {
    let cluster = Cluster::create(OUTBOARD, 2).with_engine("kv-basic");
    let dir = path_in(&cluster, "archive");
    let mut cluster = cluster.with_arguments(["--archive", &dir, "--archive-max-lag", "30s"]).started();
    let restart = |cluster: &mut Cluster, node, keys: &[&str]| {
        cluster.terminate(node);
        cluster.set_environment(node, vec![("OUTBOARD_ARCHIVE_ENCRYPT_TO".to_owned(), keys.join(","))]);
        cluster.start_node(node);
    };
    let first = writer_of(&archived(&cluster));
    wait_for_status(&cluster, 0, &["not encrypted"]);

    restart(&mut cluster, 3 - first, &[ANA.public]);
    wait_for_status(&cluster, 0, &[&format!("n{first} has other public keys"), "  encrypted"]);
    assert_eq!(archived(&cluster)["encrypted_to"], json!([ANA.public]));
    restart(&mut cluster, first, &[BEN.public]);
    wait_for_status(&cluster, 10, &["uses no public key of"]);
    restart(&mut cluster, first, &[ANA.public, BEN.public]);
    wait_for_status(&cluster, 0, &["has other public keys"]);
    restart(&mut cluster, 3 - first, &[BEN.public, ANA.public]);
    wait_for("the same keys", || {
        Some(cluster.run(["status"])).filter(|status| status.code == Some(0) && !status.text().contains("public key"))
    });
}

#[test]
#[ignore = "slow"]
fn slow_the_archive_of_a_mixed_cluster_is_unhealthy_until_all_members_have_slots() {
    let (mut cluster, _) = with_archive(2);
    cluster.set_environment(2, vec![("TEST_FORMAT_LEVEL".to_owned(), "7".to_owned())]);
    cluster.start_all();
    wait_for_status(&cluster, 10, &["it begins when all members run this version"]);
    cluster.terminate(2);
    cluster.set_environment(2, Vec::new());
    cluster.start_node(2);
    archived(&cluster);
}

/// A restored cluster gives every new member a snapshot, and so does a recovered one.
#[test]
#[ignore = "slow"]
fn slow_a_writer_that_has_joined_by_a_snapshot_copies_the_log_from_a_peer() {
    let mut cluster = Cluster::start_with(OUTBOARD, 2, "kv-basic");
    cluster.kill_all();
    cluster.run(["recover", "apply", "--yes", outboard_tests::utf8(cluster.dir(1))]).ok();
    let settings = [("OUTBOARD_ARCHIVE", path_in(&cluster, "archive")), ("OUTBOARD_ARCHIVE_MAX_LAG", "10s".to_owned())];
    let settings = Vec::from(settings.map(|(name, value)| (name.to_owned(), value)));
    cluster.set_environment(1, settings.clone());
    cluster.start_node(1);
    let first = archived(&cluster);
    cluster.terminate(1);
    cluster.set_environment(1, Vec::new());
    cluster.start_node(1);
    cluster.run(["put", "without", "a writer"]).ok();
    let joined = cluster.add_learner();
    cluster.set_environment(joined, settings);
    cluster.start_node(joined);
    let last = archived(&cluster);
    assert!(last["first"] == first["first"] && last["gap"].is_null(), "{first} {last}");
    cluster.wait_for_log(joined, "node=\"n1\"");
}
