//! The commands that a source has sent and the cluster has not applied yet.
//!
//! They wait in temporary files. The source would otherwise keep them in its memory during the
//! copy, and drop the connection when they become too many.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

use crate::import::live::replication::{Position, no_space};
use crate::import::sink::lock;

/// The size of a file while few are open, in bytes. A file is deleted when it was read.
const SEGMENT_BYTES: u64 = 32 << 20;
/// The size of new files doubles with this many open ones, because a process may open only few.
const SEGMENTS_PER_SIZE: usize = 8;
/// Bytes that arrive within this time count as one arrival.
const ARRIVAL_GAP: Duration = Duration::from_millis(20);

/// A queue of bytes between two threads.
pub(super) struct Backlog {
    queue: Mutex<Queue>,
    grown: Condvar,
    /// The offset until which the cluster has all commands; 0 during the copy.
    applied: AtomicU64,
}

struct Queue {
    segments: VecDeque<Segment>,
    /// The position after the last byte.
    end: Position,
    /// The offset after each arrival that is not applied, and its time.
    arrivals: VecDeque<(u64, Instant)>,
    is_closed: bool,
}

struct Segment {
    file: File,
    /// It takes no more bytes beyond this size.
    full_bytes: u64,
    written_bytes: u64,
    read_bytes: u64,
}

/// The size of a new file beside this many others, in bytes.
fn segment_bytes(open: usize) -> u64 {
    SEGMENT_BYTES << (open / SEGMENTS_PER_SIZE)
}

impl Backlog {
    pub(super) fn new(start: Position) -> Arc<Backlog> {
        let queue = Queue { segments: VecDeque::new(), end: start, arrivals: VecDeque::new(), is_closed: false };
        Arc::new(Backlog { queue: Mutex::new(queue), grown: Condvar::new(), applied: AtomicU64::new(0) })
    }

    pub(super) fn append(&self, bytes: &[u8]) -> io::Result<()> {
        let mut queue = lock(&self.queue);
        if queue.segments.back().is_none_or(|last| last.written_bytes >= last.full_bytes) {
            let file = tempfile::tempfile().map_err(no_space)?;
            let full_bytes = segment_bytes(queue.segments.len());
            queue.segments.push_back(Segment { file, full_bytes, written_bytes: 0, read_bytes: 0 });
        }
        let last = queue.segments.back_mut().expect("there is a segment with room");
        last.file.write_all(bytes).map_err(no_space)?;
        last.written_bytes += bytes.len() as u64;
        queue.end.offset += bytes.len() as u64;
        let end = queue.end.offset;
        match queue.arrivals.back_mut() {
            Some((offset, time)) if time.elapsed() < ARRIVAL_GAP => *offset = end,
            Some(_) | None => queue.arrivals.push_back((end, Instant::now())),
        }
        self.grown.notify_one();
        Ok(())
    }

    /// Ends the reader.
    pub(super) fn close(&self) {
        lock(&self.queue).is_closed = true;
        self.grown.notify_one();
    }

    pub(super) fn end(&self) -> Position {
        lock(&self.queue).end.clone()
    }

    /// Records that the source has given its history another id.
    pub(super) fn rename(&self, id: String) {
        lock(&self.queue).end.id = id;
    }

    pub(super) fn applied(&self) -> u64 {
        self.applied.load(Ordering::Relaxed)
    }

    pub(super) fn set_applied(&self, offset: u64) {
        self.applied.store(offset, Ordering::Relaxed);
        let mut queue = lock(&self.queue);
        let count = queue.arrivals.partition_point(|(end, _)| *end <= offset);
        queue.arrivals.drain(..count);
    }

    /// The time for which the oldest command has waited.
    pub(super) fn lag(&self) -> Duration {
        lock(&self.queue).arrivals.front().map_or(Duration::ZERO, |(_, time)| time.elapsed())
    }
}

/// The reading end. A read waits for bytes.
pub(super) struct Reader {
    pub(super) backlog: Arc<Backlog>,
    /// The offset after the bytes that were read.
    pub(super) offset: u64,
}

impl Read for Reader {
    fn read(&mut self, target: &mut [u8]) -> io::Result<usize> {
        let is_empty = |queue: &mut Queue| queue.end.offset == self.offset && !queue.is_closed;
        let queue = self.backlog.grown.wait_while(lock(&self.backlog.queue), is_empty);
        let mut queue = queue.unwrap_or_else(PoisonError::into_inner);
        let Some(first) = queue.segments.front_mut() else { return Ok(0) };
        let count = target.len().min((first.written_bytes - first.read_bytes) as usize);
        first.file.read_exact_at(&mut target[..count], first.read_bytes)?;
        first.read_bytes += count as u64;
        if first.read_bytes == first.written_bytes && first.written_bytes >= first.full_bytes {
            queue.segments.pop_front();
        }
        self.offset += count as u64;
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hundred_files_hold_a_terabyte() {
        assert!((0..100).map(segment_bytes).sum::<u64>() > 1 << 40);
    }

    #[test]
    fn bytes_keep_their_order_across_files_and_files_that_were_read_are_deleted() {
        let backlog = Backlog::new(Position { id: String::new(), offset: 7 });
        let chunks = [vec![1; SEGMENT_BYTES as usize + 1], vec![2; 3], vec![3; 4]];
        chunks.iter().for_each(|chunk| backlog.append(chunk).unwrap());
        backlog.close();
        let (mut reader, mut read) = (Reader { backlog: backlog.clone(), offset: 7 }, Vec::new());
        reader.read_to_end(&mut read).unwrap();
        assert!(read == chunks.concat());
        assert_eq!(reader.offset, backlog.end().offset);
        assert_eq!(lock(&backlog.queue).segments.len(), 1);
        backlog.set_applied(reader.offset);
        assert_eq!(backlog.lag(), Duration::ZERO);
    }
}
