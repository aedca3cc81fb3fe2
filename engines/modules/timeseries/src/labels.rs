//! The labels of a series, and the choice of those that a reply shows.

use outboard_sdk::rows::Encoding;
use outboard_sdk::{Field, Result};

use crate::words::{Words, is};

/// Names and values in the order in which the client gave them. They form one string, so a command
/// that does not need them reads them with one copy.
#[derive(Field, Clone, Default)]
pub(crate) struct Labels {
    /// Each name and each value follows its length, which has four bytes.
    bytes: Vec<u8>,
}

impl Labels {
    pub(crate) fn push(&mut self, name: &[u8], value: &[u8]) {
        for text in [name, value] {
            (text.len() as u32).write(&mut self.bytes, Encoding::Compact);
            self.bytes.extend_from_slice(text);
        }
    }

    /// Iterates over the names and values.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let mut rest = self.bytes.as_slice();
        std::iter::from_fn(move || Some((take_text(&mut rest)?, take_text(&mut rest)?)))
    }

    /// The value of the first label with this name.
    pub(crate) fn get(&self, name: &[u8]) -> Option<&[u8]> {
        self.iter().find(|(other, _)| *other == name).map(|(_, value)| value)
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes.len()
    }
}

fn take_text<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = u32::read(rest, Encoding::Compact)?;
    rest.split_off(..length as usize)
}

/// Maximum number of names after `SELECTED_LABELS`.
const SELECTED_MAX: usize = 50;

/// The keywords that end the names after `SELECTED_LABELS`.
const KEYWORDS: [&str; 9] = [
    "WITHLABELS",
    "AGGREGATION",
    "LIMIT",
    "GROUPBY",
    "REDUCE",
    "FILTER_BY_VALUE",
    "FILTER_BY_TS",
    "COUNT",
    "EXCLUDEEMPTY",
];

/// The labels that a reply shows.
pub(crate) enum Shown<'a> {
    All,
    Selected(Vec<&'a [u8]>),
}

impl<'a> Shown<'a> {
    /// Parses the options before `FILTER`.
    pub(crate) fn parse(options: Words<'_, 'a>) -> Result<Shown<'a>> {
        let words = match (options.has("WITHLABELS"), options.after("SELECTED_LABELS")) {
            (true, None) => return Ok(Shown::All),
            (false, None) => return Ok(Shown::Selected(Vec::new())),
            (true, Some(_)) => return Err("ERR TSDB: cannot accept WITHLABELS and SELECT_LABELS together".into()),
            (false, Some(words)) => words,
        };
        let is_name = |word: &&[u8]| !KEYWORDS.iter().any(|keyword| is(word, keyword));
        let names = Vec::from_iter(words.iter().copied().take_while(is_name));
        match names.len() {
            0 => Err("ERR TSDB: SELECT_LABELS should have at least 1 parameter".into()),
            1..=SELECTED_MAX => Ok(Shown::Selected(names)),
            _ => Err("ERR TSDB: reached max size for SELECT_LABELS".into()),
        }
    }

    /// The names and values to show. A selected name matches in any case, and may have no value.
    pub(crate) fn of<'l>(&'l self, labels: &'l Labels) -> Vec<(&'l [u8], Option<&'l [u8]>)> {
        let all = || labels.iter().map(|(name, value)| (name, Some(value)));
        let find = |wanted: &'l [u8]| all().find(|(name, _)| name.eq_ignore_ascii_case(wanted));
        match self {
            Shown::All => all().collect(),
            Shown::Selected(names) => names.iter().map(|name| find(name).unwrap_or((name, None))).collect(),
        }
    }
}
