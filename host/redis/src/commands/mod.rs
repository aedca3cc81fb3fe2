//! What commands mean: the table of their names, the way of each to its reply, and the commands
//! that the listener implements itself. All of them work on a [`Call`](call::Call).
//!
//! | file | job |
//! | --- | --- |
//! | `builtins` `spec` | one line of facts for each command of the listener, and what the facts mean |
//! | `table` `active` | finds a command of the listener or the engine, and checks its arguments |
//! | `execute` | decides whether a command may start, and runs it or sends it to the node |
//! | `consult` | runs a command of the engine on behalf of one of the listener |
//! | `permission` | what the role, the rules and the key patterns of a user allow |
//! | `guards` | which writes `maxmemory` and `min-replicas-to-write` refuse |
//! | `respond` `expected` `errors` | turns a response into the reply |
//! | `call` `session` | what a command works on |
//! | `sentinel_port` | the table and the commands of a port that is only a Sentinel |
//! | the others | one family of commands each |

mod acl;
pub(crate) mod active;
mod builtins;
pub(crate) mod call;
pub(crate) mod client;
mod cluster;
mod config;
mod consult;
mod docs;
pub(crate) mod errors;
pub(crate) mod execute;
pub(crate) mod expected;
mod guards;
mod help;
mod info;
mod keys;
mod login;
mod memory;
mod monitor;
mod pause;
mod permission;
mod pubsub;
mod rdb;
pub(crate) mod respond;
mod sentinel;
pub(crate) mod sentinel_port;
mod server;
pub(crate) mod session;
mod slowlog;
pub(crate) mod spec;
pub(crate) mod table;
mod tracking;
mod transaction;
mod tuning;
mod usage;
