//! Random histories, in which every reply and every bit must be that of the model.

use std::collections::BTreeMap;

use outboard_sdk::Random;
use outboard_sdk::testing::TestEngine;

use crate::client::{dump, engine, load_chunk, restore, scan, send, without_module};
use crate::model::{EXACT, EXPONENT, FIXED, Model, WIDE};

const SEEDS: u64 = 8;
const STEPS: usize = 700;

const KEYS: [&str; 4] = ["a", "b", "c", "d"];
const RATES: [f64; 5] = [0.5, 0.1, 0.01, 0.002, 0.000_01];
/// The larger ones give layers in parts, at once or after they have scaled.
const CAPACITIES: [u64; 7] = [1, 3, 20, 150, 700, 2500, 60_000];
const FULL: &str = "ERR non scaling filter is full";

#[derive(Clone)]
struct Key {
    model: Model,
    expires_ms: Option<u64>,
}

struct History {
    engine: TestEngine,
    random: Random,
    /// The selected one comes first.
    databases: [BTreeMap<&'static str, Key>; 2],
    selected: u32,
    default_rate: f64,
    default_capacity: u64,
    default_expansion: u32,
}

#[test]
fn replies_and_bits_are_those_of_the_model() {
    for seed in 0..SEEDS {
        // Shown if the test fails.
        println!("seed {seed}");
        let mut history = History {
            engine: engine(),
            random: Random::new(seed),
            databases: Default::default(),
            selected: 0,
            default_rate: 0.01,
            default_capacity: 100,
            default_expansion: 2,
        };
        for _ in 0..STEPS {
            history.step();
        }
        for _ in 0..2 {
            for key in KEYS {
                history.compare(key);
            }
            history.select_other();
        }
    }
}

impl History {
    fn step(&mut self) {
        let key = self.choose(&KEYS);
        match self.random.below(30) {
            0..3 => self.reserve(key),
            3..6 => self.add_one(key),
            6..12 => self.add_many(key),
            12..15 => self.look_up(key),
            15..18 => self.compare(key),
            18..20 => self.overwrite(key),
            20..23 => self.transfer(key),
            23..25 => self.rearrange(key),
            25 => self.restore_old(key),
            26 => self.configure(),
            27 => self.expire(key),
            28 => self.delete(key),
            _ => without_module(&mut self.engine, |_| ()),
        }
    }

    fn reserve(&mut self, key: &'static str) {
        let rate = self.choose(&RATES);
        let capacity = self.choose(&CAPACITIES);
        let (option, expansion, scales) = match self.random.below(4) {
            0 => ("NONSCALING", self.default_expansion, false),
            1 if self.default_expansion > 0 => ("EXPANSION 5", 5, true),
            _ => ("", self.default_expansion, self.default_expansion > 0),
        };
        let reply = self.engine.run(&format!("BF.RESERVE {key} {rate} {capacity} {option}"));
        if self.model(key).is_some() {
            assert_eq!(reply, "(error) ERR item exists");
        } else {
            assert_eq!(reply, "OK");
            self.put(key, Model::new(rate, capacity, expansion, scales));
        }
    }

    fn add_one(&mut self, key: &'static str) {
        let item = self.item();
        let expected = self.created(key, self.default_capacity).add(&item);
        let (command, replies) = match self.random.below(2) {
            0 => (format!("BF.ADD {key}"), ["#f\r\n", "#t\r\n"]),
            _ => (format!("EVAL return(redis.pcall('BF.ADD',KEYS[1],ARGV[1])) 1 {key}"), [":0\r\n", ":1\r\n"]),
        };
        let reply = send(&mut self.engine, &command, &[item]).map(|reply| String::from_utf8(reply).expect("text"));
        match expected {
            Some(is_new) => assert_eq!(reply.as_deref(), Ok(replies[usize::from(is_new)])),
            None => assert!(reply.unwrap_or_else(|error| error).contains(FULL)),
        }
    }

    fn add_many(&mut self, key: &'static str) {
        let items = self.items();
        let (command, capacity) = match self.choose(&CAPACITIES) {
            capacity @ 100.. => (format!("BF.INSERT {key} CAPACITY {capacity} ITEMS"), capacity),
            _ => (format!("BF.MADD {key}"), self.default_capacity),
        };
        let model = self.created(key, capacity);
        let mut expected = Vec::new();
        for item in &items {
            let outcome = model.add(item);
            expected.push(outcome);
            if outcome.is_none() {
                break;
            }
        }
        self.expect(&command, &items, &expected);
    }

    fn look_up(&mut self, key: &'static str) {
        let items = self.items();
        let model = self.model(key).map(|model| &*model);
        let expected = Vec::from_iter(items.iter().map(|item| Some(model.is_some_and(|model| model.contains(item)))));
        self.expect(&format!("BF.MEXISTS {key}"), &items, &expected);
        let reply = send(&mut self.engine, &format!("BF.EXISTS {key}"), &items[..1]);
        assert_eq!(reply == Ok(b"#t\r\n".to_vec()), expected[0] == Some(true));
    }

    fn compare(&mut self, key: &'static str) {
        let Some(model) = self.model(key).cloned() else {
            return assert_eq!(self.engine.run(&format!("EXISTS {key}")), "(integer) 0");
        };
        assert!(scan(&mut self.engine, key) == model.chunks(), "the chunks of {key} differ");
        assert_eq!(self.engine.run(&format!("BF.CARD {key}")), format!("(integer) {}", model.items()));
    }

    /// Loads zeros or other bytes into any range of a layer.
    fn overwrite(&mut self, key: &'static str) {
        let Some(Key { model, .. }) = self.databases[0].get_mut(key) else { return };
        let (cursor, bytes) = model.layer_mut(self.random.below(model.layers() as u64) as usize);
        let start = self.random.below(bytes.len() as u64) as usize;
        let end = bytes.len().min(start + self.random.below(1500) as usize);
        let mask = if self.random.below(2) == 0 { 0 } else { 0x31 };
        bytes[start..end].fill_with(|| self.random.next_u64() as u8 & mask);
        load_chunk(&mut self.engine, key, &((cursor + end) as i64, bytes[start..end].to_vec())).expect("it fits");
        self.compare(key);
    }

    /// Copies a filter in one of the forms in which it can leave a cluster.
    fn transfer(&mut self, key: &'static str) {
        let Some(model) = self.model(key).cloned() else { return };
        let target = self.choose(&KEYS);
        match self.random.below(3) {
            0 => {
                let chunks = scan(&mut self.engine, key);
                self.delete(target);
                for chunk in &chunks {
                    load_chunk(&mut self.engine, target, chunk).expect("a chunk of BF.SCANDUMP");
                }
            }
            1 => {
                let payload = dump(&mut self.engine, key);
                assert!(payload == model.payload(4), "the payload of {key} differs");
                restore(&mut self.engine, target, &payload).expect("a payload of DUMP");
            }
            _ => {
                let payload = without_module(&mut self.engine, |engine| dump(engine, key));
                restore(&mut self.engine, target, &payload).expect("a payload in the stored form");
            }
        }
        self.put(target, model);
    }

    /// Restores a filter that only an earlier RedisBloom would create.
    fn restore_old(&mut self, key: &'static str) {
        let (version, flags) = self.choose(&[(1, 0), (2, 0), (2, EXACT), (3, WIDE), (4, EXPONENT | FIXED), (4, WIDE)]);
        let capacity = if flags & EXPONENT != 0 { self.choose(&[5, 9, 16]) } else { self.choose(&CAPACITIES) };
        let mut model = Model::with_flags(flags, capacity, self.choose(&RATES), 2);
        for item in self.items() {
            model.add(&item);
        }
        restore(&mut self.engine, key, &model.payload(version)).expect("an old payload");
        self.put(key, model);
    }

    fn rearrange(&mut self, key: &'static str) {
        let target = self.choose(&KEYS);
        let [here, there] = &mut self.databases;
        let command = match (self.random.below(5), here.get(key).cloned()) {
            (0, Some(found)) => {
                here.remove(key);
                here.insert(target, found);
                format!("RENAME {key} {target}")
            }
            (1, Some(found)) if target != key => {
                here.insert(target, found);
                format!("COPY {key} {target} REPLACE")
            }
            (2, Some(found)) if !there.contains_key(key) => {
                here.remove(key);
                there.insert(key, found);
                format!("MOVE {key} {}", 1 - self.selected)
            }
            (3, _) => {
                std::mem::swap(here, there);
                "SWAPDB 0 1".to_owned()
            }
            _ => return self.select_other(),
        };
        send(&mut self.engine, &command, &[]).expect(&command);
    }

    fn select_other(&mut self) {
        self.databases.reverse();
        self.selected = 1 - self.selected;
        self.engine.context_mut().database = self.selected;
    }

    fn configure(&mut self) {
        self.default_rate = self.choose(&RATES);
        self.default_capacity = self.choose(&CAPACITIES);
        self.default_expansion = self.choose(&[0, 2, 2, 3]);
        for change in [
            format!("bf-error-rate {}", self.default_rate),
            format!("bf-initial-size {}", self.default_capacity),
            format!("bf-expansion-factor {}", self.default_expansion),
        ] {
            assert_eq!(self.engine.run(&format!("CONFIG SET {change}")), "OK");
        }
    }

    /// Gives a key an expiry, and lets some time pass.
    fn expire(&mut self, key: &'static str) {
        let expires_ms = self.engine.now_ms() + 250;
        send(&mut self.engine, &format!("PEXPIREAT {key} {expires_ms}"), &[]).expect("a valid time");
        if let Some(found) = self.databases[0].get_mut(key) {
            found.expires_ms = Some(expires_ms);
        }
        // Without the sleep, expired keys stay in the tables.
        if self.random.below(2) == 0 {
            self.engine.advance_ms(100)
        } else {
            self.engine.sleep_ms(100)
        }
        for keys in &mut self.databases {
            keys.retain(|_, key| key.expires_ms.is_none_or(|time| time > self.engine.now_ms()));
        }
    }

    fn delete(&mut self, key: &'static str) {
        let count = u8::from(self.databases[0].remove(key).is_some());
        assert_eq!(self.engine.run(&format!("DEL {key}")), format!("(integer) {count}"));
    }

    /// Checks the reply for each item. `None` stands for the error of a full filter.
    fn expect(&mut self, command: &str, items: &[Vec<u8>], outcomes: &[Option<bool>]) {
        let mut expected = format!("*{}\r\n", outcomes.len());
        for outcome in outcomes {
            expected += &match outcome {
                Some(true) => "#t\r\n".to_owned(),
                Some(false) => "#f\r\n".to_owned(),
                None => format!("-{FULL}\r\n"),
            };
        }
        let reply = send(&mut self.engine, command, items).expect(command);
        assert_eq!(String::from_utf8_lossy(&reply), expected, "{command}");
    }

    fn model(&mut self, key: &str) -> Option<&mut Model> {
        self.databases[0].get_mut(key).map(|key| &mut key.model)
    }

    /// Returns the model of a key, which gets this capacity if it is missing.
    fn created(&mut self, key: &'static str, capacity: u64) -> &mut Model {
        let new = || Model::new(self.default_rate, capacity, self.default_expansion, self.default_expansion > 0);
        &mut self.databases[0].entry(key).or_insert_with(|| Key { model: new(), expires_ms: None }).model
    }

    fn put(&mut self, key: &'static str, model: Model) {
        self.databases[0].insert(key, Key { model, expires_ms: None });
    }

    /// Returns one of a few thousand items, which have all lengths up to 26 bytes.
    fn item(&mut self) -> Vec<u8> {
        let mut bytes = Random::new(self.random.below(3000));
        (0..bytes.below(27)).map(|_| bytes.next_u64() as u8).collect()
    }

    fn items(&mut self) -> Vec<Vec<u8>> {
        (0..self.choose(&[1, 5, 30, 200])).map(|_| self.item()).collect()
    }

    fn choose<T: Copy>(&mut self, options: &[T]) -> T {
        options[self.random.below(options.len() as u64) as usize]
    }
}
