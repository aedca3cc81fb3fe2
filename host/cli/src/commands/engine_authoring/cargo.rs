//! Asks cargo about packages, and keeps it from building one of our crates from a registry.
//!
//! Our crates are not published, so a crate of such a name in a registry is a stranger's. Nothing
//! here compiles or runs the code of a package.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::language::failed;
use super::sdk;
use super::undo::Undo;
use crate::error::{CliError, Code, unreadable};
use serde_json::Value;
use toml::Table;

/// Runs cargo in `folder` and returns its stdout. Its errors go to stderr.
pub(super) fn run(folder: &Path, arguments: &[&str]) -> Result<Vec<u8>, CliError> {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.arg("--quiet").args(arguments).current_dir(folder).stdin(Stdio::null()).stderr(Stdio::inherit());
    match cargo.output() {
        Ok(output) if output.status.success() => Ok(output.stdout),
        Ok(_) => Err(failed("cargo cannot load the packages, for the reason above".to_owned())),
        Err(error) => Err(failed(format!("failed to start cargo: {error}"))),
    }
}

/// Returns the output of `cargo metadata`.
pub(super) fn metadata(folder: &Path, flags: &[&str]) -> Result<Value, CliError> {
    let output = run(folder, &[&["metadata", "--format-version=1"], flags].concat())?;
    serde_json::from_slice(&output).map_err(|error| failed(format!("cargo metadata has printed no JSON: {error}")))
}

/// Updates `Cargo.lock` as a build would, and returns the metadata of all packages. If one of our
/// crates would come from a registry, fails and leaves that file as it was.
pub(super) fn resolve(folder: &Path) -> Result<Value, CliError> {
    let lock = path(&metadata(folder, &["--no-deps"])?["workspace_root"]).join("Cargo.lock");
    let undo = Undo::of([&lock])?;
    let resolved = metadata(folder, &["--filter-platform", outboard_component::TARGET]).map_err(|error| {
        error.help("correct Cargo.toml; if a module lacks a crate of Outboard, run outboard engine add PATH|URL for it")
    })?;
    // Unlike the metadata, the lock file covers all platforms and features.
    check_lock(&std::fs::read_to_string(&lock).map_err(|error| unreadable(&lock, &error))?)?;
    undo.keep_changes();
    Ok(resolved)
}

fn check_lock(lock: &str) -> Result<(), CliError> {
    let lock: Table = lock.parse().map_err(|error| failed(format!("Cargo.lock is invalid: {error}")))?;
    let ours = sdk::crates();
    for package in lock.get("package").and_then(toml::Value::as_array).into_iter().flatten() {
        let [name, version, source] = ["name", "version", "source"].map(|key| package.get(key)?.as_str());
        if let (Some(name), Some(version), Some(source)) = (name, version, source)
            && let Some(folder) = ours.get(name)
            && !source.starts_with("git+")
        {
            let message = format!(
                "cargo would take {name} {version} from a registry, where Outboard does not publish its crates"
            );
            return Err(CliError::new(Code::BuildFailed, message).help(format!(
                "let each module ask for version {}, and run outboard engine add PATH|URL for it; \
                 in an engine, write {name} = {{ path = \"{}/{folder}\" }}",
                sdk::version(),
                sdk::FOLDER
            )));
        }
    }
    Ok(())
}

/// The items of a list in the metadata.
pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// A string in the metadata, or the empty one for null.
pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// A path in the metadata.
pub(super) fn path(value: &Value) -> PathBuf {
    text(value).into()
}

/// The folder of a package.
pub(super) fn folder_of(package: &Value) -> PathBuf {
    path(&package["manifest_path"]).parent().map(Path::to_owned).unwrap_or_default()
}

/// The library target of a package.
pub(super) fn library(package: &Value) -> Option<&Value> {
    items(&package["targets"]).find(|target| items(&target["kind"]).any(|kind| text(kind).ends_with("lib")))
}
