//! The space that writes may still use while a disk is full, and the order in which they stop.
//!
//! A worker that retries a job sends the same command as a producer, so the commands cannot tell which
//! write must not fail. Instead, jobs stop being handed out *first*: when a quarter of the overdraft is
//! used, or any write is refused. The rest is for the jobs that workers hold by then. From there on, a
//! write must put back what was `taken`, fit into its `shares`, or be one of the `retries`.
//!
//! Invariants: between two drains or changes of its size, the admitted writes have made the tables larger
//! by at most the size of the overdraft and of the jobs that were handed out. No job is handed out after a
//! refusal, unless that has hit a connection which was one of the `producers` at the last drain.

mod producers;
mod retries;
mod shares;
mod taken;

use super::{HEAD, decode_record, encode_record, put_record};
use outboard_store::{StoreError, Transaction, View};
use outboard_wire::limits::OVERDRAFT_FREE_PART;
use outboard_wire::pipeline::LATE;
use producers::Producers;
use retries::Retries;
use serde::{Deserialize, Serialize};
use shares::Shares;
use taken::Taken;

/// The key in [`HEAD`]. It must sort behind that of the origin, which a snapshot sends first.
const KEY: &[u8] = b"overdraft";
/// Maximum number of connections that each part remembers. The record is written with every batch.
const CONNECTIONS_MAX: usize = 256;
/// The commits of reads have at least this much room, in bytes.
const READS_BYTES_MIN: u64 = 4 << 20;
/// One such commit may use one in this many bytes of what is left, so that large ones leave room for
/// small ones. So may a write with the id of a job.
const WRITE_PART: u64 = 8;

/// The bit that tells the session of a native client from the pipeline of a listener's connection.
pub(crate) const SESSION: u64 = 1 << 63;

/// How much of the overdraft is in use. Its size is that of the reserve for consumers.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Overdraft {
    /// What writes have added, less what they have freed, in bytes.
    used: i64,
    /// The same for the commits of reads.
    used_by_reads: u64,
    /// The index of the entry since which no job is handed out.
    stopped_at: Option<u64>,
    taken: Taken,
    shares: Shares,
    retries: Retries,
    producers: Producers,
}

/// An entry that makes the tables larger.
#[derive(Copy, Clone, Debug, Default)]
pub(crate) struct Addition {
    pub(crate) index: u64,
    /// The log's time, in milliseconds since 1970.
    pub(crate) time_ms: u64,
    /// Identifies the connection, or is 0 if the entry does not.
    pub(crate) connection: u64,
    /// A hash of the name of its command.
    pub(crate) command: u64,
    /// A hash of the first argument.
    pub(crate) key: u64,
    /// The number of the job whose [id](super::job_ids) it repeats.
    pub(crate) job: Option<u64>,
    pub(crate) bytes: u64,
}

impl Overdraft {
    pub(super) fn load(view: &dyn View) -> Result<Option<Overdraft>, StoreError> {
        view.get(HEAD, KEY)?.map(|bytes| decode_record("overdraft", &bytes)).transpose()
    }

    pub(super) fn save(&self, txn: &mut Transaction) -> Result<(), StoreError> {
        put_record(txn, HEAD, KEY, encode_record(self))
    }

    /// Removes the record. Whether it has been written yet depends on how batches are cut.
    pub(super) fn remove(txn: &mut Transaction) -> Result<(), StoreError> {
        txn.remove(HEAD, KEY)
    }

    /// Whether no job is handed out.
    pub(crate) fn is_stopped(&self) -> bool {
        self.stopped_at.is_some()
    }

    /// Whether a write may take effect if the overdraft has `size` bytes. If so, it is counted.
    pub(crate) fn admit(&mut self, size: u64, write: Addition) -> bool {
        let left = size.saturating_add_signed(-self.used);
        if !self.is_stopped() {
            self.retries.renew();
        }

        // A worker that writes through a connection of its own can look like a producer.
        let is_barred = self.producers.bars(write.connection, write.time_ms);
        if is_barred && !self.retries.admit(write, size, left) {
            return false;
        }

        let used = self.used.saturating_add_unsigned(write.bytes);
        let is_put_back = self.taken.put_back(write.connection, write.bytes);

        if used > (size / OVERDRAFT_FREE_PART).cast_signed() {
            let stopped_at = *self.stopped_at.get_or_insert(write.index);
            if is_put_back {
                return true;
            }
            let fits = is_barred
                || self.shares.admit(write, is_late(write.connection, stopped_at), size, left)
                || self.retries.admit(write, size, left);
            if !fits {
                self.producers.count_refusal(write.connection, write.time_ms);
                return false;
            }
        }
        self.used = used;
        true
    }

    /// The overdraft shrinks to this size in the entry `index`. The disk has room for that beside what is
    /// used, so the workers keep their three quarters.
    pub(super) fn shrink(&mut self, size: u64, index: u64) {
        let free = (size / OVERDRAFT_FREE_PART).cast_signed();
        if self.used > free {
            self.stopped_at.get_or_insert(index);
            self.used = free;
            self.shares = Shares::default();
            self.retries.renew();
        }
        self.taken.shrink(size);
    }

    /// Counts the bytes that a write of this connection has freed.
    pub(crate) fn credit(&mut self, size: u64, connection: u64, freed: u64) {
        // Freed space is not on the disk at once. But whatever was just removed can be added again.
        let floor = -size.max(freed).cast_signed();
        self.used = self.used.saturating_sub_unsigned(freed).max(floor.min(self.used));
        if self.is_stopped() && freed > 0 {
            self.shares.credit(size, connection, freed);
        }
    }

    /// A connection has got jobs that take this many bytes in the tables.
    pub(crate) fn on_handed_out(&mut self, size: u64, connection: u64, bytes: u64) {
        self.taken.add(size, connection, bytes);
        self.producers.forget(connection);
    }

    /// Like [`Self::admit`], for the commit of a read.
    pub(crate) fn admit_read(&mut self, size: u64, growth: u64) -> bool {
        let left = (size / OVERDRAFT_FREE_PART).max(READS_BYTES_MIN).saturating_sub(self.used_by_reads);
        let fits = growth <= left / WRITE_PART;
        if fits {
            self.used_by_reads += growth;
        }
        fits
    }

    /// Counts freed bytes that such commits may have added. Returns the rest.
    pub(crate) fn credit_reads(&mut self, freed: u64) -> u64 {
        let credited = freed.min(self.used_by_reads);
        self.used_by_reads -= credited;
        freed - credited
    }

    /// Hands out jobs again, with a whole overdraft.
    pub(crate) fn drain(&mut self) {
        self.used = self.used.min(0);
        self.used_by_reads = 0;
        self.stopped_at = None;
        self.shares = Shares::default();
        self.producers.on_drain();
    }
}

/// Whether a connection was opened after the entry that has stopped the jobs.
fn is_late(connection: u64, stopped_at: u64) -> bool {
    // A session has the index of the entry that opens it.
    if connection & SESSION == 0 { connection & LATE != 0 } else { connection & !SESSION > stopped_at }
}

#[cfg(test)]
mod tests;
