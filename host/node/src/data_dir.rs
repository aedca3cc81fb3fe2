//! The data directory of a node.
//!
//! ```text
//! DIR/node.toml    the node's id, the cluster's first members, and the state of recoveries
//! DIR/identity/    certificate, key (0600), the cluster's CA certificate
//! DIR/ca/          the certificate authority with its key (0600), if this node issues certificates
//!                  (`enrolment.rs` describes which nodes do)
//! DIR/admin.toml   the administrator's context with its key (0600), on the node that created the
//!                  cluster
//! DIR/removed      why this node was removed from the cluster; it then refuses to start
//! DIR/founded      exists while the cluster that this node has founded is new (`fence.rs`)
//! DIR/fenced       why this node would be a second master; it then refuses to start
//! DIR/last-backup  when this node has last sent a backup
//! DIR/audit.jsonl  the audit trail for a collector, with `audit.jsonl.1` and `audit-position`
//!                  (`audit/file.rs`)
//! DIR/backup-times the times of the cluster's last backup and of its archive (`last_backup.rs`)
//! DIR/last-calls   when this node has last run each command (`last_calls.rs`)
//! DIR/client-numbers
//!                  the numbers that the IDs of Redis clients have used up (`client_numbers.rs`)
//! DIR/redis-lines  digests of the lines of the users file (`host/redis/src/access/seen_lines.rs`)
//! DIR/read-lease   exists once this node has run with read leases (`read_lease.rs`)
//! DIR/restoring    exists until the restore of a backup is complete (`backup/restore.rs`)
//! DIR/listen       the address on which the node has last listened, if it was given one
//! DIR/moving       exists until the cluster has confirmed a new address
//! DIR/recover      exists until the node has recovered its cluster on an order (`recovery_due.rs`)
//! DIR/order.toml   exists until the node has got another history (`order.rs`)
//! DIR/superseded   exists while a promoted standby has the place of this node's cluster
//! DIR/outdated-INDEX.backup
//!                  the data that the node has given up for that of its cluster (`orders.rs`)
//! DIR/replaced/    writes that the node has given up, and the cluster may lack (`replaced_writes.rs`)
//! DIR/log/         the log                        (host/wal/FORMAT.md)
//! DIR/tables/      the tables                     (host/store/FORMAT.md)
//! DIR/damaged/     damaged tables, until a snapshot has replaced them (`damaged_tables.rs`)
//! DIR/damaged.old/ the same, while they are deleted
//! DIR/voters       the voters, for a start with damaged tables (`last_voters.rs`)
//! DIR/sightings    how far the peers have been, in case one returns from an old copy (`sightings.rs`)
//! DIR/repairs.toml when the tables were discarded because they had diverged (`repairs.rs`)
//! DIR/engines/     engine components, `DIGEST.wasm`; `DIGEST.removed` has the index of the entry
//!                  that has removed one
//! DIR/compiled/    compiled engine components: a cache, which may be deleted
//! DIR/scratch/     temporary tables while a conversion is checked; a start deletes them
//! DIR/ballast      reserves disk space, which the node frees when it starts on a full disk
//!                  (`disk_space.rs`)
//! ```
//!
//! `node.toml` is written last and atomically. A directory without it does not contain a node yet,
//! and an interrupted creation continues where it stopped. The file's `members` are the nodes that
//! the cluster was created with. They never change, because they are the state before the first log
//! entry. The tables hold the current members.
//!
//! These values in `node.toml` change:
//!
//! - `format` is 2, or 1 in an older directory. It rises to 3 when the directory of the first
//!   release is migrated.
//! - `address` is the address that this node has last told the cluster (`addresses.rs`).
//! - `incarnation` rises when the cluster is recovered by hand, or its standby is promoted.
//! - `begun` is set at the first start, once the log exists. If the log is missing later, it was
//!   lost, whatever the tables contain. The node's acknowledgements then do not count until peers
//!   have restored the data.
//! - `last_loss` is the number of the last data loss.
//! - `diverged` is set if this node's state differs from that of a majority. It is written before
//!   the tables are discarded, and removed once they are replaced.

pub(crate) mod addresses;
pub(crate) mod client_numbers;
pub(crate) mod create;
pub(crate) mod damaged_tables;
pub(crate) mod disk_space;
pub(crate) mod fence;
pub(crate) mod folder;
pub(crate) mod incoming;
pub(crate) mod last_backup;
pub(crate) mod last_calls;
pub(crate) mod last_voters;
pub(crate) mod leftovers;
pub(crate) mod order;
pub(crate) mod private_folder;
pub(crate) mod read_lease;
pub(crate) mod recovery_due;
pub(crate) mod repairs;
pub(crate) mod replaced_writes;
pub(crate) mod sightings;
#[cfg(test)]
mod tests;
