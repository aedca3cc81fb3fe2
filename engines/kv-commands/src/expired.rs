//! Tells SCAN which keys it has to look up.
//!
//! SCAN lists keys in the order of their hashes and must leave out those that have expired. Their
//! records lie all over the sorted files, and a lookup there costs ten times as much as listing a
//! key. Expired keys are soon removed, so the few that are left can be read in one piece instead.

use outboard_sdk::View;

use crate::record::split_expiry_key;

/// Number of expiries that are read for each key of a page. Together they cost less than a lookup.
const EXPIRIES_PER_KEY: usize = 4;
/// Limits on the expiries that are read for one page: their number, and their size in bytes.
const EXPIRIES_MAX: usize = 1_024;
const BYTES_MAX: usize = 256 << 10;

/// The keys that have expired and are still stored, sorted; `None` if there are too many.
pub struct ExpiredKeys(Option<Vec<Vec<u8>>>);

impl ExpiredKeys {
    /// Reads them for a page of this many keys. Each key of `table` is an expiry (8 bytes,
    /// big-endian) and a client's key; none is before `swept_ms`.
    pub fn read(view: &View, table: u32, swept_ms: u64, page_keys: usize) -> ExpiredKeys {
        let keys_max = page_keys.saturating_mul(EXPIRIES_PER_KEY).min(EXPIRIES_MAX);
        let (mut keys, mut bytes) = (Vec::new(), 0);
        for (entry, _) in view.pages(table, &swept_ms.to_be_bytes(), Some(&view.now_ms().to_be_bytes())) {
            bytes += entry.len();
            if keys.len() == keys_max || bytes > BYTES_MAX {
                return ExpiredKeys(None);
            }
            keys.push(split_expiry_key(&entry).1.to_vec());
        }
        keys.sort_unstable();
        ExpiredKeys(Some(keys))
    }

    /// Returns false if a stored key is certainly live. Otherwise its record tells.
    pub fn may_contain(&self, key: &[u8]) -> bool {
        self.0.as_ref().is_none_or(|keys| keys.binary_search_by(|expired| expired[..].cmp(key)).is_ok())
    }
}
