//! The decisions of a node: Raft, and the requests that wait for it.
//!
//! ```text
//! Event, Now ─▶ Core::on_event ─▶ … ─▶ Core::flush ─▶ Action: messages, replies, jobs for workers
//! ```
//!
//! This crate does no I/O, reads no clock and sends nothing itself, so a running node and the
//! simulator use the same code. Start with [`core`]. Each module uses only those below it in this
//! table.
//!
//! | module | job |
//! | --- | --- |
//! | [`core`] | routes requests, drives Raft, and does the periodic work of a node |
//! | `pending` | the queues in which requests wait, and their deadlines |
//! | `node_session` | the session that makes writes of this node's own listeners safe to retry |
//! | `lifecycle` | stopping, and leaving the cluster |
//! | `elections` | early elections, if the election timeout is long |
//! | `read_lease` | the promises that let a leader confirm reads without heartbeats |
//! | `clock` | the log's time, and the clocks of the nodes |
//! | [`pacing`] | delays the messages that no quorum needs |
//! | [`relay`] | lets entries cross the distance to the standbys once |
//! | [`audit`] | describes requests for the audit trail |
//! | [`permission`] | whether a client may make a request |
//! | `rules` | the role that each request requires, and when it may be sent again |
//! | [`settings`] | settings and timeouts |
//! | [`action`] | the output of the core |
//! | [`jobs`] | what the core hands to the workers |
//! | [`event`] | the input of the core |
//! | [`offer`] | the offer of a snapshot, and the answer to it |
//! | [`proposer`] | who waits for the outcome of an entry |
//! | [`reply`] | who waits for a response, and the answers that are not sent yet |
//! | `pipelined` | the position of a write among those of its connection, until it is answered |

pub mod action;
pub mod audit;
mod clock;
pub mod core;
mod elections;
pub mod event;
pub mod jobs;
mod lifecycle;
mod node_session;
pub mod offer;
pub mod pacing;
mod pending;
pub mod permission;
mod pipelined;
pub mod proposer;
mod read_lease;
pub mod relay;
pub mod reply;
mod rules;
pub mod settings;
