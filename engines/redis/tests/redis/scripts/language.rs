//! The compiler: known results, its limits, and long programs. `generated` searches for faults.

use super::{eval, flushed, lines};
use crate::harness::{self, Step};
use outboard_test_support::{Tier, both_tiers};

/// Runs the chunk in its argument, and replies with its results or its error as one text.
const RUN: &str = "local function text(_, ...)
        local all = {}
        for i = 1, select('#', ...) do all[i] = tostring((select(i, ...))) end
        return table.concat(all, ' ')
    end
    redis.call('SET', 'k', 'v')
    local chunk, problem = loadstring(ARGV[1], '=chunk')
    return problem or text(pcall(chunk))";

fn run(chunk: &str) -> String {
    String::from_utf8_lossy(harness::ask(&mut harness::engine(), &["EVAL", RUN, "0", chunk]).bytes()).into_owned()
}

fn known_results() -> impl Iterator<Item = (&'static str, &'static str)> {
    lines(include_str!("language.txt")).map(|line| line.split_once(" => ").expect("a chunk has a result"))
}

#[test]
fn chunks_have_their_known_results() {
    known_results().for_each(|(chunk, result)| assert_eq!(run(chunk), result, "{chunk}"));
}

/// Lua 5.1 itself gives `a` the wrong register here.
#[test]
fn a_generic_for_drops_its_fourth_value() {
    assert_eq!(run("for _ in next, {1}, nil, 4 do local a = 'right' return a end"), "right");
}

#[test]
fn steps_end_a_collection_even_if_the_heap_grows_faster() {
    let chunk = "local kept = {} repeat kept[#kept + 1] = ('x'):rep(1e5) .. #kept until collectgarbage('step')";
    assert_eq!(run(&format!("{chunk} return #kept < 30")), "true");
}

/// Repeats a text, in which `?` counts from 1.
fn times(count: usize, text: &str) -> String {
    (1..=count).map(|number| text.replace('?', &number.to_string())).collect()
}

/// Chunks that repeat something this many times, and return that number.
fn long_chunks(count: usize) -> [String; 10] {
    let chain = |start: &str, link: &str, end: &str| format!("{start}{} {end}", times(count, link));
    [
        chain("local a = 1 return 0", " + a", ""),
        chain("local a = 0", " a = ?.5 + (a - ?) + 0.5", "return a"),
        chain(&format!("local a = {{{count}}} a.b = a return a"), ".b", "[1]"),
        chain("local a = {0} function a:b() a[1] = a[1] + 1 return a end return a", ":b()", "[1]"),
        chain("local a = 1 return a", " and ?", ""),
        chain(&format!("local a = {count} return a < 0"), " or a == ? and a", ""),
        chain("local a = true return a", " == a", &format!("and {count}")),
        chain(&format!("local a = {count} if a < 0 then"), " elseif a == ? then return ?", "end"),
        chain("local t = {", "0, 'a?', ?, ", "} return t[#t]"),
        chain("return ({", "f? = function() return ? end, ", &format!("}}):f{count}()")),
    ]
}

fn long_chains_and_many_constants_are_compiled(tier: Tier) {
    let count = tier.pick(1_200, 10_000);
    long_chunks(count).iter().for_each(|chunk| assert_eq!(run(chunk), count.to_string(), "{chunk:.80}"));
}
both_tiers!(long_chains_and_many_constants_are_compiled);

/// Chunks that reach a limit of Redis, or exceed it by this much, and the error beyond it.
fn at_the_limits(excess: usize) -> [(String, &'static str); 9] {
    const LEVELS: &str = "chunk has too many syntax levels";
    let times = |count: usize, text: &str| times(count + excess, text);
    [
        (format!("return {}1{}", times(198, "("), times(198, ")")), LEVELS),
        (format!("local a = {}{}", times(199, "{"), times(199, "}")), LEVELS),
        (format!("return 1{}", times(198, " .. 1")), LEVELS),
        (format!("return {}1", times(198, "not ")), LEVELS),
        (times(199, "if 1 then ") + &times(199, "end "), LEVELS),
        (times(199, "local function f() ") + &times(199, "end "), LEVELS),
        (times(200, "local a "), "main function has more than 200 local variables"),
        (
            format!("local function f({}...) end", times(199, "a, ")),
            "function at line 1 has more than 200 local variables",
        ),
        (
            format!("{} local function f() {} end", times(60, "local a? "), times(60, "a? = 1 ")),
            "function at line 1 has more than 60 upvalues",
        ),
    ]
}

#[test]
fn a_chunk_may_reach_each_limit_and_gets_an_error_beyond_it() {
    for ((within, _), (beyond, error)) in at_the_limits(0).into_iter().zip(at_the_limits(1)) {
        assert!(!run(&within).contains("chunk:"), "{within}");
        assert_eq!(run(&beyond), format!("chunk:1: {error}"));
    }
    let call = |arguments: usize| run(&format!("return select('#'{})", ", 1".repeat(arguments)));
    assert_eq!([call(248), call(249)], ["248", "chunk:1: function or expression too complex"]);
    let far = format!("local a while a do a = a{} end", "==a".repeat(33_000));
    assert_eq!(run(&far), "chunk:1: control structure too long");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_redis_has_the_same_results_and_limits() {
    let known = known_results().map(|(chunk, _)| Step::new(["EVAL", RUN, "0", chunk]));
    let limits = [0, 1].into_iter().flat_map(at_the_limits).map(|(chunk, _)| chunk);
    harness::compare_steps(&flushed(known.chain(limits.chain(long_chunks(10_000)).map(|chunk| eval(&chunk)))));
}
