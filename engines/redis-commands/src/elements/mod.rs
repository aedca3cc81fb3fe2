//! What hashes, sets and sorted sets share.
//!
//! - `packed` holds the elements of a small collection in its key's record.
//! - `dictionary` holds those of a large one, each in a part of its own.
//! - `scan` and `sample` parse and answer the commands that iterate or pick at random.

pub(crate) mod dictionary;
mod packed;
mod sample;
mod scan;

use outboard_sdk::args::parse_i64;
use outboard_sdk::{Args, ArgumentSpec, Error, FromArgs, Result, View, stable_hash};

use crate::keyspace::{self, Collection, Database, Open, Owner, Parts};
pub(crate) use packed::Packed;
pub(crate) use sample::{Sample, distinct_ranks, pick};
pub(crate) use scan::{Cursor, Scan};

/// All positions are below this number, so that every client can represent a cursor.
const POSITIONS: u64 = 1 << 53;

/// Where an element stands in a large collection, whatever other elements it has.
pub(crate) fn position(element: &[u8]) -> u64 {
    stable_hash(element) >> 11
}

/// Whether iterating over a tree with `len` elements is cheaper than this many lookups in it.
pub(crate) fn reads_all(lookups: u64, len: u64) -> bool {
    lookups > 1 && len <= 32 * lookups
}

/// From this many elements on, a command sorts its changes of a tree, and writes each leaf once.
pub(crate) const BATCH_MIN: usize = 16;

/// Returns the value of a key and its parts. A key that does not exist is an empty collection.
pub(crate) fn read<'a, C: Collection>(view: View<'a>, key: &[u8]) -> Result<(C, Parts<'a>)> {
    Ok(keyspace::read(view, key)?.unwrap_or_else(|| (C::default(), Parts::new(view, Owner::default()))))
}

/// Saves the result of a command such as SUNIONSTORE. An empty one only removes the old value.
pub(crate) fn save_result<C: Collection>(database: &mut Database<'_, '_>, result: &mut Open<'_, C>, event: &str) {
    if !result.value.is_gone() {
        database.save(result, event);
    } else if database.remove(&mut result.slot).is_some() {
        database.notify("del", result.slot.key);
    }
}

/// The remaining arguments, at least `MIN` of them. The command parses them itself, so that it
/// finds errors in the order of Redis.
pub(crate) struct Rest<const MIN: u32>(pub(crate) Args);

impl<const MIN: u32> FromArgs for Rest<MIN> {
    const SPEC: ArgumentSpec = ArgumentSpec { min: MIN, ..ArgumentSpec::OPTIONS };

    fn from_args(args: &mut Args) -> Result<Self> {
        Ok(Rest(std::mem::replace(args, Args::new("", Vec::new().into_iter()))))
    }
}

/// Whether an argument is this option. Like Redis, it ignores a zero byte and what follows it.
pub(crate) fn is_keyword(argument: &[u8], keyword: &str) -> bool {
    let Some((word, [] | [0, ..])) = argument.split_at_checked(keyword.len()) else { return false };
    word.eq_ignore_ascii_case(keyword.as_bytes())
}

/// Parses a number that must be at least `min`. Anything else causes this error.
pub(crate) fn at_least(min: i64, text: &[u8], error: &'static str) -> Result<u64> {
    parse_i64(text).filter(|number| *number >= min).map(i64::unsigned_abs).ok_or(Error::constant(error))
}

/// Parses the arguments `[count]` of a command that pops.
pub(crate) fn pop_count(mut args: Args) -> Result<Option<u64>> {
    let count: Option<Vec<u8>> = FromArgs::from_args(&mut args)?;
    args.finish()?;
    count.map(|count| at_least(0, &count, "ERR value is out of range, must be positive")).transpose()
}

/// Parses the value of the option LIMIT of SINTERCARD and ZINTERCARD, where 0 means no limit.
pub(crate) fn intersection_limit(args: &mut Args) -> Result<usize> {
    let limit = at_least(0, &args.option::<Vec<u8>>()?, "ERR LIMIT can't be negative")?;
    Ok(usize::try_from(limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX))
}
