//! The commands, and what most of them share.

pub(crate) mod create;
pub(crate) mod follow;
pub(crate) mod info;
pub(crate) mod many;
pub(crate) mod read;
pub(crate) mod rules;
pub(crate) mod write;

use outboard_sdk::{Error, ReadAccess, Result};
use redis_commands::key_types::Parts;

use crate::samples::Sample;
use crate::series::Series;
use crate::{SERIES, links};

const NO_KEY: Error = Error::constant("ERR TSDB: the key does not exist");
/// RedisTimeSeries gives this error the code `ERR`.
const WRONG_TYPE: Error = Error::constant("ERR WRONGTYPE Operation against a key holding the wrong kind of value");

/// Turns a missing key and a key of another type into the errors of RedisTimeSeries.
fn existing<T>(found: Result<Option<T>>) -> Result<T> {
    found.map_err(|error| if error == Error::WRONG_TYPE { WRONG_TYPE } else { error })?.ok_or(NO_KEY)
}

/// Reads a series without the links that do not count.
fn read_pruned<'a>(store: &'a impl ReadAccess, key: &[u8]) -> Result<(Series, Parts<'a>)> {
    let (mut series, parts) = existing(SERIES.read(store, key))?;
    links::prune(store, key, &mut series)?;
    Ok((series, parts))
}

/// The last sample, or with `LATEST` the open bucket of a compaction.
fn newest(store: &impl ReadAccess, key: &[u8], series: &Series, wants_latest: bool) -> Result<Option<Sample>> {
    let latest = if wants_latest { links::latest(store, key, series)? } else { None };
    Ok(latest.or(series.samples.last()))
}
