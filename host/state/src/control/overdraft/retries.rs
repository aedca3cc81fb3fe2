//! The room for writes that repeat the [id of a job](crate::control::job_ids) that was handed out.
//!
//! A job may be written once to each of a few keys, such as a schedule and a queue. So a flood
//! that names one job gains nearly nothing, and one that names many old jobs gets only a part of the overdraft.

use super::{Addition, WRITE_PART};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// Once the jobs have stopped, all such writes together may use one in this many bytes of the overdraft.
const PART: u64 = 4;
/// Maximum number of keys for one job.
const KEYS_MAX: usize = 4;
/// Maximum number of writes that are remembered. The record is written with every batch.
const REMEMBERED_MAX: usize = 1 << 10;

#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(super) struct Retries {
    /// What these writes have added, in bytes.
    bytes: u64,
    /// The number of the job and a hash of the key, for each write. The latest is at the back.
    writes: VecDeque<(u64, u32)>,
}

impl Retries {
    /// Whether a write may take effect if `left` of the `size` bytes of the overdraft are unused. If so, it
    /// is counted.
    pub(super) fn admit(&mut self, write: Addition, size: u64, left: u64) -> bool {
        let Some(job) = write.job else { return false };
        let has_room = write.bytes <= left / WRITE_PART && self.bytes + write.bytes <= size / PART;
        let key = write.key as u32;
        let keys = Vec::from_iter(self.writes.iter().filter(|(other, _)| *other == job).map(|(_, key)| *key));
        if !has_room || keys.len() >= KEYS_MAX || keys.contains(&key) {
            return false;
        }

        self.bytes += write.bytes;
        self.writes.push_back((job, key));
        if self.writes.len() > REMEMBERED_MAX {
            self.writes.pop_front();
        }
        true
    }

    /// Makes the whole room available again.
    pub(super) fn renew(&mut self) {
        self.bytes = 0;
    }
}
