//! Upgrades to engines with the ordinary mistakes of their authors, while clients write.

use crate::engine_changes::broken_engine;
use crate::{OUTBOARD, title};
use outboard_tests::{Cluster, CommandResult, Program, Writer, require_program, wait_for};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Runs `test` while a client repeats these commands, one after the other. All must succeed.
pub(crate) fn under_load<T>(cluster: &Cluster, commands: &[&[&str]], test: impl FnOnce() -> T) -> T {
    struct Stop<'a>(&'a AtomicBool);
    impl Drop for Stop<'_> {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }
    let (has_begun, is_done) = (AtomicBool::new(false), AtomicBool::new(false));
    let (context, options) = (cluster.client_context(), cluster.client_options());
    std::thread::scope(|scope| {
        scope.spawn(|| {
            outboard_tests::runtime().block_on(async {
                let client = outboard_client::Client::new(&context, options).expect("the context is valid");
                while !is_done.load(Ordering::Relaxed) {
                    for command in commands {
                        client.command(*command).await.unwrap_or_else(|error| panic!("{command:?}: {error}"));
                    }
                    has_begun.store(true, Ordering::Relaxed);
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
            });
        });
        let _stop = Stop(&is_done);
        wait_for("the first commands", || has_begun.load(Ordering::Relaxed).then_some(()));
        test()
    })
}

/// Upgrades with a trial. On a busy machine, a short one can end before it has run a write.
pub(crate) fn tried(cluster: &Cluster, engine: &str, flags: &[&str]) -> CommandResult {
    wait_for("a trial with commands", || {
        let result = cluster.run(["engine", "upgrade", engine, "--trial", "2s"].iter().chain(flags));
        let is_idle = result.code == Some(0) && !result.stderr.contains("writes differ");
        if is_idle {
            cluster.run(["engine", "rollback"]).ok();
        }
        (!is_idle).then_some(result)
    })
}

#[track_caller]
fn assert_runs(cluster: &Cluster, engine: &str) {
    assert_eq!(cluster.settled().0["engine"]["name"], engine);
}

#[test]
fn a_conversion_that_loses_or_changes_records_is_refused_with_their_table_and_key() {
    let cluster = Cluster::start(OUTBOARD, 3);
    cluster.run(["put", "account", "570"]).ok();
    let written = under_load(&cluster, &[&["SET", "balance", "12"]], || {
        let writer = Writer::start(&cluster);
        writer.wait_for_more(300);
        let written = writer.finish_without_errors();
        let [lost, changed] = ["would not come back", "would come back changed"];
        for (mistake, what) in [(b"skips.", lost), (b"drops.", lost), (b"swaps.", changed)] {
            let engine = broken_engine(&cluster, mistake);
            let found = format!("records of table 0 {what}, such as \"");
            for flags in [["--trial", "0s"], ["--allow-loss", "7"]] {
                let refused = cluster.run(["engine", "upgrade", &engine].iter().chain(&flags));
                refused.assert_exit(7).assert_stderr([
                    &found,
                    &format!("{} keeps running", title("kv")),
                    "--allow-loss 0",
                ]);
            }
            assert!(cluster.run(["engine", "status"]).ok().text().contains(&found));
        }
        written
    });
    assert_runs(&cluster, "kv");
    assert_eq!(cluster.run(["call", "DBSIZE"]).ok().text(), (written.len() + 2).to_string());
    assert_eq!(cluster.run(["get", "account"]).ok().text(), "570");

    let engine = broken_engine(&cluster, b"sieves");
    cluster.run(["put", "late", "given up"]).ok();
    let upgrade = |tables| cluster.run(["engine", "upgrade", &engine, "--trial", "0s", "--allow-loss", tables]);
    upgrade("0").assert_exit(7).assert_stderr(["table 1", "table 3", "--allow-loss 0,1,3"]);
    upgrade("0,1,3").ok().assert_stderr(["given up   the record \"late\" of table 0 would not come back"]);
    assert_eq!(cluster.run(["call", "DBSIZE"]).ok().text(), (written.len() + 2).to_string());
}

#[test]
fn no_rollback_loses_a_record_that_was_written_after_the_switch_unless_it_is_given_up() {
    let mut cluster = Cluster::start(OUTBOARD, 3);
    for (mistake, key, what) in
        [(b"forget", "late", "would not come back"), (b"swaps.", "from-to", "come back changed")]
    {
        let engine = broken_engine(&cluster, mistake);
        // The mistake does not show in these records.
        under_load(&cluster, &[&["SET", "k", "v"]], || {
            cluster.run(["engine", "upgrade", &engine, "--trial", "0s"]).ok();
            assert_eq!(
                cluster.run(["engine", "rollback", "--dry-run"]).ok().text(),
                format!("would return to {}", title("kv"))
            );
            cluster.run(["put", key, "ab"]).ok();
        });
        cluster.crash_and_restart_all();
        cluster.settled();
        let found = [&format!("the record \"{key}\" of table indexed-0"), what, "--allow-loss indexed-0"];
        cluster.run(["engine", "rollback"]).assert_exit(7).assert_stderr(found);
        cluster.run(["engine", "rollback", "--dry-run"]).assert_exit(7).assert_stderr(found);
        assert!(
            cluster
                .run(["engine", "status"])
                .ok()
                .text()
                .contains(&format!("a return to {} would lose data", title("kv")))
        );
        // Nor does the cluster return by itself.
        cluster.run(["put", "trap", "v"]).assert_stderr(["the engine failed"]);
        assert_eq!(cluster.run(["get", key]).ok().text(), "ab");
        cluster.run(["engine", "rollback", "--allow-loss", "indexed-0"]).ok().assert_stderr(["given up: the record"]);
        assert_runs(&cluster, "kv");
    }
}

#[test]
fn an_engine_that_lacks_a_command_in_use_is_refused_before_anything_changes() {
    let cluster = Cluster::start(OUTBOARD, 3);
    let plan = cluster.run(["engine", "upgrade", "kv-basic", "--dry-run"]).ok();
    let shown = [
        &format!("{} (kv/1) -> {} (kv/1)", title("kv"), title("kv-basic")),
        " APPEND ",
        "(not called in the",
        "no more space",
        "return to kv",
    ];
    assert!(shown.iter().all(|part| plan.text().contains(part)), "{}", plan.text());
    // Only this follower knows of the read.
    let follower = cluster.address(cluster.leader() % 3 + 1).to_string();
    cluster.run(["call", "STRLEN", "log", "--consistency", "stale", "--endpoint", &follower]).ok();
    under_load(&cluster, &[&["APPEND", "log", "x"]], || {
        for flags in [&[][..], &["--trial", "0s"], &["--dry-run"], &["--allow-removed", "STRLEN"]] {
            let refused = cluster.run(["engine", "upgrade", "kv-basic"].iter().chain(flags)).assert_exit(7);
            refused.assert_stderr(["lacks commands that clients use: APPEND (called", "--allow-removed APPEND,STRLEN"]);
        }
    });
    assert_eq!(cluster.run(["engine", "status"]).ok().text(), "the cluster has never changed its engine");
    let upgraded = cluster.run(["engine", "upgrade", "kv-basic", "--allow-removed", "append,STRLEN"]).ok();
    upgraded.assert_stderr(["trial      ran no command"]);
}

#[test]
fn the_trial_finds_wrong_writes_wrong_replies_and_results_that_depend_on_memory() {
    let cluster = Cluster::start(OUTBOARD, 3);
    let [smears, errs, counts] = [b"smears", b"errs..", b"counts"].map(|mistake| broken_engine(&cluster, mistake));
    under_load(&cluster, &[&["SET", "k", "v"]], || {
        let found = "SET writes something else: the record \"k\" of table 0";
        tried(&cluster, &smears, &["--strict"]).assert_exit(7).assert_stderr([" 0 replies and ", found]);
        let found = "SET has another result on a fresh instance than on a used one";
        tried(&cluster, &counts, &["--yes"]).assert_exit(7).assert_stderr([found]);
    });
    under_load(&cluster, &[&["SET", "k", "v"], &["GET", "k"]], || {
        let found = "GET is answered differently";
        tried(&cluster, &errs, &["--strict"]).assert_exit(7).assert_stderr([found]);
        assert_eq!(cluster.caught_up().0["engine"]["name"], "kv");
        tried(&cluster, &errs, &[]).assert_exit(2).assert_stderr(["no terminal", found, "--yes"]);
        assert_eq!(cluster.caught_up().0["engine"]["name"], "kv");
        tried(&cluster, &errs, &["--yes"]).ok().assert_stderr(["WARNING: the engines disagree on", found]);
    });
    assert_runs(&cluster, "chaos-2");
}

/// A Python program that runs its arguments on a terminal.
pub(crate) const ON_TERMINAL: &str =
    "import os, pty, sys; sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))";

#[test]
#[ignore = "needs outside programs"]
fn outside_a_terminal_is_asked_before_a_switch_to_an_engine_that_answers_differently() {
    require_program("python3", "python3");
    let cluster = Cluster::start(OUTBOARD, 1);
    let (engine, context) = (broken_engine(&cluster, b"errs.."), cluster.context().display().to_string());
    under_load(&cluster, &[&["SET", "k", "v"], &["GET", "k"]], || {
        for (answer, exit, running) in [("n", 2, "kv"), ("y", 0, "chaos-2")] {
            let line = ["-c", ON_TERMINAL, OUTBOARD, "-c", &context, "engine", "upgrade", &engine, "--trial", "2s"];
            let start = || Program::new("python3", cluster.folder()).spawn(line);
            let mut upgrade = start();
            wait_for("the question", || {
                // On a busy machine, the trial can end before it has run a GET.
                if !upgrade.is_running() {
                    cluster.run(["engine", "rollback"]).ok();
                    upgrade = start();
                }
                upgrade.stdout_text().contains("anyway? [y/N]").then_some(())
            });
            upgrade.type_line(answer);
            wait_for("the end", || (!upgrade.is_running()).then_some(()));
            upgrade.finish().assert_exit(exit);
            assert_eq!(cluster.caught_up().0["engine"]["name"], running);
        }
    });
}

#[test]
fn an_upgrade_carries_on_when_the_leader_dies_in_the_conversion_and_again_in_the_trial() {
    let mut cluster = Cluster::start(OUTBOARD, 3);
    let engine = broken_engine(&cluster, b"none..");
    cluster.run(["bench", "put", "--distribution", "sequential", "--requests", "10000", "--keys", "10000"]).ok();
    let writer = Writer::start(&cluster);
    let mut upgrade = cluster.spawn(["engine", "upgrade", &engine, "--trial", "8s", "--strict"]);
    for phase in ["  converted ", "ready; "] {
        let has_begun = |status: CommandResult| status.text().contains(phase);
        wait_for(phase, || (has_begun(cluster.run(["engine", "status"])) || !upgrade.is_running()).then_some(()));
        let leader = cluster.leader();
        cluster.kill(leader);
        cluster.leader();
        cluster.start_node(leader);
        writer.stop();
    }
    upgrade.finish().ok().assert_stderr(["every record comes back unchanged"]);
    let written = writer.finish();
    cluster.run(["engine", "rollback"]).ok();
    cluster.assert_has_keys(&written);
}

#[test]
fn the_shipped_engines_follow_each_other_without_an_override() {
    let cluster = crate::redis::engine::cluster(1);
    cluster.run(["call", "SCRIPT", "LOAD", "return 1"]).ok();
    // SCRIPT is then in use, so this one change needs the permission.
    cluster.run(["engine", "upgrade", "kv", "--trial", "0s", "--allow-removed", "SCRIPT"]).ok();
    cluster.run(["put", "stays", "v"]).ok();
    let load: [&[&str]; 6] = [
        &["SET", "brief", "v", "PX", "5"],
        &["SET", "long", "v", "EX", "1000"],
        &["INCR", "count"],
        &["GET", "count"],
        &["PERSIST", "long"],
        &["DEL", "long"],
    ];
    under_load(&cluster, &load, || {
        for (engine, rolls_back) in [("redis", true), ("redb", true), ("redb", false), ("kv", false)] {
            tried(&cluster, engine, &["--strict"]).ok().assert_stderr(["every record comes back", " 0 writes differ"]);
            if rolls_back {
                cluster.run(["engine", "rollback"]).ok();
            }
        }
    });
    assert_eq!(cluster.run(["get", "stays"]).ok().text(), "v");
}
