//! Compares searches for neighbors with a list of all vectors, while partitions split and dissolve
//! and the center moves. `SEEDS=100` runs more seeds, and `DOCUMENTS=20000` a tree of three levels.

mod data;
mod tree;

use outboard_sdk::testing::TestEngine;
use outboard_sdk::{Map, Random, Set};

use crate::vectors::{blob, distance};
use crate::{ENGINE, call, earlier_layouts, flat, resp2_engine};
use data::Source;
use tree::Tree;

struct Document {
    /// Only a JSON document can have several.
    vectors: Vec<Vec<f64>>,
    tag: u64,
    expires_ms: u64,
}

struct World {
    engine: TestEngine,
    random: Random,
    source: Source,
    metric: &'static str,
    dimensions: usize,
    is_json: bool,
    is_flat: bool,
    is_second_layout: bool,
    /// The command that creates the index.
    creation: String,
    documents: Map<u64, Document>,
    tree: Tree,
    /// The results of searches with the default effort that were right, and all of them.
    hits: [usize; 2],
    seen: Set<&'static str>,
}

impl World {
    fn new(seed: u64) -> World {
        let mut random = Random::new(seed);
        let metric = ["COSINE", "L2", "IP"][seed as usize % 3];
        let (is_flat, is_second_layout, is_json) = (seed % 4 == 3, seed % 5 >= 3, random.below(3) == 0);
        let dimensions = if is_flat { 256 } else { 128 } + 5 * random.below(2) as usize;
        let (path, algorithm) = (if is_json { "JSON" } else { "HASH" }, if is_flat { "FLAT" } else { "HNSW" });
        let fields = if is_json { "$.g AS g TAG $.v[*] AS v" } else { "g TAG v" };
        let mut engine = resp2_engine();
        let space = format!("{algorithm} 6 TYPE FLOAT32 DIM {dimensions} DISTANCE_METRIC {metric}");
        let creation = format!("FT.CREATE i ON {path} SCHEMA {fields} VECTOR {space}");
        assert_eq!(engine.run(&creation), "OK");
        if is_second_layout {
            earlier_layouts::fix_centers(&mut engine, "i", dimensions);
        }
        World {
            engine,
            source: Source::new(random.next_u64(), dimensions, metric == "IP"),
            random,
            metric,
            dimensions,
            is_json,
            is_flat,
            is_second_layout,
            creation,
            documents: Map::new(),
            tree: Tree::default(),
            hits: [0; 2],
            seen: Set::new(),
        }
    }

    fn put(&mut self, number: u64) {
        let count = if self.is_json && self.random.below(30) == 0 { 2 } else { 1 };
        let vectors: Vec<Vec<f64>> = (0..count).map(|_| self.source.vector()).collect();
        let (key, tag) = (number.to_string(), self.random.below(8));
        if self.is_json {
            call(&mut self.engine, &["JSON.SET", &key, "$", &format!(r#"{{"g":"t{tag}","v":{vectors:?}}}"#)]);
        } else {
            let (tag, vector) = (format!("t{tag}"), blob(&vectors[0]));
            self.engine.call(&[b"HSET", key.as_bytes(), b"g", tag.as_bytes(), b"v", &vector]).expect("a write");
        }
        call(&mut self.engine, &["PERSIST", &key]);
        self.documents.insert(number, Document { vectors, tag, expires_ms: u64::MAX });
    }

    /// Deletes a document, at once or through an expiry.
    fn remove(&mut self, number: u64) {
        let Some(document) = self.documents.get_mut(&number) else { return };
        if self.random.below(2) == 0 {
            call(&mut self.engine, &["DEL", &number.to_string()]);
            self.documents.remove(&number);
        } else {
            document.expires_ms = self.engine.now_ms() + 5;
            call(&mut self.engine, &["PEXPIREAT", &number.to_string(), &document.expires_ms.to_string()]);
        }
    }

    /// Writes or removes each of so many documents with a chance in percent, and compares in between.
    fn phase(&mut self, count: u64, [writes, removals]: [u64; 2]) {
        for number in 0..count {
            match self.random.below(100) {
                draw if draw < writes => self.put(number),
                draw if draw < writes + removals => self.remove(number),
                _ => {}
            }
            if (number + 1) % (count / 5) == 0 {
                self.pause();
                self.compare();
            }
        }
    }

    /// An index with many documents is back at once. One of the second layout then changes its form.
    fn create_again(&mut self, count: u64) {
        assert_eq!([self.engine.run("FT.DROPINDEX i"), self.engine.run(&self.creation)], ["OK", "OK"]);
        self.is_second_layout = false;
        for _ in 0..3 {
            self.compare();
            let [one, other] = [0; 2].map(|_| self.random.below(count));
            self.put(one);
            self.remove(other);
        }
        self.sweep();
        self.documents.retain(|_, document| document.expires_ms == u64::MAX);
    }

    fn pause(&mut self) {
        match self.random.below(5) {
            // The expired keys stay in the index.
            0 | 1 => self.engine.advance_ms(10),
            // The new instance has nothing in its memory, as after a restart.
            2 => {
                self.engine.upgrade(&outboard_json::ENGINE);
                self.engine.upgrade(&ENGINE);
                self.sweep();
            }
            _ => self.sweep(),
        }
        self.documents.retain(|_, document| document.expires_ms > self.engine.now_ms());
    }

    fn sweep(&mut self) {
        self.engine.sleep_ms(5_000);
        let tree = tree::read(&self.engine, self.dimensions);
        let alive = self.documents.values().filter(|document| document.expires_ms == u64::MAX).count();
        if self.is_flat || self.is_second_layout {
            assert_eq!(tree.points + tree.strays, 0);
        } else if !tree.is_converting {
            assert_eq!(tree.points + tree.strays, alive);
        }
        let events = [
            ("a split", tree.leaves.difference(&self.tree.leaves).count() > 1),
            ("a merge", tree.points > 0 && !self.tree.leaves.is_subset(&tree.leaves)),
            ("a lower root", tree.points > 0 && tree.height < self.tree.height),
            ("a stray", tree.strays > 0),
            ("two centers", tree.has_two_centers),
            ("a conversion", tree.is_converting),
        ];
        self.seen.extend(events.into_iter().filter(|(_, has_happened)| *has_happened).map(|(name, _)| name));
        self.tree = tree;
    }

    /// Returns the keys that a query finds, with their distances in rising order.
    fn ask(&mut self, query: &str, target: &[f64]) -> Vec<(u64, f32)> {
        let (options, target) = ("SORTBY d RETURN 1 d LIMIT 0 9999 DIALECT 2 PARAMS 2 v".split(' '), blob(target));
        let words = ["FT.SEARCH", "i", query].into_iter().chain(options).map(str::as_bytes).chain([&target[..]]);
        let reply = flat(&self.engine.call(&words.collect::<Vec<_>>()).expect("a reply"));
        reply[1..].chunks(3).map(|it| (it[0].parse().expect("a key"), it[2].parse().expect("a distance"))).collect()
    }

    fn compare(&mut self) {
        let target = self.source.vector();
        let of = |document: &Document| {
            document.vectors.iter().map(|it| distance(self.metric, &target, it)).fold(f32::INFINITY, f32::min)
        };
        let distances: Map<u64, f32> = self.documents.iter().map(|(key, document)| (*key, of(document))).collect();
        // The order of the sums differs.
        let is_close = |one: f32, other: f32| one == other || (one - other).abs() <= 1e-6 * one.abs() + 1e-9;
        // The length of these negations is not known, so their searches begin in the partitions.
        for (filter, tags) in
            [("*", 0..8), ("(-@g:{t0|t1})", 2..8), ("(@g:{t0|t1|t2})", 0..3), ("(-@g:{t0|t1|t2|t3|t4})", 5..8)]
        {
            let is_match = |key: &u64| self.documents.get(key).is_some_and(|document| tags.contains(&document.tag));
            let matches: Map<u64, f32> =
                distances.iter().filter(|(key, _)| is_match(key)).map(|(a, b)| (*a, *b)).collect();
            let mut expected: Vec<f32> = matches.values().copied().collect();
            expected.sort_by(f32::total_cmp);
            expected.truncate([1, 10, 10, 300][self.random.below(4) as usize]);
            let efforts: &[&str] = if self.is_flat { &[""] } else { &["EF_RUNTIME 100000", ""] };
            for (position, effort) in efforts.iter().enumerate() {
                let query = format!("{filter}=>[KNN {} @v $v {effort} AS d]", expected.len());
                let found = self.ask(&query, &target);
                assert_eq!(found.iter().map(|(key, _)| key).collect::<Set<_>>().len(), expected.len(), "{query}");
                assert!(found.iter().all(|(key, distance)| is_close(matches[key], *distance)), "{query}: {found:?}");
                let Some(&last) = expected.last() else { continue };
                let hits = found.iter().filter(|(_, distance)| *distance <= last || is_close(*distance, last)).count();
                if position == 0 {
                    let is_exact = found.iter().zip(&expected).all(|((_, one), other)| is_close(*one, *other));
                    assert!(is_exact, "{query}: {found:?} instead of {expected:?}");
                } else {
                    self.hits = [self.hits[0] + hits, self.hits[1] + found.len()];
                }
            }
        }
    }
}

#[test]
fn neighbors_are_found_while_partitions_split_and_merge() {
    let setting = |name, default| std::env::var(name).map_or(default, |value| value.parse().expect("a number"));
    let (count, mut seen) = (setting("DOCUMENTS", 400), Set::new());
    for seed in 0..setting("SEEDS", 5) {
        eprintln!("seed {seed}");
        let mut world = World::new(seed);
        // Only a large FLAT field uses its coarse codes, and only a large index is kept after a drop.
        let count = count.max(if world.is_flat { 1_100 } else { 600 * u64::from(world.is_second_layout) });
        world.phase(count, [100, 0]);
        if world.is_second_layout && seed % 10 < 5 {
            world.create_again(count);
        }
        for chances in [[90, 5], [20, 60], [0, 85], [50, 0], [0, 95]] {
            if world.random.below(3) > 0 || chances[0] == 90 {
                world.source.drift();
            }
            world.phase(count, chances);
        }
        world.phase(count, [0, 100]);
        world.sweep();
        let [hits, results] = world.hits;
        assert!(100 * hits >= 95 * results, "a recall of {hits} in {results}");
        // A field of the second layout also keeps its center.
        assert!(crate::stored::records(&world.engine).len() <= 3, "{:.99?}", crate::stored::records(&world.engine));
        seen.extend(world.seen);
    }
    assert_eq!(seen.len(), 6, "{seen:?}");
}
