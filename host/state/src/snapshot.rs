//! The frame format of snapshots: splits the records of a view into frames, and checks that a
//! received snapshot is complete.
//!
//! A frame is [`RECORDS`] followed by records. Each record has its table (8 bytes), the length of
//! the key (4 bytes), the length of the value (4 bytes), all little-endian, then the key and the
//! value. The last frame is [`END`], the number of records (8 bytes) and the BLAKE3 hash of all
//! frames before it.
//!
//! Tests: `state_machine/tests/snapshots.rs`.

use bytes::{Buf, Bytes};
use outboard_store::{RecordIter, StoreError, Table};
use outboard_wire::limits::RECORD_BYTES_MAX;
use std::io;

/// A frame ends when it has reached this size, in bytes.
const FRAME_BYTES: usize = 512 << 10;
/// Size of the header of a record: its table, and the lengths of key and value.
const RECORD_HEADER_BYTES: usize = 16;
/// Maximum size of a frame, in bytes: one record more than a full frame.
pub const FRAME_BYTES_MAX: usize = FRAME_BYTES + RECORD_HEADER_BYTES + RECORD_BYTES_MAX;
const _: () = assert!(outboard_sandbox::KEY_BYTES_MAX + outboard_sandbox::VALUE_BYTES_MAX <= RECORD_BYTES_MAX);
/// The first byte of a frame of records.
pub(crate) const RECORDS: u8 = 1;
/// The first byte of the last frame.
pub const END: u8 = 2;

/// Splits records into frames. Ends early, without the last frame, if `take` returns false.
pub fn read_out(
    records: impl Iterator<Item = Result<(Table, Bytes, Bytes), StoreError>>,
    mut take: impl FnMut(Bytes) -> bool,
) -> Result<(), StoreError> {
    let mut hasher = blake3::Hasher::new();
    let mut count = 0u64;
    let mut frame = new_frame();
    for record in records {
        let (table, key, value) = record?;
        if key.len() + value.len() > RECORD_BYTES_MAX {
            return Err(unusable(format!("a record of table {table} has {} bytes", key.len() + value.len())));
        }
        frame.extend_from_slice(&table.0.to_le_bytes());
        frame.extend_from_slice(&u32::try_from(key.len()).expect("keys are short").to_le_bytes());
        frame.extend_from_slice(&u32::try_from(value.len()).expect("values are short").to_le_bytes());
        frame.extend_from_slice(&key);
        frame.extend_from_slice(&value);
        count += 1;
        if frame.len() >= FRAME_BYTES {
            hasher.update(&frame);
            let full = std::mem::replace(&mut frame, new_frame());
            if !take(full.into()) {
                return Ok(());
            }
        }
    }
    if frame.len() > 1 {
        hasher.update(&frame);
        take(frame.into());
    }
    let mut end = vec![END];
    end.extend_from_slice(&count.to_le_bytes());
    end.extend_from_slice(hasher.finalize().as_bytes());
    take(end.into());
    Ok(())
}

fn new_frame() -> Vec<u8> {
    let mut frame = Vec::with_capacity(FRAME_BYTES + FRAME_BYTES / 8);
    frame.push(RECORDS);
    frame
}

/// The error for a snapshot that cannot be installed, for this reason.
pub fn unusable(what: impl Into<String>) -> StoreError {
    StoreError::Snapshot { what: what.into() }
}

/// Checks that these frames are a complete snapshot. The error is the reason why not.
pub fn check(frames: &[Bytes]) -> Result<(), String> {
    let mut check = Check::default();
    frames.iter().try_for_each(|frame| check.on_frame(frame))?;
    check.end()
}

/// Counts the records and hashes the frames, to compare them with the last frame.
#[derive(Default)]
pub(crate) struct Check {
    hasher: blake3::Hasher,
    count: u64,
    ended: bool,
}

impl Check {
    fn on_frame(&mut self, frame: &Bytes) -> Result<(), String> {
        if self.ended {
            return Err("there are frames after the last one".into());
        }
        if frame.len() > FRAME_BYTES_MAX {
            return Err("a frame is too long".into());
        }
        match frame.first() {
            Some(&RECORDS) => self.on_records(frame),
            Some(&END) => self.on_end(&frame[1..]),
            Some(_) | None => Err("a frame has an unknown type".into()),
        }
    }

    fn on_records(&mut self, frame: &Bytes) -> Result<(), String> {
        self.hasher.update(frame);
        let mut rest = frame.slice(1..);
        while !rest.is_empty() {
            take_record(&mut rest)?;
            self.count += 1;
        }
        Ok(())
    }

    fn on_end(&mut self, mut rest: &[u8]) -> Result<(), String> {
        let count = rest.try_get_u64_le().map_err(|_| "the last frame is cut short")?;
        self.ended = count == self.count && rest == self.hasher.finalize().as_bytes();
        if self.ended { Ok(()) } else { Err("the hash or the number of records is wrong".into()) }
    }

    fn end(&self) -> Result<(), String> {
        if self.ended { Ok(()) } else { Err("the snapshot ended early".into()) }
    }
}

fn take_record(frame: &mut Bytes) -> Result<(Table, Bytes, Bytes), String> {
    const SHORT: &str = "a record is cut short";
    let table = Table(frame.try_get_u64_le().map_err(|_| SHORT)?);
    let key = frame.try_get_u32_le().map_err(|_| SHORT)? as usize;
    let value = frame.try_get_u32_le().map_err(|_| SHORT)? as usize;
    if frame.len() < key.saturating_add(value) {
        return Err(SHORT.into());
    }
    Ok((table, frame.split_to(key), frame.split_to(value)))
}

/// Reads the records of frames, up to the last frame.
pub struct StagedFrames<F> {
    frames: F,
    frame: Bytes,
    check: Check,
}

impl<F: Iterator<Item = io::Result<Bytes>>> Iterator for StagedFrames<F> {
    type Item = Result<(Table, Bytes, Bytes), StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        while self.frame.is_empty() {
            if self.check.ended {
                return None;
            }
            let frame = match self.frames.next() {
                Some(Ok(frame)) => frame,
                Some(Err(error)) => return Some(Err(unusable(error.to_string()))),
                None => return Some(Err(unusable("the snapshot ended early"))),
            };
            if let Err(what) = self.check.on_frame(&frame) {
                return Some(Err(unusable(what)));
            }
            if !self.check.ended {
                self.frame = frame.slice(1..);
            }
        }
        Some(take_record(&mut self.frame).map_err(unusable))
    }
}

impl<F: Iterator<Item = io::Result<Bytes>>> StagedFrames<F> {
    /// Returns the records of these frames, which are checked while they are read. If they are
    /// damaged, the last item is an error.
    pub fn new(frames: F) -> StagedFrames<F> {
        StagedFrames { frames, frame: Bytes::new(), check: Check::default() }
    }

    /// Works like [`StagedFrames::new`], and hides the type.
    pub fn records(frames: F) -> RecordIter
    where
        F: Send + 'static,
    {
        Box::new(StagedFrames::new(frames))
    }
}
