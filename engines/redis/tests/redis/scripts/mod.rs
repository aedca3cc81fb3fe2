//! Scripts: their commands, what they call, and what they keep.

mod allowed;
mod functions;
mod generated;
mod language;
mod libraries;
mod loaded;
mod machine;
mod newer;
mod refusals;
mod time;

use outboard_sdk::testing::{TestEngine, continue_script};

use crate::harness::{self, Dice, Step, Value};

fn eval(source: &str) -> Step {
    Step::new(["EVAL", source, "0"])
}

/// Ends a sequence, of which the harness expects nothing to be left.
fn flushed(steps: impl IntoIterator<Item = Step>) -> Vec<Step> {
    steps.into_iter().chain([Step::line("SCRIPT FLUSH")]).collect()
}

/// The lines of a file that are neither empty nor comments.
fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with("--"))
}

fn load(engine: &mut TestEngine, source: &str) -> String {
    let reply = engine.call(&["SCRIPT", "LOAD", source]).expect("the script compiles");
    String::from_utf8_lossy(Value::parse(&reply).bytes()).into_owned()
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_commands_of_scripts_are_answered_as_by_redis() {
    let commands = r##"
        EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0
        EVAL "return 1" 0
        EVALSHA E0E1F9FABFC9D4800C877A703B823AC0578FF8DB 0
        EVALSHA_RO e0e1f9fabfc9d4800c877a703b823ac0578ff8db 1 k
        EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 1
        EVALSHA short x
        EVALSHA ffffffffffffffffffffffffffffffffffffffff x
        EVAL "return 1" -1
        EVAL "return 1"
        EVAL "return {KEYS, ARGV}" 2 a b c ""
        SCRIPT LOAD "return 1"
        SCRIPT LOAD "return +"
        SCRIPT EXISTS e0e1f9fabfc9d4800c877a703b823ac0578ff8db x E0E1F9FABFC9D4800C877A703B823AC0578FF8DB
        SCRIPT EXISTS
        SCRIPT FLUSH NOW
        SCRIPT FLUSH async
        SCRIPT EXISTS e0e1f9fabfc9d4800c877a703b823ac0578ff8db
        SCRIPT KILL
        SCRIPT NOTHING
        SCRIPT
        EVAL_RO "return redis.call('set', 'k', 1)" 0
        EVAL_RO "return redis.call('publish', 'c', 1)" 0
        EVAL_RO "return redis.call('get', 'k')" 0
        EVAL "#!lua\n\nerror('in line 3')" 0
        EVAL "#!lua flags=no-writes,allow-oom\nreturn redis.call('set', 'k', 1)" 0
        EVAL "#!lua flags=\nreturn redis.call('set', 'k', 1)" 0
        EVAL_RO "#!lua\nreturn 1" 0
        EVAL_RO "#!lua flags=no-writes\nreturn 1" 0
        EVAL "#!lua" 0
        EVAL "#!js\nreturn 1" 0
        EVAL "#!lua name=x\nreturn 1" 0
        EVAL "#!lua flags=no-writes,fast\nreturn 1" 0
        EVAL "# no comment\nreturn 1" 0
        EVAL "local function f(x)\n  return #x\nend\nlocal y = f(1)" 0
        EVAL "local a = 1\n\nredis.call('nothing')" 0
    "##;
    harness::compare_steps(&flushed(lines(commands).map(Step::line)));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_commands_and_replies_are_converted_as_by_redis() {
    harness::compare_steps(&flushed(lines(include_str!("calls.lua")).map(eval)));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_random_commands_in_scripts_are_answered_as_by_redis() {
    const COMMANDS: &str = "SET,<key>,<n>|GET,<key>|RPUSH,<key>,<n>,<n>|LPOP,<key>|LPOP,<key>,2|LRANGE,<key>,0,-1\
        |BLPOP,<key>,0|HSET,<key>,f,<n>|HGETALL,<key>|HMGET,<key>,f,g|SADD,<key>,1|SMEMBERS,<key>\
        |ZADD,<key>,<n>,m<1..3>|ZSCORE,<key>,m1|ZRANGE,<key>,0,-1,WITHSCORES|ZPOPMIN,<key>|PUBLISH,channel,<n>";
    let names = [("key", "k<1..6>"), ("n", "<-3..3>|1.5|x")];
    let step = |dice: &mut Dice| {
        let (protocol, call) = (dice.pick(&[2, 3]), dice.pick(&["call", "pcall"]));
        let run = format!("redis.setresp({protocol}) local reply = redis.{call}(unpack(ARGV))");
        // The harness subscribes to Redis, and the engine has no subscribers here.
        let result = dice.pick(&["reply", "{type(reply), reply}", "cjson.encode({reply})"]);
        let source = format!("{run} if ARGV[1] ~= 'PUBLISH' then return {result} end");
        eval(&source).args(dice.step(COMMANDS, &names).words)
    };
    harness::compare(20, |dice| flushed((0..60).map(|_| step(dice))));
}

#[test]
fn a_failed_script_keeps_its_writes_only_if_the_client_expects_that() {
    let mut engine = harness::engine();
    let fails = ["EVAL", "redis.call('set', 'k', 1) redis.call('publish', 'c', 'm') error('no')", "0"];
    assert!(engine.call(&fails).unwrap_err().starts_with("ERR user_script:1: no script: "));
    assert_eq!(engine.run("GET k"), "(nil)");
    engine.context_mut().keeps_going = true;
    assert!(engine.call(&fails).unwrap().starts_with(b"-ERR user_script:1: no script: "));
    assert_eq!(engine.run("GET k"), r#""1""#);
}

#[test]
fn a_script_that_returns_an_error_keeps_its_writes() {
    let story = r#"
        EVAL "redis.call('set', 'k', 1) return redis.error_reply('NO way')" 0 => (error) NO way
        GET k => "1"
    "#;
    continue_script(&mut harness::engine(), story);
}

#[test]
fn a_script_that_fails_before_it_writes_is_stored() {
    let mut engine = harness::engine();
    let sha = load(&mut harness::engine(), "error('no')");
    assert!(engine.run(r#"EVAL "error('no')" 0"#).starts_with("(error) ERR user_script:1: no"));
    assert_eq!(engine.run(&format!("SCRIPT EXISTS {sha}")), "1) (integer) 1");
}

#[test]
#[ignore = "slow"]
fn eval_replaces_its_oldest_script_but_none_that_was_loaded() {
    let mut engine = harness::engine();
    let source = |number: usize| format!("return {number}");
    let shas = [0, 1, 2].map(|number| load(&mut harness::engine(), &source(number))).join(" ");
    for number in 0..10_002 {
        engine.call(&["EVAL", &source(number), "0"]).unwrap();
        if number == 1 {
            load(&mut engine, &source(1));
        }
    }
    assert_eq!(engine.run(&format!("SCRIPT EXISTS {shas}")), "1) (integer) 0\n2) (integer) 1\n3) (integer) 1");
    // A program, its bytecode and a source for each script, and the ring with its position.
    assert_eq!(engine.tables().records().count(), 3 * 10_001 + 10_001);
}

#[test]
fn a_script_whose_bytecode_exceeds_a_record_is_compiled_for_each_call() {
    let mut engine = harness::engine();
    let length = (1 << 20) - 10;
    let sha = load(&mut engine, &format!("return #'{}'", "x".repeat(length)));
    for command in ["EVALSHA", "EVALSHA_RO"] {
        assert_eq!(engine.run(&format!("{command} {sha} 0")), format!("(integer) {length}"));
    }
}

#[test]
fn a_source_that_exceeds_a_record_is_refused() {
    let (mut engine, source) = (harness::engine(), format!("return 1{}", " ".repeat((1 << 20) - 7)));
    for command in [["SCRIPT", "LOAD", &source], ["EVAL", &source, "0"], ["EVAL_RO", &source, "0"]] {
        let error = engine.call(&command).unwrap_err();
        assert_eq!(error, "ERR the script has 1048577 bytes, and the limit is 1048576; pass its data in ARGV");
    }
    assert_eq!(engine.tables().records().count(), 0);
    assert_eq!(engine.call(&["EVAL", &source[..1 << 20], "0"]).unwrap(), b":1\r\n");
}

#[test]
fn time_and_random_numbers_come_from_the_log() {
    let draws = || {
        let mut engine = harness::engine();
        engine.advance_ms(1_234);
        assert_eq!(engine.run(r#"EVAL "return redis.call('time')[2] / 1000" 0"#), "(integer) 234");
        [0, 1].map(|_| engine.run(r#"EVAL "return math.random(1e9) .. tostring({})" 0"#))
    };
    let [first, second] = draws();
    assert_ne!(first, second);
    assert_eq!(draws(), [first, second]);
}

#[test]
fn each_command_of_a_script_has_its_own_random_numbers() {
    let source = "for i = 1, 100 do redis.call('sadd', 's', i) end
        local first = redis.call('srandmember', 's')
        for i = 1, 20 do if redis.call('srandmember', 's') ~= first then return 1 end end";
    assert_eq!(harness::engine().call(&["EVAL", source, "0"]).unwrap(), b":1\r\n");
}

#[test]
fn nesting_and_sizes_beyond_the_limits_are_errors() {
    let parentheses = format!("return {}1{}", "(".repeat(10_000), ")".repeat(10_000));
    let cases = [
        (parentheses.as_str(), "too many syntax levels"),
        ("local function f() return 1 + f() end f()", "stack overflow"),
        ("local function f() coroutine.wrap(f)() end f()", "stack overflow"),
        ("local function f() string.gsub('a', 'a', f) end f()", "stack overflow"),
        ("cjson.decode_max_depth(1e9) cjson.decode(('['):rep(1e5))", "too many nested"),
        ("cjson.encode_max_depth(1e9) local t = {} t[1] = t cjson.encode(t)", "excessive nesting"),
        ("cmsgpack.unpack(('\\145'):rep(1e5))", "stack overflow"),
        ("string.find(('a'):rep(1e4), ('a?'):rep(1e4))", "pattern too complex"),
        ("string.rep('ab', 2^32)", "not enough memory"),
        ("error(('x\\n'):rep(1e5))", "on @user_script:1."),
        ("error({})", "ERR unknown error"),
        ("local t = {} t[1] = t return t", "*1\r\n-ERR reached lua stack limit"),
        ("redis.call('housekeeping')", "not allowed from script"),
    ];
    // Frames without optimization are much larger than those in the sandbox.
    let thread = std::thread::Builder::new().stack_size(64 << 20);
    let check = || {
        for (source, expected) in cases {
            let reply = harness::engine().call(&["EVAL", source, "0"]);
            let reply = reply.unwrap_or_else(|error| format!("-{error}\r\n").into_bytes());
            let shown = String::from_utf8_lossy(&reply);
            assert!(shown.contains(expected) && reply.len() <= 4096 + 3, "{expected}: {shown}");
            assert!(outboard_resp::is_one_value(&[b"*1\r\n", &reply[..]].concat()), "{shown}");
        }
    };
    std::thread::scope(|scope| thread.spawn_scoped(scope, check).unwrap().join().unwrap());
}

#[test]
fn the_collector_frees_garbage_and_keeps_everything_else() {
    let source = "local kept, most, large = {}, 0, ('x'):rep(4000)
        for i = 1, 10000 do
            local garbage = {large .. i, 'name' .. i % 700}
            kept[i % 500] = {'name' .. i % 700, i}
            most = math.max(most, collectgarbage('count'))
        end
        for _, pair in pairs(kept) do assert(pair[1] == 'name' .. pair[2] % 700) end
        return most < 4096 and redis.call('ping')";
    assert_eq!(harness::engine().call(&["EVAL", source, "0"]).unwrap(), b"+PONG\r\n");
}

#[test]
fn the_debugger_can_only_be_turned_off() {
    let story = "
        SCRIPT DEBUG no    => OK
        SCRIPT DEBUG yes   => (error) ERR Outboard has no debugger for scripts; use redis.log
        SCRIPT DEBUG maybe => (error) ERR Use SCRIPT DEBUG YES/SYNC/NO
    ";
    continue_script(&mut harness::engine(), story);
}
