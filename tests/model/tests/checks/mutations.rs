//! Compares the list of mutations and its table of results with the source code, and runs the
//! scripts on a few mutations. The full run is started by hand, because every mutation needs its
//! own build.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use outboard_model::models::{self, Size};
use outboard_model::mutations::{ALL, Mutation, failed_scripts, source, without_check};
use stateright::Model;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// One mutation each of elections, replication and reads.
const SAMPLES: [&str; 3] = ["one-vote", "own-term-commit", "read-this-round"];

/// What `mutation-tests.md` says about a mutation.
struct Row {
    /// Pairs of a model and the property that it violates.
    models: Vec<(&'static str, &'static str)>,
    tests: Vec<&'static str>,
    /// The first script that fails.
    script: Option<&'static str>,
}

fn row(mutation: &Mutation) -> Row {
    let start = format!("| `{}` | {} |", mutation.name, mutation.effect);
    let row = include_str!("mutation-tests.md").lines().find_map(|line| line.strip_prefix(&start));
    let row = row.unwrap_or_else(|| panic!("{}: run the mutations again and update mutation-tests.md", mutation.name));
    let [models, tests, scripts, ""] = row.split('|').map(str::trim).collect::<Vec<_>>()[..] else { panic!("{row}") };
    let quoted = |cell: &'static str| cell.split('`').skip(1).step_by(2);
    let models = models.split_terminator("<br>").map(|model| model.split_once(": ").unwrap());
    Row { models: models.collect(), tests: quoted(tests).collect(), script: quoted(scripts).next() }
}

fn core() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../host/raft")
}

/// Returns the text of all Rust files below a directory.
fn code_in(path: &Path) -> String {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.map(|entry| code_in(&entry.unwrap().path())).collect(),
        Err(_) if path.extension().is_some_and(|extension| extension == "rs") => std::fs::read_to_string(path).unwrap(),
        Err(_) => String::new(),
    }
}

#[test]
fn every_mutation_changes_the_source_code_of_the_core() {
    for mutation in &ALL {
        let text = source(mutation.file).unwrap();
        let mutated = without_check(mutation, &text).unwrap();
        assert_ne!(mutated, text, "{}", mutation.name);
    }
    let names: BTreeSet<_> = ALL.iter().map(|mutation| mutation.name).collect();
    assert_eq!(names.len(), ALL.len(), "the names of the mutations are unique");
}

#[test]
fn the_table_names_a_failure_for_every_mutation_and_all_that_it_names_exists() {
    let code = code_in(&core());
    for mutation in &ALL {
        let (Row { models, tests, script }, name) = (row(mutation), mutation.name);
        assert!(!models.is_empty() || !tests.is_empty() || script.is_some(), "{name}: nothing fails");
        for (model, property) in models {
            let search = models::ALL.iter().find(|search| search.name == model);
            let properties = search.map(|search| (search.model)(Size::Small).properties()).unwrap_or_default();
            assert!(properties.iter().any(|known| known.name == property), "{name}: there is no {model}: {property}");
        }
        for test in tests {
            let function = format!("fn {}(", test.rsplit("::").next().unwrap());
            assert!(code.contains(&function), "{name}: there is no test {test}");
        }
        if let Some(script) = script {
            assert!(core().join(format!("tests/scripts/{script}.txt")).exists(), "{name}: there is no script {script}");
        }
    }
}

#[test]
fn some_mutations_fail_the_script_that_the_table_names_but_not_all_scripts() {
    let all = std::fs::read_dir(core().join("tests/scripts")).unwrap().count();
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("mutation");
    for name in SAMPLES {
        let mutation = ALL.iter().find(|mutation| mutation.name == name).unwrap();
        let failed = failed_scripts(mutation, &folder).unwrap_or_else(|error| panic!("{name}: {error}"));
        assert!(failed.contains(row(mutation).script.unwrap()), "{name}: only these fail: {failed:?}");
        assert!(failed.len() < all / 2, "{name}: {} scripts fail, which one check can't explain", failed.len());
    }
}
