//! The Redis listener: translates between RESP2 and RESP3 clients and the requests of a node.
//!
//! ```text
//! socket ─▶ protocol ─▶ dispatch/parse ─▶ dispatch/execute ─▶ Backend::submit ─▶ node
//!                                                                                 │ any thread
//! socket ◀─ protocol ◀─ dispatch/respond ◀─ replies/order ◀─ replies/inbox ◀──────┘
//! ```
//!
//! The engine's manifest tells the listener which commands there are, whether they write or wait,
//! and where their keys are. It passes their arguments to the node and returns the engine's reply.
//! The listener itself implements what concerns connections and the server: logins, transactions,
//! subscriptions, client caches, INFO, Sentinel and Cluster (`commands/table`). It names data
//! commands only to count keys and waiting clients for INFO, and to guess the events of engines
//! that report none.
//!
//! The listener has threads of its own, so that no client can delay the event loop of the node.
//! Each runs the whole path above for its connections. The requests that they make in one turn are
//! submitted together. Responses arrive in the thread's inbox and wake it once, and each connection
//! is written to once.
//!
//! Start with `connection/pump.rs` for the way of a command, and `replies/mod.rs` for that of its
//! reply. Each module uses only those below it in this table.
//!
//! | module | job |
//! | --- | --- |
//! | `server` | starts the threads and their tasks, accepts connections, and ends them when the node leaves |
//! | `tasks` | work beside the connections: waiting clients, messages, long lists, users, other nodes |
//! | `worker` | the connections of one thread, and the delivery of their responses |
//! | `connection` | one client: reads, starts commands in order, writes, and ends |
//! | `commands` | the command table, what a command does, and the listener's own commands |
//! | `state` | the state of one thread, and that of all threads |
//! | `features` | transactions, blocking, subscriptions, tracking, monitors, discovery, statistics |
//! | `replies` | the way of a reply: which commands overlap, and the order of their responses |
//! | `options` | the options of the listener |
//! | `access` | users, their valid rules, logins, and clients without a login |
//! | `protocol` | bytes to commands and back, with or without TLS |
//! | `tls` | the certificates of the listener and of its clients |
//! | `backend` | the node, as the listener uses it |
//! | `memory` | memory budgets, and the connections that wait for them |
//! | `lock` | the locks that the threads share |
//! | `testing` | what the unit tests have in common |
//!
//! Invariants:
//!
//! - Replies have the order of their commands, and a connection sees its own writes.
//! - No reply depends on the thread of a connection, and no limit on the number of threads.
//! - The ID of a connection is unique in the cluster, and a command can name it on any node.
//! - Bytes from clients cause errors, never panics.
//! - Everything that a client can make grow has a bound in [`limits`].
//! - A turn of one connection is short, whatever the client sends.
//! - A user with key patterns learns no other key or channel (`commands/permission.rs`).
//! - HTTP requests are never executed as commands, and passwords are never shown.
//!
//! Tests: unit tests are in the source files. `tests/` runs the listener with a fake node that
//! keeps a map, and compares replies with those of a real `redis-server` if one is installed.

mod access;
mod backend;
mod commands;
mod connection;
mod features;
mod lock;
mod memory;
mod options;
mod protocol;
mod replies;
mod server;
mod state;
mod tasks;
#[cfg(test)]
mod testing;
mod tls;
mod worker;

pub use access::credentials::Reloads;
pub use access::names::NameError;
pub use access::patterns::{PatternsError, parse_channels, parse_keys};
pub use access::revocations::{LaterChange, keep_revocations};
pub use access::rules::{FileRules, RulesError, parse_rules};
pub use access::seen_lines::SeenLines;
pub use access::user::Role;
pub use access::users::{Users, UsersError, user_line};
pub use backend::{Backend, PeerAnswer};
pub use commands::table::builtins::is_answered_by_listener;
pub use commands::table::names::listener_commands;
pub use features::discovery::is_master_name;
pub use options::{InsecureListener, Options, UpgradeHint, check_exposure};
pub use outboard_wire::limits::redis as limits;
pub use protocol::input::fuzz_requests;
pub use server::{Sockets, default_threads, serve, serve_on_sockets, serve_on_threads};
pub use tls::{AuthClients, ClientCertificates, TlsConfig, TlsError, tls_from_pem, tls_with_clients};
