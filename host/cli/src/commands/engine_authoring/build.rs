//! `engine build`: builds the project in the current directory, and checks its component as a node
//! does.

use std::path::Path;

use super::project::Project;
use crate::commands::decide;
use crate::component::admission;
use crate::error::CliError;
use crate::hint::{self, hint};
use crate::output::{Output, json};
use crate::units;
use outboard_component::Linking;
use outboard_wire::client::engine_title;
use serde_json::json;

pub(crate) fn run(out: &mut Output) -> Result<(), CliError> {
    let file = Project::find(Path::new("."))?.build(Linking::Optimized)?;
    let here = std::env::current_dir().unwrap_or_default();
    let path = file.strip_prefix(&here).unwrap_or(&file).to_string_lossy();
    hint!("checking {path} as a node does");
    let engine = admission::admit(&path)?;
    admission::check_opens(&engine, &path)?;
    let inspection = engine.inspection();
    let record = &inspection.record;
    let warnings = decide::commands::shadowed(inspection.commands.iter().map(|(name, ..)| name));
    hint::warn(&warnings);
    let (size, commands) = (units::size(record.bytes), inspection.commands.len());
    let line = format!("{path}  {}  {size}  layout {}, commands: {commands}", engine_title(record), record.layout);
    let built = json!({ "$type": "engine_built", "path": path, "engine": json::engine(record), "warnings": warnings });
    let next = format!("a node of this version accepts it; to switch a cluster to it: outboard engine upgrade {path}");
    out.conclude(line, built, &[next])
}
