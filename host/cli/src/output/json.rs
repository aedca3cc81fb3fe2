//! Values that occur in several JSON documents. Indexes, terms, ids and times are plain numbers:
//! they stay below 2^53, so no tool loses digits.

pub(crate) use outboard_interchange::json::bytes;
use outboard_wire::command::{EngineRecord, Layout};
use serde_json::{Value, json};

/// Encodes the description of an engine.
pub(crate) fn engine(engine: &EngineRecord) -> Value {
    let bases = engine.bases().into_iter().rev().map(|(name, version)| json!({ "name": name, "version": version }));
    json!({
        "name": engine.name,
        "version": engine.own_version(),
        "bases": Value::from_iter(bases),
        "digest": engine.digest.to_string(),
        "layout": engine.layout.to_string(),
        "converts": engine.converts.iter().map(|it| format!("{} -> {}", it.source, it.target)).collect::<Vec<_>>(),
        "reads": engine.reads.iter().map(Layout::to_string).collect::<Vec<_>>(),
        // Release cf07655 had only the numbers of layouts.
        "schema": engine.layout.number,
        "reads_schemas": engine.reads.iter().map(|layout| layout.number).collect::<Vec<_>>(),
        "bytes": engine.bytes,
    })
}

/// Adds the fields of one object to another.
pub(crate) fn merged(mut document: Value, more: Value) -> Value {
    let (Value::Object(fields), Value::Object(more)) = (&mut document, more) else { panic!("both are objects") };
    fields.extend(more);
    document
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_text_or_base64() {
        assert_eq!(bytes("Žluť".as_bytes()), json!({ "utf8": "Žluť" }));
        assert_eq!(bytes(b"\xff\x00"), json!({ "base64": "/wA=" }));
    }
}
