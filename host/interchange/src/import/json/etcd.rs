//! The output of `etcdctl get -w json`: a `header`, the array `kvs`, and a `count`.

use super::record::Members;
use crate::encoding::{from_base64, show};
use crate::import::sink::Sink;
use crate::loss::Loss;
use crate::piece::Piece;
use bytes::Bytes;

/// Whether an object is a response, which lacks `kvs` if it lists no keys.
pub(super) fn is_response(members: &Members) -> bool {
    members.get("header").is_some() && ["key", "value", "row", "$type"].iter().all(|name| members.get(name).is_none())
}

/// Names the keys that etcd has counted, and not listed.
pub(super) fn check_response(members: &Members, listed: u64, sink: &Sink) -> Result<(), String> {
    if members.text("kvs").is_some_and(|list| list != "null") {
        return Err("the field \"kvs\" is not an array".to_owned());
    }
    let has_more = match members.text("more").map(|more| more.to_lowercase()).as_deref() {
        Some("true") => true,
        Some("false" | "null") | None => false,
        Some(_) => return Err("the field \"more\" is not true or false".to_owned()),
    };
    if has_more || members.number("count")?.is_some_and(|count| u64::from(count) > listed) {
        sink.leave_out(
            Loss::Records,
            format!("the keys of etcd after the first {listed}; run etcdctl get without a limit"),
        );
    }
    Ok(())
}

/// Whether an object is an item of `kvs`, also if a tool such as jq has taken it out of there.
pub(super) fn is_record(members: &Members) -> bool {
    members.get("create_revision").is_some() && members.get("mod_revision").is_some()
}

pub(super) fn record(members: &Members, sink: &Sink) -> Result<Piece, String> {
    let decode = |name: &str| {
        // etcd leaves out an empty value.
        let Some(raw) = members.get(name) else { return Ok(Bytes::new()) };
        let text = raw.parse()?;
        from_base64(text.as_str().ok_or("expected a string")?.as_bytes()).map(Bytes::from)
    };
    let field = |name: &str| decode(name).map_err(|what: String| format!("the field {name:?} is invalid: {what}"));
    members.get("key").ok_or("the field \"key\" is missing")?;
    let piece = Piece::string(field("key")?, field("value")?, None);
    if members.text("lease").is_some_and(|lease| lease != "0") {
        sink.leave_out(Loss::Expiries, format!("the lease of {}; the key does not expire", show(&piece.key)));
    }
    Ok(piece)
}
