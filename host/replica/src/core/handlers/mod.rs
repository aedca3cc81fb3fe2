//! The handlers of requests, one for each class.
//!
//! A handler works on the `Server` and its own state. It never calls the router: if requests have
//! to be routed again, it returns them.
//!
//! | module | requests |
//! | --- | --- |
//! | `admin` | those that manage the cluster |
//! | `members`, `upgrades`, `time_step` | changes of the members, the engine and the log's time |
//! | `updates` | those that become one log entry, such as opening a session |
//! | `local` | those that any node answers, such as `status` |
//! | `positions` | those for changes from an index that may be beyond the log |
//! | `forwarding` | those that were sent to the leader, and their retries when it is lost |
//! | `waiting` | those of clients whose commands wait for data |
//! | `writes` | commands at the leader: checks them, and queues and proposes the writes |
//! | `reads` | commands that only read |
//! | `callers` | names the caller of a command, and decides whether its entry needs it |

pub(crate) mod admin;
mod callers;
pub(crate) mod forwarding;
pub(crate) mod local;
pub(crate) mod members;
pub(crate) mod positions;
pub(crate) mod reads;
pub(crate) mod time_step;
pub(crate) mod updates;
mod upgrades;
pub(crate) mod waiting;
pub(crate) mod writes;

use forwarding::Forwarder;
use local::LocalRequests;
use writes::Writes;

/// The handlers that have state of their own.
pub(crate) struct Handlers {
    pub(crate) writes: Writes,
    pub(crate) forwarder: Forwarder,
    pub(crate) local: LocalRequests,
}
