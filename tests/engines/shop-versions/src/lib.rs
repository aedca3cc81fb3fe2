//! Many versions of one small shop in one component, each as a plain engine and as an extension of
//! `base`. A test chooses one by replacing [`CHOICE`] in the component.

mod rows;

use outboard_sdk::bindings::exports::outboard::engine::{commands, conversion};
use outboard_sdk::bindings::outboard::engine::types::{Change, Context, Layout, Manifest, Moment};
use outboard_sdk::{Counter, Key, ReadAccess, Result, Rows, Store, Table, Value, View, command};
use rows::*;
use std::hint::black_box;

/// The end of this text is `plain` or `extension`, two colons and a version; or `base`. With an
/// exclamation mark after it, the engine has no description, like those of earlier releases. With
/// `~` its manifest gives ADD another name, and with `+` one more argument.
static CHOICE: [u8; 64] = *b"the chosen shop: base                                           ";

fn choice() -> &'static str {
    str::from_utf8(&black_box(&CHOICE)[17..]).unwrap_or_default().trim_end()
}

mod base {
    use super::*;

    outboard_sdk::engine! { name: "base", version: "1.0.0", layout: "base/1", commands: [set, get, swap], library: true }

    /// SET key value -- stores a value.
    #[command(write)]
    fn set(store: &mut Store, key: Key, value: Value) -> Result<()> {
        store.put(0, &key, &value);
        Ok(())
    }

    /// GET key -- the value, or nil.
    #[command(read)]
    fn get(store: &View, key: Key) -> Result<Option<Vec<u8>>> {
        Ok(store.get(0, &key))
    }

    /// SWAPDB -- exchanges the values with those of a second table.
    #[command(write, name = "SWAPDB")]
    fn swap(store: &mut Store) -> Result<()> {
        store.swap(0, 1);
        Ok(())
    }
}

/// LATER ms [word ...] -- schedules a command.
#[command(write)]
fn later(store: &mut Store, ms: u64, words: Vec<String>) -> Result<()> {
    store.schedule(store.now_ms() + ms, words)
}

/// PEEK [word] -- panics, except in the first version, which rejects a word.
#[command(read)]
fn peek(_store: &View, word: Option<String>) -> Result<()> {
    assert!(choice().trim_end_matches('!').ends_with("::first"), "a mistake");
    word.map_or(Ok(()), |_| Err("ERR syntax error".into()))
}

/// POKE [word] -- the same as a write.
#[command(write)]
fn poke(store: &mut Store, word: Option<String>) -> Result<()> {
    peek(&store.view(), word)
}

macro_rules! engine {
    ($module:ident { $($table:ident: $kind:ty = $number:literal),* } $($fields:tt)*) => {
        pub(crate) mod $module {
            use crate::*;

            outboard_sdk::engine! {
                version: "1.0.0", tables: { $($table: $kind = $number),* }, library: true,
                commands: [add, remove, show, later, peek, poke], $($fields)*
            }

            /// ADD table number -- adds a record with this number to a table.
            #[command(write)]
            fn add(store: &mut Store, table: String, number: i64) -> Result<()> {
                let id = IDS.next(store);
                $(if table == stringify!($table) { return $table.add(store, id, number); })*
                Err("ERR no such table".into())
            }

            /// REMOVE id -- removes an open order.
            #[command(write)]
            fn remove(store: &mut Store, id: u64) -> Result<u32> {
                Ok(OPEN.remove(store, id).is_some().into())
            }

            /// SHOW -- all records.
            #[command(read)]
            fn show(store: &View) -> Result<String> {
                Ok([$(format!("{} {}", stringify!($table), $table.show(store))),*].join("; "))
            }
        }
    };
}

/// Declares the versions in both kinds, and `with_chosen!`, which calls a function of the chosen one.
macro_rules! versions {
    ($d:tt $($module:ident $tables:tt [$($fields:tt)*])*) => {
        mod plain { $(engine!($module $tables $($fields)*);)* }
        mod extension { $(engine!($module $tables extends: base::ENGINE, $($fields)*);)* }

        macro_rules! with_chosen {
            ($d interface:ident::$d function:ident $d arguments:tt) => {
                match choice().trim_end_matches(['!', '~', '+']).split_once("::") {
                    $(
                        Some(("plain", stringify!($module))) => {
                            <plain::$module::ENGINE as $d interface::Guest>::$d function $d arguments
                        }
                        Some(("extension", stringify!($module))) => {
                            <extension::$module::ENGINE as $d interface::Guest>::$d function $d arguments
                        }
                    )*
                    Some(_) | None => <base::ENGINE as $d interface::Guest>::$d function $d arguments,
                }
            };
        }
    };
}

versions! { $
    first { OPEN: Rows<Order> = 0, IDS: Counter = 1, PAID: Rows<Order> = 2, DEBTS: Table<i64> = 3 }
        [name: "shop", layout: "shop/1"]
    moved { OPEN: Rows<Order> = 0, IDS: Counter = 5, PAID: Rows<Order> = 6, DEBTS: Table<u64> = 3 }
        [name: "shop", layout: "shop/1"]
    smaller { OPEN: Rows<Without> = 0, IDS: Counter = 1, DEBTS: Table<i64> = 3 }
        [name: "shop", layout: "shop/1"]
    swapped { OPEN: Rows<Order> = 2, IDS: Counter = 1, PAID: Rows<Order> = 0, OWED: Table<i64> = 3 }
        [name: "shop", layout: "shop/1"]
    extended { OPEN: Rows<Extended> = 0, IDS: Counter = 1, PAID: Rows<Unique> = 2, DEBTS: Table<i64> = 3 }
        [name: "shop", layout: "shop/1"]
    noted { OPEN: Rows<Noted> = 0, IDS: Counter = 1, PAID: Rows<Order> = 2, DEBTS: Table<i64> = 3 }
        [name: "shop", layout: "shop/1"]
    renamed { OPEN: Rows<Order> = 0, IDS: Counter = 1, PAID: Rows<Order> = 2, DEBTS: Table<i64> = 3 }
        [name: "store", layout: "store/1"]
    renamed_with_layout { OPEN: Rows<Order> = 0, IDS: Counter = 1, PAID: Rows<Order> = 2, OWED: Table<i64> = 3 }
        [name: "store", layout: "shop/1"]
    wide { OPEN: Rows<Wide> = 0, IDS: Counter = 1, PAID: Rows<Order> = 2, DEBTS: Table<i64> = 3 }
        [name: "shop", layout: "shop/2",
         converts: ["shop/1" => { forward: { OPEN => rows(widen) }, back: { OPEN => rows(narrow) } }]]
    relabeled { OPEN: Rows<Relabeled> = 0, IDS: Counter = 1, PAID: Rows<Order> = 2, DEBTS: Table<i64> = 3 }
        [name: "shop", layout: "shop/1"]
    mislabeled { OPEN: Rows<Mislabeled> = 0, IDS: Counter = 1, PAID: Rows<Order> = 2, DEBTS: Table<i64> = 3 }
        [name: "shop", layout: "shop/1"]
    billed { OPEN: Rows<Billed> = 0, IDS: Counter = 1, PAID: Rows<Order> = 2, DEBTS: Table<i64> = 3, SEEN: Table<i64> = 4 }
        [name: "shop", layout: "shop/2",
         converts: ["shop/1" => { forward: { OPEN => rows(bill) }, back: { OPEN => rows(unbill), SEEN => dropped } }]]
    split { OPEN: Rows<Bare> = 0, IDS: Counter = 1, PAID: Rows<Order> = 2, DEBTS: Table<i64> = 3, SUMS: Rows<Sum> = 4 }
        [name: "shop", layout: "shop/2",
         converts: ["shop/1" => { forward: { OPEN => rows(divide) }, back: { [OPEN, SUMS] => merge(OPEN, join) } }]]
    bare { OPEN: Rows<Bare> = 0, IDS: Counter = 1, PAID: Rows<Order> = 2, DEBTS: Table<i64> = 3 }
        [name: "shop", layout: "shop/2", converts: ["shop/1" => { forward: { OPEN => rows(strip) } }]]
    wide_moved { OPEN: Rows<Wide> = 0, IDS: Counter = 1, PAID: Rows<Order> = 6, DEBTS: Table<u64> = 3 }
        [name: "shop", layout: "shop/2",
         converts: ["shop/1" => { forward: { OPEN => rows(widen) }, back: { OPEN => rows(narrow) } }]]
    wide_swapped { OPEN: Rows<Wide> = 2, IDS: Counter = 1, PAID: Rows<Wide> = 0 }
        [name: "shop", layout: "shop/2", converts: ["shop/1" => { forward: { [OPEN, PAID] => rows(widen) } }]]
}

/// The version that [`CHOICE`] names.
pub struct Chosen;

outboard_sdk::export!(Chosen);

impl commands::Guest for Chosen {
    fn describe() -> Manifest {
        let mut manifest = with_chosen!(commands::describe());
        for add in manifest.commands.iter_mut().filter(|command| command.name == "ADD") {
            match choice().chars().last() {
                Some('~') => add.name = "INSERT".to_owned(),
                Some('+') => (add.arguments_min, add.arguments_max) = (3, Some(3)),
                Some(_) | None => {}
            }
        }
        manifest
    }

    fn describe_tables() -> String {
        if choice().ends_with('!') { String::new() } else { with_chosen!(commands::describe_tables()) }
    }

    fn open() {
        with_chosen!(commands::open());
    }

    fn apply(at: Moment, context: Context, command: Vec<u8>) -> std::result::Result<Vec<u8>, String> {
        with_chosen!(commands::apply(at, context, command))
    }

    fn query(at: Moment, context: Context, command: Vec<u8>) -> std::result::Result<Vec<u8>, String> {
        with_chosen!(commands::query(at, context, command))
    }
}

impl conversion::Guest for Chosen {
    fn convert(source: Layout, target: Layout, changes: Vec<Change>) -> std::result::Result<(), String> {
        with_chosen!(conversion::convert(source, target, changes))
    }

    fn records(_: Option<(u32, Vec<u8>)>, _: u32) -> Vec<Change> {
        Vec::new()
    }

    fn exceptions(source: Layout, target: Layout) -> Vec<conversion::Exception> {
        with_chosen!(conversion::exceptions(source, target))
    }
}
