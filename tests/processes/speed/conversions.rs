//! What the checks add to a conversion.

use super::{await_idle, filled_within, median, setting};
use outboard_client::Client;
use outboard_tests::{Cluster, MemoryWatch, runtime};
use std::time::Instant;

/// Changes between `kv` and the engine `CHECKS_ENGINE`, there and back in each round.
#[test]
#[ignore = "a measurement: the time and the memory of checking a conversion of a million keys"]
fn checks_manually() {
    let other = std::env::var("CHECKS_ENGINE").unwrap_or_else(|_| "redis".to_owned());
    let (nodes, keys) = (setting("CHECKS_NODES", 3) as usize, setting("CHECKS_KEYS", 1_000_000));
    let (cluster, _) = filled_within("512MiB", nodes, keys);
    let digests = [other.as_str(), "kv"].map(|engine| {
        let pushed = cluster.run(["engine", "push", engine, "-o", "json"]).ok().document();
        pushed["engine"]["digest"].as_str().expect("a digest").to_owned()
    });
    let memory = MemoryWatch::start(&cluster);
    let mut results = [Vec::new(), Vec::new()];
    for _ in 0..setting("CHECKS_ROUNDS", 3) {
        for (digest, results) in digests.iter().zip(&mut results) {
            await_idle(&cluster);
            results.push(runtime().block_on(change(&cluster, digest)));
            println!("{:?}", results.last());
            cluster.run(["engine", "finalize"]).ok();
        }
    }
    for (name, results) in [format!("kv -> {other}"), format!("{other} -> kv")].iter().zip(results) {
        let [conversion, check] = [0, 1].map(|part| median(results.iter().map(|result| result[part]).collect()));
        let pause = results.iter().map(|result| result[2]).fold(0.0, f64::max);
        let ratio = check / conversion;
        println!("{name}: converted in {conversion:.1} s, checked in {check:.1} s, {ratio:.2} times; pause {pause} µs");
    }
    println!("at most {} MiB resident", memory.finish().highest() >> 20);
}

/// Returns the seconds of the conversion, those from there to the switch, and its pause in µs.
async fn change(cluster: &Cluster, digest: &str) -> [f64; 3] {
    let client = Client::new(&cluster.client_context(), cluster.client_options()).expect("the context is valid");
    let began = Instant::now();
    let change = client.try_engine(digest, |_| {}).await.expect("the conversion succeeds");
    let conversion = began.elapsed();
    let upgraded = client.upgrade(digest, Some(change), |_| {}).await.expect("the checks pass");
    [conversion.as_secs_f64(), (began.elapsed() - conversion).as_secs_f64(), upgraded.pause_us as f64]
}
