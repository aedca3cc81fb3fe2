//! Backtraces and profiles with the source lines of a project.

use super::{Project, until_said};
use crate::OUTBOARD;
use outboard_tests::{read, write_file};
use serde_json::Value;

/// Commands whose mistakes are in functions that the compiler inlines.
const MISTAKES: &str = r#"
/// WRONG kind number -- makes a mistake.
#[command(write)]
fn wrong(store: &mut Store, kind: &str, number: u64) -> Result<u64> {
    let result = attempt(store, kind, number); // caller
    Ok(result + 1)
}

fn attempt(store: &mut Store, kind: &str, number: u64) -> u64 {
    match kind {
        "event" => store.notify(&"e".repeat(number as usize), b"key"), // event
        "remove" => store.remove(outboard_sdk::indexed(9), b"key"), // remove
        "unwrap" => return kind.parse().unwrap(), // unwrap
        "std" => return vec![0_u64; number as usize].len() as u64, // std
        "overflow" => return number * number, // overflow
        _ => return spin(number), // spin
    }
    0
}

fn spin(rounds: u64) -> u64 {
    (0..rounds).fold(0, |sum, round| std::hint::black_box(sum ^ round)) // loop
}
"#;

fn project_with_mistakes() -> Project {
    let project = Project::reusing_builds("shop", &[]);
    project.replace("src/lib.rs", "commands: [", "commands: [wrong, ");
    project.edit("src/lib.rs", |text| text + MISTAKES);
    project
}

/// The number of the line that ends with this comment.
fn line(project: &Project, comment: &str) -> usize {
    let source = read(project.folder.join("src/lib.rs"));
    1 + source.lines().position(|line| line.ends_with(&format!("// {comment}"))).expect("the source has it")
}

#[test]
fn test_and_dev_show_the_reason_and_the_author_s_lines_and_the_profile_shows_the_functions() {
    let project = project_with_mistakes();
    let at = |function: &str, comment: &str| format!("at shop::{function} (src/lib.rs:{})", line(&project, comment));
    let script = |text: &str| write_file(project.folder.join("tests/commands.txt"), text);
    for (kind, number, reason) in [
        ("event", 65_u64, "an event name of 65 bytes"),
        ("remove", 0, "`remove` of a key that table indexed(9) does not have"),
        ("unwrap", 0, "called `Result::unwrap()`"),
        ("std", 1 << 30, "capacity overflow"),
        ("overflow", 1 << 40, "multiply with overflow"),
        ("spin", 1 << 40, "units of fuel"),
    ] {
        script(&format!("WRONG {kind} {number} => (integer) 1\n"));
        let output = project.run(&["engine", "test"]).assert_exit(7).text().to_owned();
        let frames: Vec<&str> = output.lines().map(str::trim).filter(|line| line.starts_with("at ")).collect();
        assert!(frames.ends_with(&[&at("attempt", kind), &at("wrong", "caller")]), "{output}");
        assert!(output.contains(reason) && !output.contains("recursion"), "{output}");
    }

    let profile = || project.run(&["engine", "test", "--profile", "-o", "json"]).assert_exit(7).text().to_owned();
    let document: Value = serde_json::from_str(&profile()).expect("JSON");
    let first = &document["profile"]["functions"][0];
    assert_eq!((&first["function"], &first["line"]), (&"shop::spin".into(), &line(&project, "loop").into()));
    assert_eq!(document["scripts"][0]["failure"]["backtrace"][0]["line"], first["line"]);
    assert_eq!(serde_json::from_str::<Value>(&profile()).expect("JSON"), document);

    let mut dev = project.spawn(OUTBOARD, &["engine", "dev"]);
    until_said(&mut dev, "Every saved file", || ());
    let call = || drop(project.run(&["-c", "dev", "call", "WRONG", "remove", "0"]).assert_exit(7));
    let said = until_said(&mut dev, &at("wrong", "caller"), call);
    assert!(said.contains("ENGINE trapped: `remove`") && said.contains(&at("attempt", "remove")), "{said}");
    drop(dev);

    // The engine that is deployed has the names of its functions.
    project.run(&["engine", "build"]).ok();
    script("WRONG event 65 => (integer) 1\n");
    let built = project.run(&["engine", "test", "target/engine.wasm", "--profile"]).assert_exit(7);
    assert!(built.text().contains(" at shop::wrong\n") && built.text().contains("\nshop::wrong  "), "{}", built.text());
    built.assert_stderr(["for source lines"]);
}
