//! Changes of declared tables in running clusters: the mistakes that the cluster itself refuses,
//! and restored clusters. `tests/scripts/tables` has the tests that need only the command line, and
//! `tests/engines/shop-versions` has the engines.

mod losses;
pub(crate) mod modules;
mod random;

use crate::OUTBOARD;
use crate::engine_changes::refusal_of_upgrade;
use outboard_tests::{Cluster, CommandResult};

const FILLED: &str = "OPEN 1:70,2:5; IDS 4; PAID 3:9; DEBTS -42";

/// Replaces the only node of a cluster with one that is restored from its backup.
fn restore_in_place(cluster: &mut Cluster) {
    let (file, dir) = (cluster.folder().join("backup").display().to_string(), cluster.dir(1).display().to_string());
    cluster.run(["backup", "save", &file]).ok();
    cluster.kill(1);
    std::fs::remove_dir_all(&dir).expect("the folder is writable");
    let address = cluster.address(1).to_string();
    cluster.program().run(["backup", "restore", &file, "--data-dir", &dir, "--listen", &address]).ok();
    std::fs::copy(format!("{dir}/admin.toml"), cluster.context()).and(std::fs::remove_file(file)).expect("both exist");
    cluster.start_node(1);
    cluster.leader();
}

/// A cluster with a version of the shop.
pub(crate) struct Shop {
    pub(crate) cluster: Cluster,
    pub(crate) kind: &'static str,
}

impl Shop {
    /// Starts a cluster with a version whose tables are empty.
    pub(crate) fn start(kind: &'static str, version: &str, nodes: usize) -> Shop {
        let cluster = Cluster::create(OUTBOARD, nodes);
        let file = cluster.engine_file("first", &outboard_test_engines::shop(&format!("{kind}::{version}")));
        Shop { cluster: cluster.with_engine(&file).started(), kind }
    }

    pub(crate) fn filled(self) -> Shop {
        [("OPEN", "70"), ("OPEN", "5"), ("PAID", "9"), ("DEBTS", "-42")]
            .iter()
            .for_each(|(table, it)| self.add(table, it));
        self
    }

    fn file(&self, version: &str) -> String {
        self.cluster.engine_file(version, &outboard_test_engines::shop(&format!("{}::{version}", self.kind)))
    }

    pub(crate) fn upgrade(&self, version: &str, flags: &[&str]) -> CommandResult {
        let file = self.file(version);
        self.cluster.run(["engine", "upgrade", &file, "--trial", "0s"].iter().chain(flags))
    }

    pub(crate) fn add(&self, table: &str, number: &str) {
        self.cluster.run(["call", "--", "ADD", table, number]).ok();
    }

    pub(crate) fn show(&self) -> String {
        self.cluster.run(["call", "SHOW"]).ok().text().to_owned()
    }

    fn rollback(&self, flags: &[&str]) -> CommandResult {
        self.cluster.run(["engine", "rollback"].iter().chain(flags))
    }

    /// The command line refuses, also in a dry run, and so does the cluster if a program asks it.
    #[track_caller]
    fn assert_refused(&self, version: &str, reasons: &[&str]) {
        let before = self.show();
        self.upgrade(version, &["--dry-run"]).assert_exit(7).assert_stderr(reasons.iter().copied());
        self.upgrade(version, &[]).assert_exit(7).assert_stderr(reasons.iter().copied());
        let pushed = self.cluster.run(["engine", "push", &self.file(version), "-o", "json"]).ok().document();
        let why = refusal_of_upgrade(&self.cluster, pushed["engine"]["digest"].as_str().expect("a digest"));
        assert!(why.contains(reasons[0]), "{why}");
        assert_eq!(self.show(), before);
    }
}

macro_rules! for_both_kinds {
    ($($test:ident)*) => {
        mod plain { $(#[test] fn $test() { super::$test("plain") })* }
        mod extension { $(#[test] fn $test() { super::$test("extension") })* }
    };
}
use for_both_kinds;

for_both_kinds! {
    tables_that_would_be_lost_or_misread_stop_an_upgrade
    the_first_upgrade_from_an_engine_without_a_description_is_checked_by_the_records
}

fn tables_that_would_be_lost_or_misread_stop_an_upgrade(kind: &'static str) {
    let shop = Shop::start(kind, "first", 1).filled();
    let moved = "PAID has records, but the new engine gives it the number 6 instead of 2";
    let unsigned = "DEBTS has records, but its values change from i64 to u64";
    let counter = "IDS has records, but the new engine gives it the number 5 instead of 1";
    shop.assert_refused("moved", &[counter, moved, unsigned, "--allow-loss IDS,PAID,DEBTS"]);
    shop.assert_refused("smaller", &["PAID has records, but the new engine does not have it", "OPEN would lose state"]);
    let swapped = "OPEN has records, but the new engine gives it the number 2 instead of 0, and would read it as PAID";
    shop.assert_refused("swapped", &[swapped]);
    shop.assert_refused("wide_moved", &[moved, unsigned, "add a rule `DEBTS => function`"]);
    shop.assert_refused("wide_swapped", &[swapped, "DEBTS has records, but the new engine does not have it"]);
    // Another name for the same number and type may be meant, or not.
    let owner = if kind == "plain" { "" } else { " of shop" };
    let doubt = &*format!("the records of DEBTS{owner} become those of OWED");
    shop.upgrade("renamed_with_layout", &["--strict"]).assert_exit(7).assert_stderr([doubt]);
    shop.upgrade("renamed_with_layout", &[]).assert_exit(2).assert_stderr(["no terminal", doubt, "--yes"]);
    shop.upgrade("renamed_with_layout", &["--yes"]).ok().assert_stderr([doubt]);
    assert_eq!(shop.show(), FILLED.replace("DEBTS", "OWED"));
}

fn the_first_upgrade_from_an_engine_without_a_description_is_checked_by_the_records(kind: &'static str) {
    let shop = Shop::start(kind, "first!", 1).filled();
    shop.assert_refused("moved", &["IDS has records, but the new engine gives it the number 5 instead of 1", "PAID"]);
    shop.upgrade("extended", &["--strict"]).ok().assert_stderr(["no earlier engine has described DEBTS"]);
    shop.add("OPEN", "8");
    assert_eq!(shop.show(), "OPEN 2:5/-/3,5:8/new/1,1:70/-/3; IDS 5; PAID 3:9; DEBTS -42");
    shop.rollback(&["--yes"]).ok();
    assert_eq!(shop.show(), "OPEN 1:70,2:5,5:8; IDS 5; PAID 3:9; DEBTS -42");
    shop.upgrade("first", &["--strict"]).ok();
    // An extension without a description looks like its base, which leaves the tables alone.
    let notice = (kind == "plain").then_some("does not describe OPEN");
    shop.upgrade("first!", &["--strict"]).ok().assert_stderr(notice);
    shop.assert_refused("moved", &["its values change from i64 to u64"]);
}

#[test]
fn a_renamed_extension_is_refused_with_the_line_that_keeps_its_rows() {
    let line = "keep them with the line `layout: \"shop/1\",`";
    Shop::start("extension", "first!", 1).filled().assert_refused("renamed", &[line]);
    let mut shop = Shop::start("extension", "first", 1).filled();
    shop.assert_refused("renamed", &["OPEN of the extension shop has records, which store would not see", line]);
    // The cluster keeps the description while only the base runs.
    shop.upgrade("base", &["--allow-removed", "ADD,SHOW,REMOVE"]).ok();
    shop.cluster.run(["engine", "finalize"]).ok();
    shop.cluster.crash_and_restart_all();
    shop.upgrade("renamed", &[]).assert_exit(7).assert_stderr([line]);
    shop.upgrade("swapped", &[]).assert_exit(7).assert_stderr(["would read it as PAID"]);
    shop.upgrade("renamed_with_layout", &["--yes"]).ok();
    assert_eq!(shop.show(), FILLED.replace("DEBTS", "OWED"));
}

#[test]
fn changes_of_an_extension_leave_the_records_of_its_base_in_place() {
    let shop = Shop::start("extension", "first", 1).filled();
    let cluster = &shop.cluster;
    cluster.run(["bench", "put", "--distribution", "sequential", "--requests", "500", "--keys", "500"]).ok();
    for version in ["extended", "wide"] {
        shop.upgrade(version, &[]).ok().assert_stderr(["converted  5 records"]);
        cluster.run(["put", version, "after the switch"]).ok();
        shop.rollback(&[]).ok();
        assert_eq!(cluster.run(["get", version]).ok().text(), "after the switch");
    }
    shop.upgrade("extended", &[]).ok();
    let shown = shop.show();

    let mut restored = shop;
    restore_in_place(&mut restored.cluster);
    assert_eq!(restored.show(), shown);
    restored.upgrade("smaller", &["--allow-loss", "OPEN,PAID"]).ok();
    restored.cluster.run(["engine", "finalize"]).ok();
    restored.cluster.terminate(1);
    restored.cluster.start_all();
    assert_eq!(restored.show(), "OPEN 1:70,2:5; IDS 4; DEBTS -42");
    assert_eq!(restored.cluster.run(["get", "wide"]).ok().text(), "after the switch");
}
