//! A diary with timers, a second layout of it, and two extensions.

use outboard_sdk::{Key, OneOrMore, ReadAccess, Result, Store, Table, Value, View, command};

outboard_sdk::engine! {
    name: "diary", version: "0.1.0", layout: "diary/1", databases: 2,
    commands: [later, named, cancel, note, notes, again, refuse, housekeeping, housekeeping_due],
}

const NOTES: Table<String> = Table::new(0);

/// LATER ms word [word ...] -- schedules a command.
#[command(write)]
fn later(store: &mut Store, delay_ms: i64, words: OneOrMore<Value>) -> Result<()> {
    store.schedule(store.now_ms().saturating_add_signed(delay_ms), words)
}

/// NAMED name ms word [word ...] -- the same with a name.
#[command(write)]
fn named(store: &mut Store, name: Value, delay_ms: u64, words: OneOrMore<Value>) -> Result<()> {
    store.schedule_as(name, store.now_ms() + delay_ms, words)
}

/// CANCEL name -- cancels a timer.
#[command(write)]
fn cancel(store: &mut Store, name: Value) -> Result<bool> {
    Ok(store.cancel_timer(name))
}

/// NOTE key -- notes the key, the database and the milliseconds of the time.
#[command(write)]
fn note(store: &mut Store, key: Key) -> Result<()> {
    let note = format!("{}/{}@{} ", key.escape_ascii(), store.context().database, store.now_ms() % 100_000);
    let notes = NOTES.get(store, b"")?.unwrap_or_default() + &note;
    NOTES.put(store, b"", &notes);
    Ok(())
}

/// NOTES -- all notes.
#[command(read)]
fn notes(store: &View) -> Result<String> {
    Ok(NOTES.get(store, b"")?.unwrap_or_default().trim_end().to_owned())
}

/// AGAIN -- schedules itself for a time long ago.
#[command(write)]
fn again(store: &mut Store) -> Result<()> {
    note(store, Key(b"again".to_vec()))?;
    store.schedule_as("again", 0, "AGAIN")
}

/// REFUSE [key] -- fails, after a note.
#[command(write)]
fn refuse(store: &mut Store, key: Option<Key>) -> Result<()> {
    key.map(|key| note(store, key)).transpose()?;
    Err("ERR refused".into())
}

/// HOUSEKEEPING -- has no work.
#[command(write)]
fn housekeeping(store: &mut Store) -> Result<Option<u64>> {
    housekeeping_due(&store.view())
}

/// HOUSEKEEPING-DUE -- the end of time.
#[command(read, name = "HOUSEKEEPING-DUE")]
fn housekeeping_due(_: &View) -> Result<Option<u64>> {
    Ok(Some(9_000_000_000_000))
}

/// It has no command AGAIN, and its conversions know only the notes.
pub mod second {
    use outboard_sdk::{Converted, Record, Result};

    outboard_sdk::engine! {
        name: "diary", version: "0.2.0", layout: "diary/2", databases: 2,
        converts: ["diary/1" => { forward: { _ => only_notes }, back: { _ => only_notes } }],
        commands: [super::later, super::cancel, super::note, super::notes, super::refuse],
    }

    fn only_notes(record: Record, converted: &mut Converted) -> Result<()> {
        converted.put(0, record.key, record.value);
        Ok(())
    }
}

/// An extension without housekeeping.
pub mod middle {
    use outboard_sdk::{OneOrMore, Result, Store, Value, command};

    outboard_sdk::engine! { name: "middle", version: "0.1.0", extends: super::ENGINE, commands: [mine] }

    /// MINE name ms word [word ...] -- like NAMED, in the tables of this extension.
    #[command(write)]
    fn mine(store: &mut Store, name: Value, delay_ms: u64, words: OneOrMore<Value>) -> Result<()> {
        store.schedule_as(name, store.now_ms() + delay_ms, words)
    }
}

/// An extension of that one, whose housekeeping fails.
pub mod broken {
    use outboard_sdk::{Result, Store, View, command};

    outboard_sdk::engine! {
        name: "broken", version: "0.1.0", extends: super::middle::ENGINE, commands: [housekeeping, housekeeping_due],
    }

    /// HOUSEKEEPING -- fails.
    #[command(write)]
    fn housekeeping(_: &mut Store) -> Result<Option<u64>> {
        Err("ERR broken".into())
    }

    /// HOUSEKEEPING-DUE -- always.
    #[command(read, name = "HOUSEKEEPING-DUE")]
    fn housekeeping_due(_: &View) -> Result<Option<u64>> {
        Ok(Some(7))
    }
}
