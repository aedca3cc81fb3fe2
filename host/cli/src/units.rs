//! Parses and formats times and sizes such as `500ms`, `3s`, `64KiB` and `1GiB`.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

const KIB: f64 = 1024.0;

/// The longest time, in seconds. It can be added to any instant, and its milliseconds fit a `u64`.
const SECONDS_MAX: u64 = 1 << 53;

/// Parses a time such as `500ms`, `1.5s`, `1h30m` or `2 days`. The unit is required.
pub(crate) fn parse_duration(text: &str) -> Result<Duration, String> {
    let expected = || "expected a number and a unit, such as 500ms, 3s, 5m, 1h30m or 2d".to_owned();
    let (number, unit) = split(text).ok_or_else(expected)?;
    if unit.split(|letter: char| !letter.is_alphabetic()).any(|word| word == "M") {
        return Err("M could be minutes or months; write m or months".to_owned());
    }
    // The library refuses fractions such as `.5s` and `0.001d`, so it gets the first unit alone.
    let (unit, rest) = unit.split_at(unit.find(|letter: char| !letter.is_alphabetic()).unwrap_or(unit.len()));
    let parse = |text: &str| humantime::parse_duration(&text.to_lowercase()).map_err(|_| expected());
    let first = match (unit, rest) {
        // Zero is the same in every unit.
        ("", "") if number == 0.0 => 0.0,
        ("", "") => return Err(format!("the unit is missing; write {number}ms, {number}s, {number}m or {number}h")),
        _ => number * parse(&format!("1{unit}"))?.as_secs_f64(),
    };
    let rest = if rest.is_empty() { Duration::ZERO } else { parse(rest)? };
    let sum = Duration::try_from_secs_f64(first).ok().and_then(|first| first.checked_add(rest));
    sum.filter(|sum| sum.as_secs() <= SECONDS_MAX).ok_or_else(|| "the time is too long".to_owned())
}

/// Parses a size in bytes, such as `256`, `64KiB`, `512m`, `1gb` or `1Gi`. Every unit is a power of
/// 1,024, as in Docker, so that `512mb` is enough for a node that needs 512 MiB.
pub(crate) fn parse_size(text: &str) -> Result<u64, String> {
    let (number, unit) = split(text).ok_or("expected a number, or a number and a unit, such as 64KiB")?;
    let power = match unit.to_lowercase().as_str() {
        "" | "b" | "byte" | "bytes" => 0,
        "k" | "kb" | "ki" | "kib" => 1,
        "m" | "mb" | "mi" | "mib" => 2,
        "g" | "gb" | "gi" | "gib" => 3,
        "t" | "tb" | "ti" | "tib" => 4,
        _ if unit.starts_with(',') => return Err("write the number without a comma, such as 1.5GiB or 1500MiB".into()),
        _ => return Err(format!("{unit:?} is not a unit of size (B, KiB, MiB, GiB, TiB)")),
    };
    let bytes = number * KIB.powi(power);
    if bytes < 2f64.powi(53) { Ok(bytes as u64) } else { Err("the size is too large".to_owned()) }
}

/// Formats a size in bytes, such as `84 KiB` or `1.2 GiB`.
pub(crate) fn size(bytes: u64) -> String {
    let mut value = bytes as f64;
    let mut unit = "B";
    for next in ["KiB", "MiB", "GiB", "TiB"] {
        if value < KIB {
            break;
        }
        (value, unit) = (value / KIB, next);
    }
    if unit == "B" || value >= 10.0 { format!("{value:.0} {unit}") } else { format!("{value:.1} {unit}") }
}

/// Formats a short time, such as `41 µs`, `0.9 ms`, `392 ms` or `1.24 s`.
pub(crate) fn short(duration: Duration) -> String {
    let us = duration.as_micros();
    match us {
        0..100 => format!("{us} µs"),
        100..10_000 => format!("{:.1} ms", us as f64 / 1e3),
        10_000..1_000_000 => format!("{} ms", (us + 500) / 1_000),
        1_000_000.. => format!("{:.2} s", us as f64 / 1e6),
    }
}

/// Formats the offset of a clock, such as `0 ms`, `+12 ms`, `-1.3 s` or `+30d`.
pub(crate) fn signed(milliseconds: i64) -> String {
    let sign = if milliseconds < 0 { "-" } else { "+" };
    match milliseconds.unsigned_abs() {
        0 => "0 ms".to_owned(),
        ms @ 1..1_000 => format!("{sign}{ms} ms"),
        ms @ 1_000..60_000 => format!("{sign}{:.1} s", ms as f64 / 1e3),
        ms @ 60_000.. => format!("{sign}{}", age(ms)),
    }
}

/// Formats a time for a table column, rounded down to one unit, such as `42s`, `5m`, `3h` or `12d`.
pub(crate) fn age(milliseconds: u64) -> String {
    let seconds = milliseconds / 1_000;
    match seconds {
        0..60 => format!("{seconds}s"),
        60..3_600 => format!("{}m", seconds / 60),
        3_600..86_400 => format!("{}h", seconds / 3_600),
        86_400.. => format!("{}d", seconds / 86_400),
    }
}

/// Formats a time as hours, minutes, seconds and milliseconds of its day in UTC.
pub(crate) fn time_of_day(time_ms: u64) -> String {
    let seconds = time_ms / 1_000;
    let ms = time_ms % 1_000;
    format!("{:02}:{:02}:{:02}.{ms:03}Z", seconds / 3_600 % 24, seconds / 60 % 60, seconds % 60)
}

pub(crate) fn now_ms() -> u64 {
    millis(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default())
}

pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Continues a count of records, as in ` and 2 function libraries and 1 timer`. Leaves out a 0.
pub(crate) fn and_others(libraries: u64, search_indexes: u64, timers: u64) -> String {
    let and = |count, one, many| match count {
        0 => String::new(),
        1 => format!(" and 1 {one}"),
        _ => format!(" and {} {many}", thousands(count)),
    };
    and(libraries, "function library", "function libraries")
        + &and(search_indexes, "search index", "search indexes")
        + &and(timers, "timer", "timers")
}

/// Formats a count with its noun, as in `1 timer` or `2,000 keys`.
pub(crate) fn plural(count: u64, unit: &str) -> String {
    format!("{} {unit}{}", thousands(count), if count == 1 { "" } else { "s" })
}

/// Formats a number with thousands separators, such as `1,234,567`.
pub(crate) fn thousands(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::with_capacity(digits.len() * 4 / 3);
    for (place, digit) in digits.chars().enumerate() {
        if place > 0 && (digits.len() - place).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

fn split(text: &str) -> Option<(f64, &str)> {
    let text = text.trim();
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let number: f64 = text[..end].parse().ok()?;
    Some((number, text[end..].trim()))
}

/// Parses a number of threads from 1 to `max`.
pub(crate) fn parse_threads(text: &str, max: usize) -> Result<usize, String> {
    let count = text.trim().parse().ok().filter(|count| (1..=max).contains(count));
    count.ok_or_else(|| format!("expected a number of threads from 1 to {max}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_read_with_their_unit() {
        assert_eq!(parse_duration("500ms"), Ok(Duration::from_millis(500)));
        assert_eq!(parse_duration("1.5 s"), Ok(Duration::from_millis(1_500)));
        assert_eq!(parse_duration("2h"), Ok(Duration::from_secs(7_200)));
        assert_eq!(parse_duration("0"), Ok(Duration::ZERO));
        for (text, ms) in [
            (".5s", 500),
            ("2.s", 2_000),
            ("0.001d", 86_400),
            ("2000µs", 2),
            ("5 min", 300_000),
            ("1h30m", 5_400_000),
            ("1h 30min", 5_400_000),
            (" 2 Days ", 172_800_000),
            ("30S", 30_000),
        ] {
            assert_eq!(parse_duration(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for wrong in ["", "5", "s", "-1s", "5M", "1h5M", "1h30", "1 30s", "1,5s", "1e3s", "99999999999999999999999d"] {
            assert!(parse_duration(wrong).is_err(), "{wrong:?} was taken");
        }
    }

    #[test]
    fn sizes_are_read_and_written() {
        assert_eq!(parse_size("256"), Ok(256));
        assert_eq!(parse_size("64KiB"), Ok(65_536));
        assert_eq!(parse_size("1.5M"), Ok(1_572_864));
        for text in
            ["1g", "1G", "1gb", "1GB", "1Gi", "1gib", "1 GiB", "1024m", "1024 MB", "1048576k", "1073741824 bytes"]
        {
            assert_eq!(parse_size(text), Ok(1 << 30), "{text}");
        }
        for wrong in ["", "KiB", "1,5g", "1 000", "1gbit", "-1g", "50%", "9999999999GiB"] {
            assert!(parse_size(wrong).is_err(), "{wrong:?} was taken");
        }
        assert_eq!([size(0), size(1_023), size(86_016), size(1_288_490_189)], ["0 B", "1023 B", "84 KiB", "1.2 GiB"]);
    }

    #[test]
    fn times_are_written_short() {
        let of = |us| short(Duration::from_micros(us));
        assert_eq!([of(41), of(900), of(392_400), of(1_240_000)], ["41 µs", "0.9 ms", "392 ms", "1.24 s"]);
        assert_eq!([0, 12, -1_300, 30 * 86_400_000].map(signed), ["0 ms", "+12 ms", "-1.3 s", "+30d"]);
        assert_eq!([age(42_000), age(300_000), age(12 * 86_400_000)], ["42s", "5m", "12d"]);
        assert_eq!([thousands(0), thousands(999), thousands(1_234_567)], ["0", "999", "1,234,567"]);
    }
}
