//! How long an additive change of an extension takes beside many keys of its base.

use super::{median, setting};
use crate::OUTBOARD;
use crate::samples::{example, sample};
use outboard_client::Client;
use outboard_tests::{Cluster, runtime};
use std::time::Instant;

/// Gives 10,000 rows of `engines/examples/orders` a field and an index, in a cluster without other
/// keys and in one with `ADDITIVE_KEYS`, in turn.
#[test]
#[ignore = "a measurement: an additive change beside a million keys and beside none"]
fn additive_manually() {
    let [old, new] = [example("orders"), sample("orders_2")];
    let clusters = [0, setting("ADDITIVE_KEYS", 1_000_000)].map(|keys| {
        let cluster = Cluster::create(OUTBOARD, 1).with_engine(&old).started();
        let pushed = cluster.run(["engine", "push", &new, "--timeout", "5m", "-o", "json"]).ok().document();
        runtime().block_on(fill(&cluster, keys));
        (cluster, pushed["engine"]["digest"].as_str().expect("a digest").to_owned())
    });
    let mut seconds = [Vec::new(), Vec::new()];
    for _ in 0..setting("ADDITIVE_ROUNDS", 7) {
        for ((cluster, digest), seconds) in clusters.iter().zip(&mut seconds) {
            let began = Instant::now();
            let upgraded = cluster.run(["engine", "upgrade", digest, "--trial", "0s", "--strict"]).ok();
            seconds.push(began.elapsed().as_secs_f64());
            upgraded.assert_stderr(["ORDERS: + note, + by_total", "converted  20,001 records -> 30,001"]);
            cluster.run(["engine", "rollback"]).ok();
        }
    }
    println!("{seconds:.2?}");
    let [alone, beside] = seconds.map(median);
    println!("{alone:.2} s without keys, {beside:.2} s beside them: {:.2} times", beside / alone);
}

async fn fill(cluster: &Cluster, keys: u64) {
    let client = Client::new(&cluster.client_context(), cluster.client_options()).expect("the context is valid");
    for first in (0..keys).step_by(1_000) {
        let pairs = (first..first + 1_000).flat_map(|key| [format!("key {key}"), "v".repeat(64)]);
        client.command(["MSET".to_owned()].into_iter().chain(pairs).collect::<Vec<_>>()).await.expect("a write");
    }
    for first in (0..10_000).step_by(100) {
        let order = |id: u32| ["ORDER", "PLACE", &format!("customer {}", id % 977), &id.to_string()].map(str::to_owned);
        (first..first + 100)
            .fold(client.transaction(), |all, id| all.command(order(id)))
            .send()
            .await
            .expect("a write");
    }
}
