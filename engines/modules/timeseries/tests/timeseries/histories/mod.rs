//! Runs random histories on the engine and on the [model](crate::model), and compares each reply.

mod keys;
mod reads;
mod writes;

use outboard_sdk::Random;
use outboard_sdk::testing::TestEngine;

use crate::client::{Reply, ask, call, engine, one_in, pick, seeds, tell};
use crate::model::{Database, Settings};

const KEYS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

/// No sample is this far before the engine's first time.
const PAST_MS: u64 = 2000;

struct History {
    seed: u64,
    random: Random,
    engine: TestEngine,
    databases: [Database; 2],
    selected: usize,
    settings: Settings,
    earliest_ms: u64,
    /// One in this many values is NaN.
    nan_rarity: u64,
    /// The commands so far, for the report of a failure.
    log: Vec<String>,
    /// The most chunks that a series has had.
    chunks_max: u64,
}

impl History {
    fn new(seed: u64) -> History {
        let engine = engine();
        History {
            seed,
            random: Random::new(seed),
            earliest_ms: engine.now_ms() - PAST_MS,
            engine,
            databases: Default::default(),
            selected: 0,
            settings: Settings { retention_ms: 0, policy: "block", ignore: (0, 0.0), compaction: None },
            nan_rarity: [u64::MAX, 30, 4][seed as usize % 3],
            log: Vec::new(),
            chunks_max: 0,
        }
    }

    fn step(&mut self) {
        match self.random.below(100) {
            0..35 => self.write_samples(),
            35..45 => self.change_series(),
            45..50 => self.change_keys(),
            50 => self.upheaval(),
            _ => self.read(),
        }
    }

    fn database(&self) -> &Database {
        &self.databases[self.selected]
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.random.below(bound)
    }

    fn one_in(&mut self, count: u64) -> bool {
        one_in(&mut self.random, count)
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        pick(&mut self.random, choices)
    }

    /// Makes something in one of `count` cases.
    fn sometimes<T>(&mut self, count: u64, make: impl FnOnce(&mut History) -> T) -> Option<T> {
        self.one_in(count).then(|| make(self))
    }

    /// A time among the samples of a series, and often near its end.
    fn time_in(&mut self, key: &str) -> u64 {
        let last_ms = self.last_ms(key);
        let reach_ms = self.pick(&[3, 30, 300, last_ms - self.earliest_ms + 3]);
        (last_ms + 2 - self.below(reach_ms)).max(self.earliest_ms)
    }

    fn last_ms(&self, key: &str) -> u64 {
        let last = self.database().series(key).and_then(|series| series.last());
        last.map_or(self.engine.now_ms(), |(last_ms, _)| last_ms.max(self.earliest_ms))
    }

    fn ask(&mut self, line: &str) -> Reply {
        self.log.push(line.to_owned());
        ask(&mut self.engine, line)
    }

    fn tell(&mut self, line: &str) {
        self.log.push(line.to_owned());
        tell(&mut self.engine, line);
    }

    /// Runs a command, at times in a script that continues after its error.
    fn expect(&mut self, line: &str, expected: &Reply) {
        if !self.one_in(8) {
            let found = self.ask(line);
            return self.compare(&found, expected);
        }
        self.log.push(format!("in a script: {line}"));
        let script = "redis.setresp(3) return {redis.pcall(unpack(ARGV))}";
        let words = Vec::from_iter(["EVAL", script, "0"].into_iter().chain(line.split_whitespace()));
        let found = call(&mut self.engine, &words);
        self.compare(&found, &Reply::list([expected.clone()]));
    }

    fn compare(&self, found: &Reply, expected: &Reply) {
        if let Some((found, expected)) = difference(found, expected) {
            let log = Vec::from_iter(self.log.iter().map(|line| format!("{line:.200}"))).join("\n");
            panic!("{log}\nseed {}\n   found {found:?}\nexpected {expected:?}", self.seed);
        }
    }
}

/// The first elements that differ, or else the replies themselves.
fn difference<'a>(found: &'a Reply, expected: &'a Reply) -> Option<(&'a Reply, &'a Reply)> {
    if found.is_like(expected) {
        return None;
    }
    let inner = match (found, expected) {
        (Reply::List(found), Reply::List(expected))
            if found.len() > 4 || matches!(found[..], [_, .., Reply::List(_)]) =>
        {
            found.iter().zip(expected).find_map(|(found, expected)| difference(found, expected))
        }
        _ => None,
    };
    inner.or(Some((found, expected)))
}

#[test]
fn random_histories_have_the_replies_of_the_model() {
    let mut chunks_max = 0;
    for seed in seeds(9) {
        let mut history = History::new(seed);
        for _ in 0..history.below(12) {
            history.change_series();
        }
        for step in 1..=1200 {
            history.step();
            if step % 100 == 0 {
                history.check_all();
            }
        }
        history.check_that_nothing_remains();
        chunks_max = chunks_max.max(history.chunks_max);
    }
    assert!(chunks_max >= 20, "no series has had more than {chunks_max} chunks");
}
