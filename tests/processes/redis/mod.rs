//! Redis clients with real nodes. The tests use Debian's package redis-tools; without it, the tests
//! that need it are skipped with a message. The tests that only type commands and compare replies are
//! in `tests/scripts/redis/` and `tests/scripts/acl/`.
//!
//! - `transcripts.rs`: the examples in the README of raft-kv, and the bugs of raft-kv.
//! - `tools.rs`: each mode of redis-cli and redis-benchmark.
//! - `subscriptions.rs`, `tracking.rs`: publish and subscribe, and clients with a cache.
//! - `connections/`: commands about connections cover all nodes; client certificates.
//! - `pauses.rs`, `slow_log.rs`: CLIENT PAUSE holds on all nodes; SLOWLOG names what others waited for.
//! - `subscriber_counts.rs`: scripts that act on the reply of PUBLISH, as those of Redisson do.
//! - `library_reads.rs`: calls of FCALL_RO that change the variables of a library.
//! - `script_time.rs`: a rate limiter that names its requests after TIME.
//! - `cluster_counts.rs`: PUBLISH and PUBSUB cover the subscribers of all nodes.
//! - `engine.rs`, `blocking.rs`: the engine `redis`, and its commands that wait.
//! - `bounds.rs`: what counts towards `maxmemory`, and the number of scripts.
//! - `transfer.rs`: exports, imports and other commands of the program with all types.
//! - `field_expiry.rs`: fields of hashes that expire.
//! - `streams.rs`: the stream commands of Redis 8, with waiting, exports and imports.
//! - `cursors.rs`: the pages of an aggregation while the leader is killed.
//! - `settings.rs`: the order of fields, which depends on a setting.
//! - `listeners.rs`: passwords, TLS, and the config file.
//! - `unix_socket.rs`: the listener on a Unix socket.
//! - `users.rs`: nodes with a users file, and the reloading of certificates.
//! - `patterns.rs`: a job queue within the key patterns of its user.
//! - `callers.rs`, `command_rules.rs`: commands know their callers, and who gets an RDB file.
//! - `acl/`: users that the cluster stores.
//! - `timer_limits.rs`: a timer has the limits of the user who has caused it.
//! - `hooks.rs`: the optional interfaces, beside the commands that they replace.
//! - `finding.rs`: Sentinel and cluster mode while members fail, move and leave.
//! - `sentinels.rs`: what libraries, also those for Java and .NET, send to their Sentinels.
//! - `sentinel_options.rs`: libraries that ask without a login, or for a replica.
//! - `loading.rs`: PING while a node starts.
//! - `foreign_protocols.rs`: clients that violate the protocol.
//! - `many_connections.rs`: thousands of connections.
//! - `libraries.rs`: three client libraries while the leader fails.
//! - `recipes.rs`, `failover.rs`: the manual's recipes with a killed, stopped or silent master.
//! - `glide.rs`, `socket_io.rs`: the standalone client of Valkey GLIDE, and Socket.IO's adapter.
//! - `programs.rs`: job queues, a lock, a rate limiter and PHP's sessions.
//! - `queue_maintenance.rs`: BullMQ and Sidekiq while nodes are restarted, replaced or upgraded.
//! - `job_losses/`: five job queues lose no job when the leader is killed or the disk is full.
//! - `backlogs/`: job queues with large backlogs, and commands on large collections.
//! - `installation.rs` installs the libraries for those tests.
//! - `limits.rs`, `long_commands.rs`: the limits of a command, and commands that come near them.
//! - `long_values.rs`: values as long as those limits allow.
//! - `pops.rs`: large replies while the leader is killed.
//! - `returns.rs`: what a pop has taken goes back if its reply is lost.
//! - `greedy_clients.rs`: others get their turns beside pipelines of expensive writes.
//! - `scripts_of_releases.rs`: what scripts for earlier releases expect of the program.
//! - `rolling.rs`: a queue during an upgrade from a released program.

pub(crate) mod acl;
mod backlogs;
mod blocking;
mod bounds;
mod callers;
mod cluster_counts;
mod command_rules;
mod compiled_scripts;
mod connections;
mod cursors;
pub(crate) mod engine;
mod failover;
mod field_expiry;
pub(crate) mod finding;
mod foreign_protocols;
mod glide;
mod greedy_clients;
mod hooks;
pub(crate) mod installation;
mod job_losses;
mod latency;
mod libraries;
mod library_reads;
mod limits;
mod listeners;
mod loading;
mod long_commands;
mod long_values;
mod many_connections;
mod patterns;
mod pauses;
mod pops;
mod programs;
mod queue_maintenance;
mod recipes;
mod returns;
mod rolling;
mod script_time;
mod scripts_of_releases;
mod sentinel_options;
mod sentinels;
pub(crate) mod settings;
mod slow_log;
mod socket_io;
pub(crate) mod streams;
mod subscriber_counts;
mod subscriptions;
pub(crate) mod timer_limits;
mod tools;
mod tracking;
mod transcripts;
pub(crate) mod transfer;
mod unix_socket;
pub(crate) mod users;

use outboard_tests::Cluster;

/// Gives a listener several threads, which a machine with few cores does not do by default.
const THREADS: [&str; 2] = ["--redis-threads", "3"];

/// Starts a cluster whose listeners have several threads.
fn on_threads(nodes: usize) -> Cluster {
    Cluster::create(crate::OUTBOARD, nodes).with_redis().with_arguments(THREADS).started()
}
