//! Blocking commands hand out each element once, oldest first, and no waiting client is forgotten.
//!
//! The consumers of one queue use BLPOP with short timeouts. Those of the other queue use BLMOVE
//! without a timeout, so that a lost wake-up stops the workload: a producer adds elements only to
//! an empty queue. The producer records each element in a ledger, in the same script.

use super::client::{Call, Client, Connection, Outcome, Request};
use super::ledger;
use super::run::{NODES, Run, Violations, Workload, assert_found, both, on_threads};
use outboard_tests::{command, wait_for};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

pub(super) const WORKLOAD: Workload =
    Workload { name: "queues", run, progress: "BLMOVE", required: &["BLPOP", "timeouts"] };

const FILL: &str = "if redis.call('exists', KEYS[1]) == 1 then return redis.error_reply('FULL it has elements') end
    redis.call('rpush', KEYS[1], unpack(ARGV))
    return redis.call('rpush', KEYS[2], unpack(ARGV))";
/// The element that ends a consumer.
const END: &str = "end";

fn run(run: &Run) -> Violations {
    let (popped, moved) = both(
        || use_queue(run, "BLPOP", "BLPOP queue:BLPOP 0.2"),
        || use_queue(run, "BLMOVE", "BLMOVE queue:BLMOVE moved LEFT RIGHT 0"),
    );
    let [pushed, arrived] = ["pushed:BLMOVE", "moved"].map(|key| elements(run, key));
    [popped, moved, check_moved(&pushed, &arrived)].concat()
}

fn use_queue(run: &Run, name: &str, take: &str) -> Violations {
    let (queue, pushed) = (format!("queue:{name}"), format!("pushed:{name}"));
    let have_ended = AtomicBool::new(false);
    let (pushes, consumers) = both(
        || {
            let pushes = on_threads(2, |number| produce(Client::new(run, number), &queue, &pushed));
            let mut connection = Connection::open(run, 1);
            wait_for("waiting clients to be served", || {
                (connection.insist(&format!("LLEN {queue}")) == ["0"]).then_some(())
            });
            wait_for("the consumers to end", || {
                connection.insist(&format!("RPUSH {queue} {END}"));
                have_ended.load(Ordering::Relaxed).then_some(())
            });
            pushes
        },
        || {
            let consumers = on_threads(NODES, |number| vec![consume(Client::new(run, number), name, take)]);
            have_ended.store(true, Ordering::Relaxed);
            consumers
        },
    );
    let pushed = elements(run, &pushed);
    [ledger::check(pushes.iter().map(|(id, call)| (id, call)), &pushed), check(&pushed, &consumers)].concat()
}

fn elements(run: &Run, key: &str) -> Vec<String> {
    Connection::open(run, 1).insist(&format!("LRANGE {key} 0 -1")).into_iter().filter(|it| it != END).collect()
}

fn produce(mut client: Client<'_>, queue: &str, pushed: &str) -> Vec<(String, Call)> {
    let (mut connection, mut pushes) = (client.connect(), Vec::new());
    while !client.run.is_over() {
        let ids: Vec<String> = (0..client.random.between(1, 4)).map(|_| client.next_id()).collect();
        let words = ["EVAL", FILL, "2", queue, pushed].into_iter().chain(ids.iter().map(String::as_str));
        let call = connection.reopened().call(&Request { bytes: command(words), replies: 1 });
        pushes.extend(ids.into_iter().map(|id| (id, call.clone())));
        client.pause(1_000);
    }
    pushes
}

fn consume(mut client: Client<'_>, name: &str, take: &str) -> Vec<Call> {
    let (mut connection, mut calls) = (client.connect(), Vec::new());
    loop {
        let call = connection.reopened().call(&Request::line(take));
        match call.outcome.last() {
            Some(END) => return calls,
            Some("") => client.run.count("timeouts"),
            Some(_) => client.run.count(name),
            None => client.pause(200),
        }
        calls.push(call);
    }
}

/// Compares what each consumer has received with the elements of a queue that is now empty.
fn check(pushed: &[String], consumers: &[Vec<Call>]) -> Violations {
    let mut left: BTreeMap<&str, usize> = pushed.iter().map(String::as_str).zip(0..).collect();
    let mut violations = Vec::new();
    for calls in consumers {
        let mut last = 0;
        for call in calls {
            match call.outcome.last().filter(|id| !id.is_empty()).map(|id| left.remove(id)) {
                Some(None) => violations.push(format!("an element is taken twice or was never pushed: {call:?}")),
                Some(Some(position)) if position < last => {
                    violations.push(format!("an element is overtaken: {call:?}"))
                }
                Some(Some(position)) => last = position,
                None => {}
            }
        }
    }
    let unknown = consumers.iter().flatten().filter(|call| call.outcome == Outcome::Unknown).count();
    if left.len() > unknown {
        violations.push(format!("elements are lost: {:?}, but only {unknown} calls have no outcome", left.keys()));
    }
    violations
}

/// BLMOVE keeps an element even if its client never gets the reply.
fn check_moved(pushed: &[String], arrived: &[String]) -> Violations {
    let first = (0..pushed.len().max(arrived.len())).find(|at| pushed.get(*at) != arrived.get(*at));
    Vec::from_iter(
        first.map(|at| format!("the target differs: {:?} in place of {:?}", arrived.get(at), pushed.get(at))),
    )
}

#[test]
fn the_checker_rejects_wrong_histories() {
    let pushed = ["a", "b"].map(String::from);
    let call = |id| Call::at(0, if id == '?' { Outcome::Unknown } else { Outcome::done(id) });
    let check = |taken: &str| check(&pushed, &[taken.chars().map(call).collect()]);
    assert!(check("ab").is_empty() && check("?b").is_empty());
    for (taken, text) in [("aab", "twice"), ("ba", "overtaken"), ("b", "lost")] {
        assert_found(&check(taken), text);
    }
    assert_found(&check_moved(&pushed, &pushed[..1]), "differs");
}
