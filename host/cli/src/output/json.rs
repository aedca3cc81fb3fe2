//! Values that occur in several JSON documents: bytes, 64-bit numbers and engines.

pub(crate) use outboard_interchange::json::bytes;
use outboard_wire::bulk::Readiness;
use outboard_wire::command::{EngineRecord, Layout};
use serde_json::{Value, json};

/// Encodes an index, a term, an id or a time as a JSON number. These numbers stay below 2^53, so no
/// tool loses digits.
pub(crate) fn id(number: u64) -> Value {
    Value::from(number)
}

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

/// Encodes whether a node can run an engine.
pub(crate) fn readiness(node: &str, readiness: &Readiness) -> Value {
    match readiness {
        Readiness::Ready => json!({ "node": node, "state": "ready" }),
        Readiness::Waiting => json!({ "node": node, "state": "waiting" }),
        Readiness::Refused(why) => json!({ "node": node, "state": "refused", "why": why }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_text_or_base64_and_ids_are_numbers() {
        assert_eq!(bytes("Žluť".as_bytes()), json!({ "utf8": "Žluť" }));
        assert_eq!(bytes(b"\xff\x00"), json!({ "base64": "/wA=" }));
        assert_eq!(id(1_204_331).to_string(), "1204331");
    }
}
