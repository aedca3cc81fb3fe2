//! What the manual says about the standalone client of Valkey GLIDE, which expects exactly one
//! master among its addresses. `failover.rs` tests the cluster client.

use super::finding::without;
use super::{installation, recipes};
use crate::OUTBOARD;
use outboard_tests::{Cluster, Program};

#[test]
#[ignore = "needs outside programs"]
fn outside_standalone_glide_needs_one_address_or_static_discovery() {
    let [all, others @ ..] = try_configurations(&[]);
    assert!(all.contains("Primary conflict"), "{all}");
    assert_eq!(others, ["first: OK", "static: OK"]);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_standalone_glide_accepts_all_addresses_if_followers_are_replicas() {
    let [all, first, with_static] = try_configurations(&["--redis-sentinel-replicas"]);
    assert!(first.contains("No primary node found"), "{first}");
    assert_eq!([all, with_static], ["all: OK", "static: OK"]);
}

/// Returns the result of each configuration of the program. The first address is a follower's.
fn try_configurations(node_arguments: &[&str]) -> [String; 3] {
    let node = installation::node();
    let cluster = Cluster::create(OUTBOARD, 3).with_redis().with_arguments(node_arguments).started();
    let master = recipes::wait_until_ready(&cluster);
    let addresses = without(&cluster, master).into_iter().chain([master]).map(|n| cluster.redis(n).to_string().into());
    let arguments = [node.folder.join("glide_standalone.mjs").into_os_string(), "standalone".into()];
    let result = Program::new(node.program, cluster.folder()).run(arguments.into_iter().chain(addresses)).ok();
    // The library writes its log to stdout too.
    ["all:", "first:", "static:"].map(|label| {
        result.text().lines().find(|line| line.starts_with(label)).unwrap_or_else(|| panic!("{result}")).to_owned()
    })
}
