//! What a view reads: some write buffers up to a sequence number, and the sorted files below them.

use std::sync::{Arc, PoisonError, RwLock};

use lsm_tree::SeqNo;

use crate::{Table, disk::buffer::Buffer, disk::resident::Epoch, disk::runs::Runs, key::Hashed};

/// The write buffers that a view reads, and the sorted files below them.
#[derive(Clone)]
pub(crate) struct Buffers {
    /// The buffer that receives the next commit.
    pub(super) open: Arc<Buffer>,
    /// The closed buffers that are not on disk yet, newest first.
    pub(super) closed: Vec<Arc<Buffer>>,
    pub(super) runs: Arc<Runs>,
    /// The content of these files for the resident records. `None` if they are only a part of it.
    pub(super) epoch: Option<Epoch>,
}

impl Buffers {
    /// Returns the buffers with writes that are not on disk yet, newest first.
    pub(super) fn unwritten(&self) -> impl DoubleEndedIterator<Item = &Arc<Buffer>> {
        std::iter::once(&self.open).chain(&self.closed)
    }

    /// Returns whether there is a write of a key from a sorted file that is not on disk yet.
    pub(crate) fn has_unwritten(&self, encoded: &[u8]) -> bool {
        let Some((table, key)) = encoded.split_first_chunk() else { return false };
        let key = Hashed::new(Table(u64::from_be_bytes(*table)), key);
        self.unwritten().any(|buffer| buffer.get(key, SeqNo::MAX, |_| ()).is_some())
    }

    /// Returns the number of records, including deletions and what they or newer values replace.
    pub(crate) fn records(&self) -> u64 {
        self.runs.totals.records + self.unwritten().map(|buffer| buffer.len() as u64).sum::<u64>()
    }

    /// Returns the number of deletions that have not been removed yet.
    pub(crate) fn deletions(&self) -> u64 {
        self.runs.totals.deletions + self.unwritten().map(|buffer| buffer.deletions()).sum::<u64>()
    }
}

/// What a view sees: the writes below a sequence number, in some write buffers and sorted files.
pub(crate) struct Snapshot {
    pub(super) number: SeqNo,
    pub(super) buffers: Arc<Buffers>,
}

impl Snapshot {
    /// Loads the buffered records with these hashes into the processor's cache, and returns the
    /// hashes that have none.
    pub(crate) fn prefetch<'a>(&self, hashes: &'a mut [u64]) -> &'a mut [u64] {
        self.buffers.unwritten().fold(hashes, |hashes, buffer| buffer.prefetch(hashes))
    }
}

/// Keeps the snapshot of a view available.
pub(crate) struct Horizon {
    pub(super) snapshot: RwLock<Snapshot>,
    pub(super) pin: Arc<Pin>,
}

/// Keeps the writes below a sequence number in the buffers even if they are overwritten.
pub(crate) struct Pin(pub(super) SeqNo);

impl Horizon {
    /// Calls `read` with the snapshot, and keeps it from changing during the call.
    #[inline(always)]
    pub(crate) fn read<T>(&self, read: impl FnOnce(&Snapshot) -> T) -> T {
        read(&self.snapshot.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Returns a horizon with the same records from this encoded key on, which holds no file that
    /// ends before the key.
    pub(crate) fn starting_at(&self, encoded: &[u8]) -> Horizon {
        let (number, buffers) = self.read(|snapshot| (snapshot.number, snapshot.buffers.clone()));
        let runs = Arc::new(buffers.runs.starting_at(encoded));
        let buffers = Arc::new(Buffers { runs, epoch: None, ..Buffers::clone(&buffers) });
        Horizon { snapshot: RwLock::new(Snapshot { number, buffers }), pin: self.pin() }
    }

    /// Returns the part of the horizon that an iterator needs, which has its own references to the
    /// buffers and files.
    pub(crate) fn pin(&self) -> Arc<Pin> {
        self.pin.clone()
    }
}
