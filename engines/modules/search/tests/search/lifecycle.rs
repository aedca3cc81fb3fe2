//! Drops, re-creations and alterations of indexes among random writes, compared with a plain model of
//! the keys. `SEEDS=100` runs more seeds.

use outboard_sdk::testing::TestEngine;
use outboard_sdk::{Map, Random};
use redis_commands as redis;

use crate::{ENGINE, call, resp2_engine};

/// More documents than DD deletes at once.
const MANY: u64 = 2_500;
/// How long a dropped index is kept, in milliseconds.
const KEPT_MS: u64 = 120_000;

/// The name of each index, the type of its keys, and their prefix.
const INDEXES: [(&str, Type, &str); 3] = [("a", Type::Hash, "a:"), ("wide", Type::Hash, "a"), ("j", Type::Json, "a:")];

mod twin {
    outboard_sdk::engine! {
        name: "twin", version: "0.1.0", extends: super::redis::ENGINE,
        modules: [outboard_json::MODULE, outboard_search::MODULE],
    }
}

#[derive(Copy, Clone, Eq, PartialEq, Debug)]
enum Type {
    Hash,
    Json,
    Text,
}

#[derive(Copy, Clone, Debug)]
struct Key {
    kind: Type,
    /// The value of the fields `g` and `late`.
    tag: u64,
    /// The last millisecond in which the field `n` has no number, so that the key does not fit.
    unfit_ms: Option<u64>,
    expires_ms: Option<u64>,
}

#[derive(Copy, Clone, Default, Debug)]
struct Index {
    /// Whether it has the field `late`.
    is_altered: bool,
    /// Whether searches of the field `g` must be answered at once.
    is_ready: bool,
    dropped_ms: Option<u64>,
}

#[derive(Default)]
struct Database {
    keys: Map<String, Key>,
    /// Also those that have been dropped.
    indexes: Map<&'static str, Index>,
}

struct World {
    engine: TestEngine,
    random: Random,
    databases: [Database; 2],
    selected: usize,
    /// The number of keys that have expired since housekeeping last had nothing to do.
    expired: usize,
    is_twin: bool,
    /// What the run has seen, so that it cannot pass by doing nothing.
    seen: Map<&'static str, u32>,
}

impl World {
    fn call(&mut self, line: &str) -> Vec<String> {
        call(&mut self.engine, &line.split(' ').collect::<Vec<_>>())
    }

    /// Returns `None` for TRYAGAIN.
    fn attempt(&mut self, line: &str) -> Option<Vec<String>> {
        Some(self.call(line)).filter(|reply| !reply[0].starts_with("TRYAGAIN"))
    }

    fn note(&mut self, what: &'static str) {
        *self.seen.entry(what).or_default() += 1;
    }

    fn database(&mut self) -> &mut Database {
        &mut self.databases[self.selected]
    }

    fn select(&mut self, database: usize) {
        self.selected = database;
        self.engine.context_mut().database = database as u32;
    }

    fn name(&mut self) -> String {
        let prefix = ["a:", "a:", "a:", "a:", "ab", "b:"][self.random.below(6) as usize];
        // The deletion passes some of these early and some late.
        format!("{prefix}{}", self.random.below(25) * (MANY / 25))
    }

    fn put(&mut self, name: String, kind: Type, fits: bool) {
        let tag = self.random.below(3);
        let number = if fits { "1" } else { "\"x\"" };
        let old = self.database().keys.get(&name).copied();
        if old.is_some() {
            assert_eq!(self.call(&format!("DEL {name}")), ["1"]);
        }
        let reply = match kind {
            Type::Hash => self.call(&format!("HSET {name} g t{tag} late t{tag} n {number}")),
            Type::Json => self.call(&format!(r#"JSON.SET {name} $ {{"g":"t{tag}","late":"t{tag}","n":{number}}} NX"#)),
            Type::Text => self.call(&format!("SET {name} text NX")),
        };
        assert_eq!(reply, [if kind == Type::Hash { "3" } else { "OK" }], "{name} was absent");
        let unfit_ms = (!fits).then_some(u64::MAX);
        self.database().keys.insert(name, Key { kind, tag, unfit_ms, expires_ms: None });
    }

    fn write(&mut self) {
        let name = self.name();
        let other = self.name();
        let old = self.database().keys.get(&name).copied();
        let found = [if old.is_some() { "1" } else { "0" }];
        let later_ms = self.engine.now_ms() + 1 + self.random.below(30);
        let hash = old.filter(|key| key.kind == Type::Hash);
        match self.random.below(10) {
            0..=3 => {
                let kind = [Type::Hash, Type::Hash, Type::Json, Type::Text][self.random.below(4) as usize];
                let fits = self.random.below(8) > 0 || self.seen.len() < 2;
                self.put(name, kind, fits);
            }
            4 => {
                assert_eq!(self.call(&format!("DEL {name}")), found);
                self.database().keys.remove(&name);
            }
            5 => {
                assert_eq!(self.call(&format!("PEXPIREAT {name} {later_ms}")), found);
                self.database().keys.entry(name).and_modify(|key| key.expires_ms = Some(later_ms));
            }
            6 if hash.is_some_and(|key| key.unfit_ms == Some(u64::MAX)) => {
                self.call(&format!("HPEXPIREAT {name} {later_ms} FIELDS 1 n"));
                self.database().keys.entry(name).and_modify(|key| key.unfit_ms = Some(later_ms));
            }
            6 | 7 if old.is_some() => {
                self.call(&format!("RENAME {name} {other}"));
                let keys = &mut self.database().keys;
                keys.remove(&name);
                keys.extend(old.map(|key| (other, key)));
            }
            8 if name != other => {
                let is_copied = old.is_some() && !self.database().keys.contains_key(&other);
                assert_eq!(self.call(&format!("COPY {name} {other}")), [u8::from(is_copied).to_string()]);
                self.database().keys.extend(old.filter(|_| is_copied).map(|key| (other, key)));
            }
            _ => {
                let target = 1 - self.selected;
                let is_moved = old.is_some() && !self.databases[target].keys.contains_key(&name);
                assert_eq!(self.call(&format!("MOVE {name} {target}")), [u8::from(is_moved).to_string()]);
                if is_moved {
                    self.database().keys.remove(&name);
                    self.databases[target].keys.extend(old.map(|key| (name, key)));
                }
            }
        }
    }

    fn documents(&self, kind: Type, prefix: &str) -> Vec<(String, Key)> {
        let now_ms = self.engine.now_ms();
        let keys = self.databases[self.selected].keys.iter();
        keys.filter(|(name, key)| name.starts_with(prefix) && key.kind == kind && key.unfit_ms < Some(now_ms))
            .map(|(name, key)| (name.clone(), *key))
            .collect()
    }

    fn create(&mut self, (name, kind, prefix): (&'static str, Type, &str), is_altered: bool) {
        let (source, path) = if kind == Type::Json { ("JSON", "$.") } else { ("HASH", "") };
        let late = if is_altered { format!(" {path}late AS late TAG") } else { String::new() };
        let fields = format!("{path}g AS g TAG {path}n AS n NUMERIC{late}");
        self.call(&format!("FT.CREATE {name} ON {source} PREFIX 1 {prefix} SCHEMA {fields}"));
        let now_ms = self.engine.now_ms();
        let old = self.database().indexes.get(name).copied().unwrap_or_default();
        let is_kept = old.dropped_ms.is_some_and(|dropped_ms| now_ms < dropped_ms + KEPT_MS);
        let is_ready = is_kept && old.is_ready && old.is_altered == is_altered;
        if is_ready && self.documents(kind, prefix).len() > 1_000 {
            self.note("a large index that comes back");
        }
        self.database().indexes.insert(name, Index { is_altered, is_ready, dropped_ms: None });
    }

    /// Creates, alters or drops an index.
    fn change_index(&mut self) {
        let definition @ (name, kind, prefix) = INDEXES[self.random.below(3) as usize];
        let old = self.database().indexes.get(name).copied();
        let Some(mut index) = old.filter(|index| index.dropped_ms.is_none()) else {
            let is_altered = old.is_some_and(|index| index.is_altered) != (self.random.below(4) == 0);
            return self.create(definition, is_altered);
        };
        match self.random.below(3) {
            0 if !index.is_altered => {
                let path = if kind == Type::Json { "$." } else { "" };
                self.call(&format!("FT.ALTER {name} SCHEMA ADD {path}late AS late TAG"));
                index.is_altered = true;
            }
            1 => return self.delete_documents(definition),
            _ => {
                self.call(&format!("FT.DROPINDEX {name}"));
                index.dropped_ms = Some(self.engine.now_ms());
                // A small index is built again, among keys that may have become many.
                index.is_ready &= self.documents(kind, prefix).len() > 512;
            }
        }
        self.database().indexes.insert(name, index);
    }

    fn delete_documents(&mut self, (name, kind, prefix): (&'static str, Type, &str)) {
        if self.attempt(&format!("FT.DROPINDEX {name} DD")).is_none() {
            return;
        }
        let documents = self.documents(kind, prefix);
        if documents.len() > 2_048 {
            self.note("a large deletion");
        }
        for (key, _) in documents {
            self.database().keys.remove(&key);
        }
        self.database().indexes.remove(name);
    }

    /// Writes many documents, and builds all indexes.
    fn fill(&mut self) {
        let kind = if self.random.below(3) == 0 { Type::Json } else { Type::Hash };
        for number in 0..MANY {
            self.put(format!("a:{number}"), kind, true);
        }
        for definition in INDEXES {
            if self.database().indexes.get(definition.0).is_none_or(|index| index.dropped_ms.is_some()) {
                self.create(definition, false);
            }
        }
        self.sleep(1);
    }

    fn expire(&mut self) {
        let now_ms = self.engine.now_ms();
        for Database { keys, .. } in &mut self.databases {
            let before = keys.len();
            keys.retain(|_, key| key.expires_ms.is_none_or(|expires_ms| expires_ms >= now_ms));
            self.expired += before - keys.len();
        }
    }

    /// Lets housekeeping finish.
    fn sleep(&mut self, time_ms: u64) {
        self.engine.sleep_ms(time_ms);
        self.expire();
        self.engine.sleep_ms(0);
        self.expired = 0;
        for index in self.databases.iter_mut().flat_map(|database| database.indexes.values_mut()) {
            index.is_ready |= index.dropped_ms.is_none();
        }
    }

    fn disturb(&mut self) {
        match self.random.below(40) {
            0 => {
                self.call("SWAPDB 0 1");
                let [first, second] = &mut self.databases;
                std::mem::swap(&mut first.keys, &mut second.keys);
                for index in first.indexes.values_mut().chain(second.indexes.values_mut()) {
                    index.is_ready = false;
                }
            }
            1 if self.random.below(3) == 0 => {
                self.call("FLUSHDB");
                *self.database() = Database::default();
            }
            2 | 3 => {
                // Like a restart, this leaves the engine only its tables.
                self.is_twin = !self.is_twin;
                self.engine.upgrade(if self.is_twin { &twin::ENGINE } else { &ENGINE });
            }
            4 => {
                let time_ms = [1, KEPT_MS - 50, KEPT_MS][self.random.below(3) as usize];
                self.sleep(time_ms);
            }
            5..=20 => {
                self.engine.advance_ms(1 + self.random.below(10));
                self.expire();
            }
            _ => drop(self.call("HOUSEKEEPING")),
        }
    }

    fn compare_keys(&mut self) {
        let expected: Vec<String> = self.database().keys.keys().cloned().collect();
        assert_eq!(self.call("KEYS *"), expected);
        let mut scanned = self.call("SCAN 0 COUNT 10000").split_off(1);
        scanned.sort();
        assert_eq!(scanned, expected);
        let size: usize = self.call("DBSIZE")[0].parse().expect("a number");
        assert!((expected.len()..=expected.len() + self.expired).contains(&size), "{size} of {}", expected.len());
        let random_key = self.call("RANDOMKEY").pop();
        assert!(random_key.map_or(expected.is_empty(), |key| expected.contains(&key)));
        for _ in 0..8 {
            let name = self.name();
            let key = self.database().keys.get(&name).copied();
            let kind = match key.map(|key| key.kind) {
                Some(Type::Hash) => "hash",
                Some(Type::Json) => "ReJSON-RL",
                Some(Type::Text) => "string",
                None => "none",
            };
            assert_eq!(self.call(&format!("TYPE {name}")), [kind], "{name}");
            if key.is_none() {
                assert!(self.call(&format!("HGETALL {name}")).is_empty(), "{name}");
                assert!(self.call(&format!("JSON.GET {name}")).is_empty(), "{name}");
            }
        }
    }

    fn compare_searches(&mut self) {
        let indexes = self.database().indexes.clone();
        let live = indexes.iter().filter(|(_, index)| index.dropped_ms.is_none());
        assert_eq!(self.call("FT._LIST"), live.map(|(name, _)| *name).collect::<Vec<_>>());
        for (name, kind, prefix) in INDEXES {
            let Some(index) = indexes.get(name).filter(|index| index.dropped_ms.is_none()) else { continue };
            let tag = self.random.below(3);
            let documents = self.documents(kind, prefix).into_iter();
            let expected: Vec<String> = documents.filter(|(_, key)| key.tag == tag).map(|(name, _)| name).collect();
            for field in ["g", "late"].into_iter().take(1 + usize::from(index.is_altered)) {
                let search = format!("FT.SEARCH {name} @{field}:{{t{tag}}} NOCONTENT LIMIT 0 9999");
                let Some(mut found) = self.attempt(&search) else {
                    assert!(!index.is_ready || field == "late", "{name} has paused");
                    if index.is_ready {
                        self.note("a search that goes on after FT.ALTER");
                    }
                    continue;
                };
                assert_eq!(found.remove(0), expected.len().to_string(), "{search}");
                found.sort();
                assert_eq!(found, expected, "{search}");
            }
        }
    }
}

#[test]
fn keys_and_searches_follow_a_model_while_indexes_come_and_go() {
    let mut seen = Map::new();
    for seed in 0..std::env::var("SEEDS").map_or(1, |seeds| seeds.parse().expect("a number")) {
        let mut world = World {
            engine: resp2_engine(),
            random: Random::new(seed),
            databases: Default::default(),
            selected: 0,
            expired: 0,
            is_twin: false,
            seen,
        };
        for _ in 0..4 {
            world.select(0);
            world.fill();
            for _ in 0..24 {
                world.change_index();
                for _ in 0..12 {
                    world.write();
                }
                world.disturb();
                world.compare_keys();
                world.compare_searches();
                let database = usize::from(world.random.below(8) == 0);
                world.select(database);
            }
        }
        world.call("FLUSHALL");
        world.sleep(1);
        assert_eq!(crate::stored::records(&world.engine), [""; 0], "seed {seed}: records without an index");
        seen = world.seen;
    }
    assert_eq!(seen.len(), 3, "the runs have seen only {seen:?}");
}
