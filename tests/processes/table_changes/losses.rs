//! No change of the engine loses a value or a timer unless an operator has been told its name.

use super::{FILLED, Shop, for_both_kinds};
use crate::OUTBOARD;
use outboard_client::{Client, ClientError};
use outboard_test_engines::NOTARY_REDIS;
use outboard_tests::{Cluster, Program, require_program, runtime, wait_for};

for_both_kinds! {
    a_failure_leads_back_only_while_that_loses_nothing
    a_rollback_names_the_fields_that_the_old_engine_lacks
    a_narrowed_value_stops_a_rollback_whatever_its_name_and_table
    what_an_engine_declares_as_dropped_counts_as_named
    a_timer_that_could_not_run_stops_an_upgrade
    a_timer_that_could_not_run_stops_a_rollback_until_it_has_run
    a_field_is_given_up_by_its_name
    a_rename_takes_one_line_and_loses_nothing
}

const HOUR_MS: &str = "3600000";

impl Shop {
    fn has_returned(&self) -> bool {
        !self.cluster.run(["engine", "status", "-o", "json"]).ok().document()["change"]["ended"].is_null()
    }

    /// A read and a write panic in the new engine, and it keeps running.
    #[track_caller]
    fn assert_failures_stay(&self, arguments: &[&str]) {
        for command in ["PEEK", "POKE"] {
            self.cluster.run(["call", command].iter().chain(arguments)).assert_stderr(["ENGINE trapped"]);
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

fn a_failure_leads_back_only_while_that_loses_nothing(kind: &'static str) {
    let mut shop = Shop::start(kind, "first", 3).filled();
    for command in ["PEEK", "POKE"] {
        shop.upgrade("noted", &["--strict"]).ok();
        shop.add("PAID", "1");
        // An error of the old engine is no answer.
        shop.assert_failures_stay(&["NEW-OPTION"]);
        shop.cluster.run(["call", command]).ok();
        wait_for("the return", || shop.has_returned().then_some(()));
    }
    shop.upgrade("noted", &["--strict"]).ok();
    shop.add("OPEN", "8");
    shop.assert_failures_stay(&[]);
    shop.cluster.crash_and_restart_all();
    shop.cluster.settled();
    shop.assert_failures_stay(&[]);
    assert_eq!(shop.show(), "OPEN 7:new; IDS 7; PAID 3:9,5:1,6:1; DEBTS -42");
    let status = shop.cluster.run(["status"]);
    assert!(status.text().contains("does not return to the old engine, because that would lose OPEN.note"));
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
        let lost = shop.rollback(&["--quiet", "-o", "json"]).ok().assert_stderr([named]).document()["lost"].take();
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
        shop.assert_failures_stay(&[]);
        shop.rollback(&["--allow-loss", &name]).ok();
        assert!(shop.show().starts_with(&format!("OPEN 1:70,2:5,5:2000000000,6:{becomes};")));
    }
}

fn what_an_engine_declares_as_dropped_counts_as_named(kind: &'static str) {
    let shop = Shop::start(kind, "first", 1).filled();
    shop.upgrade("billed", &[]).ok();
    shop.add("SEEN", "1");
    shop.assert_failures_stay(&[]);
    shop.rollback(&["--strict"]).ok().assert_stderr(["of SEEN would be lost or changed (as the engine declares)"]);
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
        shop.upgrade("base", &flags[1..]).ok().assert_stderr([timers]);
        for version in ["renamed", "first~"] {
            shop.upgrade(version, &[]).assert_exit(7).assert_stderr([timers]);
        }
    }
    shop.upgrade("noted", &["--strict"]).ok();
    shop.upgrade("noted~", &["--strict", "--allow-loss", "pending-timers"]).ok();
    shop.rollback(&["--strict"]).ok();
}

fn a_timer_that_could_not_run_stops_a_rollback_until_it_has_run(kind: &'static str) {
    let shop = Shop::start(kind, "first~", 1);
    shop.upgrade("first", &[]).ok();
    shop.later("0");
    wait_for("the timer", || shop.show().starts_with("OPEN 1:1;").then_some(()));
    shop.rollback(&["--strict", "--dry-run"]).ok();
    shop.later(HOUR_MS);
    shop.rollback(&[]).assert_exit(7).assert_stderr(["1 pending timer of ADD would not run: the old engine has no"]);
    shop.rollback(&["--dry-run", "--allow-loss", "pending-timers"]).ok();
    shop.cluster.run(["timer", "cancel", "--command", "ADD", "--yes"]).ok();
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
fn a_timer_that_panics_does_not_lead_back_to_an_engine_that_rejects_it() {
    let shop = Shop::start("plain", "first", 1);
    shop.upgrade("noted", &[]).ok();
    shop.cluster.run(["call", "LATER", "0", "POKE", "NEW-OPTION"]).ok();
    wait_for("its failure", || shop.cluster.run(["timer", "list", "--failed"]).text().contains("POKE").then_some(()));
    assert!(!shop.has_returned());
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

fn a_field_is_given_up_by_its_name(kind: &'static str) {
    let shop = Shop::start(kind, "noted", 1).filled();
    let advice = "to give up the values of OPEN.note, repeat the command with --allow-loss OPEN.note";
    shop.upgrade("first", &[]).assert_exit(7).assert_stderr([advice]);
    shop.upgrade("first", &["--allow-loss", "OPEN.nota"]).assert_exit(2).assert_stderr(["did you mean OPEN.note?"]);
    shop.upgrade("first", &["--allow-loss", "OPEN.total"]).assert_exit(7);
    let advice = "to give up every record of PAID and the values of OPEN.state, OPEN.note, repeat";
    shop.upgrade("smaller", &["--allow-loss", "PAID,OPEN.note"]).assert_exit(7).assert_stderr([advice]);
    shop.upgrade("first", &["--strict", "--allow-loss", "OPEN.note"]).ok();
    assert_eq!(shop.show(), FILLED);

    // The same holds where an engine converts the rows, with or without a way back.
    shop.upgrade("billed", &[]).ok();
    shop.add("OPEN", "8");
    shop.upgrade("first", &[]).assert_exit(7).assert_stderr(["--allow-loss OPEN.bill.paid"]);
    shop.upgrade("first", &["--allow-loss", "OPEN.bill.amount"]).assert_exit(7);
    shop.upgrade("first", &["--strict", "--allow-loss", "OPEN.bill.paid"]).ok();
    assert!(shop.show().starts_with("OPEN 1:70,2:5,5:8;"));
    shop.upgrade("bare", &["--strict"]).assert_exit(7).assert_stderr(["values of OPEN.total would be lost"]);
    shop.upgrade("bare", &["--strict", "--allow-loss", "OPEN.total"]).ok();
}

fn a_rename_takes_one_line_and_loses_nothing(kind: &'static str) {
    let shop = Shop::start(kind, "first", 1).filled();
    let advice = ["if amount is the new name of total", "#[renamed_from(\"total\")]", "give up every record of OPEN"];
    shop.upgrade("mislabeled", &["--allow-loss", "OPEN.total"]).assert_exit(7).assert_stderr(advice);
    let export = shop.cluster.run(["export", "-"]).ok().stdout;
    shop.cluster.run(["call", "REMOVE", "2"]).ok();
    shop.upgrade("relabeled", &["--strict"]).ok().assert_stderr(["OPEN: total -> amount, New -> Fresh, + by_amount"]);
    shop.cluster.run_with_input(["import", "-", "--format", "jsonl"], &export).ok();
    shop.add("OPEN", "8");
    assert!(shop.show().starts_with("OPEN 2:5,5:8,1:70;"));
    shop.rollback(&["--strict"]).ok();
    // The old engine knows nothing of the new names, and can still follow the new one.
    shop.upgrade("relabeled", &["--strict"]).ok();
    shop.upgrade("first", &["--strict"]).ok();
    assert!(shop.show().starts_with("OPEN 1:70,2:5,5:8;"));
}

#[test]
fn swapping_the_tables_of_the_base_keeps_the_way_back_of_an_extension() {
    let mut shop = Shop::start("extension", "first", 1).filled();
    shop.cluster.run(["put", "side", "0"]).ok();
    for round in 1..4 {
        shop.upgrade("noted", &["--strict"]).ok();
        shop.cluster.run(["call", "SWAPDB"]).ok();
        shop.cluster.run(["put", "side", &round.to_string()]).ok();
        shop.add("PAID", &round.to_string());
        shop.cluster.terminate(1);
        shop.cluster.start_all();
        shop.cluster.settled();
        shop.rollback(&["--strict"]).ok();
        assert_eq!(shop.cluster.run(["get", "side"]).ok().text(), round.to_string());
    }
    assert_eq!(shop.show(), "OPEN 1:70,2:5; IDS 7; PAID 3:9,5:1,6:2,7:3; DEBTS -42");
    shop.cluster.run(["call", "SWAPDB"]).ok();
    assert_eq!(shop.cluster.run(["get", "side"]).ok().text(), "2");
}

#[test]
fn an_additive_upgrade_and_its_rollback_log_no_error() {
    for kind in ["plain", "extension"] {
        let mut shop = Shop::start(kind, "first", 1).filled();
        shop.upgrade("extended", &[]).ok();
        shop.add("OPEN", "8");
        assert_eq!(shop.cluster.run(["engine", "logs", "--no-follow", "--level", "warn"]).ok().text(), "");
        shop.cluster.terminate(1);
        shop.cluster.start_all();
        shop.cluster.settled();
        shop.rollback(&[]).ok();
        assert!(!shop.cluster.log(1).contains("ERROR"), "{}", shop.cluster.log(1));
    }
}

#[test]
fn a_script_whose_new_command_panics_fails_like_a_direct_call() {
    let cluster = Cluster::start_with(OUTBOARD, 1, "redis");
    let file = cluster.engine_file("notary", NOTARY_REDIS);
    cluster.run(["engine", "upgrade", &file, "--trial", "0s", "--timeout", "120s"]).ok();
    for call in [
        &["FORGE"][..],
        &["EVAL", "return redis.call('FORGE')", "0"],
        &["EVAL_RO", "return redis.call('FORGE')", "0"],
        &["EVAL", "redis.pcall('FORGE') return redis.call('SET', 'k', 'v')", "0"],
    ] {
        cluster.run(["call"].iter().chain(call)).assert_stderr(["ENGINE trapped"]);
        cluster.run(["call", "DEED", "SIGN", "d"]).ok();
    }
    assert_eq!(cluster.run(["call", "EXISTS", "k"]).ok().text(), "0");
}
