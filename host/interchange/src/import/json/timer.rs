//! Reads the lines that have a timer.

use super::record::Members;
use super::row;
use crate::encoding::show;
use crate::import::fields::time;
use crate::import::sink::TimerLine;
use crate::rows::ROW_JSON_BYTES_MAX;
use outboard_tables::Type;
use outboard_wire::timers::{Limits, Timer};

const MEMBERS: [&str; 10] =
    ["at_ms", "command", "name", "database", "rules", "patterns", "failures", "reason", "layout", "layout_number"];
/// These members do not affect the timer. `timer list` writes the last three.
const REMARKS: [&str; 4] = ["$type", "id", "extension", "paused"];

/// A record with a key and a value is a string, whatever else it has.
pub(super) fn is_timer(members: &Members) -> bool {
    members.has_type("timer") && members.get("key").and(members.get("value")).is_none()
}

pub(super) fn read(members: &Members) -> Result<TimerLine, String> {
    // Ignoring a misspelled field could lift the limits of the timer.
    if let Some(name) = members.names().find(|name| !MEMBERS.contains(name) && !REMARKS.contains(name)) {
        return Err(format!(
            "a timer has no field \"{}\"; the fields are {}",
            show(name.as_bytes()),
            MEMBERS.join(", ")
        ));
    }
    let words = |name| field(members, name, &Type::List(Box::new(Type::Bytes)));
    let bytes = |name| field(members, name, &Type::Bytes).map(|words| words.map(|words| words.concat()));
    let command = words("command")?.filter(|words| !words.is_empty());
    let command = command.ok_or("the field \"command\" is missing or empty; expected [\"RELEASE\", \"7a\"]")?;
    let (rules, patterns, database) = (bytes("rules")?, bytes("patterns")?, members.number("database")?);
    let timer = Timer {
        at_ms: time("at_ms", &members.text("at_ms").unwrap_or_default())?.ok_or("the field \"at_ms\" is missing")?,
        sequence: 0,
        database: database.unwrap_or(0),
        failures: members.number("failures")?.unwrap_or(0),
        name: words("name")?,
        reason: String::from_utf8_lossy(&bytes("reason")?.unwrap_or_default()).into_owned(),
        words: Limits { rules: rules.as_deref(), patterns: patterns.as_deref() }.wrap(command),
    };
    timer.check_size()?;
    Ok(TimerLine { origin: row::origin(members)?, has_database: database.is_some(), timer })
}

fn field(members: &Members, name: &str, kind: &Type) -> Result<Option<Vec<Vec<u8>>>, String> {
    if members.get(name).is_some_and(|raw| raw.length > ROW_JSON_BYTES_MAX) {
        return Err(format!("the field {name:?} is too long: a timer has at most 1 MiB"));
    }
    members.words(name, kind)
}
