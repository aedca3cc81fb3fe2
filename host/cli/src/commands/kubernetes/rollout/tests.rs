//! Random histories of releases and faults, on a model of a StatefulSet with the strategy
//! `OnDelete`.

use super::*;
use outboard_raft::SplitMix64;

/// The release with a number that is a multiple of 3 is bad: its pods never start.
fn starts(release: u64) -> bool {
    !release.is_multiple_of(3)
}

#[derive(Clone, Debug)]
struct Machine {
    /// `None` while the pod is deleted.
    release: Option<u64>,
    is_down: bool,
    /// For how many turns the node has run.
    age: u32,
    /// Kubernetes notices late that a pod is no longer ready.
    seems_ready: bool,
    is_replaced: bool,
}

#[derive(Debug)]
struct World {
    release: u64,
    machines: Vec<Machine>,
    /// How many running nodes the current release has stopped.
    stopped: usize,
}

impl Machine {
    fn runs(&self) -> bool {
        !self.is_down && self.release.is_some_and(starts)
    }
}

impl World {
    fn has_majority(&self) -> bool {
        2 * self.machines.iter().filter(|machine| machine.runs()).count() > self.machines.len()
    }

    fn let_time_pass(&mut self, random: &mut SplitMix64) {
        let has_majority = self.has_majority();
        for machine in &mut self.machines {
            if machine.release.is_none() && random.below(2) == 0 {
                machine.release = Some(self.release);
            }
            machine.age = if machine.runs() { machine.age + 1 } else { 0 };
            if random.below(3) == 0 {
                machine.seems_ready = machine.runs() && has_majority;
            }
        }
    }

    fn pods(&self) -> Vec<Pod> {
        let pod = |(number, machine): (usize, &Machine)| Pod {
            name: number.to_string(),
            revision: match machine.release {
                None if machine.is_replaced => Revision::Replaced,
                None => Revision::Gone,
                Some(release) if release == self.release => Revision::Updated,
                Some(_) => Revision::Outdated,
            },
            is_scheduled: machine.seems_ready || !machine.is_down,
            readiness: match (machine.seems_ready, machine.age) {
                (false, _) => Readiness::NotReady,
                (true, 1..3) => Readiness::Ready,
                (true, _) => Readiness::Settled,
            },
            process: if machine.runs() { Process::Running } else { Process::Silent },
        };
        self.machines.iter().enumerate().map(pod).collect()
    }

    fn members(&self) -> Vec<MemberInfo> {
        let leader = self.machines.iter().position(Machine::runs);
        let member = |(number, machine): (usize, &Machine)| MemberInfo {
            node: number as u64,
            name: number.to_string(),
            address: String::new(),
            state: MemberState::Voter,
            leader: leader == Some(number),
            is_reachable: machine.runs(),
            lag: 0,
        };
        self.machines.iter().enumerate().map(member).collect()
    }

    /// Takes a step of the rollout, and returns whether it is done.
    fn roll(&mut self) -> bool {
        let (pods, members, had_majority) = (self.pods(), self.members(), self.has_majority());
        let replaced = match next(&pods, if had_majority { Cluster::Led(&members) } else { Cluster::Electing }) {
            Step::Done => return true,
            Step::Wait(_) => return false,
            Step::Replace(replaced) => replaced,
        };
        for pod in replaced {
            let machine = &mut self.machines[pod.name.parse::<usize>().expect("a number")];
            self.stopped += usize::from(machine.runs());
            *machine = Machine { release: None, age: 0, seems_ready: false, is_replaced: true, ..*machine };
        }
        assert!(self.has_majority() || !had_majority || self.machines.len() <= 2, "the majority is lost: {self:?}");
        assert!(starts(self.release) || self.stopped <= 1, "a bad release has stopped two nodes: {self:?}");
        false
    }

    fn apply(&mut self, release: u64) {
        (self.release, self.stopped) = (release, 0);
        self.machines.iter_mut().for_each(|machine| machine.is_replaced = false);
    }
}

#[test]
fn a_rollout_keeps_the_majority_stops_at_a_bad_pod_and_ends_once_all_is_repaired() {
    for seed in 0..1_000 {
        let random = &mut SplitMix64::new(seed);
        let machine = Machine { release: Some(1), is_down: false, age: 9, seems_ready: true, is_replaced: false };
        let mut world = World { release: 1, machines: vec![machine; 1 + random.below(7) as usize], stopped: 0 };
        for _ in 0..200 {
            let chosen = random.below(world.machines.len() as u64) as usize;
            match random.below(40) {
                0 => world.apply(world.release + 1),
                1 => world.apply(1 + random.below(world.release)),
                2 => world.machines[chosen].is_down = true,
                3 => (world.machines[chosen].release, world.machines[chosen].seems_ready) = (None, false),
                4..10 => world.machines[chosen].is_down = false,
                _ => {}
            }
            world.roll();
            world.let_time_pass(random);
        }
        world.machines.iter_mut().for_each(|machine| machine.is_down = false);
        world.apply(if seed % 2 == 0 { 1 } else { 1_000 });
        let is_done = (0..500).any(|_| {
            world.let_time_pass(random);
            world.roll()
        });
        assert!(is_done, "seed {seed}: {world:?}");
    }
}

fn outdated(process: Process, readiness: Readiness) -> Vec<Pod> {
    let pod =
        |name: &str| Pod { name: name.into(), revision: Revision::Outdated, is_scheduled: true, readiness, process };
    ["0", "1", "2"].map(pod).to_vec()
}

fn replaced(pods: &[Pod], cluster: Cluster<'_>) -> Vec<String> {
    let Step::Replace(pods) = next(pods, cluster) else { return Vec::new() };
    pods.iter().map(|pod| pod.name.clone()).collect()
}

#[test]
fn pods_without_a_discovery_port_are_replaced_while_all_are_ready() {
    let mut pods = outdated(Process::Silent, Readiness::Ready);
    assert_eq!(replaced(&pods, Cluster::Unknown), ["2"]);
    pods[0].revision = Revision::Gone;
    assert!(replaced(&pods, Cluster::Unknown).is_empty());
}

#[test]
fn nodes_that_cannot_elect_a_leader_are_replaced_after_one_has_started_anew() {
    let mut pods = outdated(Process::Running, Readiness::NotReady);
    assert!(replaced(&pods, Cluster::Electing).is_empty());
    assert_eq!(replaced(&pods, Cluster::Down), ["2"]);
    (pods[2].revision, pods[2].process) = (Revision::Updated, Process::Silent);
    assert!(replaced(&pods, Cluster::Down).is_empty());
    pods[2].process = Process::Running;
    assert_eq!(replaced(&pods, Cluster::Down), ["1", "0"]);
}
