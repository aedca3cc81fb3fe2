//! Lookups, which the resident records serve, in new and old views and in their parts that are in
//! memory.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use outboard_raft::SplitMix64;
use outboard_store::{DiskStore, Options, Store, StoreError, Table, View};
use outboard_test_support::temp_dir;

use crate::{Map, commit, contents, small};

const TABLES: [Table; 2] = [Table::engine(1, 0), Table::engine(1, 1)];

/// A store and its model.
struct World {
    store: DiskStore,
    map: Map,
    /// The keys of each table are the numbers below this one.
    keys: u16,
    seed: u64,
}

impl World {
    fn open(folder: &Path, options: &Options, keys: u16, seed: u64) -> World {
        let store = DiskStore::open(folder, options.clone()).expect("opens");
        World { map: contents(store.view()), store, keys, seed }
    }

    fn write(&mut self, writes: impl IntoIterator<Item = (Table, u16, Option<Vec<u8>>)>) {
        let writes = Vec::from_iter(writes.into_iter().map(|(table, key, value)| (table, key.to_be_bytes(), value)));
        let lent = Vec::from_iter(writes.iter().map(|(table, key, value)| (*table, &key[..], value.as_deref())));
        commit(&self.store, self.store.applied() + 1, &lent);
        for (table, key, value) in writes {
            match value {
                Some(value) => self.map.insert((table, key.into()), value),
                None => self.map.remove(&(table, key.into())),
            };
        }
    }

    /// Writes these keys of the first table to the files, and lets the newest view read those.
    fn flush(&mut self, keys: impl Iterator<Item = u16>, value: Option<&[u8]>) {
        self.write(keys.map(|key| (TABLES[0], key, value.map(<[u8]>::to_vec))));
        self.store.persist().expect("persists");
        self.write([]);
    }

    fn all_keys(&self) -> impl Iterator<Item = (Table, [u8; 2])> {
        TABLES.into_iter().flat_map(|table| (0..self.keys).map(move |key| (table, key.to_be_bytes())))
    }

    /// Looks up every key without the disk, and returns how many of them need it.
    fn check_memory(&self, view: &Arc<dyn View>, map: &Map) -> usize {
        let memory = view.in_memory().expect("a store on disk has such views");
        let needs_disk = |(table, key): &(Table, [u8; 2])| match memory.get(*table, key) {
            Ok(found) => {
                let expected = map.get(&(*table, key.into())).map(Vec::as_slice);
                assert!(found.as_deref() == expected, "seed {}, key {key:?} of {table} in memory", self.seed);
                false
            }
            Err(StoreError::NotInMemory) => true,
            Err(error) => panic!("{error}"),
        };
        self.all_keys().filter(needs_disk).count()
    }

    fn check(&self, view: &Arc<dyn View>, map: &Map) {
        self.check_memory(view, map);
        for (table, key) in self.all_keys() {
            let (found, expected) = (view.get(table, &key).expect("reads"), map.get(&(table, key.into())));
            assert!(found.as_deref() == expected.map(Vec::as_slice), "seed {}, key {key:?} of {table}", self.seed);
        }
    }

    fn wait(&mut self, what: &str, is_done: impl Fn(&World) -> bool) {
        let deadline = Instant::now() + Duration::from_secs(60);
        while !is_done(self) {
            assert!(Instant::now() < deadline, "seed {}: {what}", self.seed);
            self.write([]);
            std::thread::sleep(Duration::from_millis(2));
        }
    }

    /// Waits until no key needs the disk, whether it has a value or not.
    fn await_resident(&mut self) {
        self.wait("lookups need the disk", |world| world.check_memory(&world.store.view(), &world.map) == 0);
    }

    /// Discards the second table, except for a key that is written meanwhile.
    fn discard(&mut self) {
        self.store.discard(&[TABLES[1]..Table::LAST]).expect("discards");
        self.map.retain(|(table, _), _| *table != TABLES[1]);
        self.write([(TABLES[1], 0, Some(b"later".to_vec()))]);
        self.wait("discarded records are still found", |world| {
            let view = world.store.view();
            let has_value = |key: u16| view.get(TABLES[1], &key.to_be_bytes()).expect("reads").is_some();
            contents(view.clone()) == world.map && !(1..world.keys).any(has_value)
        });
    }
}

/// The records fit into memory always, sometimes or never. A store that is dropped loses the
/// commits that are not durable, like one that crashes.
#[test]
fn lookups_are_right_in_every_view_through_flushes_evictions_loads_discards_and_crashes() {
    for seed in 0..12 {
        let (folder, mut random) = (temp_dir(), SplitMix64::new(seed));
        let resident_bytes = [0, 16 << 10, 64 << 10, 4 << 20][seed as usize % 4];
        let options = Options { resident_bytes, write_buffer_bytes: 4 << (10 + random.below(6)), ..small() };
        let (keys, value_bits) = (20 << random.below(3), 9 + random.below(5));
        let mut world = World::open(folder.path(), &options, keys, seed);
        let (mut held, mut states) = (Vec::new(), vec![(0, Map::new())]);
        let discards_at = 20 + random.below(30);
        for step in 1..=60 {
            let deletes = random.below(4);
            let writes = Vec::from_iter((0..random.below(30)).map(|_| {
                let bits = 1 + random.below(value_bits);
                let value = (random.below(4) >= deletes).then(|| vec![step as u8; random.below(1 << bits) as usize]);
                (TABLES[random.below(2) as usize], random.below(keys.into()) as u16, value)
            }));
            world.write(writes);
            if step == discards_at {
                world.discard();
                world.store.persist().expect("persists");
            }
            states.push((world.store.applied(), world.map.clone()));
            match random.below(12) {
                0..3 => drop(world.store.persist().expect("persists")),
                3 | 4 => held.push((world.store.view(), world.map.clone())),
                5 | 6 if held.len() > 2 => drop(held.swap_remove(random.below(2) as usize)),
                7 => {
                    held.clear();
                    let durable = world.store.durable();
                    drop(world);
                    world = World::open(folder.path(), &options, keys, seed);
                    states.retain(|(applied, _)| *applied <= world.store.applied());
                    assert!(world.store.applied() >= durable, "seed {seed}");
                    assert!(world.map == states.last().expect("the empty state is left").1, "seed {seed}");
                }
                _ => {}
            }
            held.iter().for_each(|(view, map)| world.check(view, map));
            world.check(&world.store.view(), &world.map);
        }
    }
}

#[test]
fn records_that_fit_need_no_disk_after_flushes_a_discard_and_a_restart() {
    let (folder, options) = (temp_dir(), Options { resident_bytes: 4 << 20, ..small() });
    let mut world = World::open(folder.path(), &options, 3_000, 0);
    world.write((0..500).map(|key| (TABLES[1], key, Some(vec![0; 100]))));
    for round in 0..10 {
        world.flush((round..2_500).step_by(7), (round != 8).then_some(&vec![round as u8; 50 * usize::from(round)]));
        world.await_resident();
    }
    world.discard();
    world.await_resident();
    world.store.persist().expect("persists");
    drop(world);
    let mut world = World::open(folder.path(), &options, 3_000, 0);
    world.await_resident();
    let scanned = world.store.view().in_memory().expect("it is on disk").scan(TABLES[0], b"", None, 1, false);
    assert!(matches!(scanned, Err(StoreError::NotInMemory)), "{scanned:?}");
}

#[test]
fn records_become_resident_again_when_they_fit_again() {
    let (folder, options) = (temp_dir(), Options { resident_bytes: 512 << 10, ..small() });
    let mut world = World::open(folder.path(), &options, 20_000, 0);
    world.flush(0..20_000, Some(b"a value of some bytes"));
    assert!(world.check_memory(&world.store.view(), &world.map) > 20_000);
    world.flush(2_000..20_000, None);
    world.await_resident();
}

#[test]
fn an_old_view_reads_the_files_after_an_install_has_taken_its_memory() {
    let (folder, options) = (temp_dir(), Options { resident_bytes: 4 << 20, ..small() });
    let mut world = World::open(folder.path(), &options, 100, 0);
    world.flush(0..50, Some(b"old"));
    world.await_resident();
    let (old, old_map) = (world.store.view(), std::mem::take(&mut world.map));
    world.store.install(world.store.applied(), &mut std::iter::empty()).expect("installs");
    world.wait("the old records are still resident", |world| world.check_memory(&old, &old_map) == 200);
    world.check(&old, &old_map);
}

#[test]
fn lookups_that_a_restart_would_make_in_files_count_until_the_next_flush() {
    let folder = temp_dir();
    let mut world = World::open(folder.path(), &Options { resident_bytes: 4 << 20, ..small() }, 2_000, 0);
    world.flush(0..2_000, Some(b"value"));
    world.await_resident();
    world.flush(0..0, None);
    assert_eq!(world.store.cold_start_time(), Duration::ZERO);
    let times = [0, 1].map(|_| {
        world.check(&world.store.view(), &world.map);
        world.write([]);
        world.store.cold_start_time()
    });
    assert!(times[0] > Duration::ZERO && times[1] == times[0], "a load bounds the time: {times:?}");
}

#[test]
fn overwritten_records_stay_in_the_write_buffer_while_memory_and_disk_have_room() {
    let overwrite = |resident_bytes, limit_disk: &dyn Fn(&DiskStore)| {
        let folder = temp_dir();
        let mut world = World::open(folder.path(), &Options { resident_bytes, ..small() }, 200, 0);
        if resident_bytes > 0 {
            world.await_resident();
        }
        limit_disk(&world.store);
        // The records are three times as large as a write buffer.
        (0..4_000).for_each(|write| world.write([(TABLES[0], write % 200, Some(vec![write as u8; 1_000]))]));
        world.store.durable() > 0
    };
    assert!(!overwrite(4 << 20, &|_| ()));
    assert!(overwrite(0, &|_| ()));
    assert!(overwrite(4 << 20, &|store| store.save_space(true)));
    assert!(overwrite(4 << 20, &|store| store.limit_held_bytes(100 << 10)));
}

#[test]
fn a_key_that_comes_and_goes_between_two_flushes_is_never_written() {
    let (folder, options) = (temp_dir(), Options { resident_bytes: 4 << 20, ..small() });
    let mut world = World::open(folder.path(), &options, 600, 0);
    world.await_resident();
    world.flush(0..1, Some(b"stays"));
    let before = world.store.bytes_on_disk();
    world.flush(0..0, None);
    let empty_file = world.store.bytes_on_disk() - before;
    world.write((1..600).map(|key| (TABLES[0], key, Some(b"job".to_vec()))));
    world.flush(1..600, None);
    assert!(world.store.bytes_on_disk() <= before + 2 * empty_file + 10);
}

#[test]
fn lookups_during_flushes_and_evictions_never_find_an_outdated_record() {
    const KEYS: u64 = 24;
    // Each commit writes its index to the next key.
    let value = |applied: u64| applied.to_be_bytes().repeat(100);
    for resident_bytes in [16 << 10, 1 << 20] {
        let (folder, has_ended) = (temp_dir(), AtomicBool::new(false));
        let store = DiskStore::open(folder.path(), Options { resident_bytes, ..small() }).expect("opens");
        std::thread::scope(|scope| {
            scope.spawn(|| {
                while !has_ended.load(Ordering::Relaxed) {
                    let view = store.view();
                    for written in (1..=view.applied()).rev().take(KEYS as usize) {
                        let found = view.get(TABLES[0], &[(written % KEYS) as u8]).expect("reads");
                        assert!(found.as_deref() == Some(&value(written)[..]), "the write {written} is not found");
                    }
                }
            });
            let persisted = (1..=100).try_for_each(|applied| {
                commit(&store, applied, &[(TABLES[0], &[(applied % KEYS) as u8], Some(&value(applied)))]);
                store.persist().map(drop)
            });
            has_ended.store(true, Ordering::Relaxed);
            persisted.expect("persists");
        });
    }
}
