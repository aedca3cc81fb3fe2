//! Judges the answers of a cluster. All of it is pure: it has no client, reads no clock and prints
//! nothing. A verdict is a value, or an error or a warning with its reason.
//!
//! | module | job |
//! | --- | --- |
//! | `health`, `plan`, `upgrade`, `rollback` | the verdict of `status`, and of each change |
//! | `checks` | whether the trial and the check of all records permit a switch |
//! | `tables`, `commands`, `modules`, `route`, `versions` | how two engines differ |
//! | `repairs`, `limits`, `time`, `triggers`, `archives` | the findings of `status` beyond the state of the nodes |
//! | `standbys` | how much the loss of a region would lose |
//! | `conditions` | which members are not up to date, or refuse writes |
//! | `messages`, `silence` | which messages of the engine are new, and whether a member is dead |
//! | `cluster`, `names` | facts in the status of the nodes, and the names of tables |

pub(crate) mod archives;
pub(crate) mod checks;
pub(crate) mod cluster;
pub(crate) mod commands;
pub(crate) mod conditions;
pub(crate) mod health;
pub(crate) mod limits;
pub(crate) mod messages;
pub(crate) mod modules;
pub(crate) mod names;
pub(crate) mod plan;
pub(crate) mod repairs;
pub(crate) mod rollback;
pub(crate) mod route;
pub(crate) mod silence;
pub(crate) mod standbys;
pub(crate) mod tables;
pub(crate) mod time;
pub(crate) mod triggers;
pub(crate) mod upgrade;
pub(crate) mod versions;
