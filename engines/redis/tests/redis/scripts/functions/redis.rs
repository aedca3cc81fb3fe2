//! Functions against those of Redis.

use outboard_test_support::RedisServer;

use super::{library, listed_names};
use crate::harness::{self, Compare, Dice, Step, Value};
use crate::scripts::lines;

/// Redis lists libraries and functions in the order of its hash tables.
fn list(options: &[impl AsRef<[u8]>]) -> Step {
    fn sorted(reply: &Value) -> Value {
        let Value::Many(sign, elements) = reply else { return reply.clone() };
        let inner = Value::Many(*sign, elements.iter().map(sorted).collect());
        if matches!(elements[..], [Value::Many(..), ..]) { inner.sorted(1) } else { inner }
    }
    Step::line("FUNCTION LIST").args(options).compare(Compare::Custom(|ours, theirs| sorted(ours) == sorted(theirs)))
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_commands_of_functions_are_answered_as_by_redis() {
    let commands = r##"
        FUNCTION STATS
        FUNCTION DUMP
        FUNCTION LOAD "#!LUA NAME=\"one\"  \r\n\nredis.register_function('f', function() error('in line 3') end)"
        FUNCTION LOAD "#!lua name=one\n+"
        FUNCTION LOAD replace REPLACE "#!lua name=one\n+"
        FUNCTION LOAD "#!lua name=One\nredis.register_function('F', function() end)"
        FUNCTION LOAD NOW "#!lua name=two\n"
        FUNCTION LOAD REPLACE
        FUNCTION LOAD
        FUNCTION LOAD "return 1"
        FUNCTION LOAD "#!lua name=two"
        FUNCTION LOAD "#!lua\n"
        FUNCTION LOAD "#! name=two\n"
        FUNCTION LOAD "#!js name=two\n"
        FUNCTION LOAD "#!js name=t-o\n"
        FUNCTION LOAD "#!lua name=\n"
        FUNCTION LOAD "#!lua name='two\n"
        FUNCTION LOAD "#!lua name='t'o\n"
        FUNCTION LOAD "#!lua name=two name=two\n"
        FUNCTION LOAD "#!lua name=two flags=no-writes\n"
        FCALL f 0
        FCALL F 1
        FCALL f -1
        FCALL f x
        FCALL g x
        FCALL f
        FCALL_RO f 0
        FCALL_RO f 1
        FUNCTION LIST WITHCODE LIBRARYNAME O*
        FUNCTION LIST LIBRARYNAME two
        FUNCTION LIST LIBRARYNAME
        FUNCTION LIST WITHCODE WITHCODE
        FUNCTION LIST LIBRARYNAME a LIBRARYNAME b
        FUNCTION RESTORE damaged
        FUNCTION RESTORE damaged NOW
        FUNCTION restore damaged FLUSH NOW
        FUNCTION RESTORE
        FUNCTION FLUSH NOW
        FUNCTION flush SYNC NOW
        FLUSHALL
        SCRIPT FLUSH
        FUNCTION STATS
        FUNCTION KILL
        FUNCTION DELETE ONE
        FUNCTION DELETE one
        FUNCTION DELETE one
        FCALL f 0
        FUNCTION NOTHING
        FUNCTION
    "##;
    harness::compare_lines(commands);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_libraries_are_loaded_and_their_functions_run_as_in_redis() {
    let steps = lines(include_str!("libraries.lua")).flat_map(|code| {
        let load = Step::line("FUNCTION LOAD").arg(format!("#!lua name=lib\n{code}"));
        [load, list(&["WITHCODE"]), Step::line("FCALL f 1 key a b"), Step::line("FUNCTION FLUSH ASYNC")]
    });
    harness::compare_steps(&steps.collect::<Vec<_>>());
}

/// A library with up to three functions, whose names may be those of another library's.
fn random_library(dice: &mut Dice) -> String {
    let mut code = format!("#!lua name={}\nlocal version = {}\n", dice.pick(&["a", "b", "B", "c"]), dice.below(100));
    // Redis names any one of several functions that collide, so only the first can.
    let own = code[11..12].bytes().map(|letter| format!("own{letter}_")).collect::<String>();
    for name in
        [format!("f{}", dice.below(5)), format!("{own}1"), format!("{own}2")].iter().take(dice.below(4) as usize)
    {
        let flags = dice.pick(&["", "'no-writes'", "'allow-oom', 'no-writes'", "'allow-stale'"]);
        let callback = format!(
            "function(keys, args) return {{version, keys, redis.{}(unpack(args))}} end",
            dice.pick(&["call", "pcall"])
        );
        code += &format!(
            "redis.register_function{{function_name = '{name}', callback = {callback}, flags = {{{flags}}}}}\n"
        );
    }
    code
}

fn dump_of(source: &str) -> Vec<u8> {
    let mut engine = harness::engine();
    _ = engine.call(&["FUNCTION", "LOAD", source]);
    Value::parse(&engine.call(&["FUNCTION", "DUMP"]).expect("a dump")).bytes().to_vec()
}

#[test]
#[ignore = "needs outside programs"]
fn outside_random_commands_on_functions_are_answered_as_by_redis() {
    let names = [
        ("command", "SET,<key>,<1..3>|GET,<key>|INCR,<key>|RPUSH,<key>,a|LRANGE,<key>,0,-1|HGETALL,<key>|NOTHING"),
        ("key", "k<1..3>"),
        ("function", "f<0..4>|F<0..4>|own97_<1..2>|own98_1"),
    ];
    let step = |dice: &mut Dice| match dice.below(20) {
        0..5 => dice.step("FUNCTION LOAD [REPLACE]", &[]).arg(random_library(dice)),
        5..7 => {
            let dump = dump_of(&random_library(dice));
            Step::line("FUNCTION RESTORE").arg(dump).args(dice.step("[APPEND|REPLACE|REPLACE|FLUSH]", &[]).words)
        }
        7..9 => list(&dice.step("[LIBRARYNAME,b|LIBRARYNAME,*] [WITHCODE]", &[]).words),
        9..11 => {
            dice.step("FUNCTION,DELETE,a|FUNCTION,DELETE,b|FUNCTION,STATS|FLUSHALL|SCRIPT,FLUSH|SELECT,<0..1>", &[])
        }
        11 if dice.one_in(4) => Step::line("FUNCTION FLUSH"),
        _ => {
            let step = dice.step("FCALL|FCALL|FCALL_RO <function> 0|1,<key> <command>", &names);
            dice.spoil(step, 15)
        }
    };
    harness::compare(20, |dice| (0..120).map(|_| step(dice)).collect());
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_dump_goes_from_redis_to_the_engine_and_back() {
    let server = RedisServer::of_version("7.2", &[]);
    let (mut redis, mut engine) = (server.connect(), harness::engine());
    // Redis compresses the long one.
    for (name, result) in [("short", "1".to_owned()), ("long", format!("#'{}'", "ab".repeat(50_000)))] {
        assert!(!redis.ask(&["FUNCTION", "LOAD", &library(name, &format!("return {result}"))]).is_error());
    }
    let theirs = redis.ask(&["FUNCTION", "DUMP"]);
    engine.call(&[b"FUNCTION", &b"RESTORE"[..], theirs.bytes()]).unwrap();
    assert_eq!(listed_names(&engine.call(&["FUNCTION", "LIST"]).unwrap()), ["long", "short"]);
    let ours = Value::parse(&engine.call(&["FUNCTION", "DUMP"]).unwrap());
    redis.ask(&["FUNCTION", "FLUSH"]);
    assert!(!redis.ask(&[b"FUNCTION", &b"RESTORE"[..], ours.bytes()]).is_error());
    assert_eq!(redis.ask(&["FCALL", "long", "0"]).number(), Some(100_000.0));
}
