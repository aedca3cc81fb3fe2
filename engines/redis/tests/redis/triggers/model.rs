//! Random writes, failures and absences, after each of which a watch that claims to be caught up
//! must have a copy of exactly the matching keys. `TRIGGER_SEEDS=100` runs more seeds.

use std::collections::{BTreeMap, BTreeSet};

use outboard_sdk::Random;
use outboard_sdk::glob::Glob;
use outboard_sdk::testing::TestEngine;

use super::engines::{all, alone};
use super::{lead, stored_keys};

const FIXED: &str = "f:*[02468]";
const PREFIXES: [&str; 8] = ["a:", "a:1", "b:", "f:", "p:", "q:", "a-long-prefix:", "a-long-prefix:1"];

/// `K` and `L` are keys, `N` is a small number, `T` a time and `D` a database.
const WRITES: &str = "SET K N|SET K N PX T|SET K N PXAT 1|MSET K N L N|APPEND K N|INCR K|SETRANGE K 70000 N|\
    SETBIT K N 1|GETDEL K|GETEX K PX T|DEL K L|UNLINK K|PEXPIRE K T|PEXPIRE K -1|PERSIST K|RENAME K L|COPY K L REPLACE|\
    COPY K L DB D|MOVE K D|HSET K x N y N|HSET K z N|HDEL K x|HINCRBY K y 1|HPEXPIRE K T FIELDS 1 x|\
    HPEXPIRE K T FIELDS 2 x y|HPEXPIRE K 0 FIELDS 1 y|HPERSIST K FIELDS 1 x|HSETEX K PX T FIELDS 1 y N|\
    HGETDEL K FIELDS 1 x|HGETEX K PERSIST FIELDS 1 x|RPUSH K N N|LPOP K|LMOVE K L LEFT RIGHT|LTRIM K 1 -1|LSET K 0 N|\
    SORT K ALPHA STORE L|SADD K N|SPOP K|SMOVE K L N|SUNIONSTORE K L|ZADD K N N|ZPOPMIN K|ZRANGESTORE K L 0 -1|\
    PFADD K N|PFCOUNT K|BITOP NOT K L|XADD K * f N|XTRIM K MAXLEN 0|XGROUP CREATE K g 0 MKSTREAM|\
    XREADGROUP GROUP g c STREAMS K >|XAUTOCLAIM K g d 0 0|HOUSEKEEPING-IMPORT K bitmap 9 N x|HOUSEKEEPING-WATCH K|\
    HOUSEKEEPING-PATTERNS b:* SET b:1 N|HOUSEKEEPING-PATTERNS b:1* FLUSHDB";
const SCRIPTS: [&str; 3] = [
    "redis.call('set', KEYS[1], 1); redis.pcall('lpush', KEYS[1], 1); redis.pcall('rename', KEYS[1], KEYS[2])",
    "redis.pcall('restore', KEYS[2], 0, redis.call('dump', KEYS[1]), 'replace')",
    "redis.call('del', KEYS[1]); redis.call('select', 1); redis.call('set', KEYS[2], 2, 'px', 300)",
];
/// The end of a script that a trigger rejects.
const REJECTED: &str = "redis.call('poison', 'f:0', 'ERR'); redis.call('set', 'f:0', 1)";

struct World {
    engine: TestEngine,
    random: Random,
    /// The prefixes of each named watch, by database and name.
    watches: BTreeMap<(u32, String), Vec<&'static str>>,
    poisoned: BTreeSet<String>,
    /// The number of modules; 0 while `mirror` is away.
    modules: u32,
    /// How often a watch was compared, was catching up, and had failed.
    seen: [u32; 3],
}

impl World {
    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.random.below(all.len() as u64) as usize]
    }

    fn key(&mut self) -> String {
        let prefix = self.pick(&["a:", "a:", "b:", "f:", "e:", "z:", "a-long-prefix:"]);
        format!("{prefix}{}", self.pick(&[0, 1, 2, 10]))
    }

    fn write(&mut self) -> Vec<String> {
        let (one, other) = (self.key(), self.key());
        if self.random.below(12) == 0 {
            return ["EVAL", self.pick(&SCRIPTS), "2", &one, &other].map(str::to_owned).into();
        }
        let template = self.pick(&WRITES.split('|').collect::<Vec<_>>());
        let fill = |word: &str| match word {
            "K" => one.clone(),
            "L" => other.clone(),
            "N" => self.random.below(4).to_string(),
            "T" => (1 + self.random.below(2_500)).to_string(),
            "D" => self.random.below(2).to_string(),
            _ => word.to_owned(),
        };
        template.split(' ').map(fill).collect()
    }

    /// Runs a command. Only one that may change a poisoned key can fail because of the trigger.
    fn run(&mut self, words: &[String]) -> bool {
        let result = super::catch(|| self.engine.call(words));
        if result.as_ref().is_none_or(|reply| reply.as_ref().is_err_and(|error| error.contains("poisoned"))) {
            let is_broad = words.iter().any(|word| ["FOLLOW", "SWAPDB", "FLUSHDB"].contains(&word.as_str()));
            assert!(is_broad || words.iter().any(|word| self.poisoned.contains(word)), "{words:?} has failed");
        }
        result.is_some_and(|reply| reply.is_ok())
    }

    fn run_line(&mut self, line: &str) -> bool {
        self.run(&line.split(' ').map(str::to_owned).collect::<Vec<_>>())
    }

    fn step(&mut self) {
        let database = self.random.below(2) as u32;
        self.engine.context_mut().database = database;
        let (name, is_there) = (self.pick(&["u", "v", "w"]), self.modules > 0);
        match self.random.below(100) {
            0..4 if is_there => {
                let prefixes = vec![self.pick(&PREFIXES), self.pick(&PREFIXES)];
                if self.run_line(&format!("FOLLOW {name} {}", prefixes.join(" "))) {
                    self.watches.insert((database, name.to_owned()), prefixes);
                }
            }
            4 if is_there => {
                self.run_line(&format!("UNFOLLOW {name}"));
                self.watches.remove(&(database, name.to_owned()));
            }
            // The change of the watches is discarded.
            5 if is_there && self.poisoned.is_empty() => {
                let script = format!("redis.call('unfollow', '{name}'); redis.call('set', 'a:1', 1); {REJECTED}");
                assert!(self.engine.call(&["EVAL", &script, "0"]).is_err());
            }
            6..8 if is_there => {
                let (key, how) = (self.key(), self.pick(&["ERR", "PANIC"]));
                self.run_line(&format!("POISON {key} {how}"));
                self.poisoned.insert(key);
            }
            8..10 if is_there => self.cure(),
            10 => {
                let line = self.pick(&["FLUSHDB", "FLUSHALL", "SWAPDB 0 1", "SWAPDB 0 1", "SWAPDB 1 2"]);
                self.run_line(line);
            }
            11 => self.switch(),
            12..22 => {
                let by_ms = self.random.below(1_500);
                self.engine.advance_ms(by_ms);
            }
            22..34 => {
                let part = self.random.below(u64::from(self.modules) + 1);
                super::catch(|| self.engine.call(&["HOUSEKEEPING-PART", &part.to_string()]).expect("no error"));
            }
            34..37 => self.settle(),
            _ => {
                let words = self.write();
                self.run(&words);
            }
        }
    }

    fn cure(&mut self) {
        for key in std::mem::take(&mut self.poisoned) {
            self.run_line(&format!("POISON {key} NONE"));
        }
    }

    fn switch(&mut self) {
        let before = self.modules;
        while self.modules == before {
            self.modules = self.pick(&[0, 1, 3]);
        }
        self.engine.upgrade([&redis_commands::ENGINE, &alone::ENGINE, &all::ENGINE][self.modules.min(2) as usize]);
    }

    /// Lets all data expire that will. No trigger may keep it in the tables.
    fn settle(&mut self) {
        lead(&mut self.engine, self.modules, 15_000);
        for database in 0..3 {
            self.engine.context_mut().database = database;
            let live = self.engine.run("KEYS *").matches(") \"").count();
            assert_eq!(stored_keys(&self.engine, database), live, "expired keys are left");
        }
    }

    fn digests(&mut self, words: &[&str]) -> BTreeMap<String, String> {
        let reply = String::from_utf8(self.engine.call(words).expect("a reply")).expect("text");
        let pairs = reply.split_whitespace().filter_map(|pair| pair.split_once('='));
        pairs.map(|(key, digest)| (key.to_owned(), digest.to_owned())).collect()
    }

    /// Compares the copies of each watch that is caught up. At the end, all must be.
    fn check(&mut self, is_end: bool) {
        for database in 0..2 {
            self.engine.context_mut().database = database;
            let (all, now_ms) = (self.digests(&["DIGESTS"]), self.engine.now_ms());
            for name in ["u", "v", "w", FIXED] {
                let prefixes = self.watches.get(&(database, name.to_owned())).cloned();
                let lag = self.engine.run(&format!("LAG {name}"));
                assert_eq!(lag == "(nil)", prefixes.is_none() && name != FIXED, "{name}");
                if lag != "\"none\"" {
                    assert!(lag == "(nil)" || !is_end, "the watch {name} stays behind: {lag}");
                    self.seen[1] += u32::from(lag.ends_with("%\""));
                    self.seen[2] += u32::from(lag.contains("failed"));
                    continue;
                }
                let matches = |key: &str| match &prefixes {
                    Some(prefixes) => prefixes.iter().any(|prefix| key.starts_with(prefix)),
                    None => Glob::new(FIXED.as_bytes()).matches(key.as_bytes()),
                };
                let (mut expected, mut copies) = (all.clone(), self.digests(&["COPIES", name]));
                // The trigger learns of an expiry a little later.
                let first_ms = |digest: &str| digest.split('/').next()?.parse::<u64>().ok();
                let is_over = |_: &String, digest: &mut String| !is_end && first_ms(digest) < Some(now_ms);
                let over: BTreeMap<String, String> = copies.extract_if(.., is_over).collect();
                expected.retain(|key, _| matches(key) && !over.contains_key(key));
                assert_eq!(copies, expected, "the watch {name} of database {database}");
                self.seen[0] += 1;
            }
        }
    }
}

#[test]
fn a_watch_that_is_caught_up_has_seen_every_change() {
    let seeds = std::env::var("TRIGGER_SEEDS").map_or(4, |seeds| seeds.parse().expect("a number"));
    let mut seen = [0; 3];
    for seed in 0..seeds {
        println!("seed {seed}");
        let (engine, random) = (TestEngine::new(&alone::ENGINE), Random::new(seed));
        let mut world = World { engine, random, watches: BTreeMap::new(), poisoned: BTreeSet::new(), modules: 1, seen };
        for _ in 0..400 {
            world.step();
            if world.modules > 0 {
                world.check(false);
            }
        }
        while world.modules != 1 {
            world.switch();
        }
        world.cure();
        world.engine.advance_ms(300_000);
        world.settle();
        world.check(true);
        seen = world.seen;
    }
    assert!(seen.iter().all(|count| *count > 20), "{seen:?}");
}
