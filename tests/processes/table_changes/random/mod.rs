//! Changes an engine's declaration at random, with writes, timers, failing commands, rollbacks,
//! exports and imports in between. Every acknowledged value must be there, unless its loss was named
//! to the operator beforehand. `TABLE_SEEDS=100..200` runs other seeds.
//!
//! `modules` does the same with key types, triggers and lists of modules, which need the base `redis`.

#![allow(clippy::print_stdout, reason = "a failure shows the steps that led to it")]

mod declaration;
mod dice;
mod model;
mod modules;

use crate::OUTBOARD;
use declaration::Declaration;
use dice::Dice;
use model::{Model, TIMERS};
use outboard_client::{Client, ClientError};
use outboard_tests::{Cluster, CommandResult, runtime, wait_for, write_file};
use outboard_wire::table_change::TablePlanRequest;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

const STEPS: usize = 20;

struct Run<'a> {
    cluster: Cluster,
    client: Client,
    dice: Dice,
    model: Model,
    /// How often each kind of outcome has occurred.
    outcomes: &'a mut BTreeMap<&'static str, usize>,
}

/// Whether `ORDERS` or `ORDERS.address` covers a name such as `ORDERS.address.zip`.
fn covers(outer: &str, inner: &str) -> bool {
    format!("{inner}.").starts_with(&format!("{outer}."))
}

/// The names that a refusal tells the operator to give up.
fn advice(refused: &CommandResult) -> Option<Vec<String>> {
    let words = refused.stderr.split_once("--allow-loss ")?.1.split_whitespace().next()?;
    Some(words.split(',').map(str::to_owned).collect())
}

impl Run<'_> {
    fn count(&mut self, outcome: &'static str) {
        println!("{outcome}");
        *self.outcomes.entry(outcome).or_default() += 1;
    }

    /// Runs the program. It may refuse.
    fn operate(&self, line: &str, allowed: &[String]) -> CommandResult {
        let flags = allowed.iter().flat_map(|name| ["--allow-loss", name]);
        let result = self.cluster.run(line.split(' ').chain(flags));
        println!("$ {line} {allowed:?}\n{}{}", result.stderr, result.text());
        assert!(matches!(result.code, Some(0 | 2 | 7)));
        result
    }

    fn timers(&self) -> BTreeMap<String, Vec<String>> {
        let words = |list: &Value| -> Vec<String> {
            let word = |word: &Value| word.as_str().or(word["utf8"].as_str()).expect("text").to_owned();
            list.as_array().expect("a list").iter().map(word).collect()
        };
        let listed = self.cluster.run(["timer", "list", "-o", "jsonl"]).ok().documents();
        listed.iter().map(|timer| (words(&timer["name"]).concat(), words(&timer["command"]))).collect()
    }

    async fn check(&self) {
        self.model.assert_rows(&self.client).await;
        assert_eq!(self.timers(), self.model.timers);
    }

    /// The cluster has changed to another declaration, after the operator was told these names.
    async fn changed_to(&mut self, next: &Declaration, is_rollback: bool, named: &[String]) {
        let named: Vec<&str> =
            named.iter().map(|name| name.trim_start_matches("e0.").trim_start_matches("e1.")).collect();
        let (model, carrier) = self.model.carried(next, is_rollback);
        let before = std::mem::replace(&mut self.model, model).running;
        for lost in &carrier.lost {
            // The cluster may name the very members that differ.
            let is_named = |name: &&str| covers(name, lost) || lost.contains('.') && covers(lost, name);
            assert!(named.iter().any(is_named), "{lost} is lost, but only {named:?} were named");
        }
        for table in before.tables.iter().filter(|table| named.contains(&&*table.name)) {
            self.model.rows.retain(|(id, _), _| *id != table.id);
            if let Some(same) = next.with_id(table.id) {
                self.model.empty(&self.client, same).await;
            }
        }
        self.check().await;
        if carrier.lost.contains(TIMERS) {
            self.count("timers given up");
            self.cluster.run(["timer", "cancel", "--all", "--yes"]).ok();
            self.model.timers.clear();
        }
    }

    /// Returns whether the cluster has switched without a loss.
    async fn upgrade(&mut self, next: &Declaration) -> bool {
        let running = self.model.running.clone();
        let pushed = self.client.push(next.component(&running).into(), Duration::from_secs(100), |_| {}).await;
        let engine = pushed.expect("the engine is valid").engine;
        let request = TablePlanRequest { engine: Some(engine.clone()), description: None };
        let plan = self.client.table_plan(&request).await.expect("an answer").expect("a plan");
        // Only the author knows whether a table was renamed. `--strict` refuses in any case.
        let is_renamed = |doubt: &String| {
            let mut pairs = running.tables.iter().filter_map(|old| Some((&old.name, &next.with_id(old.id)?.name)));
            pairs.any(|(old, new)| {
                doubt.contains(&format!("records of {old} ")) && doubt.contains(&format!("those of {new},"))
            })
        };
        if !plan.doubts.iter().all(is_renamed) {
            return false;
        }
        // A program gets no more than the cluster's own checks.
        match self.client.upgrade(&engine.digest.to_string(), None, |_| {}).await {
            Ok(_) => self.count(if next.layout == running.layout { "upgrade" } else { "conversion" }),
            Err(ClientError::Refused(_)) => {
                self.insist(next, &format!("engine upgrade {} --trial 0s --yes", engine.digest)).await;
                return false;
            }
            Err(error) => panic!("{error}"),
        }
        self.changed_to(next, false, &[]).await;
        true
    }

    /// Follows the advice of a refused upgrade, or not.
    async fn insist(&mut self, next: &Declaration, line: &str) {
        self.count("refused upgrade");
        let (mut allowed, mut result) = (Vec::new(), self.operate(line, &[]).assert_exit(7));
        while let Some(names) = advice(&result).filter(|_| result.code != Some(0) && !self.dice.one_in(3)) {
            assert!(names.iter().any(|name| !allowed.contains(name)), "the advice does not help");
            allowed.extend(names);
            result = self.operate(line, &allowed);
        }
        if result.code == Some(0) {
            self.count("upgrade with a named loss");
            self.client.end_engine_change(true, "a test").await.expect("the change ends");
            self.changed_to(next, false, &allowed).await;
        }
    }

    /// Lets a command fail, or an operator roll back. Returns whether the old engine runs.
    async fn go_back(&mut self, old: &Declaration) -> bool {
        let (_, carrier) = self.model.carried(old, true);
        let plan = self.operate("engine rollback --dry-run -o json", &[]);
        let lost = (plan.code == Some(0)).then(|| plan.document()["lost"].as_array().expect("a list").clone());
        if self.dice.one_in(2) {
            let command = [["PEEK", "POKE"][self.dice.below(2)], &self.model.running.id.to_string()];
            if self.client.command(command).await.is_ok() {
                let end =
                    || self.cluster.run(["engine", "status", "-o", "json"]).ok().document()["change"]["ended"].take();
                wait_for("the return", || end().is_object().then_some(()));
                self.count("automatic return");
                self.changed_to(old, true, &[]).await;
                return true;
            }
            assert!(lost.as_ref().is_none_or(|lost| !lost.is_empty()), "a return would lose nothing");
            self.count("failure without a return");
        }
        let Some(lost) = lost else {
            self.count(if carrier.has_damaged { "refused damage" } else { "refused rollback" });
            self.client.end_engine_change(false, "a test").await.expect_err("the cluster refuses too");
            let refused = self.operate("engine rollback", &[]).assert_exit(7);
            let Some(allowed) = advice(&refused).filter(|_| self.dice.one_in(2)) else { return false };
            self.operate("engine rollback --strict", &allowed).ok();
            self.changed_to(old, true, &allowed).await;
            return true;
        };
        assert!(!carrier.has_damaged && !carrier.lost.contains(TIMERS), "{carrier:?} must be refused");
        let named: Vec<String> = lost.iter().map(|loss| loss["field"].as_str().expect("a field").to_owned()).collect();
        assert!(named.iter().all(|name| carrier.lost.iter().any(|lost| covers(lost, name))), "only {carrier:?}");
        if !named.is_empty() {
            self.operate("engine rollback --strict", &[]).assert_exit(7);
            // Without a terminal, the answer is no.
            self.operate("engine rollback", &[]).assert_exit(2).assert_stderr(["--allow-loss"]);
        }
        self.count(if named.is_empty() { "rollback" } else { "rollback with a named loss" });
        self.operate("engine rollback --yes", &[]).ok();
        self.changed_to(old, true, &named).await;
        true
    }

    /// Imports an earlier export. It may fail, but it writes only what keeps its meaning.
    async fn import(&mut self, (mut exported, lines): (Model, String)) {
        exported.rows.retain(|(table, _), _| exported.running.with_id(*table).is_some());
        let result = self.cluster.run_with_input(["import", "-", "--format", "jsonl"], lines.as_bytes());
        println!("$ import\n{lines}\n{}", result.stderr);
        let (running, is_complete) = (self.model.running.clone(), result.code == Some(0));
        self.count(if is_complete { "import" } else { "refused import" });
        for (place @ (table, key), row) in exported.rows.clone() {
            let one = Model { rows: [(place, row)].into(), timers: BTreeMap::new(), ..exported.clone() };
            let (mut carried, carrier) = one.carried(&running, false);
            let row = carried.rows.remove(&place).filter(|_| carrier.lost.is_empty() && !carrier.is_converted);
            if let Some((table, row)) = running.with_id(table).zip(row)
                && let Some(records) = running.records(table, key, &row)
                && self.model.stored(&self.client, table).await.contains(&records[0])
            {
                self.model.rows.insert(place, row);
            } else {
                assert!(!is_complete && exported.running.id != running.id, "the row {place:?} was not imported");
            }
        }
        let timers = self.timers();
        self.model
            .timers
            .extend(exported.timers.into_iter().filter(|(name, words)| is_complete || timers.get(name) == Some(words)));
        assert!(timers.values().all(|words| running.can_run(words)));
    }

    async fn step(&mut self, again: Option<Declaration>) -> Option<Declaration> {
        self.model.write(&self.client, &mut self.dice).await;
        let export =
            self.dice.one_in(3).then(|| (self.model.clone(), self.cluster.run(["export", "-"]).ok().text().to_owned()));
        let old = self.model.running.clone();
        let next = again.unwrap_or_else(|| self.dice.next(&old));
        println!("layout {}, {:?}\n{}", next.layout, next.timer, next.description());
        let is_switched = self.upgrade(&next).await;
        self.dice.has_renamed_extension |= self.model.running.extension != old.extension;
        self.model.write(&self.client, &mut self.dice).await;
        let has_returned = is_switched && !self.dice.one_in(5) && self.go_back(&old).await;
        if let Some(export) = export {
            self.import(export).await;
        }
        self.check().await;
        // A cluster has room for only so many engines. It keeps those that it uses.
        for staged in self.client.engines().await.expect("a list") {
            self.client.remove_engine(&staged.engine.digest.to_string()).await.ok();
        }
        (has_returned && self.dice.one_in(3)).then_some(next).inspect(|_| self.count("second upgrade"))
    }
}

/// Returns the kinds of outcomes that have occurred.
fn run(seeds: Range<u64>) -> BTreeSet<&'static str> {
    let mut outcomes = BTreeMap::new();
    for seed in seeds {
        let mut dice = Dice::new(seed);
        let (extension, tables) = ((seed % 2 == 1).then_some("e0"), vec![dice.table(0), dice.table(1)]);
        let running = Declaration { id: 0, extension, layout: 1, timer: ("RING", 1), tables };
        let cluster = Cluster::create(OUTBOARD, 1);
        let file = cluster.folder().join("first.wasm");
        write_file(&file, running.component(&running));
        let cluster = cluster.with_engine(&file.display().to_string()).started();
        runtime().block_on(async {
            let client =
                Client::new(&cluster.client_context(), cluster.client_options()).expect("the context is valid");
            let model = Model { running, rows: BTreeMap::new(), timers: BTreeMap::new() };
            let (mut run, mut again) = (Run { cluster, client, dice, model, outcomes: &mut outcomes }, None);
            for step in 0..STEPS {
                println!("seed {seed}, step {step}");
                again = run.step(again).await;
            }
        });
    }
    println!("{outcomes:?}");
    outcomes.into_keys().collect()
}

fn seeds() -> Range<u64> {
    let seeds = std::env::var("TABLE_SEEDS").unwrap_or_else(|_| "0..2".to_owned());
    let [first, end] =
        seeds.split_once("..").map(<[&str; 2]>::from).expect("a range").map(|it| it.parse().expect("a number"));
    first..end
}

#[test]
fn every_acknowledged_value_is_there_or_its_loss_was_named() {
    assert!(run(seeds()).contains("upgrade"));
}

#[test]
#[ignore = "slow"]
fn further_seeds_reach_every_kind_of_outcome() {
    let outcomes = run(2..6);
    assert_eq!(outcomes.len(), 14, "{outcomes:?}");
}
