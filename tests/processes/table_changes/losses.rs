//! No change of the engine loses a value or a timer unless an operator has been told its name.

use super::{Shop, for_both_kinds};
use crate::OUTBOARD;
use outboard_client::{Client, ClientError};
use outboard_tests::{Program, require_program, runtime, wait_for};

for_both_kinds! {
    a_rollback_names_the_fields_that_the_old_engine_lacks
    a_narrowed_value_stops_a_rollback_whatever_its_name_and_table
    a_timer_that_could_not_run_stops_an_upgrade
}

const HOUR_MS: &str = "3600000";

impl Shop {
    fn has_returned(&self) -> bool {
        !self.cluster.run(["engine", "status", "-o", "json"]).ok().document()["change"]["ended"].is_null()
    }

    /// A read and a write panic in the new engine, and it keeps running.
    #[track_caller]
    fn assert_failures_stay(&self) {
        for command in ["PEEK", "POKE"] {
            self.cluster.run(["call", command]).assert_stderr(["ENGINE trapped"]);
        }
        assert!(!self.has_returned());
    }

    fn later(&self, ms: &str) {
        self.cluster.run(["call", "LATER", ms, "ADD", "OPEN", "1"]).ok();
    }

    fn client(&self) -> Client {
        Client::new(&self.cluster.client_context(), self.cluster.client_options()).expect("a valid context")
    }
}

fn a_rollback_names_the_fields_that_the_old_engine_lacks(kind: &'static str) {
    let shop = Shop::start(kind, "first", 1).filled();
    for (version, table, fields, named) in [
        ("extended", "OPEN", "OPEN.note,open.priority", "OPEN.note would be lost, such as \"new\" in the row id 5"),
        ("billed", "OPEN", "OPEN.bill", "OPEN.bill.paid would be lost, such as 8 in the row id 6"),
        ("split", "SUMS", "SUMS.paid,OPEN", "SUMS.paid would be lost, such as 8 in the row id 7"),
    ] {
        shop.upgrade(version, &["--strict"]).ok();
        shop.rollback(&["--strict", "--dry-run"]).ok();
        shop.add(table, "8");
        assert!(shop.rollback(&["--dry-run"]).ok().text().contains(named));
        assert!(shop.cluster.run(["engine", "status"]).ok().text().contains(named));
        shop.rollback(&["--strict"]).assert_exit(7).assert_stderr([named]);
        shop.rollback(&["--strict", "--dry-run", "--allow-loss", fields]).ok();
        // The cluster itself refuses, so a write just before the return is safe too.
        let unseen = runtime().block_on(async {
            let client = shop.client();
            let change = client.engine_changes().await.expect("a list").pop().expect("a change");
            client.roll_back(change.id, &[], "a test").await
        });
        assert!(matches!(&unseen, Err(ClientError::Refused(why)) if why.contains(table)), "{unseen:?}");
        // Without a terminal, the answer is no.
        shop.rollback(&[]).assert_exit(2).assert_stderr(["no terminal", named, "--allow-loss"]);
        assert!(!shop.has_returned());
        let lost =
            shop.rollback(&["--yes", "--quiet", "-o", "json"]).ok().assert_stderr([named]).document()["lost"].take();
        assert!(lost.as_array().is_some_and(|lost| lost.iter().any(|it| it["field"].is_string())), "{lost}");
    }
    assert!(shop.show().starts_with("OPEN 1:70,2:5,5:8,6:8,7:8;"));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_terminal_is_asked_before_a_rollback_loses_a_field_and_again_for_the_next_one() {
    require_program("python3", "python3");
    let shop = Shop::start("plain", "first", 1).filled();
    shop.upgrade("split", &[]).ok();
    shop.add("OPEN", "8");
    let context = shop.cluster.context().display().to_string();
    for (answers, exit) in [(&["y", "n"][..], 2), (&["y"], 0)] {
        let line = ["-c", crate::mistakes::ON_TERMINAL, OUTBOARD, "-c", &context, "engine", "rollback"];
        let mut rollback = Program::new("python3", shop.cluster.folder()).spawn(line);
        for (asked, answer) in answers.iter().enumerate() {
            wait_for("the question", || {
                (rollback.stdout_text().matches("anyway? [y/N]").count() > asked).then_some(())
            });
            shop.add("SUMS", "8");
            rollback.type_line(answer);
        }
        wait_for("the end", || (!rollback.is_running()).then_some(()));
        assert!(rollback.finish().assert_exit(exit).text().contains("SUMS.paid"));
        assert_eq!(shop.has_returned(), exit == 0);
    }
}

fn a_narrowed_value_stops_a_rollback_whatever_its_name_and_table(kind: &'static str) {
    for (first, version, table, field, becomes) in
        [("first!", "billed", "OPEN", "bill.amount", "2147483647"), ("first", "split", "SUMS", "cents", "-1294967296")]
    {
        let shop = Shop::start(kind, first, 1).filled();
        shop.upgrade(version, &["--strict"]).ok();
        shop.add(table, "2000000000");
        shop.rollback(&["--dry-run"]).ok();
        shop.add(table, "3000000000");
        let reason = format!("its field {field} is 3000000000 and would become {becomes}");
        let name = format!("{table}.{field}");
        shop.rollback(&[]).assert_exit(7).assert_stderr([&*reason, &*name]);
        let ended = runtime().block_on(async { shop.client().end_engine_change(false, "a test").await });
        assert!(matches!(&ended, Err(ClientError::Refused(why)) if why.contains(&reason)), "{ended:?}");
        shop.assert_failures_stay();
        shop.rollback(&["--allow-loss", &name, "--yes"]).ok();
        assert!(shop.show().starts_with(&format!("OPEN 1:70,2:5,5:2000000000,6:{becomes};")));
    }
}

fn a_timer_that_could_not_run_stops_an_upgrade(kind: &'static str) {
    let shop = Shop::start(kind, "first", 1);
    (0..2).for_each(|_| shop.later(HOUR_MS));
    let timers = "2 pending timers of ADD would not run";
    shop.assert_refused("first~", &[timers, "has no such command", "outboard timer cancel"]);
    shop.assert_refused("first+", &[timers, "takes another number of arguments", "--allow-loss pending-timers"]);
    shop.assert_refused("wide~", &[timers]);
    if kind == "extension" {
        shop.assert_refused("renamed", &[timers, "has the extension store in place of shop"]);
        let flags = ["--strict", "--allow-removed", "LATER,SHOW"];
        shop.upgrade("base", &flags).assert_exit(7).assert_stderr([timers, "lacks the extension shop"]);
        shop.upgrade("base", &flags[1..]).assert_exit(2).assert_stderr(["no terminal", timers]);
        shop.upgrade("base", &["--yes", "--allow-removed", "LATER,SHOW"]).ok().assert_stderr([timers]);
        for version in ["renamed", "first~"] {
            shop.upgrade(version, &[]).assert_exit(7).assert_stderr([timers]);
        }
    }
    shop.upgrade("noted", &["--strict"]).ok();
    shop.upgrade("noted~", &["--strict", "--allow-loss", "pending-timers"]).ok();
    shop.rollback(&["--strict"]).ok();
}

#[test]
fn in_a_restored_cluster_a_timer_stops_a_rollback_only_until_it_has_run() {
    let mut shop = Shop::start("plain", "first", 1);
    for round in 1..=2 {
        // This timer cannot run in the old engine either, and its number is from before the restore.
        shop.later(HOUR_MS);
        shop.upgrade("first~", &["--allow-removed", "ADD", "--allow-loss", "pending-timers"]).ok();
        super::restore_in_place(&mut shop.cluster);
        shop.upgrade("first", &[]).ok();
        let earlier = shop.cluster.run(["timer", "list", "-o", "jsonl"]).ok().documents();
        shop.later("0");
        wait_for("the timer", || shop.show().contains(&format!("IDS {round}")).then_some(()));
        shop.rollback(&["--strict", "--dry-run"]).ok();
        shop.later(HOUR_MS);
        shop.cluster.run(["timer", "cancel", earlier[0]["id"].as_str().expect("an id")]).ok();
        shop.rollback(&[]).assert_exit(7).assert_stderr(["1 pending timer of ADD would not run"]);
    }
}

#[test]
fn a_timer_that_is_scheduled_during_the_trial_stops_the_switch() {
    let shop = Shop::start("plain", "first", 1);
    let pushed = shop.cluster.run(["engine", "push", &shop.file("first~"), "-o", "json"]).ok().document();
    let digest = pushed["engine"]["digest"].as_str().expect("a digest");
    let change = runtime().block_on(async { shop.client().try_engine(digest, |_| {}).await }).expect("it begins");
    shop.later(HOUR_MS);
    let switched = runtime().block_on(async { shop.client().upgrade(digest, Some(change), |_| {}).await });
    assert!(matches!(&switched, Err(ClientError::Refused(why)) if why.contains("1 pending timer")), "{switched:?}");
}
