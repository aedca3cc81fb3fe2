//! Turns answers and verdicts into text, JSON and progress bars. It has no client, so it can show
//! only what it is given.
//!
//! | module | job |
//! | --- | --- |
//! | `status`, `upgrade` | the output of `status`, and of `engine upgrade` |
//! | `acl` | the Redis users, and what they were denied |
//! | `changes` | a change of the engine, its history and its end |
//! | `checks`, `engines`, `modules`, `messages`, `limits`, `triggers`, `archives` | parts that several commands show |

pub(crate) mod acl;
pub(crate) mod archives;
pub(crate) mod changes;
pub(crate) mod checks;
pub(crate) mod engines;
pub(crate) mod limits;
pub(crate) mod messages;
mod modules;
pub(crate) mod status;
pub(crate) mod triggers;
pub(crate) mod upgrade;
