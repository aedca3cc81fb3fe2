//! Regular expressions.
//!
//! In RedisJSON, `\w`, `\b`, `\d`, `\s` and `(?i)` cover all of Unicode. The library here knows them
//! only for ASCII, so a test fails if its answer could depend on that difference.

use outboard_sdk::{Error, Result};
use regex_lite::{Regex, RegexBuilder};

use crate::limits::REGEX_BYTES_MAX;

/// The Kelvin sign and the long s. No other character outside ASCII has a case within it.
const CASES_OF_ASCII: [char; 2] = ['\u{212a}', '\u{17f}'];
/// The parts of a pattern that RedisJSON accepts, and the library does not.
const UNSUPPORTED: [&str; 6] = [r"\p", r"\P", "[[", "&&", "--", "~~"];

pub(super) struct Pattern {
    regex: Regex,
    features: Features,
}

/// What a pattern uses of the things that the library knows only for ASCII.
#[derive(Default)]
struct Features {
    has_words: bool,
    has_digits: bool,
    has_spaces: bool,
    ignores_case: bool,
    /// Whether it may name a character outside ASCII that has cases, also by its number.
    has_other_letters: bool,
}

impl Pattern {
    /// `is_anchored` says that the whole string must match.
    pub(super) fn new(text: &str, is_anchored: bool) -> std::result::Result<Pattern, regex_lite::Error> {
        let whole = if is_anchored { &format!("^(?:{text})$") } else { text };
        let regex = RegexBuilder::new(whole).size_limit(REGEX_BYTES_MAX).build()?;
        Ok(Pattern { regex, features: Features::of(text) })
    }

    /// Compiles a pattern that a document contains. Returns `None` if it is invalid, in which case
    /// it matches nothing, as RFC 9535 says. Fails if RedisJSON may be able to use it.
    pub(super) fn of_document(text: &str, is_anchored: bool) -> Result<Option<Pattern>> {
        if text.len() > REGEX_BYTES_MAX {
            return Err(Error::constant("ERR a regular expression in the document is longer than 64 KiB"));
        }
        let error = match Pattern::new(text, is_anchored) {
            Ok(pattern) => return Ok(Some(pattern)),
            Err(error) => error,
        };

        // The errors of the library have no kinds, but can be compared.
        let is_too_large = RegexBuilder::new("a").size_limit(0).build().is_err_and(|too_large| too_large == error);
        if is_too_large || UNSUPPORTED.iter().any(|part| text.contains(part)) {
            return Err(format!("ERR a regular expression in the document is not supported: {error}").into());
        }
        Ok(None)
    }

    pub(super) fn matches(&self, subject: &str) -> Result<bool> {
        match self.features.doubt(subject) {
            None => Ok(self.regex.is_match(subject)),
            Some((feature, example)) => Err(format!(
                "ERR in a regular expression, {feature} covers only ASCII, and a string has other characters; \
                 list the characters that you mean, as in {example}"
            )
            .into()),
        }
    }
}

impl Features {
    fn of(mut pattern: &str) -> Features {
        let names_letter = pattern.chars().any(|it| !it.is_ascii() && has_cases(it));
        // A range can enclose letters without naming one.
        let has_range = pattern.split('-').skip(1).any(|end| end.starts_with(|it: char| !it.is_ascii()));
        let mut features = Features { has_other_letters: names_letter || has_range, ..Features::default() };

        while let Some(position) = pattern.find(['\\', '(']) {
            let mut rest = pattern[position..].chars();
            match (rest.next(), rest.clone().next()) {
                (Some('\\'), _) => match rest.next() {
                    Some('w' | 'W' | 'b' | 'B' | '<' | '>') => features.has_words = true,
                    Some('d' | 'D') => features.has_digits = true,
                    Some('s' | 'S') => features.has_spaces = true,
                    Some('x' | 'u' | 'U') => features.has_other_letters = true,
                    _ => {}
                },
                (_, Some('?')) => {
                    let mut flags = rest.clone().skip(1).take_while(|flag| "imsRUux".contains(*flag));
                    features.ignores_case |= flags.any(|flag| flag == 'i');
                }
                _ => {}
            }
            pattern = rest.as_str();
        }
        features
    }

    /// Returns a feature that Unicode may apply differently to a string, and an example without it.
    fn doubt(&self, subject: &str) -> Option<(&'static str, &'static str)> {
        if subject.is_ascii() {
            return None;
        }
        subject.chars().filter(|character| !character.is_ascii()).find_map(|character| {
            let is_folded = self.has_other_letters && has_cases(character) || CASES_OF_ASCII.contains(&character);
            // The standard library cannot tell all word characters, such as accents, from symbols.
            if self.has_words && !character.is_whitespace() {
                Some((r"\w or \b", "[a-zA-Zà-ÿ]"))
            } else if self.has_digits && character.is_numeric() {
                Some((r"\d", "[0-9]"))
            } else if self.has_spaces && character.is_whitespace() {
                Some((r"\s", r"[ \t\n]"))
            } else if self.ignores_case && is_folded {
                Some(("(?i)", "[éÉ]"))
            } else {
                None
            }
        })
    }
}

fn has_cases(character: char) -> bool {
    character.to_lowercase().ne([character]) || character.to_uppercase().ne([character])
}
