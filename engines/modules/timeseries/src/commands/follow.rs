//! `TS.READ`, with which a client follows a series as it grows.

use outboard_sdk::args::{parse_i64, parse_u64};
use outboard_sdk::reply::Encoded;
use outboard_sdk::{Command, Error, Key, Result, Value, View, Wait, command, commands};

use crate::SERIES;
use crate::output::Output;
use crate::query::Query;
use crate::samples::{Direction, Span};
use crate::words::{self, Words};

pub(crate) const COMMANDS: &[Command] = commands![read];

/// The last argument of a waiting `TS.READ` whose key has existed. The deletion of the key ends the
/// wait.
const EXISTED: &[u8] = b"!EXISTED";

/// TS.READ key timestamp|-|+|$ [BLOCK milliseconds min-count] [MAX_COUNT count] -- the samples from
/// a timestamp on. + is the last sample, and $ follows it. BLOCK waits until there are enough
/// samples.
#[command(read, waits, name = "TS.READ")]
fn read(view: &View, key: Key, start: Value, mut options: Vec<Vec<u8>>) -> Result<Encoded> {
    let has_existed = options.pop_if(|last| view.context().has_waited && last == EXISTED).is_some();
    let ReadOptions { block, count_max } = ReadOptions::parse(Words(&words::borrowed(&options)))?;
    let found = SERIES.read(view, &key)?;
    let last_ms = found.as_ref().and_then(|(series, _)| series.samples.last()).map(|last| last.time_ms);
    let from_ms = match &*start {
        b"-" => 0,
        b"+" => last_ms.unwrap_or(0),
        b"$" => last_ms.map_or(0, |last_ms| last_ms.saturating_add(1)),
        // After the latest possible sample, `$` has become a number that no client may send.
        word if view.context().has_waited => parse_u64(word).ok_or("TSDB: invalid timestamp")?,
        word => words::time(word).ok_or("TSDB: invalid timestamp")?,
    };

    let mut out = Output::new(view);
    let query = Query::new(Span::since(from_ms), Direction::Forward, count_max);
    let count = match &found {
        Some((series, parts)) => query.run(view, (&key, series, parts), 0)?.write(&mut out)? as u64,
        None => {
            out.array(0);
            0
        }
    };
    let is_deleted = has_existed && found.is_none();
    if let Some(block) = block.filter(|block| count < block.count_min && !is_deleted) {
        if !view.context().may_wait {
            return Err(CANNOT_BLOCK);
        }
        let mut retry = vec![b"TS.READ".to_vec(), key.to_vec(), from_ms.to_string().into_bytes()];
        retry.extend(options);
        retry.extend(found.is_some().then(|| EXISTED.to_vec()));
        // Clients wait for the same thing if they repeat the same command, and have the same reply
        // so far.
        let class = format!("ts {from_ms} {} {count} {}", block.count_min, found.is_some());
        view.wait(Wait::on([&key], block.timeout_ms).class(class).retry(retry));
    }
    out.finish()
}

const CANNOT_BLOCK: Error = Error::constant(
    "TSDB: blocking TS.READ (with BLOCK) is not allowed inside MULTI, EVAL, or a deny-blocking context",
);

struct ReadOptions {
    block: Option<Block>,
    count_max: u64,
}

struct Block {
    timeout_ms: u64,
    count_min: u64,
}

impl ReadOptions {
    fn parse(options: Words) -> Result<ReadOptions> {
        if options.0.len() != 3 * usize::from(options.has("BLOCK")) + 2 * usize::from(options.has("MAX_COUNT")) {
            return Err(Error::wrong_count("TS.READ"));
        }
        let block = options.after("BLOCK").map(Block::parse).transpose()?;
        let count_max = options.value("MAX_COUNT").map_or(Some(u64::MAX), words::time).filter(|count| *count > 0);
        let count_max = count_max.ok_or("TSDB: MAX_COUNT must be a positive integer")?;
        if block.as_ref().is_some_and(|block| block.count_min > count_max) {
            return Err("TSDB: BLOCK min_count must be <= MAX_COUNT".into());
        }
        Ok(ReadOptions { block, count_max })
    }
}

impl Block {
    fn parse(words: &[&[u8]]) -> Result<Block> {
        let numbers = words.first_chunk().and_then(|[timeout, count]| Some((words::time(timeout)?, parse_i64(count)?)));
        let (timeout_ms, count_min) = numbers.ok_or("TSDB: BLOCK milliseconds must be a non-negative integer")?;
        if count_min <= 0 {
            return Err("TSDB: BLOCK min_count must be a positive integer".into());
        }
        Ok(Block { timeout_ms, count_min: count_min.cast_unsigned() })
    }
}
