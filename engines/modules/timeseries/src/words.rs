//! Reads arguments as RedisTimeSeries does. It looks for each option anywhere among them, and
//! ignores words that it does not know. Clients rely on that: they send options after `LABELS`.

use outboard_sdk::args::parse_i64;

/// The options of a command.
#[derive(Copy, Clone)]
pub(crate) struct Words<'w, 'a>(pub(crate) &'w [&'a [u8]]);

impl<'w, 'a> Words<'w, 'a> {
    pub(crate) fn position(self, keyword: &str) -> Option<usize> {
        self.0.iter().position(|word| is(word, keyword))
    }

    pub(crate) fn has(self, keyword: &str) -> bool {
        self.position(keyword).is_some()
    }

    /// The words that follow a keyword.
    pub(crate) fn after(self, keyword: &str) -> Option<&'w [&'a [u8]]> {
        Some(&self.0[self.position(keyword)? + 1..])
    }

    /// The value of an option. It is empty if the keyword is the last word.
    pub(crate) fn value(self, keyword: &str) -> Option<&'a [u8]> {
        Some(self.after(keyword)?.first().copied().unwrap_or_default())
    }
}

pub(crate) fn borrowed(arguments: &[Vec<u8>]) -> Vec<&[u8]> {
    arguments.iter().map(Vec::as_slice).collect()
}

/// Puts the two ends of a range before its options.
pub(crate) fn range<'a>(from: &'a [u8], to: &'a [u8], options: &'a [Vec<u8>]) -> Vec<&'a [u8]> {
    [from, to].into_iter().chain(options.iter().map(Vec::as_slice)).collect()
}

pub(crate) fn is(word: &[u8], keyword: &str) -> bool {
    word.eq_ignore_ascii_case(keyword.as_bytes())
}

/// Parses a time or a duration: an integer from 0 to 2^63 - 1.
pub(crate) fn time(word: &[u8]) -> Option<u64> {
    parse_i64(word)?.try_into().ok()
}

/// Parses any number, including an infinite one, but not NaN.
pub(crate) fn number(word: &[u8]) -> Option<f64> {
    // The general parser costs several times as much.
    if let Some(whole) = parse_i64(word) {
        return Some(whole as f64);
    }
    let number: f64 = str::from_utf8(word).ok()?.parse().ok()?;
    let overflows = number.is_infinite() && word.iter().any(u8::is_ascii_digit);
    (!number.is_nan() && !overflows).then_some(number)
}

/// Parses the value of a sample: a number as JSON writes it, or NaN.
pub(crate) fn sample_value(word: &[u8]) -> Option<f64> {
    let unsigned = word.strip_prefix(b"-").unwrap_or(word);
    let digits = unsigned.iter().take_while(|byte| byte.is_ascii_digit()).count();
    if digits == 0 {
        return ["nan", "-nan", "+nan"].iter().any(|nan| is(word, nan)).then_some(f64::NAN);
    }
    let has_leading_zero = digits > 1 && unsigned[0] == b'0';
    let has_bare_point = unsigned[digits..].strip_prefix(b".").is_some_and(|rest| !matches!(rest, [b'0'..=b'9', ..]));
    if has_leading_zero || has_bare_point { None } else { number(word) }
}
