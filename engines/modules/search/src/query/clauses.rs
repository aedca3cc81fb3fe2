//! Turns the words, tags and bounds of a query into conditions on terms.

use std::ops::Bound;

use outboard_sdk::glob::Glob;

use super::Query;
use crate::geo::Circle;
use crate::number::Number;
use crate::term::{Role, Span, WHOLE_BYTES_MAX, term};

/// Where a word or tag of a query has a `*`.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) struct Stars {
    pub(super) before: bool,
    pub(super) after: bool,
}

impl Stars {
    pub(super) const NONE: Stars = Stars { before: false, after: false };
}

/// The attribute has this tag or word, with anything in the places of the stars.
pub(super) fn value(attribute: usize, value: &[u8], stars: Stars) -> Query {
    let span = |prefix| Span::prefixed(attribute, Role::Value, prefix);
    match stars {
        Stars { before: false, after: false } => Query::Term(term(attribute, Role::Value, value)),
        Stars { before: false, after: true } if value.len() <= WHOLE_BYTES_MAX => Query::Span(span(value)),
        Stars { before, after } => {
            let literal = value.iter().flat_map(|byte| [b'\\', *byte]);
            let pattern: Vec<u8> =
                before.then_some(b'*').into_iter().chain(literal).chain(after.then_some(b'*')).collect();
            let span = span(if before { b"" } else { value });
            Query::Pattern { attribute, span, pattern: Box::new(Glob::new(&pattern)) }
        }
    }
}

/// The attribute has a number within these bounds.
pub(super) fn range(attribute: usize, low: Bound<Number>, high: Bound<Number>) -> Query {
    let at = |number: Number| term(attribute, Role::Value, number.bytes());
    let after = |number| [at(number), vec![0]].concat();
    let all = Span::prefixed(attribute, Role::Value, b"");
    let start = match low {
        Bound::Included(number) if high == low => return Query::Term(at(number)),
        Bound::Included(number) => at(number),
        Bound::Excluded(number) => after(number),
        Bound::Unbounded => all.start,
    };
    let end = match high {
        Bound::Included(number) => after(number),
        Bound::Excluded(number) => at(number),
        Bound::Unbounded => all.end,
    };
    Query::Span(Span { start, end })
}

/// The attribute has a place within this circle.
pub(super) fn within(attribute: usize, circle: Circle) -> Query {
    any(circle.spans(attribute).into_iter().map(|span| Query::Within(span, circle)).collect())
}

pub(super) fn both(first: Query, second: Query) -> Query {
    let mut clauses = if let Query::And(clauses) = first { clauses } else { vec![first] };
    clauses.push(second);
    Query::And(clauses)
}

/// One of the clauses holds.
pub(super) fn any(clauses: Vec<Query>) -> Query {
    <[_; 1]>::try_from(clauses).map_or_else(Query::Or, |[only]| only)
}
