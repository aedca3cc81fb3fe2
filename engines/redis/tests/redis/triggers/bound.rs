//! Timers that are bound to a key.

use outboard_sdk::Result;
use outboard_sdk::testing::{TestEngine, continue_script, run_script};
use outboard_sdk::triggers::{KeyView, Output};
use redis_commands as redis;

use super::holds;
use super::rules::failure;

/// The seat 1 is held for a second.
fn holding() -> TestEngine {
    let mut engine = run_script(&holds::ENGINE, ".sleep 0");
    engine.run(&format!("HSET seat:1 row 7 holder ana held_until_ms {}", engine.now_ms() + 1_000));
    engine
}

fn pending(engine: &mut TestEngine) -> String {
    engine.run("HOUSEKEEPING-TIMERS-DUE PENDING").lines().nth(1).expect("a count").replace("2) (integer) ", "")
}

#[test]
fn a_timer_follows_its_key() {
    for (lines, places) in [
        ("RENAME seat:1 seat:2", &[(0, "seat:2")][..]),
        ("RENAME seat:1 aside; RENAME aside seat:2", &[(0, "seat:2")]),
        ("MOVE seat:1 3", &[(3, "seat:1")]),
        ("COPY seat:1 seat:2; COPY seat:1 seat:3 DB 1", &[(0, "seat:1"), (0, "seat:2"), (1, "seat:3")]),
        ("SWAPDB 0 5", &[(5, "seat:1")]),
        ("EVAL redis.call('restore','seat:2',0,redis.call('dump','seat:1')) 0; DEL seat:1", &[(0, "seat:2")]),
    ] {
        let mut engine = holding();
        lines.split("; ").for_each(|line| drop(engine.call(&Vec::from_iter(line.split(' '))).expect(line)));
        for (sleep_ms, fields) in [(999, 3), (1, 1)] {
            engine.sleep_ms(sleep_ms);
            assert_eq!(pending(&mut engine), if fields == 3 { places.len() } else { 0 }.to_string(), "{lines}");
            for (database, key) in places {
                continue_script(&mut engine, &format!(".select {database} \n HLEN {key} => (integer) {fields}"));
            }
        }
    }
}

#[test]
fn a_timer_follows_a_key_that_was_renamed_while_its_module_was_away() {
    let mut engine = holding();
    engine.upgrade(&redis::ENGINE);
    continue_script(&mut engine, "RENAME seat:1 seat:2 => OK \n HSET seat:1 holder bo => (integer) 1 \n .sleep 5000");
    engine.rollback();
    continue_script(&mut engine, ".sleep 1000 \n HLEN seat:2 => (integer) 1 \n HGET seat:1 holder => \"bo\"");
}

#[test]
fn a_timer_ends_with_its_key_and_leaves_a_successor_alone() {
    for line in ["DEL seat:1", "FLUSHALL", "SWAPDB 0 1", "PEXPIRE seat:1 1", "HDEL seat:1 held_until_ms"] {
        for runs_housekeeping in [true, false] {
            let mut engine = holding();
            engine.run(line);
            engine.advance_ms(2);
            if runs_housekeeping {
                engine.sleep_ms(0);
                assert_eq!(pending(&mut engine), if line == "SWAPDB 0 1" { "1" } else { "0" }, "{line}");
            }
            engine.run("HSET seat:1 holder bo");
            engine.advance_ms(1_000);
            engine.run("HOUSEKEEPING-TIMERS PENDING 9 1");
            assert_eq!(engine.run("HGET seat:1 holder"), r#""bo""#, "{line}");
        }
    }
}

mod reminders {
    use super::*;

    outboard_sdk::module! { name: "reminders", version: "1.0.0", extends: redis::ENGINE, derives: { "*" => remind } }

    /// The timer of a string postpones itself. That of a list leaves its key as it is.
    fn remind(key: &KeyView, out: &mut Output) -> Result<()> {
        match &*key.read::<String>(("TYPE",))? {
            "list" => out.schedule(0, ("SADD", "reminded", key.name())),
            _ => out.schedule(key.read(("GET",))?, ("INCRBY", key.name(), 100)),
        }
        Ok(())
    }
}

mod renamed {
    use super::*;
    use outboard_sdk::{Key, Store, command};

    outboard_sdk::module! {
        name: "holds", version: "0.2.0", extends: redis::ENGINE, derives: { "seat:*" => end_hold }, commands: [free],
    }

    fn end_hold(key: &KeyView, out: &mut Output) -> Result<()> {
        out.schedule(key.read(("HGET", "held_until_ms"))?, ("FREE", key.name()));
        Ok(())
    }

    /// FREE seat -- deletes a seat.
    #[command(write)]
    fn free(store: &mut Store, seat: Key) -> Result<()> {
        store.call(("DEL", seat))
    }
}

#[test]
fn a_timer_with_a_new_command_stops_no_rollback() {
    let mut engine = holding();
    engine.upgrade(&renamed::ENGINE);
    engine.sleep_ms(0);
    engine.rollback();
    continue_script(&mut engine, ".sleep 2000 \n HLEN seat:1 => (integer) 1");
}

#[test]
fn a_timer_repeats_if_its_command_stores_the_next_time() {
    let mut engine = run_script(&reminders::ENGINE, ".sleep 0");
    let start_ms = engine.now_ms();
    let story = format!("SET a {start_ms} => OK \n .sleep 250 \n RENAME a b => OK \n .sleep 200");
    continue_script(&mut engine, &format!("{story} \n GET b => \"{}\" \n EXISTS a => (integer) 0", start_ms + 500));
}

#[test]
fn a_timer_that_would_run_again_after_a_rename_fails() {
    let message = failure(|| drop(run_script(&reminders::ENGINE, "RPUSH a 1 => (integer) 1 \n .sleep 1")));
    assert!(message.contains("the key 'a' still derives this timer; let the command change"), "{message}");
}
