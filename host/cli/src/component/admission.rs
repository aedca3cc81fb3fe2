//! Runs the checks of a node on a component.

use crate::component::file::{self, Component};
use crate::error::{CliError, Code};
use outboard_node::AdmittedEngine;
use outboard_sandbox::Offer;
use tempfile::TempDir;

/// Checks a built-in engine or a file. Does not open it, which may need the records of a cluster.
pub(crate) fn admit(target: &str) -> Result<AdmittedEngine, CliError> {
    AdmittedEngine::admit(&file::named(target)?.bytes).map_err(|why| file::not_an_engine(target, &why))
}

/// The machine code from a check. While it exists, the nodes of this process copy it instead of
/// compiling the engine again.
#[derive(Default)]
pub(crate) struct Compiled {
    _offer: Option<Offer>,
    _scratch: Option<TempDir>,
}

/// Checks that a new cluster could run commands with this engine. Embedded engines need no check.
pub(crate) fn check_first_engine(engine: &Component) -> Result<Compiled, CliError> {
    let Component { bytes, source } = engine;
    if file::EMBEDDED.into_iter().any(|name| outboard_embedded::by_name(name) == Some(bytes)) {
        return Ok(Compiled::default());
    }
    // This process becomes a node, so it should not hold the memory of a compiler.
    let (engine, compiled) = admit_apart(bytes, source)?;
    check_opens(&engine, source).map(|()| compiled)
}

/// Checks an engine that another process compiles, if there is a temporary directory for that.
pub(crate) fn admit_apart(bytes: &[u8], source: &str) -> Result<(AdmittedEngine, Compiled), CliError> {
    let scratch = outboard_node::formation::temporary_dir().ok();
    let admitted = match &scratch {
        Some(scratch) => AdmittedEngine::admit_apart(bytes, scratch.path()),
        None => AdmittedEngine::admit(bytes),
    };
    let engine = admitted.map_err(|why| file::not_an_engine(source, &why))?;
    let compiled = Compiled { _offer: engine.offer_compiled(), _scratch: scratch };
    Ok((engine, compiled))
}

/// Checks that an engine opens on empty tables.
pub(crate) fn check_opens(engine: &AdmittedEngine, source: &str) -> Result<(), CliError> {
    let Err(why) = engine.open_on_empty_tables() else { return Ok(()) };
    Err(CliError::new(Code::NotAnEngine, format!("a new cluster could not run a command with {source}: {why}")).help(
        "fix the engine's `open`; if it needs the records of another engine, start with that one and run \
         outboard engine upgrade FILE",
    ))
}
