//! Keys and values in JSON, which has no type for bytes.

use crate::encoding;
use serde_json::Value;

/// Encodes a key or a value: `{"utf8": …}`, or `{"base64": …}` if it is not UTF-8.
pub fn bytes(bytes: &[u8]) -> Value {
    std::str::from_utf8(bytes).map_or_else(|_| base64(bytes), |text| tagged("utf8", text.to_owned()))
}

/// Like [`bytes`], but never longer than base64.
pub(crate) fn compact_bytes(value: &[u8]) -> Value {
    let added = |byte: &u8| match byte {
        b'"' | b'\\' | b'\n' | b'\r' | b'\t' => 1,
        ..b' ' => 5,
        _ => 0,
    };
    if 3 * value.iter().map(added).sum::<usize>() > value.len() { base64(value) } else { bytes(value) }
}

pub(crate) fn base64(bytes: &[u8]) -> Value {
    tagged("base64", encoding::to_base64(bytes))
}

/// Unlike `json!`, this does not copy the text.
fn tagged(name: &str, text: String) -> Value {
    Value::from_iter([(name, text)])
}
