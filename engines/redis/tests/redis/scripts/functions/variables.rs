//! The variables of a library: writes keep their changes as in Redis, and reads ask for a write.

use outboard_sdk::testing::{TestEngine, continue_script};

use crate::harness::{self, Dice, Step, Value};

/// The table with the contents of libraries, and the key of the changes of the library `lib`.
pub(super) const CONTENTS: u32 = 4 * redis_commands::DATABASES + 5;
const CHANGES: &[u8] = b"lib\0\xff\xff\xff\xff\0";

/// Makes a library so large that each of its functions gets a program of its own.
const BALLAST: &str =
    "local ballast = ('x'):rep(2^17) redis.register_function('ballast', function() return #ballast end)";

/// Loads a library with these variables, whose functions have these bodies and the flag no-writes.
pub(super) fn engine_with(variables: &str, functions: &[(&str, &str)]) -> TestEngine {
    let mut source = format!("#!lua name=lib\n{variables}\n");
    for (name, body) in functions {
        let callback = format!("function(keys, args) local x = args[1] {body} end");
        source +=
            &format!("redis.register_function{{function_name='{name}', callback={callback}, flags={{'no-writes'}}}}\n");
    }
    let mut engine = harness::engine();
    engine.call(&["FUNCTION", "LOAD", &source]).expect("it is a library");
    engine
}

pub(super) fn changes(engine: &TestEngine) -> Vec<u8> {
    let mut records = engine.tables().records();
    records.find(|(table, key, _)| (*table, *key) == (CONTENTS, CHANGES)).map_or(Vec::new(), |it| it.2.to_vec())
}

#[test]
#[ignore = "needs outside programs"]
fn outside_random_calls_change_variables_of_every_kind_as_in_redis() {
    const SOURCE: &str = include_str!("variables.lua");
    let names: Vec<&str> =
        SOURCE.lines().filter_map(|line| line.strip_prefix("register('")?.split('\'').next()).collect();
    harness::compare(10, |dice: &mut Dice| {
        let source = format!("#!lua name=lib\n{SOURCE}\n{}", dice.pick(&["", BALLAST]));
        let load = Step::line("FUNCTION LOAD REPLACE").arg(source);
        let mut steps = vec![load.clone()];
        for _ in 0..300 {
            let call = format!("FCALL {} 0 a|b|c <0..6>", dice.pick(&names));
            steps.push(if dice.one_in(100) { load.clone() } else { dice.step(&call, &[]) });
        }
        steps
    });
}

#[test]
fn a_counter_counts_until_its_library_is_replaced() {
    const LOAD: &str = r##"FUNCTION LOAD REPLACE "#!lua name=lib\nlocal n = 0
        redis.register_function('next', function(_, args) n = n + 1 if args[1] then error('no') end return n end)""##;
    let (mut engine, load) = (harness::engine(), LOAD.replace('\n', " "));
    engine.run(&load);
    continue_script(&mut engine, "FCALL next 0 => (integer) 1\nFLUSHALL => OK\nFCALL next 0 => (integer) 2");

    // A failure undoes the change, unless the client expects the behaviour of Redis.
    for (keeps_going, next) in [(false, 3), (true, 5)] {
        engine.context_mut().keeps_going = keeps_going;
        assert!(engine.run("FCALL next 0 fail").starts_with("(error)"));
        assert_eq!(engine.run("FCALL next 0"), format!("(integer) {next}"));
    }

    engine.run(&load);
    continue_script(&mut engine, "FCALL next 0 => (integer) 1\nFUNCTION DELETE lib => OK");
    assert_eq!(engine.tables().records().count(), 0);
}

#[test]
fn an_instance_that_has_run_other_calls_replies_like_a_new_one() {
    let replies = |others: usize| {
        let body =
            "t[#t + 1] = {} if x then collectgarbage() end return {tostring(t[#t]), tostring(collectgarbage('count'))}";
        for _ in 0..others {
            engine_with("local t = {}", &[("f", body)]).run("FCALL f 0 collect");
        }
        let mut engine = engine_with("local t = {}", &[("f", body)]);
        [engine.run("FCALL f 0"), engine.run("FCALL f 0")]
    };
    // Each thread has a cache of its own, like an instance.
    assert_eq!(std::thread::spawn(move || replies(0)).join().unwrap(), replies(2));
}

/// Calls FCALL_RO as a node does. Returns the reply, and whether the call has needed a write.
fn read(engine: &mut TestEngine, function: &str, arguments: &[&str]) -> (Vec<u8>, bool) {
    let mut call = |name| engine.call(&[&[name, function, "0"], arguments].concat());
    match call("FCALL_RO") {
        Ok(reply) => (reply, false),
        Err(error) => {
            assert!(error.starts_with("NOTSTORED ") && error.ends_with("call it with FCALL"), "{error}");
            (call("FCALL").expect("the write succeeds"), true)
        }
    }
}

/// Variables, and the body of a function that returns its argument and a `!`.
const CACHES: &[(&str, &str)] = &[
    ("local t = {}", "if not t[x] then t[x] = x .. '!' end return t[x]"),
    ("local t = {}", "t[x] = t[x] or x .. '!' return t[x]"),
    ("local t, n = {}, 0", "if t[x] == nil then t[x], n = {x .. '!'}, n + 1 end return t[x][1]"),
    (
        "local t",
        "t = t or setmetatable({}, {__index = function(t, k) rawset(t, k, k .. '!') return t[k] end}) return t[x]",
    ),
    ("local t = {}", "t[x] = t[x] or loadstring('return \"' .. x .. '!\"') return t[x]()"),
    (
        "local t, call, unused = {}",
        "call, unused = redis.call, cjson t[x] = t[x] or x .. '!' return call('ECHO', t[x])",
    ),
    ("local last, result", "if last ~= x then last, result = x, x .. '!' end return result"),
    ("local json", "json = json or cjson.new() return json.decode('\"' .. x .. '!\"')"),
    ("local KEYS, ARGV", "KEYS, ARGV = keys, args return table.remove(ARGV) .. '!'"),
    ("local t = {}", "local y = t[x] or x .. '!' t[x] = y return y"),
    ("local t, order = {}, {}", "if not t[x] then t[x] = x .. '!' table.insert(order, x) end return t[x]"),
    ("local t = {} local function get(k) return t[k] or k .. '!' end", "t[x] = get(x) return t[x]"),
];

#[test]
fn a_read_that_finds_its_argument_in_a_cache_needs_no_write() {
    for (variables, body) in CACHES {
        let mut engine = engine_with(variables, &[("f", body)]);
        for number in 0..120 {
            let argument = format!("{number:01000}");
            let (reply, _) = read(&mut engine, "f", &[&argument]);
            assert_eq!(Value::parse(&reply).bytes(), format!("{argument}!").as_bytes(), "{body}");
            assert_eq!(read(&mut engine, "f", &[&argument]), (reply, false), "{body}");
        }
    }
}

/// Variables, the body of a function that notes its argument, and that of one that returns 1 if it
/// was noted.
const STATES: &[(&str, &str, &str)] = &[
    ("local t = {}", "t[x] = 1", "return t[x]"),
    ("local t = {}", "local new = not t[x] t[x] = 1 return new", "return t[x]"),
    ("local t = {}", "if t[x] then return 0 end t[x] = 1 return 1", "return t[x]"),
    ("local t = {}", "t[x] = (t[x] or 0) + 1", "return t[x]"),
    ("local t = {}", "table.insert(t, x)", "for _, it in ipairs(t) do if it == x then return 1 end end"),
    ("local t = {inner = {}}", "t.inner[x] = {n = 1} return 'OK'", "return t.inner[x] and t.inner[x].n"),
    ("local t = {}", "t[x] = 1 return t[x]", "return t[x]"),
    ("local t, n = {}, 0", "if not t[x] then n = n + 1 end t[x] = 1 return n", "return t[x]"),
    ("local last", "last = x return last", "return last == x"),
    ("local t = {}", "t[x] = t[x] or #x / 1001", "return t[x]"),
    ("local t = {}", "if not t[x] then t[x] = true end", "return t[x]"),
    ("local all = ''", "all = all .. x", "return all:find(x, 1, true) and 1"),
];

#[test]
fn what_a_read_leaves_for_others_needs_a_write_which_stores_it_at_any_size() {
    for (variables, note, check) in STATES {
        let mut engine = engine_with(variables, &[("note", note), ("check", check)]);
        for number in 0..100 {
            let argument = format!("{number:>1000}.");
            assert!(read(&mut engine, "note", &[&argument]).1, "{note}");
            assert_eq!(read(&mut engine, "check", &[&argument]), (b":1\r\n".to_vec(), false), "{note}");
        }
    }
}

#[test]
fn a_read_that_fails_needs_a_write_only_for_a_client_that_keeps_going() {
    let mut engine = engine_with("local n = 0", &[("f", "n = n + 1 error('no')")]);
    for keeps_going in [false, true] {
        engine.context_mut().keeps_going = keeps_going;
        assert_eq!(engine.run("FCALL_RO f 0").contains("NOTSTORED"), keeps_going);
    }
}

#[test]
fn settings_of_cjson_last_like_the_variable_that_remembers_them() {
    let body = "if not is_ready then cjson.encode_number_precision(2) is_ready = true end return cjson.encode(1 / 3)";
    let mut engine = engine_with("local is_ready", &[("f", body)]);
    for command in ["FCALL", "FCALL", "FCALL_RO"] {
        assert_eq!(engine.run(&format!("{command} f 0")), "\"0.33\"");
    }
}

#[test]
fn variables_can_fill_several_records_up_to_a_limit() {
    let mut engine = engine_with("local text = ''", &[("f", "local old = #text text = ('x'):rep(x) return old")]);
    continue_script(&mut engine, "FCALL f 0 3000000 => (integer) 0");
    assert!(engine.run("FCALL f 0 17000000").ends_with("keep the data in keys"));
    continue_script(&mut engine, "FCALL f 0 0 => (integer) 3000000\nFCALL f 0 0 => (integer) 0");
    assert!(engine.tables().records().map(|(_, _, value)| value.len()).sum::<usize>() < 1000);
}

#[test]
fn calls_that_leave_the_variables_as_they_were_store_nothing() {
    let body = "KEYS, ARGV, depth = keys, args, depth + 1 local copy = {names[1]} depth = depth - 1 return copy";
    let mut engine =
        engine_with(&format!("local KEYS, ARGV local names, depth = {{'a'}}, 0 {BALLAST}"), &[("f", body)]);
    let records = |engine: &TestEngine| Vec::from_iter(engine.tables().records().map(|it| (it.1.to_vec(), it.2.len())));
    let before = records(&engine);
    assert_eq!(engine.run("FCALL f 1 key value"), "1) \"a\"");
    assert_eq!(records(&engine), before);
}

#[test]
fn changes_have_a_fixed_format() {
    let body = "t = setmetatable({x, redis.call, _G, string, (pairs(t))}, t) t.f = loadstring('return')
        t.c = coroutine.wrap(function() coroutine.yield(x) end) t.c() cjson.encode_max_depth(5)";
    let mut engine = engine_with("local t = {}", &[("f", body)]);
    engine.run("FCALL f 0 text");
    let hex: String = changes(&engine).iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(hex, include_str!("changes.hex").replace('\n', ""));
}
