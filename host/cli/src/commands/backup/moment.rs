//! Parses and prints the times of an archive. A time without a zone is in the local one, and every
//! printed time has its zone, so that it means the same when it is typed on another machine.

use super::date_words::{self, Rewritten};
use super::zone::{self, Zone};
use crate::hint;
use crate::units::{self, millis, now_ms};
use std::ops::Range;
use std::sync::Once;
use std::time::{Duration, UNIX_EPOCH};

const MINUTE_MS: i64 = 60_000;
const DAY_MS: i64 = 86_400_000;
/// The last time that has a year of four digits everywhere, in milliseconds since 1970.
const TIME_MS_MAX: u64 = 253_402_000_000_000;
/// What `date +%s` prints from 2001 to 2286.
const USUAL_SECONDS: Range<u64> = 1_000_000_000..10_000_000_000;
const EXPECTED: &str = "expected a time such as 14:02, '2026-03-04 14:02:11.204+01:00', 2026-03-04T13:02Z, '10m ago' \
                        or the output of date -R";

/// The local zone, or what is wrong with it. Only the times that depend on it fail then.
type Local<'a> = Result<&'a Zone, &'a str>;

/// The value of `--until`.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) enum Until {
    /// An index or, if the archive has no such index, what [`as_time`] makes of it.
    Number(u64),
    /// In milliseconds since 1970.
    Time(u64),
}

pub(super) fn parse_until(text: &str) -> Result<Until, String> {
    text.trim().parse().map(Until::Number).or_else(|_| parse(text).map(Until::Time))
}

/// Returns the time in milliseconds since 1970, if a number may be the output of `date +%s`.
pub(super) fn as_time(number: u64) -> Option<u64> {
    USUAL_SECONDS.contains(&number).then(|| number * 1_000)
}

/// Parses a time, and returns it in milliseconds since 1970.
pub(crate) fn parse(text: &str) -> Result<u64, String> {
    let time_ms = parse_in(text.trim(), now_ms() as i64, zone::local())?;
    u64::try_from(time_ms).map_err(|_| "the time is before 1970".to_owned())
}

/// Formats a time such as `2026-03-04 14:02:11.204+01:00`.
pub(crate) fn show(time_ms: u64) -> String {
    static WARNING: Once = Once::new();
    let warn = |why: &&str| WARNING.call_once(|| hint::warn(&[format!("times are shown in UTC, because {why}")]));
    show_in(time_ms.min(TIME_MS_MAX) as i64, zone::local().inspect_err(warn))
}

fn show_in(time_ms: i64, local: Local<'_>) -> String {
    let offset = local.map_or(0, |zone| zone.offset_ms(time_ms));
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

fn parse_in(text: &str, now_ms: i64, local: Local<'_>) -> Result<i64, String> {
    if let Some(age) = text.strip_suffix("ago") {
        return Ok(now_ms.saturating_sub_unsigned(millis(units::parse_duration(age)?)));
    }
    if let Some(time_ms) = parse_seconds(text) {
        return Ok(time_ms);
    }
    // `date -Ins` has a decimal comma.
    let text = text.to_ascii_uppercase().replace(", ", " ").replace(',', ".");
    let Rewritten { text, weekday } = date_words::rewrite(&text).unwrap_or(Rewritten { text, weekday: None });
    let (date, rest) = match text.split_once([' ', 'T']) {
        Some((date, rest)) if !date.contains(':') => (Some(date), rest.trim_start()),
        Some(_) | None => (None, text.as_str()),
    };
    let end = rest.find(|letter: char| !letter.is_ascii_digit() && !":.".contains(letter)).unwrap_or(rest.len());
    let (clock, suffix) = rest.split_at(end);
    let of_day = parse_clock(clock).ok_or(EXPECTED)?;
    let day = date.map(|date| parse_utc(&format!("{date}T00:00:00Z")).ok_or(EXPECTED)).transpose()?;
    // 1970 began on a Thursday.
    if weekday.zip(day).is_some_and(|(weekday, day)| weekday as i64 != (day / DAY_MS + 3) % 7) {
        return Err("the weekday does not fit the date; correct one of them".to_owned());
    }
    let on_clock = |offset_now: i64| match day {
        Some(day) => day + of_day,
        // The last time that the clock showed this.
        None => now_ms + offset_now - (now_ms + offset_now - of_day).rem_euclid(DAY_MS),
    };
    let suffix = suffix.trim();
    // With TZ=UTC+3, `date` prints UTC for a time that is three hours behind.
    if local.is_ok_and(|zone| zone.abbreviation(now_ms) == suffix && is_utc(suffix) && zone.offset_ms(now_ms) != 0) {
        return Err(format!(
            "the local zone is called {suffix} but differs from it; use Z or an offset, as date -R does"
        ));
    }
    if let Some(offset) = parse_offset(suffix) {
        return Ok(on_clock(offset) - offset);
    }
    let is_abbreviation = suffix.len() >= 3 && suffix.bytes().all(|byte| byte.is_ascii_alphabetic());
    if !suffix.is_empty() && !is_abbreviation {
        return Err(EXPECTED.to_owned());
    }
    let zone = local.map_err(|why| format!("{why}; or give the time with an offset such as Z or +01:00"))?;
    in_zone(zone, on_clock(zone.offset_ms(now_ms)), is_abbreviation.then_some(suffix))
}

/// Returns the only moment at which the clocks of a zone show this time. An abbreviation has to be
/// the zone's own at that moment, because many, such as CST and IST, have several meanings.
fn in_zone(zone: &Zone, on_clock: i64, abbreviation: Option<&str>) -> Result<i64, String> {
    let mut offsets = vec![zone.offset_ms(on_clock - DAY_MS), zone.offset_ms(on_clock + DAY_MS)];
    offsets.dedup();
    offsets.retain(|offset| zone.offset_ms(on_clock - offset) == *offset);
    let own = |offset: i64| zone.abbreviation(on_clock - offset);
    if let (Some(name), Some(&first)) = (abbreviation, offsets.first()) {
        offsets.retain(|offset| own(*offset).eq_ignore_ascii_case(name));
        if offsets.is_empty() {
            return Err(format!(
                "the local zone is {} at that time, and abbreviations of other zones are ambiguous; replace {name} \
                 with an offset such as +01:00, or set TZ to its zone, such as Europe/Berlin",
                own(first)
            ));
        }
    }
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

/// Parses seconds since 1970, such as `@1772629331` or `1772629331.204`, into milliseconds.
fn parse_seconds(text: &str) -> Option<i64> {
    let number = text.strip_prefix('@').unwrap_or(text);
    let (seconds, fraction) = number.split_once('.').unwrap_or((number, "0"));
    let seconds = seconds.parse().ok().filter(|it| *it <= TIME_MS_MAX / 1_000)?;
    let whole_ms = if text.starts_with('@') { seconds * 1_000 } else { as_time(seconds)? };
    Some(whole_ms as i64 + parse_clock(&format!("0:00:00.{fraction}"))?)
}

/// Parses `9:30`, `09:30:15` or `09:30:15.5` into milliseconds.
fn parse_clock(text: &str) -> Option<i64> {
    let (hours, rest) = text.split_once(':').filter(|(hours, _)| !hours.is_empty())?;
    let seconds = if rest.contains(':') { "" } else { ":00" };
    parse_utc(&format!("1970-01-01T{hours:0>2}:{rest}{seconds}Z"))
}

fn is_utc(name: &str) -> bool {
    matches!(name, "UTC" | "GMT")
}

/// Parses `Z`, `UTC`, `+01`, `+0100` or `+01:00` into milliseconds.
fn parse_offset(text: &str) -> Option<i64> {
    if text == "Z" || is_utc(text) {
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
    use outboard_raft::SplitMix64;
    use std::process::Command;

    const BERLIN: &str = "CET-1CEST,M3.5.0,M10.5.0/3";

    fn utc(text: &str) -> i64 {
        parse_utc(text).expect("a time")
    }

    fn zone(rule: &str) -> Zone {
        Zone::named(rule).expect("a rule")
    }

    #[test]
    fn a_time_is_local_unless_it_has_a_zone_and_without_a_date_it_is_the_last_one() {
        let (now, berlin) = (utc("2026-03-04T14:00:00Z"), zone(BERLIN));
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
            ("14:02 CET", "2026-03-04T13:02:00Z"),
            ("Wed Mar  4 14:02:11 CET 2026", "2026-03-04T13:02:11Z"),
            ("Wed Mar  4 12:02:11 AM CET 2026", "2026-03-03T23:02:11Z"),
            ("Wed 04 Mar 2026 12:02:11\u{202f}PM UTC", "2026-03-04T12:02:11Z"),
            ("Wed, 04 Mar 2026 14:02:11 GMT", "2026-03-04T14:02:11Z"),
            ("Wed 2026-03-04 14:02:11 CET", "2026-03-04T13:02:11Z"),
            ("Mar 4, 2026 2:02 pm", "2026-03-04T13:02:00Z"),
            ("Sun Oct 25 02:30:00 CEST 2026", "2026-10-25T00:30:00Z"),
            ("Sun Oct 25 02:30:00 CET 2026", "2026-10-25T01:30:00Z"),
            ("1772629331", "2026-03-04T13:02:11Z"),
            ("@1772629331.204999999", "2026-03-04T13:02:11.204Z"),
        ] {
            assert_eq!(parse_in(text, now, Ok(&berlin)), Ok(utc(meant)), "{text}");
            let printed = show_in(utc(meant), Ok(&berlin));
            assert_eq!(parse_in(&printed, now, Err("no zone")), Ok(utc(meant)), "{text} as it is printed");
        }
        assert_eq!(show_in(utc("2026-03-04T13:02:11.204Z"), Ok(&berlin)), "2026-03-04 14:02:11.204+01:00");
    }

    #[test]
    fn a_time_that_is_not_one_moment_is_refused() {
        let refusal = |text| parse_in(text, 0, Ok(&zone(BERLIN))).expect_err(text);
        assert!(refusal("2026-10-25 02:30").contains("+02:00 or +01:00"));
        assert!(refusal("2026-03-29 02:30").contains("set forward"));
        assert!(refusal("Thu Mar  4 14:02:11 CET 2026").contains("weekday"));
        for text in ["Wed Mar  4 14:02:11 CST 2026", "Wed Mar  4 14:02:11 CEST 2026", "2026-03-04 14:02 IST"] {
            assert!(refusal(text).starts_with("the local zone is CET at that time"), "{text}");
        }
        for text in
            ["", "14", ":30", "25:00", "14:2", "2026-03-04", "2026-02-30 10:00", "14:02+é", "é 1:00", "@", "@1.x"]
        {
            assert_eq!(refusal(text), EXPECTED, "{text}");
        }
        for text in ["Mar 4 14:02", "Mar 4 2026 13:02 PM", "Mar Apr 4 2026 1:02", "Feb 30 2026 1:02", "1772629331204"] {
            assert_eq!(refusal(text), EXPECTED, "{text}");
        }
        let misnamed = parse_in("Wed Mar  4 14:02:11 UTC 2026", 0, Ok(&zone("UTC+3")));
        assert!(misnamed.expect_err("it has two meanings").contains("differs"));
    }

    #[test]
    fn without_a_local_zone_only_the_times_that_need_it_are_refused() {
        let parse = |text| parse_in(text, DAY_MS, Err("no zone"));
        for text in ["14:02", "2026-03-04 14:02", "Wed Mar  4 14:02:11 Europe 2026"] {
            assert!(parse(text).expect_err(text).starts_with("no zone; or give the time with an offset"));
        }
        for text in ["14:02Z", "Wed Mar  4 14:02:11 UTC 2026", "1m ago", "@5"] {
            assert!(parse(text).is_ok(), "{text}");
        }
    }

    #[test]
    #[ignore = "needs outside programs"]
    fn outside_every_output_of_date_means_the_time_that_it_was_given() {
        let mut random = SplitMix64::new(7);
        // Around the hours that Berlin, Lord Howe Island and Chicago repeat.
        let folds = ["2026-10-25T00:00:00Z", "2026-04-04T14:00:00Z", "2026-11-01T06:00:00Z"].map(|it| utc(it) / 1_000);
        let near_folds = folds.into_iter().flat_map(|start| (0..12).map(move |step| start + step * 600));
        let times: Vec<i64> =
            (0..100).map(|_| 1_000_000_000 + random.below(1 << 31) as i64).chain(near_folds).collect();
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, times.iter().map(|time| format!("@{time}\n")).collect::<String>()).expect("a file");
        let en_us = ["+%a %b %e %r %Z %Y", "+%a %d %b %Y %r %Z"];
        let formats = ["--", "-u", "-R", "-Iseconds", "-Ins", "--rfc-3339=seconds", "--rfc-3339=ns", "+%s", "+%s.%N"];
        let zones =
            ["UTC", "Europe/Berlin", "America/Chicago", "Asia/Shanghai", "Asia/Kathmandu", "Australia/Lord_Howe"];
        for name in zones.into_iter().chain(["Europe/London", "Pacific/Guam", BERLIN]) {
            let zone = zone(name);
            for format in formats.into_iter().chain(en_us) {
                let mut date = Command::new("date");
                let printed =
                    date.envs([("TZ", name), ("LC_ALL", "C")]).arg("-f").arg(file.path()).arg(format).output();
                let printed = String::from_utf8(printed.expect("GNU date").stdout).expect("text");
                assert_eq!(printed.lines().count(), times.len(), "{format}");
                for (text, time) in printed.lines().zip(&times) {
                    assert_eq!(parse_in(text, 0, Ok(&zone)), Ok(time * 1_000), "{text} in {name}");
                }
            }
        }
    }
}
