//! Matches patterns as Redis does: `*`, `?`, `[a-z]`, `[^a]` and escapes with a backslash. The time
//! is linear in the length of the text.
//!
//! Stars divide a pattern into parts, each of which matches a fixed number of bytes. The first part
//! has to match at the start of the text, the last one at its end, and each other one is taken
//! where it matches first.
//!
//! Log entries depend on [`fits_exactly`], [`literal_prefix`] and [`match_cost`] when they count
//! subscribers, so another result needs a new format level.

/// Maximum length of a pattern, in bytes.
pub const PATTERN_BYTES_MAX: usize = 256;

/// Changes bytes before they are compared.
type Fold = fn(u8) -> u8;
/// One bit for each element of a part.
type Bits = [u64; PATTERN_BYTES_MAX.div_ceil(64)];

/// Maximum number of comparisons for which a search tries each position in turn.
const PLAIN_SEARCH_MAX: usize = 4_096;

/// Returns the error for a pattern that is too long to be matched.
pub fn check_pattern(pattern: &[u8]) -> Result<(), String> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(format!("ERR a pattern or prefix is longer than {PATTERN_BYTES_MAX} bytes"));
    }
    Ok(())
}

/// Matches a pattern, ignoring case. A pattern that fails [`check_pattern`] matches nothing.
pub fn fits(pattern: &[u8], text: &[u8]) -> bool {
    matches(pattern, text, |byte| byte.to_ascii_lowercase())
}

/// Like [`fits`], but upper and lower case are different.
pub fn fits_exactly(pattern: &[u8], text: &[u8]) -> bool {
    matches(pattern, text, |byte| byte)
}

/// Returns the bytes with which every text begins that the pattern fits exactly.
pub fn literal_prefix(pattern: &[u8]) -> &[u8] {
    pattern.split(|byte| b"*?[\\".contains(byte)).next().unwrap_or_default()
}

/// Estimates the work of matching a pattern, in bytes.
pub fn match_cost(pattern: &[u8], text: &[u8]) -> usize {
    text.len() + pattern.len() * text.len().clamp(1, 256) / 8 + 16
}

fn matches(pattern: &[u8], text: &[u8], fold: Fold) -> bool {
    if pattern.len() > PATTERN_BYTES_MAX {
        return false;
    }
    let (first, rest) = Part::split(pattern, fold);
    let Some(mut rest) = rest else { return first.is(text) };
    let Some((_, mut text)) = text.split_at_checked(first.length).filter(|(start, _)| first.is(start)) else {
        return false;
    };
    loop {
        let (part, after) = Part::split(rest, fold);
        let Some(after) = after else {
            return text.len().checked_sub(part.length).is_some_and(|start| part.is(&text[start..]));
        };
        let Some(end) = part.end_in(text) else { return false };
        (rest, text) = (after, &text[end..]);
    }
}

/// A part of a pattern without stars.
struct Part<'a> {
    pattern: &'a [u8],
    /// Number of bytes that it matches.
    length: usize,
    fold: Fold,
}

impl<'a> Part<'a> {
    /// Returns the part before the first star, and the rest after that star.
    fn split(pattern: &'a [u8], fold: Fold) -> (Part<'a>, Option<&'a [u8]>) {
        let mut rest = pattern;
        let mut length = 0;
        while !matches!(rest, [] | [b'*', ..]) {
            element_fits(&mut rest, 0, fold);
            length += 1;
        }
        (Part { pattern, length, fold }, rest.get(1..))
    }

    /// Returns whether the part matches the whole text.
    fn is(&self, text: &[u8]) -> bool {
        let mut rest = self.pattern;
        text.len() == self.length && text.iter().all(|byte| element_fits(&mut rest, *byte, self.fold))
    }

    /// Returns where the first match in the text ends.
    fn end_in(&self, text: &[u8]) -> Option<usize> {
        let Some(last) = self.length.checked_sub(1) else { return Some(0) };
        if self.length.saturating_mul(text.len()) <= PLAIN_SEARCH_MAX {
            return Some(text.windows(self.length).position(|window| self.is(window))? + self.length);
        }
        // The shift-and search of Baeza-Yates and Gonnet: bit `n` says that the first `n + 1`
        // elements match the latest bytes.
        let mut elements_by_byte: [Option<Bits>; 256] = [None; 256];
        let mut matched = Bits::default();
        let end = text.iter().position(|byte| {
            let elements = elements_by_byte[usize::from(*byte)].get_or_insert_with(|| self.elements_for(*byte));
            let mut carry = 1;
            for (word, fitting) in matched.iter_mut().zip(elements) {
                (*word, carry) = ((*word << 1 | carry) & *fitting, *word >> 63);
            }
            matched[last / 64] >> (last % 64) & 1 == 1
        });
        Some(end? + 1)
    }

    fn elements_for(&self, byte: u8) -> Bits {
        let mut bits = Bits::default();
        let mut rest = self.pattern;
        for place in 0..self.length {
            bits[place / 64] |= u64::from(element_fits(&mut rest, byte, self.fold)) << (place % 64);
        }
        bits
    }
}

/// Removes the first element of a pattern, and returns whether it matches the byte.
fn element_fits(pattern: &mut &[u8], byte: u8, fold: Fold) -> bool {
    let byte = fold(byte);
    let fits;
    (fits, *pattern) = match *pattern {
        [b'?', rest @ ..] => (true, rest),
        [b'[', rest @ ..] => class_fits(rest, byte, fold),
        [b'\\', escaped, rest @ ..] => (fold(*escaped) == byte, rest),
        [plain, rest @ ..] => (fold(*plain) == byte, rest),
        [] => return false,
    };
    fits
}

/// Returns whether a character class contains the byte, and the rest of the pattern after the
/// class.
fn class_fits(class: &[u8], byte: u8, fold: Fold) -> (bool, &[u8]) {
    let (negated, mut rest) = match class {
        [b'^', rest @ ..] => (true, rest),
        rest => (false, rest),
    };
    let mut found = false;
    loop {
        let (low, high, after) = match rest {
            [] => return (found != negated, rest),
            [b']', after @ ..] => return (found != negated, after),
            [b'\\', escaped, after @ ..] => (*escaped, *escaped, after),
            [low, b'-', high, after @ ..] => (*low.min(high), *low.max(high), after),
            [plain, after @ ..] => (*plain, *plain, after),
        };
        found |= (fold(low)..=fold(high)).contains(&byte);
        rest = after;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::cell::Cell;

    #[test]
    fn patterns_fit_as_in_redis_without_regard_to_capitals() {
        for (pattern, text, expected) in [
            ("*", "", true),
            ("*", "save", true),
            ("s*e", "SAVE", true),
            ("s*e", "saver", false),
            ("s?ve", "save", true),
            ("s[a-c]ve", "save", true),
            ("s[^a]ve", "save", false),
            ("s[c-a]ve", "save", true),
            ("s\\*ve", "save", false),
            ("s\\*ve", "s*ve", true),
            ("*a*b*c", "xxaxxbxxc", true),
            ("*a*b*c", "xxaxxcxxb", false),
            ("", "", true),
            ("", "a", false),
            ("[", "a", false),
            ("a[", "a", false),
        ] {
            assert_eq!(fits(pattern.as_bytes(), text.as_bytes()), expected, "{pattern} {text}");
        }
    }

    #[test]
    fn a_long_text_is_read_once() {
        thread_local!(static LOOKS: Cell<usize> = const { Cell::new(0) });
        let counted: Fold = |byte| {
            LOOKS.set(LOOKS.get() + 1);
            byte
        };
        let text = "a".repeat(100_000);
        let run = "a".repeat(250);
        for pattern in [format!("*{run}b"), format!("*{run}b*"), format!("*?{run}b*"), "a*".repeat(100) + "b*"] {
            LOOKS.set(0);
            assert!(!matches(pattern.as_bytes(), text.as_bytes(), counted));
            assert!(LOOKS.get() <= text.len(), "{} comparisons for {pattern}", LOOKS.get());
            assert!(fits_exactly(pattern.as_bytes(), format!("{text}b").as_bytes()), "{pattern}");
        }
    }

    /// Keeps the set of all lengths of the text's start that the pattern's start can match.
    fn fits_by_definition(mut pattern: &[u8], text: &[u8]) -> bool {
        let mut lengths: Vec<bool> = (0..=text.len()).map(|length| length == 0).collect();
        while let [first, rest @ ..] = pattern {
            if *first == b'*' {
                (1..=text.len()).for_each(|length| lengths[length] |= lengths[length - 1]);
                pattern = rest;
                continue;
            }
            let fits = |(byte, before): (&u8, &bool)| *before && element_fits(&mut { pattern }, *byte, |byte| byte);
            lengths = std::iter::once(false).chain(text.iter().zip(&lengths).map(fits)).collect();
            element_fits(&mut pattern, 0, |byte| byte);
        }
        lengths[text.len()]
    }

    proptest! {
        #[test]
        fn every_pattern_fits_what_its_definition_says(
            pattern in "\\*?([ab*?]|\\[\\^?a\\]|\\\\.|a{40}|\\[){0,6}\\*?",
            text in "([ab*]|a{40}|a{900}){0,8}",
        ) {
            let (pattern, text) = (pattern.as_bytes(), text.as_bytes());
            prop_assert_eq!(fits_exactly(pattern, text), fits_by_definition(pattern, text));
            prop_assert!(!fits_exactly(pattern, text) || text.starts_with(literal_prefix(pattern)));
        }
    }
}
