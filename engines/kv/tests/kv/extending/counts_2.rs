//! The second version of `counts`. It has the totals as text, and the times in further tables.

use outboard_sdk::{Converted, Key, Pieces, Record, Result, Store, Table, command, indexed};

outboard_sdk::engine! {
    name: "counts",
    version: "0.2.0",
    extends: kv_commands::ENGINE,
    layout: "counts/2",
    converts: ["counts/1" => {
        forward: { NUMBERS => to_text },
        back: { [TEXTS, FIRST] => merge(NUMBERS, to_number), LAST => dropped },
    }],
    commands: [visit],
}

const NUMBERS: Table<i64> = Table::new(0);
const TEXTS: Table<String> = Table::new(0);
const FIRST: Table<u64> = Table::new(1);
const LAST: Table<u64> = Table::new(indexed(2));

fn to_text(record: Record, converted: &mut Converted) -> Result<()> {
    converted.put(TEXTS.number(), record.key.clone(), NUMBERS.unpack(record.value)?.to_string());
    converted.put(FIRST.number(), record.key, [0; 8]);
    Ok(())
}

fn to_number(pieces: &Pieces, converted: &mut Converted) -> Result<()> {
    converted.put(NUMBERS.number(), pieces.key(), parsed(pieces.get(&TEXTS)?).to_le_bytes());
    Ok(())
}

fn parsed(text: Option<String>) -> i64 {
    text.and_then(|text| text.parse().ok()).unwrap_or(0)
}

/// VISIT page -- counts a visit, also in the key `all`, and returns the page's total.
#[command(write)]
fn visit(store: &mut Store, page: Key) -> Result<i64> {
    let (total, now_ms) = (parsed(TEXTS.get(store, &page)?) + 1, store.now_ms());
    TEXTS.put(store, &page, &total.to_string());
    if total == 1 {
        FIRST.put(store, &page, &now_ms);
    }
    LAST.put(store, &page, &now_ms);
    kv_commands::incr_by(store, "all", 1)?;
    Ok(total)
}
