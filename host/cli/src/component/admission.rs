//! Runs the checks of a node on a component.

use crate::component::file::{self, Component};
use crate::error::{CliError, Code};
use outboard_node::AdmittedEngine;

/// Checks an embedded engine or a file. Does not open it, which may need the records of a cluster.
pub(crate) fn admit(target: &str) -> Result<AdmittedEngine, CliError> {
    AdmittedEngine::admit(&file::named(target)?.bytes).map_err(|why| file::not_an_engine(target, &why))
}

/// Checks that a new cluster could run commands with this engine. Embedded engines are not checked,
/// because that would compile them twice.
pub(crate) fn check_first_engine(engine: &Component) -> Result<(), CliError> {
    let Component { bytes, source } = engine;
    if file::EMBEDDED.into_iter().any(|name| outboard_embedded::by_name(name) == Some(bytes)) {
        return Ok(());
    }
    // This process becomes a node, so it should not hold the memory of a compiler.
    check_opens(&admit_apart(bytes, source)?, source)
}

/// Checks an engine that another process compiles, if there is a temporary directory for that.
pub(crate) fn admit_apart(bytes: &[u8], source: &str) -> Result<AdmittedEngine, CliError> {
    let admitted = match outboard_node::formation::temporary_dir() {
        Ok(scratch) => AdmittedEngine::admit_apart(bytes, scratch.path()),
        Err(_) => AdmittedEngine::admit(bytes),
    };
    admitted.map_err(|why| file::not_an_engine(source, &why))
}

/// Checks that an engine opens on empty tables.
pub(crate) fn check_opens(engine: &AdmittedEngine, source: &str) -> Result<(), CliError> {
    let Err(why) = engine.open_on_empty_tables() else { return Ok(()) };
    Err(CliError::new(Code::NotAnEngine, format!("a new cluster could not run a command with {source}: {why}")).help(
        "fix the engine's `open`; if it needs the records of another engine, start with that one and run \
         outboard engine upgrade FILE",
    ))
}
