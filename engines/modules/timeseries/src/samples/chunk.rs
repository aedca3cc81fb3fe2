//! A run of consecutive samples, and its compressed form.
//!
//! Each sample has a code that says how it differs from the previous sample. Its *step* is the time
//! since that sample. Its value is `digits / 10^scale` if such whole numbers exist, so readings
//! with a few decimals are as small as counters.
//!
//! | first byte | meaning | what follows |
//! | --- | --- | --- |
//! | `0ddd dddd` | the same step and scale; the digits change by `d - 64` | nothing |
//! | `1t00 ssss` | the scale is `s` | the change of the digits |
//! | `1t10 0000` | a value without such digits | its 8 bytes |
//! | `1t01 0000` | that value again | nothing |
//!
//! If the bit `t` is set, the change of the step comes directly after the first byte. A change is a
//! zigzag varint. The first sample of a chunk has the step 1.

use outboard_sdk::rows::Encoding;
use outboard_sdk::{Field, Result};

use super::{DAMAGED, Sample, Span, TIME_MAX};

const LONG: u8 = 0x80;
const NEW_STEP: u8 = 0x40;
const REPEATED: u8 = 0x10;
const FLOAT: u8 = 0x20;
/// The short code of a value that has not changed.
const UNCHANGED: i64 = 64;

/// What a stored chunk takes besides its codes.
pub(super) const HEADER_BYTES: usize = 61;

/// The divisor of each scale.
const POWERS: [f64; 7] = [1.0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6];
/// Larger digits would take more space than the bytes of the value.
const DIGITS_MAX: f64 = 1e15;

/// Samples in ascending order of time.
#[derive(Field, Clone, Default)]
pub(crate) struct Chunk {
    first_ms: u64,
    count: u16,
    /// The last sample has no code yet, so a counter can replace its value without decoding.
    last: Sample,
    /// The state after the last code. It lets `push` append without decoding.
    end: State,
    codes: Vec<u8>,
}

/// What the next code refers to.
#[derive(Field, Copy, Clone, Default)]
struct State {
    sample: Sample,
    step_ms: i64,
    digits: i64,
    scale: u8,
}

impl State {
    /// The state before the first code of a chunk.
    fn before(first_ms: u64) -> State {
        State { sample: Sample { time_ms: first_ms.wrapping_sub(1), value: 0.0 }, step_ms: 1, digits: 0, scale: 0 }
    }
}

impl Chunk {
    /// Reads the part of a key.
    pub(crate) fn from_part(name: &[u8], mut bytes: &[u8]) -> Result<Chunk> {
        let chunk = Chunk::read(&mut bytes, Encoding::Compact).ok_or(DAMAGED)?;
        let is_valid = chunk.count > 0 && chunk.has_valid_times() && name == chunk.name();
        if is_valid { Ok(chunk) } else { Err(DAMAGED) }
    }

    /// The name of its part. Names sort as the chunks do.
    pub(crate) fn name(&self) -> [u8; 8] {
        self.first_ms.to_be_bytes()
    }

    /// The bytes of its part.
    pub(crate) fn to_part(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.stored_bytes());
        self.write(&mut bytes, Encoding::Compact);
        bytes
    }

    pub(crate) fn count(&self) -> u64 {
        self.count.into()
    }

    /// The length of the codes.
    pub(crate) fn bytes(&self) -> usize {
        self.codes.len()
    }

    pub(crate) fn stored_bytes(&self) -> usize {
        HEADER_BYTES + self.codes.len()
    }

    /// The time of the first sample, or 0 if there is none.
    pub(crate) fn first_ms(&self) -> u64 {
        self.first_ms
    }

    /// The time of the last sample, or 0 if there is none.
    pub(crate) fn last_ms(&self) -> u64 {
        self.last.time_ms
    }

    pub(crate) fn last(&self) -> Option<Sample> {
        (self.count > 0).then_some(self.last)
    }

    /// Appends a sample, which is later than all others.
    pub(crate) fn push(&mut self, sample: Sample) {
        if self.count == 0 {
            self.first_ms = sample.time_ms;
            self.end = State::before(sample.time_ms);
        } else {
            self.encode(self.last);
        }
        self.last = sample;
        self.count = self.count.saturating_add(1);
    }

    pub(super) fn set_last_value(&mut self, value: f64) {
        self.last.value = value;
    }

    fn encode(&mut self, sample: Sample) {
        let old = self.end;
        let step_ms = sample.time_ms.wrapping_sub(old.sample.time_ms).cast_signed();
        let decimal = decimal(sample.value, old.scale);
        let (digits, scale) = decimal.unwrap_or((old.digits, old.scale));
        self.end = State { sample, step_ms, digits, scale };

        let change = digits.wrapping_sub(old.digits);
        let keeps_step = step_ms == old.step_ms;
        if keeps_step && decimal.is_some() && scale == old.scale && (-UNCHANGED..UNCHANGED).contains(&change) {
            return self.codes.push((change + UNCHANGED) as u8);
        }
        let form = match decimal {
            Some(_) => scale,
            None if sample.value.to_bits() == old.sample.value.to_bits() => REPEATED,
            None => FLOAT,
        };
        if keeps_step {
            self.codes.push(LONG | form);
        } else {
            self.codes.push(LONG | NEW_STEP | form);
            put_change(&mut self.codes, step_ms.wrapping_sub(old.step_ms));
        }
        match form {
            REPEATED => {}
            FLOAT => self.codes.extend_from_slice(&sample.value.to_le_bytes()),
            _ => put_change(&mut self.codes, change),
        }
    }

    /// Replaces the content of `out` with the samples in a span. Their times ascend from the
    /// chunk's first to its last time, even if a client has made up the chunk.
    pub(crate) fn decode(&self, span: Span, out: &mut Vec<Sample>) -> Result<()> {
        out.clear();
        let Some(last) = self.last() else { return Ok(()) };
        if !self.has_valid_times() {
            return Err(DAMAGED);
        }
        out.reserve(self.count.into());
        self.decode_codes(span, out).ok_or(DAMAGED)?;
        if span.contains(last.time_ms) {
            out.push(last);
        }
        Ok(())
    }

    fn has_valid_times(&self) -> bool {
        self.first_ms <= self.last_ms() && self.last_ms() <= TIME_MAX
    }

    fn decode_codes(&self, span: Span, out: &mut Vec<Sample>) -> Option<()> {
        let end_ms = self.last_ms().min(span.to_ms.saturating_add(1));
        let State { sample: Sample { mut time_ms, value: mut float }, mut step_ms, mut digits, .. } =
            State::before(self.first_ms);
        let mut power = POWERS[0];
        let mut codes = self.codes.as_slice();
        for _ in 1..self.count {
            let code = *codes.split_off_first()?;
            let mut is_decimal = true;
            if code < LONG {
                digits = digits.wrapping_add(i64::from(code) - UNCHANGED);
            } else {
                if code & NEW_STEP != 0 {
                    step_ms = step_ms.checked_add(take_change(&mut codes)?).filter(|step_ms| *step_ms > 0)?;
                }
                let form = code & !(LONG | NEW_STEP);
                is_decimal = form != FLOAT && form != REPEATED;
                if is_decimal {
                    power = *POWERS.get(usize::from(form))?;
                    digits = digits.wrapping_add(take_change(&mut codes)?);
                } else if form == FLOAT {
                    float = f64::read(&mut codes, Encoding::Compact)?;
                }
            }
            time_ms = time_ms.wrapping_add(step_ms.cast_unsigned());
            if time_ms >= end_ms {
                return (time_ms < self.last_ms()).then_some(());
            }
            if time_ms >= span.from_ms {
                out.push(Sample { time_ms, value: if is_decimal { digits as f64 / power } else { float } });
            }
        }
        Some(())
    }
}

/// Returns the digits and the scale that give exactly this value. It prefers the current scale.
fn decimal(value: f64, current: u8) -> Option<(i64, u8)> {
    let with_scale = |scale: u8| {
        let power = *POWERS.get(usize::from(scale))?;
        let scaled = (value * power).round_ties_even();
        let digits = scaled as i64;
        let is_exact = scaled.abs() < DIGITS_MAX && (digits as f64 / power).to_bits() == value.to_bits();
        is_exact.then_some((digits, scale))
    };
    with_scale(current).or_else(|| (0..POWERS.len() as u8).find_map(with_scale))
}

fn put_change(codes: &mut Vec<u8>, change: i64) {
    let mut rest = ((change << 1) ^ (change >> 63)).cast_unsigned();
    while rest >= 0x80 {
        codes.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    codes.push(rest as u8);
}

#[inline(always)]
fn take_change(codes: &mut &[u8]) -> Option<i64> {
    let mut zigzag = 0_u64;
    let mut shift = 0;
    while shift < u64::BITS {
        let byte = *codes.split_off_first()?;
        zigzag |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed());
        }
        shift += 7;
    }
    None
}
