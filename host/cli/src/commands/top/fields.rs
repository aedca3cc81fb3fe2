//! Reads the fields of a status page's data, which may come from a node of another release.

use std::time::Duration;

use crate::terminal::one_line;
use crate::units;
use serde_json::Value;

pub(super) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// A number with thousands separators.
pub(super) fn count(value: &Value) -> String {
    units::thousands(number(value))
}

/// A duration that is given in microseconds.
pub(super) fn duration(value: &Value) -> String {
    units::short(Duration::from_micros(number(value)))
}

pub(super) fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or(0)
}

/// A text from the cluster without control characters.
pub(super) fn text(value: &Value) -> String {
    one_line(value.as_str().unwrap_or_default()).into_owned()
}
