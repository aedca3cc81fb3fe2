//! The distance between two spellings, and that between the words of a document, by trying everything.

use super::{Document, Query, words};

/// The Levenshtein distance.
pub(crate) fn edits(one: &str, other: &str) -> usize {
    let one: Vec<char> = one.chars().collect();
    let other: Vec<char> = other.chars().collect();
    let mut table = vec![vec![0; other.len() + 1]; one.len() + 1];
    for row in 0..=one.len() {
        for column in 0..=other.len() {
            table[row][column] = if row == 0 || column == 0 {
                row + column
            } else {
                let replaced = table[row - 1][column - 1] + usize::from(one[row - 1] != other[column - 1]);
                replaced.min(table[row - 1][column] + 1).min(table[row][column - 1] + 1)
            };
        }
    }
    table[one.len()][other.len()]
}

/// Each word of a document, with its field and its position.
fn numbered_words(document: &Document) -> Vec<(&'static str, String, i64)> {
    let mut all = Vec::new();
    let mut position = 0;
    for field in ["t", "u"] {
        for (number, text) in document.get(field).into_iter().flatten().enumerate() {
            position += if number > 0 { 99 } else { 0 };
            for word in words(text) {
                position += 1;
                all.push((field, word, position));
            }
        }
    }
    all
}

/// The positions of the words by which a document matches a query.
fn positions(query: &Query, document: &Document) -> Vec<i64> {
    let of_words = |is_sought: &dyn Fn(&str, &String) -> bool| {
        numbered_words(document).iter().filter(|(field, word, _)| is_sought(field, word)).map(|it| it.2).collect()
    };
    match query {
        _ if !query.matches(document) => Vec::new(),
        Query::Value(..) | Query::Fuzzy(..) => {
            of_words(&|field, word| query.matches(&Document::from([(field.to_owned(), vec![word.clone()])])))
        }
        Query::Phrase(own, phrase) => of_words(&|field, word| field == *own && words(phrase).contains(word)),
        Query::And(all) | Query::Or(all) | Query::Close(all, _) => {
            all.iter().flat_map(|query| positions(query, document)).collect()
        }
        Query::Optional(query) | Query::Halved(query) | Query::Nested(query, _) => positions(query, document),
        Query::All | Query::Range(_) | Query::Missing | Query::Circle(..) | Query::Near(..) | Query::Not(_) => {
            Vec::new()
        }
    }
}

#[derive(Copy, Clone)]
pub(crate) struct Closeness {
    /// -1 allows any distance.
    pub(super) slop: i64,
    pub(super) is_in_order: bool,
}

impl Closeness {
    pub(super) fn holds(self, members: &[Query], document: &Document) -> bool {
        let mut choices = vec![Vec::new()];
        for member in members {
            let mut own = positions(member, document);
            own.sort_unstable();
            own.dedup();
            if !own.is_empty() {
                choices = choices.iter().flat_map(|start| own.iter().map(|it| [start, &[*it][..]].concat())).collect();
            }
        }
        choices.iter().any(|choice| self.allows(choice))
    }

    fn allows(self, choice: &[i64]) -> bool {
        if choice.len() < 2 || self.slop < 0 && !self.is_in_order {
            return true;
        }
        let width = |part: &[i64]| part.iter().max().unwrap_or(&0) - part.iter().min().unwrap_or(&0);
        let fits = |part: &[i64]| self.slop < 0 || width(part) - (part.len() as i64 - 1) <= self.slop;
        if self.is_in_order {
            choice.is_sorted() && (2..=choice.len()).all(|length| fits(&choice[..length]))
        } else {
            width(choice) > 0 && fits(choice)
        }
    }
}
