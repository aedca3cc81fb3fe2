//! Tests of the store's public interface. Most of them compare it with a model: a plain map and an
//! applied index.

mod damage;
mod disk;
mod file_transfer;
mod lookups;
#[cfg(target_os = "linux")]
mod memory;
mod model;
mod scale;
mod scans;
mod space;
mod staging;
mod transaction;
mod views;

use std::{collections::BTreeMap, path::Path, sync::Arc};

use bytes::Bytes;
use outboard_store::{Batch, DiskStore, Options, Store, Table, View};

/// All records, in the order of a store.
type Map = BTreeMap<(Table, Vec<u8>), Vec<u8>>;

/// A new value for a key, or `None` for its deletion.
type Write<'a> = (Table, &'a [u8], Option<&'a [u8]>);

/// Options with small write buffers, so that they are closed and written to disk within a test.
fn small() -> Options {
    Options { cache_bytes: 1 << 20, resident_bytes: 128 << 10, write_buffer_bytes: 64 << 10, ..Options::default() }
}

fn open(path: &Path) -> DiskStore {
    DiskStore::open(path, small()).expect("opens")
}

fn commit(store: &dyn Store, applied: u64, writes: &[Write<'_>]) {
    let mut batch = Batch::new(applied);
    for (table, key, value) in writes {
        match value {
            Some(value) => batch.put(*table, key, value.to_vec()).expect("a short key"),
            None => batch.delete(*table, key).expect("a short key"),
        }
    }
    store.commit(batch).expect("commits");
}

/// Returns all records in a view.
fn contents(view: Arc<dyn View>) -> Map {
    view.records()
        .map(|record| {
            let (table, key, value) = record.expect("the tables can be read");
            ((table, key.to_vec()), value.to_vec())
        })
        .collect()
}

/// Returns what a scan must return, apart from the size limit of a page.
fn expected_scan(
    map: &Map,
    table: Table,
    start: &[u8],
    end: Option<&[u8]>,
    limit: usize,
    reverse: bool,
) -> Vec<(Bytes, Bytes)> {
    let inside =
        |(of, key): &(Table, Vec<u8>)| *of == table && &key[..] >= start && end.is_none_or(|end| &key[..] < end);
    let mut found: Vec<_> = map
        .iter()
        .filter(|(key, _)| inside(key))
        .map(|((_, key), value)| (Bytes::from(key.clone()), Bytes::from(value.clone())))
        .collect();
    if reverse {
        found.reverse();
    }
    found.truncate(limit);
    found
}
