//! Reads depend on clocks only with a lease, and agree with writes on when a key expires.

use crate::stepped::harness::{SteppedCluster, command, reply};
use outboard_wire::client::{Owner, Request};

/// This is why the read lease is off by default. A hypervisor can pause a machine together with all
/// its clocks, and nothing on that machine shows how long the pause was.
#[test]
fn a_paused_leader_serves_a_stale_read_only_with_a_lease_and_only_if_its_clock_has_stopped() {
    for (has_lease, clock_stops) in [(false, true), (true, false), (true, true)] {
        let mut cluster = if has_lease { SteppedCluster::with_read_lease() } else { SteppedCluster::new() };
        cluster.set(0, "k", "old");
        cluster.pass_ticks(4);
        let leader = cluster.leader().expect("a leader has answered");
        let paused_at = cluster.now();
        let mut paused = cluster.take_out(leader);
        cluster.until_leader();
        cluster.set((leader + 1) % 3, "k", "new");

        let now = if clock_stops { paused_at } else { cluster.now() };
        let body = command(&["GET", "k"]);
        let mut read = paused.on_request(Owner::Client("admin".into()), Request { timeout_ms: 1_000, body }, now);
        paused.flush(now).and_then(|_| paused.queries_step(now)).expect("nothing fails");
        assert_eq!(read.poll(), Ok((has_lease && clock_stops).then(|| reply("$3\r\nold\r\n"))));
    }
}

#[test]
fn a_read_does_not_find_a_key_expired_that_an_entry_in_progress_renews() {
    // After one tick the read is dated back, and after three it waits.
    for (ticks, waits, has_lease) in [(1, false, false), (3, true, false), (1, false, true), (3, true, true)] {
        let mut cluster = if has_lease { SteppedCluster::with_read_lease() } else { SteppedCluster::with_engine(1) };
        cluster.set(0, "k", "v");
        cluster.pass_ticks(4);
        let leader = cluster.leader().expect("a leader has answered");
        let _taken = cluster.ask(leader, &["SET", "lock", "mine", "PX", "20"]);
        while cluster.step() {}

        // A quorum still confirms the leader, but commits nothing.
        (cluster.stalled, cluster.disconnected) = (Some(leader), Some((leader + 1) % 3));
        let renewed = cluster.ask(leader, &["PEXPIRE", "lock", "60000"]);
        (0..ticks).for_each(|_| cluster.tick());
        let mut read = cluster.ask(leader, &["GET", "lock"]);
        cluster.pass_ticks(2);
        let early = read.poll().expect("the node runs");
        assert_eq!(early.is_none(), waits, "{early:?}");
        assert_eq!(cluster.nodes[leader].metrics().lease_reads() > 0, has_lease);

        (cluster.stalled, cluster.disconnected) = (None, None);
        assert_eq!(cluster.answer(renewed), reply(":1\r\n"));
        assert_eq!(early.unwrap_or_else(|| cluster.answer(read)), reply("$4\r\nmine\r\n"));
    }
}
