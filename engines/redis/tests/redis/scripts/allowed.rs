//! The commands that scripts may call, against those of Redis and the table of differences.

use outboard_test_support::RedisServer;

use crate::harness::{self, Value};

/// The page has a row that lists what scripts cannot call.
const DIFFERENCES: &str = include_str!("../../../../../host/docs/reference/redis-differences.md");

fn text(value: &Value) -> String {
    match value {
        Value::Line(_, text) => text.clone(),
        Value::Bulk(_) | Value::Many(..) => String::from_utf8_lossy(value.bytes()).into(),
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_scripts_call_what_redis_lets_them_call_except_for_what_the_manual_lists() {
    let row = DIFFERENCES.lines().find(|line| line.starts_with("| commands in scripts |")).expect("the row exists");
    let mut listed: Vec<&str> = row.split('|').nth(3).expect("three columns").split('`').skip(1).step_by(2).collect();
    let server = RedisServer::of_version("7.2", &[]);
    let all = server.connect().ask(&["COMMAND"]);
    let commands = all.elements().iter().flat_map(|command| match command.elements()[9].elements() {
        [] => std::slice::from_ref(command),
        subcommands => subcommands,
    });
    let mut engine = harness::engine();
    let mut used = Vec::new();
    for command in commands {
        let [name, arity, flags, ..] = command.elements() else { panic!("{command:?} describes no command") };
        let name = text(name).to_ascii_uppercase().replace('|', " ");
        let mut words: Vec<&str> = name.split(' ').collect();
        words.resize(arity.number().expect("a number").abs() as usize, "1");
        let script = "local reply = redis.pcall(unpack(ARGV)) return type(reply) == 'table' and reply.err or ''";
        let error = text(&Value::parse(&engine.call(&[&["EVAL", script, "0"], &words[..]].concat()).expect("a reply")));
        let is_refused = error.ends_with("from script") && !error.contains("Wrong number");
        // Redis 7.4 allows WAITAOF.
        if flags.elements().iter().any(|flag| text(flag) == "noscript") && name != "WAITAOF" {
            assert!(is_refused, "scripts can call {name}");
        } else if is_refused {
            let entry = listed.iter().find(|entry| [name.as_str(), words[0]].contains(entry));
            used.push(*entry.unwrap_or_else(|| panic!("scripts cannot call {name}, and the manual does not say so")));
        }
    }
    listed.retain(|entry| !used.contains(entry));
    assert!(listed.is_empty(), "scripts can call {listed:?}");
}
