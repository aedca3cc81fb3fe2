//! The queues in which requests wait, each with its deadline. Every queue has one owner in the
//! core.
//!
//! | a request waits in | for |
//! | --- | --- |
//! | `parked` | a leader, the component of the engine, or the next tick |
//! | `pipelines` | earlier writes of its connection |
//! | `forwarded` | the leader's answer |
//! | `write_queue`, `long_writes` | its turn to be proposed; a grant of the whole fuel |
//! | `paused_writes` | the end of a pause |
//! | `proposals` | the commit of its entry |
//! | `reads` | its read index, and then the tables |
//! | `waiters` | data, or the clients that have waited longer |

pub(crate) mod entry_times;
pub(crate) mod forwarded;
pub(crate) mod long_writes;
pub(crate) mod parked;
pub(crate) mod paused_writes;
pub(crate) mod pipelines;
pub(crate) mod proposals;
mod read_rounds;
pub(crate) mod reads;
mod request;
pub(crate) mod waiters;
pub(crate) mod write;
pub(crate) mod write_queue;

pub(crate) use request::{PendingRequest, RequestContext, outcome_unknown};

#[cfg(test)]
mod tests;
