//! Expiry times, and the options of SET, GETEX and EXPIRE, as Redis parses them. They do not depend
//! on a layout, so the engine `redis` uses them too.

use outboard_sdk::args::parse_i64;
use outboard_sdk::{Args, ArgumentSpec, Error, FromArgs, Result};

/// The unit of an expiry, and whether it is relative to the current time or to 1970.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Unit {
    /// Seconds from now.
    Seconds,
    /// Milliseconds from now.
    Ms,
    /// Seconds since 1970.
    UnixSeconds,
    /// Milliseconds since 1970.
    UnixMs,
}

impl Unit {
    /// Returns the last millisecond in which a key exists, since 1970, for a number of this unit.
    /// It may be in the past. The error names `command`.
    pub fn expires_ms(self, number: &[u8], now_ms: u64, command: &str) -> Result<u64> {
        self.resolve(number, i64::MIN, now_ms, command)
    }

    /// Like [`Self::expires_ms`], for SET and its relatives, whose number must be positive.
    pub fn positive_expires_ms(self, number: &[u8], now_ms: u64, command: &str) -> Result<u64> {
        self.resolve(number, 1, now_ms, command)
    }

    /// Returns the reply of TTL and its relatives for a key that exists: its expiry, rounded to the
    /// nearest unit, or -1 if it has none.
    pub fn report(self, expires_ms: Option<u64>, now_ms: u64) -> i64 {
        let (unit_ms, start_ms) = self.scale(now_ms);
        expires_ms.map_or(-1, |ms| ((ms - start_ms + u64::from(unit_ms / 2)) / u64::from(unit_ms)) as i64)
    }

    fn resolve(self, number: &[u8], number_min: i64, now_ms: u64, command: &str) -> Result<u64> {
        let number = parse_i64(number).ok_or(Error::NOT_AN_INTEGER)?;
        let (unit_ms, start_ms) = self.scale(now_ms);
        match number.checked_mul(unit_ms.into()).and_then(|ms| ms.checked_add_unsigned(start_ms)) {
            Some(ms) if number >= number_min => Ok(ms.max(0).unsigned_abs()),
            Some(_) | None => Err(Error::new(format!("ERR invalid expire time in '{command}' command"))),
        }
    }

    /// The length of the unit and the time from which it counts, in milliseconds.
    fn scale(self, now_ms: u64) -> (u32, u64) {
        match self {
            Unit::Seconds => (1000, now_ms),
            Unit::Ms => (1, now_ms),
            Unit::UnixSeconds => (1000, 0),
            Unit::UnixMs => (1, 0),
        }
    }

    /// Returns the unit of an option, whose name is in capitals.
    pub fn named(word: &[u8]) -> Option<Unit> {
        match word {
            b"EX" => Some(Unit::Seconds),
            b"PX" => Some(Unit::Ms),
            b"EXAT" => Some(Unit::UnixSeconds),
            b"PXAT" => Some(Unit::UnixMs),
            _ => None,
        }
    }
}

/// What SET or GETEX does with the expiry of its key.
#[derive(Clone, Eq, PartialEq, Debug)]
pub enum Lifetime {
    /// The key keeps it.
    Keep,
    /// The key does not expire.
    Forever,
    /// The key gets a new one. The number is not parsed yet, because other errors take precedence.
    Until(Unit, Vec<u8>),
}

/// The options of SET.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SetOptions {
    /// Whether the key must exist (XX) or be missing (NX).
    pub must_exist: Option<bool>,
    /// Whether the reply is the previous value (GET).
    pub returns_old: bool,
    /// The expiry of the new value.
    pub lifetime: Lifetime,
}

impl SetOptions {
    /// Returns the expiry that the options give, if any. It may be in the past.
    pub fn expires_ms(&self, now_ms: u64) -> Result<Option<u64>> {
        let Lifetime::Until(unit, number) = &self.lifetime else { return Ok(None) };
        unit.positive_expires_ms(number, now_ms, "set").map(Some)
    }

    /// Parses the options of a SET that has more of them. `other` takes each unknown option, or
    /// fails. It gets the option's name in capitals, and whether NX or XX has come before.
    pub fn parse_with(args: &mut Args, other: impl FnMut(&[u8], bool, &mut Args) -> Result<()>) -> Result<SetOptions> {
        SetOptions::parse(args, true, other)
    }

    /// Parses the options of SET or GETEX. As in Redis, an option may occur twice.
    fn parse(
        args: &mut Args,
        is_set: bool,
        mut other: impl FnMut(&[u8], bool, &mut Args) -> Result<()>,
    ) -> Result<SetOptions> {
        let (mut must_exist, mut returns_old, mut lifetime) = (None, false, None);
        while let Some(word) = args.keyword() {
            match (&word[..], &lifetime) {
                (b"GET", _) if is_set => returns_old = true,
                (b"NX", _) if is_set && must_exist != Some(true) => must_exist = Some(false),
                (b"XX", _) if is_set && must_exist != Some(false) => must_exist = Some(true),
                (b"KEEPTTL", None | Some(Lifetime::Keep)) if is_set => lifetime = Some(Lifetime::Keep),
                (b"PERSIST", None | Some(Lifetime::Forever)) if !is_set => lifetime = Some(Lifetime::Forever),
                (word, before) => {
                    let Some(unit) = Unit::named(word) else {
                        other(word, must_exist.is_some(), args)?;
                        continue;
                    };
                    if !before.as_ref().is_none_or(|before| matches!(before, Lifetime::Until(old, _) if *old == unit)) {
                        return Err(Error::SYNTAX);
                    }
                    lifetime = Some(Lifetime::Until(unit, args.option()?));
                }
            }
        }
        let lifetime = lifetime.unwrap_or(if is_set { Lifetime::Forever } else { Lifetime::Keep });
        Ok(SetOptions { must_exist, returns_old, lifetime })
    }
}

fn no_other(_: &[u8], _: bool, _: &mut Args) -> Result<()> {
    Err(Error::SYNTAX)
}

impl FromArgs for SetOptions {
    const SPEC: ArgumentSpec = ArgumentSpec::OPTIONS;

    fn from_args(args: &mut Args) -> Result<SetOptions> {
        SetOptions::parse(args, true, no_other)
    }
}

/// The option of GETEX.
#[derive(Clone, Debug)]
pub struct GetexOption(pub Lifetime);

impl FromArgs for GetexOption {
    const SPEC: ArgumentSpec = ArgumentSpec::OPTIONS;

    fn from_args(args: &mut Args) -> Result<GetexOption> {
        SetOptions::parse(args, false, no_other).map(|options| GetexOption(options.lifetime))
    }
}

/// The options of EXPIRE: the conditions for setting an expiry.
#[derive(Clone, Debug, Default)]
pub struct ExpireOptions {
    if_none: bool,
    if_any: bool,
    if_later: bool,
    if_earlier: bool,
}

impl FromArgs for ExpireOptions {
    const SPEC: ArgumentSpec = ArgumentSpec::OPTIONS;

    fn from_args(args: &mut Args) -> Result<ExpireOptions> {
        let mut options = ExpireOptions::default();
        while let Some(given) = args.peek().map(<[u8]>::to_vec) {
            let word = args.keyword().expect("what was peeked at is there");
            match word.as_slice() {
                b"NX" => options.if_none = true,
                b"XX" => options.if_any = true,
                b"GT" => options.if_later = true,
                b"LT" => options.if_earlier = true,
                _ => return Err(Error::unsupported_option(&given)),
            }
        }
        if options.if_none && (options.if_any || options.if_later || options.if_earlier) {
            return Err("ERR NX and XX, GT or LT options at the same time are not compatible".into());
        }
        if options.if_later && options.if_earlier {
            return Err("ERR GT and LT options at the same time are not compatible".into());
        }
        Ok(options)
    }
}

impl ExpireOptions {
    /// Whether the conditions allow the new expiry. A key that does not expire counts as one that
    /// expires later than any other.
    pub fn allow(&self, old_ms: Option<u64>, new_ms: u64) -> bool {
        let Some(old_ms) = old_ms else { return !self.if_any && !self.if_later };
        !self.if_none && (!self.if_later || new_ms > old_ms) && (!self.if_earlier || new_ms < old_ms)
    }
}
