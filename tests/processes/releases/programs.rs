//! Compiles and runs the source programs of each release, and runs its built engine.

use super::{RELEASES, built_redis, fixture, unpacked};
use crate::{OUTBOARD, redis_stack};
use outboard_tests::{Cluster, runtime, utf8};
use serde_json::json;

#[allow(deprecated, unreachable_pub, clippy::all, reason = "these programs never change")]
#[path = "../../fixtures/releases/cf07655"]
mod of_cf07655 {
    pub mod client;
    pub mod engine;
    pub mod raft;
}

#[allow(deprecated, unreachable_pub, clippy::all, reason = "these programs never change")]
#[path = "../../fixtures/releases/654df0a"]
mod of_654df0a {
    pub mod client;
    pub mod engine;
    pub mod raft;
}

#[allow(deprecated, unreachable_pub, clippy::all, reason = "these programs never change")]
#[path = "../../fixtures/releases/e7a8f6e"]
mod of_e7a8f6e {
    pub mod client;
    pub mod engine;
    pub mod raft;
}

#[allow(deprecated, unreachable_pub, clippy::all, reason = "these programs never change")]
#[path = "../../fixtures/releases/7c94ccb"]
mod of_7c94ccb {
    pub mod client;
    pub mod engine;
    pub mod raft;
}

#[allow(deprecated, unreachable_pub, clippy::all, reason = "these programs never change")]
#[path = "../../fixtures/releases/7c4f287"]
mod of_7c4f287 {
    pub mod client;
    pub mod engine;
    pub mod raft;
}

#[allow(deprecated, unreachable_pub, clippy::all, reason = "these programs never change")]
#[path = "../../fixtures/releases/2fe0645b"]
mod of_2fe0645b {
    pub mod client;
    pub mod engine;
    pub mod raft;
}

#[allow(deprecated, unreachable_pub, clippy::all, reason = "these programs never change")]
#[path = "../../fixtures/releases/bc655f1f"]
mod of_bc655f1f {
    pub mod client;
    pub mod engine;
}

#[test]
fn the_sources_of_engines_run() {
    of_cf07655::engine::run();
    of_654df0a::engine::run();
    of_e7a8f6e::engine::run();
    of_7c94ccb::engine::run();
    of_7c4f287::engine::run();
    of_2fe0645b::engine::run();
    of_bc655f1f::engine::run();
}

#[test]
fn a_schema_is_the_layout_that_nodes_assume_for_the_built_engine() {
    assert_eq!(of_cf07655::engine::ENGINE.layout.to_string(), "visits/1");
}

#[test]
fn the_users_of_raft_run() {
    of_cf07655::raft::run();
    of_654df0a::raft::run().expect("the state is valid");
    of_e7a8f6e::raft::run().expect("the state is valid");
    of_7c94ccb::raft::run().expect("the state is valid");
    of_7c4f287::raft::run().expect("the state is valid");
    of_2fe0645b::raft::run().expect("the state is valid");
}

#[test]
fn the_clients_run() {
    let cluster = Cluster::start(OUTBOARD, 1);
    let context = cluster.client_context();
    runtime().block_on(of_cf07655::client::run(&context)).expect("the client of cf07655 succeeds");
    runtime().block_on(of_654df0a::client::run(&context)).expect("the client of 654df0a succeeds");
}

/// Starts a node with the engine `redis` of a release, and then a node with that of this version.
fn with_each_redis(release: &str) -> impl Iterator<Item = Cluster> {
    [true, false].into_iter().map(move |is_released| {
        let cluster = Cluster::create(OUTBOARD, 1).with_redis();
        let engine = if is_released { cluster.engine_file("redis", &built_redis(release)) } else { "redis".into() };
        cluster.with_engine(&engine).started()
    })
}

#[test]
fn the_client_of_e7a8f6e_runs_with_the_engine_redis_of_that_release_and_of_this_version() {
    for cluster in with_each_redis("e7a8f6e") {
        runtime().block_on(of_e7a8f6e::client::run(&cluster.client_context())).expect("the client succeeds");
    }
}

#[test]
fn the_client_of_7c94ccb_runs_with_the_engine_redis_of_that_release_and_of_this_version() {
    for cluster in with_each_redis("7c94ccb") {
        runtime().block_on(of_7c94ccb::client::run(&cluster.client_context())).expect("the client succeeds");
    }
}

#[test]
fn the_client_of_7c4f287_runs_with_the_engine_redis_of_that_release_and_of_this_version() {
    for cluster in with_each_redis("7c4f287") {
        drop(cluster.redis_client(1));
        runtime().block_on(of_7c4f287::client::run(&cluster.client_context())).expect("the client succeeds");
    }
}

/// Starts a node with the engine `redis-stack` of a release.
fn with_built_stack(release: &str) -> Cluster {
    let cluster = Cluster::create(OUTBOARD, 1);
    let engine = cluster.engine_file("stack", &unpacked(release, "redis-stack.wasm.gz"));
    cluster.with_engine(&engine).started()
}

#[test]
fn the_client_of_2fe0645b_runs_with_the_engine_redis_stack_of_that_release_and_of_this_version() {
    for cluster in [with_built_stack("2fe0645b"), Cluster::start_with(OUTBOARD, 1, redis_stack())] {
        runtime().block_on(of_2fe0645b::client::run(&cluster.client_context())).expect("the client succeeds");
    }
}

#[test]
fn the_client_of_bc655f1f_runs_with_the_engine_redis_stack_of_that_release_and_of_this_version() {
    for cluster in [with_built_stack("bc655f1f"), Cluster::start_with(OUTBOARD, 1, redis_stack())] {
        runtime().block_on(of_bc655f1f::client::run(&cluster.client_context())).expect("the client succeeds");
    }
}

#[test]
fn the_built_redis_stack_indexes_documents() {
    for release in ["7c4f287", "2fe0645b", "bc655f1f"] {
        let cluster = with_built_stack(release);
        let call = |line: &str| cluster.run(["call"].into_iter().chain(line.split(' '))).ok();
        call("FT.CREATE users ON JSON SCHEMA $.city AS city TAG");
        call(r#"JSON.SET user:1 $ {"city":"Oslo"}"#);
        call(r#"JSON.SET user:2 $ {"city":"Rome"}"#);
        let found = call("FT.SEARCH users (@city:{Oslo}) NOCONTENT");
        assert!(found.text().contains("user:1") && !found.text().contains("user:2"), "{release}: {found}");
    }
}

#[test]
fn the_built_engines_run_and_can_be_replaced_by_kv() {
    for release in RELEASES {
        let engine = fixture(release, "kv-basic.wasm");
        let cluster = Cluster::start_with(OUTBOARD, 1, utf8(&engine));
        cluster.run(["put", "color", release]).ok();
        assert_eq!(cluster.run(["scan", "--values"]).ok().text(), format!("color\t{release}"));
        let upgraded = cluster.run(["engine", "upgrade", "kv", "--trial", "0", "-o", "json"]).ok().document();
        assert_eq!((&upgraded["from"]["schema"], &upgraded["to"]["reads_schemas"]), (&json!(1), &json!([1])));
        assert_eq!(cluster.run(["get", "color"]).ok().text(), release);
    }
}
