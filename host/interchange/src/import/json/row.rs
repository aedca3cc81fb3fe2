//! Recognizes the lines that have a row of a declared table.

use super::record::Members;
use crate::import::sink::{Origin, RowLine};
use crate::rows::ROW_JSON_BYTES_MAX;

/// The members that such a line has.
pub(super) const MEMBERS: [&str; 6] = ["$type", "table", "layout", "layout_number", "row", "stored"];

/// A record with a key and a value is a string, whatever else it has.
pub(super) fn is_row(members: &Members) -> bool {
    let has = |name| members.get(name).is_some();
    let is_named = members.text("$type").is_some_and(|kind| kind == "row");
    !(has("key") && has("value")) && (is_named || has("table") && !has("key"))
}

pub(super) fn read(members: &Members) -> Result<RowLine, String> {
    let present = |name| members.get(name).filter(|raw| raw.text != b"null");
    let object = |field| {
        let object = present(field).map(|raw| match std::str::from_utf8(&raw.text) {
            _ if raw.length > ROW_JSON_BYTES_MAX => Err(format!("is longer than {ROW_JSON_BYTES_MAX} bytes")),
            Ok(text) if text.starts_with('{') => Ok(text.to_owned()),
            Ok(_) => Err("is not an object".to_owned()),
            Err(_) => Err("is not UTF-8; save the file as UTF-8".to_owned()),
        });
        object.transpose().map_err(|what| format!("the field {field:?} {what}"))
    };
    let table = name(members, "table")?.ok_or("the field \"table\" is missing")?;
    let line = RowLine { table, origin: origin(members)?, row: object("row")?, stored: object("stored")? };
    if line.is_announcement() && !members.has_type("layout") {
        return Err(
            "the field \"row\" is missing; expected {\"table\": \"ORDERS\", \"row\": {\"id\": 7, …}}".to_owned()
        );
    }
    Ok(line)
}

/// Reads the layout of a row or a timer. `"layout": "shop/1"` has both its name and its number.
pub(super) fn origin(members: &Members) -> Result<Origin, String> {
    let (name, number) =
        (name(members, "layout")?.map(|name| name.trim().to_owned()), members.number("layout_number")?);
    let whole = name.as_deref().filter(|_| number.is_none()).and_then(|whole| {
        let (name, number) = whole.rsplit_once('/')?;
        Some(Origin { name: Some(name.to_owned()), number: Some(number.parse().ok()?) })
    });
    Ok(whole.unwrap_or(Origin { name, number }))
}

fn name(members: &Members, field: &str) -> Result<Option<String>, String> {
    let text = |name: serde_json::Value| name.as_str().filter(|name| name.len() <= 1024).map(str::to_owned);
    let name = members.get(field).filter(|raw| raw.text != b"null").map(|raw| raw.parse().ok().and_then(text));
    name.map(|name| name.ok_or_else(|| format!("the field {field:?} is not a name"))).transpose()
}
