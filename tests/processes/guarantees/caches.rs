//! A client with CLIENT TRACKING is told of every change of a key that it has read.
//!
//! A client fills its cache while another connection changes one key. That connection then reads
//! all keys and publishes a marker, in one transaction. Invalidations and messages arrive in the
//! order of the log, so whatever is still cached when the marker arrives has to equal those values.

use super::client::{Client, Connection, Request, Value};
use super::run::{NODES, Run, Violations, Workload, assert_found, both, on_threads};
use std::collections::BTreeMap;

pub(super) const WORKLOAD: Workload =
    Workload { name: "caches", run, progress: "compared", required: &["invalidated", "still cached", "expired"] };

const KEYS: usize = 3;
/// The start of a value that expires.
const EXPIRING: &str = "expiring";

/// The values by key. A missing key is cached as an empty text.
type Cache = BTreeMap<String, String>;

/// How a client reads. Its script declares no keys.
#[derive(Copy, Clone)]
enum Way {
    Command,
    Script,
    Transaction,
}

fn run(run: &Run) -> Violations {
    on_threads(2 * NODES, |number| {
        let (mut client, mut violations) = (Client::new(run, number), Vec::new());
        while !run.is_over() {
            violations.extend(use_connection(&mut client));
        }
        violations
    })
}

fn use_connection(client: &mut Client<'_>) -> Violations {
    let (run, prefix) = (client.run, format!("cached:{}:", client.next_id()));
    let keys: Vec<String> = (0..KEYS).map(|number| format!("{prefix}{number}")).collect();
    let mode = client.random.pick(&["ON", "ON OPTIN", "ON OPTOUT", &format!("ON BCAST PREFIX {prefix}")]).to_string();
    let (mut reader, mut cache) = (client.connect(), Cache::new());
    if !reader.subscribe(&format!("SUBSCRIBE {prefix}")) || !reader.ask(&format!("CLIENT TRACKING {mode}")).is_done() {
        return Vec::new();
    }
    while !(run.is_over() || reader.is_lost || client.random.percent(3)) {
        let (id, mut writer) = (client.next_id(), client.connect_anywhere());
        let change = change(client, &keys, &id);
        let way = *client.random.pick(&[Way::Command, Way::Command, Way::Script, Way::Transaction]);
        let (changed, ()) = both(|| writer.call(&change), || fill(run, &mut reader, (&mode, way), &keys, &mut cache));
        let lines: [&str; 2] = [&format!("MGET {}", keys.join(" ")), &format!("PUBLISH {prefix} {id}")];
        let truth = writer.call(&Request::transaction(&lines));
        if let Some(values) = truth.outcome.value()
            && reader.await_push(|push| push[..] == ["message", &prefix, &id])
        {
            let stored: Cache = keys.iter().cloned().zip(values.iter().cloned()).collect();
            // The invalidation of an expired key comes with its removal, which may be later.
            for key in keys.iter().filter(|key| stored[*key].is_empty()) {
                if cache.get(key).is_some_and(|value| value.starts_with(EXPIRING)) {
                    reader.await_push(|push| invalidates(push, key));
                    run.count("expired");
                }
            }
            invalidate(run, &mut reader, &mut cache);
            run.count("compared");
            cache.keys().for_each(|_| run.count("still cached"));
            let violations = check(&cache, &stored, &format!("{mode} on n{}, after {changed:?}", reader.node));
            if !violations.is_empty() && !reader.is_lost {
                return violations;
            }
        }
        client.pause(1_500);
    }
    Vec::new()
}

fn change(client: &mut Client<'_>, keys: &[String], id: &str) -> Request {
    let key = client.random.pick(keys);
    let line = match client.random.below(6) {
        0 => format!("DEL {key}"),
        1 => format!("RENAME {key} {}", client.random.pick(keys)),
        2 => format!("SET {key} {EXPIRING}-{id} PX {}", client.random.scale(50, 1_000)),
        _ => format!("SET {key} {id}"),
    };
    match client.random.below(3) {
        0 => Request::line(&line),
        1 => Request::transaction(&[&line]),
        _ => client.script(&[&line]),
    }
}

/// Reads the keys that are not cached.
fn fill(run: &Run, reader: &mut Connection<'_>, (mode, way): (&str, Way), keys: &[String], cache: &mut Cache) {
    for key in keys {
        if cache.contains_key(key) || mode == "ON OPTIN" && !reader.ask("CLIENT CACHING YES").is_done() {
            continue;
        }
        let line = format!("GET {key}");
        let outcome = match way {
            Way::Command => reader.ask(&line),
            Way::Script => reader.call(&Request::script(&[&line], 0)).outcome,
            Way::Transaction => reader.call(&Request::transaction(&[&line])).outcome,
        };
        // These invalidations have preceded the reply, so they do not concern it.
        invalidate(run, reader, cache);
        cache.extend(outcome.last().map(|value| (key.clone(), value.to_owned())));
    }
}

fn invalidate(run: &Run, reader: &mut Connection<'_>, cache: &mut Cache) {
    for push in reader.pushes.drain(..) {
        cache.extract_if(.., |key, _| invalidates(&push, key)).for_each(|_| run.count("invalidated"));
    }
}

/// An invalidation has keys, or nil for the whole cache.
fn invalidates(push: &Value, key: &str) -> bool {
    push[0] == "invalidate" && push[1..].iter().any(|named| named.is_empty() || named == key)
}

fn check(cache: &Cache, stored: &Cache, context: &str) -> Violations {
    let stale = cache.iter().filter(|(key, value)| stored[*key] != **value);
    stale.map(|(key, old)| format!("a cache is stale: {key} is {:?}, not {old:?}; {context}", stored[key])).collect()
}

#[test]
fn the_checker_rejects_wrong_histories() {
    let [old, new] = ["old", "new"].map(|value| Cache::from([("key".to_owned(), value.to_owned())]));
    assert!(check(&new, &new, "").is_empty() && check(&Cache::new(), &new, "").is_empty());
    assert_found(&check(&old, &new, ""), "stale");
}
