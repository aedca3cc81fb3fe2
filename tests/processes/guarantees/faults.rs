//! The faults, and the cluster that suffers them. After each fault, all nodes run again.

use super::run::{NODES, Shared};
use crate::OUTBOARD;
use crate::disks::{fill, occupy};
use outboard_sim::random::Random;
use outboard_tests::{Cluster, LinkConditions, Redis, Reply, Tmpfs, wait_for};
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
/// The shortest and the longest time of a fault that lasts "for a while", in milliseconds. Such a
/// fault may end before, during or after an election.
const WHILE_MS: (u64, u64) = (200, 6_000);
const DISK_MEGABYTES: u32 = 256;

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
    /// The largest minority is down for a while.
    KillMinority,
    /// All nodes are down for a while.
    Outage,
    /// SIGSTOP until there is another leader.
    FreezeLeader,
    FreezeFollower,
    FreezeLeaderBeyondTimeout,
    /// The leader has entries that it can commit only after their requests have timed out.
    FreezeFollowersBeyondTimeout,
    /// SIGSTOP for a while, of any node.
    FreezeAny,
    /// A partition that lasts until there is another leader.
    IsolateLeader,
    IsolateFollower,
    /// A follower can forward requests, but receives nothing.
    LoseRepliesBeyondTimeout,
    /// Two groups of nodes cannot communicate for a while.
    Partition,
    /// Like a partition, but one node belongs to both groups.
    Bridge,
    /// Two nodes cannot communicate for a while.
    CutPair,
    /// One node receives nothing for a while.
    BlockInbound,
    /// Everything that one node sends is lost for a while.
    BlockOutbound,
    /// Packets are lost, and then repeated, delayed and reordered.
    BadNetwork,
    /// A node is killed while packets are lost, repeated, delayed and reordered.
    Storm,
    /// Another file fills all disks, and a client uses up the overdraft. The operator drains the queues,
    /// and then deletes the file.
    FullDisks,
}

impl Fault {
    /// Whether the fault always causes an election.
    pub(super) fn changes_leader(self) -> bool {
        use Fault::*;
        matches!(self, Transfer | TerminateLeader | DemoteLeader | RemoveLeader | KillLeader | KillAll | Outage)
            || self.silences_leader()
    }

    /// Whether no node fails, so that no job may run twice.
    pub(super) fn is_planned(self) -> bool {
        use Fault::*;
        matches!(self, Transfer | TerminateLeader | TerminateFollower | DemoteLeader | RemoveLeader)
            || matches!(self, UpgradeAndRollback | LowerLimit | LongScripts | FullDisks)
    }

    /// Whether only an election timeout ends the fault.
    fn silences_leader(self) -> bool {
        matches!(self, Fault::FreezeLeader | Fault::FreezeLeaderBeyondTimeout | Fault::IsolateLeader)
    }
}

/// Injects faults into its cluster.
pub(super) struct Injector {
    // The first field, so that they are unmounted before the cluster's directory is deleted.
    disks: Vec<Tmpfs>,
    pub(super) cluster: Cluster,
    random: Random,
}

impl Injector {
    /// Starts a cluster that suits these faults.
    pub(super) fn start(seed: u64, faults: &[Fault]) -> Injector {
        let has_silence = faults.iter().any(|fault| fault.silences_leader());
        let create = if has_silence { Cluster::create_behind_proxy } else { Cluster::create };
        let mut cluster = create(OUTBOARD, NODES).with_redis().with_engine("redis");
        let mut disks = Vec::new();
        for n in cluster.all().into_iter().filter(|_| faults.contains(&Fault::FullDisks)) {
            let disk = Tmpfs::mount(&cluster.folder().join(format!("disk-{n}")), DISK_MEGABYTES);
            cluster.move_dir(n, &disk.path().join("data"));
            disks.push(disk);
        }
        Injector { disks, ..Injector::new(cluster.with_arguments(["--redis-threads", "2"]).started(), seed) }
    }

    /// Takes a running cluster that serves Redis clients. Faults of the network need its proxy.
    pub(super) fn new(cluster: Cluster, seed: u64) -> Injector {
        Injector { disks: Vec::new(), cluster, random: Random::of(seed, "faults") }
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
            let Reply::Bulk(info) = self.try_call(*n, ["INFO", "outboard"])? else { return None };
            let info = String::from_utf8_lossy(&info);
            let field = |name| info.lines().find_map(|line| line.strip_prefix(name));
            Some((field("term:")?.parse::<u64>().ok()?, field("node_role:")? == "leader", *n))
        };
        wait_for("a leader", || {
            nodes.iter().filter_map(ask).max().and_then(|(term, leads, n)| leads.then_some((n, term)))
        })
    }

    /// Returns `None` if the connection fails, which hostile clients can cause as well.
    fn try_call(&self, node: usize, command: [&str; 2]) -> Option<Reply> {
        Redis::connect(self.cluster.redis(node)).ok()?.try_call(command).ok()
    }

    /// Injects a fault and reverts it.
    pub(super) fn inject(&mut self, fault: Fault, leader: usize, shared: &Shared) {
        let followers: Vec<usize> = self.cluster.all().into_iter().filter(|n| *n != leader).collect();
        let follower = *self.random.pick(&followers);
        let mut shuffled = self.cluster.all();
        shuffled.sort_by_cached_key(|_| self.random.number());
        let any = shuffled[0];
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
            Fault::KillMinority => self.kill_for_a_while(&shuffled[..(shuffled.len() - 1) / 2]),
            Fault::Outage => self.kill_for_a_while(&shuffled),
            Fault::FreezeLeader => self.freeze(&[leader], |this| _ = this.leader_among(&followers)),
            Fault::FreezeFollower => self.freeze(&[follower], |this| this.hold(3_000)),
            Fault::FreezeLeaderBeyondTimeout => self.freeze(&[leader], |this| {
                sleep(BEYOND_TIMEOUT);
                this.leader_among(&followers);
            }),
            Fault::FreezeFollowersBeyondTimeout => self.freeze(&followers, |_| sleep(BEYOND_TIMEOUT)),
            Fault::FreezeAny => self.freeze(&[any], Injector::hold_for_a_while),
            Fault::IsolateLeader => {
                self.cut(|from, to| from == leader || to == leader, |this| _ = this.leader_among(&followers));
            }
            Fault::IsolateFollower => self.cut(|from, to| from == follower || to == follower, |this| this.hold(4_000)),
            Fault::LoseRepliesBeyondTimeout => self.cut(|_, to| to == follower, |_| sleep(BEYOND_TIMEOUT)),
            Fault::Partition => {
                let size = self.random.between(1, shuffled.len() as u64 - 1) as usize;
                self.separate(&shuffled[..size], &shuffled[size..]);
            }
            Fault::Bridge => {
                let middle = shuffled.len() / 2;
                self.separate(&shuffled[..middle], &shuffled[middle + 1..]);
            }
            Fault::CutPair => self.separate(&[any], &[shuffled[1]]),
            Fault::BlockInbound => self.cut(|_, to| to == any, Injector::hold_for_a_while),
            Fault::BlockOutbound => self.cut(|from, _| from == any, Injector::hold_for_a_while),
            Fault::BadNetwork => {
                let loss = LinkConditions { loss_percent: self.random.between(5, 40) as u32, ..Default::default() };
                for conditions in [loss, self.disorder()] {
                    self.set_links(|_, _| conditions);
                    self.hold_for_a_while();
                }
                self.cluster.proxy().heal();
            }
            Fault::Storm => {
                let conditions = LinkConditions { loss_percent: 10, ..self.disorder() };
                self.set_links(|_, _| conditions);
                self.hold_for_a_while();
                self.kill_for_a_while(&[any]);
                self.cluster.start_node(any);
                self.cluster.proxy().heal();
            }
            Fault::FullDisks => self.fill_disks(follower),
        }
        self.cluster.start_all();
    }

    /// Waits until each node answers a read.
    pub(super) fn await_serving(&self) {
        for node in self.cluster.all() {
            wait_for(&format!("n{node} to serve"), || self.try_call(node, ["GET", ""]).filter(|it| !it.is_error()));
        }
    }

    pub(super) fn transfer(&self, to: usize) {
        self.administer(&["leader", "transfer", &format!("n{to}")]);
    }

    fn fill_disks(&mut self, node: usize) {
        let files = Vec::from_iter(self.disks.iter().map(occupy));
        wait_for("full disks", || self.cluster.run(["status"]).stderr.contains("is almost full").then_some(()));
        let mut client = self.cluster.redis_client(node);
        assert_eq!(client.call(["SELECT", "1"]), Reply::ok());
        fill(&mut client, 60_000);
        self.hold(2_000);
        self.administer(&["queues", "drain"]);
        self.hold(2_000);
        assert_eq!(client.call(["FLUSHDB"]), Reply::ok());
        files.iter().for_each(|file| std::fs::remove_file(file).expect("the file exists"));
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

    fn kill_for_a_while(&mut self, nodes: &[usize]) {
        for node in nodes {
            self.cluster.kill(*node);
        }
        self.hold_for_a_while();
    }

    fn freeze(&mut self, nodes: &[usize], wait: impl FnOnce(&mut Injector)) {
        nodes.iter().for_each(|n| self.cluster.freeze(*n));
        wait(self);
        self.hold(300);
        nodes.iter().for_each(|n| self.cluster.thaw(*n));
    }

    fn cut(&mut self, is_cut: impl Fn(usize, usize) -> bool, wait: impl FnOnce(&mut Injector)) {
        self.set_links(|from, to| LinkConditions { is_cut: is_cut(from, to), ..Default::default() });
        wait(self);
        self.hold(300);
        self.cluster.proxy().heal();
    }

    /// Cuts both directions between two groups for a while.
    fn separate(&mut self, left: &[usize], right: &[usize]) {
        let crosses = |from, to| left.contains(&from) && right.contains(&to);
        self.cut(|from, to| crosses(from, to) || crosses(to, from), Injector::hold_for_a_while);
    }

    /// Sets the conditions of each direction between two nodes.
    fn set_links(&self, conditions: impl Fn(usize, usize) -> LinkConditions) {
        for from in self.cluster.all() {
            for to in self.cluster.all() {
                self.cluster.proxy().set(from, to, conditions(from, to));
            }
        }
    }

    /// Returns conditions that repeat, delay and reorder packets.
    fn disorder(&mut self) -> LinkConditions {
        let late = Duration::from_millis(self.random.between(2, 120));
        let late_percent = self.random.between(10, 80) as u32;
        LinkConditions { twice_percent: 20, late_percent, late, ..Default::default() }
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

    fn hold_for_a_while(&mut self) {
        sleep(Duration::from_millis(self.random.scale(WHILE_MS.0, WHILE_MS.1)));
    }
}
