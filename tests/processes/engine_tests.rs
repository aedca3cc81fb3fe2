//! `engine test` runs scripts on a component under the limits of a node.

use std::path::{Path, PathBuf};

use crate::OUTBOARD;
use crate::samples::sample;
use outboard_sdk::testing::TestEngine;
use outboard_tests::{CommandResult, Program, temp_dir, utf8, write_file};
use serde_json::json;

#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
#[path = "../../sdk/tests/bench/desk.rs"]
mod desk;

fn sdk() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../sdk").canonicalize().expect("the SDK")
}

/// Runs these scripts, which are named `1.txt` and so on, on `desk`.
fn test(scripts: &[&str], arguments: &[&str]) -> CommandResult {
    let folder = temp_dir();
    let component = PathBuf::from(sample("desk"));
    for (number, script) in (1..).zip(scripts) {
        write_file(folder.path().join(format!("{number}.txt")), script);
    }
    let paths = [component.as_path(), folder.path()].map(utf8);
    Program::new(OUTBOARD, folder.path()).run([&["engine", "test"][..], &paths, arguments].concat())
}

#[track_caller]
fn assert_shows(result: &CommandResult, texts: &[&str]) {
    for text in texts {
        assert!(result.text().contains(text), "{text} is not in:\n{}", result.text());
    }
}

#[test]
fn the_scripts_of_the_native_tests_pass_on_the_component() {
    let scripts = sdk().join("tests/bench/scripts");
    let result = test(&["LEFT a => (integer) 0"], &[utf8(&scripts)]).ok();
    assert_shows(&result, &["INFO dividing 4 by 2", "MOST FUEL", "\nHOUSEKEEPING ", "\nEXEC "]);
    result.assert_stderr(["5 of 5 scripts passed", "use outboard_sdk::print::println"]);
}

#[test]
fn what_fails_on_a_node_fails_with_its_line_and_its_cause() {
    let scripts = [
        "SPIN 1000 => OK\nSPIN 100000000 => OK",
        "\n\nDIVIDE a 0 => OK",
        "CALLS => (integer) 0\nCALLS => (integer) 0",
        ".repeat 2 STAMP a",
        "LEFT a => (integer) 0",
    ];
    let result = test(&scripts, &[]).assert_exit(7).assert_stderr(["4 of 5 scripts failed", "1.txt:2"]);
    assert_shows(&result, &["1.txt:2  SPIN 100000000", "ENGINE ran out of fuel", "100.00%"]);
    assert_shows(&result, &["2.txt:3  DIVIDE a 0", "desk.rs:", "attempt to divide by zero"]);
    assert_shows(&result, &["3.txt:2  CALLS", "a fresh instance replies (integer) 0, a used one (integer) 1"]);
    assert_shows(&result, &["4.txt:1", "write the key \"a\" of table 0 differently"]);
}

#[test]
fn the_exit_code_tells_a_wrong_reply_from_a_wrong_script() {
    let document = test(&["# a comment\nLEFT a => (nil)"], &["-o", "json"]).assert_exit(4).document();
    let failure = &document["scripts"][0]["failure"];
    assert_eq!(json!([document["passed"], failure["line"], failure["received"]]), json!([false, 2, "(integer) 0"]));
    test(&["LEFT a"], &[]).assert_exit(2);
    test(&[], &[]).assert_exit(2).assert_stderr(["there is no script"]);
}

#[test]
fn a_native_test_counts_less_fuel_than_the_sandbox() {
    let commands = ["FILL 5000", "PUT 60000 1000000", "SHOUT 100000", "GIVE a 9", "DIVIDE a 2", "LEFT a"];
    let mut native = TestEngine::new(&desk::ENGINE);
    let runs = commands.map(|command| (format!("{command} => {}\n", native.run(command)), native.least_fuel()));
    let script: String = runs.iter().map(|(line, _)| line.as_str()).collect();
    let document = test(&[&script], &["-o", "json"]).ok().document();
    let measured = document["fuel"]["commands"].as_array().expect("a list");
    assert_eq!(measured.len(), commands.len());
    for command in measured {
        let number = |field: &str| command[field].as_u64().expect("a number");
        let least = runs[number("line") as usize - 1].1;
        assert!((number("most") / 10..=number("most")).contains(&least), "{least} for {command}");
    }
}
