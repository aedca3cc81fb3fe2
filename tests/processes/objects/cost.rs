//! Measures the figures of `host/docs/operating/object-storage.md`.

use super::seaweed::names;
use super::site::{ARCHIVE, PREFIX, Site, number, wait_for_word};
use crate::OUTBOARD;
use crate::archives::present;
use outboard_tests::{Cluster, Reply, wait_for};
use std::time::{Duration, Instant};

/// The lag is the time from a write's acknowledgement until a listing shows an object with it.
#[test]
#[ignore = "a benchmark"]
fn measure_the_requests_and_the_lag_of_an_archive_manually() {
    let (site, cluster) = (Site::encrypted(), Cluster::start_with_redis(OUTBOARD, 1));
    site.join(&cluster, "backup");
    let mut follower = site.write(&["follow", ARCHIVE]);
    wait_for_word(&mut follower, "base");
    let (bucket, mut client) = (site.store.bucket(PREFIX), cluster.redis_client(1));
    // The name of a piece of the log begins with its last index.
    let newest = || names(&bucket).iter().filter_map(|name| name.split('-').next()?.parse::<u64>().ok()).max();
    for (name, minutes, pause_ms) in [("steady", 5, Some(2)), ("sparse", 1, Some(7_300)), ("idle", 2, None)] {
        site.proxy.take_requests();
        let (end, objects) = (Instant::now() + Duration::from_secs(60 * minutes), names(&bucket).len());
        let (mut acknowledged, mut listings) = (Vec::new(), Vec::new());
        let mut list = || {
            listings.push((newest(), Instant::now()));
            std::thread::sleep(Duration::from_millis(100));
            listings[listings.len() - 1].0
        };
        std::thread::scope(|scope| {
            scope.spawn(|| {
                while let Some(pause_ms) = pause_ms.filter(|_| Instant::now() < end) {
                    // Only the sampled writes are INCR, so that `backup log` finds their entries.
                    assert!(!client.call(["INCR", "samples"]).is_error());
                    acknowledged.push(Instant::now());
                    for key in 0..(50 / pause_ms).max(1) {
                        assert_eq!(client.call(["SET", &key.to_string(), &format!("{key:100}")]), Reply::ok());
                        std::thread::sleep(Duration::from_millis(pause_ms).min(end - Instant::now()));
                    }
                }
            });
            while Instant::now() < end {
                list();
            }
        });
        let (requests, (last, content)) = (site.proxy.take_requests(), present(&cluster));
        wait_for("the follower", || list().filter(|index| *index >= last));
        println!("{name}, {minutes} min, to entry {last}: {requests:?}, objects {objects} -> {}", names(&bucket).len());
        let entries = site.read(&["log", ARCHIVE, "--command", "incr", "--limit", "100000"]).ok().documents();
        let lags = entries.iter().rev().zip(acknowledged.iter().rev()).map(|(entry, at)| {
            listings.iter().find(|(index, _)| *index >= Some(number(&entry["index"]))).unwrap().1 - *at
        });
        let mut lags: Vec<Duration> = lags.collect();
        lags.sort();
        if let Some(longest) = lags.last() {
            println!("  lag of {} writes: median {:.2?}, longest {longest:.2?}", lags.len(), lags[lags.len() / 2]);
        }
        let restored = site.read(&["restore", ARCHIVE, "--data-dir", &site.path(name)]).ok();
        assert_eq!(restored.document()["content"], content);
    }
}
