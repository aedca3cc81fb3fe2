//! Converts records between two engines that have the same layout, by their descriptions.

use bytes::Bytes;
use outboard_sandbox::{TableMap, copy_changes};
use outboard_store::{Change, StoreError, Table, Transaction};
use outboard_tables::{Passage, Record};

/// What converting a record counts as, in units of fuel, and each of its bytes.
const RECORD_FUEL: u64 = 20_000;
const BYTE_FUEL: u64 = 20;
/// Defaults and indexes can make rows far larger. One call writes at most this many bytes.
const WRITTEN_BYTES_MAX: usize = 32 << 20;

/// About how much time the conversion of these changes takes, in units of fuel.
pub(super) fn fuel(changes: &[Change]) -> u64 {
    changes.iter().map(|change| RECORD_FUEL + super::size(change) as u64 * BYTE_FUEL).sum()
}

/// Makes the changes in the tables of `generation`. After the inner error, which says why a record
/// cannot be converted, the caller discards the writes.
pub(super) fn convert(
    txn: &mut Transaction,
    generation: u32,
    passage: &Passage,
    changes: &[Change],
) -> Result<Result<(), String>, StoreError> {
    let map = TableMap::load(generation, |table, key| txn.get(table, key))?;
    let stored = |(number, ..): &Record| -> Table { map.table_of(*number) };
    let (mut copied, mut bytes) = (Vec::new(), 0);
    let (mut removed, mut added) = (Vec::new(), Vec::new());
    for change @ Change { table, key, before, after } in changes {
        let convert = |value: &Option<Bytes>| passage.convert(table.number(), key, value.as_ref()?);
        let (mut old, new) = match (convert(before).transpose(), convert(after).transpose()) {
            (Ok(None), Ok(None)) => {
                copied.push(change.clone());
                continue;
            }
            (Ok(old), Ok(new)) => (old.unwrap_or_default(), new.unwrap_or_default()),
            (Err(reason), _) | (_, Err(reason)) => return Ok(Err(reason)),
        };
        // The stored row can have fields that the source lacks, and entries in their indexes.
        if let Some(row @ (number, key, value)) = old.first()
            && let Some(found) = txn.get(stored(row), key)?.filter(|found| found != value)
            && let Some(records) = passage.stored_records(*number, key, &found)
        {
            old = records;
        }
        bytes += old.iter().chain(&new).map(|(_, key, value)| key.len() + value.len()).sum::<usize>();
        if bytes > WRITTEN_BYTES_MAX {
            return Ok(Err("it would be too large with its entries in the indexes".to_owned()));
        }
        removed.extend(old.iter().filter(|record| !new.contains(record)).cloned());
        added.extend(new.into_iter().filter(|record| !old.contains(record)));
    }
    copy_changes(txn, generation, &copied)?;
    // Tables of rows have no index of the host. A row may take the unique value that another gives up.
    for record in &removed {
        txn.remove(stored(record), &record.1)?;
    }
    for record in added {
        if txn.get(stored(&record), &record.1)?.is_some() {
            return Ok(Err(passage.conflict(&record)));
        }
        txn.put(stored(&record), &record.1, record.2)?;
    }
    Ok(Ok(()))
}
