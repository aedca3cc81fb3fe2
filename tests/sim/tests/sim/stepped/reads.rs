//! Reads depend on clocks only with a lease, and agree with writes on when a key expires.

use crate::stepped::harness::{SteppedCluster, command, command_with, reply};
use outboard_wire::client::{Consistency, Owner, Request, Response};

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

#[test]
fn follower_reads_are_linearizable_and_fail_without_a_leader() {
    let call = |cluster: &mut SteppedCluster, number: usize, words: &[&str], consistency| {
        let request = Request { timeout_ms: 5_000, body: command_with(words, consistency, None) };
        let now = cluster.now();
        let waiting = cluster.nodes[number].on_request(Owner::Client("admin".into()), request, now);
        cluster.answer(waiting)
    };
    let mut cluster = SteppedCluster::with_engine(1);
    cluster.set(0, "n", "0");
    // A follower forwards reads until it knows the log's time, which the leader sends every second.
    cluster.pass_ticks(40);
    for count in 1..=6 {
        // A write with the consistency `Follower` is an ordinary write.
        let consistency = if count <= 3 { Consistency::Linearizable } else { Consistency::Follower };
        let written = call(&mut cluster, count % 3, &["INCR", "n"], consistency);
        assert_eq!(written, Response::Reply(format!(":{count}\r\n").into()));
        for number in 0..3 {
            for consistency in [Consistency::Follower, Consistency::Linearizable] {
                let read = call(&mut cluster, number, &["GET", "n"], consistency);
                assert_eq!(read, Response::Reply(format!("$1\r\n{count}\r\n").into()));
            }
        }
    }
    cluster.until_equal_states();

    let leader = cluster.until_leader();
    let follower = (leader + 1) % 3;
    cluster.disconnected = Some(follower);
    let alone = call(&mut cluster, follower, &["GET", "n"], Consistency::Follower);
    assert!(matches!(alone, Response::NotDone(_)), "{alone:?}");
    assert_eq!(call(&mut cluster, follower, &["GET", "n"], Consistency::Stale), reply("$1\r\n6\r\n"));

    // A node that has restarted does not answer from its outdated tables.
    assert_eq!(cluster.call(leader, &["INCR", "n"]), reply(":7\r\n"));
    cluster.revive(follower);
    assert_eq!(call(&mut cluster, follower, &["GET", "n"], Consistency::Follower), reply("$1\r\n7\r\n"));
}
