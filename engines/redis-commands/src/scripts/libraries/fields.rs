//! The fields of a library's large tables, which are stored one by one.
//!
//! They are in the table of contents, so every engine removes them with their library. A key has the
//! library, a zero byte, the item 2^32 - 2, the number of the table in 4 bytes, and the first 16 bytes
//! of the SHA-256 of the field's key.

use outboard_lua::{RecordChanges, Records};
use outboard_sdk::{HostTables, Moment, ReadAccess, Result, Store, View};
use sha2::{Digest as _, Sha256};

use super::stored::CONTENTS;

const ITEM: u32 = u32::MAX - 1;

/// Maximum size of all fields of a library in bytes. One command must be able to remove them.
const BYTES_MAX: usize = 48 << 20;
/// What a record adds to that size besides its value and the name of its library.
const RECORD_OVERHEAD_BYTES: usize = 96;

/// The stored fields of one library.
pub(super) struct Fields {
    pub(super) library: Vec<u8>,
    pub(super) moment: Moment,
}

impl Records for Fields {
    fn get(&self, table: u32, key: &[u8]) -> Option<Vec<u8>> {
        View::new(&HostTables, self.moment).get(CONTENTS, &record_key(&self.library, table, key))
    }

    fn all(&self, table: u32) -> Vec<Vec<u8>> {
        let view = View::new(&HostTables, self.moment);
        view.prefixed(CONTENTS, &prefix(&self.library, table)).map(|(_, record)| record).collect()
    }
}

/// Fails if the fields would be too large after these changes.
pub(super) fn check_size(library: &[u8], changes: &RecordChanges) -> Result<()> {
    let (records, bytes) = (u64::from(changes.volume.records), u64::from(changes.volume.bytes));
    if bytes + records * (RECORD_OVERHEAD_BYTES + library.len()) as u64 <= BYTES_MAX as u64 {
        return Ok(());
    }
    let problem = format!("the tables of the library would have more than {BYTES_MAX} bytes");
    Err(format!("ERR {problem}; load it again to empty them, and keep the data in keys").into())
}

pub(super) fn put(store: &mut Store, library: &[u8], changes: &RecordChanges) {
    for table in &changes.dropped {
        let keys: Vec<Vec<u8>> = store.view().prefixed(CONTENTS, &prefix(library, *table)).map(|it| it.0).collect();
        keys.iter().for_each(|key| store.remove(CONTENTS, key));
    }
    for change in &changes.changed {
        let key = record_key(library, change.table, &change.key);
        match &change.record {
            Some(record) => store.put(CONTENTS, &key, record),
            None => store.remove(CONTENTS, &key),
        }
    }
}

fn prefix(library: &[u8], table: u32) -> Vec<u8> {
    [library, &[0], &ITEM.to_be_bytes(), &table.to_be_bytes()].concat()
}

fn record_key(library: &[u8], table: u32, key: &[u8]) -> Vec<u8> {
    let mut record_key = prefix(library, table);
    record_key.extend_from_slice(&Sha256::digest(key)[..16]);
    record_key
}
