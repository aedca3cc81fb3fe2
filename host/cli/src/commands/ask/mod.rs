//! Asks the cluster whatever takes several requests, waiting, or care for earlier releases. Answers
//! are returned as the types of `decide`, and progress goes to a callback or to `remote::patience`.
//!
//! | module | job |
//! | --- | --- |
//! | `changes` | the changes of the engine |
//! | `status`, `engines` | the health of the cluster, and its engines |
//! | `triggers` | the check of derived tables after a switch |
//! | `acl` | the Redis users, through the listeners |

pub(crate) mod acl;
pub(crate) mod changes;
pub(crate) mod engines;
pub(crate) mod status;
pub(crate) mod triggers;
