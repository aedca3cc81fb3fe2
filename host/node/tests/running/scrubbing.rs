//! The worker that reads old segments of the log again.

use crate::fixture::{call, create_dirs, reply, start_node, take_leader, wait_for};
use outboard_node::{LogOptions, Node};
use outboard_test_support::{TestFolder, read_bytes};
use outboard_wire::status::NodeStatus;
use std::os::unix::fs::FileExt;
use std::time::Duration;

fn wait_for_status(node: &Node, what: &str, holds: impl Fn(&NodeStatus) -> bool) -> NodeStatus {
    wait_for(what, || node.gateway().report().map(|(report, ..)| report.status.clone()).filter(&holds))
}

#[test]
fn a_running_node_detects_and_removes_a_damaged_log_segment() {
    let options = LogOptions {
        segment_bytes: 4 << 10,
        scrub_bytes_per_second: 1 << 30,
        scrub_pause: Duration::from_millis(20),
        ..LogOptions::default()
    };
    let folder = TestFolder::create();
    let dirs = create_dirs(&folder, 3);
    let mut followers = Vec::from_iter(dirs.iter().map(|dir| start_node(dir, options.clone())));
    let leader = take_leader(&mut followers);
    for number in 0..60 {
        assert_eq!(call(&leader.gateway(), &format!("SET k{number} {}", "v".repeat(200))), reply("+OK\r\n"));
    }

    // The bit flips in place, because a node that reads a truncated file sees an error of the disk.
    let dir = &dirs[leader.id().0 as usize - 1];
    let segment = dir.join("log/00000001.wal");
    let bytes = read_bytes(&segment);
    let middle = bytes.iter().rposition(|byte| *byte != 0).expect("the segment is written") / 2;
    let file = std::fs::File::options().write(true).open(&segment).expect("the segment can be opened");
    file.write_all_at(&[bytes[middle] ^ 0x20], middle as u64).expect("the segment can be written");
    wait_for_status(&leader, "a log without the segment", |status| status.log_first > 1 && status.damage.is_none());
    wait_for("the deletion of the segment", || (!segment.exists()).then_some(()));
    assert_eq!(call(&leader.gateway(), "SET after 1"), reply("+OK\r\n"));

    // The damage has no effect on the next start, and the node has the state of the others.
    let applied = leader.gateway().summary().applied;
    leader.kill();
    let restarted = start_node(dir, options);
    assert!(!wait_for_status(&restarted, "a status", |_| true).suspended);
    for follower in &followers {
        wait_for_status(&restarted, "an equal state", |own| {
            let other = wait_for_status(follower, "a status", |_| true);
            own.state_hashes.iter().any(|hash| hash.index >= applied && other.state_hashes.contains(hash))
        });
    }
}
