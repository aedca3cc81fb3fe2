//! The health checks: `/livez` for the question whether to restart a node, and `/readyz` for the
//! question whether to send it requests, and whether the next node may go.

use crate::backend::NodeState;
use outboard_wire::health::FaultCause;
use outboard_wire::limits::http::{BEHIND_MS_MAX, SILENCE_MAX};

/// The result of one check: its name, and the reason if it has failed.
pub(crate) struct Check {
    name: &'static str,
    failure: Option<String>,
}

/// Whether the node works at all. A node without a leader is alive: a restart would not help it.
pub(crate) fn liveness(state: Option<&NodeState>) -> Vec<Check> {
    vec![event_loop(state)]
}

/// Whether the node can serve requests, and can stand in for another node that stops.
pub(crate) fn readiness(state: Option<&NodeState>) -> Vec<Check> {
    let mut checks = vec![event_loop(state)];
    let Some(NodeState { report, .. }) = state else { return checks };
    let status = &report.status;
    let mut check = |name, is_ok: bool, failure: &dyn Fn() -> String| {
        checks.push(Check { name, failure: (!is_ok).then(failure) });
    };
    check("leader", status.leader.is_some(), &|| "the cluster has no leader, or the node cannot reach it".into());
    check(
        "caught-up",
        report.behind_ms.is_some_and(|behind_ms| behind_ms < BEHIND_MS_MAX),
        &|| match report.behind_ms {
            None => "the node has not caught up with the others since it started".into(),
            Some(behind_ms) => format!("the node has been behind the others for {} s", behind_ms / 1_000),
        },
    );
    check("member", !report.condition.is_joining, &|| "the node is joining, and has no vote yet".into());
    check("engine", status.engine.is_some() && status.missing_engine.is_none(), &|| match &status.missing_engine {
        Some(digest) => format!("the node is still fetching engine {digest}"),
        None => "the cluster has no engine yet".into(),
    });
    // A node with a slow disk still serves, and `caught-up` tells when it falls behind.
    let mut own = report.faults.iter().filter(|fault| fault.node == status.node);
    let fault = own.find(|fault| fault.cause == FaultCause::DiskFull || fault.cause.is_disabling());
    let refuses = status.full_disks.contains(&status.node);
    let why = refuses.then_some("the disk is full; the cluster refuses writes that add data");
    let why = why.or(fault.map(|fault| fault.text.as_str()));
    check("disk", why.is_none(), &|| why.unwrap_or_default().into());
    check("data", !status.suspended, &|| "the node lost data that its peers have not restored yet".into());
    check("region", !report.standby.is_superseded, &|| "a promoted standby has taken the place of this cluster".into());
    let is_leaving = report.is_leaving && !report.standby.is_superseded;
    check("shutdown", !is_leaving, &|| "the node is stopping, or about to be removed".into());
    checks
}

fn event_loop(state: Option<&NodeState>) -> Check {
    let failure = match state {
        None => Some("the node is starting".into()),
        Some(state) if state.age > SILENCE_MAX => {
            Some(format!("the event loop has not responded for {} s", state.age.as_secs()))
        }
        Some(_) => None,
    };
    Check { name: "event-loop", failure }
}

/// The status code and the text for these checks, in the form of Kubernetes' API server. The single
/// checks are listed if one has failed, or if the caller asks for them.
pub(crate) fn answer(name: &str, checks: &[Check], is_verbose: bool) -> (u16, String) {
    let is_ok = checks.iter().all(|check| check.failure.is_none());
    if is_ok && !is_verbose {
        return (200, "ok\n".into());
    }
    let line = |check: &Check| match &check.failure {
        None => format!("[+]{} ok\n", check.name),
        Some(why) => format!("[-]{} failed: {why}\n", check.name),
    };
    let lines: String = checks.iter().map(line).collect();
    let (code, result) = if is_ok { (200, "passed") } else { (503, "failed") };
    (code, format!("{lines}{name} check {result}\n"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{report, state};
    use outboard_wire::health::MemberFault;
    use outboard_wire::metrics::NodeReport;
    use std::time::Duration;

    type Case = (&'static str, fn(&mut NodeReport));

    fn ready(change: impl FnOnce(&mut NodeReport)) -> (u16, String) {
        let mut report = report();
        change(&mut report);
        answer("readyz", &readiness(Some(&state(report))), false)
    }

    #[test]
    fn a_node_is_ready_if_it_has_a_leader_its_data_the_engine_and_room() {
        assert_eq!(ready(|_| ()), (200, "ok\n".into()));
        let cases: [Case; 8] = [
            ("[-]member failed: the node is joining", |report| report.condition.is_joining = true),
            ("[-]shutdown failed: the node is stopping", |report| report.is_leaving = true),
            ("[-]leader failed: the cluster has no leader", |report| report.status.leader = None),
            ("[-]caught-up failed: the node has not caught up", |report| report.behind_ms = None),
            ("[-]caught-up failed: the node has been behind the others for 12 s", |it| it.behind_ms = Some(12_345)),
            ("[-]engine failed: the cluster has no engine yet", |report| report.status.engine = None),
            ("[-]disk failed: the disk is full", |report| report.status.full_disks = vec![1]),
            ("[-]data failed: the node lost data", |report| report.status.suspended = true),
        ];
        for (line, change) in cases {
            let (code, text) = ready(change);
            assert!(code == 503 && text.contains(line) && text.ends_with("readyz check failed\n"), "{text}");
        }
        assert_eq!(ready(|report| report.status.full_disks = vec![2]).0, 200, "another node's disk");
        for (node, cause, code) in
            [(1, FaultCause::DiskHung, 503), (1, FaultCause::DiskSlow, 200), (2, FaultCause::DiskHung, 200)]
        {
            assert_eq!(ready(|report| report.faults = vec![MemberFault::new(node, cause, "sick")]).0, code);
        }
    }

    #[test]
    fn a_node_without_a_leader_is_alive_and_one_that_hangs_is_not() {
        let mut alone = report();
        alone.status.leader = None;
        let mut state = state(alone);
        assert_eq!(
            answer("livez", &liveness(Some(&state)), true),
            (200, "[+]event-loop ok\nlivez check passed\n".into())
        );
        state.age = Duration::from_secs(31);
        assert_eq!(answer("livez", &liveness(Some(&state)), false).0, 503);
        assert_eq!(answer("readyz", &readiness(None), false).0, 503);
    }
}
