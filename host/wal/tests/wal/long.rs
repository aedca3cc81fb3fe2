//! A log that has grown long while another node caught up.

use crate::support::{CLUSTER, command};
use outboard_raft::{Entry, HardState, Index, SplitMix64, Term};
use outboard_wal::{Disk, DiskFile, FileDisk, LockedLog, MemDisk, Options, Wal};
use std::io;
use std::sync::mpsc::{Sender, channel};
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

fn open(disk: impl Disk + 'static, segment_bytes: u64) -> Wal {
    let locked = LockedLog::open(Box::new(disk), CLUSTER, Options { segment_bytes, sync: true });
    locked.and_then(LockedLog::recover).expect("the log is intact").0
}

#[test]
fn a_read_from_any_index_finds_the_entries_of_the_model() {
    for seed in 0..8 {
        let (mut random, disk) = (SplitMix64::new(seed), MemDisk::new());
        let mut wal = open(disk.clone(), 400 << 10);
        let (mut model, mut term) = (Vec::<Entry>::new(), 1);
        for _ in 0..400 {
            let (base, last) = (wal.base().index.0, model.len() as u64);
            match random.below(100) {
                0 => wal.compact(Index(last.min(base + random.below(2_000)))).unwrap(),
                1 => {
                    wal.close().unwrap();
                    wal = open(disk.clone(), 400 << 10);
                }
                2 => {
                    term += 1;
                    model.truncate(last.saturating_sub(random.below(300)).max(base) as usize);
                }
                _ => {}
            }
            let kept = model.len();
            for _ in 0..=random.below(12) {
                model.push(command(model.len() as u64 + 1, term, random.below(1_500) as usize));
            }
            wal.append(Some(&HardState { term: Term(term), vote: None }), &model[kept..]).unwrap();
            let after = wal.base().index.0 + random.below(model.len() as u64 - wal.base().index.0);
            let read = wal.read(Index(after + 1), Index(after + 20), usize::MAX).unwrap();
            assert!(read.iter().eq(model[after as usize..].iter().take(20)), "seed {seed}, after {after}");
        }
    }
}

/// A file that reports which thread closes it.
struct Watched(Sender<ThreadId>);

impl Drop for Watched {
    fn drop(&mut self) {
        self.0.send(thread::current().id()).expect("the test waits");
    }
}

impl DiskFile for Watched {
    fn size(&self) -> io::Result<u64> {
        Ok(0)
    }

    fn read_at(&self, _: u64, _: &mut [u8]) -> io::Result<()> {
        Ok(())
    }

    fn write_at(&self, _: u64, _: &[u8]) -> io::Result<()> {
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn many_freed_segments_are_closed_on_another_thread() {
    let (closed, threads) = channel();
    let files = std::iter::repeat_n(closed, 50).map(|closed| Box::new(Watched(closed)) as Box<dyn DiskFile>);
    FileDisk::new("unused").close(files.collect());
    assert_eq!(threads.iter().filter(|id| *id != thread::current().id()).count(), 50);
}

#[test]
#[ignore = "a measurement"]
fn reopen_and_free_three_gib_manually() {
    let folder = tempfile::tempdir().unwrap();
    let mut wal = open(FileDisk::new(folder.path()), 64 << 20);
    let entry = command(1, 1, 64 << 10);
    let append = |wal: &mut Wal| {
        let entry = Entry { index: wal.last().index.next(), ..entry.clone() };
        wal.append(Some(&HardState { term: Term(1), vote: None }), &[entry]).unwrap();
    };
    (0..3 << 14).for_each(|_| append(&mut wal));
    wal.close().unwrap();
    let began = Instant::now();
    let mut wal = open(FileDisk::new(folder.path()), 64 << 20);
    println!("reopened in {:?}", began.elapsed());
    let began = Instant::now();
    wal.compact(wal.last().index).unwrap();
    println!("compacted in {:?}", began.elapsed());
    let mut longest = Duration::ZERO;
    while began.elapsed() < Duration::from_secs(3) {
        let appending = Instant::now();
        append(&mut wal);
        wal.sync().unwrap();
        longest = longest.max(appending.elapsed());
        thread::sleep(Duration::from_millis(5));
    }
    println!("the longest append and sync after that took {longest:?}");
}
