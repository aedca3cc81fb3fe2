//! The arguments of the commands that name their fields after the word FIELDS, as Redis 8 parses
//! them.

use kv_commands::options::Unit;
use outboard_sdk::args::parse_i64;
use outboard_sdk::{Args, Error, Result};
use redis_rdb::FIELD_EXPIRES_MS_MAX;

use crate::elements::at_least;
use crate::numbers::integer;

/// An error quotes this many bytes of an argument.
const QUOTED_BYTES_MAX: usize = 128;

/// Returns the length of a unit and the time from which it counts, in milliseconds.
pub(super) fn scale(unit: Unit, now_ms: u64) -> (u64, u64) {
    match unit {
        Unit::Seconds => (1000, now_ms),
        Unit::Ms => (1, now_ms),
        Unit::UnixSeconds => (1000, 0),
        Unit::UnixMs => (1, 0),
    }
}

/// Parses a time, which may be in the past. The error names `command`.
pub(super) fn expires_ms(unit: Unit, number: &[u8], now_ms: u64, command: &str) -> Result<u64> {
    let number = u64::try_from(integer(number)?).map_err(|_| "ERR invalid expire time, must be >= 0")?;
    let (unit_ms, start_ms) = scale(unit, now_ms);
    let ms = Some(number.saturating_mul(unit_ms).saturating_add(start_ms)).filter(|ms| *ms <= FIELD_EXPIRES_MS_MAX);
    ms.ok_or_else(|| Error::new(format!("ERR invalid expire time in '{command}' command")))
}

/// Parses `FIELDS numfields field [field ...]` for a command without options.
pub(super) fn only_fields(mut args: Args) -> Result<Vec<Vec<u8>>> {
    if args.keyword().as_deref() != Some(b"FIELDS") {
        return Err("ERR Mandatory argument FIELDS is missing or not at the right position".into());
    }
    if at_least(1, &args.take()?, "ERR Number of fields must be a positive integer")? != args.len() as u64 {
        return Err("ERR The `numfields` parameter must match the number of arguments".into());
    }
    (0..args.len()).map(|_| args.take()).collect()
}

/// Takes an option by its name in capitals, with its arguments. Returns false if it is unknown.
type TakeOption<'f> = &'f mut dyn FnMut(&[u8], &mut Args) -> Result<bool>;

/// Parses options and one `FIELDS` in any order. `count` takes the number of the words that follow
/// as fields. Returns those words.
fn fields_among_options(
    mut args: Args,
    count: &dyn Fn(&mut Args) -> Result<u64>,
    option: TakeOption<'_>,
) -> Result<Vec<Vec<u8>>> {
    let mut words = None;
    while let Some(given) = args.peek().map(<[u8]>::to_vec) {
        let name = args.keyword().expect("what was peeked at is there");
        if name != b"FIELDS" {
            if !option(&name, &mut args)? {
                let given =
                    String::from_utf8_lossy(&given[..name.len().min(QUOTED_BYTES_MAX)]).replace(['\r', '\n'], " ");
                return Err(Error::new(format!("ERR unknown argument: {given}")));
            }
        } else if words.is_some() {
            return Err("ERR FIELDS keyword specified multiple times".into());
        } else {
            let count = Some(count(&mut args)?).filter(|count| *count <= args.len() as u64);
            let count = count.ok_or("ERR wrong number of arguments")?;
            words = Some((0..count).map(|_| args.take()).collect::<Result<_>>()?);
        }
    }
    Ok(words.ok_or("ERR missing FIELDS argument")?)
}

fn number_of_fields(text: &[u8], error: &'static str) -> Result<u64> {
    let number = parse_i64(text).filter(|number| (1..=i32::MAX.into()).contains(number));
    number.map(i64::unsigned_abs).ok_or(Error::constant(error))
}

/// When HEXPIRE sets an expiry. A field without one counts as one that expires after all others.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) enum Condition {
    Always,
    IfNone,
    IfAny,
    IfLater,
    IfEarlier,
}

impl Condition {
    /// Parses `[NX|XX|GT|LT] FIELDS numfields field [field ...]`.
    pub(super) fn parse(args: Args) -> Result<(Condition, Vec<Vec<u8>>)> {
        let count = |args: &mut Args| {
            if args.len() < 2 {
                return Err("ERR FIELDS requires at least numfields and one field argument".into());
            }
            number_of_fields(&args.take()?, "ERR Parameter `numFields` should be greater than 0")
        };
        let (mut condition, mut is_ambiguous) = (Condition::Always, false);
        let fields = fields_among_options(args, &count, &mut |name, _| {
            let new = match name {
                b"NX" => Condition::IfNone,
                b"XX" => Condition::IfAny,
                b"GT" => Condition::IfLater,
                b"LT" => Condition::IfEarlier,
                _ => return Ok(false),
            };
            is_ambiguous |= ![Condition::Always, new].contains(&condition);
            condition = new;
            Ok(true)
        })?;
        if is_ambiguous { Err("ERR Multiple condition flags specified".into()) } else { Ok((condition, fields)) }
    }

    pub(super) fn allows(self, old_ms: Option<u64>, new_ms: u64) -> bool {
        match self {
            Condition::Always => true,
            Condition::IfNone => old_ms.is_none(),
            Condition::IfAny => old_ms.is_some(),
            Condition::IfLater => old_ms.is_some_and(|old_ms| new_ms > old_ms),
            Condition::IfEarlier => old_ms.is_none_or(|old_ms| new_ms < old_ms),
        }
    }
}

/// What HGETEX or HSETEX does with the expiries of its fields.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) enum Lifetime {
    Keep,
    Forever,
    Until(u64),
}

/// The arguments of HGETEX or HSETEX after the key.
pub(super) struct Options {
    pub(super) lifetime: Lifetime,
    /// Whether the key must exist (XX) or be missing (NX). Only Valkey has these options.
    pub(super) key_must_exist: Option<bool>,
    /// Whether all fields must exist (FXX) or be missing (FNX).
    pub(super) must_exist: Option<bool>,
    /// The fields. For HSETEX, its value follows each.
    pub(super) words: Vec<Vec<u8>>,
}

impl Options {
    pub(super) fn of_hgetex(args: Args, now_ms: u64) -> Result<Options> {
        Options::parse(args, now_ms, false)
    }

    pub(super) fn of_hsetex(args: Args, now_ms: u64) -> Result<Options> {
        Options::parse(args, now_ms, true)
    }

    fn parse(args: Args, now_ms: u64, is_set: bool) -> Result<Options> {
        let (command, words_per_field, flag, flagged, usual) = match is_set {
            true => ("hsetex", 2, "KEEPTTL", Lifetime::Keep, Lifetime::Forever),
            false => ("hgetex", 1, "PERSIST", Lifetime::Forever, Lifetime::Keep),
        };
        let count =
            |args: &mut Args| Ok(words_per_field * number_of_fields(&args.take()?, "ERR invalid number of fields")?);
        let (mut lifetime, mut key_must_exist, mut must_exist) = (None, None, None);
        let words = fields_among_options(args, &count, &mut |name, args| {
            let unit = match name {
                b"NX" | b"XX" if is_set => {
                    let earlier = key_must_exist.replace(name == b"XX");
                    return if earlier == Some(name == b"NX") { Err(Error::SYNTAX) } else { Ok(true) };
                }
                b"FNX" | b"FXX" if is_set => {
                    return match must_exist.replace(name == b"FXX") {
                        Some(_) => Err("ERR Only one of FXX or FNX arguments can be specified".into()),
                        None => Ok(true),
                    };
                }
                b"EX" => Some(Unit::Seconds),
                b"PX" => Some(Unit::Ms),
                b"EXAT" => Some(Unit::UnixSeconds),
                b"PXAT" => Some(Unit::UnixMs),
                _ if name == flag.as_bytes() => None,
                _ => return Ok(false),
            };
            if lifetime.is_some() {
                return Err(format!("ERR Only one of EX, PX, EXAT, PXAT or {flag} arguments can be specified").into());
            }
            let until = |unit| expires_ms(unit, &args.take().map_err(|_| "ERR missing expire time")?, now_ms, command);
            lifetime = Some(unit.map(until).transpose()?.map_or(flagged, Lifetime::Until));
            Ok(true)
        })?;
        Ok(Options { lifetime: lifetime.unwrap_or(usual), key_must_exist, must_exist, words })
    }
}
