//! Commands that root runs on the directories of a service leave them to the service's user.

use crate::OUTBOARD;
use outboard_tests::{Cluster, free_addresses, is_root, require};
use std::fs;
use std::os::unix::fs::{MetadataExt, symlink};
use std::process::Command;

fn output(line: &[&str]) -> String {
    let output = Command::new(line[0]).args(&line[1..]).output().expect("the program exists");
    assert!(output.status.success(), "{line:?}: {output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
#[ignore = "needs outside programs"]
fn outside_every_offline_command_keeps_the_owner_of_its_directory() {
    require(is_root(), "root");
    let mut cluster = Cluster::start(OUTBOARD, 3);
    let folder = cluster.folder().display().to_string();
    let path = |name: &str| format!("{folder}/{name}");
    let (n1, ca, backup) = (path("cluster/n1"), path("cluster/ca"), path("backup"));
    let keeps_owner = |cluster: &Cluster, dir: &str, line: &[&str]| {
        fs::create_dir_all(dir).expect("writable");
        output(&["chown", "-hR", "10001:10002", &format!("{dir}/.")]);
        cluster.run(line).ok();
        let others = ["(", "!", "-uid", "10001", "-o", "!", "-gid", "10002", ")"];
        assert_eq!(output(&[&["find", "-H", &format!("{dir}/.")], &others[..]].concat()), "", "{line:?}");
    };
    cluster.run(["backup", "save", &backup]).ok();
    let (added, restored, formed) = (path("added"), path("restored"), path("formed"));
    let learner = format!("n4={}", free_addresses(1)[0]);
    keeps_owner(&cluster, &added, &["member", "add", &learner, "--learner", "--out", &added]);
    cluster.kill_all();
    keeps_owner(&cluster, &restored, &["backup", "restore", &backup, "--data-dir", &restored]);
    keeps_owner(&cluster, &formed, &["cluster", "init", "--nodes", &learner, "--out", &formed]);
    keeps_owner(&cluster, &n1, &["cluster", "admin", &n1]);
    keeps_owner(&cluster, &n1, &["cluster", "renew", &n1, "--ca", &ca]);
    keeps_owner(&cluster, &n1, &["cluster", "renew", &format!("{n1}/admin.toml"), "--ca", &ca]);

    // The tables are on another disk, and a link leads to a file of root.
    let (tables, secret) = (path("tables"), path("secret"));
    fs::rename(format!("{n1}/tables"), &tables)
        .and_then(|()| symlink(&tables, format!("{n1}/tables")))
        .expect("linked");
    fs::write(&secret, "").and_then(|()| symlink(&secret, format!("{n1}/soft"))).expect("linked");
    output(&["chown", "-R", "10001:10002", &tables]);
    keeps_owner(&cluster, &n1, &["recover", "plan", &n1]);
    keeps_owner(&cluster, &n1, &["recover", "apply", &n1, "--yes"]);
    assert_eq!(output(&["find", &tables, "!", "-uid", "10001"]), "");
    fs::hard_link(&secret, format!("{n1}/hard")).expect("linked");
    cluster.run(["cluster", "admin", &n1]).ok();
    assert_eq!(fs::metadata(&secret).expect("it exists").uid(), 0);
}
