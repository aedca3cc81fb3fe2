//! The running log: one owner, one write per append, one sync per [`Wal::sync`].
//!
//! Invariants:
//! - Only the last segment can hold data that is not durable.
//! - The catalog's floor equals the base.
//! - Every entry that the catalog locates has been written to its file.
//!
//! After an I/O error, the log is halted permanently. It never retries, reads a clock or starts a
//! thread. Tests: `tests/wal/history.rs`, `tests/wal/crash.rs`.

use outboard_raft::{Entry, HardState, Index, Position, Terms};

use crate::catalog::{Catalog, Location};
use crate::data_loss::{DataLoss, LossRecord};
use crate::disk::Disk;
use crate::error::{IoContext, WalError};
use crate::reader::Reader;
use crate::record::{self, BATCH_HEADER_BYTES, BatchHeader, BatchKind};
use crate::segment::Segments;

/// Size at which a batch is closed, in bytes. Recovery holds one batch in memory at a time.
const BATCH_BYTES_TARGET: usize = 1 << 20;
/// Size at which the buffer is written out during an append, in bytes. It keeps the buffer of a
/// large append small.
const WRITE_BYTES_TARGET: usize = 8 << 20;
/// Capacity that the buffer may keep after a write, in bytes. A single huge entry can make it
/// larger for a while.
const BUFFER_BYTES_KEPT: usize = 16 << 20;
/// Number of zeros that are written ahead of the log in a new segment, in the same write as the log
/// data. The first write to a reserved block makes the next sync update the file's metadata as
/// well. With one sync per KiB, that would make one sync in four take half as long again; with the
/// zeros, it is one in several hundred (see `examples/sync_cost.rs`). Reused segments do not need
/// them.
const ZEROS_AHEAD_BYTES: u32 = 256 << 10;

/// The log of one node, open for writing. Created by [`crate::LockedLog::recover`].
pub struct Wal {
    segments: Segments,
    catalog: Catalog,
    /// The epoch: how many times this log has been recovered, including this time.
    epoch: u64,
    /// Encoded batches that have to be written to the end of the active segment. Empty between
    /// calls.
    buffer: Vec<u8>,
    halted: bool,
    /// The latest record of a data loss on this node.
    loss_record: Option<LossRecord>,
}

impl std::fmt::Debug for Wal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Wal({}, {} to {})", self.segments.disk.path(), self.base(), self.last())
    }
}

impl Wal {
    /// Completes the recovery: writes the first batch of a new epoch and makes it durable before
    /// anything else is written. Whatever follows it in the file belongs to an earlier epoch, and
    /// recovery recognizes it by that.
    pub(crate) fn begin(
        segments: Segments,
        catalog: Catalog,
        epoch: u64,
        loss_record: Option<LossRecord>,
    ) -> Result<Wal, WalError> {
        let mut wal = Wal { segments, catalog, epoch, buffer: Vec::new(), halted: false, loss_record };
        wal.put_state(BatchKind::Append)?;
        wal.try_sync()?;
        Ok(wal)
    }

    /// Returns the last appended hard state, which may not be durable yet.
    pub fn hard_state(&self) -> HardState {
        self.catalog.hard_state
    }

    /// Returns the position of the last entry that was compacted away. The log starts after it.
    pub fn base(&self) -> Position {
        self.catalog.base()
    }

    /// Returns the position of the last appended entry, which may not be durable yet, or the base
    /// if the log is empty.
    pub fn last(&self) -> Position {
        self.catalog.last()
    }

    /// Returns the position of the entry at `index`, or of the base. Returns `None` for any other
    /// index.
    pub fn position(&self, index: Index) -> Option<Position> {
        self.catalog.position(index)
    }

    pub(crate) fn disk(&self) -> &dyn Disk {
        self.segments.disk.as_ref()
    }

    /// Returns the terms of all entries, from the base to the last one.
    pub fn terms(&self) -> &Terms {
        self.catalog.terms()
    }

    /// Returns how many times this log has been recovered, including this time. No earlier run of
    /// this node has had the same number.
    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Returns the disk space that the log uses, including spare segments, in bytes.
    pub fn bytes_on_disk(&self) -> u64 {
        self.segments.bytes_on_disk()
    }

    /// Divides the entries up to `upto` by their segments. Returns the last index of each part and
    /// the disk space that it uses, in bytes, oldest first.
    pub fn sizes_up_to(&self, upto: Index) -> Vec<(Index, u64)> {
        let upto = upto.min(self.last().index);
        let active = self.segments.list.back().map(|segment| segment.id);
        let mut sizes = Vec::new();
        let mut before = self.base().index;
        for segment in &self.segments.list {
            let last = self.catalog.last_up_to(segment.id).min(upto);
            if last > before {
                let is_divided = self.segment_of(last.next()) == Some(segment.id);
                // If the entry cannot be read, the size of the whole segment is near enough.
                let next = is_divided.then(|| self.reader().find(last.next())).and_then(Result::ok);
                let end = if Some(segment.id) == active { segment.end } else { segment.capacity };
                sizes.push((last, u64::from(next.map_or(end, |(next, _)| next.offset))));
                before = last;
            }
        }
        sizes
    }

    /// Writes the hard state and the entries. They are durable only after [`Wal::sync`]. The
    /// entries replace everything in the log from the index of the first one on.
    ///
    /// # Panics
    /// Panics if the caller breaks a rule of Raft or of the log:
    /// - The entries leave a gap, begin at or before the base, or begin after the end of the log.
    /// - The term of an entry is lower than that of the entry before it, or higher than that of the
    ///   hard state.
    /// - An entry is larger than [`crate::ENTRY_BYTES_MAX`].
    /// - The term of the hard state decreases, or its vote changes within a term.
    pub fn append(&mut self, hard_state: Option<&HardState>, entries: &[Entry]) -> Result<(), WalError> {
        self.run_or_halt(|wal| wal.try_append(hard_state, entries))
    }

    /// Makes everything appended so far durable.
    pub fn sync(&mut self) -> Result<(), WalError> {
        self.run_or_halt(Wal::try_sync)
    }

    /// Returns the entries from `from` up to and including `to`, or up to the end of the log.
    /// Returns as many as fit into `bytes_max`, measured as on disk, but at least one.
    pub fn read(&mut self, from: Index, to: Index, bytes_max: usize) -> Result<Vec<Entry>, WalError> {
        self.run_or_halt(|wal| wal.try_read(from, to, bytes_max))
    }

    /// Reads the entries after an index. There are none if the first is not in the log.
    pub fn entries_after(&self, after: Index) -> impl Iterator<Item = Result<Entry, WalError>> {
        self.reader().entries_after(after)
    }

    /// Frees the segments that hold only entries up to `upto`, and sets the base to `upto`. If
    /// there is no such segment, it does nothing and the base stays as it is. Otherwise, the change
    /// and everything appended before it are durable on return.
    ///
    /// # Panics
    /// Panics if `upto` is after the last entry.
    pub fn compact(&mut self, upto: Index) -> Result<(), WalError> {
        self.run_or_halt(|wal| wal.try_compact(upto))
    }

    /// Empties the log, which then starts after `base`. Called when a snapshot at `base` has been
    /// installed. The hard state is kept. The change is durable on return; a crash leaves the old
    /// log or the empty one.
    ///
    /// # Panics
    /// Panics if `base` is before the current base.
    pub fn reset(&mut self, base: Position) -> Result<(), WalError> {
        self.run_or_halt(|wal| wal.try_reset(base))
    }

    /// Returns the recorded data loss, if the node has not recovered from it yet.
    pub fn data_loss(&self) -> Option<DataLoss> {
        self.loss_record.and_then(LossRecord::pending)
    }

    /// Records, durably, that this node has lost data that it had acknowledged. `at` identifies the
    /// loss; pass the current time. It is raised if an earlier loss has the same or a higher
    /// number. Every recovery reports the loss until [`Wal::clear_loss`] is called.
    pub fn record_loss(&mut self, at: u64, last_durable: Option<Position>) -> Result<DataLoss, WalError> {
        let loss_id = next_loss_id(self.loss_record, at);
        let loss = DataLoss { loss_id, last_durable };
        self.run_or_halt(|wal| wal.write_loss_record(LossRecord::Pending(loss)))?;
        Ok(loss)
    }

    /// Records that the node has recovered the lost data, and removes the quarantined files of the
    /// damaged log. Does nothing if there is no pending loss.
    pub fn clear_loss(&mut self) -> Result<(), WalError> {
        let Some(loss) = self.loss_record.and_then(LossRecord::pending) else { return Ok(()) };
        self.run_or_halt(|wal| {
            wal.write_loss_record(LossRecord::Cleared { loss_id: loss.loss_id })?;
            wal.segments.delete_quarantined()
        })
    }

    fn write_loss_record(&mut self, loss_record: LossRecord) -> Result<(), WalError> {
        loss_record.write(self.segments.disk.as_ref(), self.segments.options.sync)?;
        self.loss_record = Some(loss_record);
        Ok(())
    }

    /// Returns the number of the segment that holds an entry.
    pub fn segment_of(&self, index: Index) -> Option<u32> {
        self.catalog.segment_of(index)
    }

    /// Reads a closed segment again and verifies every batch. If it is damaged, returns the error
    /// and the last index of the entries in this and all earlier segments; later entries are not
    /// affected. Returns `None` if the segment is intact or has been freed in the meantime.
    pub fn check_segment(&mut self, segment: u32) -> Result<Option<(WalError, Index)>, WalError> {
        let sealed = (self.segments.front()..self.segments.active().id).contains(&segment);
        if !sealed {
            return Ok(None);
        }
        let found = self.run_or_halt(|wal| crate::scrub::check(&wal.segments, segment))?;
        Ok(found.map(|error| (error, self.catalog.last_up_to(segment))))
    }

    /// Syncs the log and writes a last batch that records this. The next recovery then knows that
    /// the whole log was durable, and reports damage to the last batch instead of taking it for a
    /// torn tail. Call it at every orderly shutdown.
    pub fn close(mut self) -> Result<(), WalError> {
        self.run_or_halt(|wal| {
            wal.try_sync()?;
            wal.put_state(BatchKind::Append)?;
            wal.try_sync()
        })
    }

    /// Runs an operation that uses the disk, and halts the log permanently if it fails.
    fn run_or_halt<T>(&mut self, act: impl FnOnce(&mut Wal) -> Result<T, WalError>) -> Result<T, WalError> {
        if self.halted {
            return Err(WalError::Halted);
        }
        // Set it before the call, so that the log is also halted if the operation panics.
        self.halted = true;
        let result = act(self);
        // A failed read of one entry changes nothing, and the rest of the log remains valid.
        let unharmed = |error: &WalError| matches!(error, WalError::NotInLog { .. } | WalError::Corrupt { .. });
        self.halted = result.as_ref().is_err_and(|error| !unharmed(error));
        result
    }

    fn try_append(&mut self, hard_state: Option<&HardState>, entries: &[Entry]) -> Result<(), WalError> {
        if let Some(next) = hard_state {
            let now = self.catalog.hard_state;
            assert!(next.term.0 >= now.term.0, "the term never goes back");
            let kept = next.term != now.term || now.vote.is_none() || next.vote == now.vote;
            assert!(kept, "a vote is never changed within its term");
            self.catalog.hard_state = *next;
        }
        match entries.first() {
            None if hard_state.is_some() => self.put_state(BatchKind::Append),
            None => Ok(()),
            Some(first) => {
                assert!(
                    first.index.0 > self.base().index.0,
                    "compacted entries are committed and must not be overwritten"
                );
                assert!(first.index.0 <= self.last().index.0 + 1, "entries follow the log without a gap");
                self.catalog.truncate(Index(first.index.0 - 1));
                self.put_entries(entries)?;
                self.flush()
            }
        }
    }

    /// Writes the entries as one or several batches, and starts new segments as needed.
    fn put_entries(&mut self, mut entries: &[Entry]) -> Result<(), WalError> {
        while let Some(first) = entries.first() {
            let count = self.fitting(entries);
            if count == 0 {
                self.roll(record::padded(record::entry_bytes(first)))?;
                continue;
            }
            let (batch, rest) = entries.split_at(count);
            self.encode(BatchKind::Append, batch);
            if self.buffer.len() >= WRITE_BYTES_TARGET {
                self.flush()?;
            }
            entries = rest;
        }
        Ok(())
    }

    /// Returns how many of the entries go into the next batch of the active segment. Returns 0 if
    /// not even one fits.
    fn fitting(&mut self, entries: &[Entry]) -> usize {
        let unwritten = self.buffer.len();
        let room = self.segments.active().free_payload_bytes(unwritten);
        let mut bytes = 0;
        for (count, entry) in entries.iter().enumerate() {
            bytes += record::entry_bytes(entry);
            if record::padded(bytes) as i64 > room || (count > 0 && bytes > BATCH_BYTES_TARGET) {
                return count;
            }
        }
        entries.len()
    }

    /// Writes a batch without entries, which records the hard state and the base.
    fn put_state(&mut self, kind: BatchKind) -> Result<(), WalError> {
        if self.segments.active().free_payload_bytes(self.buffer.len()) < 0 {
            self.roll(0)?;
        }
        self.encode(kind, &[]);
        self.flush()
    }

    /// Encodes one batch into the buffer and adds its entries to the catalog.
    fn encode(&mut self, kind: BatchKind, entries: &[Entry]) {
        let prev = self.catalog.last();
        let start = self.buffer.len();
        let active = self.segments.active();
        let offset = active.end + u32::try_from(start).expect("the buffer fits the segment");
        let segment = active.id;
        let salt = active.salt;
        let durable_to = active.durable;
        self.buffer.resize(start + BATCH_HEADER_BYTES as usize, 0);
        for entry in entries {
            let position = entry.position();
            assert!(
                position.term.0 <= self.catalog.hard_state.term.0,
                "an entry's term must not be higher than the term of the hard state"
            );
            let at = u32::try_from(self.buffer.len() - start).expect("a batch fits its segment");
            self.catalog.append(position, Location { segment, offset: offset + at }, record::entry_bytes(entry));
            record::encode_entry(&mut self.buffer, entry);
        }
        self.buffer.resize(start + record::padded(self.buffer.len() - start), 0);
        let (head, payload) = self.buffer[start..].split_at_mut(BATCH_HEADER_BYTES as usize);
        let header = BatchHeader {
            kind,
            offset,
            durable_to,
            epoch: self.epoch,
            entries: u32::try_from(entries.len()).expect("a batch fits its segment"),
            payload_bytes: u32::try_from(payload.len()).expect("a batch fits its segment"),
            payload_crc: record::crc32c(payload),
            hard_state: self.catalog.hard_state,
            base: self.catalog.base(),
            prev,
        };
        head.copy_from_slice(&header.encode(salt));
    }

    /// Writes the buffer to the end of the active segment.
    fn flush(&mut self) -> Result<(), WalError> {
        let written = u32::try_from(self.buffer.len()).expect("the buffer fits the segment");
        let active = self.segments.active();
        assert!(written <= active.capacity - active.end, "a write must fit into its segment");
        let end = active.end + written;
        if end > active.written_to {
            active.written_to = end.saturating_add(ZEROS_AHEAD_BYTES).min(active.capacity);
            self.buffer.resize((active.written_to - active.end) as usize, 0);
        }
        let result = active.file.write_at(u64::from(active.end), &self.buffer);
        active.end = end;
        self.buffer.clear();
        self.buffer.shrink_to(BUFFER_BYTES_KEPT);
        result.or_else(|error| Err(error).context("write", &self.active_path()))
    }

    fn active_path(&mut self) -> String {
        let name = self.segments.active().name();
        self.segments.display_path(&name)
    }

    fn try_sync(&mut self) -> Result<(), WalError> {
        assert!(self.buffer.is_empty(), "every call must write out the buffer");
        let sync = self.segments.options.sync;
        let active = self.segments.active();
        if !sync || active.durable == active.end {
            return Ok(());
        }
        active.file.sync().or_else(|error| Err(error).context("sync", &self.active_path()))?;
        let active = self.segments.active();
        active.durable = active.end;
        Ok(())
    }

    /// Starts a new segment with space for this payload. The new segment is durable before the old
    /// one is closed, and the closing batch is durable before the new segment gets a batch.
    /// Recovery can therefore rely on two rules: if the next segment has a batch, this one is
    /// complete; if a closed segment has no successor, the successor was lost.
    fn roll(&mut self, payload_bytes: usize) -> Result<(), WalError> {
        let id = self.segments.active().id.checked_add(1).expect("segment numbers do not run out");
        let next = self.segments.create(id, payload_bytes, |_| Vec::new())?;
        self.encode(BatchKind::Close, &[]);
        self.flush()?;
        self.try_sync()?;
        self.segments.list.push_back(next);
        Ok(())
    }

    fn try_compact(&mut self, upto: Index) -> Result<(), WalError> {
        assert!(upto.0 <= self.last().index.0, "only entries in the log can be compacted");
        let active = self.segments.active().id;
        let needed = self.segment_of(upto.next()).unwrap_or(active);
        if upto.0 < self.base().index.0 || needed == self.segments.front() {
            return Ok(());
        }
        let base = self.catalog.position(upto).expect("the catalog knows every position from base to last");
        self.catalog.compact(base);
        self.put_state(BatchKind::Append)?;
        self.try_sync()?;
        self.segments.free_before(needed)
    }

    fn try_reset(&mut self, base: Position) -> Result<(), WalError> {
        assert!(base.index.0 >= self.base().index.0, "the base must not go back");
        // Start a new segment before the catalog changes, because the closing batch of the old
        // segment still describes the old log.
        if self.segments.active().free_payload_bytes(0) < 0 {
            self.roll(0)?;
        }
        self.catalog.reset(base);
        self.put_state(BatchKind::Reset)?;
        self.try_sync()?;
        let active = self.segments.active().id;
        self.segments.free_before(active)
    }

    fn reader(&self) -> Reader<'_> {
        Reader::new(&self.segments.list, &self.catalog, self.disk())
    }

    fn try_read(&mut self, from: Index, to: Index, bytes_max: usize) -> Result<Vec<Entry>, WalError> {
        let base = self.base();
        let last = self.last();
        if from.0 <= base.index.0 || from.0 > last.index.0 || to.0 < from.0 {
            return Err(WalError::NotInLog { index: from, base, last });
        }
        let mut reader = self.reader();
        let mut entries = Vec::new();
        let mut left = bytes_max;
        for index in from.0..=to.0.min(last.index.0) {
            let (entry, bytes) = reader.entry(Index(index))?;
            if bytes > left && !entries.is_empty() {
                break;
            }
            left = left.saturating_sub(bytes);
            entries.push(entry);
        }
        Ok(entries)
    }
}

/// Returns the number of a new loss, which is higher than that of every earlier one.
pub(crate) fn next_loss_id(loss_record: Option<LossRecord>, at: u64) -> u64 {
    at.max(loss_record.map_or(1, |loss_record| loss_record.loss_id().saturating_add(1)))
}
