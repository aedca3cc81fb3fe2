//! What a user of the Redis listener may do.
//!
//! One value, [`Limits`], holds a user's commands, keys and channels, and [`Limits::judge`] decides
//! whether they allow a call. The listener judges each command that a client sends. The leader
//! judges it again if the user has changed meanwhile. The engine judges the calls of scripts and
//! timers.
//!
//! | module | job |
//! | --- | --- |
//! | `limits` | the value, its text, and the judgement |
//! | `split` | the form that timers store, and that engines before contract 0.6 understand |
//! | `rules` | the commands of a user |
//! | `patterns` | its keys or channels |
//! | `command` | what the judgement has to know about a command |
//! | `keys` | which arguments are keys, and what a command does with them |
//! | `categories` | the categories of commands |
//! | `glob` | the matching of patterns |
//!
//! Nodes use [`glob`], [`Limits::of_engine`], [`Limits::split`] and [`Limits::join`] while they apply
//! the log. So another result of these needs a new format level.

mod categories;
mod command;
pub mod glob;
pub mod keys;
mod limits;
mod patterns;
mod rules;
mod split;

pub use categories::Categories;
pub use command::{Described, Names, runs_script};
pub use limits::{Channels, Denial, Limits};
pub use patterns::{Access, Patterns};
pub use rules::{Dialect, MODULE_PREFIX, Rules};
pub use split::Split;
