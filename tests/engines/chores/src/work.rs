//! The commands of `chores`.

use outboard_sdk::call::AnyReply;
use outboard_sdk::{Command, Key, OneOrMore, ReadAccess, Result, Store, Table, Value, View, command, commands};

pub(crate) const COMMANDS: &[Command] = commands![
    fault,
    pile,
    piled,
    housekeeping,
    housekeeping_due,
    later,
    after,
    cancel,
    many,
    note,
    notes,
    tick,
    ticks,
    flaky
];

const TEXTS: Table<String> = Table::new(0);
const NUMBERS: Table<u64> = Table::new(1);
const PILE: u32 = 2;

/// FAULT how -- lets housekeeping fail in this way, or work again with `none`. With `mended`, FLAKY
/// succeeds.
#[command(write)]
fn fault(store: &mut Store, how: String) -> Result<()> {
    TEXTS.put(store, b"fault", &how);
    Ok(())
}

fn current_fault(store: &impl ReadAccess) -> Result<String> {
    Ok(TEXTS.get(store, b"fault")?.unwrap_or_default())
}

fn misbehave(how: &str) -> Result<()> {
    match how {
        "panics" => panic!("dropped the broom"),
        "errs" => Err("ERR no broom".into()),
        "spins" => loop {
            std::hint::black_box(());
        },
        _ => Ok(()),
    }
}

/// PILE count -- adds records, which housekeeping removes one at a time.
#[command(write)]
fn pile(store: &mut Store, count: u32) -> Result<()> {
    (0..count).for_each(|number| store.put(PILE, &number.to_be_bytes(), b""));
    Ok(())
}

/// PILED -- how many of them are left.
#[command(read)]
fn piled(store: &View) -> Result<u64> {
    Ok(store.pages(PILE, b"", None).count() as u64)
}

/// HOUSEKEEPING -- removes a record of the pile.
#[command(write)]
fn housekeeping(store: &mut Store) -> Result<AnyReply> {
    let fault = current_fault(store)?;
    misbehave(&fault)?;
    if let Some((key, _)) = store.scan(PILE, b"", None, 1).pop().filter(|_| fault != "idles") {
        store.remove(PILE, &key);
    }
    housekeeping_due(&store.view())
}

/// HOUSEKEEPING-DUE -- 0 while there is a pile, or nil.
#[command(read, name = "HOUSEKEEPING-DUE")]
fn housekeeping_due(store: &View) -> Result<AnyReply> {
    let fault = current_fault(store)?;
    misbehave(fault.strip_prefix("due-").unwrap_or_default())?;
    if fault == "due-babbles" {
        return Ok(AnyReply::Status("soon".to_owned()));
    }
    Ok(if store.scan(PILE, b"", None, 1).is_empty() { AnyReply::Nil } else { AnyReply::Integer(0) })
}

/// LATER name ms word [word ...] -- schedules a command.
#[command(write)]
fn later(store: &mut Store, name: Value, delay_ms: u64, words: OneOrMore<Value>) -> Result<()> {
    store.schedule_as(name, store.now_ms() + delay_ms, words)
}

/// AFTER key ms word [word ...] -- schedules a command, with the key as its name.
#[command(write)]
fn after(store: &mut Store, key: Key, delay_ms: u64, words: OneOrMore<Value>) -> Result<()> {
    store.schedule_as(key, store.now_ms() + delay_ms, words)
}

/// CANCEL name -- cancels that; 1 if it was pending.
#[command(write)]
fn cancel(store: &mut Store, name: Value) -> Result<i64> {
    Ok(store.cancel_timer(name).into())
}

/// MANY first count -- schedules TICK for a moment long ago, with consecutive numbers.
#[command(write)]
fn many(store: &mut Store, first: u64, count: u64) -> Result<()> {
    (first..first + count).try_for_each(|number| store.schedule(1, ("TICK", number)))
}

/// TICK number -- counts, and fails unless the number is the count so far.
#[command(write)]
fn tick(store: &mut Store, number: u64) -> Result<()> {
    if ticks(&store.view())? != number {
        return Err("ERR out of order".into());
    }
    NUMBERS.put(store, b"ticks", &(number + 1));
    Ok(())
}

/// TICKS -- that count.
#[command(read)]
fn ticks(store: &View) -> Result<u64> {
    Ok(NUMBERS.get(store, b"ticks")?.unwrap_or(0))
}

/// NOTE key -- appends the key and the selected database to the notes.
#[command(write)]
fn note(store: &mut Store, key: Key) -> Result<()> {
    let notes = format!("{}{}{},", notes(&store.view())?, key.escape_ascii(), store.context().database);
    TEXTS.put(store, b"notes", &notes);
    Ok(())
}

/// NOTES -- all notes.
#[command(read)]
fn notes(store: &View) -> Result<String> {
    Ok(TEXTS.get(store, b"notes")?.unwrap_or_default())
}

/// FLAKY how -- makes a note, and then fails in this way.
#[command(write)]
fn flaky(store: &mut Store, how: String) -> Result<()> {
    note(store, Key(how.clone().into_bytes()))?;
    if current_fault(store)? == "mended" { Ok(()) } else { misbehave(&how) }
}
