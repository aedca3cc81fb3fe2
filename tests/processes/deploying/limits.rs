//! What a container imposes on a node: another user's volume, and a limit on memory.

use super::container::{self, Container, text, volume, yaml};
use super::network::{Network, wait_for_log};
use super::{packaging, unit_setting, write};
use outboard_tests::write_file;
use outboard_wire::limits::COMPILER_MEMORY_BYTES_MAX;

#[test]
#[ignore = "needs outside programs"]
fn outside_a_node_starts_on_a_volume_with_the_lost_and_found_of_root() {
    let network = Network::create(&[]);
    let user = container::user();
    let group = format!("0:{}", user.split_once(':').expect("UID:GID").1);
    for (name, owner, mode) in [("own", &user, "755"), ("shared", &group, "2775")] {
        let data = volume(&network, name, owner, mode);
        volume(&network, &format!("{name}/lost+found"), "0:0", "700");
        let container = Container::create(&network, &[(data, "/data")], Vec::new());
        container.exec("outboard cluster init --nodes n1=db1:4410 --out /data --dry-run").ok();
        for count in ["1", "2"] {
            let mut node = container.spawn(["outboard", "start"]);
            wait_for_log(&mut node, "listens on");
            assert_eq!(container.exec("outboard -c /data/admin.toml call incr starts").ok().text(), count);
        }
        let readable = container.machine.sh("find root/data -mindepth 1 -perm /077");
        assert_eq!(readable.text(), "", "only the owner can read the content");
    }
}

/// Plain files take the place of the control group, so the test sets how much memory is used.
#[test]
#[ignore = "needs outside programs"]
fn outside_an_engine_that_would_exceed_the_memory_of_the_container_fails_only_its_push() {
    let network = Network::create(&[]);
    let machine = network.machine();
    let group = machine.home().join("group");
    machine.sh("mkdir group; mount --bind group /sys/fs/cgroup");
    let set_used = |mib: u64| write(group.join("memory.current"), &(mib << 20).to_string());
    write(group.join("memory.max"), &(2_u64 << 30).to_string());
    write(group.join("memory.stat"), "inactive_file 1048576\n");
    set_used(300);
    let mut node = machine.outboard("start --data-dir data");
    wait_for_log(&mut node, "listens on");
    machine.outboard("put a 1").finish().ok();

    // With a custom section of one letter, these are engines that nobody has compiled yet.
    for (name, engine) in [(b'a', outboard_embedded::REDB), (b'b', outboard_embedded::KV_BASIC)] {
        let file = machine.home().join(format!("{}.wasm", char::from(name)));
        write_file(file, [engine, &[0, 2, 1, name]].concat());
    }
    set_used(2_000);
    let refused = machine.outboard("engine push a.wasm").finish();
    assert_ne!(refused.code, Some(0), "{refused}");
    refused.assert_stderr(["memory limit of 2048 MiB"]);
    assert_eq!(machine.outboard("call incr a").finish().ok().text(), "2");
    set_used(300);
    machine.outboard("engine push b.wasm").finish().ok();
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_unit_and_the_pod_outlive_a_compiler_that_uses_all_its_memory() {
    assert_eq!(unit_setting("OOMPolicy"), "continue");
    let _network = container::network(&[]);
    let objects = yaml(&packaging("kubernetes.yaml"));
    let set = objects.iter().find(|object| object["kind"] == "StatefulSet").expect("there is a StatefulSet");
    let limit = text(&set["spec"]["template"]["spec"]["containers"][0]["resources"]["limits"]["memory"]);
    let limit = limit.strip_suffix("Gi").and_then(|gib| gib.parse::<u64>().ok()).expect("a number of GiB") << 30;
    assert!(limit / 4 + COMPILER_MEMORY_BYTES_MAX < limit, "a node's default budget is a quarter of the limit");
}
