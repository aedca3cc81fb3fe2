//! Two nodes with different histories, versions or architectures have the same outcomes and the
//! same writes.

use std::sync::Arc;

use crate::common;
use crate::common::{Write, admitted, at, call, limits, words, writes};
use outboard_raft::SplitMix64;
use outboard_sandbox::{Applier, Component, Limits, Outcome, Querier, Sandbox};
use outboard_store::{MemoryStore, Store, Transaction};

/// The state of a node: its tables, its instances, and the current batch.
struct Node {
    sandbox: Sandbox,
    component: Arc<Component>,
    store: MemoryStore,
    applier: Applier,
    querier: Querier,
    txn: Transaction,
}

impl Node {
    fn new() -> Node {
        let limits = Limits { memory_bytes_max: 8 << 20, apply_fuel: 50_000_000, ..limits() };
        let sandbox = outboard_test_engines::sandbox_with(limits);
        let component = admitted(&sandbox, outboard_test_engines::CHAOS);
        let applier = Applier::new(&sandbox, component.clone(), 1);
        let querier = Querier::new(&sandbox, component.clone(), 1);
        let store = MemoryStore::new();
        let txn = Transaction::new(store.view());
        Node { sandbox, component, store, applier, querier, txn }
    }

    /// Returns the outcome and the writes of a command.
    fn apply(&mut self, index: u64, line: &str) -> (Outcome, Vec<Write>) {
        let outcome = self.applier.apply(&mut self.txn, at(index), &words(line)).expect("no fault");
        let left = writes(&self.txn);
        self.txn.commit_command();
        (outcome, left)
    }

    fn restart(&mut self) {
        self.applier = Applier::new(&self.sandbox, self.component.clone(), 1);
    }

    fn commit(&mut self) {
        let view = self.store.view();
        let txn = std::mem::replace(&mut self.txn, Transaction::new(view));
        self.store.commit(txn.into_batch(self.store.applied() + 1)).expect("memory takes it");
        self.txn = Transaction::new(self.store.view());
    }

    fn query(&mut self, line: &str) {
        self.querier.query(self.store.view(), call(line)).expect("no fault");
    }
}

fn command(random: &mut SplitMix64) -> String {
    let key = random.below(20);
    let n = random.below(1_000_000);
    match random.below(40) {
        0 => format!("TRAP {key}"),
        1 => format!("RECURSE {key}"),
        2 => format!("EAT {key}"),
        3 => format!("GARBAGE {key} two"),
        4 => format!("BIGVALUE {key} {}", n * 2),
        5 => format!("HUGE {key} {}", n * 3),
        6 => format!("REJECT {key} ERR{n}"),
        7 => format!("LOGSPAM {key} 20 10"),
        8 => format!("WRITEMANY {} 1000", n % 200),
        9 => format!("WRITEMANY {} 1000000", if n.is_multiple_of(4) { 80 } else { n % 5 }),
        // These leave a different state in the allocator of a warm instance.
        10..15 => format!("SET {key} {}", "x".repeat(usize::try_from(n / 20).expect("small"))),
        _ => format!("SET {key} {n}"),
    }
}

#[test]
fn nodes_with_different_pasts_agree_on_every_outcome_and_every_write() {
    for seed in 0..2 {
        let mut steady = Node::new();
        let mut shaken = Node::new();
        let mut random = SplitMix64::new(seed);
        let mut shakes = SplitMix64::new(seed + 1000);
        for index in 1..250 {
            let line = command(&mut random);
            match shakes.below(12) {
                0 => shaken.restart(),
                1 => shaken.query("TRAPQ"),
                2 => shaken.query("EATQ"),
                3 | 4 => shaken.commit(),
                5 => shaken.query("GET 3"),
                _ => {}
            }
            let steady = steady.apply(index, &line);
            let shaken = shaken.apply(index, &line);
            assert!(steady == shaken, "seed {seed}, index {index}, {}", &line[..line.len().min(80)]);
        }
    }
}

/// wasmtime promises nothing about fuel between its versions. If these numbers change, a command
/// near the limit has another outcome in a replayed log, and on a node of the other version.
#[test]
fn commands_cost_the_same_fuel_as_in_release_654df0a() {
    let fuel = fuel_of_commands(include_bytes!("../../../../tests/fixtures/releases/654df0a/kv-basic.wasm"));
    assert_eq!(fuel, [13_858, 11_427, 1_144_321, 1_135_187, 3_683, 652_363, 35_137, 4_242]);
}

#[test]
fn commands_cost_the_same_fuel_as_in_release_e7a8f6e() {
    let fuel = fuel_of_commands(include_bytes!("../../../../tests/fixtures/releases/e7a8f6e/kv-basic.wasm"));
    assert_eq!(fuel, [13_916, 11_400, 1_144_381, 1_135_243, 3_739, 652_431, 35_328, 4_476]);
}

#[test]
fn commands_cost_the_same_fuel_as_in_release_7c94ccb() {
    let fuel = fuel_of_commands(include_bytes!("../../../../tests/fixtures/releases/7c94ccb/kv-basic.wasm"));
    assert_eq!(fuel, [13_403, 10_952, 1_143_707, 1_134_766, 3_425, 651_681, 34_622, 7_683]);
}

#[test]
fn commands_cost_the_same_fuel_as_in_release_7c4f287() {
    let fuel = fuel_of_commands(include_bytes!("../../../../tests/fixtures/releases/7c4f287/kv-basic.wasm"));
    assert_eq!(fuel, [14_011, 11_515, 1_144_474, 1_135_214, 3_705, 652_398, 35_252, 4_397]);
}

#[test]
fn commands_cost_the_same_fuel_as_in_release_2fe0645b() {
    let fuel = fuel_of_commands(include_bytes!("../../../../tests/fixtures/releases/2fe0645b/kv-basic.wasm"));
    assert_eq!(fuel, [14_134, 11_572, 1_144_712, 1_135_269, 3_906, 652_285, 35_265, 4_715]);
}

/// Returns the fuel of some commands, each on a fresh instance.
fn fuel_of_commands(kv_basic: &[u8]) -> [u64; 8] {
    let sandbox = outboard_test_engines::sandbox();
    let component = admitted(&sandbox, kv_basic);
    let mut txn = common::transaction();
    let large = format!("SET large {}", "x".repeat(500_000));
    let lines =
        ["SET color blue", "SET color red", &large, "GET large", "GET none", "KEYS *o[a-m]*", "DEL color", "SET"];
    lines.map(|line| {
        let mut fresh = Applier::new(&sandbox, component.clone(), 1);
        fresh.apply(&mut txn, at(1), &words(line)).expect("no fault");
        txn.commit_command();
        fresh.fuel_spent()
    })
}

/// The voters need the same number to change engines, also during a rolling upgrade.
#[test]
fn every_architecture_has_the_environment_of_release_654df0a_on_x86() {
    assert_eq!(outboard_test_engines::sandbox().environment(), 558_473_362);
}
