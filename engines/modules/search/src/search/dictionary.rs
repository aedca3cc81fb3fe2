//! Walks through the sorted terms of text fields, to find those that resemble a word.

use outboard_sdk::View;

use crate::fuzzy::{Fuzzy, Verdict};
use crate::index::{Index, List};

/// How many terms are read before the walk can jump. An index fetches as many at first.
const TERMS_PER_SCAN: usize = 16;

/// A term that the walk has read.
pub(super) struct Visited<'a> {
    pub(super) list: List<'a>,
    pub(super) is_match: bool,
}

/// Iterates over the terms that the walk reads. All that match are among them.
pub(super) fn walk<'a>(
    view: View<'a>,
    index: &Index,
    fuzzy: &Fuzzy,
    fields: &[usize],
) -> impl Iterator<Item = Visited<'a>> {
    fields.iter().flat_map(move |field| walk_one(view, index, fuzzy, *field))
}

fn walk_one<'a>(view: View<'a>, index: &Index, fuzzy: &Fuzzy, field: usize) -> impl Iterator<Item = Visited<'a>> {
    // The terms that can still match.
    let mut unread = Fuzzy::span(field);
    let pages = std::iter::from_fn(move || {
        let mut page = Vec::with_capacity(TERMS_PER_SCAN);
        for list in index.lists(view, &unread, false).take(TERMS_PER_SCAN) {
            if list.term < unread.start {
                page.push(Visited { list, is_match: false });
                continue;
            }
            let verdict = fuzzy.judge(&list.term);
            let is_match = verdict == Verdict::Matches;
            unread.start = match verdict {
                Verdict::SkipTo(next) => next,
                Verdict::Matches | Verdict::Differs => [&list.term[..], &[0]].concat(),
            };
            page.push(Visited { list, is_match });
        }
        if page.len() < TERMS_PER_SCAN {
            unread.end.clear();
        }
        (!page.is_empty()).then_some(page)
    });
    pages.flatten()
}
