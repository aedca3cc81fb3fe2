//! An asynchronous client for an Outboard cluster: engine commands, transactions, and
//! administration.
//!
//! A [`Client`] is built from a [`Context`], a file with the cluster's ID, its endpoints and the
//! client's credentials. It is cheap to clone, and many tasks can use it at once: all their
//! requests share one connection to the leader. The client follows leader changes, switches to
//! another node when one is unreachable or does not respond, and retries during elections until the
//! deadline of the call.
//!
//! ```no_run
//! use outboard_client::{Client, ClientError, Context};
//! use std::time::Duration;
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let client = Client::connect(&Context::load("admin")?).await?;
//!
//! client.set("user/42", "Ana").await?;
//! assert_eq!(client.get("user/42").await?.as_deref(), Some(&b"Ana"[..]));
//!
//! // Runs any command of the active engine. A retry never executes it a second time.
//! let reply = client.command(["INCRBY", "visits", "2"]).timeout(Duration::from_secs(3)).await;
//! match reply {
//!     Ok(reply) => println!("{:?} visits", reply.as_integer()),
//!     Err(error) if error.is_safe_to_retry() => println!("nothing was changed: {error}"),
//!     Err(ClientError::Unknown(why)) => println!("the command may have been applied: {why}"),
//!     Err(error) => return Err(error.into()),
//! }
//!
//! // Executes both commands or neither, and only if no client has written the key since `watch`.
//! let watch = client.watch(["stock/7"]).await?;
//! let value = client.get("stock/7").await?.unwrap_or_default();
//! let left: i64 = String::from_utf8_lossy(&value).parse()?;
//! if left > 0 {
//!     let sale = client.transaction().command(["DECR", "stock/7"]).command(["INCR", "sold/7"]);
//!     match sale.if_unchanged(watch).await {
//!         Ok(replies) => println!("{:?} left", replies[0].as_integer()),
//!         Err(ClientError::WatchFailed) => println!("another client changed the key"),
//!         Err(error) => return Err(error.into()),
//!     }
//! }
//! client.close().await;
//! # Ok(())
//! # }
//! ```
//!
//! A client certificate is valid for 90 days. The `outboard` program renews the certificate of a
//! context when it uses the context; a program that runs for weeks spawns [`Client::keep_renewed`].
//!
//! Invariant: a command is executed at most once, however often it is sent, unless the caller has
//! declared it idempotent ([`Call::idempotent`]). To make this possible, each write carries a
//! request ID within a session, and the cluster remembers the replies ([`Options::sessions`]).
//! Without sessions, a write that may have reached the log is never sent again. A [`ClientError`]
//! therefore always says whether the command was applied, was not applied, or may have been
//! applied.
//!
//! Calls that are in progress at the same time can take effect in any order, and a write that has
//! ended with [`ClientError::Unknown`] can still take effect after later calls.
//!
//! This crate never prints, never logs keys or values, and never holds a lock across an `await`.
//!
//! Tests: unit tests are in the files whose logic needs no I/O (`retry_decision.rs`, `route.rs`,
//! `context.rs`, `sessions.rs`); `tests/` runs the client against fake nodes over real
//! QUIC; the workspace's `tests/` uses real nodes.

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

mod admin;
mod archived;
mod audit;
mod backup;
mod bulk;
mod call;
mod changes;
mod client;
mod context;
mod deprecated;
mod engine_change;
mod engine_log;
mod error;
mod health;
mod housekeeping;
mod kv;
mod limits;
mod link;
mod membership;
mod modules;
mod push;
mod queues;
mod redis_users;
mod retry;
mod retry_decision;
mod route;
mod sessions;
mod standby;
mod tables;
mod time;
mod timers;
mod transaction;
mod waiting;

pub use backup::{BackupStream, LogOffer};
pub use call::Call;
pub use changes::ChangeStream;
pub use client::{Client, Options};
pub use context::{Context, ContextError};
pub use deprecated::Lifetime;
pub use error::ClientError;
pub use kv::Ttl;
pub use outboard_resp::{Reply, ReplyError};
pub use tables::TablesView;
pub use transaction::{Transaction, Watch};

pub use outboard_wire::archives;
pub use outboard_wire::bulk::{CopyKind, KeyPrefix};
pub use outboard_wire::catch_up::{CatchUp, CatchUpStage};
pub use outboard_wire::changes::{Change, ChangeFilter, Effect, KeyEvent, KeyFilter};
pub use outboard_wire::client::Consistency;
pub use outboard_wire::entry_limits::{EntryLimits, Limit, LimitsReport};
pub use outboard_wire::health::{FaultCause, MemberFault};
pub use outboard_wire::housekeeping::HousekeepingFault;
pub use outboard_wire::modules::{ModuleReport, Rebuild, TriggerCheck, TriggerReport};
pub use outboard_wire::returns::{QueueChange, QueuesReport, ReturnCounts};
pub use outboard_wire::status::LogTime;
