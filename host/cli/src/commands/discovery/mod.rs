//! Nodes that look after themselves. They share a secret, and talk over their discovery ports.
//!
//! ```text
//! empty node ──Greet──▶ all peers   who belongs to a cluster, and does it have a leader?
//! empty node ──Admit──▶ a voter     removes the dead member of that name, and returns a token
//! empty node ──token──▶ that voter  an ordinary join
//! ```
//!
//! A node with `--peers` never decides to create a cluster or to give up data that the cluster may
//! need, because it cannot tell a first start from the loss of all volumes. Those are orders, which
//! take a second secret. `outboard kubernetes apply` gives them. The exception is a node that restores
//! from its own archive, because the archive tells the two apart.
//!
//! | module | job |
//! | --- | --- |
//! | `waiting` | a node without data waits until it can join, or is told to create the cluster |
//! | `resuming` | the first of the empty nodes restores the cluster from its archive |
//! | `introductions` | a node with data learns where the members of today listen |
//! | `recovery` | a survivor is told to recover the cluster |
//! | `port` | answers requests, on a thread of its own |
//! | `sponsor` | lets a node in |
//! | `survey` | what the greetings of all nodes say about their cluster |
//! | `messages` | the requests and replies |
//! | `args` | the flags, and the files of the secrets |
//!
//! Tests with processes are in `tests/processes/deploying`.

mod args;
mod introductions;
pub(crate) mod messages;
mod port;
pub(crate) mod recovery;
mod resuming;
mod sponsor;
pub(crate) mod survey;
mod waiting;

pub(crate) use args::{DiscoveryArgs, parse_secret, read_secret};
pub(crate) use introductions::introduce_peers;
pub(crate) use port::Port;
pub(crate) use waiting::{Arrival, Waiting, must_wait};
