//! A transaction or script takes effect completely or not at all, and nobody sees a part of it.
//!
//! A transfer takes an amount from one account, adds its ID to a ledger, and gives the amount to
//! another account. Some transfers fail in the middle. The accounts always add up to zero, and in
//! the end they are what the ledger says.

use super::client::{Call, Client, Connection, Outcome, Request};
use super::ledger;
use super::run::{NODES, Run, Violations, Workload, assert_found, both, on_threads};
use std::collections::BTreeSet;

pub(super) const WORKLOAD: Workload = Workload {
    name: "transactions",
    run,
    progress: "transfers",
    required: &["audits", "long scripts", "-EXECABORT", "-WRONGTYPE"],
};

const ACCOUNTS: usize = 3;
const READ_ALL: &str = "MGET account:0 account:1 account:2";

struct Transfer {
    id: String,
    /// The account that pays. The next account receives.
    from: usize,
    amount: i64,
    call: Call,
}

fn run(run: &Run) -> Violations {
    let (transfers, audits) = both(
        || on_threads(NODES, |number| transfer(Client::new(run, number))),
        || on_threads(NODES, |number| audit(Client::new(run, NODES + number))),
    );
    let mut reader = Connection::open(run, 1);
    check(&transfers, &audits, &reader.insist("LRANGE transfers 0 -1"), &reader.insist(READ_ALL))
}

fn transfer(mut client: Client<'_>) -> Vec<Transfer> {
    let (mut connection, mut transfers) = (client.connect(), Vec::new());
    while !client.run.is_over() {
        let (id, from) = (client.next_id(), client.random.below(ACCOUNTS as u64) as usize);
        let amount = client.random.between(1, 1_000_000) as i64;
        let lines: [&str; 4] = [
            &format!("DECRBY account:{from} {amount}"),
            &format!("RPUSH transfers {id}"),
            if client.random.percent(20) { "INCR transfers" } else { "LLEN transfers" },
            &format!("INCRBY account:{} {amount}", (from + 1) % ACCOUNTS),
        ];
        let request = if client.random.percent(50) { Request::transaction(&lines) } else { client.script(&lines) };
        let call = connection.reopened().call(&request);
        if call.outcome.is_done() {
            client.run.count("transfers");
        }
        transfers.push(Transfer { id, from, amount, call });
        client.pause(400);
    }
    transfers
}

fn audit(mut client: Client<'_>) -> Vec<Call> {
    let requests = [Request::line(READ_ALL), Request::transaction(&["GET account:0", "MGET account:1 account:2"])];
    let (mut connection, mut audits) = (client.connect(), Vec::new());
    while !client.run.is_over() {
        let call = connection.reopened().call(client.random.pick(&requests));
        if call.outcome.is_done() {
            client.run.count("audits");
            audits.push(call);
        }
        client.pause(800);
    }
    audits
}

fn check(transfers: &[Transfer], audits: &[Call], ledger: &[String], accounts: &[String]) -> Violations {
    let balances = |accounts: &[String]| accounts.iter().map(|it| it.parse().unwrap_or(0)).collect::<Vec<i64>>();
    let mut violations = ledger::check(transfers.iter().map(|it| (&it.id, &it.call)), ledger);
    let is_partial = |audit: &&Call| audit.outcome.value().is_some_and(|it| balances(it).iter().sum::<i64>() != 0);
    violations.extend(audits.iter().filter(is_partial).map(|it| format!("a read sees a part of a transfer: {it:?}")));
    let recorded: BTreeSet<&String> = ledger.iter().collect();
    let mut expected = [0; ACCOUNTS];
    for Transfer { from, amount, .. } in transfers.iter().filter(|it| recorded.contains(&it.id)) {
        expected[*from] -= amount;
        expected[(from + 1) % ACCOUNTS] += amount;
    }
    if balances(accounts) != expected {
        violations.push(format!("a part of a transfer is kept: the accounts are {accounts:?}, not {expected:?}"));
    }
    violations
}

#[test]
fn the_checker_rejects_wrong_histories() {
    let transfers = [Transfer { id: "a".into(), from: 0, amount: 5, call: Call::at(0, Outcome::Unknown) }];
    let [whole, half] = [["-5", "5", ""], ["-5", "", ""]].map(|accounts| accounts.map(String::from).to_vec());
    assert!(check(&transfers, &[], &["a".into()], &whole).is_empty());
    assert_found(&check(&transfers, &[], &[], &half), "is kept");
    assert_found(&check(&transfers, &[Call::at(0, Outcome::Done(half))], &["a".into()], &whole), "a read sees");
}
