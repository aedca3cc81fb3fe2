//! INCREX: a counter with bounds and an expiry, which counts in integers or in floats.

use kv_commands::options::{Lifetime, Unit};
use outboard_sdk::args::parse_i64;
use outboard_sdk::{Args, ArgumentSpec, Error, FromArgs, Key, ReadAccess, Result, Store, command};

use super::counters::number;
use super::delete;
use crate::keyspace::{Database, Record};
use crate::long_double::LongDouble;
use crate::output::Output;

/// A type in which INCREX counts. Its default is zero.
trait Number: Copy + Default + PartialOrd {
    const MIN: Self;
    const MAX: Self;
    /// The keyspace event of a change.
    const EVENT: &str;
    /// The first byte of such a number in a reply.
    const REPLY_TYPE: &[u8];
    /// Ends the error for an argument that is no such number.
    const INVALID: &str;
    /// The error if the difference between the old value and a bound is no such number.
    const TOO_FAR: Error;

    fn parse(text: &[u8]) -> Option<Self>;
    fn plus(self, other: Self) -> Option<Self>;
    fn minus(self, other: Self) -> Option<Self>;
    fn text(self) -> String;

    fn is_finite(self) -> bool {
        (Self::MIN..=Self::MAX).contains(&self)
    }

    fn argument(name: &str, text: &[u8]) -> Result<Self> {
        Self::parse(text).ok_or_else(|| Error::new(format!("ERR {name} {}", Self::INVALID)))
    }
}

impl Number for i64 {
    const MIN: i64 = i64::MIN;
    const MAX: i64 = i64::MAX;
    const EVENT: &str = "incrby";
    const REPLY_TYPE: &[u8] = b":";
    const INVALID: &str = "is not an integer or out of range";
    const TOO_FAR: Error = Error::constant("ERR applied increment would overflow");

    fn parse(text: &[u8]) -> Option<i64> {
        parse_i64(text)
    }

    fn plus(self, other: i64) -> Option<i64> {
        self.checked_add(other)
    }

    fn minus(self, other: i64) -> Option<i64> {
        self.checked_sub(other)
    }

    fn text(self) -> String {
        self.to_string()
    }
}

impl Number for LongDouble {
    const MIN: LongDouble = LongDouble::MAX.negated();
    const MAX: LongDouble = LongDouble::MAX;
    const EVENT: &str = "incrbyfloat";
    const REPLY_TYPE: &[u8] = b",";
    const INVALID: &str = "is not a valid float";
    const TOO_FAR: Error = Error::constant("ERR applied increment would be Infinity");

    fn parse(text: &[u8]) -> Option<LongDouble> {
        LongDouble::parse(text)
    }

    fn plus(self, other: LongDouble) -> Option<LongDouble> {
        self.checked_add(other)
    }

    fn minus(self, other: LongDouble) -> Option<LongDouble> {
        self.checked_add(other.negated())
    }

    fn text(self) -> String {
        self.to_text()
    }
}

enum Increment {
    Integer(i64),
    Float(LongDouble),
}

/// The options of INCREX. The bounds are not parsed yet, because the increment decides their type.
#[derive(Default)]
pub(super) struct Options {
    increment: Option<Increment>,
    lower: Option<Vec<u8>>,
    upper: Option<Vec<u8>>,
    saturates: bool,
    lifetime: Option<Lifetime>,
    /// Whether an expiry that the key already has stays (ENX).
    keeps_expiry: bool,
}

impl FromArgs for Options {
    const SPEC: ArgumentSpec = ArgumentSpec::OPTIONS;

    fn from_args(args: &mut Args) -> Result<Options> {
        let mut options = Options::default();
        while let Some(word) = args.keyword() {
            let mut value = || args.option::<Vec<u8>>();
            match &word[..] {
                b"BYINT" if options.increment.is_none() => {
                    options.increment = Some(Increment::Integer(i64::argument("Increment", &value()?)?));
                }
                b"BYFLOAT" if options.increment.is_none() => {
                    let by = LongDouble::argument("Increment", &value()?)?;
                    if !by.is_finite() {
                        return Err("ERR BYFLOAT increment cannot be Infinity".into());
                    }
                    options.increment = Some(Increment::Float(by));
                }
                b"LBOUND" if options.lower.is_none() => options.lower = Some(value()?),
                b"UBOUND" if options.upper.is_none() => options.upper = Some(value()?),
                b"SATURATE" if !options.saturates => options.saturates = true,
                b"ENX" if !options.keeps_expiry && options.lifetime != Some(Lifetime::Forever) => {
                    options.keeps_expiry = true;
                }
                b"PERSIST" if !options.keeps_expiry && options.lifetime.is_none() => {
                    options.lifetime = Some(Lifetime::Forever);
                }
                word => {
                    let unit = Unit::named(word).filter(|_| options.lifetime.is_none()).ok_or(Error::SYNTAX)?;
                    options.lifetime = Some(Lifetime::Until(unit, value()?));
                }
            }
        }
        Ok(options)
    }
}

impl Options {
    fn bounds<N: Number>(&self) -> Result<(N, N)> {
        let lower = self.lower.as_ref().map_or(Ok(N::MIN), |text| N::argument("LBOUND", text))?;
        let upper = self.upper.as_ref().map_or(Ok(N::MAX), |text| N::argument("UBOUND", text))?;
        if lower > upper { Err("ERR LBOUND can't be greater than UBOUND".into()) } else { Ok((lower, upper)) }
    }

    /// Returns the expiry that the options give, if any. It may be in the past.
    fn expires_ms(&self, now_ms: u64) -> Result<Option<u64>> {
        match &self.lifetime {
            Some(Lifetime::Until(unit, number)) => unit.positive_expires_ms(number, now_ms, "increx").map(Some),
            _ if self.keeps_expiry => Err("ERR ENX flag requires an expiration".into()),
            _ => Ok(None),
        }
    }
}

/// INCREX key [BYINT number|BYFLOAT number] [LBOUND min] [UBOUND max] [SATURATE] [EX seconds|PX
/// ms|EXAT unix-seconds|PXAT unix-ms|PERSIST] [ENX] -- adds 1 or the number, and returns the result
/// and the amount added. A result beyond a bound changes nothing, or stops at the bound with
/// SATURATE. ENX keeps an existing expiry.
#[command(write)]
pub(super) fn increx(store: &mut Store, key: Key, options: Options) -> Result<Output> {
    match options.increment {
        None => add(store, &key, 1, &options, Error::NOT_AN_INTEGER),
        Some(Increment::Integer(by)) => add(store, &key, by, &options, Error::NOT_AN_INTEGER),
        Some(Increment::Float(by)) => add(store, &key, by, &options, Error::NOT_A_FLOAT),
    }
}

fn add<N: Number>(store: &mut Store, key: &[u8], by: N, options: &Options, not_a_number: Error) -> Result<Output> {
    let now_ms = store.now_ms();
    let (lower, upper) = options.bounds::<N>()?;
    let given_ms = options.expires_ms(now_ms)?;
    let mut database = Database::open(store);
    let mut slot = database.find(key)?;
    let old = number(database.view(), &slot, N::parse)?.ok_or(not_a_number)?;
    if !old.is_finite() {
        return Err("ERR value cannot be Infinity".into());
    }
    let new = match old.plus(by) {
        Some(sum) if (lower..=upper).contains(&sum) => sum,
        _ if !options.saturates => return Ok(reply::<N>(&database, &old.text(), "0")),
        Some(sum) if sum < lower => lower,
        None if by < N::default() => lower,
        Some(_) | None => upper,
    };
    let (text, added) = (new.text(), new.minus(old).ok_or(N::TOO_FAR)?.text());
    let old_ms = slot.record().and_then(|record| record.expires_ms);
    let (expires_ms, event) = match given_ms {
        Some(ms) if old_ms.is_none() || !options.keeps_expiry => (Some(ms), Some("expire")),
        None if old_ms.is_some() && options.lifetime == Some(Lifetime::Forever) => (None, Some("persist")),
        Some(_) | None => (old_ms, None),
    };
    if event.is_some() && expires_ms.is_some_and(|ms| ms <= now_ms) {
        delete(&mut database, &mut slot);
    } else {
        database.put(&mut slot, Record::string(text.as_bytes(), expires_ms));
        [N::EVENT].into_iter().chain(event).for_each(|event| database.notify(event, key));
    }
    Ok(reply::<N>(&database, &text, &added))
}

fn reply<N: Number>(store: &impl ReadAccess, value: &str, added: &str) -> Output {
    let mut output = Output::new(store);
    output.array(2);
    for number in [value, added] {
        output.raw(N::REPLY_TYPE).raw(number.as_bytes()).raw(b"\r\n");
    }
    output
}
