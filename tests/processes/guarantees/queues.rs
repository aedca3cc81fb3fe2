//! Every job of a queue reaches a consumer, oldest first, and no waiting client is forgotten. Only a
//! return explains a job that comes twice or late.
//!
//! The consumers of one queue use BLMOVE without a timeout, so that a lost wake-up stops the workload: a
//! producer adds elements only to an empty queue. It records each element in a ledger, in the same script.
//! A consumer records each job that it has got, which even a full disk must allow.

use super::client::{Call, Client, Connection, Outcome, Request};
use super::ledger;
use super::run::{NODES, Run, Violations, Workload, assert_found, both, on_threads};
use outboard_tests::{command, runtime, wait_for};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

pub(super) const WORKLOAD: Workload =
    Workload { name: "queues", run, progress: "BLMOVE", required: &["BLPOP", "BZPOPMIN", "SPOP", "timeouts"] };

/// Its arguments are the command that adds, and the elements.
const FILL: &str = "if redis.call('exists', KEYS[1]) == 1 then return redis.error_reply('FULL it has elements') end
    for n = 2, #ARGV do
        local place = redis.call('rpush', KEYS[2], ARGV[n])
        if ARGV[1] == 'ZADD' then redis.call('zadd', KEYS[1], place, ARGV[n])
        else redis.call(ARGV[1], KEYS[1], ARGV[n]) end
    end";
/// The element that ends a consumer.
const END: &str = "end";
/// A node that fails may cause this many repeats for each of its connections.
const REPEATS_MAX: usize = 2;
/// On a busy machine, it may take this long until a delivery is confirmed.
const CONFIRMATION: Duration = Duration::from_secs(5);

/// A kind of queue.
struct Queue {
    name: &'static str,
    add: &'static str,
    take: &'static [&'static str],
    /// The position of the element in the reply.
    position: usize,
    /// The longest pause of a producer, in milliseconds.
    pause_ms: u64,
}

const QUEUES: [Queue; 4] = [
    Queue { name: "BLPOP", add: "RPUSH", take: &["BLPOP queue:BLPOP 0.2"], position: 1, pause_ms: 100 },
    Queue { name: "BZPOPMIN", add: "ZADD", take: &["BZPOPMIN queue:BZPOPMIN 0.2"], position: 1, pause_ms: 1_000 },
    Queue { name: "SPOP", add: "SADD", take: &["EXISTS queue:SPOP", "SPOP queue:SPOP"], position: 1, pause_ms: 1_000 },
    Queue {
        name: "BLMOVE",
        add: "RPUSH",
        take: &["BLMOVE queue:BLMOVE moved LEFT RIGHT 0"],
        position: 0,
        pause_ms: 1_000,
    },
];

fn run(run: &Run) -> Violations {
    let violations = on_threads(QUEUES.len(), |number| use_queue(run, &QUEUES[number]));
    let [pushed, arrived] = ["pushed:BLMOVE", "moved"].map(|key| elements(run, key));
    [violations, check_moved(&pushed, &arrived)].concat()
}

fn use_queue(run: &Run, queue: &Queue) -> Violations {
    let (key, pushed) = (format!("queue:{}", queue.name), format!("pushed:{}", queue.name));
    let have_ended = AtomicBool::new(false);
    let (pushes, consumers) = both(
        || {
            let pushes = on_threads(2, |number| produce(Client::new(run, number), queue, [&key, &pushed]));
            let mut connection = Connection::open(run, 1);
            wait_for_returns(run);
            wait_for("waiting clients to be served", || {
                (connection.insist(&format!("EXISTS {key}")) == ["0"]).then_some(())
            });
            let score = if queue.add == "ZADD" { " 0" } else { "" };
            wait_for("the consumers to end", || {
                connection.insist(&format!("{} {key}{score} {END}", queue.add));
                have_ended.load(Ordering::Relaxed).then_some(())
            });
            pushes
        },
        || {
            let consumers = on_threads(NODES, |number| vec![consume(Client::new(run, number), queue)]);
            have_ended.store(true, Ordering::Relaxed);
            consumers
        },
    );
    let (consumers, refusals): (Vec<_>, Vec<_>) = consumers.into_iter().unzip();
    let pushed = elements(run, &pushed);
    let history = History { pushed: &pushed, consumers: &consumers, failures: &run.shared.failures() };
    let pops = match queue.name {
        // An element that is moved stays in the store, so nothing puts it back.
        "BLMOVE" => History { failures: &[], ..history }.check_order(),
        "SPOP" => [history.check_losses(), history.check_repeats()].concat(),
        _ => [history.check_losses(), history.check_repeats(), history.check_order()].concat(),
    };
    [ledger::check(pushes.iter().map(|(id, call)| (id, call)), &pushed), pops, refusals.concat()].concat()
}

/// Waits until every return has run or was dropped.
fn wait_for_returns(run: &Run) {
    let open = || async {
        let client = outboard_client::Client::connect(&run.shared.context).await.ok()?;
        Some(client.queues().await.ok()?.open)
    };
    let runtime = runtime();
    wait_for("the end of all returns", || runtime.block_on(open()).filter(|open| *open == 0));
}

fn elements(run: &Run, key: &str) -> Vec<String> {
    Connection::open(run, 1).insist(&format!("LRANGE {key} 0 -1")).into_iter().filter(|it| it != END).collect()
}

fn produce(mut client: Client<'_>, queue: &Queue, [key, pushed]: [&str; 2]) -> Vec<(String, Call)> {
    let (mut connection, mut pushes) = (client.connect(), Vec::new());
    while !client.run.is_over() {
        let ids: Vec<String> = (0..client.random.between(1, 8)).map(|_| client.next_id()).collect();
        let words = ["EVAL", FILL, "2", key, pushed, queue.add].into_iter().chain(ids.iter().map(String::as_str));
        let call = connection.reopened().call(&Request { bytes: command(words), replies: 1 });
        pushes.extend(ids.into_iter().map(|id| (id, call.clone())));
        client.pause(queue.pause_ms);
    }
    pushes
}

/// Returns the calls that have got an element or have no outcome, with the element as their only value.
fn consume(mut client: Client<'_>, queue: &Queue) -> (Vec<Call>, Violations) {
    let (mut connection, mut calls, mut refusals) = (client.connect(), Vec::new(), Vec::new());
    let request = if let [line] = queue.take { Request::line(line) } else { Request::transaction(queue.take) };
    loop {
        let call = connection.reopened().call(&request);
        match call.outcome.value().map(|value| value.get(queue.position).map_or("", String::as_str)) {
            Some(END) => return (calls, refusals),
            Some("") => {
                client.run.count("timeouts");
                client.pause(200);
            }
            Some(id) => {
                client.run.count(queue.name);
                let result = connection.ask(&format!("HSET results:{} {id} done", queue.name));
                if matches!(&result, Outcome::Refused(error) if error.starts_with("DISKFULL")) && queue.position > 0 {
                    refusals.push(format!("a job was handed out, but its result is refused: {call:?}"));
                }
                calls.push(Call { outcome: Outcome::done(id), ..call });
            }
            None => {
                calls.extend((call.outcome == Outcome::Unknown).then_some(call));
                client.pause(200);
            }
        }
    }
}

/// What has happened to a queue that is now empty.
#[derive(Copy, Clone)]
struct History<'a> {
    pushed: &'a [String],
    consumers: &'a [Vec<Call>],
    /// The times of the faults that were not planned.
    failures: &'a [Range<Duration>],
}

impl History<'_> {
    /// For each element, the consumers that have got it with their calls, in the order of arrival.
    fn deliveries(&self) -> BTreeMap<&str, Vec<(usize, &Call)>> {
        let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (consumer, calls) in self.consumers.iter().enumerate() {
            for (id, call) in calls.iter().filter_map(|call| Some((call.outcome.last()?, call))) {
                all.entry(id).or_default().push((consumer, call));
            }
        }
        all.values_mut().for_each(|calls| calls.sort_by_key(|(_, call)| call.ended));
        all
    }

    fn check_losses(&self) -> Violations {
        let deliveries = self.deliveries();
        let lost = self.pushed.iter().filter(|id| !deliveries.contains_key(id.as_str()));
        lost.map(|id| format!("an element is lost: {id}")).collect()
    }

    /// All deliveries of an element but one need a return, and thus a failure at their time.
    fn check_repeats(&self) -> Violations {
        let (mut violations, mut returns) = (Vec::new(), BTreeMap::<_, usize>::new());
        for (id, mut calls) in self.deliveries() {
            // A node that hangs delivers its reply after the element has gone back, so any call may be the cause.
            let failure_during = |call: &Call| {
                self.failures.iter().position(|time| call.sent <= time.end && time.start <= call.ended + CONFIRMATION)
            };
            calls.sort_by_key(|(_, call)| (failure_during(call).is_none(), call.sent));
            for (consumer, call) in &calls[..calls.len() - 1] {
                match failure_during(call) {
                    Some(failure) => *returns.entry((consumer.to_owned(), failure)).or_default() += 1,
                    None => violations.push(format!("an element is taken twice without a failure: {id} {calls:?}")),
                }
            }
        }
        let excess = returns.iter().filter(|(_, count)| **count > REPEATS_MAX);
        violations.extend(excess.map(|(cause, count)| format!("too many repeats for one failure: {count} {cause:?}")));
        violations
    }

    /// A return is a write of its own, which puts an element in front of newer ones. It follows a delivery
    /// that is repeated, or a call without an outcome.
    fn check_order(&self) -> Violations {
        let positions: BTreeMap<&str, usize> = self.pushed.iter().map(String::as_str).zip(0..).collect();
        let (deliveries, mut violations) = (self.deliveries(), Vec::new());
        let mut unknown = self.consumers.iter().flatten().filter(|call| call.outcome == Outcome::Unknown).count();
        for calls in self.consumers {
            let mut last = 0;
            for (id, call) in calls.iter().filter_map(|call| Some((call.outcome.last()?, call))) {
                match positions.get(id) {
                    None => violations.push(format!("an element was never pushed: {call:?}")),
                    Some(_) if deliveries[id].len() > 1 && self.failures.is_empty() => {
                        violations.push(format!("an element is taken twice: {call:?}"));
                    }
                    Some(position) if *position >= last => last = *position,
                    Some(_) if deliveries[id].len() > 1 => {}
                    Some(_) if unknown > 0 => unknown -= 1,
                    Some(_) => violations.push(format!("an element is overtaken: {call:?}")),
                }
            }
        }
        violations
    }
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
    let pushed = ["a", "b", "c"].map(String::from);
    let call = |id| Call::at(0, if id == '?' { Outcome::Unknown } else { Outcome::done(id) });
    let check = |taken: &str, failure_at: u64| {
        let failures = &[Duration::from_secs(failure_at)..Duration::from_secs(failure_at + 1)];
        let history = History { pushed: &pushed, consumers: &[taken.chars().map(call).collect()], failures };
        [history.check_losses(), history.check_repeats(), history.check_order()].concat()
    };
    assert!(check("abc", 60).is_empty() && check("?bac", 60).is_empty() && check("abcab", 0).is_empty());
    for (taken, text) in [("aabc", "twice"), ("bac", "overtaken"), ("?bc", "lost"), ("abcx", "never")] {
        assert_found(&check(taken, 60), text);
    }
    assert_found(&check("abcabc", 0), "too many repeats");
    assert_found(&check_moved(&pushed, &pushed[..1]), "differs");
}
