//! Reads times with English names, as `date`, `date -R` and systemd print them. The order of their
//! words differs between locales and versions, but each word shows what it is.

const WEEKDAYS: [&str; 7] = ["MON", "TUE", "WED", "THU", "FRI", "SAT", "SUN"];
const MONTHS: [&str; 12] = ["JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC"];

/// A time in numbers.
pub(super) struct Rewritten {
    /// Such as `2026-03-04 14:02:11 CET`. It may still be invalid.
    pub(super) text: String,
    /// Monday is 0.
    pub(super) weekday: Option<usize>,
}

/// Rewrites a time in upper case, such as `WED MAR 4 02:02:11 PM CET 2026`. Returns `None` if a
/// part is missing or repeated.
pub(super) fn rewrite(text: &str) -> Option<Rewritten> {
    let [mut weekday, mut month, mut day, mut year, mut date, mut clock, mut half, mut zone] = [None; 8];
    for word in text.split_whitespace() {
        let is_number = word.bytes().all(|byte| byte.is_ascii_digit());
        let part = match word {
            "AM" | "PM" => &mut half,
            _ if WEEKDAYS.contains(&word) => &mut weekday,
            _ if MONTHS.contains(&word) => &mut month,
            _ if is_number && word.len() == 4 => &mut year,
            _ if is_number => &mut day,
            _ if !word.starts_with(|first: char| first.is_ascii_digit()) => &mut zone,
            _ if word.contains(':') => &mut clock,
            _ => &mut date,
        };
        if part.replace(word).is_some() {
            return None;
        }
    }
    let number = |names: &[&str], word| names.iter().position(|name| *name == word);
    let date = match (date, year, month, day) {
        (Some(date), None, None, None) => date.to_owned(),
        (None, Some(year), Some(month), Some(day)) => format!("{year}-{:02}-{day:0>2}", number(&MONTHS, month)? + 1),
        _ => return None,
    };
    let (hour, rest) = clock?.split_once(':')?;
    let hour = match (hour.parse::<u8>().ok()?, half) {
        (hour, None) => hour,
        (hour @ 1..=12, Some(half)) => hour % 12 + if half == "PM" { 12 } else { 0 },
        (_, Some(_)) => return None,
    };
    let text = format!("{date} {hour}:{rest} {}", zone.unwrap_or_default());
    Some(Rewritten { text, weekday: weekday.and_then(|word| number(&WEEKDAYS, word)) })
}
