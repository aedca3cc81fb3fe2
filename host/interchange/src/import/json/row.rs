//! Recognizes the lines that have a row of a declared table.

use super::record::Members;
use crate::import::sink::RowLine;
use crate::rows::ROW_JSON_BYTES_MAX;

/// The members that such a line has.
pub(super) const MEMBERS: [&str; 5] = ["$type", "table", "layout", "row", "stored"];

/// A record with a key and a value is a string, whatever else it has.
pub(super) fn is_row(members: &Members) -> bool {
    let has = |name| members.get(name).is_some();
    let is_named = members.text("$type").is_some_and(|kind| kind == "row");
    !(has("key") && has("value")) && (is_named || has("table") && !has("key"))
}

pub(super) fn read(members: &Members) -> Result<RowLine, String> {
    let present = |name| members.get(name).filter(|raw| raw.text != b"null");
    let name = |field| {
        let text = |name: serde_json::Value| name.as_str().filter(|name| name.len() <= 1024).map(str::to_owned);
        let name = present(field).map(|raw| raw.parse().ok().and_then(text));
        name.map(|name| name.ok_or_else(|| format!("the field {field:?} is not a name"))).transpose()
    };
    let object = |field| {
        let object = present(field).map(|raw| match std::str::from_utf8(&raw.text) {
            _ if raw.length > ROW_JSON_BYTES_MAX => Err(format!("is longer than {ROW_JSON_BYTES_MAX} bytes")),
            Ok(text) if text.starts_with('{') => Ok(text.to_owned()),
            Ok(_) => Err("is not an object".to_owned()),
            Err(_) => Err("is not UTF-8; save the file as UTF-8".to_owned()),
        });
        object.transpose().map_err(|what| format!("the field {field:?} {what}"))
    };
    let table = name("table")?.ok_or("the field \"table\" is missing")?;
    let line = RowLine { table, layout: name("layout")?, row: object("row")?, stored: object("stored")? };
    if line.row.is_none() && line.stored.is_none() {
        return Err(
            "the field \"row\" is missing; expected {\"table\": \"ORDERS\", \"row\": {\"id\": 7, …}}".to_owned()
        );
    }
    Ok(line)
}
