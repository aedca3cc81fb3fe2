//! An engine that describes whatever tables a test writes into [`DECLARATION`]. The test encodes
//! the records itself.

mod rows;

use outboard_sdk::bindings::exports::outboard::engine::{commands, conversion};
use outboard_sdk::bindings::outboard::engine::types::{Change, Context, Conversion, Layout, Manifest, Moment};
use outboard_sdk::guest::{ExportedEngine, optional};
use outboard_sdk::{Engine, ReadAccess, Result, Store, Value, View, command};
use std::hint::black_box;

outboard_sdk::engine! {
    name: "any", version: "1.0.0", layout: "any/1", library: true,
    commands: [put, remove, list, peek, poke, later, ring, chime],
}

const MARKER: &[u8] = b"the declaration: ";

/// After the marker: the fields of [`Declaration`], each followed by a semicolon, and then spaces.
static DECLARATION: [u8; 16_384] = {
    let mut text = [b' '; _];
    text.split_at_mut(MARKER.len()).0.copy_from_slice(MARKER);
    text
};

struct Declaration {
    layout: Layout,
    /// Tells the engine from all others.
    id: u32,
    /// The one of RING and CHIME that the engine has, and its number of arguments.
    timer: (&'static str, u32),
    tables: &'static str,
    /// The tables of the layout before, if the engine converts them.
    earlier: &'static str,
}

fn declaration() -> Declaration {
    let text = str::from_utf8(&black_box(&DECLARATION)[MARKER.len()..]).unwrap_or_default();
    let mut fields = Some(text).filter(|text| text.contains(';')).unwrap_or("any;1;0;RING;1").split(';');
    let [layout, number, id, timer, arguments, tables, earlier] = [(); 7].map(|()| fields.next().unwrap_or_default());
    let [number, id, arguments] = [number, id, arguments].map(|digits| digits.parse().unwrap_or_default());
    Declaration { layout: Layout { name: layout.to_owned(), number }, id, timer: (timer, arguments), tables, earlier }
}

/// PUT table key value -- stores a record.
#[command(write)]
fn put(store: &mut Store, table: u32, key: Value, value: Value) -> Result<()> {
    store.put(table, &key, &value);
    Ok(())
}

/// REMOVE table key -- removes a record.
#[command(write)]
fn remove(store: &mut Store, table: u32, key: Value) -> Result<u32> {
    Ok(store.delete(table, &key).into())
}

/// LIST table -- the keys and values of the first thousand records.
#[command(read)]
fn list(store: &View, table: u32) -> Result<Vec<Vec<u8>>> {
    Ok(store.scan(table, b"", None, 1_000).into_iter().flat_map(|(key, value)| [key, value]).collect())
}

/// PEEK id -- panics in the engine with this id.
#[command(read)]
fn peek(_store: &View, id: u32) -> Result<()> {
    assert!(id != declaration().id, "a mistake");
    Ok(())
}

/// POKE id -- the same as a write.
#[command(write)]
fn poke(store: &mut Store, id: u32) -> Result<()> {
    peek(&store.view(), id)
}

/// LATER name [word ...] -- schedules a command for tomorrow, or cancels the timer with this name.
#[command(write)]
fn later(store: &mut Store, name: String, words: Vec<String>) -> Result<()> {
    store.cancel_timer(&name);
    if words.is_empty() { Ok(()) } else { store.schedule_as(&name, store.now_ms() + 86_400_000, words) }
}

/// RING [word ...] -- does nothing.
#[command(write)]
fn ring(_store: &mut Store, _words: Vec<String>) -> Result<()> {
    Ok(())
}

/// CHIME [word ...] -- does nothing.
#[command(write)]
fn chime(_store: &mut Store, _words: Vec<String>) -> Result<()> {
    Ok(())
}

/// The same engine, with imports into the described tables.
struct Importing;

impl ExportedEngine for Importing {
    const ENGINE: &'static Engine = &ENGINE;
    const IMPORTS: Option<&'static outboard_sdk::rows::import::Part> = Some(rows::IMPORTS);
}

/// [`ENGINE`](static@ENGINE) with the declaration.
pub struct Declared;

outboard_sdk::export!(Declared);

impl optional::Guest for Declared {
    const OFFERS: optional::Offers = <Importing as optional::Guest>::OFFERS;

    fn definition() -> &'static optional::Definition {
        <Importing as optional::Guest>::definition()
    }
}

impl commands::Guest for Declared {
    fn describe() -> Manifest {
        let (Declaration { layout, timer: (timer, count), earlier, .. }, mut manifest) =
            (declaration(), Importing::describe());
        manifest.commands.retain(|it| it.name == timer || !["RING", "CHIME"].contains(&&*it.name));
        for command in manifest.commands.iter_mut().filter(|command| command.name == timer) {
            (command.arguments_min, command.arguments_max) = (count, Some(count));
        }
        if !earlier.is_empty() {
            let before = Layout { number: layout.number - 1, ..layout.clone() };
            let both = [(before.clone(), layout.clone()), (layout.clone(), before)];
            manifest.converts = both.map(|(source, target)| Conversion { source, target }).into();
        }
        Manifest { layout, ..manifest }
    }

    fn describe_tables() -> String {
        declaration().tables.to_owned()
    }

    fn open() {}

    fn apply(at: Moment, context: Context, command: Vec<u8>) -> std::result::Result<Vec<u8>, String> {
        <ENGINE as commands::Guest>::apply(at, context, command)
    }

    fn query(at: Moment, context: Context, command: Vec<u8>) -> std::result::Result<Vec<u8>, String> {
        <ENGINE as commands::Guest>::query(at, context, command)
    }
}

impl conversion::Guest for Declared {
    fn convert(source: Layout, target: Layout, changes: Vec<Change>) -> std::result::Result<(), String> {
        rows::convert(source.number > target.number, changes).ok_or_else(|| "ERR there is no such variant".to_owned())
    }

    fn records(_: Option<(u32, Vec<u8>)>, _: u32) -> Vec<Change> {
        Vec::new()
    }

    fn exceptions(source: Layout, target: Layout) -> Vec<conversion::Exception> {
        let fate = if source.number > target.number { conversion::Fate::Dropped } else { conversion::Fate::Rebuilt };
        rows::index_tables().into_iter().map(|table| conversion::Exception { table, fate }).collect()
    }
}
