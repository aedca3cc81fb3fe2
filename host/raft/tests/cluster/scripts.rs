//! Runs every script in `tests/scripts/*.txt` and compares the events with the expected ones. The
//! name of a script is the claim that it tests. Its first comment line begins with the ids of known
//! bugs in other systems (see `tests/model/regressions.txt`) that it guards against.
//!
//! `UPDATE_SCRIPTS=1 cargo test -p outboard-raft --test cluster` replaces the expected events by
//! those that happened. Review the difference before you commit it.

use crate::harness;
use std::fs;
use std::panic::catch_unwind;
use std::path::{Path, PathBuf};

#[test]
fn every_script_produces_the_expected_events() {
    // tests/unoptimized builds this file too.
    let package = if env!("CARGO_PKG_NAME") == "outboard-raft" { "" } else { "../../host/raft" };
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(package).join("tests/scripts");
    let mut paths: Vec<PathBuf> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "txt"));
    paths.sort();
    assert!(paths.len() > 25, "the scripts are missing");
    let failed: Vec<_> = paths.iter().filter(|path| !run_script(path)).collect();
    assert!(failed.is_empty(), "scripts with unexpected events: {failed:#?}");
}

/// A committed entry that is not applied yet exists only in the log.
#[test]
#[should_panic(expected = "only applied entries can be compacted")]
fn n11_compacting_entries_that_are_not_applied_panics() {
    harness::script::run("cluster nodes=1 leader=1\nhold apply 1\nput 1 a\ncompact 1 2\n---\n");
}

fn run_script(path: &Path) -> bool {
    let expected = fs::read_to_string(path).expect("a script is readable");
    assert!(expected.starts_with('#'), "{} begins with a comment that says what it tests", path.display());
    let Ok(happened) = catch_unwind(|| harness::script::run(&expected)) else {
        println!("{} violated an invariant, see above", path.display());
        return false;
    };
    if happened == expected {
        return true;
    }
    if std::env::var_os("UPDATE_SCRIPTS").is_some() {
        fs::write(path, happened).expect("a script is writable");
        return true;
    }
    println!("{} has unexpected events:", path.display());
    for (number, (expected, happened)) in expected.lines().zip(happened.lines()).enumerate() {
        if expected != happened {
            println!("  line {}\n  expected: {expected}\n  actual:   {happened}", number + 1);
            break;
        }
    }
    false
}
