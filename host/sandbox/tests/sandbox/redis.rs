//! The engine `redis` in the sandbox, which uses all of contract 0.3.

use crate::{common, redis_costs};
use outboard_wire::invocation::Invocation;

use bytes::Bytes;
use outboard_sandbox::{Applier, Call, Done, Failure, Limits, Report, TableMap, TransactionOutcome, queue_key};
use outboard_store::Transaction;
use outboard_wire::context::Context;
use std::collections::BTreeSet;

struct Bench {
    applier: Applier,
    txn: Transaction,
    context: Context,
}

impl Bench {
    fn run(&mut self, commands: &[&[&str]]) -> TransactionOutcome {
        let words = |words: &&[&str]| words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        let commands: Vec<Vec<Bytes>> = commands.iter().map(|command| self.context.attach(words(command))).collect();
        let commands: Vec<Vec<&[u8]>> = commands.iter().map(|words| words.iter().map(|it| &it[..]).collect()).collect();
        let calls: Vec<Call<'_>> =
            commands.iter().map(|command| Call { at: common::at(1), command: Invocation::decode(command) }).collect();
        let outcome = self.applier.transaction(&mut self.txn, &calls).expect("no fault");
        self.txn.commit_command();
        outcome
    }

    fn done(&mut self, command: &[&str]) -> Done {
        let outcome = self.run(&[command]);
        let TransactionOutcome::Done(mut done) = outcome else { panic!("{command:?}: {outcome:?}") };
        done.remove(0)
    }

    fn moved_ranges(&self) -> usize {
        TableMap::load(1, |table, key| self.txn.get(table, key)).expect("reads").ranges().len() - 1
    }
}

/// One test, because compiling the engine takes seconds.
#[test]
fn the_engine_uses_the_whole_contract() {
    let sandbox = outboard_test_engines::sandbox();
    let [redis, kv] = [outboard_embedded::REDIS, outboard_embedded::KV].map(|bytes| common::admitted(&sandbox, bytes));
    let names = redis.manifest().listed_commands().filter_map(|spec| spec.name.split('|').next());
    let added: BTreeSet<&str> = names.filter(|name| kv.command(name.as_bytes()).is_none()).collect();
    assert_eq!(Vec::from_iter(added), outboard_embedded::redis_only_commands());

    let new_applier = || Applier::new(&sandbox, redis.clone(), 1);
    redis_costs::a_script_is_decoded_once_and_replies_alike(new_applier);
    redis_costs::a_counter_in_a_library_costs_about_as_much_as_one_in_a_key(new_applier());
    redis_costs::a_call_costs_the_same_however_large_the_cache_of_its_library_is(new_applier());
    redis_costs::common_commands_stay_cheap(new_applier());
    for engine in [&redis, &kv] {
        redis_costs::expired::a_backlog_of_expired_keys_is_cheap(Applier::new(&sandbox, engine.clone(), 1));
    }
    redis_costs::expired::a_backlog_of_expired_fields_is_cheap(new_applier(), 3_000);
    redis_costs::expired::expired_fields_of_the_largest_small_hashes_are_cheap(new_applier());
    redis_costs::backlogs::a_trim_costs_the_same_however_much_goes(&sandbox, &redis);
    redis_costs::backlogs::queues_cost_the_same_however_much_is_pending(&sandbox, &redis);

    let context = Context { database: 3, is_resp2: true, may_wait: true, ..Context::default() };
    let bench = &mut Bench { applier: new_applier(), txn: common::transaction(), context };
    a_command_waits_and_another_wakes(bench);
    clearing_moves_only_large_tables_and_can_be_discarded(bench);
    scripts_that_go_too_far_keep_nothing(bench);
}

/// `BACKLOG=LTRIM` selects commands, and `BACKLOG_MEMORY_MIB` sets the memory of an instance.
#[test]
#[ignore = "a benchmark that takes minutes and 2 GiB of memory; run it with --ignored --nocapture"]
fn large_backlogs_fit_into_an_entry_manually() {
    let memory_mib = std::env::var("BACKLOG_MEMORY_MIB").map_or(256, |mib| mib.parse().expect("a number"));
    let limits = Limits {
        apply_fuel: 10_000_000_000,
        memory_bytes_max: memory_mib << 20,
        reply_bytes_max: 64 << 20,
        entry_reply_bytes_max: 64 << 20,
        write_bytes_max: 128 << 20,
        ..Limits::default()
    };
    let sandbox = outboard_test_engines::sandbox_with(limits);
    let redis = common::admitted(&sandbox, outboard_embedded::REDIS);
    redis_costs::backlogs::measure_full_sizes(&sandbox, &redis, &std::env::var("BACKLOG").unwrap_or_default());
}

#[test]
#[ignore = "a benchmark that takes minutes; run it with --ignored"]
fn a_million_expired_fields_are_removed_in_short_steps_manually() {
    let sandbox = outboard_test_engines::sandbox();
    let applier = Applier::new(&sandbox, common::admitted(&sandbox, outboard_embedded::REDIS), 1);
    redis_costs::expired::a_backlog_of_expired_fields_is_cheap(applier, 1_000_000);
}

fn a_command_waits_and_another_wakes(bench: &mut Bench) {
    let key = queue_key(3, b"q");
    let blocked = bench.done(&["BLPOP", "q", "1.5"]).blocked.expect("the list is empty");
    assert_eq!(
        (&blocked.reply[..], blocked.timeout_ms, &blocked.queues.keys[..]),
        (&b"*-1\r\n"[..], 1_500, &[key][..])
    );
    let pushed = bench.done(&["EVAL", "redis.call('rpush', 'q', 'a', 'b') redis.call('publish', 'news', 'x')", "0"]);
    for report in [
        Report::Event { database: 3, event: b"rpush", key: b"q" },
        Report::Wake { key, count: 2 },
        Report::Message { channel: b"news", text: b"x" },
    ] {
        assert!(pushed.effects.reports().any(|found| found == report), "{report:?}");
    }
}

fn clearing_moves_only_large_tables_and_can_be_discarded(bench: &mut Bench) {
    bench.done(&["FLUSHDB"]);
    assert_eq!((bench.moved_ranges(), &bench.done(&["DBSIZE"]).reply[..]), (0, &b":0\r\n"[..]));
    let keys: Vec<String> = (0..10_000).map(|key| key.to_string()).collect();
    let sets: Vec<[&str; 5]> = keys.iter().map(|key| ["SET", key, "x", "EX", "100"]).collect();
    let outcome = bench.run(&sets.iter().map(|set| &set[..]).collect::<Vec<_>>());
    assert!(matches!(outcome, TransactionOutcome::Done(_)), "{outcome:?}");
    let discarded = bench.run(&[&["SWAPDB", "3", "4"], &["SET", "s", "x"], &["INCR", "s"]]);
    assert!(matches!(discarded, TransactionOutcome::Rejected(2, _)), "{discarded:?}");
    assert_eq!(bench.done(&["DBSIZE"]).reply, b":10000\r\n");
    bench.done(&["FLUSHDB"]);
    bench.done(&["SET", "new", "x"]);
    assert!(bench.moved_ranges() > 0);
    assert_eq!(bench.done(&["SCAN", "0"]).reply, b"*2\r\n$1\r\n0\r\n*1\r\n$3\r\nnew\r\n");
}

fn scripts_that_go_too_far_keep_nothing(bench: &mut Bench) {
    let endless = bench.run(&[&["EVAL", "redis.call('del', 'new') while true do end", "0"]]);
    assert_eq!(endless, TransactionOutcome::Failed(0, Failure::OutOfFuel));
    // The depth at which the native stack overflows differs between machines, so the engine's own
    // limits must come first.
    let long_sum = format!("return 1{}", "+a".repeat(5_000));
    let brackets = format!("return {}1{}", "(".repeat(5_000), ")".repeat(5_000));
    let deep = "local t = {} for i = 1, 5000 do t = {t} end ";
    for script in [
        &format!("{deep} return cjson.encode(t)"),
        &format!("{deep} return #cmsgpack.pack(t)"),
        &format!("{deep} return t"),
        &long_sum,
        &brackets,
        "return cjson.decode(string.rep('[', 5000))",
        "return cmsgpack.unpack(string.rep('\\145', 5000))",
        "local function f() return pcall(f) end return f()",
        "local function f() return string.gsub('a', 'a', f) end return f()",
        "local function f() table.sort({1, 2}, f) end return f()",
    ] {
        let outcome = bench.run(&[&["EVAL", script, "0"]]);
        assert!(!matches!(outcome, TransactionOutcome::Failed(..)), "{script:.70}: {outcome:?}");
    }
    assert_eq!(bench.done(&["EXISTS", "new"]).reply, b":1\r\n");
}
