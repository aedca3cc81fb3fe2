//! The fuel that common commands of the engine `redis` use on a warm instance. The limits are about
//! a fifth above it, so they notice a further read or a further pass over a page.

pub(crate) mod backlogs;
pub(crate) mod expired;

use outboard_sandbox::{Applier, Outcome};
use outboard_store::Transaction;

use crate::common;

const CALLS: u64 = 2_000;

/// Runs a command, and returns its reply and its fuel.
fn run(applier: &mut Applier, txn: &mut Transaction, index: u64, command: &[&[u8]]) -> (Vec<u8>, u64) {
    let outcome = applier.apply(txn, common::at(index), command).expect("no fault");
    txn.commit_command();
    let Outcome::Reply(reply) = outcome else { panic!("{outcome:?}") };
    (reply, applier.fuel_spent())
}

pub(crate) fn common_commands_stay_cheap(mut applier: Applier) {
    let txn = &mut common::transaction();
    let mut exceeded = Vec::new();
    // `#` stands for a number that is new in each call.
    for (line, fuel_max) in [
        ("SET key:# value", 12_000),
        ("GET key:#", 10_000),
        ("SET session value EX 100", 22_000),
        ("LPUSH list abc", 20_000),
        ("LMOVE list other RIGHT LEFT", 49_000),
        ("RPOP other", 22_000),
        ("SADD set element:#", 40_000),
        ("ZADD ranks # element:#", 50_000),
        ("ZPOPMIN ranks", 38_000),
        // The first 512 fields keep their order, so each of their writes stores them all.
        ("HSET hash element:# abc", 30_000),
        ("XADD stream MAXLEN ~ 1000 * event added id #", 29_000),
    ] {
        let call = |index: u64| {
            let line = line.replace('#', &(100_000_000_000 + index * 7_919 % CALLS).to_string());
            run(&mut applier, txn, index, &common::words(&line)).1
        };
        let fuel = (0..CALLS).map(call).sum::<u64>() / CALLS;
        if fuel > fuel_max {
            exceeded.push((line, fuel));
        }
    }
    assert_eq!(exceeded, []);
}

pub(crate) fn a_script_is_decoded_once_and_replies_alike(new_applier: impl Fn() -> Applier) {
    let (warm, txn) = (&mut new_applier(), &mut common::transaction());
    let unused: String = (0..1_000).map(|number| format!("redis.call('set', 'key {number}', 1) ")).collect();
    let source = format!("local function unused() {unused} end return tostring({{}}) .. collectgarbage('count')");
    let (loaded, _) = run(warm, txn, 1, &[b"SCRIPT", b"LOAD", source.as_bytes()]);
    let call: &[&[u8]] = &[b"EVALSHA", &loaded[5..45], b"0"];
    run(warm, txn, 2, call);
    let (reply, fuel) = run(warm, txn, 3, call);
    let (fresh_reply, fresh_fuel) = run(&mut new_applier(), txn, 3, call);
    assert_eq!(reply, fresh_reply);
    assert!(fuel < 160_000 && 4 * fuel < fresh_fuel, "{fuel} when warm, {fresh_fuel} when fresh");
}

pub(crate) fn a_counter_in_a_library_costs_about_as_much_as_one_in_a_key(mut applier: Applier) {
    let txn = &mut common::transaction();
    let source = "#!lua name=counters\nlocal n, squares = 0, {} for i = 1, 10000 do squares[i] = i * i end
        redis.register_function('variable', function() n = n + 1 return squares[n] end)
        redis.register_function('key', function() return squares[redis.call('INCR', 'n')] end)";
    run(&mut applier, txn, 1, &[b"FUNCTION", b"LOAD", source.as_bytes()]);
    let [key, variable] = [&b"key"[..], b"variable"].map(|name| {
        let mut call = || run(&mut applier, txn, 2, &[b"FCALL", name, b"0"]).1;
        call().min(call())
    });
    assert!(variable < 2 * key, "{variable} for the variable, {key} for the key");
}

pub(crate) fn a_call_costs_the_same_however_large_the_cache_of_its_library_is(mut applier: Applier) {
    let txn = &mut common::transaction();
    let source = "#!lua name=cache\nlocal cache = {}
        local function get(x) cache[x] = cache[x] or {x:upper(), #x} return cache[x] end
        redis.register_function('get', function(_, args) return get(args[1]) end)
        redis.register_function('fill', function(_, args) for n = 1, 1000 do get(args[1] .. ':' .. n) end end)";
    run(&mut applier, txn, 1, &[b"FUNCTION", b"LOAD", source.as_bytes()]);
    let [few, many] = [0..1, 1..30].map(|thousands| {
        let word = format!("word {}", thousands.start);
        for thousand in thousands {
            run(&mut applier, txn, 2, &[b"FCALL", b"fill", b"0", thousand.to_string().as_bytes()]);
        }
        // The first call misses, and the second hits.
        [(); 2].map(|()| run(&mut applier, txn, 3, &[b"FCALL", b"get", b"0", word.as_bytes()]).1)
    });
    assert!(few.iter().zip(many).all(|(few, many)| 4 * many < 5 * few), "{few:?} and {many:?}");
}

pub(crate) fn a_function_costs_about_as_much_as_a_script_whatever_else_its_library_has(
    new_applier: impl Fn() -> Applier,
) {
    const BODY: &str = "redis.call('set', KEYS[1], ARGV[1]) return tostring({})";
    let (warm, txn) = (&mut new_applier(), &mut common::transaction());
    let (loaded, _) = run(warm, txn, 1, &[b"SCRIPT", b"LOAD", BODY.as_bytes()]);
    let mut script = || run(warm, txn, 2, &[b"EVALSHA", &loaded[5..45], b"1", b"key", b"value"]).1;
    let script_fuel = script().min(script());
    // The largest library is too large to stay loaded as a whole.
    for count in [1, 100, 2_000] {
        let function = |number| {
            format!(
                "redis.register_function{{function_name = 'f{number}', callback = function(KEYS, ARGV) {BODY} end}}\n"
            )
        };
        let functions: String = (0..count).map(function).collect();
        let source =
            format!("#!lua name=many\nlocal squares = {{}} for i = 1, 10000 do squares[i] = i * i end {functions}");
        run(warm, txn, 3, &[b"FUNCTION", b"LOAD", b"REPLACE", source.as_bytes()]);
        let call: &[&[u8]] = &[b"FCALL", b"f0", b"1", b"key", b"value"];
        run(warm, txn, 4, call);
        let (reply, fuel) = run(warm, txn, 5, call);
        assert_eq!(reply, run(&mut new_applier(), txn, 5, call).0);
        assert!(5 * fuel < 6 * script_fuel, "{fuel} among {count} functions, {script_fuel} for the script");
    }
}
