//! The form in which RedisTimeSeries saves a series, in RDB files and for `DUMP`.
//!
//! A series is its [head], then its [rules], and then its samples in [chunks]. The first versions
//! have a plain list of samples instead of chunks.
//!
//! The saved fields depend only on what commands can see. So they leave out the samples that the
//! retention hides, and their chunks have nothing to do with the stored ones.

mod chunks;
mod gorilla;
mod head;
mod load;
mod rules;
mod save;

use outboard_sdk::{Error, Result};
use redis_commands::rdb::Reader;

pub(crate) use load::Loader;
pub(crate) use save::Saver;

use crate::samples::TIME_MAX;

/// The version that has introduced each change.
pub(crate) mod version {
    /// A series can be compressed.
    pub(super) const COMPRESSION: u16 = 1;
    /// Samples are saved in chunks, a chunk's size is in bytes, and a series names its source.
    pub(super) const CHUNKS: u16 = 2;
    /// A series has a policy for duplicates, and a single value of a rule has a flag.
    pub(super) const DUPLICATE_POLICY: u16 = 3;
    /// An average says whether its sum has overflowed.
    pub(super) const OVERFLOW: u16 = 4;
    /// A rule has an alignment, and a minimum or maximum loses its flag.
    pub(super) const ALIGNMENT: u16 = 6;
    /// Of the single values, only `first` keeps its flag.
    pub(super) const FEWER_FLAGS: u16 = 7;
    /// A series has the option `IGNORE`.
    pub(super) const IGNORE: u16 = 8;
    /// Samples can be NaN, so a rule says whether its bucket has a sample that counts.
    pub(super) const NAN: u16 = 9;

    pub(crate) const LATEST: u16 = NAN;
}

fn invalid(what: &str) -> Error {
    format!("ERR Bad data format: the time series has {what}").into()
}

/// Takes a time or a duration in milliseconds.
fn read_ms(fields: &mut Reader<'_>) -> Result<u64> {
    checked_ms(fields.unsigned()?)
}

fn checked_ms(time_ms: u64) -> Result<u64> {
    if time_ms <= TIME_MAX { Ok(time_ms) } else { Err(invalid("a negative time")) }
}

fn read_flag(fields: &mut Reader<'_>) -> Result<bool> {
    Ok(fields.unsigned()? != 0)
}

/// Gives every NaN the same bits.
fn canonical(value: f64) -> f64 {
    if value.is_nan() { f64::from_bits(0x7ff8 << 48) } else { value }
}
