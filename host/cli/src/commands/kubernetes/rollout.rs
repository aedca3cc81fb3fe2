//! Decides which outdated pod may be replaced now. All of it is pure.
//!
//! 1. Pods in which no node runs come first, so that a corrected release repairs a bad one. Only
//!    one of them is replaced until a pod has shown that the new revision starts.
//! 2. A pod with a running node is replaced only while the majority does not need it, and after
//!    every updated pod has come back. The leader is last.

#[cfg(test)]
mod tests;

use outboard_wire::access::{MemberInfo, MemberState};

#[derive(Clone, Debug)]
pub(super) struct Pod {
    pub(super) name: String,
    pub(super) revision: Revision,
    pub(super) is_scheduled: bool,
    pub(super) readiness: Readiness,
    pub(super) process: Process,
}

#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) enum Revision {
    Outdated,
    Updated,
    /// The pod terminates or is missing, because this Job has deleted it.
    Replaced,
    /// The same, for another reason.
    Gone,
}

#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub(super) enum Readiness {
    NotReady,
    Ready,
    /// Ready for `minReadySeconds`.
    Settled,
}

/// What the discovery port of a pod says.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) enum Process {
    Silent,
    /// It has no data with which it could run.
    Waiting,
    /// It reads its log, joins, restores or stops.
    Busy,
    Running,
}

#[derive(Copy, Clone, Debug)]
pub(super) enum Cluster<'a> {
    /// The members, as the leader sees them.
    Led(&'a [MemberInfo]),
    Electing,
    /// It has had no leader for so long that its running nodes serve nobody.
    Down,
    /// No member answers. The pods of `kubernetes-up` have no discovery port.
    Unknown,
}

#[derive(Debug)]
pub(super) enum Step<'a> {
    /// No pod is outdated.
    Done,
    Replace(Vec<&'a Pod>),
    /// With the reason.
    Wait(String),
}

pub(super) fn next<'a>(pods: &'a [Pod], cluster: Cluster<'_>) -> Step<'a> {
    let outdated = || pods.iter().rev().filter(|pod| pod.revision == Revision::Outdated);
    let is_idle = |pod: &&Pod| match pod.process {
        Process::Silent | Process::Waiting => pod.readiness == Readiness::NotReady,
        Process::Running => matches!(cluster, Cluster::Down),
        Process::Busy => false,
    };
    let idle: Vec<&Pod> = outdated().filter(is_idle).collect();
    if !idle.is_empty() {
        return replace_idle(pods, idle);
    }
    let leads =
        |pod: &Pod| matches!(cluster, Cluster::Led(all) if all.iter().any(|it| it.leader && it.name == pod.name));
    let Some(pod) = outdated().min_by_key(|pod| (pod.readiness != Readiness::NotReady, leads(pod))) else {
        return Step::Done;
    };
    match obstacle(pods, pod, cluster) {
        Some(why) => Step::Wait(format!("{} is not replaced yet, because {why}", pod.name)),
        None => Step::Replace(vec![pod]),
    }
}

fn replace_idle<'a>(pods: &[Pod], idle: Vec<&'a Pod>) -> Step<'a> {
    let starts = |pod: &Pod| matches!(pod.process, Process::Waiting | Process::Running);
    if pods.iter().any(|pod| pod.revision == Revision::Updated && starts(pod)) {
        return Step::Replace(idle);
    }
    // A pod without a machine says nothing about its revision.
    let is_trial =
        |pod: &&Pod| pod.revision == Revision::Replaced || pod.revision == Revision::Updated && pod.is_scheduled;
    match pods.iter().find(is_trial) {
        Some(trial) => Step::Wait(format!("no other pod is replaced until {} has come back", trial.name)),
        None => Step::Replace(Vec::from_iter(idle.into_iter().min_by_key(|pod| !pod.is_scheduled))),
    }
}

/// Returns why a pod with a node must stay.
fn obstacle(pods: &[Pod], pod: &Pod, cluster: Cluster<'_>) -> Option<String> {
    let is_back = |other: &Pod| match other.revision {
        Revision::Updated => other.readiness == Readiness::Settled,
        // The release may be what makes running nodes ready again.
        Revision::Outdated => other.readiness != Readiness::NotReady || pod.readiness == Readiness::NotReady,
        Revision::Replaced | Revision::Gone => false,
    };
    if let Some(other) = pods.iter().find(|other| !is_back(other)) {
        return Some(format!("{} has not come back", other.name));
    }
    let members = match cluster {
        Cluster::Led(members) => members,
        Cluster::Unknown if pod.readiness != Readiness::NotReady => return None,
        Cluster::Unknown | Cluster::Electing | Cluster::Down => return Some("the cluster has no leader".to_owned()),
    };
    let voters = || members.iter().filter(|member| matches!(member.state, MemberState::Voter | MemberState::Leaving));
    let others = voters().filter(|voter| voter.name != pod.name && voter.is_reachable).count();
    // One or two nodes can never spare one.
    let is_small = pods.len() <= 2 && voters().count() <= pods.len() && voters().all(|voter| voter.is_reachable);
    (2 * others <= voters().count() && !is_small).then(|| "the majority needs it".to_owned())
}
