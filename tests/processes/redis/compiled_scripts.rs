//! The compiler of scripts in the sandbox, and what it shares with the engines of earlier releases.

use crate::releases::built_redis;
use outboard_sandbox::{Applier, Limits, Moment, Outcome};
use outboard_store::{MemoryStore, Store, Transaction};

/// Sets `verdict` to "wrong" if one of the released engines compiles it, and else to "right".
const PROBE: &str = "local function f(a) a = nil return a end local verdict = f('wrong') or 'right'";

/// The verdict is computed while the library is loaded, so it is part of the image.
fn library(name: &str) -> String {
    format!(
        "#!lua name={name}\n{PROBE}
        local function callback() return verdict end
        redis.register_function{{function_name = '{name}', callback = callback, flags = {{'no-writes'}}}}"
    )
}

/// An instance of an engine with its tables.
struct Bench(Applier, Transaction);

impl Bench {
    fn new(engine: &[u8]) -> Bench {
        let limits = Limits { apply_fuel: 3_000_000_000, memory_bytes_max: 128 << 20, ..Limits::default() };
        let sandbox = outboard_test_engines::sandbox_with(limits);
        let component = outboard_test_engines::admit(&sandbox, engine).expect("it is an engine");
        Bench(Applier::new(&sandbox, component, 1), Transaction::new(MemoryStore::new().view()))
    }

    /// Returns the fuel of a command whose outcome contains this text.
    #[track_caller]
    fn fuel(&mut self, words: &[&str], expected: &str) -> u64 {
        let words: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
        let outcome = self.0.apply(&mut self.1, Moment { index: 1, time_ms: 1, seed: 1 }, &words).expect("no fault");
        self.1.commit_command();
        let shown = if let Outcome::Reply(reply) = &outcome {
            reply.escape_ascii().to_string()
        } else {
            format!("{outcome:?}")
        };
        assert!(shown.contains(expected), "{shown}");
        self.0.fuel_spent()
    }
}

#[test]
fn a_write_builds_a_library_only_once_and_takes_no_new_names() {
    let mut old = Bench::new(&built_redis("7c94ccb"));
    let slow = |name: &str| library(name) + " for i = 1, 100000 do end";
    let renaming = library("renaming") + " redis.register_function(verdict, function() return 'taken' end)";
    for source in [slow("called"), slow("reloaded"), renaming, library("right")] {
        old.fuel(&["FUNCTION", "LOAD", &source], "$");
    }
    let mut new = Bench(Bench::new(outboard_embedded::REDIS).0, old.1);
    let first = new.fuel(&["FCALL", "called", "0"], "right");
    new.fuel(&["HOUSEKEEPING-PATTERNS", "shop:*", "FUNCTION", "LOAD", "REPLACE", &slow("reloaded")], "$8");
    for name in ["called", "reloaded"] {
        assert!(10 * new.fuel(&["FCALL_RO", name, "0"], "right") < first, "{name}");
    }
    new.fuel(&["FCALL", "renaming", "0"], "right");
    new.fuel(&["FCALL", "right", "0"], "right");
    new.fuel(&["FCALL", "wrong", "0"], "no longer registers");
}

#[test]
fn compiling_takes_linear_fuel() {
    for (start, link, end) in [
        ("return a", " + a", ""),
        ("return a", ".b?", ""),
        ("return a", ":b()", ""),
        ("return a", " or a < ?", ""),
        ("if a then", " elseif a == ? then", " end"),
        ("while a do", " if a then break end", " end"),
        ("return {", "?, a? = 'b?', ", "}"),
        ("local a", " do local b? = function() return a end end", ""),
        ("return [=[", "]==", "]=]"),
    ] {
        let [few, many] = [2_000, 20_000].map(|count| {
            // A used instance would add the fuel of a first attempt.
            let mut bench = Bench::new(outboard_embedded::REDIS);
            let links: String = (0..count).map(|number| link.replace('?', &number.to_string())).collect();
            bench.fuel(&["EVAL_RO", "return type(loadstring(ARGV[1]))", "0", &[start, &links, end].concat()], "$8")
        });
        assert!(many < 15 * few, "{few} and {many}: {link}");
    }
}

#[test]
fn the_deepest_chunks_are_compiled_in_the_deepest_call() {
    const SCRIPT: &str = "local depth, problem = 0
        local function nested(count) return 'a = ' .. ARGV[1]:rep(count) .. 'a' .. ARGV[2]:rep(count) end
        local function f()
            depth = depth + 1
            if depth < 198 then return string.gsub('a', 'a', f) end
            for count = 1, 201 do problem = problem or select(2, loadstring('local a ' .. nested(count))) end
        end
        f() return problem";
    // Each kind of operator makes the tree deeper without a further level of syntax.
    const OPERATORS: &str = ".b + a .. a < a and a or a";
    let mut bench = Bench::new(outboard_embedded::REDIS);
    for (opening, closing, error) in [
        ("(", ")", "too many syntax levels"),
        ("a[", "]", "too many syntax levels"),
        ("a(", ")", "too many syntax levels"),
        ("a{", "}", "too complex"),
        ("a(function() for a in a do return ", " end end)", "too many syntax levels"),
        ("a{function() a, a = ", " end}", "too many syntax levels"),
    ] {
        bench.fuel(&["EVAL_RO", SCRIPT, "0", opening, &format!("{closing}{OPERATORS}")], error);
    }
}

#[test]
fn calls_of_collectgarbage_are_cheap_whatever_the_heap_holds_or_has_held() {
    const HEAP: &str = "local t = {} for i = 1, 50000 do t[i] = {'a' .. i} end
        local function deep(n) return n > 0 and deep(n - 1) and n end deep(15000)";
    let mut bench = Bench::new(outboard_embedded::REDIS);
    for (before, option, fuel_max) in
        [("", "step", 10_000), ("", "count", 2_000), ("", "setpause", 2_000), ("t = nil", "collect", 30_000)]
    {
        let script =
            format!("local gc, n = collectgarbage, ARGV[1] {HEAP} {before} for i = 1, n do gc('{option}') end");
        let [none, many] = ["0", "20000"].map(|count| bench.fuel(&["EVAL_RO", &script, "0", count], "_\\r"));
        assert!(many - none < 20_000 * fuel_max, "{option}: {}", (many - none) / 20_000);
    }
}
