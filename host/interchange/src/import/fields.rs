//! The rules for fields that the formats of text share.

use std::collections::HashSet;

use super::sink::{Event, Sink};
use crate::encoding::show;
use crate::loss::{Loss, Losses};

/// Maximum number of ignored fields that are named.
const NAMED_MAX: usize = 20;
/// As seconds, these are the years 1973 to 5138. As milliseconds, they end in 1973.
const LIKELY_SECONDS: std::ops::Range<u64> = 100_000_000..100_000_000_000;

/// The form in which names are compared.
pub(super) fn normalize(name: &[u8]) -> String {
    String::from_utf8_lossy(name).trim().to_lowercase().replace([' ', '-'], "_")
}

/// Reads a whole number, also as spreadsheets and some JSON libraries write it: `3.0` or `1.25E+2`.
/// A form such as `1.8E+12` is none, because a spreadsheet has dropped its other digits.
pub(super) fn whole_number(text: &str) -> Option<u64> {
    let (digits, exponent) = text.trim().split_once(['e', 'E']).unwrap_or((text.trim(), "0"));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let (shifted, rest) = fraction.split_at_checked(exponent.parse().ok()?)?;
    // `1.000` can mean a thousand.
    let is_whole = rest.bytes().all(|digit| digit == b'0') && rest.len() != 3;
    format!("{whole}{shifted}").parse().ok().filter(|_| is_whole)
}

/// The names of the field that selects a database.
pub(super) const DATABASE_NAMES: [&str; 2] = ["database", "db"];

/// Reads a field with one of these names.
pub(super) fn database(name: &str, text: &str) -> Result<Option<u8>, String> {
    let number = whole_number(text).and_then(|number| u8::try_from(number).ok());
    if number.is_none() && !is_absent(text) {
        return Err(format!("{name:?} is {}; expected the number of a database", show(text.as_bytes())));
    }
    Ok(number)
}

fn is_absent(text: &str) -> bool {
    ["", "null"].iter().any(|absent| text.trim().eq_ignore_ascii_case(absent))
}

/// Reads the field `expires_ms`.
pub(super) fn expiry(text: &str) -> Result<Option<u64>, String> {
    time("expires_ms", text)
}

/// Reads a field with milliseconds since 1970.
pub(super) fn time(name: &str, text: &str) -> Result<Option<u64>, String> {
    if is_absent(text) {
        return Ok(None);
    }
    let shown = || show(text.as_bytes());
    match whole_number(text) {
        Some(time) if LIKELY_SECONDS.contains(&time) => Err(format!(
            "{name:?} is {}, which is in {} and looks like seconds; multiply it by 1000",
            shown(),
            1970 + time / 31_557_600_000
        )),
        Some(time) => Ok(Some(time)),
        None => Err(format!("{name:?} is {}; expected the milliseconds since 1970, with all digits", shown())),
    }
}

/// Notes about rows that are valid, but may not be meant as they are read. Each is given once.
#[derive(Default)]
pub(super) struct Doubts(Vec<&'static str>);

impl Doubts {
    pub(super) const EMPTY_VALUE: &'static str = "has an empty value; a title or a total is imported like any row";

    pub(super) fn note(&mut self, sink: &Sink, line: u64, what: &'static str, applies: impl FnOnce() -> bool) {
        if !self.0.contains(&what) && applies() {
            self.0.push(what);
            sink.note(format!("line {line} {what}"));
        }
    }
}

/// The fields that the import has no use for. Such a field can say where a key belongs or what its
/// value means, so its record is imported only if the user has allowed that.
pub(super) struct Ignored {
    is_allowed: bool,
    named: HashSet<String>,
}

impl Ignored {
    pub(super) fn new(allowed: Losses) -> Ignored {
        Ignored { is_allowed: allowed.contains(Loss::Fields), named: HashSet::new() }
    }

    /// Names a field once, unless it is empty. Fails unless its record can be imported without it. That
    /// never holds for an expiry, because the key would stay for ever.
    pub(super) fn add(&mut self, sink: &Sink, line: u64, name: &str, value: &[u8]) -> Result<(), String> {
        let is_one_of = |words: &[&str]| words.iter().any(|word| word.as_bytes() == value.trim_ascii());
        let has_ttl = name.split(|letter: char| !letter.is_alphabetic()).any(|word| ["ttl", "pttl"].contains(&word));
        let is_expiry = has_ttl || name.contains("expir") || ["ex", "px", "exat", "pxat"].contains(&name);
        if is_one_of(&["", "null"]) || is_expiry && is_one_of(&["false", "-1", "0"]) {
            return Ok(());
        }

        let shown = show(name.as_bytes());
        if is_expiry {
            let advice = "an expiry is \"expires_ms\", in milliseconds since 1970";
            return Err(format!("the field \"{shown}\" is unknown; {advice}"));
        }
        if self.named.len() < NAMED_MAX && self.named.insert(shown.clone()) {
            let what = format!("the unknown field \"{shown}\", from line {line} on");
            sink.send(Event::Foreseen(vec![Loss::Fields.of(what)]));
        }
        if self.is_allowed { Ok(()) } else { Err(format!("the field \"{shown}\" is unknown")) }
    }
}
