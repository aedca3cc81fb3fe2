//! The fuel and the memory that Lua scripts of the engine `redis` use in the sandbox.

use crate::{common, redis_costs};
use outboard_sandbox::{Applier, Limits, Outcome};

/// Runs commands on empty tables in a new instance.
struct Bench<'a>(&'a dyn Fn() -> Applier);

impl Bench<'_> {
    /// Returns the fuel of a script that replies with this integer.
    fn fuel(&self, source: &str, arguments: &[impl AsRef<[u8]>], expected: usize) -> u64 {
        let mut command: Vec<&[u8]> = vec![b"EVAL", source.as_bytes(), b"0"];
        command.extend(arguments.iter().map(AsRef::as_ref));
        let mut applier = self.0();
        let outcome = applier.apply(&mut common::transaction(), common::at(1), &command).expect("no fault");
        let Outcome::Reply(reply) = outcome else { panic!("{source}: {outcome:?}") };
        assert_eq!(String::from_utf8_lossy(&reply), format!(":{expected}\r\n"), "{source}");
        applier.fuel_spent()
    }

    /// Checks a script that gets a count, and replies with it.
    fn assert_linear(&self, source: &str, count: usize) {
        let [few, many] = [count, 10 * count].map(|count| self.fuel(source, &[count.to_string()], count));
        assert!(many <= 15 * few, "{few} for {count}, {many} for ten times as many: {source}");
    }
}

/// The fuel of a script: a third of what an entry has by default.
const FUEL: u64 = 3_333_000_000;

const NONE: &[&str] = &[];

/// One test, because compiling the engine takes seconds.
#[test]
#[ignore = "slow"]
fn scripts_use_little_fuel_and_memory() {
    let limits =
        Limits { apply_fuel: FUEL, memory_bytes_max: 128 << 20, reply_bytes_max: 64 << 20, ..Limits::default() };
    let sandbox = outboard_test_engines::sandbox_with(limits);
    let redis = common::admitted(&sandbox, outboard_embedded::REDIS);
    let bench = &Bench(&|| Applier::new(&sandbox, redis.clone(), 1));
    similar_strings_cost_linear_fuel(bench);
    similar_arguments_cost_linear_fuel(bench);
    tables_and_garbage_cost_linear_fuel(bench);
    numbers_are_converted_cheaply(bench);
    large_documents_go_there_and_back(bench);
    long_strings_fit_the_memory(bench);
    nested_calls_fit_the_stack(bench);
    redis_costs::a_function_costs_about_as_much_as_a_script_whatever_else_its_library_has(bench.0);
}

/// Counts the different strings in `made`, as keys.
const COUNT_KEYS: &str = "local keys, count = {}, 0
    for _, text in ipairs(made) do keys[text] = true end
    for _ in pairs(keys) do count = count + 1 end
    return count";

fn similar_strings_cost_linear_fuel(bench: &Bench) {
    // Each makes a string from `head`, the six digits of `id`, and `tail`.
    let ways = [
        "head .. id .. tail",
        "head .. tostring(id) .. tail",
        "string.format('%s%d%s', head, id, tail)",
        "string.rep(head .. id .. tail, 2)",
        "string.sub('<' .. head .. id .. tail, 2)",
        "string.gsub(head .. '#' .. tail, '#', id)",
        "string.match(head .. id .. tail .. '#', '^[^#]*')",
        "table.concat({head, id, tail})",
        "redis.call('echo', head .. id .. tail)",
        "cjson.decode(cjson.encode({head .. id .. tail}))[1]",
        "next(cjson.decode(cjson.encode({[head .. id .. tail] = 1})))",
        "cmsgpack.unpack(cmsgpack.pack(head .. id .. tail))",
        "struct.unpack('s', struct.pack('c0c0s', head, id, tail))",
    ];
    for (way, head_bytes) in ways.iter().map(|way| (way, 141)).chain([0, 3, 290, 294].map(|bytes| (&ways[0], bytes))) {
        let source = format!(
            "local head, tail, made = ('x'):rep({head_bytes}), ('x'):rep(294 - {head_bytes}), {{}}
            for id = 100001, 100000 + ARGV[1] do made[#made + 1] = {way} end {COUNT_KEYS}"
        );
        bench.assert_linear(&source, 500);
    }
}

fn similar_arguments_cost_linear_fuel(bench: &Bench) {
    let from_a_list = "for i = 1, #ARGV, 100 do redis.call('rpush', 'jobs', unpack(ARGV, i, i + 99)) end
        local made = redis.call('lrange', 'jobs', 0, -1)";
    for source in ["local made = ARGV", from_a_list] {
        let [few, many] = [1_000, 10_000].map(|count| {
            let jobs: Vec<String> = (0..count).map(|id| format!("{0}{id:06}{0}", "x".repeat(347))).collect();
            bench.fuel(&format!("{source} {COUNT_KEYS}"), &jobs, count)
        });
        assert!(many <= 15 * few, "{few} and {many}: {source}");
    }
}

fn tables_and_garbage_cost_linear_fuel(bench: &Bench) {
    for work in [
        "for i = 1, n do table.insert(t, i) end for i = 1, n do t[i] = table.remove(t) t[#t + 1] = i end",
        "for i = 1, n do t[i] = i * 7919 % n end table.sort(t)",
        "for i = 1, n do t[i] = {i} for j = 1, 3 do local garbage = {i .. j} end end",
        "for i = 1, n do t[i] = i end local packed, at = table.concat(t), 1
            for i = 1, n do t[i], at = struct.unpack('B', packed, at) end",
        "local packed, at = ('\\1'):rep(n), 0 for i = 1, n do at, t[i] = cmsgpack.unpack_one(packed, at) end",
    ] {
        bench.assert_linear(&format!("local t, n = {{}}, tonumber(ARGV[1]) {work} return math.min(#t, n)"), 10_000);
    }
}

fn numbers_are_converted_cheaply(bench: &Bench) {
    bench.fuel("local sum = '0x1p4' + 0 for i = '0x1p0', ' 0x.8p2 ' do sum = sum + i end return sum", NONE, 19);
    for (conversion, fuel_max) in [
        ("'k' .. i", 1_500),
        ("'k' .. i + 0.25", 2_500),
        ("'k' .. i + 2^52", 2_500),
        ("tostring(i)", 2_000),
        ("string.format('%d', i)", 3_000),
        ("table.concat({i})", 3_000),
        ("cjson.encode(i)", 2_500),
        ("redis.call('exists', i)", 10_000),
    ] {
        let fuel = bench.fuel(&format!("for i = 1, 10000 do local _ = {conversion} end return 0"), NONE, 0) / 10_000;
        assert!(fuel <= fuel_max, "{conversion}: {fuel}");
    }
}

/// Eight times these documents fit the fuel.
fn large_documents_go_there_and_back(bench: &Bench) {
    const BYTES: usize = 1 << 20;
    let array = |element: &dyn Fn(usize) -> String| {
        let elements: Vec<String> = (0..BYTES / (element(1).len() + 1)).map(element).collect();
        format!("[{}]", elements.join(","))
    };
    for document in [
        format!("[\"{}\"]", "x".repeat(BYTES)),
        array(&|id| format!("{{\"id\":[{},\"job-{id:06}\",true]}}", 100_000 + id)),
        array(&|id| (1_000_000 + id).to_string()),
        array(&|id| format!("{}.25", 100_000 + id)),
    ] {
        let json = bench.fuel("return cjson.encode(cjson.decode(ARGV[1])) == ARGV[1]", &[&document], 1);
        let source = "return cjson.encode(cmsgpack.unpack(cmsgpack.pack(cjson.decode(ARGV[1])))) == ARGV[1]";
        let message_pack = bench.fuel(source, &[&document], 1) - json;
        assert!(json.max(message_pack) < FUEL / 8, "{json} and {message_pack}: {document:.40}");
    }
}

fn long_strings_fit_the_memory(bench: &Bench) {
    let value = vec![b'x'; 16 << 20];
    bench.fuel("return redis.call('echo', ARGV[1]) == ARGV[1]", &[&value], 1);
    bench.fuel("for i = 10, 25 do ARGV[2] = ARGV[1] .. i end return #ARGV[2]", &[&value], value.len() + 2);
}

/// The depth at which the native stack overflows differs between machines, so the limit on nested
/// calls must come first, even if a library recurses in the innermost one.
fn nested_calls_fit_the_stack(bench: &Bench) {
    for recursion in [
        "coroutine.wrap(f)()",
        "string.gsub('a', 'a', f)",
        "table.sort({1, 2}, f)",
        "local _ = setmetatable({}, {__concat = f}) .. 1",
        "for _ in f do end",
    ] {
        let source = format!(
            "local depth, text = 0, ('['):rep(1000) .. (']'):rep(1000)
            local function f()
                depth = depth + 1
                if depth == 195 then cjson.encode(cjson.decode(text)) end
                {recursion}
            end
            return select(2, pcall(f)):find('C stack overflow') and depth > 195"
        );
        bench.fuel(&source, NONE, 1);
    }
}
