//! A transaction on top of another one, to find out what commands would write.

use crate::{RangeIter, RecordIter, StoreError, Table, Transaction, View};
use bytes::Bytes;
use std::sync::{Arc, Mutex, MutexGuard};

/// Number of records that an iterator reads at a time.
const PAGE_RECORDS: usize = 64;

impl Transaction {
    /// Calls a function with a new transaction that sees all writes of this one, and then discards
    /// that transaction with all commands that it has kept.
    pub fn what_if<T>(&mut self, run: impl FnOnce(&mut Transaction) -> T) -> T {
        let placeholder = Transaction::new(self.base().clone());
        let lent = Arc::new(Lent(Mutex::new(std::mem::replace(self, placeholder))));
        let result = run(&mut Transaction::new(lent.clone()));
        std::mem::swap(self, &mut lent.lock());
        result
    }
}

/// A transaction as a view.
struct Lent(Mutex<Transaction>);

impl Lent {
    fn lock(&self) -> MutexGuard<'_, Transaction> {
        self.0.lock().expect("reading a transaction does not panic")
    }
}

impl View for Lent {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.lock().get(table, key)
    }

    fn scan(
        &self,
        table: Table,
        start: &[u8],
        end: Option<&[u8]>,
        limit: usize,
        reverse: bool,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        Ok(self.lock().scan(table, start, end, limit, reverse)?.0)
    }

    fn applied(&self) -> u64 {
        self.lock().base().applied()
    }

    fn range(self: Arc<Self>, table: Table, start: &[u8], end: Option<&[u8]>, reverse: bool) -> RangeIter {
        let (mut start, mut end) = (start.to_vec(), end.map(<[u8]>::to_vec));
        Box::new(paged(move || {
            let page = self.scan(table, &start, end.as_deref(), PAGE_RECORDS, reverse)?;
            match page.last() {
                Some((last, _)) if reverse => end = Some(last.to_vec()),
                Some((last, _)) => start = successor(last),
                None => {}
            }
            Ok(page)
        }))
    }

    fn records_between(self: Arc<Self>, (mut table, key): (Table, &[u8]), end: Table) -> RecordIter {
        let mut key = key.to_vec();
        Box::new(paged(move || {
            let page = self.lock().records_between((table, &key), end, PAGE_RECORDS, crate::SCAN_PAGE_BYTES_MAX)?;
            if let Some((last_table, last, _)) = page.last() {
                (table, key) = (*last_table, successor(last));
            }
            Ok(page)
        }))
    }
}

fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// The items of all pages up to the first empty one or the first error.
fn paged<T>(mut next_page: impl FnMut() -> Result<Vec<T>, StoreError>) -> impl Iterator<Item = Result<T, StoreError>> {
    let mut page = Some(Vec::new().into_iter());
    std::iter::from_fn(move || {
        if let Some(item) = page.as_mut()?.next() {
            return Some(Ok(item));
        }
        page = None;
        match next_page() {
            Ok(next) => page.insert(next.into_iter()).next().map(Ok),
            Err(error) => Some(Err(error)),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{MemoryStore, Store};

    #[test]
    fn a_nested_transaction_sees_the_outer_writes_and_leaves_none() -> Result<(), StoreError> {
        let table = Table::engine(1, 0);
        let mut outer = Transaction::new(MemoryStore::new().view());
        (0..100_u8).try_for_each(|key| outer.put(table, &[key], "kept"))?;
        outer.commit_command();
        (100..200_u8).try_for_each(|key| outer.put(table, &[key], "current"))?;
        outer.what_if(|inner| {
            inner.remove(table, &[150])?;
            inner.commit_command();
            for reverse in [false, true] {
                let keys: Vec<u8> =
                    inner.scan(table, b"", None, 500, reverse)?.0.iter().map(|(key, _)| key[0]).collect();
                let mut expected: Vec<u8> = (0..200).filter(|key| *key != 150).collect();
                expected.sort_by_key(|key| if reverse { !*key } else { *key });
                assert_eq!(keys, expected);
            }
            assert_eq!(inner.records_between((table, b""), Table::LAST, 500, usize::MAX)?.len(), 199);
            Ok::<_, StoreError>(())
        })?;
        assert_eq!(outer.get(table, &[150])?, Some("current".into()));
        assert_eq!(outer.command_writes().count(), 100);
        Ok(())
    }
}
