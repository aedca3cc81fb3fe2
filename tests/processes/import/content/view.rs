//! Reads all that a server has with the commands of a client.

use crate::redis::engine::run as call;
use outboard_tests::{Redis, Reply, TEST_TIMEOUT, wait_for};
use std::collections::BTreeMap;
use std::time::Instant;

/// The tests use no further databases.
const DATABASES: u8 = 3;

/// The lines that describe each key, by its database and name.
type View = BTreeMap<String, Vec<String>>;

#[derive(Copy, Clone, Eq, PartialEq)]
enum Extent {
    /// Without the consumers and the counts of deliveries, which a source does not replicate fully.
    Replicated,
    All,
}

pub(super) fn items(reply: Reply) -> Vec<Reply> {
    if let Reply::Array(items) = reply { items } else { Vec::new() }
}

pub(super) fn text(reply: &Reply) -> String {
    match reply {
        Reply::Bulk(bytes) => bytes.escape_ascii().to_string(),
        Reply::Simple(text) | Reply::Error(text) => text.clone(),
        Reply::Integer(number) => number.to_string(),
        Reply::Nil => "nil".to_owned(),
        Reply::Array(items) | Reply::Push(items) => items.iter().map(text).collect::<Vec<_>>().join(" "),
    }
}

/// Picks from an array of names and values.
pub(super) fn facts(reply: &Reply, names: &[&str]) -> String {
    let pairs = items(reply.clone());
    let picked = pairs.chunks(2).filter(|pair| names.contains(&text(&pair[0]).as_str()));
    picked.map(|pair| format!("{}={}", text(&pair[0]), text(&pair[1]))).collect::<Vec<_>>().join(" ")
}

fn stream(client: &mut Redis, key: &str, extent: Extent) -> Vec<String> {
    let counters = ["length", "last-generated-id", "max-deleted-entry-id", "entries-added"];
    let mut lines = vec![facts(&call(client, &format!("XINFO STREAM {key}")), &counters)];
    lines.extend(items(call(client, &format!("XRANGE {key} - +"))).iter().map(text));
    for group in items(call(client, &format!("XINFO GROUPS {key}"))) {
        lines.push(facts(&group, &["name", "pending", "last-delivered-id", "entries-read"]));
        let name = text(&items(group)[1]);
        for row in items(call(client, &format!("XPENDING {key} {name} - + 1000000"))).into_iter().map(items) {
            let deliveries = if extent == Extent::All { text(&row[3]) } else { String::new() };
            lines.push(format!("pending {} {} {deliveries}", text(&row[0]), text(&row[1])));
        }
        if extent == Extent::All {
            let consumers = items(call(client, &format!("XINFO CONSUMERS {key} {name}")));
            lines.extend(consumers.iter().map(|consumer| facts(consumer, &["name", "pending"])));
        }
    }
    lines
}

fn hash(client: &mut Redis, key: &str) -> Vec<String> {
    let pairs: Vec<String> = items(call(client, &format!("HGETALL {key}"))).iter().map(text).collect();
    let names: Vec<&str> = pairs.iter().step_by(2).map(String::as_str).collect();
    // Redis 7 refuses this.
    let times = items(call(client, &format!("HPEXPIRETIME {key} FIELDS {} {}", names.len(), names.join(" "))));
    let line = |(at, pair): (usize, &[String])| format!("{pair:?} {}", times.get(at).map_or("-1".to_owned(), text));
    pairs.chunks(2).enumerate().map(line).collect()
}

fn read(client: &mut Redis, extent: Extent) -> View {
    let mut view = View::new();
    for database in (0..DATABASES).rev() {
        call(client, &format!("SELECT {database}"));
        for key in items(call(client, "KEYS *")).iter().map(text) {
            let kind = text(&call(client, &format!("TYPE {key}")));
            let mut ask = |command: &str, rest: &str| call(client, format!("{command} {key} {rest}").trim());
            let mut lines: Vec<String> = match kind.as_str() {
                "string" => {
                    let Reply::Bulk(mut bytes) = ask("GET", "") else { continue };
                    if bytes.starts_with(b"HYLL") {
                        // The cached count.
                        bytes[8..16].fill(0);
                    }
                    bytes.chunks(64).map(|bytes| bytes.escape_ascii().to_string()).chain([String::new()]).collect()
                }
                "list" => items(ask("LRANGE", "0 -1")).iter().map(text).collect(),
                "set" => items(ask("SMEMBERS", "")).iter().map(text).collect(),
                "zset" => {
                    let line = |pair: &[Reply]| format!("{} {:?}", text(&pair[0]), text(&pair[1]).parse::<f64>());
                    items(ask("ZRANGE", "0 -1 WITHSCORES")).chunks(2).map(line).collect()
                }
                "hash" => hash(client, &key),
                "stream" => stream(client, &key, extent),
                _ => Vec::new(),
            };
            if ["set", "hash"].contains(&kind.as_str()) {
                lines.sort_unstable();
            }
            // A source lists a hash whose fields have expired until it removes them.
            if !lines.is_empty() {
                lines.insert(0, format!("{kind} until {}", text(&call(client, &format!("PEXPIRETIME {key}")))));
                view.insert(format!("{database}/{key}"), lines);
            }
        }
    }
    view
}

/// Describes the first difference.
fn difference(source: &mut Redis, cluster: &mut Redis, extent: Extent) -> Option<String> {
    let (theirs, ours) = (read(source, extent), read(cluster, extent));
    let key = theirs.keys().chain(ours.keys()).find(|key| theirs.get(*key) != ours.get(*key))?;
    let line = |view: &View, at: usize| view.get(key).and_then(|lines| lines.get(at)).cloned();
    let at = (0..).find(|at| line(&theirs, *at) != line(&ours, *at))?;
    Some(format!("{key}, line {at}: the source has {:?}, and the cluster {:?}", line(&theirs, at), line(&ours, at)))
}

/// For the time after a switch.
#[track_caller]
pub(super) fn assert_equal(source: &mut Redis, cluster: &mut Redis, context: &str) {
    if let Some(difference) = difference(source, cluster, Extent::All) {
        panic!("{difference}\n{context}");
    }
}

/// Waits until a cluster that follows has all that its source has replicated.
#[track_caller]
pub(super) fn wait_until_equal(source: &mut Redis, cluster: &mut Redis) {
    let began = Instant::now();
    wait_for("the same content on both sides", || {
        let Some(difference) = difference(source, cluster, Extent::Replicated) else { return Some(()) };
        // The timeout of the wait would not name the difference.
        assert!(began.elapsed() < TEST_TIMEOUT / 2, "{difference}");
        None
    });
}
