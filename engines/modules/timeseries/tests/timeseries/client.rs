//! Sends commands to a [`TestEngine`], and parses the replies.

use std::ops::Range;

use outboard_sdk::Random;
use outboard_sdk::testing::{TestEngine, run_script};

/// A time in milliseconds, and a value.
pub(crate) type Sample = (u64, f64);

/// A reply in RESP3. Sets are lists, and so are maps, with each key before its value.
#[derive(Clone, Debug)]
pub(crate) enum Reply {
    Nil,
    Error,
    Integer(u64),
    Double(f64),
    Bytes(Vec<u8>),
    List(Vec<Reply>),
}

impl Reply {
    pub(crate) fn text(text: &str) -> Reply {
        Reply::Bytes(text.into())
    }

    pub(crate) fn ok() -> Reply {
        Reply::text("OK")
    }

    pub(crate) fn list(items: impl IntoIterator<Item = Reply>) -> Reply {
        Reply::List(Vec::from_iter(items))
    }

    pub(crate) fn items(&self) -> &[Reply] {
        let Reply::List(items) = self else { panic!("{self:?} is no list") };
        items
    }

    /// The value for a key of a map.
    pub(crate) fn field(&self, name: &str) -> &Reply {
        let pair = self.items().chunks(2).find(|pair| pair[0].is_like(&Reply::text(name)));
        &pair.unwrap_or_else(|| panic!("{self:?} lacks {name}"))[1]
    }

    /// Whether two replies are equal but for rounding.
    pub(crate) fn is_like(&self, other: &Reply) -> bool {
        match (self, other) {
            (Reply::Nil, Reply::Nil) | (Reply::Error, Reply::Error) => true,
            (Reply::Integer(one), Reply::Integer(other)) => one == other,
            (Reply::Bytes(one), Reply::Bytes(other)) => one == other,
            (Reply::Double(one), Reply::Double(other)) => {
                (one.is_nan() && other.is_nan()) || (one - other).abs() <= 1e-4 + 1e-9 * one.abs()
            }
            (Reply::List(one), Reply::List(other)) => {
                one.len() == other.len() && one.iter().zip(other).all(|(one, other)| one.is_like(other))
            }
            _ => false,
        }
    }

    fn take(rest: &mut &[u8]) -> Reply {
        let end = rest.iter().position(|byte| *byte == b'\r').expect("a line");
        let line = String::from_utf8_lossy(rest.split_off(..end + 2).expect("a line break"));
        let (sign, text) = line[..line.len() - 2].split_at(1);
        let count = || text.parse::<usize>().expect("a count");
        match sign {
            "_" => Reply::Nil,
            "-" | "!" => Reply::Error,
            "+" => Reply::text(text),
            ":" | "(" => Reply::Integer(text.parse::<i128>().expect("an integer") as u64),
            "," => Reply::Double(text.parse().expect("a number")),
            "$" => Reply::Bytes(rest.split_off(..count() + 2).expect("a string")[..count()].to_vec()),
            "*" | "~" => Reply::list((0..count()).map(|_| Reply::take(rest))),
            "%" => Reply::list((0..2 * count()).map(|_| Reply::take(rest))),
            _ => panic!("{line:?} begins no reply"),
        }
    }
}

/// A new engine that has built its empty index of labels.
pub(crate) fn engine() -> TestEngine {
    run_script(&outboard_timeseries::ENGINE, ".sleep 0")
}

#[track_caller]
pub(crate) fn call(engine: &mut TestEngine, words: &[impl AsRef<[u8]>]) -> Reply {
    engine.call(words).map_or(Reply::Error, |reply| Reply::take(&mut reply.as_slice()))
}

/// Runs a command whose words have no spaces.
#[track_caller]
pub(crate) fn ask(engine: &mut TestEngine, line: &str) -> Reply {
    call(engine, &Vec::from_iter(line.split_whitespace()))
}

/// Runs a command that must succeed.
#[track_caller]
pub(crate) fn tell(engine: &mut TestEngine, line: &str) {
    if let Err(error) = engine.call(&Vec::from_iter(line.split_whitespace())) {
        panic!("{line}: {error}");
    }
}

pub(crate) fn add_all(engine: &mut TestEngine, key: &str, samples: impl IntoIterator<Item = Sample>) {
    let words = Vec::from_iter(samples.into_iter().map(|(time_ms, value)| format!("{key} {time_ms} {value:e}")));
    for batch in words.chunks(500) {
        let reply = ask(engine, &format!("TS.MADD {}", batch.join(" ")));
        assert!(reply.items().iter().all(|item| matches!(item, Reply::Integer(_))), "{batch:?}: {reply:?}");
    }
}

/// The times of all samples, and the bits of their values.
pub(crate) fn exact_samples(engine: &mut TestEngine, key: &str) -> Vec<(u64, u64)> {
    let sample = |item: &Reply| match item.items() {
        [Reply::Integer(time_ms), Reply::Double(value)] => (*time_ms, value.to_bits()),
        other => panic!("{other:?} is no sample"),
    };
    ask(engine, &format!("TS.RANGE {key} - +")).items().iter().map(sample).collect()
}

pub(crate) fn dump(engine: &mut TestEngine, key: &str) -> Option<Vec<u8>> {
    if let Reply::Bytes(payload) = call(engine, &["DUMP", key]) { Some(payload) } else { None }
}

pub(crate) fn restore(engine: &mut TestEngine, key: &str, payload: &[u8]) -> Result<(), String> {
    engine.call(&[b"RESTORE", key.as_bytes(), b"0", payload, b"REPLACE"]).map(drop)
}

pub(crate) fn seeds(usual: u64) -> Range<u64> {
    0..std::env::var("SEEDS").map_or(usual, |seeds| seeds.parse().expect("SEEDS is a number"))
}

pub(crate) fn pick<T: Clone>(random: &mut Random, choices: &[T]) -> T {
    choices[random.below(choices.len() as u64) as usize].clone()
}

pub(crate) fn one_in(random: &mut Random, count: u64) -> bool {
    random.below(count) == 0
}
