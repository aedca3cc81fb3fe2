//! Lua 5.1 for a sandbox: a compiler, a virtual machine and libraries. No result depends on an
//! address, a clock or the processor, so all nodes compute the same.
//!
//! - [`compile`] turns source code into [`bytecode`], which can be stored.
//! - [`Lua`] runs it. The embedding program chooses the globals from the [`libraries`], and adds
//!   its own. Globals and libraries are read-only, and reading a missing global is an error.
//! - An [`Image`] carries functions with their variables from one interpreter to others, and
//!   [`Changes`] carry what calls have made of those variables.
//!
//! Nothing here limits the time or the memory of a script; the sandbox does that. The tests are in
//! `engines/redis/tests/redis/scripts`, where they have a reference implementation to compare with.

mod api;
pub mod bytecode;
pub mod codec;
mod compiler;
pub mod libraries;
mod machine;
pub mod numbers;
pub mod short;

pub use api::until_zero;
pub use compiler::{SyntaxError, compile};
pub use machine::{Builtins, Captured, Changes, Image, Renumbering, Restored};
pub use machine::{Function, Strings, Table, TableRef, Val, Word};
pub use machine::{Lua, LuaError, Member, Members, Outcome, Prototype, failure};
pub use machine::{RecordChange, RecordChanges, Records, Volume};
