//! What the listener learns from the manifest of the active engine.
//!
//! | module | job |
//! | --- | --- |
//! | `guards` | which writes `maxmemory` and `min-replicas-to-write` refuse |
//! | `script_rules` | the rules that the engine enforces in the scripts of a user |
//! | `catalog` | which command a name refers to, and what the engine can do |
//! | `keys` | which arguments are keys |
//! | `usage` | parses usage lines |

pub(crate) mod catalog;
pub(super) mod guards;
pub(super) mod keys;
pub(super) mod script_rules;
pub(super) mod usage;
