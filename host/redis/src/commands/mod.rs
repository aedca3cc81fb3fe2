//! What commands mean. A command of the engine only passes through `dispatch`. To add a command of
//! the listener, write a function in `handlers` and a row in `table/builtins.rs`.
//!
//! | module | job |
//! | --- | --- |
//! | `dispatch` | finds a command, starts it, and turns its response into the reply |
//! | `table` | one row for each command of the listener |
//! | `handlers` | what these commands do |
//! | `permission` | what the role, the rules and the key patterns of a user allow |
//! | `spec` | what the facts in a row mean, and the kinds of handlers |
//! | `context` | what a handler may touch: its call, its session and its reply |
//! | `engine` | the commands of the active engine, and their keys |

pub(crate) mod context;
pub(crate) mod dispatch;
pub(crate) mod engine;
pub(crate) mod handlers;
mod permission;
pub(crate) mod spec;
pub(crate) mod table;
