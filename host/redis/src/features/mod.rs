//! The state behind what the listener offers beside the engine's commands. Each type has its own
//! methods and takes what it needs as arguments. None knows a connection or the command table.
//!
//! | file | job |
//! | --- | --- |
//! | `transaction` | the commands since MULTI, and the state of WATCH |
//! | `blocking` `request_ids` | clients that wait for data |
//! | `subscriptions/` | who is subscribed to what, and the messages for them |
//! | `tracking` | the keys that clients with a cache have read |
//! | `redirects` | the invalidations for connections on other nodes |
//! | `client_ids` | the IDs of connections |
//! | `monitor` `pause` | the lines of MONITOR, and the state of CLIENT PAUSE |
//! | `guards` | whether `maxmemory` or `min-replicas-to-write` refuses writes |
//! | `acl_log` | the commands and logins that were denied |
//! | `discovery` | what SENTINEL and CLUSTER have in common |
//! | `sentinel_events` | what a Sentinel reports, and the subscriptions on a Sentinel port |
//! | `workload` | the commands and errors that the status page shows |
//! | `counters` `client_counts` `command_stats` `long_counts` `slow_log` | the numbers of INFO and SLOWLOG |
//! | `latency` | the spikes of LATENCY |

pub(crate) mod acl_log;
pub(crate) mod blocking;
pub(crate) mod client_counts;
pub(crate) mod client_ids;
pub(crate) mod command_stats;
pub(crate) mod counters;
pub(crate) mod discovery;
pub(crate) mod guards;
pub(crate) mod latency;
pub(crate) mod long_counts;
pub(crate) mod monitor;
pub(crate) mod pause;
pub(crate) mod redirects;
pub(crate) mod request_ids;
pub(crate) mod sentinel_events;
pub(crate) mod slow_log;
pub(crate) mod subscriptions;
pub(crate) mod tracking;
pub(crate) mod transaction;
pub(crate) mod workload;
