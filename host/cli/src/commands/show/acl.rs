//! The replies to subcommands of ACL, as text and as JSON.

use crate::output::{json, table};
use outboard_client::Reply;
use serde_json::{Value, json};

pub(crate) fn text(reply: &Reply) -> String {
    String::from_utf8_lossy(reply.as_bytes().unwrap_or_default()).into_owned()
}

/// Returns the elements of a list of texts.
pub(crate) fn texts(reply: &Reply) -> Vec<String> {
    if let Reply::Array(items) | Reply::Set(items) = reply { items.iter().map(text).collect() } else { Vec::new() }
}

/// Shows the reply to GETUSER.
pub(crate) fn user_text(user: &Reply) -> Vec<String> {
    let Reply::Map(fields) = user else { return Vec::new() };
    let mut lines = Vec::new();
    for (name, value) in fields.iter().map(|(name, value)| (text(name), value)).filter(|it| it.0 != "selectors") {
        let values = if name == "passwords" { texts(value) } else { vec![texts(value).join(" ") + &text(value)] };
        let mut values = values.into_iter().filter(|value| !value.is_empty());
        lines.push(format!("{name:<10} {}", values.next().as_deref().unwrap_or("(none)")));
        lines.extend(values.map(|value| format!("{:<10} {value}", "")));
    }
    lines
}

pub(crate) fn user_document(name: &str, user: &Reply) -> Value {
    json::merged(json!({ "$type": "redis_acl_user", "name": name }), plain(user))
}

/// Returns the entries in the replies of the nodes to LOG, the newest first.
pub(crate) fn log_entries(replies: &[(String, Reply)]) -> Vec<Value> {
    let mut entries = Vec::new();
    for (node, reply) in replies {
        let Reply::Array(of_node) = reply else { continue };
        entries.extend(of_node.iter().map(|entry| json::merged(json!({ "node": node }), plain(entry))));
    }
    entries.sort_by_key(|entry| std::cmp::Reverse(entry["timestamp_last_updated"].as_i64()));
    entries
}

pub(crate) fn log_text(entries: &[Value]) -> Vec<String> {
    if entries.is_empty() {
        return vec!["nothing was denied".to_owned()];
    }
    let row = |entry: &Value| {
        let field = |name: &str| entry[name].as_str().unwrap_or_default().to_owned();
        let client = field("client_info").split(' ').find_map(|it| it.strip_prefix("addr=")).unwrap_or("").to_owned();
        let age = crate::units::age((entry["age_seconds"].as_f64().unwrap_or(0.0) * 1e3) as u64);
        [field("node"), age, entry["count"].to_string(), field("username"), client, field("reason"), field("object")]
    };
    table::titled(["NODE", ">AGE", ">COUNT", "USER", "CLIENT", "DENIED", "NAME"], entries.iter().map(row))
}

fn plain(reply: &Reply) -> Value {
    match reply {
        Reply::Map(fields) => fields.iter().map(|(name, value)| (text(name).replace('-', "_"), plain(value))).collect(),
        Reply::Array(items) | Reply::Set(items) => items.iter().map(plain).collect(),
        Reply::Integer(number) => json!(number),
        Reply::Double(number) => json!(number),
        Reply::Boolean(is_true) => json!(is_true),
        Reply::Nil => Value::Null,
        Reply::BigNumber(_) | Reply::Text(_) | Reply::Bytes(_) | Reply::Error(_) => text(reply).into(),
    }
}
