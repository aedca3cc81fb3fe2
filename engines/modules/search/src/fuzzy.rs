//! Finds the words of an index within a Levenshtein distance of a word. Stems never count, because
//! no document contains them: the stem of "Ines" is near "Diane", but that name is not.
//!
//! The distance counts the characters that are inserted, removed or replaced. The beginning of a
//! term can already be too far from every beginning of the word. The next term that can match then
//! follows from that beginning, so a search skips most of a sorted dictionary.

use crate::term::{self, Role, Span};

/// Maximum length of the word, in characters, as in RediSearch. A term that an index has shortened
/// is therefore too long to match.
pub(crate) const CHARACTERS_MAX: usize = 100;

/// For each beginning of the word, its distance from a text. Distances stop growing at 255.
type Row = [u8; CHARACTERS_MAX + 1];

pub(crate) struct Fuzzy {
    characters: Vec<Vec<u8>>,
    distance_max: u8,
    finds_empty_text: bool,
}

/// What a term says about the search for matching terms.
#[derive(Eq, PartialEq)]
pub(crate) enum Verdict {
    Matches,
    Differs,
    /// Neither it nor any later term below this one matches.
    SkipTo(Vec<u8>),
}

impl Fuzzy {
    /// Returns `None` if the word is too long.
    pub(crate) fn new(word: &[u8], distance_max: u8, finds_empty_text: bool) -> Option<Fuzzy> {
        let characters: Vec<Vec<u8>> = characters(word).take(CHARACTERS_MAX + 1).map(<[u8]>::to_vec).collect();
        (characters.len() <= CHARACTERS_MAX).then_some(Fuzzy { characters, distance_max, finds_empty_text })
    }

    /// The terms of a field that are compared.
    pub(crate) fn span(field: usize) -> Span {
        Span::prefixed(field, Role::Value, b"")
    }

    /// Compares the word with a term.
    pub(crate) fn judge(&self, term: &[u8]) -> Verdict {
        let value = term::value_of(term);
        if value.is_empty() && !self.finds_empty_text {
            return Verdict::Differs;
        }
        let mut row: Row = std::array::from_fn(|length| length as u8);
        let mut passed = term.len() - value.len();
        for character in characters(value) {
            let next = self.step(&row, character);
            if !self.is_within_reach(&next) {
                return self.skip(&row, &term[..passed], character);
            }
            row = next;
            passed += character.len();
        }
        if row[self.characters.len()] <= self.distance_max { Verdict::Matches } else { Verdict::Differs }
    }

    /// Returns the first value that matches, among sorted terms.
    pub(crate) fn first_in<'t>(&self, terms: &'t [Vec<u8>], field: usize) -> Option<&'t [u8]> {
        let own = Fuzzy::span(field).within(terms);
        own.iter().find(|term| self.judge(term) == Verdict::Matches).map(|term| term::value_of(term))
    }

    /// Returns the row of a text with one more character.
    fn step(&self, row: &Row, character: &[u8]) -> Row {
        let mut next = *row;
        next[0] = row[0].saturating_add(1);
        for (position, own) in self.characters.iter().enumerate() {
            let replaced = row[position].saturating_add(u8::from(own != character));
            let inserted_or_removed = row[position + 1].min(next[position]).saturating_add(1);
            next[position + 1] = replaced.min(inserted_or_removed);
        }
        next
    }

    /// Whether a text with this row is the beginning of a match.
    fn is_within_reach(&self, row: &Row) -> bool {
        row[..=self.characters.len()].iter().any(|distance| *distance <= self.distance_max)
    }

    /// No match has `character` after `prefix`, whose row is given. So the prefix has used up all
    /// edits, and only a character that continues the word can follow it.
    fn skip(&self, row: &Row, prefix: &[u8], character: &[u8]) -> Verdict {
        let continuations = self.characters.iter().zip(row).filter(|(_, distance)| **distance <= self.distance_max);
        match continuations.map(|(own, _)| &own[..]).filter(|own| *own > character).min() {
            Some(next) => Verdict::SkipTo([prefix, next].concat()),
            None => Verdict::SkipTo(term::after_prefix(prefix)),
        }
    }
}

/// Divides UTF-8 into characters. Only the first byte of each decides its length, so texts with
/// the same beginning are divided alike even if they are not valid.
fn characters(mut text: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let length = text.first()?.leading_ones().clamp(1, 4) as usize;
        text.split_off(..length.min(text.len()))
    })
}
