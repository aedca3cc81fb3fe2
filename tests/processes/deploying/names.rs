//! Names that appear late, and names with addresses that don't work.

use super::network::{Machine, Network, wait_for_log};
use super::{unit_setting, utf8};
use crate::OUTBOARD;
use outboard_tests::Running;

/// Starts the first node as `db1`, and returns it with a token for two more.
fn found(machine: &Machine) -> (Running, String) {
    let mut node = machine.outboard("start --data-dir data --listen 0.0.0.0:4410 --advertise db1");
    wait_for_log(&mut node, "listens on");
    let token = machine.outboard("token create --uses 2 -e 127.0.0.1").finish().ok().text().to_owned();
    (node, token)
}

#[test]
#[ignore = "needs outside programs"]
fn outside_nodes_find_each_other_as_soon_as_their_names_exist() {
    let network = Network::create(&[]);
    let machines = [(); 3].map(|()| network.machine());
    let out = network.path("cluster");
    let out = utf8(&out);
    network
        .hub
        .outboard(&format!("cluster init --nodes n1=db1:4410,n2=db2:4410,n3=db3:4410 --out {out}"))
        .finish()
        .ok();
    let without_name = machines[2].outboard(&format!("start --data-dir {out}/n3 --timeout 1s")).finish();
    without_name.assert_exit(5).assert_stderr(["cannot resolve db3"]);
    let mut waiting = machines[2].outboard(&format!("start --data-dir {out}/n3 --timeout 9m"));
    wait_for_log(&mut waiting, "trying again");
    waiting.interrupt();
    waiting.finish().ok();

    // The last node needs its own name to listen.
    let flags = [" --listen 0.0.0.0:4410", " --listen 0.0.0.0:4410", ""];
    let mut nodes = [0, 1, 2].map(|n| machines[n].outboard(&format!("start --data-dir {out}/n{}{}", n + 1, flags[n])));
    for node in &mut nodes {
        wait_for_log(node, "cannot resolve");
    }
    network.set_names((1..).zip(&machines).map(|(n, machine)| format!("{} db{n}", machine.ipv4())));
    // Nodes resolve the names of connected peers only every 30 s.
    network.hub.outboard(&format!("-c {out}/admin.toml put a 1 --timeout 25s")).finish().ok();
    network.hub.wait_for_voters(&format!("{out}/admin.toml"), 3);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_join_waits_for_a_name_and_then_exits_so_that_systemd_tries_again() {
    let network = Network::create(&[]);
    let [first, second] = [(); 2].map(|()| network.machine());
    let (_first, token) = found(&first);
    let join = format!("OUTBOARD_JOIN=db1:4410 OUTBOARD_TOKEN={token}");
    let start = unit_setting("ExecStart").replace("/usr/bin/outboard", OUTBOARD).replace("/var/lib/", "");
    let service = |settings: &str| second.spawn(["sh", "-c", &format!("{join} {settings} exec {start}")]);
    service("OUTBOARD_TIMEOUT=1s").finish().assert_exit(5).assert_stderr(["cannot resolve db1"]);
    assert!(!unit_setting("RestartPreventExitStatus").split(' ').any(|code| code == "5"));

    let mut node = service("");
    wait_for_log(&mut node, "trying again");
    network.set_names([format!("{} db1", first.ipv4())]);
    first.wait_for_voters("default", 2);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_cluster_on_ipv4_forms_although_its_names_list_ipv6_first() {
    let network = Network::create(&[]);
    let [first, second, third] = [(); 3].map(|()| network.machine());
    // The IPv6 address of db1 reports a closed port, and that of db2 is silent.
    let addresses = [(first.ipv6(), 1), (first.ipv4(), 1), ("2001:db8::99".to_owned(), 2), (second.ipv4(), 2)];
    network.set_names(addresses.map(|(address, n)| format!("{address} db{n}")));
    assert!(third.sh("getent ahosts db1").text().starts_with(&first.ipv6()));

    let (_first, token) = found(&first);
    let _second = second.outboard(&format!("join db1 {token} --listen 0.0.0.0:4410 --advertise db2"));
    first.wait_for_voters("default", 2);
    let _third = third.outboard(&format!("join db1 {token}"));
    first.wait_for_voters("default", 3);
    let token = first.outboard("token create --client writer").finish().ok().text().to_owned();
    network.hub.sh(&format!("unset OUTBOARD_ENGINE OUTBOARD_DISK_RESERVE; '{OUTBOARD}' join db2 {token}"));
    network.hub.outboard("put a 1").finish().ok();
    assert_eq!(network.hub.outboard("get a -e db2 --consistency follower").finish().ok().text(), "1");
}
