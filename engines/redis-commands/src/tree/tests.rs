//! Compares trees with a vector after random changes.

use outboard_sdk::testing::MemoryTables;
use outboard_sdk::{Moment, Pair, Random, ReadTables, Store, Tables};

use super::balance::PAGE_BYTES_MAX;
use super::page::entries;
use super::{Deque, End, Root, Tree};
use crate::keyspace::{Database, DatabaseTables, Owner, Parts, PartsMut};

#[derive(Default)]
struct CountingTables {
    memory: MemoryTables,
    /// The number of records that the last change has written.
    puts: usize,
}

impl ReadTables for CountingTables {
    fn get(&self, table: u32, key: &[u8]) -> Option<Vec<u8>> {
        self.memory.get(table, key)
    }

    fn scan(&self, table: u32, start: &[u8], end: Option<&[u8]>, limit: u32, reverse: bool) -> Vec<Pair> {
        self.memory.scan(table, start, end, limit, reverse)
    }
}

impl Tables for CountingTables {
    fn put(&mut self, table: u32, key: &[u8], value: &[u8]) {
        self.puts += 1;
        self.memory.put(table, key, value);
    }

    fn delete(&mut self, table: u32, key: &[u8]) -> bool {
        self.memory.delete(table, key)
    }
}

#[derive(Default)]
struct Bench {
    tables: CountingTables,
    owner: Owner,
    tree: Tree,
    model: Vec<Pair>,
}

impl Bench {
    fn with<T>(&mut self, run: impl FnOnce(&mut Tree, &mut PartsMut<'_, '_>, &mut Vec<Pair>) -> T) -> T {
        self.tables.puts = 0;
        let mut store = Store::new(&mut self.tables, Moment { seed: 1, ..Moment::default() });
        let result = run(&mut self.tree, &mut Database::open(&mut store).parts(&mut self.owner), &mut self.model);
        self.tables.memory.keep();
        result
    }

    fn parts(&self) -> usize {
        self.tables.memory.len(DatabaseTables::of(0).parts)
    }

    fn check(&mut self, random: &mut Random) {
        self.with(|tree, parts, model| {
            let parts = parts.read();
            assert_eq!(checked_count(&parts, &tree.root, tree.height), tree.len());
            assert!(tree.range(parts, 0..u64::MAX, false).eq(model.iter().cloned()));
            let start = random.below(tree.len() + 1);
            let end = start + random.below(tree.len() - start + 1);
            assert!(tree.range(parts, start..end, true).eq(model[start as usize..end as usize].iter().rev().cloned()));
            assert_eq!(tree.at(&parts, start).as_ref(), model.get(start as usize));
        });
    }

    fn check_searches(&mut self) {
        self.with(|tree, parts, model| {
            for (rank, (key, _)) in (0..).zip(model) {
                assert_eq!(tree.search(&parts.read(), key), Ok(rank));
            }
        });
    }

    fn empty(&mut self) {
        self.with(|tree, parts, _| tree.remove_range(parts, 0..u64::MAX));
        assert_eq!((self.tree.len(), self.tree.height, self.parts()), (0, 0, 0), "an empty tree has no parts");
    }
}

fn checked_count(parts: &Parts<'_>, page: &[u8], height: u8) -> u64 {
    assert!(page.len() <= PAGE_BYTES_MAX);
    let count = |entry: super::Entry<'_>| {
        if height == 0 {
            return 1;
        }
        let count = checked_count(parts, &parts.numbered(entry.child().page), height - 1);
        assert!(count > 0 && count == entry.child().count);
        count
    };
    entries(page).map(count).sum()
}

/// Returns one of `kinds` byte strings. Long ones differ only near their end.
fn bytes(random: &mut Random, kinds: u64, lengths: &[usize]) -> Vec<u8> {
    let number = random.below(kinds);
    [vec![b'x'; lengths[number as usize % lengths.len()]], number.to_string().into_bytes()].concat()
}

const LENGTHS: [&[usize]; 4] = [&[0], &[0, 20, 63, 250, 255, 3000], &[240], &[300]];

#[test]
fn a_tree_with_keys_equals_a_sorted_vector() {
    for (seed, lengths) in LENGTHS.into_iter().enumerate() {
        let (mut bench, mut random) = (Bench::default(), Random::new(seed as u64));
        for step in 0..6_000 {
            let (key, value) = (bytes(&mut random, 2_000, lengths), bytes(&mut random, 100, &[0, 0, 0, 40, 400]));
            let inserts = random.below(10) < if step < 3_000 { 8 } else { 1 };
            bench.with(|tree, parts, model| {
                let place = model.binary_search_by(|(other, _)| other.cmp(&key));
                assert_eq!(tree.search(&parts.read(), &key), place.map(|at| at as u64).map_err(|at| at as u64));
                assert_eq!(tree.get(&parts.read(), &key), place.ok().map(|at| model[at].1.clone()));
                match inserts {
                    true => assert_eq!(tree.insert(parts, &key, &value), place.is_err()),
                    false => assert_eq!(tree.remove(parts, &key), place.is_ok()),
                }
                match (inserts, place) {
                    (true, Ok(at)) => model[at].1 = value,
                    (true, Err(at)) => model.insert(at, (key, value)),
                    (false, Ok(at)) => drop(model.remove(at)),
                    (false, Err(_)) => {}
                }
            });
            if step % 300 == 0 {
                bench.check(&mut random);
            }
        }
        bench.empty();
    }
}

/// The keys drift to the end, so that leaves also become full, small and empty.
#[test]
fn a_tree_whose_keys_change_equals_a_sorted_vector() {
    for (seed, lengths) in LENGTHS.into_iter().enumerate() {
        for count in [3, 1_500] {
            let mut bench = Bench::default();
            let mut random = Random::new(seed as u64);
            for number in 0..count {
                let prefix = (random.below(2_000) as u32).to_be_bytes();
                let key = [&prefix[..], &bytes(&mut random, 9, lengths), format!(".{number}").as_bytes()].concat();
                let value = bytes(&mut random, 100, &[0, 0, 0, 40, 400]);
                bench.with(|tree, parts, _| tree.insert(parts, &key, &value));
                bench.model.push((key, value));
            }
            bench.model.sort();
            for step in 0..5_000 {
                let (key, value) = bench.model.remove(random.below(count) as usize);
                let old = u32::from_be_bytes(*key.first_chunk().expect("it has a prefix"));
                let reach = [1, 20, 300, 9_000][random.below(4) as usize];
                let distance = 1 + random.below(reach) as u32;
                let new = if random.below(3) == 0 { old.abs_diff(distance) } else { old + distance };
                let moved = ([&new.to_be_bytes(), &key[4..]].concat(), value);
                bench.model.insert(bench.model.partition_point(|other| *other < moved), moved);
                if new == old {
                    continue;
                }
                let before = (bench.tree.root.clone(), bench.owner);
                if bench.with(|tree, parts, _| tree.rekey(parts, key, new.to_be_bytes())) == Root::Unchanged {
                    assert_eq!((bench.tree.root.clone(), bench.owner), before);
                }
                if step % 250 == 0 {
                    bench.check(&mut random);
                    bench.check_searches();
                }
            }
            bench.check(&mut random);
            bench.empty();
        }
    }
}

#[test]
fn a_change_writes_no_page_that_stays_the_same() {
    let mut bench = Bench::default();
    let key = |number: u64| [&number.to_be_bytes()[..], &[b'x'; 90]].concat();
    for number in 0..5_000 {
        bench.with(|tree, parts, _| tree.insert(parts, &key(10 * number), b"1"));
    }
    // Appended leaves are full, so these make room.
    for number in [200, 49_000] {
        bench.with(|tree, parts, _| tree.remove(parts, &key(number)));
    }
    assert_eq!(bench.tree.height, 2);
    let mut rekey = |old: u64, new: u64| {
        let root = bench.with(|tree, parts, _| tree.rekey(parts, key(old), new.to_be_bytes()));
        (bench.tables.puts, root)
    };
    assert_eq!(rekey(10, 25), (1, Root::Unchanged));
    assert_eq!(rekey(25, 205), (3, Root::Unchanged));
    assert_eq!(rekey(205, 49_005), (4, Root::Changed));
    bench.with(|tree, parts, _| tree.insert(parts, &key(20), b"2"));
    assert_eq!(bench.tables.puts, 1);
}

#[test]
fn a_split_avoids_a_long_key_in_the_parent() {
    let mut bench = Bench::default();
    let mut random = Random::new(1);
    for _ in 0..1_000 {
        // Each pair of neighbours differs only in its last byte.
        let start = [&random.below(u64::MAX).to_be_bytes()[..], &[b'x'; 30]].concat();
        for last in [b"a", b"b"] {
            bench.with(|tree, parts, _| tree.insert(parts, &[&start[..], last].concat(), b""));
        }
    }
    assert_eq!(bench.tree.height, 1);
    let long_keys = entries(&bench.tree.root).filter(|entry| entry.key.inline.len() > 8).count();
    assert!(long_keys <= 2, "{long_keys} long keys");
}

#[test]
fn a_tree_without_keys_equals_a_vector() {
    for (seed, lengths) in LENGTHS.into_iter().enumerate() {
        let (mut bench, mut random) = (Bench::default(), Random::new(seed as u64));
        for step in 0..1_500 {
            let len = bench.tree.len();
            let rank = [0, len, random.below(len + 1)][random.below(3) as usize];
            let count = [1, 1, 5, 60][random.below(4) as usize];
            let values: Vec<Vec<u8>> = (0..count).map(|_| bytes(&mut random, 1_000, lengths)).collect();
            let action = random.below(10);
            bench.with(|tree, parts, model| {
                let (at, end) = (rank as usize, len.min(rank + count) as usize);
                if action == 0 && rank < len {
                    tree.set_at(parts, rank, &values[0]);
                    model[at].1 = values[0].clone();
                } else if action < if step < 700 { 7 } else { 3 } {
                    tree.insert_at(parts, rank, values.iter().map(|value| (&b""[..], &value[..])));
                    model.splice(at..at, values.into_iter().map(|value| (Vec::new(), value)));
                } else {
                    assert!(tree.range(parts.read(), rank..rank + count, false).eq(model.drain(at..end)));
                    tree.remove_range(parts, rank..rank + count);
                }
            });
            if step % 100 == 0 {
                bench.check(&mut random);
            }
        }
        bench.empty();
    }
}

#[test]
fn pages_are_full_after_appends_and_merged_after_removals() {
    let mut bench = Bench::default();
    let keys = || (0..10_000_u64).map(|number| (number, number.to_be_bytes()));
    for (_, key) in keys() {
        bench.with(|tree, parts, _| tree.insert(parts, &key, b""));
    }
    assert!(bench.parts() <= 10_000 * 10 / PAGE_BYTES_MAX + 2, "{} pages", bench.parts());
    for (_, key) in keys().filter(|(number, _)| number % 50 != 0) {
        bench.with(|tree, parts, _| tree.remove(parts, &key));
    }
    assert!(bench.parts() <= 5, "{} pages", bench.parts());
}

#[test]
fn a_batch_of_changes_equals_the_single_changes() {
    for (seed, lengths) in LENGTHS.into_iter().enumerate() {
        let (mut bench, mut random) = (Bench::default(), Random::new(seed as u64));
        for step in 0..60 {
            let mut changes = outboard_sdk::Map::new();
            for _ in 0..[1, 10, 300][step % 3] {
                let value = (random.below(60) > step as u64).then(|| bytes(&mut random, 100, &[0, 0, 40, 400]));
                changes.insert(bytes(&mut random, 1_000, lengths), value);
            }
            bench.with(|tree, parts, model| {
                tree.apply(parts, &changes.iter().map(|(key, value)| (&key[..], value.as_deref())).collect::<Vec<_>>());
                model.retain(|(key, _)| !changes.contains_key(key));
                model.extend(changes.into_iter().filter_map(|(key, value)| Some((key, value?))));
                model.sort();
            });
            bench.check(&mut random);
        }
        bench.empty();
    }
}

#[test]
fn a_deque_equals_a_vector() {
    for (seed, lengths) in LENGTHS.into_iter().enumerate() {
        let (mut bench, mut random, mut deque) = (Bench::default(), Random::new(seed as u64), Deque::default());
        for step in 0..1_500 {
            let (len, end) = (deque.len(), [End::Front, End::Back][random.below(2) as usize]);
            let (rank, count) = (random.below(len.max(1)), [1, 1, 1, 3, 20, 200][random.below(6) as usize]);
            let new: Vec<Pair> = (0..count).map(|_| (Vec::new(), bytes(&mut random, 1_000, lengths))).collect();
            let action = random.below(12);
            bench.with(|_, parts, model| {
                if action == 0 && len > 0 {
                    deque.set_at(parts, rank, &new[0].1);
                    model[rank as usize] = new[0].clone();
                } else if action == 1 && len > 0 {
                    deque.insert_beside(parts, rank, end, &new[0].1);
                    model.insert(rank as usize + usize::from(end == End::Back), new[0].clone());
                } else if action == 2 {
                    let ranks: Vec<u64> = (rank..len).step_by(1 + step % 40).take(count as usize).collect();
                    deque.remove_ranks(parts, &ranks);
                    ranks.iter().rev().for_each(|rank| drop(model.remove(*rank as usize)));
                } else if action < if step < 600 { 9 } else { 6 } {
                    deque.push(parts, end, &new.iter().map(|(key, value)| (&key[..], &value[..])).collect::<Vec<_>>());
                    let at = if end == End::Front { 0 } else { model.len() };
                    model.splice(at..at, new);
                } else {
                    let mut compare = |_: &[u8], value: &[u8]| {
                        assert_eq!(value, model.remove(if end == End::Front { 0 } else { model.len() - 1 }).1);
                        true
                    };
                    deque.pop(parts, end, count, Some(&mut compare));
                }
                assert_eq!(deque.len(), model.len() as u64);
                assert_eq!(deque.at(parts.read(), rank).as_ref(), model.get(rank as usize));
            });
        }
        bench.with(|_, parts, _| deque.pop(parts, End::Back, u64::MAX, None));
        assert_eq!(bench.parts(), 0, "an empty deque has no parts");
    }
}

/// A search compares 8 bytes at once, which may reach beyond the end of either key.
#[test]
fn short_keys_with_zeros_have_the_ranks_of_a_sorted_vector() {
    let (mut bench, mut random) = (Bench::default(), Random::new(1));
    for _ in 0..6_000 {
        let mut short = || Vec::from_iter((0..random.below(12)).map(|_| [0, 0, 1, 255][random.below(4) as usize]));
        let (key, value) = (short(), short());
        bench.with(|tree, parts, model| {
            let found = model.binary_search_by(|(other, _)| other.cmp(&key));
            assert_eq!(tree.search(&parts.read(), &key), found.map(|at| at as u64).map_err(|at| at as u64));
            if let Err(at) = found {
                tree.insert(parts, &key, &value);
                model.insert(at, (key, value));
            }
        });
    }
    bench.check(&mut random);
}
