//! SDK for writing Outboard storage engines.
//!
//! An engine defines the commands of a cluster and how their data is stored. You write it as typed
//! Rust functions, test it natively and build it as a WebAssembly component. Every node runs the
//! same commands in the same order, each in its own transaction: if a command returns an `Err`,
//! none of its writes are kept.
//!
//! This is a complete engine:
//!
//! ```
//! use outboard_sdk::{Key, Result, Store, Table, View, command};
//!
//! outboard_sdk::engine! {
//!     name: "visits", version: "0.1.0", layout: "visits/1",
//!     tables: { TOTALS: Table<i64> = 0 },
//!     commands: [visit, visits],
//! }
//!
//! /// VISIT page -- counts a visit and returns the new total.
//! #[command(write)]
//! fn visit(store: &mut Store, page: Key) -> Result<i64> {
//!     let total = TOTALS.get(store, &page)?.unwrap_or(0) + 1;
//!     TOTALS.put(store, &page, &total);
//!     Ok(total)
//! }
//!
//! /// VISITS page -- the total so far, or nil.
//! #[command(read)]
//! fn visits(store: &View, page: Key) -> Result<Option<i64>> {
//!     TOTALS.get(store, &page)
//! }
//! # fn main() {
//! // In a test, the engine runs natively on tables in memory:
//! let mut bench = outboard_sdk::testing::TestEngine::new(&ENGINE);
//! assert_eq!(bench.run("VISITS index.html"), "(nil)");
//! assert_eq!(bench.run("VISIT index.html"), "(integer) 1");
//! assert_eq!(bench.run("VISIT"), "(error) ERR wrong number of arguments for 'visit' command");
//! # }
//! ```
//!
//! Its crate depends on this one and needs `[lib] crate-type = ["cdylib", "rlib"]`.
//!
//! - [`rows`]: tables of structs, with indexes and ranges.
//! - [`args`]: the types that a command can have as parameters.
//! - [`reply`]: the types that a command can return.
//! - [`Store`] and [`View`]: tables, time, random numbers, events and messages.
//! - [`Wait`]: commands that let their client wait.
//! - [`Store::return_if_undelivered`]: commands that hand out something which must not be lost.
//! - [`timers`]: commands that run later.
//! - [`hooks`]: functions that the node calls, such as housekeeping that removes expired records.
//! - [`extension`]: engines that add commands to another one, such as `redis`.
//! - [`triggers`]: functions of an extension that run when keys change.
//! - [`settings`]: values of an extension that `CONFIG SET` changes.
//! - [`testing`]: scripts, native tests and random tests.
//! - [`log`] and [`mod@print`]: the engine's log, which also receives `println!` and panics.
//!
//! A command that is declared as `read` can't write, because its [`View`] has no method for it:
//!
//! ```compile_fail
//! # use outboard_sdk::{Key, Result, View, command};
//! /// VISITS page -- does not compile.
//! #[command(read)]
//! fn visits(store: &View, page: Key) -> Result<()> {
//!     store.put(0, &page, b"1");
//!     Ok(())
//! }
//! ```
//!
//! # Determinism
//!
//! The result of a command must depend only on its arguments, the tables, and the time and seed
//! that it is given. The sandbox offers no clock and no randomness, but one source of differences
//! is left: the standard `HashMap` has an iteration order that differs from node to node. Use
//! [`Map`] and [`Set`] instead.
//!
//! An engine may keep data in its own memory between commands, for example as a cache. It then
//! declares `caches: true` and fills its memory in `open`. Its replies and writes must be the same
//! as those of an instance that has just started. A cluster keeps fewer writes of such an engine in flight.

// wit-bindgen generates this module. It needs unsafe code to pass pointers to the host and back;
// none of that code is written by hand.
#[allow(unsafe_code, missing_docs, unreachable_pub, clippy::all, clippy::unwrap_used)]
#[doc(hidden)]
pub mod bindings;

pub mod args;
#[cfg(target_family = "wasm")]
mod buffer;
pub mod call;
mod caller;
// The compiler calls this function with raw pointers.
#[cfg(any(target_family = "wasm", test))]
#[allow(unsafe_code)]
mod compare;
mod context;
mod conversion;
mod deprecated;
#[doc(hidden)]
pub mod describe;
mod dispatch;
#[doc(hidden)]
pub mod engine;
pub mod error;
pub mod extension;
pub mod glob;
#[doc(hidden)]
pub mod guest;
mod hash;
pub mod hooks;
mod host;
mod housekeeping;
pub mod log;
#[doc(hidden)]
pub mod marks;
// An allocator can't be written without unsafe code. The module's header says what it gains.
#[cfg(any(target_family = "wasm", test))]
#[allow(unsafe_code)]
mod memory;
pub mod print;
pub mod random;
pub mod reply;
mod returns;
pub mod rows;
pub mod settings;
mod shape;
mod storage;
pub mod store;
pub mod table;
#[cfg(not(target_family = "wasm"))]
pub mod testing;
pub mod timers;
pub mod triggers;
#[doc(hidden)]
pub mod usage;
mod waiting;

pub use args::{Args, FromArgs, Key, OneOrMore, Value};
pub use caller::Caller;
pub use context::{Context, Protocol};
#[doc(hidden)]
pub use conversion::plan;
pub use conversion::{Change, Conversion, ConvertRecord, Converted, Pieces, Record, RowTable};
#[allow(deprecated, reason = "for programs of release cf07655")]
pub use deprecated::{IsCommand, Many, Packed, Read, Run, Shape, Status};
pub use dispatch::find as find_command;
pub use engine::{Command, CommandDefinition, Engine, Handler, Layout};
pub use error::{Error, Result};
pub use extension::Module;
pub use hash::stable_hash;
pub use host::HostTables;
pub use random::Random;
pub use reply::{Reply, SimpleString};
pub use returns::Undo;
pub use rows::{Counter, Field, Row, Rows};
pub use settings::Setting;
pub use shape::{ArgumentSpec, KeyPositions};
pub use storage::{ListRecords, ReadRecords, Storage, WriteRecords};
pub use store::{Head, Moment, Pair, ReadAccess, ReadTables, Store, Tables, View, indexed};
pub use table::{Table, TableValue};
pub use triggers::Sums;
pub use waiting::Wait;

/// Turns a function into a command: `#[command(write)]` or `#[command(read)]`.
///
/// The command is named after the function, or explicitly: `#[command(read, name = "TYPE")]`. The
/// first paragraph of the function's doc comment is the help text that users see.
///
/// `name = "ORDER|CANCEL"` is a subcommand, which clients call as `ORDER CANCEL …`. A command that
/// may let its client [`Wait`] declares that: `#[command(write, waits)]`.
///
/// A command without key arguments declares [`finds_keys`](engine::FINDS_KEYS) if it is safe for
/// users with key patterns.
///
/// A write that removes data declares [`frees`](engine::FREES), so that it runs above `maxmemory`.
/// So does one that declares [`takes`](engine::TAKES), because it hands out or acknowledges a job.
pub use outboard_sdk_macros::command;

/// Turns a function into one that the node calls by itself, such as `#[hook(housekeeping)]`: see
/// [`hooks`].
pub use outboard_sdk_macros::hook;

/// Turns the crate into a module, which an engine lists in `modules`: see [`extension`].
///
/// It takes the fields of an [`engine!`] with `extends`, and `commands` is optional. It defines the
/// static `MODULE`, and for tests an `ENGINE` that consists of the base and this module.
///
/// `listed_as: ("ReJSON", 20609)` sets the name and the number that `MODULE LIST` shows. Without
/// it, they are the module's name and its version, with 1.2.3 as 10203.
pub use outboard_sdk_macros::module;

/// Turns the crate into an engine. Also defines a static `ENGINE` for tests.
///
/// - `name`, `version`, `layout` and `commands` are required.
/// - `extends: redis::ENGINE` keeps the commands and data of another engine: see [`extension`].
///   `layout` is then optional.
/// - `modules: [json::MODULE, bloom::MODULE]` adds [modules](module!) to that engine, in any order.
///   `commands` is then optional.
/// - `layout: "visits/1"` names the layout of the tables. Use the name of the engine, and another
///   number whenever existing records would be misread.
/// - `tables: { ORDERS: Rows<Order> = 0, IDS: Counter = 1 }` declares tables: see below.
/// - `key_types: [BLOOM]` adds types of keys to `redis`: see `redis_commands::KeyType`.
/// - `settings: [ERROR_RATE]` lists the [`Setting`]s of an engine with `extends`.
/// - `derives: { function: { keys: ["user:*"], tables: { TOTALS: Sums<String> } } }` keeps tables that
///   follow from keys of the base, and `on_write: { "user:*" => function }` runs a function when such
///   keys change. See [`triggers`], also for `on_change` and `key_table`.
/// - `categories: { "PURGE": [slow, dangerous] }` puts commands into ACL categories of Redis, besides
///   `read` or `write`. Other commands are in `slow`.
/// - `reads: ["visits/1"]` lists other layouts that the engine can use as they are.
/// - `converts: ["visits/1" => (from_v1, to_v1)]` lists layouts that the engine can convert: with
///   the first function to its own layout, with the second one back. Each function converts one
///   [`Record`]. The second one is optional; without it, the cluster can't return to the old
///   engine. A conversion can also be written per table: see below.
/// - `databases: 16` lets clients select one of several databases: see [`Context`].
/// - `reports_keys: true` declares that the commands call [`Store::notify`] for every key that they
///   change. Otherwise the node assumes that a write has changed the keys among its arguments.
/// - `long_arguments: true` lets clients send arguments of more than 1 MiB: as many bytes as the
///   cluster's limits allow, up to 256 MiB. A record still has 1 MiB, so the engine divides longer
///   values. An extension follows its base.
/// - `caches: true` declares that the engine keeps data in its own memory between commands.
/// - `open: function` runs when an instance starts, to fill such caches.
/// - `storage: STORAGE` keeps the records in another storage library: see [`Storage`].
/// - `timers: false` leaves out the code that runs [`timers`], and lets [`Store::schedule`] fail on
///   a node.
/// - `library: true` only defines the engine, for crates that extend or [`export!`] it.
/// - `replaceable: ["DIGEST"]` lets an extension have its own commands with these names. List the
///   commands that you add to an engine which others already extend, so that their code still builds.
///
/// `commands` can also be a list that several engines share, created with [`commands!`].
///
/// # Tables
///
/// Each entry of `tables` becomes a constant of the type [`Rows`], [`Counter`] or [`Table`]. It can
/// have a doc comment and `pub`. Its number, below 1,000, identifies the stored records, so it
/// must stay the same. A number that is used twice does not compile:
///
/// ```compile_fail,E0080
/// # use outboard_sdk::{Counter, Table};
/// outboard_sdk::engine! {
///     name: "a", version: "0.1.0", layout: "a/1", commands: [],
///     tables: { IDS: Counter = 0, TOTALS: Table<i64> = 0 },
/// }
/// # fn main() {}
/// ```
///
/// # Conversions per table
///
/// `converts: ["ledger/1" => { forward: { rules }, back: { rules } }]` has rules for the tables of
/// the other layout, and optionally for those of the engine's own. A table without a rule is
/// copied. `host/docs/engines/conversions.md` has an example.
///
/// | rule | meaning |
/// | --- | --- |
/// | `TABLE => rows(function)` | `fn(Old) -> New` or `-> Result<New>` converts each [`Row`] |
/// | the same | `fn(Old, &mut Converted) -> Result<()>` puts any rows: [`Converted::put_row`] |
/// | `TABLE => function` | the function converts each [`Record`] |
/// | `[A, B] => merge(TABLE, function)` | records with the same key become one: see [`Pieces`] |
/// | `A => merge(TABLE, function, key_of)` | the same, with the key that `key_of` returns |
/// | `TABLE => rebuilt` | ignored, because the opposite direction derives it again |
/// | `TABLE => dropped` | ignored and given up |
/// | `TABLE => dropped(function)` | converted, but records may be lost |
/// | `TABLE => altered(function)` | converted, and records may come back with other values |
/// | `_ => function` | converts all tables without a rule, except those with `TABLE => copied` |
///
/// A table is one of `tables`, a constant `u32` or a [`Table`], and a list of them may be a
/// constant array of `u32`. The indexes of rows need no rule: they are built again. Each table has
/// one rule:
///
/// ```compile_fail,E0080
/// outboard_sdk::engine! {
///     name: "a", version: "0.2.0", layout: "a/2", commands: [],
///     converts: ["a/1" => { forward: { [1, 2] => rebuilt, 2 => dropped } }],
/// }
/// # fn main() {}
/// ```
///
/// What is given up has to be named:
///
/// ```compile_fail
/// outboard_sdk::engine! {
///     name: "a", version: "0.2.0", layout: "a/2", commands: [],
///     converts: ["a/1" => { forward: { _ => dropped } }],
/// }
/// # fn main() {}
/// ```
///
/// # Earlier fields
///
/// Deprecated: `schema: 1` is the layout with the engine's name and this number, `reads_schemas`
/// lists more such layouts, and `migrate` has no effect.
pub use outboard_sdk_macros::engine;

/// Lets a table of the type [`Rows`] hold a struct whose fields implement [`Field`](trait@Field).
///
/// | attribute | meaning |
/// | --- | --- |
/// | `#[key]` before one or more fields | the key: rows are sorted by these fields |
/// | `#[index]` before the field `owner` | the table gets `by_owner(store, selection)` |
/// | `#[unique]` before `email` | `by_email` and `get_by_email`; no two rows have the same value |
/// | `#[index(by_x: a, b)]` or `#[unique(…)]` before the struct | an index of several fields |
/// | `#[added]` or `#[added(default = 3)]` before a field | its value in [existing rows](rows#changing-a-type) |
///
/// An index leaves out the rows in which one of its fields is `None`. The methods belong to a
/// trait, here `JobIndexes`, which other modules import.
///
/// ```
/// use outboard_sdk::{Row, Rows, View};
///
/// outboard_sdk::engine! {
///     name: "a", version: "0.1.0", layout: "a/1", tables: { JOBS: Rows<Job> = 0 }, commands: [],
/// }
///
/// #[derive(Row)]
/// #[index(by_due: queue, due_ms)]
/// struct Job { #[key] id: u64, #[unique] name: String, queue: String, due_ms: Option<u64> }
///
/// fn examples(store: &View) {
///     let by_key: Option<Job> = JOBS.get(store, 7);
///     let by_name: Option<Job> = JOBS.get_by_name(store, "backup");
///     let last_five: Vec<Job> = JOBS.range(store, ..).rev().take(5).collect();
///     let overdue: Option<Job> = JOBS.by_due(store, ("mail", ..=store.now_ms())).first();
///     let next_page = JOBS.by_due(store, "mail").after(("mail", 1500, 7)).take(10);
/// }
/// # fn main() {}
/// ```
pub use outboard_sdk_macros::Row;

/// Lets a struct or enum be a field of a [`Row`](trait@Row), also in a key or an index. Structs
/// sort by their fields, and enums first by the position of their variant.
///
/// It can also be the value of a module's key type. Only there, `#[added]` and
/// `#[added(default = 3)]` give a new field its value in existing keys.
pub use outboard_sdk_macros::Field;

/// Lets a command return a struct or an enum.
///
/// Named fields become a map from their names, which a client of protocol 2 receives as an array of
/// names and values. One unnamed field is its own reply, and several are an array. A variant
/// without fields is its name in lowercase: `OnHold` is `on-hold`.
pub use outboard_sdk_macros::Reply;

/// Lets a struct be the last parameter of a command: options in words, in any order and case.
///
/// | field | arguments |
/// | --- | --- |
/// | `dry_run: bool` | `[DRY-RUN]` |
/// | `#[option("DELAY ms")] delay_ms: Option<u64>` | `[DELAY ms]` |
/// | `#[option("LIMIT count", default = 10)] limit: u32` | `[LIMIT count]` |
/// | `#[option("TAG name")] tags: Vec<String>` | `[TAG name ...]`: the option can be repeated |
/// | `owner: String` | `OWNER value`, which is required |
///
/// The command's help shows them, and so does the error for an option that is unknown, incomplete
/// or given twice. An enum without fields becomes one argument: the name of a variant.
///
/// ```
/// use outboard_sdk::{Options, Result, View, command};
///
/// outboard_sdk::engine! { name: "a", version: "0.1.0", layout: "a/1", commands: [due] }
///
/// #[derive(Options)]
/// struct Timing {
///     #[option("DELAY ms", default = 0)]
///     delay_ms: u64,
///     urgent: bool,
/// }
///
/// /// DUE job -- when the job would run.
/// #[command(read)]
/// fn due(store: &View, job: String, timing: Timing) -> Result<u64> {
///     Ok(if timing.urgent { 0 } else { store.now_ms() + timing.delay_ms })
/// }
/// # fn main() {
/// let help = ENGINE.commands[0].summary;
/// assert_eq!(help, "DUE job [DELAY ms] [URGENT] -- when the job would run.");
/// # }
/// ```
pub use outboard_sdk_macros::Options;

/// Turns the crate into the component of an engine that another crate defines with `library: true`:
/// `outboard_sdk::export!(shop::ENGINE);`.
#[macro_export]
macro_rules! export {
    ($engine:ty) => {
        #[cfg(target_family = "wasm")]
        const _: () = {
            // The names of the inner block must not hide those in `$engine`.
            type OutboardEngine = $engine;
            const _: () = {
                use $crate::bindings::{exports::outboard::engine as exports, worlds};
                #[allow(unused_imports, reason = "only a type without a definition needs it")]
                use $crate::guest::by_hand::Undefined;
                use $crate::guest::{by_hand, optional};
                const OFFERS: optional::Offers = <by_hand::Either<OutboardEngine>>::OFFERS;
                struct Component;
                impl optional::Guest for Component {
                    const OFFERS: optional::Offers = OFFERS;

                    fn definition() -> &'static optional::Definition {
                        <by_hand::Either<OutboardEngine>>::definition()
                    }
                }
                type Commands = optional::WithoutHooks<OutboardEngine, Component>;
                $crate::export_interface!(Commands, commands, __export_outboard_engine_commands_0_8_0_cabi);
                $crate::export_interface!(OutboardEngine, conversion, __export_outboard_engine_conversion_0_8_0_cabi);
                $crate::export_interface!(
                    Component,
                    buffered_commands,
                    __export_outboard_engine_buffered_commands_0_8_0_cabi
                );
                $crate::export_interface!(Component, housekeeping, __export_outboard_engine_housekeeping_0_8_0_cabi);
                $crate::export_interface!(Component, timers, __export_outboard_engine_timers_0_8_0_cabi);
                $crate::export_interface!(Component, expiry, __export_outboard_engine_expiry_0_8_0_cabi);
                $crate::export_interface!(Component, access, __export_outboard_engine_access_0_8_0_cabi);
                $crate::export_interface!(Component, settings, __export_outboard_engine_settings_0_8_0_cabi);
                $crate::export_interface!(Component, counts, __export_outboard_engine_counts_0_8_0_cabi);
                $crate::export_interface!(Component, key_export, __export_outboard_engine_key_export_0_8_0_cabi);
                $crate::export_interface!(Component, key_import, __export_outboard_engine_key_import_0_8_0_cabi);
                $crate::export_interface!(Component, row_import, __export_outboard_engine_row_import_0_8_0_cabi);
        $crate::export_world!(REQUIRED if true);
        $crate::export_world!(BUFFERED_COMMANDS if OFFERS.buffered_commands);
        $crate::export_world!(HOUSEKEEPING if OFFERS.housekeeping);
        $crate::export_world!(TIMERS if OFFERS.timers);
        $crate::export_world!(EXPIRY if OFFERS.expiry);
        $crate::export_world!(ACCESS if OFFERS.access());
        $crate::export_world!(SETTINGS if OFFERS.settings);
        $crate::export_world!(COUNTS if OFFERS.counts());
        $crate::export_world!(KEY_EXPORT if OFFERS.key_export);
        $crate::export_world!(KEY_IMPORT if OFFERS.key_import);
        $crate::export_world!(ROW_IMPORT if OFFERS.row_import);
            };
        };
    };
}

/// Gives the core module of `export!` the functions of an interface.
#[doc(hidden)]
#[macro_export]
macro_rules! export_interface {
    ($guest:ident, $interface:ident, $functions:ident) => {
        $crate::bindings::exports::outboard::engine::$interface::$functions!($guest with_types_in exports::$interface);
    };
}

/// Lets the component export a world if a constant is true. A constant cannot remove a function of
/// the core module, but a component exports only what these custom sections describe.
#[doc(hidden)]
#[macro_export]
macro_rules! export_world {
    ($world:ident if $is_offered:expr) => {
        const _: () = {
            const WORLD: &[u8] = if $is_offered { worlds::$world } else { worlds::NOTHING };
            #[unsafe(link_section = concat!("component-type:outboard:", stringify!($world)))]
            pub static SECTION: [u8; WORLD.len()] = *WORLD.first_chunk().expect("it has this length");
        };
    };
}

/// Creates a list of commands that several engines can share:
/// `pub const COMMANDS: &[Command] = commands![get, set];`.
#[macro_export]
macro_rules! commands {
    ($($command:ty),* $(,)?) => { &[$(<$command as $crate::CommandDefinition>::COMMAND),*] };
}

/// Joins lists of commands: `const ALL: &[Command] = concat_commands![STRINGS, commands![mine]];`.
/// The first list must not be empty. All of them use the same tables; to add commands with tables
/// of their own to an engine, [extend](extension) it.
#[macro_export]
macro_rules! concat_commands {
    ($($list:expr),+ $(,)?) => {
        &const { $crate::engine::concat::<{ 0 $(+ <[$crate::Command]>::len($list))+ }>(&[$($list),+]) }
    };
}

/// A map that iterates in the order of its keys, which is the same on every node.
pub type Map<K, V> = std::collections::BTreeMap<K, V>;

/// A set that iterates in the order of its elements, which is the same on every node.
pub type Set<T> = std::collections::BTreeSet<T>;
