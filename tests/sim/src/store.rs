//! Tables on a simulated disk. Persisted and installed data survives the end of the process. After
//! a power loss, a prefix of the later commits may survive too, because the real store also writes
//! full buffers to disk by itself.

use crate::mutation::Mutation;
use crate::random::Random;
use crate::table_damage::{DamagedView, damage};
use bytes::Bytes;
use outboard_store::{Batch, MemoryStore, Store, StoreError, Table, View};
use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Number of states since the last persist that a power loss may restore.
const VERSIONS_MAX: usize = 64;

/// The tables of one simulated node.
pub struct SimStore {
    tables: MemoryStore,
    disk: Mutex<Disk>,
    mutation: Option<Mutation>,
}

struct Disk {
    fails: bool,
    /// The first table that cannot be read.
    damaged_from: Option<Table>,
    /// Whether they were ever damaged. A view from before a snapshot may still be in use.
    was_damaged: bool,
    durable: Arc<dyn View>,
    /// States after the durable one, in ascending order.
    later: VecDeque<Arc<dyn View>>,
}

impl SimStore {
    /// Creates empty tables.
    pub fn new(mutation: Option<Mutation>) -> SimStore {
        SimStore::over(MemoryStore::new(), mutation)
    }

    fn over(tables: MemoryStore, mutation: Option<Mutation>) -> SimStore {
        let disk = Mutex::new(Disk {
            fails: false,
            damaged_from: None,
            was_damaged: false,
            durable: tables.view(),
            later: VecDeque::new(),
        });
        SimStore { tables, disk, mutation }
    }

    /// Returns the tables as recovery finds them after a power loss.
    pub fn after_power_loss(&self, random: &mut Random) -> SimStore {
        let disk = self.disk();
        let survived = match random.below(disk.later.len() as u64 + 2) {
            0 | 1 => disk.durable.clone(),
            version => disk.later[version as usize - 2].clone(),
        };
        drop(disk);
        self.restored_to(&survived)
    }

    /// Returns the tables as recovery finds them after the process has ended.
    pub fn after_kill(&self) -> SimStore {
        let durable = self.disk().durable.clone();
        self.restored_to(&durable)
    }

    /// Restores the tables to the state of this view.
    pub fn restored_to(&self, view: &Arc<dyn View>) -> SimStore {
        let tables = MemoryStore::new();
        tables.install(view.applied(), &mut view.clone().records()).expect("the records of a view are sorted");
        let restored = SimStore::over(tables, self.mutation);
        if let Some(first) = self.disk().damaged_from {
            restored.damage_from(first);
        }
        restored
    }

    /// Returns a view that can read everything, whatever is damaged.
    pub fn intact_view(&self) -> Arc<dyn View> {
        self.tables.view()
    }

    /// Makes the tables from `first` on unreadable for all later views, until a snapshot is
    /// installed.
    pub fn damage_from(&self, first: Table) {
        let mut disk = self.disk();
        (disk.damaged_from, disk.was_damaged) = (Some(first), true);
    }

    /// Returns whether tables are unreadable.
    pub fn is_damaged(&self) -> bool {
        self.disk().damaged_from.is_some()
    }

    /// Returns whether tables have been unreadable since this store was opened.
    pub fn was_damaged(&self) -> bool {
        self.disk().was_damaged
    }

    /// Returns all records that the engine has written.
    pub fn engine_records(&self) -> impl Iterator<Item = (Table, Bytes, Bytes)> {
        let records = self.tables.view().records().map(|record| record.expect("tables in memory can be read"));
        records.filter(|(table, ..)| table.generation() > 0)
    }

    /// Changes a value on the disk without a write and without an invalid checksum.
    pub fn change_silently(&self, table: Table, key: &[u8], value: Vec<u8>) {
        let mut batch = Batch::new(self.tables.applied());
        batch.put(table, key, value).expect("the key is valid because it exists");
        self.tables.commit(batch).expect("a commit in memory does not fail");
        let mut disk = self.disk();
        disk.durable = self.tables.view();
        disk.later.clear();
    }

    /// Makes the next attempt to persist the tables fail.
    pub fn fail_next_persist(&self) {
        self.disk().fails = true;
    }

    fn disk(&self) -> MutexGuard<'_, Disk> {
        self.disk.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Store for SimStore {
    fn view(&self) -> Arc<dyn View> {
        let intact = self.tables.view();
        let Some(first) = self.disk().damaged_from else { return intact };
        Arc::new(DamagedView { intact, first })
    }

    fn check_files(&self, _: &mut dyn FnMut(u64) -> bool) -> Result<(), StoreError> {
        if self.is_damaged() { Err(damage()) } else { Ok(()) }
    }

    fn commit(&self, mut batch: Batch) -> Result<(), StoreError> {
        if self.mutation == Some(Mutation::TableWritesLost) && batch.applied.is_multiple_of(7) {
            let of_engine = batch.writes().find(|(table, ..)| table.generation() > 0);
            if let Some((table, key)) = of_engine.map(|(table, key, _)| (table, key.to_vec())) {
                batch.delete(table, &key)?;
            }
        }
        self.tables.commit(batch)?;
        let mut disk = self.disk();
        if disk.later.len() == VERSIONS_MAX {
            disk.later.pop_front();
        }
        disk.later.push_back(self.tables.view());
        Ok(())
    }

    fn applied(&self) -> u64 {
        self.tables.applied()
    }

    fn durable(&self) -> u64 {
        self.disk().durable.applied()
    }

    fn persist(&self) -> Result<u64, StoreError> {
        let mut disk = self.disk();
        if std::mem::take(&mut disk.fails) {
            let source = io::Error::other("injected failure");
            return Err(StoreError::Io { operation: "writing the tables", source });
        }
        if self.mutation != Some(Mutation::TablesForgotten) {
            disk.durable = self.tables.view();
            disk.later.clear();
        }
        Ok(self.tables.applied())
    }

    fn install(
        &self,
        applied: u64,
        records: &mut dyn Iterator<Item = Result<(Table, Bytes, Bytes), StoreError>>,
    ) -> Result<(), StoreError> {
        self.tables.install(applied, records)?;
        let mut disk = self.disk();
        disk.damaged_from = None;
        disk.durable = self.tables.view();
        disk.later.clear();
        Ok(())
    }

    fn save_space(&self, _: bool) {}

    fn merge_bytes(&self) -> u64 {
        0
    }

    fn records_estimate(&self) -> u64 {
        self.tables.records_estimate()
    }

    fn bytes_on_disk(&self) -> u64 {
        0
    }
}
