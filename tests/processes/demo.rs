//! `outboard demo`, the first command that a new user runs.

use crate::OUTBOARD;
use outboard_tests::{Program, occupy_default_port, temp_dir, utf8};

#[test]
fn a_failed_command_ends_a_demo_script_with_its_exit_code() {
    occupy_default_port();
    let home = temp_dir();
    let program = Program::new(OUTBOARD, home.path());
    let result = program
        .run(["demo", "--nodes", "1", "--engine", "kv", "--exec", "put a 1; :kil n1; put a 2"])
        .assert_exit(2)
        .assert_stderr([":kill"]);
    assert!(!result.stderr.contains("panicked"), "{result}");
}

#[test]
fn a_script_can_test_an_upgrade_and_the_way_back() {
    occupy_default_port();
    let home = temp_dir();
    let program = Program::new(OUTBOARD, home.path());
    let run = |script| program.run(["demo", "--nodes", "1", "--engine", "kv-basic", "--exec", script]);
    run("put a 1 => OK; :upgrade kv; incr a => 2; mget a b => 1) 2 2) (nil); :rollback; get a => 2").ok();
    run("put a x; :upgrade kv; incr a => (error) ERR value is not an integer or out of range; strlen a => (integer) 1")
        .ok();
    run("put a 1; get a => 2; put a 3").assert_exit(4).assert_stderr([
        "OB4006",
        "`get a => 2` failed",
        "the reply is 1",
    ]);
}

#[test]
fn a_kept_demo_continues_with_its_data() {
    occupy_default_port();
    let home = temp_dir();
    let program = Program::new(OUTBOARD, home.path());
    let keep = home.path().join("kept");
    let keep = utf8(&keep);
    program.run(["demo", "--nodes", "1", "--keep", keep, "--exec", "call RPUSH a 1"]).ok();
    let again = program.run(["demo", "--nodes", "1", "--keep", keep, "--exec", "call LPOP a"]).ok();
    assert!(again.text().lines().any(|line| line.starts_with('1')), "{again}");
}

#[test]
fn demos_that_start_at_the_same_time_use_different_ports() {
    occupy_default_port();
    let home = temp_dir();
    let program = Program::new(OUTBOARD, home.path());
    let demo = || program.run(["demo", "--nodes", "2", "--engine", "kv-basic", "--exec", "put a 1; get a"]);
    let results: Vec<_> = std::thread::scope(|scope| {
        let demos: Vec<_> = (0..4).map(|_| scope.spawn(demo)).collect();
        demos.into_iter().map(|demo| demo.join().expect("the thread does not panic")).collect()
    });
    for result in results {
        assert!(result.clone().ok().text().lines().any(|line| line.starts_with('1')), "{result}");
    }
}
