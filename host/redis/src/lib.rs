//! The Redis listener: translates between RESP2 and RESP3 clients and the requests of a node.
//!
//! ```text
//! socket ─▶ input ─▶ parser ─▶ command table ─▶ pipeline ─▶ Backend::submit ─▶ node
//!                                                                               │ any thread
//! socket ◀─ output ◀─ encoder ◀─ reply order ◀─ delivery ◀─ response queue ◀────┘
//! ```
//!
//! The listener does not know any command that accesses data: it passes the arguments to the engine
//! and returns the engine's reply. It implements only the commands about the connection and the
//! server (`commands/`).
//!
//! The listener has threads of its own, so that no client can delay the event loop of the node.
//! Each runs the whole path above for its connections. The task of a connection reads its commands,
//! and the requests that all connections of a thread make in one turn are submitted together.
//! Responses arrive in the thread's queue. They wake its delivery task once, and each connection is
//! written to once. What makes the threads one server is in `shared`.
//!
//! | file | contents |
//! | --- | --- |
//! | `serve` `accept` `tasks` | starting threads, spreading connections over them, the tasks of a thread |
//! | `listener_state` `shared` `clients` `lock` | the state of one thread, that of all, their connections |
//! | `connection/` | one connection, with MULTI and WATCH |
//! | `input` `request` `inline` `http` | parsing commands from bytes |
//! | `pipeline` `pending` `reply_route` `completions` | concurrency in a pipeline, order of replies, response queue |
//! | `connection/backlog` `connection/refuse` | pipelines that are very long, or have failed |
//! | `subscriptions/` `glob` `event_mask` `connection/subscribe` | publish and subscribe, messages about keys |
//! | `tracking` `connection/track` | invalidations for clients with a cache |
//! | `counters` `key_counts` `command_stats` | numbers for INFO |
//! | `blocking` `request_ids` `connection/wait` | commands whose client waits for data |
//! | `session` `commands/` | session state, commands that the listener implements |
//! | `resp` `output` `transport` | encoding of replies, unsent replies, the socket and TLS |
//! | `memory_quota` `reclaim` `connection/memory` | memory budgets, and what happens when they are used up |
//! | `newcomers` `logins` `source` `users` | clients without a login, password checks, users file |
//! | `credentials` `discovery` | reloading of certificate and users; leading clients to another node |
//! | `options` `limits` `log_throttle` | options, [limits](outboard_wire::limits::redis), limited logging |
//!
//! Invariants:
//!
//! - Replies have the order of their commands, and a connection sees its own writes (`pipeline`).
//! - No reply depends on the thread of a connection, and no limit on the number of threads.
//! - Bytes from clients cause errors, never panics.
//! - Everything that a client can make grow has a bound in `limits`.
//! - A turn of one connection is short, whatever the client sends.
//! - HTTP requests are never executed as commands, and passwords are never shown.
//!
//! Tests: unit tests are in the source files. `tests/` runs the listener with a fake node that
//! keeps a map, and compares replies with those of a real `redis-server` if one is installed.

mod accept;
mod backend;
mod blocking;
mod clients;
mod command_stats;
mod commands;
mod completions;
mod connection;
mod counters;
mod credentials;
mod discovery;
mod event_mask;
mod glob;
mod http;
mod inline;
mod input;
mod key_counts;
mod listener_state;
mod lock;
mod log_throttle;
mod logins;
mod memory_quota;
mod newcomers;
mod options;
mod output;
mod pending;
mod pipeline;
mod reclaim;
mod reply_route;
mod request;
mod request_ids;
mod serve;
mod session;
mod shared;
mod source;
mod subscriptions;
mod tasks;
#[cfg(test)]
mod testing;
mod tracking;
mod transport;
mod users;

pub use backend::Backend;
pub use credentials::Reloads;
pub use discovery::is_master_name;
pub use input::fuzz_requests;
pub use options::{InsecureListener, Options, TlsConfig, TlsError, UpgradeHint, check_exposure, tls_from_pem};
pub use outboard_wire::limits::redis as limits;
pub use serve::{default_threads, serve, serve_on_threads};
pub use users::{Role, Users, UsersError, user_line};
