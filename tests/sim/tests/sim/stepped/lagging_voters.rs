//! Generated histories in which an old copy and the voters that lack a write are a majority. The write is
//! never destroyed, and they elect no leader if any running node has a reason to doubt the copy.

use crate::stepped::growing::GrowingCluster;
use crate::stepped::harness::{ok, reply};
use outboard_raft::NodeId;
use outboard_sim::random::Random;
use outboard_wire::access::{MemberChange, NodeRole};
use outboard_wire::peer::PeerMessage;
use std::collections::BTreeSet;
use std::ops::Range;

/// Long enough for every wait after a start, and for several elections.
const ELECTION_TICKS: u64 = 300;
/// Long enough for a report to arrive and be saved.
const REPORT_TICKS: u64 = 45;
/// For how long the nodes keep their logs after a voter has left.
const HOLD_TICKS: u64 = 100;

/// A cluster whose nodes are all down, except for those laggards that were only cut off.
struct Outage {
    cluster: GrowingCluster,
    /// The node that had the write, and now has its old copy.
    copy: u64,
    /// The other nodes that have the write.
    holders: Vec<u64>,
    laggards: Vec<u64>,
}

impl Outage {
    /// If `is_seen`, the laggards have seen the original with more than the copy has. The holders run for
    /// `last_ticks` after the write.
    fn new(random: &mut Random, is_seen: bool, last_ticks: Range<u64>) -> Outage {
        let mut cluster = GrowingCluster::new();
        let voters = *random.pick(&[3, 3, 5]);
        cluster.grow(voters - 1, NodeRole::Voter);
        cluster.persists_always = false;

        let mut holders: Vec<u64> = (1..=voters as u64).collect();
        let mut draw = || holders.remove(random.below(holders.len() as u64) as usize);
        let (copy, laggards): (u64, Vec<u64>) = (draw(), (0..voters / 2).map(|_| draw()).collect());
        (0..random.below(20)).for_each(|_| cluster.set(copy, "filler", "1"));
        cluster.until_equal_states();
        let disks = cluster.copy(copy);
        if is_seen {
            cluster.set(copy, "seen", "1");
            cluster.pass_ticks(REPORT_TICKS);
        }

        for id in &laggards {
            if random.percent(50) {
                cluster.kill(*id);
            }
        }
        cluster.cut_off.extend(&laggards);
        cluster.pass_ticks(60);
        (0..random.below(3)).for_each(|_| cluster.set(copy, "filler", "2"));
        cluster.set(copy, "later", "1");
        cluster.pass_ticks(last_ticks.start + random.below(last_ticks.end - last_ticks.start));

        holders.iter().for_each(|id| cluster.kill(*id));
        cluster.restore(copy, disks);
        cluster.stop(copy);
        cluster.cut_off.clear();
        Outage { cluster, copy, holders, laggards }
    }

    fn start_copy_and_laggards(&mut self) {
        self.cluster.have_led.clear();
        for id in self.laggards.iter().chain([&self.copy]) {
            if !self.cluster.runs(*id) {
                self.cluster.start(*id);
            }
        }
    }

    #[track_caller]
    fn assert_all_have_the_write(mut self, seed: u64) {
        self.cluster.until_equal_states();
        assert_eq!(self.cluster.call(self.copy, &["GET", "later"]), reply("$1\r\n1\r\n"), "seed {seed}");
        assert!(self.cluster.rejoined.is_empty() && self.cluster.fenced.is_empty(), "seed {seed}");
    }
}

/// Writes until the running nodes have dropped all earlier entries, if they keep no log.
fn compact(cluster: &mut GrowingCluster, through: u64) {
    cluster.persists_always = true;
    (0..8).for_each(|_| cluster.set(through, "long", &"x".repeat(2_000)));
    cluster.pass_ticks(HOLD_TICKS + REPORT_TICKS);
}

fn return_before_the_holders(seed: u64) {
    let random = &mut Random::new(seed);
    let mut outage = Outage::new(random, true, 0..3);
    outage.start_copy_and_laggards();
    for _ in 0..2 {
        outage.cluster.pass_ticks(ELECTION_TICKS);
        assert!(outage.cluster.have_led.is_empty(), "seed {seed}: {:?} lead", outage.cluster.have_led);
        outage.cluster.kill(outage.copy);
        outage.cluster.kill(*random.pick(&outage.laggards));
        outage.start_copy_and_laggards();
    }

    outage.holders.iter().for_each(|id| outage.cluster.start(*id));
    outage.assert_all_have_the_write(seed);
}

/// The holders do not know that the write is committed, and nobody can tell that there is a copy.
fn return_with_a_holder(seed: u64) {
    let random = &mut Random::new(seed);
    let mut outage = Outage::new(random, false, 0..1);
    outage.start_copy_and_laggards();
    outage.cluster.pass_ticks(random.below(8));
    outage.cluster.start(*random.pick(&outage.holders));
    outage.assert_all_have_the_write(seed);
}

/// No running node knows better than the copy.
fn return_unnoticed(seed: u64) {
    let random = &mut Random::new(seed);
    let mut outage = Outage::new(random, false, 25..60);
    outage.start_copy_and_laggards();
    let Outage { mut cluster, copy, holders, .. } = outage;
    cluster.set(copy, "stray", "1");

    holders.iter().for_each(|id| cluster.start(*id));
    cluster.pass_ticks(60);
    cluster.have_led.clear();
    cluster.pass_ticks(ELECTION_TICKS);
    assert!(cluster.have_led.is_empty(), "seed {seed}: {:?} lead", cluster.have_led);
    for id in holders {
        assert!(cluster.log_has(id, b"later"), "seed {seed}: n{id}");
    }
}

/// What has become of the write on a node that had it.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
enum Fate {
    InLog,
    InTables,
    SavedWithTables,
    SavedBeforeEntries,
    SavedBeforeSnapshot,
    SavedBeforeCrash,
    SavedBeforeRepair,
}

/// The holders have the write only in their logs, so not even they know better than the copy.
fn return_unnoticed_by_all(seed: u64) -> Vec<Fate> {
    let random = &mut Random::new(seed);
    let mut outage = Outage::new(random, false, 0..1);
    let replacement = *random.pick(&[Fate::SavedBeforeEntries, Fate::SavedBeforeSnapshot, Fate::SavedBeforeCrash]);
    let compacts = replacement != Fate::SavedBeforeEntries;
    if compacts {
        outage.cluster.log_keep_bytes = 0;
        outage.laggards.iter().for_each(|id| outage.cluster.stop(*id));
    }
    outage.start_copy_and_laggards();

    let Outage { mut cluster, copy, holders, .. } = outage;
    for _ in 0..=random.below(2) {
        cluster.stop(copy);
        cluster.start(copy);
        (0..=random.below(5)).for_each(|_| cluster.set(copy, "stray", "1"));
    }
    if compacts {
        compact(&mut cluster, copy);
    }

    cluster.restarts_after_snapshot = replacement == Fate::SavedBeforeCrash;
    cluster.may_diverge.extend(&holders);
    holders.iter().for_each(|id| cluster.start(*id));
    cluster.pass_ticks(ELECTION_TICKS);
    let fate = |id| {
        if cluster.log_has(id, b"later") {
            return Fate::InLog;
        }
        if cluster.has_saved_tables(id, "later") {
            return Fate::SavedWithTables;
        }
        assert!(cluster.has_saved(id, "later"), "seed {seed}: n{id} has destroyed the write");
        if cluster.diverged.contains(&id) { Fate::SavedBeforeRepair } else { replacement }
    };
    holders.into_iter().map(fate).collect()
}

/// A cluster whose leader is n1, and whose last voters have been away for a while. Returns the other followers.
fn before_a_snapshot_of_the_leader(random: &mut Random) -> (GrowingCluster, Vec<u64>) {
    let mut cluster = GrowingCluster::keeping(0);
    let voters = *random.pick(&[3, 3, 5]);
    cluster.grow(voters as usize - 1, NodeRole::Voter);
    cluster.persists_always = false;
    (0..random.below(5)).for_each(|_| cluster.set(1, "filler", "1"));
    cluster.pass_ticks(random.below(REPORT_TICKS));

    cluster.cut_off.extend(voters / 2 + 2..=voters);
    (0..random.below(3)).for_each(|_| cluster.set(1, "filler", "2"));
    cluster.pass_ticks(60);
    (cluster, (2..=voters / 2 + 1).collect())
}

/// The leader goes on in its old term, so its new entries look like those that it has forgotten.
fn return_with_memory(seed: u64) -> Vec<Fate> {
    let (mut twin, _) = before_a_snapshot_of_the_leader(&mut Random::new(seed));
    let random = &mut Random::new(seed);
    let (mut cluster, holders) = before_a_snapshot_of_the_leader(random);
    let term = cluster.node(1).raft().term();
    (0..random.below(3)).for_each(|_| cluster.set(1, "filler", "3"));
    cluster.set(1, "later", "1");
    match random.below(3) {
        0 => compact(&mut cluster, 1),
        ticks => cluster.pass_ticks((ticks - 1) * REPORT_TICKS),
    }

    holders.iter().for_each(|id| cluster.kill(*id));
    cluster.restore_with_memory(1, &mut twin);
    (0..random.below(20)).for_each(|_| cluster.send(1, &["SET", "early", "1"]));
    cluster.cut_off.clear();
    (0..16).for_each(|_| cluster.set(1, "stray", "1"));
    assert_eq!(cluster.node(1).raft().term(), term, "seed {seed}");
    if random.percent(70) {
        compact(&mut cluster, 1);
    }

    // A holder may restart again after it has heard how far the others are.
    cluster.may_diverge.extend(&holders);
    if random.percent(50) {
        cluster.loses = |message| matches!(message, PeerMessage::Raft(_));
        holders.iter().for_each(|id| cluster.start(*id));
        cluster.pass_ticks(2 * REPORT_TICKS);
        holders.iter().for_each(|id| cluster.kill(*id));
        cluster.loses = |_| false;
    }
    holders.iter().for_each(|id| cluster.start(*id));
    cluster.pass_ticks(ELECTION_TICKS);

    let fate = |id| {
        if cluster.has_saved(id, "later") {
            return if cluster.diverged.contains(&id) { Fate::SavedBeforeRepair } else { Fate::SavedBeforeSnapshot };
        }
        if cluster.has_saved_tables(id, "later") {
            return Fate::SavedWithTables;
        }
        // Voters that have got a snapshot from the leader are no witnesses, so an operator has to decide.
        let value = cluster.read_locally(id, "later");
        assert_eq!(value, reply("$1\r\n1\r\n"), "seed {seed}: n{id} has destroyed the write");
        assert!(cluster.node(id).status().diverged.is_some(), "seed {seed}: n{id}");
        Fate::InTables
    };
    holders.into_iter().map(fate).collect()
}

#[test]
fn a_leader_that_returns_with_its_memory_destroys_no_write() {
    let fates: BTreeSet<Fate> = (0..24).flat_map(return_with_memory).collect();
    let saved = [Fate::SavedWithTables, Fate::SavedBeforeSnapshot, Fate::SavedBeforeRepair];
    assert!(fates.is_superset(&saved.into()), "{fates:?}");
}

#[test]
fn a_voter_saves_the_writes_that_it_gives_up_for_those_of_an_unnoticed_copy() {
    let fates: BTreeSet<Fate> = (0..24).flat_map(return_unnoticed_by_all).collect();
    let saved = [Fate::SavedBeforeEntries, Fate::SavedBeforeSnapshot, Fate::SavedBeforeCrash, Fate::SavedBeforeRepair];
    assert!(fates.is_superset(&saved.into()), "{fates:?}");
}

#[test]
fn a_voter_does_not_save_the_writes_that_all_voters_have_had() {
    let mut cluster = GrowingCluster::keeping(0);
    cluster.grow(2, NodeRole::Voter);
    cluster.persists_always = false;
    cluster.set(1, "everywhere", "1");
    cluster.pass_ticks(REPORT_TICKS);
    cluster.set(1, "recent", "1");
    cluster.kill(1);

    compact(&mut cluster, 2);
    cluster.start(1);
    assert!(cluster.log_has(1, b"everywhere"));
    cluster.until_equal_states();
    assert!(!cluster.log_has(1, b"everywhere") && !cluster.has_saved(1, "everywhere"));
    assert!(cluster.has_saved(1, "recent") && !cluster.has_saved_tables(1, "everywhere"));
}

#[test]
fn a_copy_that_a_voter_has_seen_with_more_waits_for_the_voters_that_are_down() {
    (0..8).for_each(return_before_the_holders);
}

#[test]
fn after_a_start_the_longest_log_leads() {
    (0..12).for_each(return_with_a_holder);
}

#[test]
fn a_killed_voter_keeps_the_writes_that_an_unnoticed_copy_lacks() {
    (0..8).for_each(return_unnoticed);
}

#[test]
#[ignore = "slow"]
fn slow_no_write_is_overwritten_with_many_seeds() {
    for seed in 12..60 {
        return_before_the_holders(seed);
        return_with_a_holder(seed);
        return_unnoticed(seed);
        return_unnoticed_by_all(seed + 12);
        return_with_memory(seed + 12);
    }
}

/// The copy reaches the deposed leader and the voter with the write, but these two do not reach each other.
#[test]
fn a_copy_gives_a_deposed_leader_no_majority() {
    let mut cluster = GrowingCluster::new();
    cluster.grow(2, NodeRole::Voter);
    let copy = cluster.copy(3);
    let deposed = cluster.freeze(1);
    cluster.set(2, "later", "1");
    cluster.pass_ticks(REPORT_TICKS);

    cluster.stop(3);
    cluster.pass_ticks(60);
    cluster.restore(3, copy);
    cluster.loses = |message| matches!(message, PeerMessage::Raft(it) if it.from == NodeId(2));
    cluster.until("the proof", |cluster| cluster.node(3).is_proven_copy());
    cluster.cut_off.insert(1);
    cluster.bridge = Some(3);
    cluster.thaw(1, deposed);
    cluster.pass_ticks(1);
    assert_ne!(cluster.call(1, &["SET", "stray", "1"]), ok());

    cluster.loses = |_| false;
    cluster.cut_off.clear();
    cluster.until_equal_states();
    assert_eq!(cluster.call(1, &["GET", "later"]), reply("$1\r\n1\r\n"));
}

/// The first entry that n2 applies after n3 has left is one that n3 has too.
#[test]
fn a_voter_keeps_its_later_writes_although_one_was_on_its_way_when_another_voter_left() {
    let mut cluster = GrowingCluster::new();
    cluster.grow(2, NodeRole::Voter);
    cluster.persists_always = false;
    cluster.loses = |message| matches!(message, PeerMessage::Raft(it) if it.to == NodeId(2));
    cluster.set(1, "both", "1");
    let copy = cluster.copy(1);
    cluster.kill(3);
    cluster.tick();
    cluster.loses = |_| false;
    cluster.pass_ticks(REPORT_TICKS);
    cluster.set(1, "later", "1");
    cluster.pass_ticks(REPORT_TICKS);

    cluster.kill(2);
    cluster.restore(1, copy);
    cluster.start(3);
    cluster.set(3, "stray", "1");
    cluster.start(2);
    cluster.pass_ticks(ELECTION_TICKS);
    assert!(cluster.log_has(2, b"later"));
}

/// Snapshots of all machines are never from the same moment.
#[test]
fn copies_of_all_voters_go_on_from_the_latest_one() {
    let mut cluster = GrowingCluster::new();
    cluster.grow(2, NodeRole::Voter);
    let copies = [1, 2, 3].map(|id| {
        cluster.set(1, "last", &id.to_string());
        cluster.pass_ticks(REPORT_TICKS);
        (id, cluster.copy(id))
    });

    cluster.set(1, "last", "4");
    copies.into_iter().for_each(|(id, copy)| cluster.restore(id, copy));
    cluster.until_equal_states();
    assert_eq!(cluster.call(1, &["GET", "last"]), reply("$1\r\n3\r\n"));
}

/// The voter that the copy has last heard of is gone for good.
#[test]
fn a_copy_waits_for_no_voter_that_was_removed() {
    let mut cluster = GrowingCluster::new();
    cluster.grow(2, NodeRole::Voter);
    let copy = cluster.copy(2);
    cluster.stop(3);
    cluster.change(1, MemberChange::Remove { node: 3 });
    cluster.pass_ticks(REPORT_TICKS);

    cluster.restore(2, copy);
    cluster.start(1);
    cluster.set(2, "again", "1");
}

#[test]
fn a_node_that_has_only_lagged_votes_while_another_one_is_down() {
    for (laggard, gone) in [(1, 2), (2, 1), (3, 2)] {
        let mut cluster = GrowingCluster::new();
        cluster.grow(2, NodeRole::Voter);
        cluster.persists_always = false;
        cluster.set(1, "seen", "1");
        cluster.pass_ticks(REPORT_TICKS);
        cluster.kill(laggard);
        cluster.set(gone, "later", "1");
        cluster.pass_ticks(REPORT_TICKS);

        cluster.kill(gone);
        cluster.start(laggard);
        cluster.set(laggard, "again", "1");
        assert_eq!(cluster.call(laggard, &["GET", "later"]), reply("$1\r\n1\r\n"));
    }
}
