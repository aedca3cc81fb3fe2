//! EXEC does nothing if a watched key has changed or expired since WATCH.
//!
//! A client watches a key and reads it, and its transaction reads the key again. Values are unique,
//! so the two reads differ if the key has changed. In between, another connection changes the key
//! at most once, because a second change would hide that the first was missed. Clients ignore an
//! error of WATCH, as they do in a pipeline.

use super::client::{Call, Client, Connection, Outcome, Request};
use super::ledger;
use super::run::{NODES, Run, Violations, Workload, assert_found, on_threads};

pub(super) const WORKLOAD: Workload = Workload { name: "watch", run, progress: "committed", required: &["aborted"] };

#[derive(Debug)]
struct Attempt {
    id: String,
    read: Call,
    exec: Call,
}

fn run(run: &Run) -> Violations {
    let attempts = on_threads(2 * NODES, |number| {
        let (mut client, mut attempts) = (Client::new(run, number), Vec::new());
        let mut connection = client.connect();
        while !run.is_over() {
            attempts.push(attempt(&mut client, connection.reopened()));
        }
        attempts
    });
    check(&attempts, &Connection::open(run, 1).insist("LRANGE committed 0 -1"))
}

fn attempt(client: &mut Client<'_>, connection: &mut Connection<'_>) -> Attempt {
    let id = client.next_id();
    let key = if client.random.percent(25) { "watched".to_owned() } else { format!("watched:{}", client.number) };
    let (get, set) = (format!("GET {key}"), format!("SET {key} rival-{id}"));
    if client.random.percent(20) {
        connection.ask(&format!("SET {key} expiring-{id} PX {}", client.random.scale(20, 500)));
    }
    connection.ask(&format!("WATCH {key}"));
    let read = connection.call(&Request::line(&get));
    client.pause(1_000);
    let change = match client.random.below(10) {
        0 => Some(Request::line(&set)),
        1 => Some(Request::line(&format!("DEL {key}"))),
        2 => Some(Request::transaction(&[&format!("SET renamed rival-{id}"), &format!("RENAME renamed {key}")])),
        3 => Some(client.script(&[&set])),
        _ => None,
    };
    if let Some(change) = change {
        client.connect_anywhere().call(&change);
        client.pause(1_000);
    }
    let transaction = Request::transaction(&[&get, &format!("SET {key} {id}"), &format!("RPUSH committed {id}")]);
    let mut exec = connection.call(&transaction);
    if exec.outcome == Outcome::done("") {
        exec.outcome = Outcome::Refused("nil".into());
        client.run.count("aborted");
    } else if exec.outcome.is_done() {
        client.run.count("committed");
    }
    Attempt { id, read, exec }
}

fn check(attempts: &[Attempt], ledger: &[String]) -> Violations {
    let mut violations = ledger::check(attempts.iter().map(|it| (&it.id, &it.exec)), ledger);
    for attempt in attempts {
        if attempt.read.outcome.value().zip(attempt.exec.outcome.value()).is_some_and(|(read, exec)| read[0] != exec[0])
        {
            violations.push(format!("EXEC has run although its key had changed: {attempt:?}"));
        }
    }
    violations
}

#[test]
fn the_checker_rejects_wrong_histories() {
    let check = |exec| {
        let read = Call::at(0, Outcome::done("old"));
        check(&[Attempt { id: "a".into(), read, exec: Call::at(1, exec) }], &["a".into()])
    };
    assert!(check(Outcome::done("old")).is_empty());
    assert_found(&check(Outcome::done("new")), "had changed");
    assert_found(&check(Outcome::Refused("nil".into())), "refused");
}
