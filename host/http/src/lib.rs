//! The HTTP listener of a node, through which operators and their tools see it from outside.
//!
//! | path | answer |
//! | --- | --- |
//! | `/metrics` | metrics in Prometheus' text format |
//! | `/livez` `/readyz` | health checks, with one line for each check after `?verbose` |
//! | `/` | the status page, which is one file |
//! | `/status` | the data of the page, in JSON |
//!
//! The listener only reads. It runs on its own thread, and everything except the status of the
//! other nodes and the number of keys comes from what the node's event loop has published, so
//! requests do not slow the node and are also answered while there is no leader.
//!
//! Nothing here contains keys, arguments, users, or names or addresses of clients.
//!
//! `serve` accepts connections, `routes` answers requests, `metrics` and `exposition` write the
//! metrics, `keys` counts the keys, `health` decides the checks, `history` remembers the last 15
//! minutes, and `status`, `figures` and `page.html` make the page. The folder `monitoring` has a
//! Grafana dashboard and alert rules.

mod backend;
mod exposition;
mod figures;
mod health;
mod history;
mod keys;
mod metrics;
mod process;
mod routes;
mod serve;
mod status;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

pub use backend::{Backend, NodeState};
pub use serve::{Options, serve};
