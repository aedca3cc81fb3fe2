//! The stored audit trail. [`outboard_wire::audit`] describes its records.
//!
//! Each category has [`RECORDS_KEPT`] slots, which it uses in turn. A slot has the number of a
//! record, and that record is deleted when the slot is used again.

use super::{decode_record, encode_record, key_of, put_record};
use outboard_store::{StoreError, Table, Transaction, View};
use outboard_wire::audit::{NoteBatch, RECORDS_KEPT, Record};
use serde::de::DeserializeOwned;
use std::sync::Arc;

const RECORDS: Table = Table::control(12);
const POSITIONS: Table = Table::control(13);
const WHAT: &str = "audit trail";

/// The number of the newest record; 0 if there is none.
pub(crate) fn newest(view: &dyn View) -> Result<u64, StoreError> {
    view.get(POSITIONS, b"")?.map_or(Ok(0), |value| decode_record(WHAT, &value))
}

/// Returns up to `limit` records after the one with this number.
pub fn read(view: &dyn View, after: u64, limit: usize) -> Result<Vec<Record>, StoreError> {
    let page = view.scan(RECORDS, &key_of(after.saturating_add(1)), None, limit, false)?;
    page.iter().map(|(_, value)| decode_record(WHAT, value)).collect()
}

/// All records, oldest first.
pub fn all(view: Arc<dyn View>) -> impl Iterator<Item = Result<Record, StoreError>> + Send {
    view.records_between((RECORDS, b""), POSITIONS).map(|record| decode_record(WHAT, &record?.2))
}

/// Stores the next record.
pub fn append(record: &Record, txn: &mut Transaction) -> Result<(), StoreError> {
    let category = [b'c', record.event.category() as u8];
    let count: u64 = position(txn, &category)?.unwrap_or(0);
    let slot = [&category[..], &key_of(count % RECORDS_KEPT)].concat();
    if let Some(oldest) = position(txn, &slot)? {
        txn.remove(RECORDS, &key_of(oldest))?;
    }
    for (key, number) in [(&b""[..], record.number), (&category, count + 1), (&slot, record.number)] {
        put_record(txn, POSITIONS, key, encode_record(&number))?;
    }
    put_record(txn, RECORDS, &key_of(record.number), encode_record(record))
}

/// Returns whether a batch arrives for the first time, and remembers it.
pub(crate) fn admit(notes: &NoteBatch, txn: &mut Transaction) -> Result<bool, StoreError> {
    let Some(id @ (run, number)) = notes.id else { return Ok(true) };
    let key = [&b"n"[..], &key_of(notes.node)].concat();
    if position::<(u64, u64)>(txn, &key)?.is_some_and(|last| last.0 == run && last.1 >= number) {
        return Ok(false);
    }
    put_record(txn, POSITIONS, &key, encode_record(&id)).map(|()| true)
}

fn position<T: DeserializeOwned>(txn: &Transaction, key: &[u8]) -> Result<Option<T>, StoreError> {
    txn.get(POSITIONS, key)?.map(|value| decode_record(WHAT, &value)).transpose()
}
