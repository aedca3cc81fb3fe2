//! Creates indexes as the released module did, in the layout `search/1`.

use outboard_sdk::testing::TestEngine;
use outboard_sdk::{Result, Store, command};
use redis_commands as redis;

use crate::call;

outboard_sdk::engine! { name: "search", version: "0.0.1", extends: redis::ENGINE, reads: ["search/2"], commands: [strip] }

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

/// All indexes have to catch up afterwards.
pub(crate) fn create(engine: &mut TestEngine, name: &str, definition: &str) {
    assert_eq!(engine.run(&format!("FT.CREATE {name} {definition}")), "OK");
    let fields = definition.split(' ').filter(|word| ["TAG", "TEXT", "NUMERIC"].contains(word)).count();
    engine.upgrade(&ENGINE);
    call(engine, &["STRIP", name, &fields.to_string()]);
    engine.upgrade(&crate::ENGINE);
}
