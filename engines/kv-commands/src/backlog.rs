//! Finds a key for RANDOMKEY while nearly all stored keys have expired and wait for their removal.
//!
//! Looking up one random key after the other would take minutes for a million. A live key with an
//! expiry is found at once among the expiries. One without is searched in the order of the records,
//! which is ten times as fast as lookups, and only up to a limit.

use outboard_sdk::{Random, View};

use crate::record::split_expiry_key;

/// Limits on the records that one search reads: their number, and their size in bytes. They take
/// about a second.
const RECORDS_MAX: usize = 2_000_000;
const BYTES_MAX: usize = 256 << 20;
/// The key is one of this many that expire after a random time.
const WINDOW: u32 = 16;

/// The keys of a database.
pub struct ExpiredBacklog<'a> {
    /// The tables.
    pub view: View<'a>,
    /// The table of the keys and their records.
    pub records: u32,
    /// The table whose keys are an expiry (8 bytes, big-endian) and a client's key.
    pub expiries: u32,
    /// No expiry is before this time.
    pub swept_ms: u64,
    /// The number of stored keys.
    pub keys: u64,
}

impl ExpiredBacklog<'_> {
    /// Number of random keys that RANDOMKEY tries before it searches here.
    pub const TRIES: usize = 96;

    /// Returns a key for whose record `is_live` holds, or `None` if there is none. If that takes
    /// too long to find out, it returns the random key `expired`, as a replica of Redis does.
    pub fn any_key(
        &self,
        expired: Vec<u8>,
        random: &mut Random,
        is_live: impl Fn(&[u8], Vec<u8>) -> bool,
    ) -> Option<Vec<u8>> {
        let ExpiredBacklog { view, records, .. } = *self;
        let mut expiring = self.expiring(random).into_iter();
        if let found @ Some(_) = expiring.find(|key| view.get(records, key).is_some_and(|bytes| is_live(key, bytes))) {
            return found;
        }
        let mut bytes = 0;
        let all = view.pages(records, &expired, None).chain(view.pages(records, b"", Some(&expired)));
        for (read, (key, record)) in all.enumerate() {
            bytes += key.len() + record.len();
            if is_live(&key, record) {
                return Some(key);
            } else if read == RECORDS_MAX || bytes > BYTES_MAX {
                return (!self.have_all_expired()).then_some(expired);
            }
        }
        None
    }

    /// Returns some keys whose expiry has not passed, beginning with a random one.
    fn expiring(&self, random: &mut Random) -> Vec<Vec<u8>> {
        let now_ms = self.view.now_ms();
        let last = self.view.scan_reverse(self.expiries, &now_ms.to_be_bytes(), None, 1);
        let Some((last, _)) = last.first() else { return Vec::new() };
        let start_ms = now_ms + random.below((split_expiry_key(last).0 - now_ms).saturating_add(1));
        let page = self.view.scan(self.expiries, &start_ms.to_be_bytes(), None, WINDOW);
        let mut keys: Vec<Vec<u8>> = page.iter().map(|(entry, _)| split_expiry_key(entry).1.to_vec()).collect();
        keys.rotate_left(random.below(page.len() as u64) as usize);
        keys
    }

    /// Returns true if there are as many past expiries as keys. This reads no values.
    fn have_all_expired(&self) -> bool {
        if self.keys > RECORDS_MAX as u64 {
            return false;
        }
        let (start, end) = (self.swept_ms.to_be_bytes(), self.view.now_ms().to_be_bytes());
        let mut bytes = 0;
        let past = self.view.pages(self.expiries, &start, Some(&end)).take(RECORDS_MAX).take_while(|(entry, _)| {
            bytes += entry.len();
            bytes <= BYTES_MAX
        });
        past.count() as u64 == self.keys
    }
}
