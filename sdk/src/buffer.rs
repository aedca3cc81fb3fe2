//! The engine's side of the interface `buffer`. Commands, values and replies pass through a part of
//! its memory, and short writes wait there in a queue, so that few calls cross the sandbox's border.
//!
//! Invariant: the buffer is not borrowed while the host may write to it.

use std::cell::{Cell, RefCell};

use crate::bindings::outboard::engine::{buffer, tables};
use crate::store::Head;

const BUFFER_BYTES: usize = 16 << 10;
const AREA_BYTES: usize = 4 << 10;
/// Where the queued calls begin. Their length precedes them.
const QUEUE: usize = AREA_BYTES + 4;
const CALL_HEAD_BYTES: usize = 16;

struct Buffer {
    bytes: RefCell<[u8; BUFFER_BYTES]>,
    /// Where the queued calls end; 0 while calls are not queued.
    end: Cell<u16>,
}

// SAFETY: an instance has one thread.
#[expect(unsafe_code, reason = "each use of a thread-local variable would be a metered call")]
unsafe impl Sync for Buffer {}

static BUFFER: Buffer = Buffer { bytes: RefCell::new([0; BUFFER_BYTES]), end: Cell::new(0) };

/// The functions whose calls can be queued, with their numbers in the contract.
#[derive(Copy, Clone)]
pub(crate) enum Queued {
    Put = 0,
    Remove = 1,
    Report = 2,
    Wake = 3,
    CountLookups = 4,
    DeclareReturn = 5,
    CancelReturns = 6,
}

/// Lends the buffer to the host, which first runs the calls that are queued.
#[cold]
pub(crate) fn lend() {
    let bytes = &BUFFER.bytes;
    buffer::lend(bytes.as_ptr().expose_provenance() as u32, &*bytes.borrow());
    set_end(&mut bytes.borrow_mut(), QUEUE);
}

/// Makes all further calls directly, so that the host sees which function has made each. The host
/// asks for this when it repeats a command for a backtrace or a profile, and never calls `run`
/// then.
#[cold]
pub(crate) fn stop_queueing() {
    BUFFER.end.set(0);
}

#[inline(always)]
fn set_end(bytes: &mut [u8; BUFFER_BYTES], end: usize) {
    bytes[AREA_BYTES..QUEUE].copy_from_slice(&((end - QUEUE) as u32).to_le_bytes());
    BUFFER.end.set(end as u16);
}

/// Queues a call. If this returns false, the caller has to make the call itself.
#[inline(always)]
pub(crate) fn queue(function: Queued, number: u32, first: &[u8], second: &[u8]) -> bool {
    if BUFFER.end.get() == 0 || first.len() > AREA_BYTES || second.len() > AREA_BYTES {
        return false;
    }
    let length = CALL_HEAD_BYTES + first.len() + second.len();
    if usize::from(BUFFER.end.get()) + length > BUFFER_BYTES {
        lend();
    }
    let bytes = &mut *BUFFER.bytes.borrow_mut();
    let start = usize::from(BUFFER.end.get());
    let (head, strings) = bytes[start..][..length].split_at_mut(CALL_HEAD_BYTES);
    let numbers = [function as u32, number, first.len() as u32, second.len() as u32];
    head.copy_from_slice(numbers.map(u32::to_le_bytes).as_flattened());
    let (one, other) = strings.split_at_mut(first.len());
    copy(first, one);
    copy(second, other);
    set_end(bytes, start + length);
    true
}

/// Returns the value of a key.
#[inline(always)]
pub(crate) fn get(table: u32, key: &[u8], is_counted: bool) -> Option<Vec<u8>> {
    if BUFFER.end.get() == 0 {
        return get_unbuffered(table, key, is_counted);
    }
    match buffer::get(table, key, is_counted) {
        u32::MAX => None,
        length if length as usize > AREA_BYTES => Some(buffer::long_value()),
        length => Some(owned(&*BUFFER.bytes.borrow(), length as usize)),
    }
}

#[cold]
fn get_unbuffered(table: u32, key: &[u8], is_counted: bool) -> Option<Vec<u8>> {
    if is_counted { tables::get_counted(table, key) } else { tables::get(table, key) }
}

/// Returns the head of the value of a key.
#[inline(always)]
pub(crate) fn head(table: u32, key: &[u8]) -> Option<Head> {
    if BUFFER.end.get() == 0 {
        return head_unbuffered(table, key);
    }
    match buffer::head(table, key) {
        u32::MAX => None,
        length => Some(Head::padded(length as usize, *BUFFER.bytes.borrow().first_chunk()?)),
    }
}

#[cold]
fn head_unbuffered(table: u32, key: &[u8]) -> Option<Head> {
    tables::head(table, key).map(|(length, bytes)| Head::new(length as usize, &bytes))
}

/// Begins a call of `run`, and returns the words of its command.
#[inline(always)]
pub(crate) fn take_command(length: u32) -> Vec<Vec<u8>> {
    let bytes = &mut *BUFFER.bytes.borrow_mut();
    set_end(bytes, QUEUE);
    let (mut words, mut rest) = (Vec::with_capacity(8), &bytes[..]);
    let behind = BUFFER_BYTES - length as usize;
    while let Some((length, word)) = rest.split_first_chunk().filter(|_| rest.len() > behind) {
        let length = u32::from_le_bytes(*length) as usize;
        rest = &word[length..];
        words.push(owned(word, length));
    }
    words
}

/// Passes on the reply or the error of `run`, and returns its length.
#[inline(always)]
pub(crate) fn reply(reply: &[u8]) -> u32 {
    if reply.len() > AREA_BYTES {
        buffer::long_reply(reply);
    } else {
        copy(reply, &mut BUFFER.bytes.borrow_mut()[..reply.len()]);
    }
    reply.len() as u32
}

/// Returns the first bytes of `source`. A copy of a variable length calls the host's `memcpy`, so
/// it is faster to copy a few bytes too many.
#[inline(always)]
fn owned(source: &[u8], length: usize) -> Vec<u8> {
    let mut owned = match (length, source.first_chunk::<32>()) {
        (1..=16, Some(block)) => block[..16].to_vec(),
        (17..=32, Some(block)) => block.to_vec(),
        _ => return source[..length].to_vec(),
    };
    owned.truncate(length);
    owned
}

/// Copies between slices of the same length. Short ones take two blocks, which may overlap.
#[inline(always)]
fn copy(source: &[u8], target: &mut [u8]) {
    #[inline(always)]
    fn ends<const BYTES: usize>(source: &[u8], target: &mut [u8]) {
        let last = source.len() - BYTES;
        target[..BYTES].copy_from_slice(&source[..BYTES]);
        target[last..][..BYTES].copy_from_slice(&source[last..][..BYTES]);
    }
    match source.len() {
        2..4 => ends::<2>(source, target),
        4..8 => ends::<4>(source, target),
        8..=16 => ends::<8>(source, target),
        17..=32 => ends::<16>(source, target),
        _ => target.copy_from_slice(source),
    }
}
