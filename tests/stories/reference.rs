//! Generates the reference of Redis commands and of `CONFIG` from a node with the default engine.

use crate::OUTBOARD;
use outboard_test_support::{Value, assert_generated, command, table};
use outboard_tests::{Cluster, Redis};
use outboard_wire::manifest::CommandSpec;
use std::collections::BTreeMap;

/// The title for each group of the listener, and for each module of `engines/redis-commands`.
fn title(group: &str) -> String {
    match group {
        "bitmap" | "list" | "set" | "sorted_set" | "stream" | "string" => capitalized(&group.replace('_', " ")) + "s",
        "expiry" | "sort" | "transfer" => "Keys".into(),
        "geo" => "Geospatial indexes".into(),
        "hash" => "Hashes".into(),
        "hyperloglog" => "HyperLogLog".into(),
        "pubsub" => "Pub/sub".into(),
        "scripts" => "Scripts and functions".into(),
        _ => capitalized(group),
    }
}

#[test]
fn the_reference_has_every_redis_command_and_config_parameter() {
    let engine = outboard_test_engines::sandbox().admit(outboard_embedded::REDIS).expect("it is an engine");
    let rows = engine.manifest().listed_commands().map(of_engine);
    assert_generated("redis-commands.md", "engine", &sections(["command", "access", "description"], rows));

    let cluster = Cluster::create(OUTBOARD, 1).with_redis().with_engine("redis").started();
    let mut redis = cluster.redis_client(1);
    let rows = of_listener(&call(&mut redis, "COMMAND DOCS"));
    assert_generated("redis-commands.md", "listener", &sections(["command", "description"], rows));

    let parameters = call(&mut redis, "CONFIG GET *");
    let rows = map(&parameters).into_iter().map(|(name, value)| {
        let varies = ["bind", "maxclients", "port", "proto-max-bulk-len", "tls-port"].contains(&name);
        let value = if varies { "depends on the node".into() } else { format!("`{:?}`", text(value)) };
        let is_fixed = text(&call(&mut redis, &format!("CONFIG SET {name} ?"))).contains("immutable");
        [format!("`{name}`"), value, if is_fixed { "read-only" } else { "accepted" }.into()]
    });
    assert_generated("settings.md", "config", &table(["parameter", "default", "`CONFIG SET`"], rows));
}

/// The group and the row of a command. Its summary is the doc comment of its function.
fn of_engine(spec: &CommandSpec) -> (String, [String; 3]) {
    let comment = format!("/// {:.40}", spec.summary);
    let mut files = outboard_embedded::SOURCES.iter().filter(|(_, code)| code.contains(&comment));
    let module = files.find_map(|(path, _)| path.strip_prefix("engines/redis-commands/src/")?.split(['/', '.']).next());
    let (usage, summary) = spec.summary.split_once(" -- ").expect(&comment);
    let access = [if spec.writes { "write" } else { "read" }, if spec.waits { ", blocking" } else { "" }].concat();
    (title(module.expect(&comment)), [format!("`{usage}`"), access, capitalized(summary).replace('*', "\\*")])
}

/// The group and the row of each command of the listener in a reply to COMMAND DOCS.
fn of_listener(commands: &Value) -> Vec<(String, [String; 2])> {
    let mut rows = Vec::new();
    for (name, docs) in map(commands) {
        let (name, docs) = (name.to_uppercase().replace('|', " "), map(docs));
        let [group, summary] = ["group", "summary"].map(|field| text(docs[field]));
        if group != "redis" && !summary.starts_with("A container") {
            let usage = docs.get("arguments").map(|all| format!(" {}", syntax(all, " "))).unwrap_or_default();
            rows.push((title(group), [format!("`{name}{usage}`"), summary.to_owned()]));
        }
        rows.extend(docs.get("subcommands").into_iter().flat_map(|all| of_listener(all)));
    }
    rows
}

/// Formats a list of arguments from COMMAND DOCS.
fn syntax(arguments: &Value, separator: &str) -> String {
    let one = |argument: BTreeMap<&str, &Value>| {
        let words = match (text(argument["type"]), argument.get("token")) {
            ("oneof", _) => syntax(argument["arguments"], "|"),
            ("block", _) => syntax(argument["arguments"], " "),
            ("pure-token", Some(token)) => text(token).to_owned(),
            (_, Some(token)) => format!("{} {}", text(token), text(argument["name"])),
            (_, None) => text(argument["name"]).to_owned(),
        };
        match Vec::from_iter(argument.get("flags").into_iter().flat_map(|it| it.elements()).map(text))[..] {
            [] => words,
            ["optional"] => format!("[{words}]"),
            ["multiple"] => format!("{words} [{words} ...]"),
            _ => format!("[{words} ...]"),
        }
    };
    Vec::from_iter(arguments.elements().iter().map(map).map(one)).join(separator)
}

/// One table for each group, in alphabetical order. The page mentions the subcommands HELP once.
fn sections<const N: usize>(header: [&str; N], rows: impl IntoIterator<Item = (String, [String; N])>) -> String {
    let mut rows = Vec::from_iter(rows);
    rows.retain(|(_, row)| !row[0].ends_with(" HELP`"));
    rows.sort_by_key(|(group, row)| (group.clone(), row[0].replace('`', "")));
    let groups = rows.chunk_by(|a, b| a.0 == b.0);
    groups.map(|rows| format!("\n### {}\n\n{}", rows[0].0, table(header, rows.iter().map(|it| it.1.clone())))).collect()
}

fn call(redis: &mut Redis, line: &str) -> Value {
    redis.send(&command(line.split(' '))).and_then(|()| redis.value()).expect("the node replies")
}

fn map(value: &Value) -> BTreeMap<&str, &Value> {
    value.elements().chunks(2).map(|pair| (text(&pair[0]), &pair[1])).collect()
}

fn text(value: &Value) -> &str {
    std::str::from_utf8(value.bytes()).expect("the reply is UTF-8")
}

fn capitalized(text: &str) -> String {
    text[..1].to_uppercase() + &text[1..]
}
