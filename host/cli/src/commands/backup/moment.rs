//! Parses and prints the times of an archive. A time without a zone is in the local one, and every
//! printed time has its zone, so that it means the same when it is typed on another machine.

use crate::units::{self, millis, now_ms};
use std::time::{Duration, UNIX_EPOCH};
use time::{OffsetDateTime, UtcOffset};

const MINUTE_MS: i64 = 60_000;
const DAY_MS: i64 = 86_400_000;
/// The last time that has a year of four digits everywhere, in milliseconds since 1970.
const TIME_MS_MAX: u64 = 253_402_000_000_000;
const EXPECTED: &str = "expected a time such as 14:02, '2026-03-04 14:02:11.204+01:00', 2026-03-04T13:02Z or '10m ago'";

/// Returns the offset of a zone from UTC at a time, both in milliseconds.
type Zone = fn(i64) -> i64;

/// The value of `--until`.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) enum Until {
    Index(u64),
    /// In milliseconds since 1970.
    Time(u64),
}

pub(super) fn parse_until(text: &str) -> Result<Until, String> {
    text.trim().parse().map(Until::Index).or_else(|_| parse(text).map(Until::Time))
}

/// Parses a time, and returns it in milliseconds since 1970.
pub(super) fn parse(text: &str) -> Result<u64, String> {
    let time_ms = parse_in(text.trim(), now_ms() as i64, local)?;
    u64::try_from(time_ms).map_err(|_| "the time is before 1970".to_owned())
}

/// Formats a time such as `2026-03-04 14:02:11.204+01:00`.
pub(crate) fn show(time_ms: u64) -> String {
    show_in(time_ms.min(TIME_MS_MAX) as i64, local)
}

/// The zone of this machine, or UTC if it cannot be found.
fn local(time_ms: i64) -> i64 {
    let time = OffsetDateTime::from_unix_timestamp(time_ms / 1_000).ok();
    let offset = time.and_then(|time| UtcOffset::local_offset_at(time).ok());
    offset.map_or(0, |offset| i64::from(offset.whole_minutes()) * MINUTE_MS)
}

fn show_in(time_ms: i64, zone: Zone) -> String {
    let offset = zone(time_ms);
    format!("{}{}", on_the_clock(time_ms + offset), show_offset(offset))
}

/// Date and time without a zone.
fn on_the_clock(time_ms: i64) -> String {
    let time = UNIX_EPOCH + Duration::from_millis(time_ms.max(0).unsigned_abs());
    humantime::format_rfc3339_millis(time).to_string().replace('T', " ").replace('Z', "")
}

fn show_offset(offset_ms: i64) -> String {
    let minutes = offset_ms.abs() / MINUTE_MS;
    let sign = if offset_ms < 0 { '-' } else { '+' };
    if minutes == 0 { "Z".to_owned() } else { format!("{sign}{:02}:{:02}", minutes / 60, minutes % 60) }
}

fn parse_in(text: &str, now_ms: i64, zone: Zone) -> Result<i64, String> {
    if let Some(age) = text.strip_suffix("ago") {
        return Ok(now_ms.saturating_sub_unsigned(millis(units::parse_duration(age)?)));
    }
    let text = text.to_ascii_uppercase();
    let (date, rest) = match text.split_once([' ', 'T']) {
        Some((date, rest)) if !date.contains(':') => (Some(date), rest.trim_start()),
        Some(_) | None => (None, text.as_str()),
    };
    let end = rest.find(|letter: char| !letter.is_ascii_digit() && !":.".contains(letter)).unwrap_or(rest.len());
    let (clock, offset) = rest.split_at(end);
    let offset = if offset.is_empty() { None } else { Some(parse_offset(offset.trim_start()).ok_or(EXPECTED)?) };
    let of_day = parse_clock(clock).ok_or(EXPECTED)?;
    let on_clock = match date {
        Some(date) => parse_utc(&format!("{date}T00:00:00Z")).ok_or(EXPECTED)? + of_day,
        // The last time that the clock showed this.
        None => {
            let now = now_ms + offset.unwrap_or_else(|| zone(now_ms));
            now - (now - of_day).rem_euclid(DAY_MS)
        }
    };
    if let Some(offset) = offset {
        return Ok(on_clock - offset);
    }
    let mut offsets = vec![zone(on_clock - DAY_MS), zone(on_clock + DAY_MS)];
    offsets.dedup();
    offsets.retain(|offset| zone(on_clock - offset) == *offset);
    match offsets[..] {
        [offset] => Ok(on_clock - offset),
        [first, second] => Err(format!(
            "the clocks were set back, so this time occurred twice; add the zone, {} or {}",
            show_offset(first),
            show_offset(second)
        )),
        _ => Err("the clocks were set forward over this time; add a zone such as Z or +01:00".to_owned()),
    }
}

/// Parses `9:30`, `09:30:15` or `09:30:15.5` into milliseconds.
fn parse_clock(text: &str) -> Option<i64> {
    let (hours, rest) = text.split_once(':').filter(|(hours, _)| !hours.is_empty())?;
    let seconds = if rest.contains(':') { "" } else { ":00" };
    parse_utc(&format!("1970-01-01T{hours:0>2}:{rest}{seconds}Z"))
}

/// Parses `Z`, `UTC`, `+01`, `+0100` or `+01:00` into milliseconds.
fn parse_offset(text: &str) -> Option<i64> {
    if text == "Z" || text == "UTC" {
        return Some(0);
    }
    let (sign, digits) =
        text.strip_prefix('+').map(|rest| (1, rest)).or(text.strip_prefix('-').map(|rest| (-1, rest)))?;
    let (hours, minutes) = digits.split_once(':').or(digits.split_at_checked(2))?;
    let minutes = if minutes.is_empty() { "00" } else { minutes };
    Some(sign * parse_clock(&format!("{hours}:{minutes}:00"))?)
}

fn parse_utc(text: &str) -> Option<i64> {
    let time = humantime::parse_rfc3339(text).ok().filter(|_| text.is_ascii())?;
    i64::try_from(time.duration_since(UNIX_EPOCH).ok()?.as_millis()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utc(text: &str) -> i64 {
        parse_utc(text).expect("a time")
    }

    /// Central Europe in 2026.
    fn berlin(time_ms: i64) -> i64 {
        let summer = utc("2026-03-29T01:00:00Z")..utc("2026-10-25T01:00:00Z");
        (1 + i64::from(summer.contains(&time_ms))) * 60 * MINUTE_MS
    }

    #[test]
    fn a_time_is_local_unless_it_has_a_zone_and_without_a_date_it_is_the_last_one() {
        let now = utc("2026-03-04T14:00:00Z");
        for (text, meant) in [
            ("14:02", "2026-03-04T13:02:00Z"),
            ("9:05:07.5", "2026-03-04T08:05:07.5Z"),
            ("15:01", "2026-03-03T14:01:00Z"),
            ("13:02z", "2026-03-04T13:02:00Z"),
            ("13:02 UTC", "2026-03-04T13:02:00Z"),
            ("2026-07-01 14:02", "2026-07-01T12:02:00Z"),
            ("2026-03-04T14:02:11.204-05:30", "2026-03-04T19:32:11.204Z"),
            ("2026-03-04 14:02 +0100", "2026-03-04T13:02:00Z"),
            ("2026-10-25 02:30+02", "2026-10-25T00:30:00Z"),
            ("90m ago", "2026-03-04T12:30:00Z"),
        ] {
            assert_eq!(parse_in(text, now, berlin), Ok(utc(meant)), "{text}");
            assert_eq!(parse_in(&show_in(utc(meant), berlin), now, |_| 0), Ok(utc(meant)), "{text} as it is printed");
        }
        assert_eq!(show_in(utc("2026-03-04T13:02:11.204Z"), berlin), "2026-03-04 14:02:11.204+01:00");
    }

    #[test]
    fn a_time_that_is_not_one_moment_is_refused() {
        let refusal = |text| parse_in(text, 0, berlin).expect_err(text);
        assert!(refusal("2026-10-25 02:30").contains("+02:00 or +01:00"));
        assert!(refusal("2026-03-29 02:30").contains("set forward"));
        for text in
            ["", "14", ":30", "25:00", "14:2", "2026-03-04", "2026-02-30 10:00", "14:02 CET", "14:02+é", "é 1:00"]
        {
            assert_eq!(refusal(text), EXPECTED, "{text}");
        }
    }
}
