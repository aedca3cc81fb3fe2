//! Hooks: functions that the node calls by itself, through the optional interfaces of `engine.wit`.
//!
//! A hook has the attribute [`#[hook(…)]`](macro@crate::hook), and stands among the engine's `commands`.
//! Clients do not see it there. The component exports only the interfaces for which it has hooks.
//!
//! ```
//! use outboard_sdk::{ReadAccess, Result, Store, View, command, hook};
//!
//! outboard_sdk::engine! { name: "bin", version: "0.1.0", layout: "bin/1", commands: [toss, due, empty] }
//!
//! /// TOSS thing -- throws something away; 1 if it is still in the bin.
//! #[command(write)]
//! fn toss(store: &mut Store, thing: Vec<u8>) -> Result<u32> {
//!     let was_there = store.get(0, &thing).is_some();
//!     store.put(0, &thing, b"");
//!     Ok(was_there.into())
//! }
//!
//! #[hook(housekeeping_due)]
//! fn due(store: &View) -> Result<Option<u64>> {
//!     Ok(store.scan(0, b"", None, 1).first().map(|_| store.now_ms()))
//! }
//!
//! #[hook(housekeeping)]
//! fn empty(store: &mut Store) -> Result<Option<u64>> {
//!     store.scan(0, b"", None, 100).iter().for_each(|(key, _)| store.remove(0, key));
//!     due(&store.view())
//! }
//! # fn main() {
//! # outboard_sdk::testing::run_script(&ENGINE, "TOSS a => (integer) 0 \n .sleep 1000 \n TOSS a => (integer) 0");
//! # }
//! ```
//!
//! The types of this module are the signatures of the hooks. Another signature does not compile:
//!
//! ```compile_fail,E0308
//! # use outboard_sdk::{Result, View, hook};
//! #[hook(housekeeping_due)]
//! fn due(store: &View) -> Result<String> {
//!     Ok("soon".to_owned())
//! }
//! ```
//!
//! # Hooks as commands
//!
//! Within an engine, a hook is a command with a reserved name, such as `HOUSEKEEPING-DUE`. A test can
//! call it by this name, and a `#[command]` with the name serves the same interface. The interfaces
//! `access`, `key-export` and `key-import` have only this form. An extension inherits them from
//! `redis`, whose modules `limits` and `transfer` describe their words.

use crate::{Key, OneOrMore, Result, Store, Value, View};

/// `housekeeping` does a small part of the work that is due, because other commands wait meanwhile.
/// It returns the same as [`HousekeepingDue`]. The leader repeats it until nothing is due.
pub type Housekeeping = fn(&mut Store<'_>) -> Result<Option<u64>>;

/// `housekeeping_due` returns when work is next due, in milliseconds since 1970. The leader calls
/// it about once a second. An engine has both hooks of housekeeping, or neither.
pub type HousekeepingDue = fn(&View<'_>) -> Result<Option<u64>>;

/// `before_watch` removes the keys that have expired, and returns the last millisecond in which all
/// others exist. A transaction that watches them fails after that time.
pub type BeforeWatch = fn(&mut Store<'_>, OneOrMore<Key>) -> Result<Option<u64>>;

/// `count_expiries` and `count_scripts` count for INFO, from a cursor on. They return a number and
/// the next cursor.
pub type Count = fn(&View<'_>, Option<Value>) -> Result<(u64, Option<Vec<u8>>)>;

/// `get_settings` returns the name and the value of each setting that has been set.
pub type GetSettings = fn(&View<'_>) -> Result<Vec<(String, i64)>>;

/// `set_settings` stores the names and values of CONFIG SET. An engine has both hooks for settings,
/// or neither.
pub type SetSettings = fn(&mut Store<'_>, OneOrMore<(String, i64)>) -> Result<()>;

/// `check_access` answers `ACL DRYRUN` for a module of `redis` that refuses commands itself. It gets the
/// words of any command, within the limits of the user, and returns the error beginning with `NOPERM`
/// that this command would get.
pub type CheckAccess = fn(&View<'_>, OneOrMore<Vec<u8>>) -> Result<()>;

/// `is_deleted` tells whether a key belongs to the deletion with this id, for a module of `redis` that
/// uses `redis_commands::deletions`. It reads only the module's own tables, and must not fail.
pub type IsDeleted = fn(&View<'_>, u32, Value) -> Result<bool>;

/// The names of the commands. All begin with that of the first.
pub(crate) mod name {
    pub(crate) const RUN: &str = "HOUSEKEEPING";
    pub(crate) const DUE: &str = "HOUSEKEEPING-DUE";
    pub(crate) const RUN_PART: &str = "HOUSEKEEPING-PART";
    pub(crate) const PART_DUE: &str = "HOUSEKEEPING-PART-DUE";
    pub(crate) const RUN_TIMERS: &str = "HOUSEKEEPING-TIMERS";
    pub(crate) const TIMERS_DUE: &str = "HOUSEKEEPING-TIMERS-DUE";
    pub(crate) const POSTPONE: &str = "HOUSEKEEPING-TIMERS-FAILED";
    pub(crate) const WATCH: &str = "HOUSEKEEPING-WATCH";
    pub(crate) const EXPIRIES: &str = "HOUSEKEEPING-EXPIRES";
    pub(crate) const SCRIPTS: &str = "HOUSEKEEPING-SCRIPTS";
    pub(crate) const SET_SETTINGS: &str = "HOUSEKEEPING-CONFIG";
    pub(crate) const GET_SETTINGS: &str = "HOUSEKEEPING-CONFIG_RO";
    pub(crate) const PATTERNS: &str = "HOUSEKEEPING-PATTERNS";
    pub(crate) const PATTERNS_RO: &str = "HOUSEKEEPING-PATTERNS_RO";
    pub(crate) const RULES: &str = "HOUSEKEEPING-RULES";
    pub(crate) const RULES_RO: &str = "HOUSEKEEPING-RULES_RO";
    pub(crate) const LIMITS: &str = "HOUSEKEEPING-LIMITS";
    pub(crate) const LIMITS_RO: &str = "HOUSEKEEPING-LIMITS_RO";
    pub(crate) const CHECK: &str = "HOUSEKEEPING-CHECK";
    pub(crate) const DELETED: &str = "HOUSEKEEPING-DELETED";
    pub(crate) const SAMPLE: &str = "HOUSEKEEPING-SAMPLE";
    pub(crate) const COMPARE: &str = "HOUSEKEEPING-COMPARE";
    pub(crate) const EXPORT: &str = "HOUSEKEEPING-EXPORT";
    pub(crate) const IMPORT: &str = "HOUSEKEEPING-IMPORT";
}
