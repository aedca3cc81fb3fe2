//! Runs every file `tests/scripts/AREA/NAME.txt` as the test `AREA::NAME`, against real processes.
//! `README.md` describes the language. This is a test target of `host/cli`, so that cargo builds the
//! program first.
//!
//! - `source.rs` splits a file into steps, and `words.rs` a line into words.
//! - `text.rs` and `value.rs` compare texts, replies and JSON with expectations. `fault.rs` says why
//!   a step has failed.
//! - `nodes.rs` controls the cluster, `commands.rs` the program and `clients.rs` Redis connections.
//! - `variables.rs` gives variables their values. `engines.rs` lists the engines that they can name.
//! - `session.rs` runs the steps, and `self_tests.rs` shows that wrong expectations fail.

mod clients;
mod commands;
mod engines;
mod fault;
mod nodes;
mod self_tests;
mod session;
mod source;
mod text;
mod value;
mod variables;
mod words;

use libtest_mimic::{Arguments, Trial};
use outboard_tests::{TEST_TIMEOUT, files_of_type, read, root, utf8};
use session::Session;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// The program under test.
const OUTBOARD: &str = env!("CARGO_BIN_EXE_outboard");

fn main() -> ExitCode {
    let folder = root().join("tests/scripts");
    let mut files = files_of_type(&folder, "txt");
    files.sort();
    let mut trials = self_tests::trials();
    for file in files {
        let name = test_name(&folder, &file);
        let variants = source::variants(&read(&file));
        if variants.is_empty() {
            trials.push(trial(name.clone(), file.clone(), None));
        }
        for variant in variants {
            trials.push(trial(format!("{name}::{variant}"), file.clone(), Some(variant)));
        }
    }
    libtest_mimic::run(&Arguments::from_args(), trials).exit_code()
}

fn test_name(folder: &Path, file: &Path) -> String {
    let relative = file.strip_prefix(folder).expect("the file was found there");
    utf8(&relative.with_extension("")).replace('/', "::")
}

fn trial(name: String, file: PathBuf, variant: Option<String>) -> Trial {
    Trial::test(name, move || {
        let mut session = Session::new(variant, TEST_TIMEOUT);
        if let Err(failure) = session.run_script(&file, &read(&file)) {
            // A cluster that is dropped during a panic prints its logs and keeps its files.
            std::panic::resume_unwind(Box::new(failure.to_string()));
        }
        Ok(())
    })
}
