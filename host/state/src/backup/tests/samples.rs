//! Backups for the tests of this crate, and for those of restoring in `host/node`.

use super::{BackupInfo, write};
use bytes::Bytes;
use outboard_store::{Batch, MemoryStore, Store, Table};
use outboard_wire::access::Role;
use outboard_wire::command::{Digest, EngineRecord, Layout};

pub(super) const COMPONENT: &[u8] = b"the bytes of a component";

pub(super) fn info(cluster: &str) -> BackupInfo {
    let layout = Layout::new("kv", 1);
    let engine = EngineRecord {
        digest: Digest(blake3::hash(COMPONENT).into()),
        name: "kv".to_owned(),
        version: "1.2.3".to_owned(),
        layout: layout.clone(),
        reads: Vec::new(),
        converts: Vec::new(),
        publishes: None,
        bytes: COMPONENT.len() as u64,
    };
    BackupInfo {
        cluster: cluster.to_owned(),
        index: 70,
        time_ms: 1_700_000_000_000,
        behind_ms: 3,
        format_level: 2,
        engine,
        layouts: [layout].into(),
        clients: vec![("ci".to_owned(), Role::Writer)],
        is_complete: true,
        redis_users: Default::default(),
    }
}

/// A store with this many records of 220 bytes, in three tables.
pub(super) fn store(records: u32) -> MemoryStore {
    let store = MemoryStore::new();
    let mut batch = Batch::new(70);
    for number in 0..records {
        batch.put(Table::engine(1, number % 3), &number.to_be_bytes(), vec![7; 200]).expect("short keys");
    }
    store.commit(batch).expect("memory");
    store
}

/// The parts of a backup as a node sends them: the magic, and then one piece each.
pub(super) fn parts(info: &BackupInfo, records: u32) -> Vec<Bytes> {
    let mut parts = Vec::new();
    let take = |part| {
        parts.push(part);
        true
    };
    write(info, None, COMPONENT, store(records).view().records(), take).expect("memory");
    parts
}
