//! The subcommands of `engine` for operators, which work on a cluster. Each is a sequence of steps
//! from `ask`, `decide` and `show`.
//!
//! | module | job |
//! | --- | --- |
//! | `rollback` | `rollback` |
//! | `undo` | the switches of `dev`, which a rollback undoes by an upgrade |
//! | `plan` | `upgrade --dry-run` |
//! | `upgrade` | `upgrade` |
//! | `triggers` | the check of derived tables at the end of a switch |
//! | `changes` | `status`, `history`, `abort` and `finalize` |
//! | `engines`, `logs` | `list`, `inspect`, `push`, `remove` and `extract`; `logs` |

pub(crate) mod changes;
pub(crate) mod engines;
pub(crate) mod logs;
pub(crate) mod plan;
pub(crate) mod rollback;
mod triggers;
pub(crate) mod undo;
pub(crate) mod upgrade;
