//! The faults, and the cluster that suffers them. After each fault, all three nodes serve again.

use super::run::{NODES, Shared};
use crate::OUTBOARD;
use crate::redis::engine::fields;
use outboard_sim::random::Random;
use outboard_tests::{Cluster, LinkConditions, Nemesis, Redis, Reply, wait_for};
use std::sync::atomic::Ordering;
use std::thread::sleep;
use std::time::Duration;

/// The fuel of a command. A write is deferred after an eighth of it, so a low limit makes deferrals
/// cheap.
const FUEL: &str = "400000000";
/// The lowest limit, which long scripts exceed.
const LOW_FUEL: &str = "100000000";
/// Longer than the five seconds in which a node answers a command.
const BEYOND_TIMEOUT: Duration = Duration::from_millis(6_500);

/// A kind of fault.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub(super) enum Fault {
    /// `leader transfer`.
    Transfer,
    /// SIGTERM and a restart.
    TerminateLeader,
    TerminateFollower,
    /// The leader becomes a learner, and then a voter again.
    DemoteLeader,
    /// `member remove`. A new, empty node then gets the same name and addresses.
    RemoveLeader,
    /// An upgrade to an extension of `redis`, a transfer, and a rollback.
    UpgradeAndRollback,
    /// The limit of fuel falls below what long scripts need, and rises again.
    LowerLimit,
    /// Many scripts that defer the writes behind them, with a transfer among them.
    LongScripts,
    /// SIGKILL and a restart.
    KillLeader,
    KillFollower,
    KillAll,
    /// SIGSTOP until there is another leader.
    FreezeLeader,
    FreezeFollower,
    FreezeLeaderBeyondTimeout,
    /// The leader has entries that it can commit only after their requests have timed out.
    FreezeFollowersBeyondTimeout,
    /// A partition that lasts until there is another leader.
    IsolateLeader,
    IsolateFollower,
    /// A follower can forward requests, but receives nothing.
    LoseRepliesBeyondTimeout,
    /// Packets are lost, and then repeated, delayed and reordered.
    BadNetwork,
}

impl Fault {
    /// Whether the fault always causes an election.
    pub(super) fn changes_leader(self) -> bool {
        use Fault::*;
        matches!(self, Transfer | TerminateLeader | DemoteLeader | RemoveLeader | KillLeader | KillAll)
            || self.silences_leader()
    }

    /// Whether only an election timeout ends the fault.
    fn silences_leader(self) -> bool {
        matches!(self, Fault::FreezeLeader | Fault::FreezeLeaderBeyondTimeout | Fault::IsolateLeader)
    }
}

/// Injects faults into its cluster.
pub(super) struct Injector {
    pub(super) cluster: Cluster,
    random: Random,
}

impl Injector {
    /// Starts a cluster that suits these faults.
    pub(super) fn start(seed: u64, faults: &[Fault]) -> Injector {
        let has_silence = faults.iter().any(|fault| fault.silences_leader());
        let create = if has_silence { Cluster::create_behind_proxy } else { Cluster::create };
        let cluster = create(OUTBOARD, NODES).with_redis().with_engine("redis");
        let cluster = cluster.with_arguments(["--redis-threads", "2"]).started();
        Injector { cluster, random: Random::of(seed, "faults") }
    }

    /// Sets the limit of fuel, and returns the steps of a loop that needs a quarter to half of it.
    pub(super) fn find_long_steps(&self) -> u64 {
        self.administer(&["limits", "set", "fuel", FUEL]);
        let mut steps = 100_000_u64;
        wait_for("a script that exceeds its fuel", || {
            let script = format!("for step = 1, {steps} do end");
            let reply = self.cluster.redis_client(1).call(["EVAL", &script, "0"]);
            steps *= if reply == Reply::Nil { 2 } else { 1 };
            reply.is_error_of("ERR").then_some(steps / 4)
        })
    }

    /// Waits for a leader, and returns its number and term.
    pub(super) fn leader(&self) -> (usize, u64) {
        self.leader_among(&self.cluster.all())
    }

    /// Asks only these nodes, because `status` would wait for a silent node.
    fn leader_among(&self, nodes: &[usize]) -> (usize, u64) {
        let ask = |n: &usize| {
            let info = fields(&mut Redis::connect(self.cluster.redis(*n)).ok()?, "outboard");
            Some((info["term"].parse::<u64>().ok()?, info["node_role"] == "leader", *n))
        };
        wait_for("a leader", || {
            nodes.iter().filter_map(ask).max().and_then(|(term, leads, n)| leads.then_some((n, term)))
        })
    }

    /// Injects a fault, reverts it, and waits until all nodes serve.
    pub(super) fn inject(&mut self, fault: Fault, leader: usize, shared: &Shared) {
        let followers: Vec<usize> = self.cluster.all().into_iter().filter(|n| *n != leader).collect();
        let follower = *self.random.pick(&followers);
        self.send_long_scripts(shared, 1);
        shared.faults.fetch_add(1, Ordering::Relaxed);
        match fault {
            Fault::Transfer => self.transfer(follower),
            Fault::TerminateLeader | Fault::TerminateFollower => {
                let node = if fault == Fault::TerminateLeader { leader } else { follower };
                assert_eq!(self.cluster.terminate(node), Some(0), "a node exits with code 0 after SIGTERM");
                self.hold(500);
            }
            Fault::DemoteLeader => {
                self.administer(&["member", "demote", &format!("n{leader}")]);
                self.leader_among(&followers);
                self.hold(1_000);
                self.administer(&["member", "promote", &format!("n{leader}")]);
                self.await_voters();
            }
            Fault::RemoveLeader => self.replace(leader),
            Fault::UpgradeAndRollback => {
                let file = self.cluster.engine_file("extension", outboard_test_engines::NOTARY_REDIS);
                self.cluster.run(["engine", "upgrade", &file, "--trial", "1s", "--yes"]).ok();
                self.send_long_scripts(shared, 2);
                self.transfer(follower);
                self.cluster.run(["engine", "rollback"]).ok();
            }
            Fault::LowerLimit => {
                self.administer(&["limits", "set", "fuel", LOW_FUEL]);
                self.send_long_scripts(shared, 5);
                self.administer(&["limits", "set", "fuel", FUEL]);
            }
            Fault::LongScripts => {
                self.send_long_scripts(shared, 5);
                self.transfer(follower);
            }
            Fault::KillLeader => {
                self.cluster.kill(leader);
                self.leader_among(&followers);
                self.hold(500);
            }
            Fault::KillFollower => {
                self.cluster.kill(follower);
                self.hold(2_000);
            }
            Fault::KillAll => self.cluster.kill_all(),
            Fault::FreezeLeader => self.freeze(&[leader], |this| _ = this.leader_among(&followers)),
            Fault::FreezeFollower => self.freeze(&[follower], |this| this.hold(3_000)),
            Fault::FreezeLeaderBeyondTimeout => self.freeze(&[leader], |this| {
                sleep(BEYOND_TIMEOUT);
                this.leader_among(&followers);
            }),
            Fault::FreezeFollowersBeyondTimeout => self.freeze(&followers, |_| sleep(BEYOND_TIMEOUT)),
            Fault::IsolateLeader => {
                self.cut(|from, to| from == leader || to == leader, |this| _ = this.leader_among(&followers));
            }
            Fault::IsolateFollower => self.cut(|from, to| from == follower || to == follower, |this| this.hold(4_000)),
            Fault::LoseRepliesBeyondTimeout => self.cut(|_, to| to == follower, |_| sleep(BEYOND_TIMEOUT)),
            Fault::BadNetwork => {
                let mut nemesis = Nemesis::new(self.random.number());
                nemesis.run_fault(&mut self.cluster, outboard_tests::Fault::Loss);
                nemesis.run_fault(&mut self.cluster, outboard_tests::Fault::Disorder);
            }
        }
        self.cluster.start_all();
        self.cluster.all().into_iter().for_each(|n| drop(self.cluster.redis_client(n)));
    }

    pub(super) fn transfer(&self, to: usize) {
        self.administer(&["leader", "transfer", &format!("n{to}")]);
    }

    fn replace(&mut self, node: usize) {
        let (name, dir) = (format!("n{node}"), self.cluster.dir(node).display().to_string());
        self.administer(&["member", "remove", &name]);
        assert_eq!(self.cluster.wait_for_end(node), Some(6), "a removed node stops");
        std::fs::remove_dir_all(&dir).expect("the directory exists");
        self.administer(&["member", "add", &format!("{name}={}", self.cluster.address(node)), "--out", &dir]);
        self.cluster.start_node(node);
        self.await_voters();
    }

    fn await_voters(&self) {
        wait_for("all nodes to vote", || {
            sleep(Duration::from_millis(200));
            let list = self.cluster.run(["member", "list", "-o", "json"]).ok().document();
            (list["members"].as_array()?.iter().filter(|member| member["voter"] == true).count() == NODES).then_some(())
        });
    }

    /// Repeats a command line until it succeeds. A node that lags can be a reason to refuse it.
    fn administer(&self, line: &[&str]) {
        wait_for(&line.join(" "), || {
            let result = self.cluster.run(line);
            if result.code != Some(0) {
                println!("repeating {line:?}: {}", result.stderr.lines().next().unwrap_or_default());
            }
            (result.code == Some(0)).then_some(())
        });
    }

    fn freeze(&mut self, nodes: &[usize], wait: impl FnOnce(&mut Injector)) {
        nodes.iter().for_each(|n| self.cluster.freeze(*n));
        wait(self);
        self.hold(300);
        nodes.iter().for_each(|n| self.cluster.thaw(*n));
    }

    fn cut(&mut self, is_cut: impl Fn(usize, usize) -> bool, wait: impl FnOnce(&mut Injector)) {
        for (from, to) in (1..=NODES).flat_map(|from| (1..=NODES).map(move |to| (from, to))) {
            self.cluster.proxy().set(from, to, LinkConditions { is_cut: is_cut(from, to), ..Default::default() });
        }
        wait(self);
        self.hold(300);
        self.cluster.proxy().heal();
    }

    fn send_long_scripts(&mut self, shared: &Shared, turns: usize) {
        for _ in 0..turns {
            shared.long_script_turn.fetch_add(1, Ordering::Relaxed);
            self.hold(300);
        }
    }

    /// Lets the clients work for a random time.
    fn hold(&mut self, ms_max: u64) {
        sleep(Duration::from_millis(self.random.between(ms_max / 10, ms_max)));
    }
}
