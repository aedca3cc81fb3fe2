//! Commands that need temporary files, where `/tmp` is missing or small.

use super::container::{self, Container, volume};
use super::network::{Network, wait_for_log};
use outboard_tests::{Running, wait_for};

/// Starts a node in a container with the volumes `data` and `archive`.
fn start(network: &Network, engine: &str) -> (Container, Running) {
    let mount = |name, path| (volume(network, name, &container::user(), "700"), path);
    let mounts = [mount("data", "/data"), mount("archive", "/archive")];
    let container = Container::create(network, &mounts, vec!["OUTBOARD_CONTEXT=/data/admin.toml".to_owned()]);
    let mut node = container.spawn(["outboard", "start", "--engine", engine]);
    wait_for_log(&mut node, "listens on");
    (container, node)
}

#[test]
#[ignore = "needs outside programs"]
fn outside_imports_work_in_a_container_without_tmp() {
    let network = Network::create(&["redis-server", "redis-cli"]);
    let (first, _node) = start(&network, "redis");
    let redis = "redis-server --bind 127.0.0.1 --repl-diskless-sync-delay 0";
    let _redis = first.machine.spawn(redis.split(' '));
    wait_for("Redis", || (first.exec("redis-cli set a 1").text() == "OK").then_some(()));

    let import = "outboard import --from redis://127.0.0.1:6379 --follow --switch";
    first.exec(&format!("env -u TMPDIR {import}")).assert_stderr(["/tmp", "set TMPDIR"]);
    first.exec(import).ok();
    first.spawn(["sh", "-ec", "outboard export - | gzip | outboard import -"]).finish().ok();
    assert_eq!(first.exec("outboard get a").ok().text(), "1");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_restores_work_in_a_container_without_tmp() {
    let network = Network::create(&[]);
    // Each restore compiles the engine, so this one is small.
    let (first, node) = start(&network, "kv");
    first.exec("outboard put a 1").ok();
    let follower = first.spawn(["outboard", "backup", "follow", "/archive"]);
    wait_for("a base", || follower.stdout_text().contains("base").then_some(()));
    drop((follower, node));

    let mount = |name, path| (volume(&network, name, &container::user(), "700"), path);
    let mounts = [mount("new", "/data"), mount("archive", "/archive"), mount("disk", "/var/tmp"), mount("tmp", "/tmp")];
    let second = Container::create(&network, &mounts, Vec::new());
    second.machine.sh("mount -t tmpfs -o size=64k tmpfs root/tmp");
    let dry_run = "outboard backup restore /archive --dry-run";
    second.exec(&format!("env TMPDIR=/tmp {dry_run}")).assert_stderr(["room for the data in /tmp; set TMPDIR"]);
    second.exec(&format!("env -u TMPDIR {dry_run}")).ok();
    // As if the container ran under another user ID.
    second.exec("chmod 500 /data").ok();
    second.exec(dry_run).ok();
    second.exec("chmod 700 /data").ok();
    second.machine.sh("umount root/var/tmp");
    second.exec(dry_run).ok();
    assert_eq!(second.exec("ls -A /data").ok().text(), "");
    // A dry run that is killed leaves this behind.
    second.exec("mkdir /data/outboard-tmp-Ab12Cd").ok();
    second.exec("outboard backup restore /archive").ok();
}
