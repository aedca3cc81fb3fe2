//! A chunk as RedisTimeSeries saves it: some numbers, and a string that may end with unused bytes.
//!
//! | kind | numbers | string |
//! | --- | --- | --- |
//! | uncompressed | first time, samples, bytes | the time and value of each sample, little-endian |
//! | compressed | bytes, samples, bits, first sample, final [`Coder`] | [codes](super::gorilla) |

use outboard_sdk::{Field, Result};
use redis_commands::rdb::{Reader, Writer};

use super::gorilla::{BitReader, BitWriter, Coder, SAMPLE_BITS_MAX};
use super::invalid;
use crate::samples::Sample;

/// The size of a sample in an uncompressed chunk.
pub(super) const SAMPLE_BYTES: u64 = 16;
/// How much of a string one step reads. It can have four samples in each byte.
const STEP_BYTES: u64 = 4096;

pub(super) fn write_uncompressed(samples: &[Sample], fields: &mut Writer) {
    let mut bytes = Vec::with_capacity(size_of_val(samples));
    for sample in samples {
        bytes.extend(sample.time_ms.to_le_bytes());
        bytes.extend(sample.value.to_le_bytes());
    }
    // Redis expects that an empty chunk has room for a sample.
    bytes.resize(bytes.len().max(SAMPLE_BYTES as usize), 0);

    fields.unsigned(samples.first().map_or(0, |first| first.time_ms));
    fields.unsigned(samples.len() as u64);
    fields.unsigned(bytes.len() as u64);
    fields.string(&bytes);
}

pub(super) fn write_compressed(samples: &[Sample], fields: &mut Writer) {
    let first = samples.first().copied().unwrap_or_default();
    let mut coder = Coder::after(first);
    let mut bits = BitWriter::default();
    for sample in samples.iter().skip(1) {
        coder.encode(*sample, &mut bits);
    }
    let bit_count = bits.count();
    let words = bits.into_words();

    fields.unsigned(words.len() as u64);
    fields.unsigned(samples.len() as u64);
    fields.unsigned(bit_count);
    fields.unsigned(first.value.to_bits());
    fields.unsigned(first.time_ms);
    fields.unsigned(coder.previous.time_ms);
    fields.unsigned(coder.step_ms);
    fields.unsigned(coder.previous.value.to_bits());
    fields.unsigned(coder.window.bits_above.into());
    fields.unsigned(coder.window.bits_below.into());
    fields.string(&words);
}

/// Reads the string of a chunk in steps, because it can have millions of samples.
#[derive(Field, Clone)]
pub(super) struct ChunkReader {
    samples_left: u64,
    bytes_left: u64,
    /// `None` for an uncompressed chunk.
    decoder: Option<Decoder>,
}

#[derive(Field, Clone)]
struct Decoder {
    coder: Coder,
    /// The end of the previous step's bytes, which may hold only a part of a sample.
    carried: Vec<u8>,
    /// How many bits of the first carried byte are decoded.
    used_bits: u8,
}

impl ChunkReader {
    pub(super) fn begin_uncompressed(fields: &mut Reader<'_>) -> Result<ChunkReader> {
        let _first_ms = fields.unsigned()?;
        let samples = fields.unsigned()?;
        let bytes = fields.unsigned()?;
        if fields.begin_string()? != bytes || samples > bytes / SAMPLE_BYTES {
            return Err(invalid("a chunk of the wrong size"));
        }
        Ok(ChunkReader { samples_left: samples, bytes_left: bytes, decoder: None })
    }

    /// Adds the first sample to `out`, because the string has only the others.
    pub(super) fn begin_compressed(fields: &mut Reader<'_>, out: &mut Vec<Sample>) -> Result<ChunkReader> {
        let bytes = fields.unsigned()?;
        let samples = fields.unsigned()?;
        let bits = fields.unsigned()?;
        let value = f64::from_bits(fields.unsigned()?);
        let first = Sample { time_ms: fields.unsigned()?, value };
        // The final state of the coder follows from the codes.
        for _ in 0..5 {
            fields.unsigned()?;
        }

        let samples_left = samples.saturating_sub(1);
        let is_whole_words = bytes > 0 && bytes.is_multiple_of(8);
        if fields.begin_string()? != bytes || !is_whole_words || bits.div_ceil(8) > bytes || samples_left > bits / 2 {
            return Err(invalid("a chunk of the wrong size"));
        }
        if samples > 0 {
            out.push(first);
        }
        let decoder = Decoder { coder: Coder::after(first), carried: Vec::new(), used_bits: 0 };
        Ok(ChunkReader { samples_left, bytes_left: bytes, decoder: Some(decoder) })
    }

    pub(super) fn is_finished(&self) -> bool {
        self.bytes_left == 0
    }

    /// Reads the next bytes, and adds their samples to `out`.
    pub(super) fn step(&mut self, fields: &mut Reader<'_>, out: &mut Vec<Sample>) -> Result<()> {
        let length = self.bytes_left.min(STEP_BYTES);
        let bytes = fields.bytes(length as usize)?;
        self.bytes_left -= length;

        let Some(decoder) = &mut self.decoder else {
            let (words, _) = bytes.as_chunks::<8>();
            let (samples, _) = words.as_chunks::<2>();
            for [time, value] in samples.iter().take(self.samples_left.min(length) as usize) {
                out.push(Sample { time_ms: u64::from_le_bytes(*time), value: f64::from_le_bytes(*value) });
                self.samples_left -= 1;
            }
            return Ok(());
        };

        let bytes = [&decoder.carried, bytes].concat();
        let mut bits = BitReader { bytes: &bytes, position: decoder.used_bits.into() };
        while self.samples_left > 0 && (self.bytes_left == 0 || bits.remaining() >= SAMPLE_BITS_MAX) {
            out.push(decoder.coder.decode(&mut bits).ok_or_else(|| invalid("a chunk with damaged codes"))?);
            self.samples_left -= 1;
        }
        let rest = bytes.get(bits.position / 8..).filter(|_| self.samples_left > 0);
        decoder.carried = rest.unwrap_or_default().to_vec();
        decoder.used_bits = (bits.position % 8) as u8;
        Ok(())
    }
}
