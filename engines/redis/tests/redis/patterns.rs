//! Commands of a user with key patterns. The node passes them to HOUSEKEEPING-PATTERNS.

use outboard_sdk::testing::{TestEngine, continue_script, run_script};
use redis_engine::ENGINE;

use crate::harness::{self, Value};

const PATTERNS: &str = "own:* *:mine exact";
const NO_KEY: &str = "NOPERM No permissions to access a key";
/// Calls the command in its arguments, and hides any error.
const PCALL: &str = "local reply = redis.pcall(unpack(ARGV)) return type(reply) == 'table' and reply.err or 'allowed'";

fn call(engine: &mut TestEngine, words: &[&str]) -> Result<Value, String> {
    engine.call(&[&["HOUSEKEEPING-PATTERNS", PATTERNS], words].concat()).map(|reply| Value::parse(&reply))
}

fn run(engine: &mut TestEngine, line: &str) -> Result<Value, String> {
    call(engine, &line.split(' ').collect::<Vec<_>>())
}

/// Returns the reply of a script that calls a command, or the error of the whole script.
fn in_script(engine: &mut TestEngine, line: &str) -> String {
    let words: Vec<&str> = ["EVAL", PCALL, "0"].into_iter().chain(line.split(' ')).collect();
    call(engine, &words).map_or_else(|error| error, |reply| String::from_utf8_lossy(reply.bytes()).into())
}

fn texts(reply: &Value) -> Vec<String> {
    reply.elements().iter().map(|key| String::from_utf8_lossy(key.bytes()).into()).collect()
}

fn filled() -> TestEngine {
    let mut engine = harness::engine();
    engine.context_mut().may_wait = false;
    for app in ["own", "other"] {
        for line in [
            "SET @:1 1",
            "RPUSH @:l 1 1 1 1 1 1",
            "SADD @:s 1",
            "GEOADD @:z 1 1 a 1 1 b",
            "XGROUP CREATE @:x g 0 MKSTREAM",
        ] {
            assert!(!engine.run(&line.replace('@', app)).starts_with("(error)"));
        }
    }
    engine
}

fn foreign_records(engine: &TestEngine) -> Vec<(u32, Vec<u8>, Vec<u8>)> {
    let records = engine.tables().records().filter(|(_, key, _)| key.starts_with(b"other:"));
    records.map(|(table, key, value)| (table, key.to_vec(), value.to_vec())).collect()
}

#[test]
fn no_command_reaches_another_key_directly_or_from_a_script() {
    for line in [
        "GET @:1",
        "MSET own:2 1 @:1 2",
        "MSETEX 2 own:2 value @:1 value EX 9",
        "MSETEX 2 own:1 value @:1 value NX",
        "SET @:1 2 IFEQ 1",
        "DELEX @:1 IFNE 2",
        "DELIFEQ @:1 1",
        "DIGEST @:1",
        "INCREX @:1",
        "RENAME own:1 @:new",
        "COPY @:1 own:2 DB 1",
        "MOVE @:1 1",
        "DUMP @:1",
        "OBJECT ENCODING @:1",
        "MEMORY USAGE @:1",
        "BITOP AND own:2 own:1 @:1",
        "BLPOP own:none @:l 0",
        "LMPOP 2 own:none @:l LEFT",
        "BLMPOP 0 1 @:l LEFT",
        "BZMPOP 0 1 @:z MIN",
        "SINTERCARD 2 own:s @:s",
        "ZUNION 2 own:z @:z",
        "ZINTERCARD 1 @:z",
        "ZDIFFSTORE own:2 1 @:z",
        "XREAD STREAMS own:x @:x 0 0",
        "XREADGROUP NOACK GROUP g count STREAMS @:x >",
        "XINFO STREAM @:x",
        "SORT own:l STORE @:l",
        "SORT own:l BY @:*",
        "SORT_RO own:l GET @:*",
        "SORT own:l GET @:*->field STORE own:2",
        "GEORADIUS own:z 1 1 5 km STORE @:z",
        "GEORADIUSBYMEMBER own:z a 5 km STOREDIST @:new",
    ] {
        let (mut engine, foreign) = (filled(), line.replace('@', "other"));
        let before = foreign_records(&engine);
        assert_eq!(run(&mut engine, &foreign), Err(NO_KEY.to_owned()), "{foreign}");
        assert!(in_script(&mut engine, &foreign).ends_with("No permissions to access a key"), "{foreign}");
        assert_eq!(foreign_records(&engine), before, "{foreign}");
        assert_eq!(in_script(&mut filled(), &line.replace('@', "own")), "allowed", "{line}");
        assert!(run(&mut engine, &line.replace('@', "own")).is_ok(), "{line}");
    }
}

#[test]
fn only_these_commands_are_refused_whatever_their_arguments() {
    let mut engine = filled();
    let mut refused = Vec::new();
    for command in ENGINE.commands {
        let mut words: Vec<&str> = command.name.split('|').collect();
        words.resize(words.len().max(command.arguments.min as usize + 1), "own:none");
        if call(&mut engine, &words).is_err_and(|error| error.starts_with("NOPERM")) {
            refused.push(command.name);
        }
    }
    let (of_node, others): (Vec<&str>, Vec<&str>) = refused.iter().partition(|name| name.starts_with("HOUSEKEEPING"));
    assert_eq!(others, ["SCRIPT|FLUSH", "SWAPDB"]);
    let is_refused = |name: &str| name.starts_with("HOUSEKEEPING") && name != "HOUSEKEEPING-CHECK";
    assert_eq!(of_node.len(), ENGINE.commands.iter().filter(|it| is_refused(it.name)).count());
    assert!(in_script(&mut engine, "SWAPDB 0 1").starts_with("ERR ACL failure in script: 'swapdb' cannot be"));
    assert!(in_script(&mut engine, "HOUSEKEEPING-PATTERNS * GET other:1").contains("not allowed from script"));
    continue_script(&mut engine, r#"GET other:1 => "1""#);
}

#[test]
fn a_script_can_catch_a_refusal_unless_something_was_written() {
    let mut engine = filled();
    for line in ["SET other:1 2", "MSETEX 2 own:2 1 other:1 1", "SORT_RO own:l GET other:*", "SORT own:l STORE other:l"]
    {
        assert_eq!(in_script(&mut engine, line), "ERR ACL failure in script: No permissions to access a key");
    }
    engine.context_mut().keeps_going = true;
    assert_eq!(in_script(&mut engine, "SORT own:l GET other:* STORE own:m"), NO_KEY);
    let checks = "local can = redis.acl_check_cmd \
        return can('get', 'exact') and can('publish', 'own:c', '') \
        and not can('get', 'exactly') and not can('publish', 'c', '')";
    assert_eq!(call(&mut engine, &["EVAL_RO", checks, "0"]), Ok(Value::parse(b":1\r\n")));
}

#[test]
fn a_script_publishes_only_on_matching_channels() {
    let mut engine = filled();
    for line in ["PUBLISH other:c x", "SPUBLISH c x", "PUBLISH __keyevent@0__:mine x", "PUBLISH \0shard\0a:mine x"] {
        assert_eq!(in_script(&mut engine, line), "ERR ACL failure in script: No permissions to access a channel");
        assert!(engine.tables().effects().messages.is_empty());
    }
    assert_eq!(in_script(&mut engine, "PUBLISH own:c x"), "allowed");
    assert_eq!(engine.tables().effects().messages.len(), 1);
}

/// Returns the keys of a whole SCAN, sorted, and its cursors.
fn scan(engine: &mut TestEngine) -> (Vec<String>, Vec<String>) {
    let (mut keys, mut cursors) = (Vec::new(), vec!["0".to_owned()]);
    while cursors.len() == 1 || cursors[cursors.len() - 1] != "0" {
        let page = call(engine, &["SCAN", &cursors[cursors.len() - 1], "COUNT", "3"]).expect("a page");
        cursors.push(String::from_utf8_lossy(page.elements()[0].bytes()).into());
        keys.extend(texts(&page.elements()[1]));
    }
    keys.sort();
    (keys, cursors)
}

#[test]
fn a_database_has_only_the_matching_keys_and_no_cursor_depends_on_other_names() {
    let mut own: Vec<String> =
        (0..20).map(|n| format!("own:{n}")).chain(["a:mine", "exact", "own:mine"].map(Into::into)).collect();
    own.sort();
    let cursors = ["other", "exact"].map(|foreign| {
        let mut engine = harness::engine();
        for database in [1, 0] {
            engine.context_mut().database = database;
            for key in own.iter().cloned().chain((0..300).map(|n| format!("{foreign}:{n}"))) {
                engine.run(&format!("SET {key} v"));
            }
        }
        let (scanned, cursors) = scan(&mut engine);
        assert_eq!(scanned, own);
        assert_eq!(texts(&run(&mut engine, "KEYS *").expect("keys")), own);
        assert_eq!(texts(&run(&mut engine, "KEYS e*").expect("keys")), ["exact"]);
        assert_eq!(run(&mut engine, "DBSIZE"), Ok(Value::parse(b":23\r\n")));
        for _ in 0..20 {
            engine.advance_ms(1);
            assert!(
                own.contains(&String::from_utf8_lossy(run(&mut engine, "RANDOMKEY").expect("a key").bytes()).into())
            );
        }
        run(&mut engine, "FLUSHDB").expect("it is allowed");
        assert!(engine.tables().effects().changed_databases.is_empty(), "the watches of others stay intact");
        assert_eq!(run(&mut engine, "RANDOMKEY"), Ok(Value::parse(b"_\r\n")));
        continue_script(&mut engine, "DBSIZE => (integer) 300 \n .select 1 \n DBSIZE => (integer) 323");
        assert_eq!(in_script(&mut engine, "FLUSHALL"), "allowed");
        continue_script(&mut engine, "DBSIZE => (integer) 300");
        cursors
    });
    assert_eq!(cursors[0], cursors[1]);
}

#[test]
fn the_expired_keys_of_others_are_swept_without_a_refusal() {
    let mut engine = run_script(&ENGINE, "SET other:1 v PX 1 => OK");
    engine.advance_ms(5);
    for _ in 0..1_000 {
        run(&mut engine, "INCR own:n").expect("it is allowed");
    }
    assert_eq!(foreign_records(&engine), []);
}
