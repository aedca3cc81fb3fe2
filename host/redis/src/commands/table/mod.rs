//! The commands that the listener implements: one row for each, with its facts and its handler.
//!
//! | module | job |
//! | --- | --- |
//! | `names` | the names of the commands |
//! | `builtins` | the rows of the Redis port |
//! | `sentinel_port` | the rows of a port that is only a Sentinel |

pub(crate) mod builtins;
pub(crate) mod names;
pub(super) mod sentinel_port;
