//! The number of the last write that has run in each [pipeline](outboard_wire::pipeline).
//!
//! A node uses consecutive ids for the connections that write at the moment. So one record, a
//! *page*, holds the numbers of many, and a batch usually writes one page. The pages of a node's
//! earlier runs stay until there are too many.

use super::{damaged, decode_record, encode_record, key_of, number_of, put_record, read_all};
use outboard_store::{StoreError, Table, Transaction, View};
use outboard_wire::pipeline::WriteOrder;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

const PIPELINES: Table = Table::control(10);
/// Number of pipelines in a page.
const PAGE_PIPELINES: u64 = 64;
/// Maximum number of pages: 4 MiB for half a million connections that write at the same moment.
/// Beyond it, the least recently used page is deleted.
const PAGES_MAX: usize = 8_192;

/// All pipelines of the cluster.
#[derive(Debug, Default)]
pub(crate) struct Pipelines {
    pages: BTreeMap<u64, Page>,
    /// The pages that were changed or deleted since the last save.
    changed: BTreeSet<u64>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Page {
    /// Index of the last entry that has changed the page.
    pub(super) used: u64,
    /// The last number of each pipeline. It is 0 for those beyond the end.
    pub(super) last: Vec<u64>,
}

/// The page of a write's pipeline, and the position in it.
fn locate(order: WriteOrder) -> (u64, usize) {
    (order.pipeline / PAGE_PIPELINES, (order.pipeline % PAGE_PIPELINES) as usize)
}

impl Pipelines {
    pub(crate) fn load(view: &dyn View) -> Result<Pipelines, StoreError> {
        const WHAT: &str = "order of pipelined writes";
        let mut pipelines = Pipelines::default();
        for (key, value) in read_all(view, PIPELINES)? {
            pipelines.pages.insert(number_of(&key).ok_or_else(|| damaged(WHAT))?, decode_record(WHAT, &value)?);
        }
        Ok(pipelines)
    }

    /// Adds all changes since the last save to the batch that is about to be committed.
    pub(crate) fn save(&mut self, txn: &mut Transaction) -> Result<(), StoreError> {
        while let Some(number) = self.changed.pop_first() {
            match self.pages.get(&number) {
                Some(page) => put_record(txn, PIPELINES, &key_of(number), encode_record(page))?,
                None => drop(txn.delete(PIPELINES, &key_of(number))?),
            }
        }
        txn.commit_command();
        Ok(())
    }

    /// Whether it is the turn of this write.
    pub(crate) fn is_due(&self, order: WriteOrder) -> bool {
        let (number, position) = locate(order);
        order.is_due_after(self.pages.get(&number).and_then(|page| page.last.get(position)).copied().unwrap_or(0))
    }

    /// The entry with this index has decided the outcome of a write.
    pub(crate) fn on_decided(&mut self, order: WriteOrder, index: u64) {
        let (number, position) = locate(order);
        let page = self.pages.entry(number).or_default();
        if page.last.len() <= position {
            page.last.resize(position + 1, 0);
        }
        (page.last[position], page.used) = (order.number, index);
        self.changed.insert(number);
        if self.pages.len() > PAGES_MAX
            && let Some((&oldest, _)) = self.pages.iter().min_by_key(|(_, page)| page.used)
        {
            self.pages.remove(&oldest);
            self.changed.insert(oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_store::{MemoryStore, Store};

    #[test]
    fn the_least_recently_used_page_makes_room_also_after_a_restart() {
        let store = MemoryStore::new();
        let restarted = |mut pipelines: Pipelines| {
            let mut txn = Transaction::new(store.view());
            pipelines.save(&mut txn).expect("memory");
            store.commit(txn.into_batch(store.applied() + 1)).expect("memory");
            Pipelines::load(&*store.view()).expect("own records")
        };
        let write = |page: u64, number| WriteOrder { pipeline: page * PAGE_PIPELINES + 3, number, distance: 1 };
        let (mut pipelines, count) = (Pipelines::default(), PAGES_MAX as u64);
        (0..count).for_each(|page| pipelines.on_decided(write(page, 1), page));
        pipelines.on_decided(write(0, 2), count);
        let mut pipelines = restarted(pipelines);
        pipelines.on_decided(write(count, 1), count + 1);
        let pipelines = restarted(pipelines);
        assert_eq!(pipelines.pages.len(), PAGES_MAX);
        assert_eq!([write(0, 3), write(1, 2), write(2, 2)].map(|it| pipelines.is_due(it)), [true, false, true]);
        assert!(pipelines.is_due(WriteOrder { distance: 0, ..write(1, 2) }), "a retry succeeds");
    }
}
