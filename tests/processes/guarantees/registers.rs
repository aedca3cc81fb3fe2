//! Reads and writes through all nodes are linearizable, and acknowledged writes are durable.
//!
//! All clients use one key at a time. Each key is read once more after the last fault. The checker
//! is that of the simulator, whose own tests have the wrong histories.

use super::client::{Client, Connection, Outcome, Request};
use super::run::{NODES, Run, Violations, Workload, on_threads};
use outboard_sim::history::{Kind, Operation, Seen};
use outboard_sim::linear::{self, Linearizability};
use outboard_tests::wait_for;
use std::sync::atomic::{AtomicU64, Ordering};

pub(super) const WORKLOAD: Workload = Workload { name: "registers", run, progress: "writes", required: &["reads"] };

/// Keeps the search for a valid order short.
const OPERATIONS_PER_KEY: u64 = 40;

fn run(run: &Run) -> Violations {
    let started = AtomicU64::new(0);
    let mut history = on_threads(NODES, |number| {
        let (mut client, mut history) = (Client::new(run, number), Vec::new());
        let mut connection = client.connect();
        while !run.is_over() {
            let operation = started.fetch_add(1, Ordering::Relaxed);
            let set = Kind::Set(operation as i64 * 1_000);
            let kind = *client.random.pick(&[Kind::Get, Kind::Get, Kind::Get, set, set, Kind::Add(1), Kind::Del]);
            history.extend(execute(run, &mut connection, operation / OPERATIONS_PER_KEY, kind));
            client.pause(200);
        }
        history
    });
    let mut reader = Connection::open(run, 1);
    for key in 0..=started.into_inner() / OPERATIONS_PER_KEY {
        history.push(wait_for("the last read", || execute(run, &mut reader, key, Kind::Get)));
    }
    check(&history)
}

pub(super) fn check(history: &[Operation]) -> Violations {
    match linear::check(history) {
        Linearizability::Linearizable => Vec::new(),
        Linearizability::Undecided { stuck, .. } => vec![format!("the search has reached its limit: {stuck}")],
        Linearizability::Not { history, stuck, .. } => {
            vec![format!("a history is not linearizable: at {stuck}\n    {}", history.join("\n    "))]
        }
    }
}

/// Returns the operation, with times in nanoseconds, unless it has neither a result nor an effect.
fn execute(run: &Run, connection: &mut Connection<'_>, key: u64, kind: Kind) -> Option<Operation> {
    let call = connection.reopened().call(&Request::line(&kind.arguments(&format!("register:{key}")).join(" ")));
    let seen = match &call.outcome {
        Outcome::Done(value) => {
            run.count(if kind.writes() { "writes" } else { "reads" });
            Some(match kind {
                Kind::Get => Seen::Value(value[0].parse().ok()),
                Kind::Set(_) => Seen::Done,
                Kind::Add(_) | Kind::Cas(..) | Kind::Del => Seen::Number(value[0].parse().expect("it is a number")),
            })
        }
        Outcome::Unknown if kind.writes() => None,
        Outcome::Unknown | Outcome::Refused(_) => return None,
    };
    let (node, answered) = (connection.node as u64, seen.map(|seen| (call.ended.as_nanos() as u64, seen)));
    Some(Operation {
        client: node,
        key,
        kind,
        asked: call.sent.as_nanos() as u64,
        answered,
        node,
        without_effect: false,
    })
}
