//! Every test belongs to a tier, so that none is left out unnoticed. `host/docs/internals/tests.md`
//! describes the tiers. The way in which a test is marked determines its tier:
//!
//! - A test that takes up to about a second has no mark, and runs in the quick tier.
//! - A test with many seeds has `both_tiers!(NAME)`, and loops over `0..tier.pick(5, 500)`.
//! - A longer test has `#[ignore = "slow"]`, and runs in the full tier.
//! - A test that starts a compiler, or starts `outboard` and is not a story, lies in
//!   `tests/scripts` or `tests/processes`. It has no mark, and runs in the full tier.
//! - A test that needs an external program or root has `#[ignore = "needs outside programs"]` and
//!   the name prefix `outside_`, and runs in the full tier.
//! - A benchmark, a long run or a test that creates a fixture has `#[ignore = "REASON"]` and the
//!   name suffix `_manually`, and runs in neither tier.

use super::{metadata, text};
use outboard_test_support::{files_of_type, read, root};
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// `default-members` and `test = false` keep a target out of `cargo test`. If it has tests,
/// `tests/full` must name it.
#[test]
fn a_tier_runs_every_target_that_has_a_test() {
    let metadata = metadata();
    let source = |target: &Value| Path::new(&text(&target["src_path"])).canonicalize().expect("the file exists");
    let is_default = |package: &&Value| items(&metadata["workspace_default_members"]).any(|id| *id == package["id"]);
    let targets = items(&metadata["packages"]).filter(is_default).flat_map(|package| items(&package["targets"]));
    let run: BTreeSet<PathBuf> = targets.filter(|target| target["test"] == true).map(source).collect();

    let script = read("tests/full");
    let is_named =
        |target: &Value| target["kind"][0] == "test" && script.contains(&format!("--test {} ", text(&target["name"])));
    let all = items(&metadata["packages"]).flat_map(|package| items(&package["targets"]));
    for root in all.filter(|target| !is_named(target)).map(source).filter(|root| !run.contains(root)) {
        // The programs of the workspace are single files on top of their libraries.
        let has_modules = root.ends_with("lib.rs") || root.ends_with("main.rs") && !root.ends_with("src/main.rs");
        let files = if has_modules { files_of_type(root.with_file_name(""), "rs") } else { vec![root] };
        for file in &files {
            let has_test = read(file).lines().any(is_test_attribute);
            assert!(!has_test, "{}: add it to `default-members`, tests/unoptimized or tests/full", file.display());
        }
    }
}

/// The full tier selects ignored tests by their names.
#[test]
fn the_name_of_a_test_agrees_with_the_reason_why_it_is_ignored() {
    for file in ["engines", "host", "sdk", "tests"].iter().flat_map(|folder| files_of_type(folder, "rs")) {
        let code = read(&file);
        let lines: Vec<&str> = code.lines().map(str::trim).collect();
        for (number, line) in lines.iter().enumerate() {
            let Some(signature) = line.trim_start_matches("async ").strip_prefix("fn ") else { continue };
            let name = signature.split('(').next().unwrap_or_default();
            let mut attributes = lines[..number].iter().rev().take_while(|line| line.starts_with("#["));
            if !attributes.clone().any(|line| is_test_attribute(line)) {
                continue;
            }
            let expected = match attributes.find_map(|line| line.strip_prefix("#[ignore")) {
                None | Some(" = \"slow\"]") => (false, false),
                Some(" = \"needs outside programs\"]") => (true, false),
                Some(_) => (false, true),
            };
            let found = (name.starts_with("outside_"), name.ends_with("_manually"));
            assert_eq!(found, expected, "{}: {name}: see the header of tests/tiers.rs", file.display());
        }
    }
}

/// `cargo test` cannot let a test run alone, so a busy machine would cause elections.
#[test]
fn no_story_uses_the_default_election_timeout() {
    for file in files_of_type("tests/stories", "rs") {
        for call in ["with_default_election_timeout", "create_behind_proxy"] {
            assert!(!read(&file).contains(call), "{}: move the test with {call} to tests/processes", file.display());
        }
    }
}

/// The page of guarantees names a workload in each section, and tests by their names.
#[test]
fn every_guarantee_names_a_test_that_exists() {
    let page = read("host/docs/concepts/guarantees.md");
    let workloads = read("tests/processes/guarantees/mod.rs");
    let code: String = files_of_type("tests", "rs").into_iter().map(read).collect();
    for section in page.split("\n## ").skip(1) {
        let mut names = 0;
        for word in section.split('`').skip(1).step_by(2) {
            if let Some(workload) = word.strip_prefix("guarantees::") {
                assert!(workloads.contains(&format!(" {workload}::WORKLOAD,")), "no test runs {word}");
                names += 1;
            } else if word.contains('_') && word.chars().all(|c| c == '_' || c.is_ascii_lowercase()) {
                let forms = [format!("]\nfn {word}()"), format!("\nboth_tiers!({word})")];
                assert!(forms.iter().any(|form| code.contains(form)), "there is no test {word}");
                names += 1;
            }
        }
        assert!(names > 0, "this section names no test: {section}");
    }
}

/// That statement looks like a use of the result. Handle the error, or write `.ok();` and say why.
#[test]
fn no_statement_discards_a_result_by_taking_its_default() {
    let files = ["engines", "host", "sdk", "tests"].iter().flat_map(|folder| files_of_type(folder, "rs"));
    for file in files.filter(|file| !file.starts_with(root().join("tests/fixtures"))) {
        let code = read(&file);
        for statement in code.split(";\n").filter(|text| text.ends_with(".unwrap_or_default()")) {
            let statement = statement.rsplit("{\n").next().unwrap_or(statement);
            let is_used = ["= ", "=\n", "return "].iter().any(|sign| statement.contains(sign));
            assert!(is_used, "{}: {statement}", file.display());
        }
    }
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().expect("cargo writes a list").iter()
}

fn is_test_attribute(line: &str) -> bool {
    ["#[test]", "#[tokio::test"].iter().any(|attribute| line.trim_start().starts_with(attribute))
}
