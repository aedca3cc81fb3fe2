//! The results of lookups that are repeated in one list of files, such as that of a queue's settings.
//! Even with its blocks in the cache, a lookup in the files takes much longer than one in a buffer.
//!
//! The files of a list never change, so nothing here gets out of date.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, OnceLock};

use bytes::Bytes;

use crate::Table;
use crate::key::Hashed;

const SLOTS: usize = 512;
/// Maximum size of a key with its value, in bytes. All slots together hold at most 1.25 MiB.
const RECORD_BYTES_MAX: usize = 2_560;

/// Each key has one slot, which it gets when it is looked up there twice in a row.
#[derive(Default)]
pub(crate) struct HotRecords(OnceLock<Box<[Slot]>>);

#[derive(Default)]
struct Slot {
    last_hash: AtomicU64,
    record: Mutex<Option<Record>>,
}

struct Record {
    table: Table,
    key: Box<[u8]>,
    value: Option<Bytes>,
}

impl HotRecords {
    /// Returns the value of a key, or else the result of `load`.
    pub(crate) fn get_or_load<E>(
        &self,
        key: Hashed<'_>,
        load: impl FnOnce() -> Result<Option<Bytes>, E>,
    ) -> Result<Option<Bytes>, E> {
        let slots = self.0.get_or_init(|| (0..SLOTS).map(|_| Slot::default()).collect());
        let slot = &slots[key.hash as usize % SLOTS];
        let is_repeated = slot.last_hash.swap(key.hash, Ordering::Relaxed) == key.hash;
        // A write must not wait for a reader with a low priority.
        if let Ok(Some(record)) = slot.record.try_lock().as_deref()
            && record.table == key.table
            && *record.key == *key.key
        {
            return Ok(record.value.clone());
        }
        let value = load()?;
        if is_repeated
            && key.key.len() + value.as_ref().map_or(0, Bytes::len) <= RECORD_BYTES_MAX
            && let Ok(mut record) = slot.record.try_lock()
        {
            // The loaded value would keep its whole block in memory.
            let value = value.as_deref().map(Bytes::copy_from_slice);
            *record = Some(Record { table: key.table, key: key.key.into(), value });
        }
        Ok(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Looks a key up five times, and returns how often it was loaded. All keys have the same hash.
    fn loads(records: &HotRecords, table: u64, key: &[u8], value: Option<Bytes>) -> usize {
        let mut loads = 0;
        for _ in 0..5 {
            let found = records.get_or_load(Hashed { table: Table(table), key, hash: 7 }, || {
                loads += 1;
                Ok::<_, ()>(value.clone())
            });
            assert_eq!(found, Ok(value.clone()));
        }
        loads
    }

    #[test]
    fn small_and_missing_records_are_kept_and_never_taken_for_others() {
        let records = HotRecords::default();
        assert_eq!(loads(&records, 1, b"a", Some("1".into())), 2);
        assert_eq!(loads(&records, 2, b"a", Some("2".into())), 1);
        assert_eq!(loads(&records, 2, b"b", None), 1);
        assert_eq!(loads(&records, 2, b"c", Some(vec![0; RECORD_BYTES_MAX].into())), 5);
    }
}
