//! The example ledger as a component: its fuel, and its upgrades in a cluster.

use super::passes;
use crate::OUTBOARD;
use crate::mistakes::under_load;
use crate::samples::{example, sample};
use outboard_sandbox::{Applier, Moment, Outcome};
use outboard_store::{MemoryStore, Store, Transaction};
use outboard_tests::{Cluster, read_bytes};
use std::collections::BTreeMap;

/// Runs each command in an entry of its own. Returns its outcome and its fuel.
fn run(engine: &str, commands: &[String]) -> Vec<(Outcome, u64)> {
    let sandbox = outboard_test_engines::sandbox();
    let component = sandbox.admit(&read_bytes(engine)).expect("an engine");
    let (mut applier, store) = (Applier::new(&sandbox, component, 1), MemoryStore::new());
    let entry = |(index, command): (u64, &String)| {
        let words: Vec<&[u8]> = command.split(' ').map(str::as_bytes).collect();
        let mut txn = Transaction::new(store.view());
        let outcome = applier.apply(&mut txn, Moment { index, time_ms: index, seed: 0 }, &words).expect("no fault");
        txn.commit_command();
        store.commit(txn.into_batch(index)).expect("memory takes it");
        (outcome, applier.fuel_by_command()[0])
    };
    (1..).zip(commands).map(entry).collect()
}

#[test]
fn each_command_costs_at_most_30_percent_more_fuel_than_on_raw_tables() {
    let [typed, raw] = &[example("ledger"), sample("raw_ledger")];
    let account = |number: u32| format!("account-{:04}", number % 100);
    let mut commands = Vec::new();
    commands.extend((0..100).map(|n| format!("OPEN {} owner-{} OVERDRAFT 100000", account(n), n / 8)));
    commands.extend((0..600).map(|n| format!("TRANSFER {} {} {n}", account(n % 20), account(n * 7 + 1))));
    commands.extend((0..100).map(|n| format!("TRANSFER {} {} 5 invoice-{n}", account(n), account(n + 1))));
    for n in 0..100 {
        let (owner, account) = (n / 8, account(n));
        commands.extend([format!("ACCOUNT {account}"), format!("ACCOUNTS owner-{owner}")]);
        commands.extend([format!("PAYMENTS {account}"), format!("PAYMENTS {account} 300")]);
    }
    let mut fuel = BTreeMap::<&str, [u64; 2]>::new();
    for ((command, typed), raw) in commands.iter().zip(run(typed, &commands)).zip(run(raw, &commands)) {
        assert!(matches!(typed.0, Outcome::Reply(_)) && typed.0 == raw.0, "{command}: {typed:?} and {raw:?}");
        let sums = fuel.entry(command.split(' ').next().expect("a name")).or_default();
        *sums = [sums[0] + typed.1, sums[1] + raw.1];
    }
    for (command, [typed, raw]) in &fuel {
        println!("{command}: {:.2} times the fuel", *typed as f64 / *raw as f64);
    }
    assert!(fuel.values().all(|[typed, raw]| typed * 10 <= raw * 13), "{fuel:?}");
}

#[test]
fn a_changed_type_is_refused_and_the_second_layout_passes_all_checks() {
    let [first, renamed, second] = &[example("ledger"), sample("renamed_ledger"), example("ledger-2")];
    let cluster = Cluster::start_with(OUTBOARD, 1, first);
    let call = |line: &str| cluster.run(["call"].into_iter().chain(line.split(' ')));
    for line in ["OPEN bank bank OVERDRAFT 1000000", "OPEN giro ana", "TRANSFER bank giro 70 salary"] {
        call(line).ok();
    }

    let refused = cluster.run(["engine", "upgrade", renamed]);
    refused.assert_exit(7).assert_stderr(["ACCOUNTS has records, but its field overdraft is gone, and credit is new"]);

    under_load(&cluster, &[&["TRANSFER", "bank", "giro", "1"]], || {
        passes(&cluster, second);
        assert!(call("RECEIPTS giro 2").ok().text().contains("salary"));
        call("OPEN savings ana").ok();
        call("TRANSFER giro savings 50 saved").ok();
        cluster.run(["engine", "rollback"]).ok();
    });
    assert!(call("ACCOUNTS ana").ok().text().contains("savings"));
    assert!(call("PAYMENTS giro").ok().text().contains("saved"));
    assert!(call("TRANSFER bank giro 1 saved").stderr.contains("another transfer has this reference"));
}
