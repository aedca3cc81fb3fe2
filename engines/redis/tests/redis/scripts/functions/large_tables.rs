//! The large tables of a library, whose fields are stored one by one.

use std::collections::BTreeMap;

use outboard_sdk::testing::{TestEngine, continue_script};

use super::variables::{CONTENTS, changes, engine_with};
use crate::harness::{self, Dice, Step, Value};

/// The keys of the fields of the library `lib` begin with this.
const FIELDS: &[u8] = b"lib\0\xff\xff\xff\xfe";

fn fields(engine: &TestEngine) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let records = engine.tables().records().filter(|(table, key, _)| *table == CONTENTS && key.starts_with(FIELDS));
    records.map(|(_, key, value)| (key[FIELDS.len()..].to_vec(), value.to_vec())).collect()
}

#[test]
#[ignore = "needs outside programs"]
fn outside_random_calls_use_large_tables_as_in_redis() {
    const SOURCE: &str = include_str!("large_tables.lua");
    let names: Vec<&str> =
        SOURCE.lines().filter_map(|line| line.strip_prefix("register('")?.split('\'').next()).collect();
    harness::compare(3, |dice: &mut Dice| {
        let mut steps = vec![Step::line("FUNCTION LOAD REPLACE").arg(format!("#!lua name=lib\n{SOURCE}"))];
        for _ in 0..400 {
            let call = format!("FCALL {} 0 <1..150> <1..150>", dice.pick(&names));
            steps.push(dice.step(&call, &[]));
        }
        steps
    });
}

#[test]
fn a_value_that_is_set_only_if_it_is_missing_is_never_lost() {
    let functions = [
        ("claim", "t[x] = t[x] or args[2] return t[x]"),
        ("release", "t[x] = nil"),
        ("owner", "return t[x]"),
        ("count", "local n = 0 for _ in pairs(t) do n = n + 1 end return n"),
    ];
    let (mut engine, mut model) = (engine_with("local t = {}", &functions), BTreeMap::new());
    let mut dice = Dice::new(1);
    for step in 0..1500 {
        let (name, owner) = (format!("{:01000}", dice.below(300)), step.to_string());
        if dice.one_in(5) {
            engine.call(&["FCALL", "release", "0", &name]).unwrap();
            model.remove(&name);
        } else {
            let reply = engine.call(&["FCALL", "claim", "0", &name, &owner]).unwrap();
            assert_eq!(Value::parse(&reply).bytes(), model.entry(name.clone()).or_insert(owner).as_bytes());
        }

        let expected = model.get(&name).map_or("(nil)".to_owned(), |owner| format!("\"{owner}\""));
        assert_eq!(engine.run(&format!("FCALL_RO owner 0 {name}")), expected, "step {step}");
    }
    assert_eq!(engine.run("FCALL_RO count 0"), format!("(integer) {}", model.len()));
    assert_eq!(fields(&engine).len(), model.len());
}

#[test]
fn a_call_rewrites_only_the_fields_that_it_changes_and_leaves_none_of_a_table_that_is_gone() {
    for value in ["n", "'v' .. n", "{n, {name = n}}", "setmetatable({n}, Class)"] {
        let fill = format!("for n = x, args[2] do t['k' .. n] = {value} end");
        let functions = [("fill", &fill[..]), ("get", "return t[x]"), ("empty", "t = {}")];
        let mut engine = engine_with("local t, Class = {}, {}", &functions);
        engine.run("FCALL fill 0 1 2000");
        let before = fields(&engine);
        assert_eq!(before.len(), 2000, "{value}");

        continue_script(&mut engine, "FCALL fill 0 2001 2001 => (nil)\nFCALL get 0 missing => (nil)");
        assert_eq!(engine.run("FCALL get 0 k7"), engine.run("FCALL_RO get 0 k7"));
        let mut after = fields(&engine);
        after.retain(|key, record| before.get(key) != Some(record));
        assert_eq!(after.len(), 1, "{value}");
        assert!(changes(&engine).len() < 100, "{value}");

        engine.run("FCALL empty 0");
        assert_eq!(fields(&engine).len(), 0);
        engine.run("FCALL fill 0 1 2000");
        engine.run("FUNCTION DELETE lib");
        assert_eq!(engine.tables().records().count(), 0);
    }
}

#[test]
fn a_queue_keeps_its_length_when_its_head_is_cleared() {
    let functions = [("push", "for _ = 1, x do t[#t + 1] = 'job' end return #t"), ("pop", "t[x + 0] = nil")];
    let mut engine = engine_with("local t = {}", &functions);
    continue_script(&mut engine, "FCALL push 0 3000 => (integer) 3000");
    assert!(!fields(&engine).is_empty());
    for head in 1..=20 {
        engine.run(&format!("FCALL pop 0 {head}"));
        assert_eq!(engine.run("FCALL push 0 1"), format!("(integer) {}", 3000 + head));
    }
}

#[test]
fn a_traversal_over_several_calls_visits_each_field_once_while_it_clears_some() {
    let sweep = "for _ = 1, 100 do
            local key = next(t, last)
            if last and t[last] % 4 > 0 then t[last] = nil end
            last = key
            if not key then return sum end
            sum = sum + t[key]
        end";
    for key in ["'k' .. n", "n", "n * 7.5", "n % 2 == 0 and n / 2 or 'k' .. n"] {
        let fill = format!("for n = 1, 2000 do t[{key}] = n end");
        let mut engine = engine_with("local t, sum, last = {}, 0", &[("fill", &fill), ("sweep", sweep)]);
        engine.run("FCALL fill 0");
        (0..20).for_each(|_| assert_eq!(engine.run("FCALL sweep 0"), "(nil)", "{key}"));
        assert_eq!(engine.run("FCALL sweep 0"), "(integer) 2001000", "{key}");
        assert_eq!(fields(&engine).len(), 500, "{key}");
    }
}

#[test]
fn a_long_text_that_many_fields_have_is_stored_once() {
    for (text, calls) in [("('x'):rep(10000)", 1), ("of_library", 300)] {
        let fill = format!("for n = 1, {} do t[x .. ':' .. n] = {text} end", 6000 / calls / 4);
        let functions = [("fill", &fill[..]), ("get", "return #t[x]")];
        let mut engine = engine_with("local t, of_library = {}, ('x'):rep(10000)", &functions);
        (0..calls).for_each(|call| assert_eq!(engine.run(&format!("FCALL fill 0 {call}")), "(nil)"));
        continue_script(&mut engine, "FCALL get 0 0:5 => (integer) 10000");
        assert!(engine.tables().records().map(|(_, _, value)| value.len()).sum::<usize>() < 200_000, "{text}");
    }
}

#[test]
fn large_tables_have_a_limit_at_which_nothing_is_lost() {
    let functions =
        [("add", "for n = x, args[2] do t[n] = ('x'):rep(1e6 - #(n .. '')) .. n end"), ("get", "return #t[x + 0]")];
    let mut engine = engine_with("local t = {}", &functions);
    continue_script(&mut engine, "FCALL add 0 1 25 => (nil)\nFCALL add 0 26 50 => (nil)");
    assert!(engine.run("FCALL add 0 51 51").ends_with("load it again to empty them, and keep the data in keys"));
    continue_script(&mut engine, "FCALL get 0 50 => (integer) 1000000");
    assert_eq!(fields(&engine).len(), 50);
}

#[test]
fn fields_have_a_fixed_format() {
    let body = "for n = 1, 2 do t[n] = true end t.text, t.large = {'a', [0.5] = Class}, ('x'):rep(2^14)";
    let mut engine = engine_with("local t, Class = {}, {}", &[("f", body), ("g", "t.large = nil")]);
    continue_script(&mut engine, "FCALL f 0 => (nil)\nFCALL g 0 => (nil)");

    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let mut stored = format!("{}\n", hex(&changes(&engine)));
    stored.extend(fields(&engine).iter().map(|(key, record)| format!("{} {}\n", hex(key), hex(record))));
    assert_eq!(stored, include_str!("fields.hex"));
}
