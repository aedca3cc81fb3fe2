//! Reads the records of temporary tables, and frees their disk space on the way.

use bytes::Bytes;
use outboard_sandbox::TableMap;
use outboard_store::{RecordIter, Store, StoreError, Table, View};
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

/// Size of the records after which the files that were passed are released, in bytes.
const STEP_BYTES: usize = 4 << 20;

/// Empties a store, and returns the records that a backup of this generation has. No other view of
/// the store may be left.
pub(super) fn drain(store: &dyn Store, generation: u32) -> Result<RecordIter, StoreError> {
    let view = store.view();
    let map = TableMap::of(&*view, generation)?;
    let last = map.own_records(&*view)?;
    let view = view.starting_at(Table(0), b"").unwrap_or(view);
    // From here on, only this view keeps the files on the disk.
    store.discard(&[Table(0)..Table::LAST])?;
    let data = Drain { view, ranges: map.data_ranges().into(), key: Bytes::new(), records: None, bytes: 0 };
    Ok(Box::new(data.chain(last.into_iter().map(Ok))))
}

struct Drain {
    view: Arc<dyn View>,
    /// The tables that are left, from `key` in the first one.
    ranges: VecDeque<Range<Table>>,
    key: Bytes,
    /// The present step, and the size of the records that it has returned.
    records: Option<RecordIter>,
    bytes: usize,
}

impl Iterator for Drain {
    type Item = Result<(Table, Bytes, Bytes), StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let range = self.ranges.front_mut()?;
            let records = self.records.get_or_insert_with(|| {
                self.view = self.view.starting_at(range.start, &self.key).unwrap_or_else(|| self.view.clone());
                self.view.clone().records_between((range.start, &self.key), range.end)
            });
            match records.next() {
                Some(Ok((table, key, _))) if self.bytes >= STEP_BYTES => (range.start, self.key) = (table, key),
                Some(record) => return Some(record.inspect(|(_, key, value)| self.bytes += key.len() + value.len())),
                None => {
                    self.ranges.pop_front();
                    self.key.clear();
                }
            }
            (self.records, self.bytes) = (None, 0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_store::{DiskStore, Options};
    use outboard_test_support::{files_below, temp_dir};
    use std::time::Duration;

    #[test]
    fn the_files_of_the_records_that_were_read_leave_the_disk() {
        let dir = temp_dir();
        let store = DiskStore::open(dir.path(), Options { file_bytes: 256 << 10, ..Options::default() }).expect("new");
        let value = Bytes::from(vec![7; STEP_BYTES / 100]);
        let record = |number: u32| (Table::engine(1, number / 150), format!("{number:03}").into(), value.clone());
        store.install(1, &mut (0..400).map(record).map(Ok)).expect("installed");
        let files = files_below(dir.path());
        let mut records = drain(&store, 1).expect("readable").map(|record| record.expect("readable"));
        assert!(records.by_ref().take(310).eq((0..310).map(record)));
        let mut polls = (0..3_000).map(|_| std::thread::sleep(Duration::from_millis(20)));
        assert!(polls.any(|()| files.iter().filter(|file| file.exists()).count() < files.len() / 2));
        assert!(records.eq((310..400).map(record)));
    }
}
