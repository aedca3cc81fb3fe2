//! Random writes and changes between right and wrong versions of `orders`. Whatever is not refused,
//! a reply about derived data has what a model computes from the keys, or says that it is behind.
//! `TRIGGER_SEEDS=100` runs more seeds.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};

use outboard_sdk::testing::TestEngine;
use outboard_sdk::{Engine, Random};

use super::orders::*;

#[derive(Copy, Clone)]
struct Version {
    engine: &'static Engine,
    /// What it claims to add up; `None` without the module.
    price: Option<Price>,
    is_wrong: bool,
}

const fn right(engine: &'static Engine, price: Price) -> Version {
    Version { engine, price: Some(price), is_wrong: false }
}

const fn wrong(engine: &'static Engine) -> Version {
    Version { engine, price: Some(PLAIN), is_wrong: true }
}

static VERSIONS: [Version; 15] = [
    Version { engine: &redis_commands::ENGINE, price: None, is_wrong: false },
    right(&plain::ENGINE, PLAIN),
    right(&plain_again::ENGINE, PLAIN),
    right(&doubled::ENGINE, DOUBLED),
    right(&capped::ENGINE, CAPPED),
    right(&old_plain::ENGINE, PLAIN),
    right(&old_plain_again::ENGINE, PLAIN),
    right(&old_doubled_totals::ENGINE, DOUBLED),
    right(&old_capped::ENGINE, CAPPED),
    right(&harmless::ENGINE, PLAIN),
    wrong(&with_rate::ENGINE),
    wrong(&total_in_key::ENGINE),
    wrong(&total_in_table::ENGINE),
    wrong(&reads_key::ENGINE),
    wrong(&reads_table::ENGINE),
];

/// `K` and `L` are keys, `C` is a customer, `N` an amount, `T` a time and `D` a database.
const WRITES: [&str; 20] = [
    "HSET K customer C amount N",
    "HSET K customer C amount N",
    "HSET K customer C amount N",
    "HSET K amount N",
    "HINCRBY K amount N",
    "HDEL K customer",
    "SET K text",
    "DEL K L",
    "RENAME K L",
    "COPY K L REPLACE",
    "MOVE K D",
    "PEXPIRE K T",
    "HPEXPIRE K T FIELDS 1 amount",
    "SET rate N",
    "CREDIT C",
    "EVAL redis.pcall('hset',KEYS[1],'amount',7);redis.pcall('credit','ana') 1 K",
    "EVAL redis.pcall('rename',KEYS[1],KEYS[2]);redis.pcall('hincrby',KEYS[2],'amount',1) 2 K L",
    "HOUSEKEEPING-PART 0",
    "SWAPDB 0 1",
    "FLUSHDB",
];

struct World {
    engine: TestEngine,
    random: Random,
    version: Version,
    previous: Option<Version>,
    /// Whether data may have expired of which the trigger has not heard yet.
    may_lag: bool,
    /// What has happened in any run.
    seen: BTreeSet<&'static str>,
}

impl World {
    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.random.below(all.len() as u64) as usize]
    }

    fn write(&mut self) {
        let template = self.pick(&WRITES);
        let fill = |word: &str| match word {
            "K" | "L" => format!("{}:{}", self.pick(&["order", "order", "order", "cart"]), self.random.below(4)),
            "C" => self.pick(&["ana", "bo"]).to_owned(),
            "N" => self.pick(&[1, 2, 42, 500]).to_string(),
            "T" => (1 + self.random.below(2_000)).to_string(),
            "D" => self.random.below(2).to_string(),
            _ => word.to_owned(),
        };
        let words: Vec<String> = template.split(' ').map(fill).collect();
        self.engine.context_mut().database = self.random.below(2) as u32;
        let Err(error) = self.engine.call(&words) else { return };
        if error.contains("the trigger add of orders") {
            assert!(self.version.is_wrong, "{words:?}: {error}");
            self.seen.insert("refused write");
        } else if error.contains("only its trigger") {
            self.seen.insert("refused command");
        }
    }

    fn upgrade(&mut self) {
        let next = self.pick(&VERSIONS);
        if std::ptr::eq(next.engine, self.version.engine) {
            return;
        }
        match catch_unwind(AssertUnwindSafe(|| self.engine.upgrade(next.engine))) {
            Ok(()) => self.previous = Some(std::mem::replace(&mut self.version, next)),
            Err(panic) => {
                let message = panic.downcast::<String>().expect("a message");
                assert!(next.is_wrong && message.starts_with("the upgrade is refused"), "{message}");
                self.seen.insert("refused upgrade");
                // Unlike a cluster, a test engine has switched nevertheless.
                (self.version, self.previous) = (VERSIONS[0], None);
                self.engine.upgrade(self.version.engine);
            }
        }
    }

    fn step(&mut self) {
        match self.random.below(20) {
            0..3 => self.upgrade(),
            3 if let Some(previous) = self.previous.take() => {
                self.engine.rollback();
                self.version = previous;
                self.seen.insert("rollback");
            }
            4 => {
                self.engine.advance_ms(self.random.below(1_500));
                self.may_lag = true;
            }
            5..9 => {
                self.engine.sleep_ms(0);
                self.may_lag = false;
            }
            _ => self.write(),
        }
    }

    fn text(&mut self, line: &str) -> Option<String> {
        Some(self.engine.run(line).strip_prefix('"')?.strip_suffix('"')?.to_owned())
    }

    fn check(&mut self) {
        for database in 0..2 {
            self.engine.context_mut().database = database;
            assert_eq!(self.text("GET total"), None, "no write of that version is accepted");
            let Some(price) = self.version.price.filter(|_| !self.may_lag) else { continue };
            let mut totals = BTreeMap::<String, i64>::new();
            for number in 0..4 {
                let customer = self.text(&format!("HGET order:{number} customer"));
                let amount = self.text(&format!("HGET order:{number} amount"));
                if let Some((customer, amount)) = customer.zip(amount) {
                    *totals.entry(customer).or_default() += price(amount.parse().expect("a number"));
                }
            }
            let expected = Vec::from_iter(totals.iter().map(|(customer, total)| format!("{customer}={total}")));
            let reply = self.engine.run("TOTALS");
            self.seen.insert(match reply.strip_prefix("(error) ") {
                Some(error) if error.starts_with("TRYAGAIN") => "behind",
                Some(error) if self.version.is_wrong && error.contains("is wrong for") => "failing",
                Some(_) | None => {
                    assert_eq!(reply, format!("\"{}\"", expected.join(" ")), "in database {database}");
                    "right"
                }
            });
        }
    }
}

#[test]
fn each_wrong_version_is_refused_and_each_derived_value_is_right() {
    let seeds = std::env::var("TRIGGER_SEEDS").map_or(6, |seeds| seeds.parse().expect("a number"));
    let mut seen = BTreeSet::new();
    for seed in 0..seeds {
        println!("seed {seed}");
        let (version, random) = (VERSIONS[0], Random::new(seed));
        let engine = TestEngine::new(version.engine);
        let mut world = World { engine, random, version, previous: None, may_lag: false, seen };
        for _ in 0..400 {
            world.step();
            world.check();
        }
        seen = world.seen;
    }
    for expected in ["right", "behind", "rollback", "refused write", "refused command", "refused upgrade"] {
        assert!(seen.contains(expected), "choose seeds whose steps are of all kinds: {seen:?}");
    }
}
