//! What the listener's own commands do, one family in each file. A handler gets a `Call`, and
//! knows neither the table nor the dispatch.
//!
//! | module | job |
//! | --- | --- |
//! | `acl` | the users and their rights |
//! | `cluster`, `docs`, `help`, `latency`, `pause`, `rdb`, `slowlog`, `surveys` | families that stand alone |
//! | `config`, `login`, `memory`, `sentinel_port` | families that build on those below |
//! | `pubsub` | the subscriptions of a session |
//! | `client` | the session |
//! | `monitor`, `tracking`, `transaction` | what a session may have begun |
//! | `info` | the statistics of the node |
//! | `module`, `replicated`, `sentinel`, `server`, `tuning` | facts and settings of the node |
//! | `fields` | writes the entries of a map |

pub(crate) mod acl;
pub(crate) mod client;
pub(super) mod cluster;
pub(super) mod config;
pub(super) mod docs;
mod fields;
pub(super) mod help;
pub(super) mod info;
pub(super) mod latency;
pub(crate) mod login;
pub(super) mod memory;
pub(super) mod module;
pub(super) mod monitor;
pub(super) mod pause;
pub(crate) mod pubsub;
pub(super) mod rdb;
mod replicated;
pub(super) mod sentinel;
pub(super) mod sentinel_port;
pub(super) mod server;
pub(super) mod slowlog;
pub(super) mod surveys;
pub(super) mod tracking;
pub(super) mod transaction;
mod tuning;
