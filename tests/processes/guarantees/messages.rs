//! All subscribers get messages and keyspace events in one order, once, and without gaps while they
//! are connected. A write that fails sends nothing.
//!
//! Each write of a publisher causes one message or event with its ID. A key also causes a second
//! event when it expires. Every node has a subscriber, and further subscribers move between nodes.

use super::client::{Call, Client, Connection, Outcome, Request, Value};
use super::run::{NODES, Run, Violations, Workload, assert_found, both, on_threads};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub(super) const WORKLOAD: Workload =
    Workload { name: "messages", run, progress: "received", required: &["published", "expired", "-EXECABORT"] };

const EVENTS: &str = "__keyspace@0__:news:";

/// One connection of a subscriber.
struct Subscription {
    /// From before the first SUBSCRIBE until after the last confirmation.
    call: Call,
    /// The IDs that have arrived before that confirmation, when some channels were still missing.
    early: Vec<String>,
    received: Vec<String>,
}

fn run(run: &Run) -> Violations {
    let (writes, subscriptions) = both(
        || on_threads(NODES, |number| publish(Client::new(run, number))),
        || on_threads(NODES + 2, |number| subscribe(Client::new(run, NODES + number), number >= NODES)),
    );
    check(&writes.into_iter().collect(), &subscriptions)
}

fn publish(mut client: Client<'_>) -> Vec<(String, Call)> {
    let (mut connection, mut writes) = (client.connect(), Vec::new());
    while !client.run.is_over() {
        let id = client.next_id();
        let line = match client.random.below(4) {
            0 => format!("SET news:{id} 1 PX 100"),
            1 => format!("SPUBLISH news {id}"),
            _ => format!("PUBLISH news {id}"),
        };
        let lines: [&str; 2] =
            [&line, if client.random.percent(25) { "LSET missing 0 fails" } else { "INCR published" }];
        let request = match client.random.below(3) {
            0 => Request::line(&line),
            1 => Request::transaction(&lines),
            _ => client.script(&lines),
        };
        let call = connection.reopened().call(&request);
        if call.outcome.is_done() {
            client.run.count("published");
        }
        writes.push((id, call));
        client.pause(300);
    }
    writes
}

fn subscribe(mut client: Client<'_>, moves: bool) -> Vec<Subscription> {
    let (run, mut subscriptions) = (client.run, Vec::new());
    let take = |connection: &mut Connection<'_>| connection.pushes.drain(..).filter_map(id_of).collect::<Vec<_>>();
    while !run.is_over() {
        let mut connection = if moves { client.connect_anywhere() } else { client.connect() };
        let (sent, lines) = (run.now(), ["SUBSCRIBE news last", "SSUBSCRIBE news", &format!("PSUBSCRIBE {EVENTS}*")]);
        if !lines.iter().all(|line| connection.subscribe(line)) {
            continue;
        }
        let call = Call { node: connection.node, sent, ended: run.now(), outcome: Outcome::done("subscribed") };
        let (early, mut received) = (take(&mut connection), Vec::new());
        while !(run.is_over() || moves && client.random.percent(10)) && connection.ask("PING").is_done() {
            for id in take(&mut connection) {
                run.count(if id.ends_with("expired") { "expired" } else { "received" });
                received.push(id);
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        // A subscriber that has silently stopped receiving has no gap, but misses this message.
        if run.is_over() {
            let id = client.next_id();
            client.connect_anywhere().insist(&format!("PUBLISH last {id}"));
            connection.await_push(|push| push[..] == ["message", "last", &id]);
        }
        received.extend(take(&mut connection));
        subscriptions.push(Subscription { call, early, received });
    }
    subscriptions
}

fn id_of(push: Value) -> Option<String> {
    match push.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["message" | "smessage", "news", id] => Some(id.to_owned()),
        ["pmessage", _, channel, "set"] => channel.strip_prefix(EVENTS).map(str::to_owned),
        ["pmessage", _, channel, "expired"] => channel.strip_prefix(EVENTS).map(|id| format!("{id} expired")),
        _ => None,
    }
}

fn check(writes: &BTreeMap<String, Call>, subscriptions: &[Subscription]) -> Violations {
    let mut violations = Vec::new();
    let mut successors = BTreeMap::new();
    for Subscription { call, early, received } in subscriptions {
        let mut report =
            |what: &str, id: &str| violations.push(format!("{what}: {id} {:?} for {call:?}", writes.get(id)));
        let mut seen = BTreeSet::new();
        // The latest time at which one of the received messages was sent.
        let mut latest = Duration::ZERO;
        for id in early.iter().chain(received) {
            if !seen.insert(id) {
                report("a message arrives twice", id);
            }
            let Some(write) = writes.get(id) else { continue };
            match write.outcome {
                Outcome::Refused(_) => report("a refused message arrives", id),
                Outcome::Done(_) if write.ended < call.sent => report("a message is older than its subscription", id),
                Outcome::Done(_) if write.ended < latest => report("a message is overtaken", id),
                Outcome::Done(_) | Outcome::Unknown => {}
            }
            latest = latest.max(write.sent);
        }
        for (id, write) in writes {
            if write.outcome.is_done() && call.ended < write.sent && write.ended < latest && !seen.contains(id) {
                report("a message is missing", id);
            }
        }
        // From this message on, all channels are certain to be subscribed.
        let start = received.iter().position(|id| writes.get(id).is_some_and(|write| call.ended < write.sent));
        for [id, next] in received[start.unwrap_or(received.len())..].array_windows() {
            if let Some(other) = successors.insert(id, next).filter(|other| *other != next) {
                report(&format!("subscribers disagree: {next} or {other} follows"), id);
            }
        }
    }
    violations
}

#[test]
fn the_checker_rejects_wrong_histories() {
    let done = |second| Call::at(second, Outcome::done(0));
    let refused = Call::at(22, Outcome::Refused("ERR".into()));
    let writes = [("o", done(0)), ("a", done(22)), ("b", done(22)), ("c", done(23)), ("r", refused)];
    let writes = writes.map(|(id, call)| (id.to_owned(), call)).into();
    let subscription = |ids: &str| Subscription {
        call: done(21),
        early: Vec::new(),
        received: ids.chars().map(String::from).collect(),
    };
    let check = |ids| check(&writes, &[subscription("abc"), subscription(ids)]);
    assert!(check("ab").is_empty());
    let wrong = ["aa", "r", "oa", "cab", "bc", "bac"];
    for (ids, text) in wrong.into_iter().zip(["twice", "refused", "older", "overtaken", "missing", "disagree"]) {
        assert_found(&check(ids), text);
    }
}
