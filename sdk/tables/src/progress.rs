//! Reads how far the watch of a trigger is. `sdk/src/triggers/stored.rs` writes these records.

use crate::key_form::Input;
use std::ops::Range;

/// The progress of one watch in one database.
#[derive(Clone, Eq, PartialEq, Debug)]
#[non_exhaustive]
pub struct WatchProgress {
    /// The database.
    pub database: u32,
    /// Whether a command has added the watch.
    pub is_named: bool,
    /// The name of the watch. That of a fixed one is its pattern, or the key of its trigger.
    pub name: Vec<u8>,
    /// The rest counts only if this is the value of its trigger's visit. The record begins with it,
    /// and no visit is 0.
    pub visit: [u8; 8],
    /// Whether it still has to scan keys, or has keys in its queue.
    pub is_catching_up: bool,
    /// The number of keys that the latest catch-up has looked at.
    pub scanned: u64,
    /// The number of calls that have failed and will be repeated.
    pub failed: u64,
    /// Why the last of them has failed.
    pub error: String,
    /// The derived tables that the SDK keeps for it.
    pub tables: Range<u32>,
    /// The index of the last switch of the engine after which it has begun to check its keys.
    switch_index: u64,
    /// 0 if that check is complete, 1 if it runs, and 2 if the watch is never checked.
    check: u8,
}

impl WatchProgress {
    /// The keys of these records in the table of a trigger.
    pub const KEYS: Range<&[u8]> = b"p"..b"q";

    /// Whether it has yet to compare its tables with some keys, after the switch with this index.
    pub fn is_checking(&self, switch_index: u64) -> bool {
        self.check == 1 || self.check == 0 && self.switch_index != switch_index
    }

    /// Decodes a record.
    pub fn decode(key: &[u8], value: &[u8]) -> Option<WatchProgress> {
        let (database, [kind, name @ ..]) = key.strip_prefix(b"p")?.split_first_chunk()? else { return None };
        let mut input = Input(value);
        let (visit, [stage], _cursor, scanned) = (input.array()?, input.array()?, input.bytes()?, input.array()?);
        let mut queue = || Some(u64::from_le_bytes((input.array::<8>()?, input.array()?, input.bytes()?).1));
        let (waiting, _expired, failed) = (queue()?, queue()?, queue()?);
        let ([postponed], _retry_ms, error) = (input.array()?, input.array::<8>()?, input.bytes()?);
        let (first, [count]) = input.array().map(u32::from_le_bytes).zip(input.array()).unwrap_or_default();
        let (switch_index, [check]) = check(&mut input).unwrap_or_default();
        let has_failed_reset = stage == 0 && postponed > 0;
        Some(WatchProgress {
            database: u32::from_be_bytes(*database),
            is_named: *kind == b'n',
            name: name.to_vec(),
            visit,
            is_catching_up: !has_failed_reset && (stage != 2 || waiting > 0),
            scanned: u64::from_le_bytes(scanned),
            failed: failed.saturating_add(has_failed_reset.into()),
            error: String::from_utf8_lossy(error).into_owned(),
            tables: first..first.checked_add(count.into())?,
            switch_index,
            check,
        })
    }
}

/// Skips the list of the triggers that have caused the catch-up, and reads what follows it from
/// format level 8 on.
fn check(input: &mut Input<'_>) -> Option<(u64, [u8; 1])> {
    for _ in 0..input.number()? {
        input.array::<4>()?;
    }
    Some((u64::from_le_bytes(input.array()?), input.array()?))
}
