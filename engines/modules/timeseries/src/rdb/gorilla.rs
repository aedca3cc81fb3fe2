//! The bits of a compressed chunk of RedisTimeSeries, a variant of Facebook's Gorilla.
//!
//! Bits fill each byte from its lowest bit, and a number begins with its lowest bit. The first
//! sample of a chunk is not among the bits. Each later sample has two codes:
//!
//! 1. The change of the *step*, which is the time since the previous sample. Up to six ones select
//!    one of the [`STEP_WIDTHS`], and fewer than six end with a zero. A signed number follows.
//! 2. The XOR of the value with the previous one. `0` means that they are equal. After `1 0` come
//!    the bits in the current [`Window`]. After `1 1` come a new window and the bits in it.

use outboard_sdk::Field;

use crate::samples::Sample;

const STEP_WIDTHS: [u32; 7] = [0, 5, 8, 11, 15, 32, 64];
const ONES_MAX: u32 = STEP_WIDTHS.len() as u32 - 1;

/// A window is coded as the number of bits above it, and its width minus one.
const ABOVE_BITS: u32 = 5;
const WIDTH_BITS: u32 = 6;

/// The length of the longest pair of codes.
pub(super) const SAMPLE_BITS_MAX: usize = (ONES_MAX + 64 + 2 + ABOVE_BITS + WIDTH_BITS + 64) as usize;

/// The bits in which a value may differ from the previous one.
#[derive(Field, Copy, Clone)]
pub(super) struct Window {
    pub(super) bits_above: u32,
    pub(super) bits_below: u32,
}

impl Window {
    /// No XOR fits, because at most 31 bits count as above.
    const EMPTY: Window = Window { bits_above: 32, bits_below: 32 };

    fn around(xor: u64) -> Window {
        Window { bits_above: xor.leading_zeros().min((1 << ABOVE_BITS) - 1), bits_below: xor.trailing_zeros() }
    }

    fn width(self) -> u32 {
        u64::BITS.saturating_sub(self.bits_above).saturating_sub(self.bits_below)
    }

    fn covers(self, other: Window) -> bool {
        self.bits_above <= other.bits_above && self.bits_below <= other.bits_below
    }
}

/// What the next codes refer to. A saved chunk includes it, so that Redis can append.
#[derive(Field, Copy, Clone)]
pub(super) struct Coder {
    pub(super) previous: Sample,
    pub(super) step_ms: u64,
    pub(super) window: Window,
}

impl Coder {
    pub(super) fn after(first: Sample) -> Coder {
        Coder { previous: first, step_ms: 0, window: Window::EMPTY }
    }

    pub(super) fn encode(&mut self, sample: Sample, out: &mut BitWriter) {
        let step_ms = sample.time_ms.wrapping_sub(self.previous.time_ms);
        let change = step_ms.wrapping_sub(self.step_ms);
        let fits = |ones: &u32| sign_extended(change, STEP_WIDTHS[*ones as usize]) == change;
        let ones = (0..ONES_MAX).find(fits).unwrap_or(ONES_MAX);
        out.put((1 << ones) - 1, ONES_MAX.min(ones + 1));
        out.put(change, STEP_WIDTHS[ones as usize]);
        self.step_ms = step_ms;

        self.encode_xor(sample.value.to_bits() ^ self.previous.value.to_bits(), out);
        self.previous = sample;
    }

    fn encode_xor(&mut self, xor: u64, out: &mut BitWriter) {
        out.put(u64::from(xor != 0), 1);
        if xor == 0 {
            return;
        }
        let tight = Window::around(xor);
        let is_shorter = tight.width() + ABOVE_BITS + WIDTH_BITS <= self.window.width();
        let is_new = is_shorter || !self.window.covers(tight);
        out.put(is_new.into(), 1);
        if is_new {
            self.window = tight;
            out.put(tight.bits_above.into(), ABOVE_BITS);
            out.put((tight.width() - 1).into(), WIDTH_BITS);
        }
        out.put(xor >> self.window.bits_below, self.window.width());
    }

    /// Returns `None` if the bits end early or are no code. The time may be any number.
    pub(super) fn decode(&mut self, bits: &mut BitReader<'_>) -> Option<Sample> {
        let mut ones = 0;
        while ones < ONES_MAX && bits.take(1)? == 1 {
            ones += 1;
        }
        let width = STEP_WIDTHS[ones as usize];
        self.step_ms = self.step_ms.wrapping_add(sign_extended(bits.take(width)?, width));

        let time_ms = self.previous.time_ms.wrapping_add(self.step_ms);
        let value = f64::from_bits(self.previous.value.to_bits() ^ self.decode_xor(bits)?);
        self.previous = Sample { time_ms, value };
        Some(self.previous)
    }

    fn decode_xor(&mut self, bits: &mut BitReader<'_>) -> Option<u64> {
        if bits.take(1)? == 0 {
            return Some(0);
        }
        if bits.take(1)? == 1 {
            let bits_above = bits.take(ABOVE_BITS)? as u32;
            let width = bits.take(WIDTH_BITS)? as u32 + 1;
            self.window = Window { bits_above, bits_below: u64::BITS.checked_sub(bits_above + width)? };
        }
        bits.take(self.window.width())?.checked_shl(self.window.bits_below)
    }
}

fn lowest(number: u64, width: u32) -> u64 {
    number & u64::MAX.unbounded_shr(u64::BITS - width)
}

/// Reads the lowest bits as a signed number, and returns its two's complement.
fn sign_extended(number: u64, width: u32) -> u64 {
    let unused = u64::BITS - width;
    number.unbounded_shl(unused).cast_signed().unbounded_shr(unused).cast_unsigned()
}

#[derive(Default)]
pub(super) struct BitWriter {
    words: Vec<u8>,
    /// The bits of the word that is not full yet.
    pending: u64,
    pending_count: u32,
}

impl BitWriter {
    /// Appends up to 64 of the lowest bits of a number.
    fn put(&mut self, number: u64, width: u32) {
        let bits = u128::from(self.pending) | u128::from(lowest(number, width)) << self.pending_count;
        self.pending = bits as u64;
        self.pending_count += width;
        if self.pending_count >= u64::BITS {
            self.words.extend(self.pending.to_le_bytes());
            self.pending = (bits >> u64::BITS) as u64;
            self.pending_count -= u64::BITS;
        }
    }

    pub(super) fn count(&self) -> u64 {
        self.words.len() as u64 * 8 + u64::from(self.pending_count)
    }

    /// Pads the bits with zeros, because Redis needs one or more whole words.
    pub(super) fn into_words(mut self) -> Vec<u8> {
        self.words.extend(self.pending.to_le_bytes());
        self.words
    }
}

pub(super) struct BitReader<'a> {
    pub(super) bytes: &'a [u8],
    /// The number of bits that have been taken.
    pub(super) position: usize,
}

impl BitReader<'_> {
    pub(super) fn remaining(&self) -> usize {
        (self.bytes.len() * 8).saturating_sub(self.position)
    }

    /// Takes up to 64 bits.
    fn take(&mut self, width: u32) -> Option<u64> {
        let end = self.position.checked_add(width as usize)?;
        let bytes = self.bytes.get(self.position / 8..end.div_ceil(8))?;
        let bits = bytes.iter().rfold(0, |bits, byte| bits << 8 | u128::from(*byte)) >> (self.position % 8);
        self.position = end;
        Some(lowest(bits as u64, width))
    }
}
