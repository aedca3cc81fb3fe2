//! The virtual machine: instructions, tables and the collector.

use super::libraries::SHOW;
use super::{eval, flushed};
use crate::harness::{self, Dice, Step};

fn run(body: &str) -> Step {
    eval(&format!("{SHOW} return show((function() {body}\nend)())"))
}

#[test]
#[ignore = "needs outside programs"]
fn outside_programs_have_the_results_that_they_have_in_redis() {
    harness::compare_steps(&flushed(include_str!("machine.lua").split("\n\n").map(run)));
}

fn key(dice: &mut Dice) -> String {
    match dice.below(8) {
        0..4 => (1 + dice.below(20)).to_string(),
        4 => format!("{} / 2", dice.below(200) as i64 - 50),
        5 => format!("'k{}'", dice.below(20)),
        6 => format!("('x'):rep({0}) .. {1} .. ('y'):rep({0})", 20 * dice.below(3), dice.below(9)),
        _ => dice.pick(&["true", "false", "#t + 1", "2^40"]).to_owned(),
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_tables_have_the_order_and_the_length_that_they_have_in_redis() {
    const NOTE: &str = "seen[#seen + 1] = #t for k, v in pairs(t) do seen[#seen + 1] = tostring(k) .. '=' .. v end";
    let change = |dice: &mut Dice, number: u64| match dice.below(10) {
        0..5 => format!("t[{}] = {number}\n", key(dice)),
        5 | 6 => format!("t[{}] = nil\n", key(dice)),
        7 => format!("table.insert(t, {}, {number})\n", dice.pick(&["1", "2", "#t", "#t + 1", "#t + 3"])),
        8 => format!("table.remove(t, {})\n", dice.pick(&["1", "3", "#t"])),
        _ => "note()\n".to_owned(),
    };
    let program = |dice: &mut Dice| {
        let start = dice.pick(&["{}", "{1, 2, 3}", "{1, nil, 3, a = 1, b = 2, c = 3}", "{[1] = 1, [2] = 2}"]);
        let changes: String = (0..dice.below(150)).map(|number| change(dice, number)).collect();
        // In Redis, a removed key that returns gets another place if the collector has run since.
        eval(&format!(
            "collectgarbage('stop') local t, seen = {start}, {{}} local function note() {NOTE} end
            {changes} note() collectgarbage('restart') return seen"
        ))
    };
    harness::compare(4, |dice| flushed((0..50).map(|_| program(dice))));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_equal_elements_are_sorted_into_the_order_that_they_have_in_redis() {
    const SORT: &str = "table.sort(ARGV, function(a, b) return a:sub(1, 1) < b:sub(1, 1) end)
        local by_letter = {unpack(ARGV)} table.sort(ARGV) return {by_letter, ARGV}";
    let sort = |dice: &mut Dice| eval(SORT).args((0..dice.below(60)).map(|at| format!("{}{at}", dice.below(5))));
    harness::compare(2, |dice| flushed((0..50).map(|_| sort(dice))));
}

#[test]
fn similar_strings_are_equal_only_if_all_their_bytes_are() {
    let source = "local t, count = {}, 0
        for length = 0, 80 do for at = 0, length do
            local key = ('x'):rep(at) .. 'y' .. ('x'):rep(length - at)
            assert(t[key] == nil and key > ('x'):rep(length + 1))
            t[key], count = at, count + 1
        end end
        collectgarbage()
        for key, at in pairs(t) do assert(t[('x'):rep(at) .. key:sub(at + 1)] == at) end
        return count";
    assert_eq!(harness::engine().call(&["EVAL", source, "0"]).unwrap(), b":3321\r\n");
}
