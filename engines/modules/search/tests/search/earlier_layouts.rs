//! Creates indexes as the released modules did, in the layouts `search/1` and `search/2`.

use outboard_sdk::testing::TestEngine;
use outboard_sdk::{Result, Store, command};
use redis_commands as redis;

use crate::call;

outboard_sdk::engine! {
    name: "search", version: "0.0.1", extends: redis::ENGINE, reads: ["search/2", "search/3"],
    commands: [strip, unflag],
}

/// STRIP index fields -- empties an index, and cuts off what `search/2` has added to its definition.
#[command(write)]
fn strip(store: &mut Store, index: String, fields: u32) -> Result<()> {
    let key = [&[0; 4], index.as_bytes()].concat();
    let definition = store.get(0, &key).expect("a definition");
    store.put(0, &key, &definition[..definition.len() - 10 - 9 * fields as usize]);
    let table = u32::from_le_bytes(*definition.first_chunk().expect("the number of a table"));
    store.clear(table);
    store.put(table, &[0], &[0; 19]);
    Ok(())
}

/// UNFLAG index dimensions -- clears the flag that makes the VECTOR fields of this size adaptive.
#[command(write)]
fn unflag(store: &mut Store, index: String, dimensions: u32) -> Result<()> {
    let key = [&[0; 4], index.as_bytes()].concat();
    let mut definition = store.get(0, &key).expect("a definition");
    for traits in 3..definition.len() {
        if definition[traits - 3..traits] == [4, dimensions as u8, (dimensions >> 8) as u8] {
            definition[traits] &= !0x20;
        }
    }
    store.put(0, &key, &definition);
    Ok(())
}

/// Gives the VECTOR fields of an empty index the form of `search/2`.
pub(crate) fn fix_centers(engine: &mut TestEngine, name: &str, dimensions: usize) {
    engine.upgrade(&ENGINE);
    call(engine, &["UNFLAG", name, &dimensions.to_string()]);
    engine.upgrade(&crate::ENGINE);
    engine.sleep_ms(0);
}

/// Creates an index of `search/1`. All indexes have to catch up afterwards.
pub(crate) fn create_first(engine: &mut TestEngine, name: &str, definition: &str) {
    assert_eq!(engine.run(&format!("FT.CREATE {name} {definition}")), "OK");
    let fields = definition.split(' ').filter(|word| ["TAG", "TEXT", "NUMERIC"].contains(word)).count();
    engine.upgrade(&ENGINE);
    call(engine, &["STRIP", name, &fields.to_string()]);
    engine.upgrade(&crate::ENGINE);
}
