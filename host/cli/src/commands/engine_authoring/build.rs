//! `engine build`: builds the project in the current directory or `redis-stack`, and checks its
//! component as a node does.

use std::path::{Path, PathBuf};

use super::project::Project;
use super::stack;
use crate::commands::decide;
use crate::component::{admission, shipped};
use crate::error::CliError;
use crate::hint::{self, hint};
use crate::output::{Output, json};
use crate::units;
use clap::Args;
use outboard_component::Linking;
use outboard_node::AdmittedEngine;
use outboard_wire::client::engine_title;
use serde_json::json;

/// Flags of `engine build`.
#[derive(Args, Debug)]
pub(crate) struct BuildArgs {
    /// Build this built-in engine instead of a project, and install it beside the program
    #[arg(value_name = "NAME", value_parser = [shipped::NAME])]
    name: Option<String>,
    /// Install NAME in this directory; PREFIX/bin/outboard looks for it in PREFIX/lib/outboard
    #[arg(long, value_name = "DIR", requires = "name")]
    out: Option<PathBuf>,
}

pub(crate) fn run(args: &BuildArgs, out: &mut Output) -> Result<(), CliError> {
    let (path, engine) = if args.name.is_some() { stack::install(args.out.as_deref())? } else { build_project()? };
    admission::check_opens(&engine, &path)?;
    let inspection = engine.inspection();
    let record = &inspection.record;
    let warnings = decide::commands::shadowed(inspection.commands.iter().map(|(name, ..)| name));
    hint::warn(&warnings);
    let (size, commands) = (units::size(record.bytes), inspection.commands.len());
    let line = format!("{path}  {}  {size}  layout {}, commands: {commands}", engine_title(record), record.layout);
    let built = json!({ "$type": "engine_built", "path": path, "engine": json::engine(record), "warnings": warnings });
    let name = args.name.as_ref().filter(|_| args.out.is_none()).unwrap_or(&path);
    let next = format!("a node of this version accepts it; to switch a cluster to it: outboard engine upgrade {name}");
    out.conclude(line, built, &[next])
}

fn build_project() -> Result<(String, AdmittedEngine), CliError> {
    let file = Project::find(Path::new("."))?.build(Linking::Optimized)?;
    let here = std::env::current_dir().unwrap_or_default();
    let path = file.strip_prefix(&here).unwrap_or(&file).to_string_lossy().into_owned();
    hint!("checking {path} as a node does");
    admission::admit(&path).map(|engine| (path, engine))
}
