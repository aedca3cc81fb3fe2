//! Engines that extend another one: they keep its commands and data, and add their own.
//!
//! ```
//! # mod shop {
//! #     use outboard_sdk::{Key, Result, Store, Table, command};
//! #     outboard_sdk::engine! {
//! #         name: "shop", version: "0.1.0", layout: "shop/1",
//! #         tables: { ORDERS: Table<i64> = 0 }, commands: [order],
//! #     }
//! #     /// ORDER item -- orders an item.
//! #     #[command(write)]
//! #     fn order(store: &mut Store, item: Key) -> Result<i64> {
//! #         let orders = ORDERS.get(store, &item)?.unwrap_or(0) + 1;
//! #         ORDERS.put(store, &item, &orders);
//! #         Ok(orders)
//! #     }
//! # }
//! use outboard_sdk::{Key, Result, Store, Table, command};
//!
//! outboard_sdk::engine! {
//!     name: "gifts", version: "0.1.0", extends: shop::ENGINE,
//!     // Item -> who gets it. This is not the table 0 of `shop`.
//!     tables: { RECEIVERS: Table<String> = 0 },
//!     commands: [gift],
//! }
//!
//! /// GIFT item receiver -- orders an item for somebody.
//! #[command(write)]
//! fn gift(store: &mut Store, item: Key, receiver: String) -> Result<i64> {
//!     RECEIVERS.put(store, &item, &receiver);
//!     shop::ENGINE.call(store, ("ORDER", &item))
//! }
//! # fn main() {
//! outboard_sdk::testing::run_script(&ENGINE, "
//!     GIFT tea Ana => (integer) 1
//!     ORDER tea    => (integer) 2
//! ");
//! # }
//! ```
//!
//! The extended engine is called the *base*. It can be an extension itself.
//!
//! # Modules
//!
//! [`module!`](crate::module) takes the same fields, and defines an extension that an engine can
//! list beside others. Everything on this page applies to each module.
//!
//! ```
//! # use outboard_sdk::{Result, View, command};
//! # /// HOURS -- the opening hours.
//! # #[command(read)]
//! # fn hours(_: &View) -> Result<u32> { Ok(8) }
//! # /// STAFF -- the number of employees.
//! # #[command(read)]
//! # fn staff(_: &View) -> Result<u32> { Ok(3) }
//! # mod shop {
//! #     outboard_sdk::engine! { name: "shop", version: "0.1.0", layout: "shop/1", commands: [super::hours] }
//! # }
//! mod payroll {
//!     use super::{shop, staff};
//!     outboard_sdk::module! { name: "payroll", version: "0.1.0", extends: shop::ENGINE, commands: [staff] }
//! }
//! outboard_sdk::engine! { name: "store", version: "0.1.0", extends: shop::ENGINE, modules: [payroll::MODULE] }
//! # fn main() {
//! assert_eq!(ENGINE.layout.to_string(), "shop/1+payroll/1");
//! # }
//! ```
//!
//! ```compile_fail,E0080
//! # use outboard_sdk::{Result, View, command};
//! # /// HOURS -- the opening hours.
//! # #[command(read)]
//! # fn hours(_: &View) -> Result<u32> { Ok(8) }
//! # /// STAFF -- the number of employees.
//! # #[command(read)]
//! # fn staff(_: &View) -> Result<u32> { Ok(3) }
//! # mod shop {
//! #     outboard_sdk::engine! { name: "shop", version: "0.1.0", layout: "shop/1", commands: [super::hours] }
//! # }
//! # mod payroll {
//! #     use super::{shop, staff};
//! #     outboard_sdk::module! { name: "payroll", version: "0.1.0", extends: shop::ENGINE, commands: [staff] }
//! # }
//! // Two modules cannot have the same command.
//! mod rota {
//!     outboard_sdk::module! { name: "rota", version: "0.1.0", extends: super::shop::ENGINE, commands: [super::staff] }
//! }
//! outboard_sdk::engine! {
//!     name: "store", version: "0.1.0", extends: shop::ENGINE, modules: [payroll::MODULE, rota::MODULE],
//! }
//! # fn main() {}
//! ```
//!
//! The order of the list has no effect. [`Store::call`](crate::Store::call) and
//! [`View::call`](crate::View::call) run the commands of any module by name.
//!
//! # Commands
//!
//! [`Engine::call`](crate::Engine::call) and [`Engine::read`](crate::Engine::read) run any command
//! of the base. The crates of `redis` and `kv` also have a function for each common one.
//!
//! A command that the base or another module has too does not compile:
//!
//! ```compile_fail,E0080
//! # use outboard_sdk::{Result, View, command};
//! # /// HOURS -- the opening hours.
//! # #[command(read)]
//! # fn hours(_: &View) -> Result<u32> { Ok(8) }
//! mod shop {
//!     outboard_sdk::engine! { name: "shop", version: "0.1.0", layout: "shop/1", commands: [super::hours] }
//! }
//! outboard_sdk::engine! { name: "late", version: "0.1.0", extends: shop::ENGINE, commands: [hours] }
//! # fn main() {}
//! ```
//!
//! The exceptions are the [hooks](crate::hooks) for housekeeping and `before_watch`. The leader runs
//! the first two for each engine on its own, so the base goes on if those of the extension fail.
//! Called by its name, each of the three runs in both engines, in one transaction, and returns the
//! earlier time.
//!
//! A [timer](crate::timers) of the extension can run its own commands and those of the base.
//!
//! The Lua scripts of `redis` can call the commands of an extension. If one of them fails after it
//! has written something, the whole script fails and keeps nothing, even with `redis.pcall`.
//! The removal of expired data by the base does not count as a write.
//!
//! # Tables
//!
//! The tables of an extension have the numbers 0 to 9,899, and are separate from those of every
//! other engine: the node stores them in a range between 500,000,000 and 990,000,000 that follows
//! from the name of the layout. The numbers from 1,060,000,000 on are reserved for derived tables
//! and key types. A base must not use such numbers itself.
//!
//! The base does not know these tables. They belong to no database, and `FLUSHALL`, `SWAPDB` and
//! expiry leave them alone. Backups have them, and `outboard export` has those that `tables`
//! declares. Data that should behave like a key belongs into a key of the base. With `redis`, such a
//! key can have a type of your own: list a `redis_commands::KeyType` in `key_types`.
//!
//! The extension has the databases of its base, and the commands of the base report their changes
//! as always. A command that writes to a table of the extension also counts as a change of its
//! [`Key`](crate::Key) arguments, unless the extension declares `reports_keys: true`.
//!
//! # Layouts
//!
//! `layout`, `reads` and `converts` describe only the extension's own tables, and all have the same
//! name. Without `layout`, it is the engine's name with the number 1. The node shows both layouts,
//! as in `redis/1+limiter/1`.
//!
//! | upgrade | tables |
//! | --- | --- |
//! | from the base, or from another extension of it | are used as they are |
//! | to the base or another extension, and rollback | those of the extension stay, unseen, until it returns |
//! | to another number of the layout | need `reads` or `converts`, also if another engine has run in between. The tables of the base and of other modules stay in place. One upgrade converts one module |
//! | to another layout of the base | go to the old base, to the new base, and to the extension of that. The base's conversion must copy unknown tables, as it does without a rule `_` |
//!
//! To remove the tables for good, [`clear`](crate::Store::clear) them in a command before the
//! extension leaves.
//!
//! # Extending your own engine
//!
//! To build on your own extension, make it a module and list it.
//!
//! An engine without a base can be extended too. A component exports only one engine, so give it
//! the feature `outboard-library = []` in its `Cargo.toml`, with which `engine!` exports nothing,
//! and let the extension depend on it with that feature. Build the two in separate runs of cargo.
//!
//! To call a Rust function of a base or a module directly, pass it
//! [`Engine::store`](crate::Engine::store) or [`Engine::view`](crate::Engine::view) of its `ENGINE`.

mod commands;
#[doc(hidden)]
pub mod definition;
#[doc(hidden)]
pub mod deletions;
#[doc(hidden)]
pub mod key_types;
mod module;
mod range;
mod run;
pub(crate) mod running;
#[doc(hidden)]
pub mod stack;
pub(crate) mod text;
pub(crate) mod version;

pub use module::Module;
pub(crate) use range::{DERIVED_TABLES, Owner, TableRange};
pub(crate) use run::{Scope, Trace, keys};
