//! Scripts that stay loaded between calls. Each thread has a cache of its own, like an instance.

use outboard_sdk::testing::TestEngine;
use outboard_sdk::{Result, Store, Value, command};

use super::load;
use crate::harness;

/// Creates `ARGV[1]` strings and tables, and returns all that could depend on earlier calls.
const PROBE: &str = "
    local seen, by_address = {collectgarbage('count'), cjson.encode({1 / 3})}, {}
    cjson.encode_number_precision(3)
    for i = 1, ARGV[1] do by_address[{}] = 'string ' .. i end
    if ARGV[2] == 'collect' then collectgarbage() end
    if ARGV[2] == 'list' then for name in pairs(_G) do seen[#seen + 1] = name end end
    if ARGV[2] == 'load' then loadstring('return \"loaded\"')() end
    if ARGV[2] == 'fail' then error({}) end
    for key, value in pairs(by_address) do seen[#seen + 1] = tostring(key) .. value end
    return {seen, tostring({}), tostring(type), tostring(collectgarbage('count')), KEYS, ARGV}";

fn probe(engine: &mut TestEngine, arguments: [&str; 2]) -> std::result::Result<Vec<u8>, String> {
    let sha = load(engine, PROBE);
    engine.call(&["EVALSHA", &sha, "0", arguments[0], arguments[1]])
}

#[test]
#[ignore = "slow"]
fn a_script_sees_nothing_of_its_earlier_calls() {
    let actions = ["", "collect", "list", "load", "fail"];
    let calls: Vec<[&str; 2]> =
        ["0", "300", "5", "20000"].iter().flat_map(|count| actions.map(|action| [*count, action])).collect();
    let mut used = harness::engine();
    for arguments in calls {
        let fresh = std::thread::spawn(move || probe(&mut harness::engine(), arguments)).join().unwrap();
        assert_eq!(fresh.is_err(), arguments[1] == "fail", "{fresh:?}");
        for earlier in [["40", ""], ["40", "collect"], ["900", "list"], ["7", "load"], ["7", "fail"]] {
            for _ in 0..2 {
                assert_eq!(probe(&mut used, earlier).is_err(), earlier[1] == "fail");
            }
            assert!(probe(&mut used, arguments) == fresh, "{arguments:?} after {earlier:?}");
        }
    }
}

#[test]
fn more_and_larger_scripts_than_stay_loaded_keep_their_results() {
    let mut engine = harness::engine();
    let lengths = (0..200).chain([100_000, 100_001, 100_002, 500_000]);
    let scripts: Vec<(usize, String)> =
        lengths.map(|length| (length, load(&mut engine, &format!("return #'{}'", "x".repeat(length))))).collect();
    for (length, sha) in scripts.iter().chain(scripts.iter().rev()) {
        assert_eq!(engine.run(&format!("EVALSHA {sha} 0")), format!("(integer) {length}"));
    }
    engine.run("SCRIPT FLUSH");
    assert!(engine.run(&format!("EVALSHA {} 0", scripts[0].1)).contains("NOSCRIPT"));
}

/// All engines with this version of the bytecode can run these records, whose digests cover the
/// bytecode and the image. If the compiler corrects a fault, its mark must change too.
#[test]
fn the_records_of_version_3_never_change() {
    const PROGRAM: &[u8] = b"\x01\x00\x03oblua\x00\x00\x01\x52\xf9\x86\x35\xf3\x5e\x6a\xd4\
        \x21\x0c\x62\xaf\x18\x9a\xca\x1a\x35\x53\x83\x21\xe8\x16\x51\x4a";
    const FUNCTION: &[u8] = b"\x03\x00\x00\x00\x20oblua\x00\x00\x01\x18\x59\x5d\xa9\x86\x90\x3e\xf9\
        \x3a\x38\x10\xa4\x10\x55\x59\x57\x50\xd7\x09\x48\xed\xa7\x0c\xc9\x01\x66\x01\x6c";
    let source =
        "local a = {1.5, true, nil} local function f(...) return a, 'x' .. 0x10, ... end return select(2, f())";
    let mut engine = harness::engine();
    let sha = load(&mut engine, source);
    assert!(engine.tables().records().any(|(_, key, value)| key == sha.as_bytes() && value == PROGRAM));
    assert_eq!(engine.run(&format!("EVALSHA {sha} 0")), r#""x16""#);
    let library = "#!lua name=l\nlocal t = {1, a = 'b'} redis.register_function('f', function() return t end)";
    engine.call(&["FUNCTION", "LOAD", library]).unwrap();
    assert!(engine.tables().records().any(|(_, key, value)| key == b"f" && value == FUNCTION));
}

outboard_sdk::engine! { name: "older", version: "0.1.0", layout: "redis/1", commands: [plant], library: true }

/// PLANT sha source -- stores a script with bytecode of version 2, under any name.
#[command(write)]
fn plant(store: &mut Store, sha: Value, source: Value) -> Result<()> {
    let programs = 4 * redis_commands::DATABASES;
    store.put(programs, &sha, b"\x01\x00\x02bytecode");
    store.put(programs + 1, &sha, &source);
    Ok(())
}

#[test]
fn older_bytecode_is_replaced_and_a_loaded_script_with_the_same_sha_1_is_not_used() {
    let mut engine = harness::engine();
    let sha = load(&mut engine, "return 1");
    assert_eq!(engine.run(&format!("EVALSHA {sha} 0")), "(integer) 1");

    let mut other = TestEngine::new(&ENGINE);
    other.call(&["PLANT", &sha, "return 2"]).unwrap();
    other.upgrade(&redis_engine::ENGINE);
    for command in ["EVALSHA_RO", "EVALSHA", "EVALSHA", "EVALSHA_RO"] {
        assert_eq!(other.run(&format!("{command} {sha} 0")), "(integer) 2");
    }
    assert_eq!(other.tables().records().count(), 3, "the program, its new bytecode and the source");
}
