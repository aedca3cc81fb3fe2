//! An engine that describes whatever tables a test writes into [`DECLARATION`]. The test encodes
//! the records itself.

use outboard_sdk::bindings::exports::outboard::engine::{commands, conversion};
use outboard_sdk::bindings::outboard::engine::types::{Change, Context, Layout, Manifest, Moment};
use outboard_sdk::guest::optional;
use outboard_sdk::{Result, Store, Value, View, command};
use std::hint::black_box;

outboard_sdk::engine! { name: "any", version: "1.0.0", layout: "any/1", commands: [put, remove, list], library: true }

const MARKER: &[u8] = b"the declaration: ";

/// After the marker: the name of the layout on one line, the description, and spaces.
static DECLARATION: [u8; 4_096] = {
    let mut text = [b' '; _];
    text.split_at_mut(MARKER.len()).0.copy_from_slice(MARKER);
    text
};

fn declaration() -> (&'static str, &'static str) {
    let text = str::from_utf8(&black_box(&DECLARATION)[MARKER.len()..]).unwrap_or_default();
    text.trim_end_matches(' ').split_once('\n').unwrap_or(("any", ""))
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

/// [`ENGINE`](static@ENGINE) with the declaration.
pub struct Declared;

outboard_sdk::export!(Declared);

impl optional::Guest for Declared {
    const OFFERS: optional::Offers = <ENGINE as optional::Guest>::OFFERS;

    fn definition() -> &'static optional::Definition {
        <ENGINE as optional::Guest>::definition()
    }
}

impl commands::Guest for Declared {
    fn describe() -> Manifest {
        Manifest { layout: Layout { name: declaration().0.to_owned(), number: 1 }, ..ENGINE::describe() }
    }

    fn describe_tables() -> String {
        declaration().1.to_owned()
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
    fn convert(_: Layout, _: Layout, _: Vec<Change>) -> std::result::Result<(), String> {
        Err("this engine converts no tables".to_owned())
    }

    fn records(_: Option<(u32, Vec<u8>)>, _: u32) -> Vec<Change> {
        Vec::new()
    }

    fn exceptions(_: Layout, _: Layout) -> Vec<conversion::Exception> {
        Vec::new()
    }
}
