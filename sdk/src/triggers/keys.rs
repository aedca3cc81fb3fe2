//! Lists the keys of the base that match a watch.

use super::watches::Watched;
use crate::error::Result;
use crate::store::{View, after_prefix, indexed};

/// Number of keys that a sample takes from each end of a prefix, and by their hashes.
const SAMPLE_KEYS: u32 = 32;

/// Keys in the order of a walk through the database.
pub(super) struct Page {
    /// They begin with a prefix of the watch and have its type, but need not match its patterns.
    pub(super) keys: Vec<Vec<u8>>,
    /// The number of keys of other types that precede the last of them, or the next page.
    pub(super) skipped: u64,
    /// Where the walk continues; `None` at its end.
    pub(super) next: Option<Vec<u8>>,
}

/// Returns about this many keys of the selected database. The first cursor is empty.
pub(super) fn page(view: &View<'_>, watch: &Watched, cursor: &[u8], count: u32) -> Result<Page> {
    let Some(table) = watch.part.key_table(watch.database) else {
        let cursor = if cursor.is_empty() { b"0" } else { cursor };
        let (next, keys): (Vec<u8>, _) = watch.part.base().read(view, ("SCAN", cursor, "COUNT", count))?;
        return Ok(Page { keys, skipped: 0, next: (next != b"0").then_some(next) });
    };
    if watch.lacks_keys(view) {
        return Ok(Page { keys: Vec::new(), skipped: 0, next: None });
    }
    let view = watch.part.base().view(view);
    let read = |prefix: &Vec<u8>| {
        let end = after_prefix(prefix);
        let is_ahead = end.as_ref().is_none_or(|end| cursor < &end[..]);
        is_ahead.then(|| view.scan(table, cursor.max(prefix), end.as_deref(), count))
    };
    let records = watch.prefixes.iter().filter_map(read).find(|records| !records.is_empty()).unwrap_or_default();
    let next = records.last().map(|(last, _)| after(last));
    let mut page = Page { keys: Vec::new(), skipped: records.len() as u64, next };
    for (position, (key, record)) in records.into_iter().enumerate() {
        if watch.owns(record) {
            page.skipped = (position - page.keys.len()) as u64;
            page.keys.push(key);
        }
    }
    Ok(page)
}

/// The cursor behind a key, for a base with a `key_table`.
pub(super) fn after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// Returns some matching keys of the selected database, from all over it.
pub(super) fn sample(view: &View<'_>, watch: &Watched) -> Result<Vec<Vec<u8>>> {
    let mut keys = Vec::new();
    match watch.part.key_table(watch.database) {
        None => keys = page(view, watch, b"", 3 * SAMPLE_KEYS)?.keys,
        Some(_) if watch.lacks_keys(view) => {}
        Some(table) => {
            let view = watch.part.base().view(view);
            if table & indexed(0) != 0 {
                keys = view.list_keys(table, 0, SAMPLE_KEYS).0;
            }
            let count = SAMPLE_KEYS.div_ceil(watch.prefixes.len().max(1) as u32);
            for prefix in watch.prefixes.iter().take(SAMPLE_KEYS as usize) {
                let end = after_prefix(prefix);
                let first = view.scan(table, prefix, end.as_deref(), count);
                let last = view.scan_reverse(table, prefix, end.as_deref(), count);
                keys.extend(first.into_iter().chain(last).map(|(key, _)| key));
            }
        }
    }
    keys.retain(|key| watch.matches(key) && (watch.declared().key_type.is_none() || watch.has_record(view, key)));
    keys.sort_unstable();
    keys.dedup();
    Ok(keys)
}
