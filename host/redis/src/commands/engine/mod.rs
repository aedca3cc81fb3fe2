//! What the listener learns from the manifest of the active engine.
//!
//! | module | job |
//! | --- | --- |
//! | `guards` | which writes `maxmemory` and `min-replicas-to-write` refuse |
//! | `catalog` | which command a name refers to, and what the engine can do |
//! | `usage` | parses usage lines |

pub(crate) mod catalog;
pub(super) mod guards;
pub(super) mod usage;
