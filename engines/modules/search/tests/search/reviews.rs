//! Indexes from which an earlier version of the module has left out documents.

use outboard_sdk::rows::Encoding;
use outboard_sdk::testing::TestEngine;
use outboard_sdk::triggers::Change;
use outboard_sdk::{Field, Result, Store};
use redis_commands as redis;

use crate::{call, resp2_engine};

const INDEXES: u32 = 0;

outboard_sdk::engine! {
    name: "search", version: "0.0.1", extends: redis::ENGINE, reads: ["search/2", "search/3"],
    on_change: { leave_out: { keys: watches, definitions: INDEXES, derives: 2_000..3_024, revision: 1 } },
}

/// Stores what version 0.3 stores for a new key that is beyond a limit or does not fit the schema: an
/// id, an entry without terms, and one more failure.
fn leave_out(store: &mut Store, change: &Change) -> Result<()> {
    let definition = store.get(INDEXES, &[&change.database.to_be_bytes(), change.watch].concat()).expect("an index");
    let table = u32::from_le_bytes(*definition.first_chunk().expect("the number of a table"));

    let mut state = store.get(table, &[0]).expect("a state");
    let (counters, _) = state.as_chunks_mut::<8>();
    for counter in &mut counters[..2] {
        *counter = (u64::from_le_bytes(*counter) + 1).to_le_bytes();
    }
    let id = u64::from_le_bytes(counters[0]).to_be_bytes();
    store.put(table, &[0], &state);

    let mut entry = Vec::new();
    change.key.to_vec().write(&mut entry, Encoding::Compact);
    entry.extend([0; 4]);
    store.put(table, &[&[1], change.key].concat(), &id);
    store.put(table, &[&[2], &id[..]].concat(), &entry);
    Ok(())
}

/// Returns an engine with 1,000 documents in database 3. There are too many gaps between their ids for
/// one step of a review.
fn engine() -> TestEngine {
    let mut engine = resp2_engine();
    engine.run(".limits full");
    engine.context_mut().database = 3;
    engine.run("FT.CREATE i SCHEMA n NUMERIC t TEXT NOSTEM");
    for number in 0..2_000 {
        call(&mut engine, &["HSET", &format!("k{number}"), "n", "1"]);
    }
    for number in (0..2_000).step_by(2) {
        call(&mut engine, &["DEL", &format!("k{number}")]);
    }
    engine
}

fn write_earlier(engine: &mut TestEngine, command: &[&str]) {
    engine.upgrade(&ENGINE);
    call(engine, command);
    engine.upgrade(&crate::ENGINE);
}

fn count(engine: &mut TestEngine) -> String {
    call(engine, &["FT.SEARCH", "i", "@n:[1 1]", "LIMIT", "0", "0"]).remove(0)
}

#[test]
fn a_document_that_was_left_out_is_found_and_no_search_answers_without_it() {
    let mut engine = engine();
    engine.run("FT.ALTER i SCHEMA ADD g TAG");
    engine.sleep_ms(0);

    for (key, documents) in [("first", "1001"), ("after a rollback", "1002")] {
        write_earlier(&mut engine, &["HSET", key, "n", "1"]);
        // A failure of the present version must not hide the earlier one.
        engine.run("HSET misfit n many");
        assert!(call(&mut engine, &["FT.INFO", "i"]).join(" ").contains(" indexing 1 "));
        assert!(engine.run("FT.DROPINDEX i DD").starts_with("(error) TRYAGAIN"));

        let mut steps = 0..100;
        while count(&mut engine).starts_with("TRYAGAIN") {
            steps.next().expect("the review ends");
            call(&mut engine, &["HOUSEKEEPING"]);
        }
        assert_eq!(count(&mut engine), documents);
    }
}

#[test]
fn documents_that_do_not_fit_cause_no_catch_up() {
    let mut engine = engine();
    write_earlier(&mut engine, &["HSET", "misfit", "n", "many"]);
    assert_eq!(engine.run("@ana FT.SEARCH i * LIMIT 0 0"), "(waits)");
    engine.sleep_ms(1);
    assert_eq!(engine.run("@ana"), outboard_sdk::testing::show(b"*1\r\n:1000\r\n"));

    // A catch-up would count the failure again.
    let info = call(&mut engine, &["FT.INFO", "i"]).join(" ");
    assert!(info.contains("hash_indexing_failures 1 indexing 0 percent_indexed 1 "), "{info}");
}

#[test]
fn a_document_that_is_still_beyond_a_limit_makes_searches_fail() {
    let mut engine = engine();
    let words: String = (0..66_000).map(|number| format!("w{number} ")).collect();
    write_earlier(&mut engine, &["HSET", "wordy", "n", "1", "t", &words]);
    engine.sleep_ms(0);
    let error = engine.run("FT.SEARCH i *");
    assert!(error.contains("key 'wordy'") && error.contains("more than 65536 different words"), "{error}");

    engine.run("HDEL wordy t");
    assert_eq!(count(&mut engine), "1001");
}
