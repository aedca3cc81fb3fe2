//! Compares random searches with a scan of all keys, while random commands change the keys.
//! `SEEDS=100` runs more seeds.

mod aggregates;
mod hybrids;
mod queries;
mod scores;
mod searches;
mod spaces;

use outboard_sdk::testing::TestEngine;
use outboard_sdk::{Map, Random};
use serde_json::{Value, json};

use crate::{ENGINE, call, earlier_layouts, resp2_engine};
pub(crate) use queries::edits;
use queries::{Document, number_text, parse_quarters, pick, quarters, tag, word};
use searches::Scan;

const FIELDS: [&str; 7] = ["g", "c", "n", "t", "u", "p", "v"];
/// The name of each index, the type of its keys, and its definition. `old` has the layout `search/1`.
const INDEXES: [(&str, &str, &str); 3] = [
    (
        "old",
        "hash",
        "PREFIX 1 a: SCHEMA g TAG c TAG CASESENSITIVE INDEXMISSING SORTABLE n NUMERIC t TEXT u TEXT NOSTEM SORTABLE",
    ),
    (
        "hashes",
        "hash",
        "ON HASH PREFIX 2 a: a:1 SCHEMA g TAG c TAG CASESENSITIVE INDEXMISSING SORTABLE n NUMERIC t TEXT \
         u TEXT NOSTEM WEIGHT 3 SORTABLE",
    ),
    (
        "json",
        "ReJSON-RL",
        "ON JSON PREFIX 1 a: SCHEMA $.g[*] AS g TAG SEPARATOR , $.c AS c TAG SEPARATOR , CASESENSITIVE INDEXMISSING \
         SORTABLE $.n AS n NUMERIC $.t[*] AS t TEXT $.u AS u TEXT NOSTEM WEIGHT 3 SORTABLE",
    ),
];

/// The fields that `search/1` lacks. They are added to the other indexes with FT.ALTER.
const ADDED: &str = "#p AS p GEO #v AS v VECTOR FLAT 6 TYPE FLOAT32 DIM 5 DISTANCE_METRIC";

struct World {
    /// The metric of the vectors.
    metric: &'static str,
    engine: TestEngine,
    random: Random,
    /// What the run has seen, so that it cannot pass by doing nothing.
    seen: Map<&'static str, u32>,
}

impl World {
    /// Runs a command that may fail, for example because its key has another type.
    fn attempt(&mut self, words: &[&str]) {
        let _ = self.engine.call(words);
    }

    /// Most keys have the prefix of the indexes.
    fn key(&mut self) -> String {
        format!("{}:{}", if self.random.below(12) == 0 { "b" } else { "a" }, self.random.below(900))
    }

    fn value(&mut self, field: &str) -> String {
        let random = &mut self.random;
        match field {
            "n" if random.below(25) == 0 => "many".to_owned(),
            "p" => spaces::place(random),
            "v" => spaces::vector(random),
            "n" => number_text(quarters(random)),
            "g" | "c" => (0..=random.below(2)).map(|_| tag(random)).collect::<Vec<_>>().join(" ,"),
            _ => {
                let separator = pick(random, &[" ", ". ", " the "]);
                (0..=random.below(3)).map(|_| word(random).replace('d', "D")).collect::<Vec<_>>().join(separator)
            }
        }
    }

    fn json_value(&mut self, field: &str) -> Value {
        let values = (0..self.random.below(3)).map(|_| self.value(field));
        if field == "v" {
            return values.map(|text| json!(spaces::numbers(&text))).collect();
        }
        values.map(|text| text.parse().ok().filter(|_| field == "n").unwrap_or(json!(text))).collect()
    }

    fn put(&mut self, has_module: bool) {
        let key = self.key();
        let fields: Vec<&str> = FIELDS.into_iter().filter(|_| self.random.below(5) > 0).collect();
        if has_module && self.random.below(2) == 0 {
            let document: Value = fields.into_iter().map(|field| (field, self.json_value(field))).collect();
            return self.attempt(&["JSON.SET", &key, "$", &document.to_string()]);
        }
        let values: Vec<String> = fields.iter().map(|field| self.value(field)).collect();
        let pairs = fields.iter().zip(&values).flat_map(|(field, value)| [*field, value]);
        self.attempt(&["HSET", &key, "other", "1"].into_iter().chain(pairs).collect::<Vec<_>>());
    }

    fn write(&mut self, has_module: bool) {
        let (key, other, field) = (self.key(), self.key(), pick(&mut self.random, &FIELDS));
        let (value, ms) = (self.value(field), (1 + self.random.below(30)).to_string());
        match self.random.below(22) {
            0..=6 => self.put(has_module),
            7 | 8 => self.attempt(&["HSET", &key, field, &value]),
            9 => self.attempt(&["HDEL", &key, field]),
            10 | 11 => {
                let value = self.json_value(field).to_string();
                self.attempt(&["JSON.SET", &key, &format!("$.{field}"), &value]);
            }
            12 => self.attempt(&["JSON.DEL", &key, &format!("$.{field}")]),
            13 => self.attempt(&["DEL", &key]),
            14 => self.attempt(&["PEXPIRE", &key, &ms]),
            15 => self.attempt(&["HPEXPIRE", &key, &ms, "FIELDS", "1", field]),
            16 => self.attempt(&["HPEXPIRE", &key, &ms, "FIELDS", "8", "g", "c", "n", "t", "u", "p", "v", "other"]),
            17 => self.attempt(&["RENAME", &key, &other]),
            18 => self.attempt(&["COPY", &key, &other, "REPLACE"]),
            19 => self.attempt(&["MOVE", &key, "1"]),
            20 => self.attempt(&["PERSIST", &key]),
            _ => self.attempt(&["SET", &key, "text", "PX", &ms]),
        }
    }

    fn create_indexes(&mut self) {
        let [(old, _, definition), others @ ..] = INDEXES;
        earlier_layouts::create_first(&mut self.engine, old, definition);
        for (name, _, definition) in others {
            call(&mut self.engine, &["FT.CREATE", name].into_iter().chain(definition.split(' ')).collect::<Vec<_>>());
        }
        if self.random.below(2) == 0 {
            self.engine.sleep_ms(0);
        }
        self.metric = pick(&mut self.random, &["L2", "IP", "COSINE"]);
        for (name, added) in
            [("hashes", ADDED.replace('#', "")), ("json", ADDED.replace("#v", "#v[*]").replace('#', "$."))]
        {
            assert_eq!(self.engine.run(&format!("FT.ALTER {name} SCHEMA ADD {added} {}", self.metric)), "OK");
        }
    }

    /// Does something to all keys or to the indexes.
    fn upheaval(&mut self, number: u64) {
        match number % 6 {
            0 => self.attempt(&["SWAPDB", "0", "1"]),
            1 => {
                call(&mut self.engine, &["FLUSHDB"]);
                assert_eq!(call(&mut self.engine, &["FT._LIST"]), [""; 0]);
                self.create_indexes();
                (0..900).for_each(|_| self.put(true));
            }
            2 => {
                self.engine.upgrade(&outboard_json::ENGINE);
                (0..40).for_each(|_| self.write(true));
                self.engine.rollback();
            }
            3 => {
                INDEXES.iter().for_each(|(name, ..)| self.attempt(&["FT.DROPINDEX", name]));
                (0..20).for_each(|_| self.write(true));
                self.create_indexes();
            }
            4 => {
                self.engine.upgrade(&redis_commands::ENGINE);
                (0..40).for_each(|_| self.write(false));
                self.engine.upgrade(&ENGINE);
            }
            _ => {
                // More keys are overdue than a search lists.
                for number in 0..800 {
                    self.attempt(&["PEXPIRE", &format!("a:{number}"), "5"]);
                }
                self.engine.advance_ms(6);
                self.compare(false);
                (0..600).for_each(|_| self.put(true));
            }
        }
    }

    /// Reads the documents of an index with ordinary commands.
    fn scan(&mut self, kind: &str) -> Map<String, Document> {
        let keys = call(&mut self.engine, &["SCAN", "0", "MATCH", "a:*", "COUNT", "100000", "TYPE", kind]);
        let mut read = |key: &str| -> Document {
            if kind == "hash" {
                return call(&mut self.engine, &["HGETALL", key])
                    .chunks(2)
                    .map(|it| (it[0].clone(), it[1..].to_vec()))
                    .collect();
            }
            let text = call(&mut self.engine, &["JSON.GET", key]).remove(0);
            let document: Map<String, Vec<Value>> = serde_json::from_str(&text).expect("a document");
            let text = |value: &Value| match value.as_array() {
                Some(numbers) => spaces::text_of(numbers.iter().filter_map(Value::as_f64)),
                None => value.as_str().map_or_else(|| value.to_string(), str::to_owned),
            };
            document.into_iter().map(|(field, values)| (field, values.iter().map(text).collect())).collect()
        };
        let fits = |document: &Document| document.get("n").into_iter().flatten().all(|n| parse_quarters(n).is_some());
        keys[1..].iter().map(|key| (key.clone(), read(key))).filter(|(_, document)| fits(document)).collect()
    }

    fn note(&mut self, what: &'static str) {
        *self.seen.entry(what).or_default() += 1;
    }

    fn compare(&mut self, is_swept: bool) {
        for (index, kind, _) in INDEXES {
            let mut reply = call(&mut self.engine, &["FT.SEARCH", index, "*", "NOCONTENT", "LIMIT", "0", "9999"]);
            if reply[0].starts_with("TRYAGAIN") {
                self.note("an index that catches up");
                continue;
            }
            let (keys, mut all) = (reply.split_off(1), self.scan(kind));
            let fits = |document: &Document| index == "old" || spaces::fits(document);
            if call(&mut self.engine, &["FT.INFO", index]).join(" ").contains(" indexing 1 ") {
                // A document that does not fit an added field stays until the scan of FT.ALTER reads it.
                assert!(keys.iter().all(|key| all.remove(key).is_some()), "{index} has a key too many");
                assert!(!all.values().any(fits), "{index} lacks a document");
                continue;
            }
            all.retain(|_, document| fits(document));
            assert_eq!(keys.len(), all.len(), "the documents of {index}");
            let documents = keys.iter().map(|key| all.remove_entry(key).expect("a document that fits")).collect();
            let scan = Scan { index, documents, is_swept };
            (0..5).for_each(|_| self.compare_search(&scan));
            self.compare_aggregate(&scan);
            if index != "old" {
                (0..2).for_each(|_| self.compare_nearest(&scan));
                self.compare_hybrid(&scan);
            }
        }
    }
}

#[test]
fn every_search_equals_a_scan() {
    for seed in 0..std::env::var("SEEDS").map_or(1, |seeds| seeds.parse().expect("a number")) {
        let mut world = World { metric: "", engine: resp2_engine(), random: Random::new(seed), seen: Map::new() };
        (0..1200).for_each(|_| world.put(true));
        world.create_indexes();
        for round in 1..=30 {
            (0..40).for_each(|_| world.write(true));
            let pause = world.random.below(5);
            match pause {
                4 => world.engine.sleep_ms(3_000),
                0 => world.engine.sleep_ms(10),
                1 => world.attempt(&["HOUSEKEEPING"]),
                _ => world.engine.advance_ms(10),
            }
            if round % 5 == 0 {
                world.upheaval(seed + round / 5);
                world.compare(false);
                world.engine.sleep_ms(0);
            }
            world.compare(pause == 4 && round % 5 != 0);
        }
        assert_eq!(world.seen.len(), 6, "seed {seed} has seen only {:?}", world.seen);
        call(&mut world.engine, &["FLUSHALL"]);
        assert_eq!(crate::stored::records(&world.engine), [""; 0], "seed {seed}: records without an index");
    }
}
