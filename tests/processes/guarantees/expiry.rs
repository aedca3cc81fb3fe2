//! A key or a field of a hash exists until its expiry, and never again after it.
//!
//! A client takes a lease and tries to renew it at about the time at which it ends. Meanwhile a
//! connection to any node reads it. Each read also returns the log's time, so the checks do not
//! depend on the speed of the machine. The simulator compares the log's time with real time.

use super::client::{Call, Client, Connection, Outcome, Request};
use super::run::{NODES, Run, Violations, Workload, assert_found, both, on_threads};
use outboard_tests::command;
use std::thread::sleep;
use std::time::Duration;

pub(super) const WORKLOAD: Workload =
    Workload { name: "expiry", run, progress: "expired", required: &["renewed", "too late to renew"] };

/// Returns whether the lease exists, and the log's time in milliseconds.
const READ: &str = "local time = redis.call('time')
    return {redis.call('hexists', KEYS[1], 'owner'), time[1] * 1000 + math.floor(time[2] / 1000)}";
/// The time that a renewal adds, in milliseconds.
const RENEWAL_MS: u64 = 150;

#[derive(Debug)]
struct Lease {
    /// The log's time at which it ends unless it is renewed, in milliseconds.
    end_ms: u64,
    renewal: Call,
    /// Each read begins after the one before it has ended.
    reads: Vec<Read>,
    /// If not, a new leader's time may have begun a moment before the time of an earlier read.
    has_one_leader: bool,
}

#[derive(Debug)]
struct Read {
    exists: bool,
    time_ms: u64,
}

fn run(run: &Run) -> Violations {
    on_threads(NODES, |number| {
        let (mut client, mut violations) = (Client::new(run, number), Vec::new());
        let mut connection = client.connect();
        while !run.is_over() {
            violations.extend(lease(&mut client, connection.reopened()).iter().flat_map(check));
            client.pause(100);
        }
        violations
    })
}

fn lease(client: &mut Client<'_>, owner: &mut Connection<'_>) -> Option<Lease> {
    let (run, key, mut reader) = (client.run, format!("lease:{}", client.next_id()), client.connect_anywhere());
    let (prefix, field) = *client.random.pick(&[("", ""), ("H", " FIELDS 1 owner")]);
    let ttl_ms = client.random.scale(50, 1_000);
    let first_term = term(owner)?;
    let taken = owner.call(&Request::transaction(&[
        &format!("HSET {key} owner 1"),
        &format!("{prefix}PEXPIRE {key} {ttl_ms}{field}"),
        &format!("{prefix}PEXPIRETIME {key}{field}"),
    ]));
    let end_ms: u64 = taken.outcome.last()?.parse().expect("the lease has an expiry");
    let sleep_until = |ms| sleep((taken.sent + Duration::from_millis(ms)).saturating_sub(run.now()));
    let mut reads = Vec::from_iter(read(&mut reader, &key));
    let renew = Request::line(&format!("{prefix}PEXPIREAT {key} {}{field}", end_ms + RENEWAL_MS));
    sleep_until(ttl_ms + 5 - client.random.scale(1, ttl_ms));
    let (renewal, ()) = both(
        || owner.call(&renew),
        || {
            sleep_until(ttl_ms);
            reads.extend((0..3).filter_map(|_| read(&mut reader, &key)));
        },
    );
    if let Some(reply) = renewal.outcome.last() {
        run.count(if reply == "1" { "renewed" } else { "too late to renew" });
    }
    while reads.last().is_none_or(|last| last.time_ms <= end_ms + RENEWAL_MS) && !run.is_over() {
        reads.extend(read(&mut reader, &key));
        sleep(Duration::from_millis(RENEWAL_MS / 2));
    }
    run.count("expired");
    let has_one_leader = [term(owner), term(&mut reader)] == [Some(first_term); 2];
    Some(Lease { end_ms, renewal, reads, has_one_leader })
}

fn term(connection: &mut Connection<'_>) -> Option<u64> {
    connection.ask("INFO outboard").last()?.lines().find_map(|line| line.strip_prefix("term:")?.parse().ok())
}

fn read(connection: &mut Connection<'_>, key: &str) -> Option<Read> {
    let call = connection.reopened().call(&Request { bytes: command(["EVAL_RO", READ, "1", key]), replies: 1 });
    let value = call.outcome.value()?;
    Some(Read { exists: value[0] == "1", time_ms: value[1].parse().expect("the time is a number") })
}

fn check(lease: &Lease) -> Violations {
    let Lease { end_ms, renewal, reads, has_one_leader } = lease;
    let is_renewed = renewal.outcome.last() == Some("1");
    let earliest_ms = end_ms + if is_renewed && *has_one_leader { RENEWAL_MS } else { 0 };
    let latest_ms = end_ms + if is_renewed || renewal.outcome == Outcome::Unknown { RENEWAL_MS } else { 0 };
    let comes_back = reads.array_windows().any(|[first, second]| !first.exists && second.exists);
    let rules = [
        ("a lease is missing before its expiry", reads.iter().any(|it| !it.exists && it.time_ms < earliest_ms)),
        ("a lease exists after its expiry", reads.iter().any(|it| it.exists && it.time_ms > latest_ms)),
        ("an expired lease comes back", comes_back && *has_one_leader),
    ];
    rules.iter().filter(|(_, is_broken)| *is_broken).map(|(what, _)| format!("{what}: {lease:?}")).collect()
}

#[test]
fn the_checker_rejects_wrong_histories() {
    let check = |renewal, reads: &[(bool, u64)]| {
        let reads = reads.iter().map(|&(exists, time_ms)| Read { exists, time_ms }).collect();
        check(&Lease { end_ms: 1_000, renewal: Call::at(0, renewal), reads, has_one_leader: true })
    };
    assert!(check(Outcome::done(1), &[(true, 1_001), (false, 2_000)]).is_empty());
    assert_found(&check(Outcome::done(1), &[(false, 1_001)]), "before its expiry");
    assert_found(&check(Outcome::done(0), &[(true, 1_001)]), "after its expiry");
    assert_found(&check(Outcome::Unknown, &[(false, 1_001), (true, 1_002)]), "comes back");
}
