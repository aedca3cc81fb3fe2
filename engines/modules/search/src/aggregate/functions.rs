//! The functions of expressions. Times are seconds since 1970, in UTC.

use outboard_sdk::{Error, Result};

use super::value::{Value, with_sign_of_nan};
use crate::geo::Place;
use crate::options::unsupported;

/// It gets as many arguments as it takes.
pub(super) type Function = fn(&[Value]) -> Result<Value>;

const DAY_S: i64 = 86_400;
/// A later time has no date.
const TIME_MAX_S: f64 = 1e16;
/// Maximum number of parts that `split` returns, as in RediSearch.
const PARTS_MAX: usize = 1024;

pub(super) fn named(name: &str, arguments: usize) -> Result<Function> {
    let (counts, function): (_, Function) = match name {
        "abs" => (1..=1, |all| Ok(Value::Number(all[0].to_number().map_or(f64::NAN, f64::abs)))),
        "ceil" => (1..=1, |all| math(all, f64::ceil)),
        "floor" => (1..=1, |all| math(all, f64::floor)),
        "exp" => (1..=1, |all| math(all, f64::exp)),
        "log" => (1..=1, |all| math(all, f64::ln)),
        "log2" => (1..=1, |all| math(all, f64::log2)),
        "sqrt" => (1..=1, |all| math(all, f64::sqrt)),
        "to_number" => (1..=1, |all| all[0].number().map(Value::Number)),
        "to_str" => (1..=1, |all| Ok(Value::Text(all[0].to_text()))),
        "lower" => (1..=1, |all| Ok(all[0].as_text().map_or(Value::Null, |it| Value::text(it.to_ascii_lowercase())))),
        "upper" => (1..=1, |all| Ok(all[0].as_text().map_or(Value::Null, |it| Value::text(it.to_ascii_uppercase())))),
        "strlen" => (1..=1, |all| Ok(Value::Number(text(&all[0])?.len() as f64))),
        "startswith" => (2..=2, |all| Ok(Value::of_truth(text(&all[0])?.starts_with(text(&all[1])?)))),
        "contains" => (2..=2, contains),
        "substr" => (3..=3, substring),
        "split" => (1..=3, split),
        "format" => (1..=usize::MAX, format),
        "minute" => (1..=1, |all| time(all, |time_s| time_s - time_s % 60)),
        "hour" => (1..=1, |all| time(all, |time_s| time_s - time_s % 3_600)),
        "day" => (1..=1, |all| time(all, |time_s| time_s - time_s % DAY_S)),
        "month" => (1..=1, |all| time(all, |time_s| (time_s / DAY_S - Date::of(time_s).day_of_month) * DAY_S)),
        "year" => (1..=1, |all| time(all, |time_s| Date::of(time_s).year)),
        "dayofweek" => (1..=1, |all| time(all, |time_s| (time_s / DAY_S + 4) % 7)),
        "dayofmonth" => (1..=1, |all| time(all, |time_s| Date::of(time_s).day_of_month + 1)),
        "dayofyear" => (1..=1, |all| time(all, |time_s| Date::of(time_s).day_of_year)),
        "monthofyear" => (1..=1, |all| time(all, |time_s| Date::of(time_s).month)),
        "geodistance" => (2..=4, |all| Ok(Value::Number(distance_m(all).unwrap_or(f64::NAN)))),
        "timefmt" | "parsetime" | "matched_terms" | "case" => {
            return Err(unsupported(&format!("the function {name}"), "do this in the client"));
        }
        _ => return Err(format!("ERR Unknown function name '{name}'").into()),
    };
    let invalid = || format!("ERR Invalid number of arguments for function '{name}'").into();
    counts.contains(&arguments).then_some(function).ok_or_else(invalid)
}

fn text(value: &Value) -> Result<&[u8]> {
    value.as_text().ok_or(Error::constant("ERR Invalid type for a function that expects a string; use to_str"))
}

fn math(all: &[Value], function: fn(f64) -> f64) -> Result<Value> {
    let operand = all[0].to_number().unwrap_or(f64::NAN);
    Ok(Value::Number(with_sign_of_nan(function(operand), &[operand])))
}

/// Counts the occurrences, also overlapping ones.
fn contains(all: &[Value]) -> Result<Value> {
    let (whole, part) = (text(&all[0])?, text(&all[1])?);
    Ok(Value::Number((0..=whole.len()).filter(|at| whole[*at..].starts_with(part)).count() as f64))
}

/// A negative offset or length counts from the end. An offset outside the text gives nothing.
fn substring(all: &[Value]) -> Result<Value> {
    let position = |value: &Value, text: &[u8]| {
        value.number().map(|it| if it <= -1.0 { text.len().checked_sub(-it as usize) } else { Some(it as usize) })
    };
    let whole = text(&all[0])?;
    let rest = position(&all[1], whole)?.and_then(|start| whole.get(start..)).unwrap_or_default();
    Ok(Value::text(&rest[..position(&all[2], rest)?.unwrap_or(0).min(rest.len())]))
}

fn split(all: &[Value]) -> Result<Value> {
    let (separators, stripped) = (all.get(1).map_or(Ok(&b","[..]), text)?, all.get(2).map_or(Ok(&b" "[..]), text)?);
    let is_kept = |byte: &u8| !stripped.contains(byte);
    let strip =
        |part: &[u8]| Some(Value::text(&part[part.iter().position(is_kept)?..=part.iter().rposition(is_kept)?]));
    Ok(Value::List(text(&all[0])?.split(|byte| separators.contains(byte)).filter_map(strip).take(PARTS_MAX).collect()))
}

fn format(all: &[Value]) -> Result<Value> {
    let (mut pattern, mut values, mut out) = (text(&all[0])?.iter(), all[1..].iter(), Vec::new());
    while let Some(byte) = pattern.next() {
        match (*byte == b'%').then(|| pattern.next()) {
            None | Some(Some(b'%')) => out.push(*byte),
            Some(Some(b's')) => {
                let value = values.next().ok_or("ERR Not enough arguments for format")?;
                out.extend_from_slice(&if *value == Value::Null { b"(null)"[..].into() } else { value.to_text() });
            }
            Some(_) => return Err("ERR Unknown format specifier passed; format knows %s and %%".into()),
        }
    }
    Ok(Value::text(out))
}

/// Each of the two places is a text or two numbers.
fn distance_m(all: &[Value]) -> Option<f64> {
    let mut values = all.iter();
    let mut place = || {
        let first = values.next()?;
        let Some(longitude) = first.to_number() else { return Place::parse(first.as_text()?) };
        Some(Place([longitude, values.next()?.to_number()?]))
    };
    Some((100.0 * place()?.distance_m(place()?)).round() / 100.0)
}

fn time(all: &[Value], function: fn(i64) -> i64) -> Result<Value> {
    let time_s = all[0].to_number().filter(|time_s| (0.0..TIME_MAX_S).contains(time_s));
    Ok(time_s.map_or(Value::Null, |time_s| Value::Number(function(time_s as i64) as f64)))
}

/// Months and days count from 0.
struct Date {
    year: i64,
    month: i64,
    day_of_year: i64,
    day_of_month: i64,
}

impl Date {
    fn of(time_s: i64) -> Date {
        const DAYS_OF_400_YEARS: i64 = 146_097;
        let leap_day = |year: i64| i64::from(year % 4 == 0 && (year % 100 != 0 || year % 400 == 0));
        let days = time_s / DAY_S;
        let (mut year, mut day) = (1970 + days / DAYS_OF_400_YEARS * 400, days % DAYS_OF_400_YEARS);
        while day >= 365 + leap_day(year) {
            (year, day) = (year + 1, day - 365 - leap_day(year));
        }
        let mut date = Date { year, month: 0, day_of_year: day, day_of_month: day };
        for length in [31, 28 + leap_day(year), 31, 30, 31, 30, 31, 31, 30, 31, 30] {
            if date.day_of_month < length {
                break;
            }
            (date.month, date.day_of_month) = (date.month + 1, date.day_of_month - length);
        }
        date
    }
}
