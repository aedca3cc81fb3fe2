//! SCAN: iterates over all keys, page by page.

use std::cell::LazyCell;

use outboard_sdk::args::parse_i64;
use outboard_sdk::{Args, ArgumentSpec, Error, FromArgs, Result, View, command, glob::Glob};

use crate::keys::TYPE_OF_VALUES;
use crate::keyspace::{expired_keys, is_live};
use crate::record::{ORDER, PLACE_MAX, place_bytes, split_order_key};

/// SCAN cursor [MATCH pattern] [COUNT number] [TYPE type] -- a page of keys, and the cursor of the
/// next page or 0.
///
/// Returns the keys in the order of their hashes; the cursor is the hash at which to continue. So
/// the node stores nothing between two pages, and any node can return the next one. A key that
/// exists from the first page to the last is returned exactly once, whatever happens to other keys
/// meanwhile. This costs an additional small record for each key. Keys with equal hashes are
/// returned on the same page.
#[command(read)]
pub(crate) fn scan(store: &View, cursor: Cursor, options: ScanOptions) -> Result<(String, Vec<Vec<u8>>)> {
    let mut found = Vec::new();
    let mut last = None;
    let expired = LazyCell::new(|| expired_keys(store, options.count));
    for (looked_at, (entry, _)) in store.pages(ORDER, &place_bytes(cursor.0), None).enumerate() {
        let (place, key) = split_order_key(&entry);
        if looked_at >= options.count && last != Some(place) {
            return Ok((place.to_string(), found));
        }
        last = Some(place);
        if options.wants(key) && (!expired.may_contain(key) || is_live(store, key)) {
            found.push(key.to_vec());
        }
    }
    Ok(("0".to_owned(), found))
}

/// The position at which to continue.
pub(crate) struct Cursor(u64);

impl FromArgs for Cursor {
    const SPEC: ArgumentSpec = ArgumentSpec::ONE;

    fn from_args(args: &mut Args) -> Result<Cursor> {
        parse_cursor(&args.take()?).map(Cursor).ok_or(Error::constant("ERR invalid cursor"))
    }
}

/// Parses a cursor. Like `strtoul` in C, which Redis uses here, it is less strict than for other
/// numbers: it accepts signs, leading zeros and an empty text, and ignores everything after a zero
/// byte. A cursor after the last position leads to the end of the scan.
fn parse_cursor(text: &[u8]) -> Option<u64> {
    let text = text.split(|byte| *byte == 0).next()?;
    if text.is_empty() {
        return Some(0);
    }
    let (negative, digits) = match text {
        [b'-', digits @ ..] => (true, digits),
        [b'+', digits @ ..] => (false, digits),
        digits => (false, digits),
    };
    if digits.is_empty() || !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }
    let number = std::str::from_utf8(digits).ok()?.parse::<u64>().ok()?;
    let number = if negative { number.wrapping_neg() } else { number };
    Some(number.min(PLACE_MAX))
}

/// The keys to return, and how many keys a page examines.
pub(crate) struct ScanOptions {
    pattern: Option<Glob>,
    count: usize,
    type_fits: bool,
}

impl ScanOptions {
    fn wants(&self, key: &[u8]) -> bool {
        self.type_fits && self.pattern.as_ref().is_none_or(|pattern| pattern.matches(key))
    }
}

/// The default of COUNT, as in Redis.
const SCAN_COUNT: usize = 10;
/// Maximum number of keys that a page examines, whatever COUNT says. It limits the time of a query.
const SCAN_COUNT_MAX: usize = 10_000;

impl FromArgs for ScanOptions {
    const SPEC: ArgumentSpec = ArgumentSpec::OPTIONS;

    fn from_args(args: &mut Args) -> Result<ScanOptions> {
        let mut options = ScanOptions { pattern: None, count: SCAN_COUNT, type_fits: true };
        while let Some(word) = args.keyword() {
            match word.as_slice() {
                b"MATCH" => options.pattern = Some(Glob::new(&args.option::<Vec<u8>>()?)),
                b"TYPE" => {
                    let wanted = args.keyword().ok_or(Error::SYNTAX)?;
                    options.type_fits = wanted.eq_ignore_ascii_case(TYPE_OF_VALUES.as_bytes());
                }
                b"COUNT" => {
                    let count = parse_i64(&args.option::<Vec<u8>>()?).ok_or(Error::NOT_AN_INTEGER)?;
                    if count < 1 {
                        return Err(Error::SYNTAX);
                    }
                    options.count = usize::try_from(count).unwrap_or(usize::MAX).min(SCAN_COUNT_MAX);
                }
                _ => return Err(Error::SYNTAX),
            }
        }
        Ok(options)
    }
}
