//! A scale model of large tables: `cargo test --test store -- --ignored --nocapture scale`.
//!
//! Files, write buffers and data are 16,384 times smaller than in a node, so the numbers of files
//! are those of the real size, and nearly all time is bookkeeping and syncs. The tables are in the
//! system's temporary directory.
#![allow(clippy::print_stdout, reason = "a measurement prints its figures")]

use std::{
    error::Error,
    fs,
    path::Path,
    time::{Duration, Instant},
};

use bytes::Bytes;
use outboard_store::{Batch, DiskStore, Options, Store, Table};
use rustix::time::{ClockId, clock_gettime};

const TABLE: Table = Table::engine(1, 0);
const SCALE: u64 = 16 << 10;
const OPTIONS: Options = Options {
    cache_bytes: 1 << 20,
    resident_bytes: 128 << 10,
    write_buffer_bytes: (64 << 20) / SCALE,
    file_bytes: (16 << 20) / SCALE,
};
/// Size of a record in a file before compression, in bytes.
const RECORD_BYTES: u64 = 64;
const VALUE: &[u8] = &[7; 57];

type Outcome<T> = Result<T, Box<dyn Error>>;

#[test]
#[ignore = "a measurement: the bookkeeping for the files of up to 1 TiB"]
fn bookkeeping_manually() -> Outcome<()> {
    println!("| data | files | install | start | a step of a merge | discard |");
    [8, 16, 32, 300, 1_024].into_iter().try_for_each(measure)
}

fn measure(gib: u64) -> Outcome<()> {
    let folder = tempfile::tempdir()?;
    let tree = folder.path().join("2/tree");
    let files = || fs::read_dir(tree.join("tables")).map_or(0, Iterator::count);
    let records = (gib << 30) / SCALE / RECORD_BYTES;
    let record = |key: u64| Ok((TABLE, Bytes::copy_from_slice(&key.to_be_bytes()), Bytes::from_static(VALUE)));

    let store = DiskStore::open(folder.path(), OPTIONS)?;
    let ((), install) = timed(|| Ok(store.install(1, &mut (0..records).map(record))?))?;
    drop(store);
    let installed = files();
    let (store, start) = timed(|| Ok(DiskStore::open(folder.path(), OPTIONS)?))?;

    // So many deletions cause a merge with all files.
    let mut batch = Batch::new(2);
    (0..records).step_by(4).try_for_each(|key| batch.delete(TABLE, &key.to_be_bytes()))?;
    store.commit(batch)?;
    store.persist()?;
    wait_until(|| version(&tree) > 2);
    let first = version(&tree);
    let ((), merge) = timed(|| {
        wait_until(|| version(&tree) >= first + 50);
        Ok(())
    })?;
    let step = merge / (version(&tree) - first) as u32;

    let ((), discard) = timed(|| {
        store.discard(&[TABLE..Table::LAST])?;
        wait_until(|| store.bytes_on_disk() < 10_000 && files() < 10);
        Ok(())
    })?;
    println!("| {gib} GiB | {installed} | {install:.1?} | {start:.0?} | {step:.1?} | {discard:.0?} |");
    Ok(())
}

/// Returns the number of the valid list of files.
fn version(tree: &Path) -> u64 {
    let current = fs::read(tree.join("current")).expect("the tables have a list");
    u64::from_le_bytes(*current.first_chunk().expect("it begins with the number"))
}

fn wait_until(is_done: impl Fn() -> bool) {
    let began = Instant::now();
    while !is_done() {
        assert!(began.elapsed() < Duration::from_secs(120), "the store does not do what the model expects");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Returns the result of `run`, and the CPU time of all threads in the meantime.
fn timed<T>(run: impl FnOnce() -> Outcome<T>) -> Outcome<(T, Duration)> {
    let now = || Duration::try_from(clock_gettime(ClockId::ProcessCPUTime));
    let before = now()?;
    Ok((run()?, now()? - before))
}
