//! BM25 as the manual describes it, computed from the documents themselves.

use outboard_sdk::{Map, Set};

use super::queries::{Document, Query, similar, stem, words};

fn weight(field: &str) -> f64 {
    if field == "u" { 3.0 } else { 1.0 }
}

/// Each occurrence of a word, and of a stem with a `+` before it, with its field.
fn occurrences(document: &Document) -> Vec<(&'static str, String)> {
    let mut all = Vec::new();
    for field in ["t", "u"] {
        for word in document.get(field).into_iter().flatten().flat_map(|text| words(text)) {
            all.extend((field == "t" && stem(&word) != word).then(|| (field, format!("+{}", stem(&word)))));
            all.push((field, word));
        }
    }
    all
}

fn length(occurrences: &[(&str, String)]) -> f64 {
    occurrences.iter().filter(|(_, term)| !term.starts_with('+')).map(|(field, _)| weight(field)).sum()
}

#[derive(Default)]
pub(super) struct Statistics {
    documents: f64,
    length: f64,
    documents_with: Map<String, f64>,
}

impl Statistics {
    pub(super) fn of<'d>(documents: impl Iterator<Item = &'d Document>) -> Statistics {
        let mut sums = Statistics::default();
        for all in documents.map(occurrences) {
            (sums.documents, sums.length) = (sums.documents + 1.0, sums.length + length(&all));
            for term in all.into_iter().map(|(_, term)| term).collect::<Set<_>>() {
                *sums.documents_with.entry(term).or_default() += 1.0;
            }
        }
        sums
    }

    pub(super) fn score(&self, query: &Query, document: &Document) -> f64 {
        if !query.matches(document) {
            return 0.0;
        }
        let all = occurrences(document);
        let curve =
            |count: f64| count * 2.2 / (count + 1.2 * (0.25 + 0.75 * length(&all) * self.documents / self.length));
        let of_term = |field: &str, term: &str| {
            let fields = all.iter().filter(|it| it.1 == term).map(|it| it.0);
            let rarity = || ((self.documents + 1.0) / (self.documents_with[term] + 0.5)).ln();
            if fields.clone().any(|it| it == field) { rarity() * curve(fields.map(weight).sum()) } else { 0.0 }
        };
        match query {
            Query::Value("u", word, false, false) => of_term("u", word),
            Query::Value("t", word, false, false) => {
                Set::from([word, stem(word), &format!("+{}", stem(word))]).iter().map(|it| of_term("t", it)).sum()
            }
            Query::Value(field @ ("t" | "u"), ..) => curve(weight(field)),
            Query::Phrase(field, text) => words(text).iter().map(|word| of_term(field, word)).sum(),
            Query::Fuzzy(field, word, edits) => {
                of_term(field, similar(document, field, word, *edits).iter().min().expect("it matches"))
            }
            Query::And(all) | Query::Or(all) | Query::Close(all, _) => {
                all.iter().map(|query| self.score(query, document)).sum()
            }
            Query::Optional(query) | Query::Nested(query, _) => self.score(query, document),
            Query::Halved(query) => self.score(query, document) / 2.0,
            Query::All | Query::Value(..) | Query::Range(_) | Query::Missing | Query::Not(_) => 0.0,
            Query::Circle(..) | Query::Near(..) => 0.0,
        }
    }
}
