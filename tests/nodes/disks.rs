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
async fn a_voter_with_a_full_disk_stops_writes_that_add_data_on_all_nodes_and_nothing_else() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    assert_eq!(cluster.ask(1, &["SET", "old", "v"]).await, reply("+OK\r\n"));
    cluster.kill(2);
    cluster.reserve_disk(2, TOO_MUCH);
    cluster.restart(2).await;
    let refused = until_refused(&mut cluster, 1, true).await;
    assert!(
        matches!(&refused, Response::Rejected(text) if text.contains("the disk of n2 is almost full")),
        "{refused:?}"
    );
    assert_eq!(cluster.ask(3, &["GET", "old"]).await, reply("$1\r\nv\r\n"));
    assert_eq!(cluster.ask(3, &["DEL", "old"]).await, reply(":1\r\n"));
    // Engines and leaders can still be changed.
    cluster.push(1, outboard_embedded::KV_BASIC).await.expect("an engine");
    let leader = cluster.leader().await;
    assert!(matches!(cluster.transfer(leader, leader % 3 + 1).await, Response::Transferred { .. }));
    cluster.until(3, "aware of the full disk", |status| status.full_disks == [2]).await;

    cluster.kill(2);
    cluster.reserve_disk(2, 0);
    cluster.restart(2).await;
    until_refused(&mut cluster, 1, false).await;
    cluster.assert_equal_states().await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_full_disk_blocks_no_writes_while_its_node_is_down_or_a_learner() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    cluster.kill(3);
    cluster.reserve_disk(3, TOO_MUCH);
    cluster.restart(3).await;
    until_refused(&mut cluster, 1, true).await;
    cluster.kill(3);
    until_refused(&mut cluster, 1, false).await;

    cluster.restart(3).await;
    until_refused(&mut cluster, 1, true).await;
    let change = outboard_wire::access::MemberChange::Demote { node: 3 };
    assert_eq!(cluster.change(change, false).await, Response::Done);
    until_refused(&mut cluster, 1, false).await;
}
