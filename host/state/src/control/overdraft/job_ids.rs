//! Recognizes the retry of a job by the job's id.
//!
//! A worker may open a new connection for a retry, and send it to a queue that producers flood in the same
//! way. But queue libraries give each job a random id, and the retry repeats it. So each word of a job that
//! looks like an id admits a write that contains it. A word that is no id admits a write of a producer, which
//! does no harm.

use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::ops::RangeInclusive;
use xxhash_rust::xxh3::xxh3_64;

/// The length of an id, in bytes. This covers UUIDs, ULIDs and hashes.
const ID_BYTES: RangeInclusive<usize> = 16..=64;
/// The children of a job may name it as their parent, and so use up its id. The id is therefore also
/// remembered with its *label*, this many bytes before it, which only the retry repeats.
const LABEL_BYTES: usize = 8;
/// Only this many bytes of a reply or an argument are searched.
const SEARCHED_BYTES_MAX: usize = 64 << 10;
/// Maximum number of hashes that are taken from an entry.
const FOUND_MAX: usize = 64;
/// Maximum number of hashes that are remembered for one reply, and for all of them.
const OF_REPLY_MAX: usize = 8;
const REMEMBERED_MAX: usize = 2 << 10;

/// Hashes of the ids in the jobs that were handed out last, the latest at the back.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(super) struct JobIds(VecDeque<u32>);

/// Returns hashes of the first words in these texts that look like ids, each with and without its label.
pub(crate) fn find_ids<'a>(texts: impl Iterator<Item = &'a [u8]>) -> Vec<u32> {
    let mut hashes = Vec::new();
    for text in texts {
        let mut start: usize = 0;
        for word in text[..text.len().min(SEARCHED_BYTES_MAX)].split(|it| !it.is_ascii_alphanumeric() && *it != b'-') {
            let end = start + word.len();
            if ID_BYTES.contains(&word.len()) && word.iter().any(u8::is_ascii_digit) {
                let labelled = &text[start.saturating_sub(LABEL_BYTES)..end];
                hashes.extend([word, labelled].map(|id| xxh3_64(id) as u32));
            }
            if hashes.len() >= FOUND_MAX {
                return hashes;
            }
            start = end + 1;
        }
    }
    hashes
}

impl JobIds {
    /// Remembers the ids of a reply.
    pub(super) fn add(&mut self, ids: &[u32]) {
        for id in ids.iter().take(OF_REPLY_MAX) {
            self.0.retain(|other| other != id);
            self.0.push_back(*id);
        }
        self.0.drain(..self.0.len().saturating_sub(REMEMBERED_MAX));
    }

    /// Whether one of these ids is remembered. If so, it is used up.
    pub(super) fn redeem(&mut self, ids: &[u32]) -> bool {
        let position = self.0.iter().position(|id| ids.contains(id));
        position.and_then(|position| self.0.remove(position)).is_some()
    }
}
