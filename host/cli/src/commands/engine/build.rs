//! `engine build`: builds the project in the current directory, and checks its component as a node
//! does.

use std::path::Path;

use super::inspect;
use super::project::Project;
use crate::error::CliError;
use crate::hint::hint;
use crate::output::Output;
use crate::output::json;
use crate::units;
use outboard_component::Linking;
use outboard_wire::client::engine_title;

pub(super) fn run(out: &mut Output) -> Result<(), CliError> {
    let file = Project::find(Path::new("."))?.build(Linking::Optimized)?;
    let here = std::env::current_dir().unwrap_or_default();
    let path = file.strip_prefix(&here).unwrap_or(&file).to_string_lossy();
    hint!("checking {path} as a node does");
    let engine = inspect::admit(&path)?;
    engine.open_on_empty_tables().map_err(|why| inspect::cannot_open(&path, &why))?;
    let inspection = engine.inspection();
    let record = &inspection.record;
    let warnings = super::shadowed::warn(inspection.commands.iter().map(|(name, ..)| name));
    if out.format().is_json() {
        let mut built = serde_json::json!({ "$type": "engine_built", "path": path, "engine": json::engine(record) });
        built["warnings"] = warnings.into();
        return out.document(&built);
    }
    let (size, commands) = (units::size(record.bytes), inspection.commands.len());
    out.line(format!("{path}  {}  {size}  layout {}, commands: {commands}", engine_title(record), record.layout))?;
    out.flush()?;
    hint!("a node of this version accepts it; to switch a cluster to it: outboard engine upgrade {path}");
    Ok(())
}
