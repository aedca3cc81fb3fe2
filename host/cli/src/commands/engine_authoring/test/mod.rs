//! `engine test`: runs scripts on a component under the limits of a node, and the native tests of a
//! Rust project. It needs no cluster.
//!
//! | module | job |
//! | --- | --- |
//! | `profile` | finds the functions that use the fuel |
//! | `script` | runs one script |
//! | `sandboxed` | runs its commands in the sandbox |
//! | `fuel` | adds up their fuel |

mod fuel;
mod profile;
mod sandboxed;
mod script;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use super::language::Language;
use super::project::Project;
use crate::component::file;
use crate::error::{CliError, Code, unreadable};
use crate::hint::{self, hint};
use crate::output::{Output, json, progress};
use clap::Args;
use fuel::FuelUse;
use outboard_component::Linking;
use outboard_node::AdmittedEngine;
use outboard_sandbox::Profiler;
use outboard_sdk::testing::backend::scripts_in;
use profile::Profile;
use script::{Script, Tested};
use serde_json::json;

/// What `engine test` runs.
#[derive(Args, Debug)]
pub(crate) struct Options {
    /// File or name of a built-in engine [default: build the project in this directory]
    #[arg(value_name = "COMPONENT")]
    component: Option<PathBuf>,
    /// Files *.txt with lines `COMMAND => reply`, or folders of them [default: tests]
    #[arg(value_name = "SCRIPTS")]
    scripts: Vec<PathBuf>,
    /// Do not run `cargo test`, which runs in a Rust project with native tests if nothing is named
    #[arg(long)]
    scripts_only: bool,
    /// Show which functions use the fuel of the scripts; implies --scripts-only
    #[arg(long)]
    profile: bool,
}

pub(crate) fn run(options: &Options, out: &mut Output) -> Result<(), CliError> {
    let is_script = |path: &&PathBuf| path.is_dir() || outboard_interchange::text::has_extension(path, "txt");
    let is_built_in = |path: &&PathBuf| file::built_in_names().any(|name| path.as_os_str() == name);
    let named = options.component.as_ref().filter(|path| is_built_in(path) || !is_script(path));
    let paths: Vec<&PathBuf> = options.component.iter().filter(|_| named.is_none()).chain(&options.scripts).collect();
    let project = Project::find(Path::new("."));
    let folder = match &project {
        Err(error) if named.is_none() => return Err(error.clone()),
        Err(_) => Path::new(""),
        Ok(project) => &project.folder,
    };
    let has_native_tests = |project: &Project| project.language == Language::Rust && project.may_have_native_tests();
    let is_scripts_only = options.component.is_some() || options.scripts_only || options.profile;
    let runs_cargo = !is_scripts_only && project.as_ref().is_ok_and(has_native_tests);
    let scripts =
        if paths.is_empty() { usual_scripts(&folder.join("tests"), runs_cargo)? } else { named_scripts(&paths)? };
    let file = match named {
        Some(named) => named.clone(),
        None => project.clone()?.build(Linking::Quick)?,
    };

    // The interpreters of other languages contain Rust code too.
    let may_be_rust = project.as_ref().ok().is_none_or(|project| project.language == Language::Rust);
    let engine = admit(&file.to_string_lossy(), project.as_ref().ok().filter(|_| named.is_none()), may_be_rust)?;
    let mut fuel = FuelUse::default();
    let mut profiler = options.profile.then(Profiler::default);
    let mut tested = Vec::new();
    let is_json = out.format().is_json();
    for script in &scripts {
        let result = with_spinner(format!("running {}", script.file), || script.run(&engine, &mut fuel, &mut profiler));
        if !is_json {
            out.lines(result.lines())?;
            out.flush()?;
        }
        tested.push(result);
    }
    let failures: Vec<(Code, String)> = tested.iter().filter_map(Tested::failure).collect();
    if let (false, table @ [_, ..]) = (is_json, &fuel.lines()[..]) {
        out.line("")?;
        out.lines(table)?;
        out.flush()?;
        if named.is_none() && may_be_rust {
            hint!("this is the fuel of the quick build; `outboard engine build` optimizes further");
        }
    }
    let sample = |counted| with_spinner("sampling the fuel".to_owned(), || Profile::take(&engine, &scripts, &counted));
    let profile = profiler.map(sample);
    if let (false, Some(table @ [_, ..])) = (is_json, profile.as_ref().map(Profile::lines).as_deref()) {
        out.line("")?;
        out.lines(table)?;
        out.flush()?;
    }
    let lacks_lines = tested.iter().any(Tested::lacks_lines) || profile.as_ref().is_some_and(|it| !it.has_lines());
    if named.is_some() && may_be_rust && lacks_lines {
        hint!(
            "for source lines and the names of all functions, run `outboard engine test` in the engine's Rust project"
        );
    }
    // A failed script would fail natively too, and that would only bury its report.
    let cargo_passed = (runs_cargo && failures.is_empty()).then(|| cargo_test(folder)).transpose()?;
    if is_json {
        out.document(&json!({
            "$type": "engine_test",
            "engine": json::engine(&engine.inspection().record),
            "passed": failures.is_empty() && cargo_passed != Some(false),
            "scripts": tested.iter().map(Tested::json).collect::<Vec<_>>(),
            "fuel": fuel.json(),
            "profile": profile.as_ref().map(Profile::json),
            "cargo_test_passed": cargo_passed,
        }))?;
        out.flush()?;
    }
    conclude(scripts.len(), &failures, cargo_passed)
}

fn conclude(scripts: usize, failures: &[(Code, String)], cargo_passed: Option<bool>) -> Result<(), CliError> {
    if let Some((code, place)) = failures.first() {
        let message = format!("{} of {scripts} scripts failed, the first at {place}", failures.len());
        return Err(CliError::new(*code, message));
    }
    if cargo_passed == Some(false) {
        return Err(CliError::new(Code::Other, "cargo test failed").help("its messages are above"));
    }
    let native = if cargo_passed.is_some() { ", and so did cargo test" } else { "" };
    hint!("{scripts} of {scripts} scripts passed under the limits of a node{native}");
    Ok(())
}

/// The scripts of the folder `tests`. A project with native tests need not have any.
fn usual_scripts(tests: &Path, has_native_tests: bool) -> Result<Vec<Script>, CliError> {
    let paths = if tests.is_dir() { scripts_in(tests).map_err(|error| unreadable(tests, &error))? } else { Vec::new() };
    match (paths.is_empty(), has_native_tests) {
        (true, false) => return Err(no_scripts(tests)),
        (true, true) => hint!("warning: {}, so nothing runs under the limits of a node", no_scripts(tests).message),
        (false, _) => {}
    }
    paths.iter().map(|path| Script::read(path)).collect()
}

fn named_scripts(paths: &[&PathBuf]) -> Result<Vec<Script>, CliError> {
    let read = |path: &&PathBuf| if path.is_dir() { usual_scripts(path, false) } else { Ok(vec![Script::read(path)?]) };
    Ok(paths.iter().map(read).collect::<Result<Vec<_>, _>>()?.into_iter().flatten().collect())
}

fn no_scripts(folder: &Path) -> CliError {
    CliError::new(Code::Usage, format!("there is no script {}", folder.join("*.txt").display()))
        .help("write one with lines such as: GET name => (nil)")
}

fn admit(target: &str, built_from: Option<&Project>, may_be_rust: bool) -> Result<AdmittedEngine, CliError> {
    let component = file::named(target)?;
    if may_be_rust && has_stdout(&component.bytes) {
        hint!(
            "warning: the engine calls the standard println!, which shows nothing outside of a #[command] function; \
             add `use outboard_sdk::print::println;` to write to the log"
        );
    }
    with_spinner(format!("compiling {target}"), || match built_from {
        Some(project) => project.admit(&component),
        None => AdmittedEngine::admit(&component.bytes).map_err(|why| file::not_an_engine(target, &why)),
    })
}

/// Whether a component has the code of Rust's `println!` or `eprintln!`, which alone has this text.
fn has_stdout(component: &[u8]) -> bool {
    const TEXT: &[u8] = b"failed printing to ";
    component.windows(TEXT.len()).any(|bytes| bytes == TEXT)
}

fn with_spinner<T>(message: String, work: impl FnOnce() -> T) -> T {
    let bar = progress::bar(None);
    bar.set_message(crate::terminal::one_line(&message).to_string());
    bar.enable_steady_tick(Duration::from_millis(100));
    let result = work();
    bar.finish_and_clear();
    result
}

/// Runs the native tests, with all their output on stderr. Returns whether they have passed.
fn cargo_test(folder: &Path) -> Result<bool, CliError> {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.arg("test").args(hint::is_quiet().then_some("--quiet")).current_dir(folder);
    let status = cargo.stdin(Stdio::null()).stdout(std::io::stderr()).status();
    let not_started = |error| CliError::new(Code::Other, format!("cannot start cargo: {error}"));
    Ok(status.map_err(|error| not_started(error).help("outboard engine test --scripts-only"))?.success())
}
