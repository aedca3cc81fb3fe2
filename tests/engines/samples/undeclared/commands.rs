// What the engines beside this file share.

use outboard_sdk::{Counter, Key, Result, Row, Rows, Store, Table, View, command};

#[derive(Row)]
struct Page {
    #[key]
    path: Key,
    #[index]
    id: u64,
}

/// The tests change this number in the component.
const TOTALS: Table<i64> = Table::new(7_654);
/// Has the number of `PAGES`, but only decodes, as the table of an old layout does.
const OLD: Table<i64> = Table::new(0);

/// VISIT page -- counts a visit.
#[command(write)]
fn visit(store: &mut Store, path: Key) -> Result<i64> {
    let total = TOTALS.get(store, &path)?.unwrap_or(0) + 1;
    TOTALS.put(store, &path, &total);
    let id = IDS.next(store);
    PAGES.put(store, &Page { path, id })?;
    Ok(total)
}

/// DECODE bytes -- the number in eight bytes.
#[command(read)]
fn decode(_: &View, bytes: Key) -> Result<i64> {
    OLD.unpack(bytes.to_vec())
}

/// SMASH -- writes a record that is no row into the table of rows.
#[command(write)]
fn smash(store: &mut Store) -> Result<()> {
    store.put(0, b"", b"no row");
    Ok(())
}
