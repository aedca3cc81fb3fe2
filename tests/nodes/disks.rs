//! Full disks: which requests still work, and how the cluster recovers.

use super::reply;
use crate::harness::TestCluster;
use outboard_wire::client::Response;
use std::time::{Duration, Instant};

/// More bytes than any disk has free.
const TOO_MUCH: u64 = 1 << 60;

async fn until_refused(cluster: &mut TestCluster, number: u64, refused: bool) -> Response {
    let deadline = Instant::now() + crate::harness::TEST_TIMEOUT;
    loop {
        let response = cluster.ask(number, &["SET", "new", "1"]).await;
        if matches!(response, Response::Rejected(_)) == refused {
            return response;
        }
        let deleted = cluster.ask(number, &["DEL", "new"]).await;
        // Without a leader, the write has no outcome.
        if response == reply("+OK\r\n") {
            assert_eq!(deleted, reply(":1\r\n"));
        }
        assert!(Instant::now() < deadline, "{response:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_majority_with_full_disks_stops_writes_that_add_data_on_all_nodes_and_nothing_else() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    assert_eq!(cluster.ask(1, &["SET", "old", "v"]).await, reply("+OK\r\n"));
    for full in [2, 3] {
        cluster.kill(full);
        cluster.reserve_disk(full, TOO_MUCH);
        cluster.restart(full).await;
    }
    cluster.until(3, "aware of the full disks", |status| status.full_disks == [2, 3]).await;
    let refused = until_refused(&mut cluster, 1, true).await;
    assert!(
        matches!(&refused, Response::Rejected(text) if text.contains("the disk of n2, n3 is almost full")),
        "{refused:?}"
    );
    assert_eq!(cluster.ask(3, &["GET", "old"]).await, reply("$1\r\nv\r\n"));
    assert_eq!(cluster.ask(3, &["DEL", "old"]).await, reply(":1\r\n"));
    // Engines can still be changed.
    cluster.push(1, outboard_embedded::KV_BASIC).await.expect("an engine");
    cluster.until(1, "the leader, as the only node with room", |status| status.role == "leader").await;

    cluster.kill(2);
    cluster.reserve_disk(2, 0);
    cluster.restart(2).await;
    until_refused(&mut cluster, 1, false).await;
    cluster.kill(3);
    cluster.reserve_disk(3, 0);
    cluster.restart(3).await;
    cluster.assert_equal_states().await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_full_disk_blocks_writes_only_while_the_majority_needs_its_node() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    cluster.kill(3);
    cluster.reserve_disk(3, TOO_MUCH);
    cluster.restart(3).await;
    cluster.until(3, "running for a second", |status| status.uptime_ms > 1_000).await;
    until_refused(&mut cluster, 1, false).await;
    cluster.kill(2);
    until_refused(&mut cluster, 1, true).await;
    cluster.restart(2).await;
    until_refused(&mut cluster, 1, false).await;
}
