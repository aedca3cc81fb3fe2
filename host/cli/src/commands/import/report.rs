//! The summary and the exit status of an import.

use std::time::Duration;

use crate::error::{CliError, Code, module_for};
use crate::hint::{self, hint};
use crate::input::loss;
use crate::output::Output;
use crate::units::{self, plural, thousands};
use outboard_interchange::import::{NAMED_MAX, Tally, UPGRADE, describe_type};
use outboard_interchange::loss::Losses;
use outboard_interchange::types::Types;
use serde_json::{Value, json};

/// Prints the summary. `more` is an object with further fields for JSON.
pub(super) fn print(
    tally: &Tally,
    elapsed: Duration,
    dry_run: bool,
    more: Value,
    out: &mut Output,
) -> Result<(), CliError> {
    for (database, keys) in tally.by_database.iter().take(NAMED_MAX as usize) {
        hint::say(&format!("left out: {} in database {database}", plural(*keys, "key")));
    }
    if tally.expired > 0 {
        hint!("{} had already expired; an expiry counts milliseconds since 1970", plural(tally.expired, "key"));
    }
    let rate = (tally.written + tally.timers) as f64 / elapsed.as_secs_f64().max(1e-6);
    if out.format().is_json() {
        let document = json!({
            "$type": "imported",
            "records": tally.written,
            "rows": tally.rows,
            "timers": tally.timers,
            "libraries": tally.libraries,
            "search_indexes": tally.search_indexes,
            "refused": tally.refused,
            "expired": tally.expired,
            "bytes": tally.bytes,
            "elapsed_ms": elapsed.as_millis() as u64,
            "records_per_second": rate.round(),
            "dry_run": dry_run,
            "skipped_types": tally.by_type,
            "skipped_databases": tally.by_database,
            "left_out": tally.others,
            "losses": tally.losses().names(),
            "index_commands": tally.index_commands,
        });
        return out.document(&joined(document, more));
    }
    out.line(format!(
        "{} records{} {}, {} refused, {} in {} ({}/s)",
        thousands(tally.written),
        units::and_others(tally.libraries, tally.search_indexes, tally.timers),
        if dry_run { "checked" } else { "imported" },
        thousands(tally.refused),
        units::size(tally.bytes),
        units::short(elapsed),
        thousands(rate as u64),
    ))?;
    if tally.by_type.is_empty() {
        return Ok(());
    }
    let types =
        tally.by_type.iter().map(|(kind, count)| format!("{} of type {}", thousands(*count), describe_type(kind)));
    let reason = if tally.types == Some(Types::Strings) { "has only strings" } else { "has no such type" };
    out.line(format!("skipped, because the engine {reason}: {}", types.collect::<Vec<_>>().join(", ")))
}

/// Adds the fields of one JSON object to another.
pub(super) fn joined(mut document: Value, more: Value) -> Value {
    if let (Value::Object(fields), Value::Object(more)) = (&mut document, more) {
        fields.extend(more);
    }
    document
}

/// Fails if anything was left out that is not allowed.
pub(super) fn exit_status(tally: &Tally, allowed: Losses) -> Result<(), CliError> {
    let Some(needed) = allowed.lacks(tally.losses()) else { return Ok(()) };
    let message = match (tally.refused.saturating_add(tally.skipped), tally.other_count) {
        (0, _) => "the import is incomplete, because it has left out what is named above".to_owned(),
        (1, _) => format!("1 {} was not imported", tally.unit),
        (missing, _) => format!("{} were not imported", plural(missing, tally.unit)),
    };
    let lacking = tally.by_type.keys().find_map(|name| Some((name, module_for(name)?)));
    let more = if let Some((name, command)) = lacking {
        format!("; for keys of type {name}: {command}")
    } else if tally.types == Some(Types::Strings) {
        format!("; for all types and databases: {UPGRADE}")
    } else if tally.by_database.keys().any(|number| u8::try_from(*number).is_ok()) {
        "; without --database, every database keeps its number".to_owned()
    } else {
        String::new()
    };
    Err(CliError::new(Code::ImportIncomplete, message)
        .help(format!("outboard explain OB1012{more}; {}", loss::help(needed))))
}
