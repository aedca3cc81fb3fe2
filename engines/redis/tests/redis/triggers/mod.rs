//! Triggers of modules, on the commands of `redis`.

#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod audit;
#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod bound;
#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod cities;
#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod derived;
#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod differences;
#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod engines;
#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod holds;
#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod mirror;
mod model;
#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod orders;
#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod rebuilds;
#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod rules;
#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod typed;
mod versions;

use std::panic::{AssertUnwindSafe, catch_unwind};

use engines::{all, alone, calling, on_kv};
use outboard_sdk::indexed;
use outboard_sdk::testing::{TestEngine, continue_script, run_script};

/// Returns `None` if the engine has panicked.
fn catch<T>(run: impl FnOnce() -> T) -> Option<T> {
    let panic = match catch_unwind(AssertUnwindSafe(run)) {
        Ok(result) => return Some(result),
        Err(panic) => panic.downcast::<String>().expect("a message"),
    };
    assert!(panic.contains("the key is poisoned"), "{panic}");
    None
}

/// Runs the housekeeping of the base and of this many modules as a leader does: each part takes
/// steps until it is done or fails, and is asked again after a second.
fn lead(engine: &mut TestEngine, modules: u32, for_ms: u64) {
    for _ in 0..for_ms / 1_000 {
        engine.advance_ms(1_000);
        for part in 0..=modules {
            for _ in 0..1_000 {
                let due = engine.run(&format!("HOUSEKEEPING-PART-DUE {part}"));
                let due_ms = due.strip_prefix("(integer) ").map(|ms| ms.parse::<u64>().expect("a time"));
                if due_ms.is_none_or(|due_ms| due_ms > engine.now_ms())
                    || catch(|| engine.call(&["HOUSEKEEPING-PART", &part.to_string()]).expect("no error")).is_none()
                {
                    break;
                }
            }
        }
    }
}

/// The number of keys in the tables, with those that have expired.
fn stored_keys(engine: &TestEngine, database: u32) -> usize {
    engine.tables().len(indexed(4 * database))
}

/// Runs a script in which `a:` is watched, and the calls are noted.
fn watching(story: &str) -> TestEngine {
    let mut engine = run_script(&alone::ENGINE, ".sleep 0 \n FOLLOW w a: => OK \n CALLS => \"\"");
    continue_script(&mut engine, story);
    engine
}

#[test]
fn the_examples_of_the_manual_are_tested() {
    let pages = [
        include_str!("../../../../../host/docs/engines/triggers.md"),
        include_str!("../../../../../host/docs/engines/timers.md"),
    ];
    let sources =
        [include_str!("cities.rs"), include_str!("audit.rs"), include_str!("holds.rs"), include_str!("typed.rs")];
    for quote in pages.iter().flat_map(|page| page.split("```rust\n").skip(1)).filter_map(|it| it.split("```").next()) {
        assert!(sources.iter().any(|source| source.contains(quote)), "{quote}");
    }
}

#[test]
fn a_trigger_that_applies_differences_counts_and_names_a_key_that_it_rejects() {
    let story = format!("HSET user:1 city Oslo => (integer) 1 \n HSET user:2 city {} => (integer) 1", "x".repeat(101));
    let mut engine = run_script(&redis_commands::ENGINE, &story);
    engine.upgrade(&differences::ENGINE);
    continue_script(
        &mut engine,
        "
        @ana RESIDENTS Oslo   => (waits)
        .sleep 0
        @ana => (error) ERR TOTALS of cities is wrong for 1 key: key 'user:2': ERR a city has at most 100 bytes
        RENAME user:2 user:3  => (error) ERR a city has at most 100 bytes
        HSET user:2 city Oslo => (integer) 0
        RESIDENTS Oslo        => (integer) 2
        SET user:1 text       => OK
        RESIDENTS Oslo        => (integer) 1
        FLUSHALL              => OK
        RESIDENTS Oslo        => (integer) 0
    ",
    );
}

#[test]
fn a_trigger_runs_once_for_each_watch_and_key_in_the_order_of_the_changes() {
    watching(
        r#"
        MSET a:2 1 b 1 a:1 1 a:2 2 f:1 1 f:2 1 => OK
        CALLS                => "0 w a:2 Changed(set), 0 w a:1 Changed(set), 0 f:*[02468] f:2 Changed(set)"
        RENAME a:2 a:1       => OK
        CALLS                => "0 w a:2 Changed(rename_from), 0 w a:1 Changed(rename_to)"
        FOLLOW v a:1 a:10 f  => OK
        CALLS                => "0 v  Reset, 0 v a:1 Existing, 0 v f:1 Existing, 0 v f:2 Existing"
        LAG v                => "none"
        UNFOLLOW w           => (true)
        SKIP s a:            => OK
        MOVE a:1 1           => (integer) 1
        CALLS                => "0 v a:1 Changed(move_from), 0 s a:1 Changed(move_from)"
        LAG w                => (nil)
        LATER f:4 1          => OK
        .sleep 10
        CALLS                => "0 f:*[02468] f:4 Changed(set), 0 v f:4 Changed(set)"
        FOLLOW f:*[02468] x  => (error) ERR 'f:*[02468]' is the name of a fixed watch; choose another one
    "#,
    );
}

#[test]
fn changes_for_which_clients_get_no_event_reach_a_trigger_too() {
    let mut engine = watching(".repeat 9 XADD a:1 {n}-0 f v \n XGROUP CREATE a:1 g 0 => OK");
    for line in [
        "XREADGROUP GROUP g c COUNT 1 STREAMS a:1 >",
        "XREADGROUP GROUP g c COUNT 5 STREAMS a:1 >",
        "XREADGROUP GROUP g c STREAMS a:1 0",
        "XREADGROUP GROUP g c NOACK COUNT 1 STREAMS a:1 >",
        "XACK a:1 g 1-0",
        "XCLAIM a:1 g c 0 2-0",
        "XAUTOCLAIM a:1 g c 0 0",
        "XNACK a:1 g FAIL IDS 1 3-0",
        "XACKDEL a:1 g ACKED IDS 1 4-0",
        "XGROUP SETID a:1 g 0",
        "XGROUP DELCONSUMER a:1 g c",
    ] {
        let before = engine.run("DIGESTS");
        engine.advance_ms(1);
        engine.run(line);
        assert_ne!(engine.run("DIGESTS"), before, "{line}");
        assert_eq!(engine.run("COPIES w"), engine.run("DIGESTS"), "{line}");
    }
}

#[test]
fn later_commands_of_a_script_or_transaction_see_what_a_trigger_has_done() {
    watching(
        r#"
        EVAL "redis.call('set', 'a:1', 1); return redis.call('calls')" 0 => "0 w a:1 Changed(set)"
        MULTI      => OK
        DEL a:1    => QUEUED
        CALLS      => QUEUED
        EXEC       => 1) (integer) 1
                   | 2) "0 w a:1 Changed(del)"
    "#,
    );
}

#[test]
fn the_key_patterns_of_a_user_do_not_limit_a_trigger() {
    run_script(
        &all::ENGINE,
        r#"
        HOUSEKEEPING-PATTERNS e:* EVAL "return redis.call('set', 'e:1', 1)" 0 => OK
        GET p:1 => "1"
    "#,
    );
}

#[test]
fn an_error_rejects_the_write_and_the_whole_script() {
    let mut engine = watching(
        r#"
        POISON a:1 ERR   => OK
        MSET b 1 a:1 1   => (error) ERR poisoned
    "#,
    );
    let reply = engine.run(r#"EVAL "redis.call('set', 'b', 1); redis.pcall('set', 'a:1', 1); return 1" 0"#);
    assert!(reply.starts_with("(error) ERR poisoned"), "{reply}");
    continue_script(&mut engine, "DBSIZE => (integer) 0 \n .messages => (none)");
}

#[test]
fn flushes_and_swaps_have_one_event_for_each_watch() {
    let mut engine = watching(
        r#"
        SKIP brief x => OK
        FLUSHDB      => OK
        CALLS        => "0 f:*[02468]  Flushed, 0 w  Flushed, 0 brief  Flushed"
        LAG brief    => (nil)
        .select 1
        SET a:1 1    => OK
        SWAPDB 0 1   => OK
        CALLS        => "0 f:*[02468]  Swapped, 0 w  Swapped, 1 f:*[02468]  Swapped, 0 w a:1 Existing"
        .select 0
        .repeat 50 SET a:{n} 1
    "#,
    );
    engine.run("CALLS");
    continue_script(&mut engine, "FLUSHDB => OK \n CALLS => \"0 f:*[02468]  Flushed, 0 w  Flushed\"");
}

#[test]
fn a_catch_up_reads_only_the_prefixes_and_wakes_those_who_wait() {
    let mut engine = run_script(&alone::ENGINE, ".repeat 1000 MSET a:{n} 1 b:{n} 1 \n FOLLOW v a:77 => OK");
    let few = engine.least_fuel();
    continue_script(&mut engine, "LAG v => \"none\" \n FOLLOW w a: => OK");
    assert!(20 * few < engine.least_fuel(), "{few}");
    continue_script(
        &mut engine,
        r#"
        LAG w       => "26 %"
        CHORE       => (true)
        @ana LAG w  => (waits)
        .sleep 0
        @ana        => "none"
        CHORE       => (true)
    "#,
    );
    assert_eq!(engine.run("COPIES w").matches('=').count(), 1_000);
}

#[test]
fn expiry_runs_the_trigger_in_its_own_step_and_gets_past_an_error() {
    watching(
        r#"
        .repeat 2 SET a:{n} 1 PX 10
        POISON a:2 ERR       => OK
        CALLS                => "0 w a:1 Changed(expire), 0 w a:2 Changed(expire)"
        .wait 20
        HOUSEKEEPING-PART 0  => (nil)
        CALLS                => "0 w a:1 Expired"
        .messages            => (none)
        .sleep 5000
        LAG w                => "1 failed: key 'a:2': ERR poisoned"
        POISON a:2 NONE      => OK
        .sleep 8000
        CALLS                => "0 w a:2 Expired"
        LAG w                => "none"
        COPIES w             => ""
    "#,
    );
}

#[test]
fn the_trigger_sees_an_expiry_that_a_failed_command_of_a_script_has_found() {
    run_script(
        &calling::ENGINE,
        r#"
        .sleep 0
        FOLLOW w a:                                   => OK
        CALLS                                         => ""
        SET a:1 1 PX 10                               => OK
        CALLS                                         => "0 w a:1 Changed(expire)"
        .wait 20
        EVAL "redis.pcall('blank', 'a:1') return 1" 0 => (integer) 1
        .sleep 5000
        CALLS                                         => "0 w a:1 Expired"
    "#,
    );
}

#[test]
fn a_trigger_that_panics_stops_neither_expiry_nor_writes_nor_the_catch_up() {
    let mut engine = run_script(
        &alone::ENGINE,
        ".repeat 700 SET a:{n} 1 PX 100 \n FOLLOW w a: => OK \n .sleep 0 \n POISON a:345 PANIC => OK \n .wait 200",
    );
    continue_script(&mut engine, "SET a:344 1 => OK \n .repeat 100 SET b 1 => OK \n SET a:9 1 PX 10 => OK");
    lead(&mut engine, 1, 3_000);
    assert_eq!(stored_keys(&engine, 0), 2);
    lead(&mut engine, 1, 10_000);
    let lag = engine.run("LAG w");
    assert!(lag.starts_with("\"1 failed: key 'a:345': the trigger has panicked"), "{lag}");
    assert_eq!(engine.run("COPIES w").matches('=').count(), 2);
    continue_script(&mut engine, "POISON a:345 NONE => OK \n SET a:345 2 => OK \n LAG w => \"none\"");
}

#[test]
fn only_an_absence_causes_a_new_catch_up() {
    let mut engine = watching("MSET a:1 1 a:2 2 => OK");
    engine.run("CALLS");
    engine.upgrade(&all::ENGINE);
    engine.rollback();
    continue_script(&mut engine, "LAG w => \"none\" \n .sleep 5000 \n CALLS => \"\"");
    engine.upgrade(&redis_commands::ENGINE);
    engine.run("RENAME a:1 a:3");
    engine.rollback();
    continue_script(&mut engine, "LAG w => \"0 %\" \n .sleep 0 \n LAG w => \"none\"");
    assert!(engine.run("CALLS").contains("0 w  Reset, 0 w a:2 Existing, 0 w a:3 Existing"));
}

#[test]
fn the_writes_of_a_trigger_reach_other_modules_and_end() {
    run_script(
        &all::ENGINE,
        r#"
        .sleep 0
        FOLLOW w p: q: => OK
        CALLS          => ""
        SET e:1 5      => OK
        CALLS          => "0 w p:1 Changed(incrby)"
        LAG w          => "0 %"
        GET e:1        => "5"
        .repeat 2 HOUSEKEEPING-PART 2
        CALLS          => "0 w q:1 Changed(incrby)"
        LAG w          => "none"
    "#,
    );
}

#[test]
fn a_base_without_a_key_table_is_caught_up_with_scan() {
    let mut engine = run_script(&kv::ENGINE, ".repeat 300 MSET k{n} 1 other{n} 1");
    engine.upgrade(&on_kv::ENGINE);
    continue_script(
        &mut engine,
        "CENSUS => (nil) \n SET k0 1 PX 500 => OK \n .sleep 0 \n CENSUS => (integer) 301 \n .sleep 2000 \n CENSUS => (integer) 300",
    );
    engine.upgrade(&on_kv::earlier::ENGINE);
    engine.run("DEL k1");
    engine.rollback();
    continue_script(&mut engine, "CENSUS => (nil) \n .sleep 0 \n CENSUS => (integer) 299");
    continue_script(&mut engine, "FLUSHALL => OK \n CENSUS => (integer) 0");
}

#[test]
fn the_number_and_size_of_watches_are_limited() {
    let mut engine = TestEngine::new(&alone::ENGINE);
    let refusal = |engine: &mut TestEngine, name: &str, prefix: &str| engine.call(&["SKIP", name, prefix]).unwrap_err();
    assert!(refusal(&mut engine, &"n".repeat(70_000), "a").contains("at most 4 KiB"));
    assert!(refusal(&mut engine, "n", &"p".repeat(70_000)).contains("at most 4 KiB"));
    let long = "p".repeat(4_000);
    let added = (0..200).take_while(|number| engine.call(&["SKIP", &number.to_string(), &long]).is_ok()).count();
    assert_eq!(added, 130);
    assert!(refusal(&mut engine, "n", &long).contains("remove some first"));
    assert_eq!(engine.call(&["LAG", &"n".repeat(70_000)]), Ok(b"_\r\n".to_vec()));
}
