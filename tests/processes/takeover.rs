//! Measures how long a write of the native client takes after the leader is killed.
//!
//! ```text
//! cargo test --release --test processes -- --ignored --nocapture takeover
//! ```

use crate::OUTBOARD;
use outboard_client::Client;
use outboard_tests::{Cluster, runtime};
use std::time::{Duration, Instant};

/// Number of leaders that are killed.
const TAKEOVERS: usize = 20;

#[test]
#[ignore = "a measurement: how long a write takes when the leader is killed"]
fn takeover_manually() {
    let mut cluster = Cluster::start(OUTBOARD, 3);
    let runtime = runtime();
    let mut waited: Vec<Duration> = (0..TAKEOVERS)
        .map(|trial| {
            cluster.settled();
            let options = cluster.client_options();
            let client = Client::new(&cluster.client_context(), options).expect("the context is valid");
            runtime.block_on(client.set("k", "before")).expect("the write succeeds");
            let leader = cluster.leader();
            cluster.kill(leader);
            let killed = Instant::now();
            runtime.block_on(client.set("k", trial.to_string())).expect("the write succeeds");
            let waited = killed.elapsed();
            cluster.start_node(leader);
            waited
        })
        .collect();
    waited.sort_unstable();
    let median = waited[TAKEOVERS / 2];
    println!("first write after kill -9 of the leader: median {median:?} of {TAKEOVERS}, all: {waited:?}");
}
