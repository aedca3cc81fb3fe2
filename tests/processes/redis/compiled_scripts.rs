//! The compiler of scripts in the sandbox, and what it shares with the engines of earlier releases.

use super::engine::run;
use crate::OUTBOARD;
use crate::releases::built_redis;
use outboard_sandbox::{Applier, Limits, Moment, Outcome};
use outboard_store::{MemoryStore, Store, Transaction};
use outboard_tests::{Cluster, Redis, Reply};

/// Sets `verdict` to "wrong" if one of the released engines compiles it, and else to "right".
const PROBE: &str = "local function f(a) a = nil return a end local verdict = f('wrong') or 'right'";

/// Returns the SHA-1. The engines of the releases refuse to compile more than 1,000 additions.
fn load_script(client: &mut Redis, additions: usize) -> String {
    let source = format!("{PROBE} local n = 1 n = n{} return verdict", " + n".repeat(additions));
    let Reply::Bulk(sha) = client.call(["SCRIPT", "LOAD", &source]) else { panic!("the script is valid") };
    String::from_utf8_lossy(&sha).into_owned()
}

/// The verdict is computed while the library is loaded, so it is part of the image.
fn library(name: &str, padding_bytes: usize) -> String {
    format!(
        "#!lua name={name}\n{PROBE} local padding = ('x'):rep({padding_bytes})
        local function callback() return padding and verdict end
        redis.register_function{{function_name = '{name}', callback = callback, flags = {{'no-writes'}}}}"
    )
}

#[track_caller]
fn assert_verdicts(client: &mut Redis, command: &str, names: &[&str], verdict: &str) {
    for name in names {
        assert_eq!(run(client, &format!("{command} {name} 0")), Reply::bulk(verdict), "{command} {name}");
    }
}

fn cluster_of(release: &str) -> Cluster {
    let cluster = Cluster::create(OUTBOARD, 1).with_redis();
    let released = cluster.engine_file("redis", &built_redis(release));
    cluster.with_engine(&released).started()
}

fn upgrade(cluster: &Cluster) {
    cluster.run(["engine", "upgrade", "redis", "--trial", "0", "--timeout", "200s"]).ok();
}

fn roll_back(cluster: &Cluster) {
    cluster.run(["engine", "rollback", "--timeout", "200s"]).ok();
}

#[test]
fn scripts_of_released_engines_are_compiled_again_and_stay_right_after_a_rollback() {
    for release in ["e7a8f6e", "7c94ccb"] {
        let cluster = cluster_of(release);
        let client = &mut cluster.redis_client(1);
        let [read, written, reloaded] = &[0, 1, 2].map(|additions| load_script(client, additions));
        assert_verdicts(client, "EVALSHA", &[read, written, reloaded], "wrong");

        upgrade(&cluster);
        assert_verdicts(client, "EVALSHA_RO", &[read, written], "right");
        assert_verdicts(client, "EVALSHA", &[written], "right");
        let [_, new, large] = &[2, 2_000, 20_000].map(|additions| load_script(client, additions));

        roll_back(&cluster);
        assert_verdicts(client, "EVALSHA", &[written, reloaded, new, large], "right");
        let between = &load_script(client, 3);
        assert_verdicts(client, "EVALSHA", &[read, between], "wrong");

        upgrade(&cluster);
        for command in ["EVALSHA_RO", "EVALSHA"] {
            assert_verdicts(client, command, &[read, written, reloaded, new, large, between], "right");
        }
    }
}

#[test]
fn libraries_of_a_released_engine_are_built_again_and_stay_right_after_a_rollback() {
    let cluster = cluster_of("7c94ccb");
    let client = &mut cluster.redis_client(1);
    let load = |client: &mut Redis, names: &[&str]| {
        for name in names {
            let source = library(name, if *name == "large" { 2 << 20 } else { 0 });
            assert_eq!(client.call(["FUNCTION", "LOAD", "REPLACE", &source]), Reply::bulk(*name));
        }
    };
    let first = ["read", "written", "large", "replaced"];
    load(client, &first);
    assert_verdicts(client, "FCALL", &first, "wrong");

    upgrade(&cluster);
    assert_verdicts(client, "FCALL_RO", &first, "right");
    assert_verdicts(client, "FCALL", &first[1..], "right");
    load(client, &["new"]);

    roll_back(&cluster);
    load(client, &["replaced", "between"]);
    assert_verdicts(client, "FCALL", &["written", "large", "new"], "right");
    assert_verdicts(client, "FCALL", &["read", "replaced", "between"], "wrong");

    upgrade(&cluster);
    for command in ["FCALL_RO", "FCALL", "FCALL_RO"] {
        assert_verdicts(client, command, &["read", "written", "large", "replaced", "new", "between"], "right");
    }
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
    let slow = |name: &str| library(name, 0) + " for i = 1, 100000 do end";
    let renaming = library("renaming", 0) + " redis.register_function(verdict, function() return 'taken' end)";
    for source in [slow("called"), slow("reloaded"), renaming, library("right", 0)] {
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
