//! `outboard timer`, and timers in exports and imports.

use super::{export, import, import_with, run, shop, start};
use crate::releases::built_redis;
use outboard_test_engines::{CHORES, CHORES_KV};
use outboard_tests::{Cluster, wait_for, write_file};
use serde_json::{Value, json};

/// In the year 2100.
const LATE_MS: u64 = 4_102_444_800_000;

fn line(at_ms: u64, command: &str, mut fields: Value) -> String {
    (fields["$type"], fields["at_ms"], fields["command"]) =
        ("timer".into(), at_ms.into(), command.split(' ').collect());
    format!("{fields}\n")
}

fn list(cluster: &Cluster, flags: &str) -> Vec<Value> {
    run(cluster, format!("timer list -o json {flags}").trim_end()).ok().documents()
}

fn text(cluster: &Cluster, line: &str) -> String {
    run(cluster, line).ok().text().to_owned()
}

fn await_text(cluster: &Cluster, line: &str, is_it: impl Fn(&str) -> bool) {
    wait_for(line, || is_it(run(cluster, line).text()).then_some(()));
}

#[test]
fn an_admin_lists_and_cancels_timers_and_the_warning_ends() {
    let cluster = start(CHORES, 1);
    for call in ["b 9000000 NOTE \x1b[2J", "a 8000000 NOTE a --database 1", "c 9900000 TICK 0", "bad 0 TICK 9"] {
        run(&cluster, &format!("call LATER {call}")).ok();
    }
    await_text(&cluster, "status", |status| status.contains("outboard timer cancel --failed"));
    let names = |flags| list(&cluster, flags).iter().map(|timer| timer["name"][0]["utf8"].clone()).collect::<Value>();
    assert_eq!(names(""), json!(["bad", "a", "b", "c"]));
    for (flags, name) in
        [("--failed", "bad"), ("--command note --limit 1", "a"), ("--database 1", "a"), ("--name c", "c")]
    {
        assert_eq!(names(flags), json!([name]), "{flags}");
    }
    let shown = text(&cluster, "timer list");
    assert!(shown.contains(": ERR out of order") && shown.contains(r#"NOTE "\x1b[2J""#), "{shown}");

    let token = text(&cluster, "token create --client writer");
    cluster.program().run(["join", &cluster.address(1).to_string(), &token, "--name", "writer", "-c", "writer"]).ok();
    cluster.program().run(["-c", "writer", "timer", "list"]).ok();
    let forbidden = cluster.program().run(["-c", "writer", "timer", "cancel", "--all", "--yes"]);
    forbidden.assert_exit(6).assert_stderr(["may not cancel or import timers: that takes an admin"]);
    for wrong in ["timer cancel", "timer cancel 7", "timer cancel --command= --yes", "timer cancel --command NOTE"] {
        run(&cluster, wrong).assert_exit(2);
    }
    assert!(text(&cluster, "timer cancel --all --dry-run").starts_with("would cancel 4 timers"));

    assert_eq!(text(&cluster, "timer cancel --failed --yes"), "cancelled 1 timer");
    await_text(&cluster, "status", |status| status.contains("healthy") && !status.contains("timers of"));
    let by_id = format!("timer cancel {}", text(&cluster, "timer list --name b -o raw"));
    assert_eq!(text(&cluster, &by_id), "cancelled 1 timer");
    run(&cluster, &by_id).assert_exit(3).assert_stderr(["there is no timer p"]);
    assert_eq!([text(&cluster, "call CANCEL b"), text(&cluster, "call CANCEL c")], ["0", "1"]);
    assert_eq!(names(""), json!(["a"]));
}

#[test]
fn timers_travel_in_their_order_and_a_repeated_import_adds_none() {
    let [from, to] = [(); 2].map(|()| start(CHORES_KV, 1));
    run(&from, "call LATER mine 9000000 NOTE mine").ok();
    run(&from, "put k 5").ok();
    let late = |command, fields| line(LATE_MS, command, fields);
    let lines = [
        late("NOTE z", json!({ "name": ["z", { "base64": "/w==" }] })),
        late("LITTER", json!({ "layout": "middle" })),
        late("NOTE twice", json!({})).repeat(2),
        late("TICK 9", json!({ "failures": 3, "reason": "ERR no" })),
        line(u64::MAX, "NOTE never", json!({})),
    ];
    import(&from, &lines.concat()).ok();
    let exported = run(&from, "export -").ok().assert_stderr(["1 records and 7 timers"]).text().to_owned();
    assert!(exported.lines().nth(2).is_some_and(|line| line.contains("LITTER")), "{exported}");
    import(&to, &exported.lines().take(4).collect::<String>()).ok();
    for lines in [&exported, &exported, &text(&from, "timer list -o json")] {
        assert!(import(&to, lines).ok().text().contains("and 7 timers imported"));
        assert_eq!(export(&to), exported);
    }
    assert_eq!(text(&to, "call CANCEL mine"), "1");
    for flags in ["--prefix k", "--database 0", "--format rdb"] {
        run(&from, &format!("export - {flags}")).ok().assert_stderr(["left out: the timers, because"]);
    }

    // A timer that fails moves to another time.
    let failing = line(1, "FLAKY errs", json!({}));
    import(&to, &failing).ok();
    await_text(&to, "timer list --failed", |timers| timers.contains("FLAKY"));
    import(&to, &failing).ok();
    assert_eq!(list(&to, "--command FLAKY").len(), 1);

    // A timer that is due waits for the end of the input.
    let (mut importing, due) = (to.spawn(["import", "-"]), line(1, "APPEND n +", json!({})));
    importing.type_line(&format!("{due}{}", r#"{"key":"n","value":"1"}"#));
    await_text(&to, "get n", |value| value == "1");
    assert_eq!(list(&to, "--command APPEND").len(), 0);
    importing.finish().ok().assert_stderr(["already due: 1"]);
    await_text(&to, "get n", |value| value == "1+");
    import_with(&to, "--timers future", &due).ok();
    assert_eq!((list(&to, "--command APPEND").len(), &*text(&to, "get n")), (0, "1+"));
}

#[test]
fn a_timer_that_cannot_run_stops_an_import_before_its_first_write() {
    let cluster = start(CHORES_KV, 1);
    let around = |timer: String| line(LATE_MS, "NOTE a", json!({})) + &timer + r#"{"key":"k","value":"v"}"#;
    for (command, fields, why) in [
        ("REMIND a", json!({}), "has no such command that writes"),
        ("NOTES", json!({}), "has no such command that writes"),
        ("NOTE a b", json!({}), "another number of arguments than 2"),
        ("NOTE a", json!({ "database": 300 }), "has no database 300"),
        ("NOTE a", json!({ "layout": "seats" }), "belongs to the layout seats"),
    ] {
        let refused = import(&cluster, &around(line(LATE_MS, command, fields))).assert_exit(2);
        refused.assert_stderr(["nothing was imported: line 2", why, "--timers runnable"]);
    }
    let malformed = [
        line(LATE_MS / 1000, "NOTE a", json!({})),
        line(LATE_MS, "NOTE a", json!({ "pattern": "a:*" })),
        line(LATE_MS, &format!("NOTE {}", "a".repeat(1 << 20)), json!({})),
    ];
    let refused = import(&cluster, &malformed.concat()).assert_exit(1);
    refused.assert_stderr(["looks like seconds", "has no field \"pattern\"", "exceeds 1 MiB"]);
    assert_eq!(export(&cluster), "");
    let lines = around(line(LATE_MS, "REMIND a", json!({})));
    import_with(&cluster, "--timers none", &lines).ok();
    assert_eq!(export(&cluster).lines().count(), 1);
    import_with(&cluster, "--timers runnable", &lines).assert_exit(1).assert_stderr(["line 2: the timer REMIND"]);
    assert_eq!(export(&cluster).lines().count(), 2);
}

#[test]
#[ignore = "slow"]
fn edits_are_mirrored_for_a_rollback() {
    for kind in ["plain", "extension"] {
        let shop = shop(kind, "first").filled();
        let named = |name| line(LATE_MS, "REMOVE 1", json!({ "name": [name] }));
        import(&shop.cluster, &(named("a") + &named("b"))).ok();
        shop.upgrade("wide", &[]).ok();
        run(&shop.cluster, "timer cancel --name a --yes").ok();
        import(&shop.cluster, &named("c")).ok();
        let ids = text(&shop.cluster, "timer list -o raw");
        run(&shop.cluster, "engine rollback").ok();
        assert_eq!((ids.lines().count(), text(&shop.cluster, "timer list -o raw")), (2, ids));
        assert_eq!(text(&shop.cluster, "timer cancel --name c --yes"), "cancelled 1 timer");
    }
}

#[test]
#[ignore = "slow"]
fn the_timers_of_an_extension_that_is_not_installed_are_exported_and_cancelled() {
    let cluster = Cluster::start_with(crate::OUTBOARD, 1, "kv");
    cluster.run(["engine", "upgrade", &cluster.engine_file("chores", CHORES_KV), "--trial", "0s"]).ok();
    run(&cluster, "call LATER t 9000000 NOTE a").ok();
    let exported = export(&cluster);
    run(&cluster, "engine rollback").ok();
    assert_eq!(list(&cluster, "--extension chores")[0]["paused"], true);
    assert_eq!(export(&cluster), exported);
    assert_eq!(text(&cluster, "timer cancel --extension chores --yes"), "cancelled 1 timer");
    assert_eq!(export(&cluster), "");
}

#[test]
#[ignore = "slow"]
fn imported_timers_keep_their_limits_and_databases_under_the_released_engine_too() {
    for engine in [&built_redis("7c94ccb")[..], outboard_embedded::REDIS] {
        let cluster = start(engine, 1);
        let limited = |command| line(1, command, json!({ "patterns": "a:*", "rules": "-@all +set", "database": 3 }));
        import(&cluster, &(limited("SET b:1 x") + &limited("SET a:1 x"))).ok();
        await_text(&cluster, "get a:1 --database 3", |value| value == "x");
        run(&cluster, "get b:1 --database 3").assert_exit(3);
        await_text(&cluster, "timer list --command SET", |it| it.contains("limits ~a:* &a:* -@all +set; failed"));
        assert!(export(&cluster).contains(r#""patterns":{"utf8":"a:*"}"#));
        assert_eq!(text(&cluster, "timer cancel --command SET --yes"), "cancelled 1 timer");
    }
}

#[test]
#[ignore = "slow"]
fn many_timers_are_imported_and_cancelled_once_despite_lost_leaders() {
    let mut cluster = start(CHORES_KV, 3);
    let pair = |number| line(1, &format!("TICK {number}"), json!({})) + &line(LATE_MS, "NOTE a", json!({}));
    let (file, leader) = (cluster.folder().join("timers.jsonl"), cluster.leader());
    write_file(&file, (0..30_000).map(pair).collect::<String>());
    let importing = cluster.spawn(["import", &file.display().to_string()]);
    await_text(&cluster, "call TICKS", |ticks| !["", "0"].contains(&ticks));
    cluster.kill(leader);
    importing.finish().ok();
    await_text(&cluster, "call TICKS", |ticks| ticks == "30000");
    cluster.start_node(leader);
    let (first, leader) = (text(&cluster, "timer list --limit 1"), cluster.leader());
    let cancelling = cluster.spawn("timer cancel --command NOTE --yes --timeout 1m".split(' '));
    await_text(&cluster, "timer list --limit 1", |listed| listed != first);
    cluster.kill(leader);
    assert_eq!(cancelling.finish().ok().text(), "cancelled 30,000 timers");
    assert_eq!(text(&cluster, "timer list"), "");
}
