//! Checks the count, the order and the scores of a random search.

use std::cmp::Ordering;

use outboard_sdk::Map;

use super::World;
use super::queries::{Document, Query, parse_quarters, pick};
use super::scores::Statistics;
use super::spaces::TARGETS;
use crate::call;

/// The documents of an index, read with ordinary commands.
pub(super) struct Scan {
    pub(super) index: &'static str,
    /// They are in the order of the query `*`.
    pub(super) documents: Vec<(String, Document)>,
    /// Whether all that has expired is removed. Until then, it counts in the statistics of scores.
    pub(super) is_swept: bool,
}

impl Scan {
    pub(super) fn matches(&self, query: &Query) -> Vec<&(String, Document)> {
        self.documents.iter().filter(|(_, document)| query.matches(document)).collect()
    }
}

impl World {
    pub(super) fn query(&mut self, scan: &Scan) -> Query {
        let depth = self.random.below(3) as u32;
        Query::random(&mut self.random, depth, (scan.index != "old").then_some(self.metric))
    }

    pub(super) fn compare_search(&mut self, scan: &Scan) {
        let (query, random) = (self.query(scan), &mut self.random);
        let mut matches = scan.matches(&query);
        let (offset, count) = (pick(random, &[0, 0, 3]), pick(random, &[0, 1, 4, 10, 9999]));
        let mut options = format!("DIALECT {} LIMIT {offset} {count}", 1 + random.below(2));
        if random.below(2) == 0 {
            let (field, is_descending) = (pick(random, &["n", "n", "g", "c", "t", "u"]), random.below(2) == 0);
            options += &format!(" SORTBY {field} {}", if is_descending { "DESC" } else { "ASC" });
            let value = |document: &Document| {
                let (text, is_folded) = (document.get(field)?.first()?, field == "u" && scan.index != "json");
                Some((parse_quarters(text), if is_folded { text.to_lowercase() } else { text.clone() }))
            };
            if is_descending && scan.index != "old" {
                matches.reverse();
            }
            let mut ranked: Vec<_> = matches.iter().map(|found| (value(&found.1), *found)).collect();
            ranked.sort_by(|(one, _), (other, _)| compare(one.as_ref(), other.as_ref(), is_descending));
            matches = ranked.into_iter().map(|(_, found)| found).collect();
        } else if scan.index != "old" {
            let scores = self.checked_scores(scan, &query);
            matches.sort_by(|(one, _), (other, _)| scores[other].total_cmp(&scores[one]));
        }
        let keys = matches.iter().skip(offset).take(count).map(|(key, _)| key.clone());
        let expected: Vec<String> = [matches.len().to_string()].into_iter().chain(keys).collect();
        let case = format!("{} {:.300} {options}", scan.index, query.text());
        assert_eq!(self.search(scan, &query, &options), expected, "{case}");
        assert_eq!(self.search(scan, &query, &format!("{options} WITHOUTCOUNT"))[1..], expected[1..], "{case}");
        self.note(if matches.len() > 128 { "a long result" } else { "a short result" });
    }

    pub(super) fn checked_scores(&mut self, scan: &Scan, query: &Query) -> Map<String, f64> {
        let reply = self.search(scan, query, "WITHSCORES LIMIT 0 9999");
        let scores: Map<_, f64> =
            reply[1..].chunks(2).map(|it| (it[0].clone(), it[1].parse().expect("a score"))).collect();
        let statistics = Statistics::of(scan.documents.iter().map(|(_, document)| document));
        for (key, document) in scan.matches(query) {
            let (found, expected) = (scores[key], statistics.score(query, document));
            let agrees =
                if scan.is_swept { (found - expected).abs() < 1e-9 } else { (found > 0.0) == (expected > 0.0) };
            assert!(agrees, "{key} has {found} instead of {expected} in {} for {:.300}", scan.index, query.text());
            if scan.is_swept && found > 0.0 {
                self.note("an exact score");
            }
        }
        scores
    }

    fn search(&mut self, scan: &Scan, query: &Query, options: &str) -> Vec<String> {
        self.ask("FT.SEARCH", scan, &query.text(), &format!("NOCONTENT {options}"))
    }

    pub(super) fn ask(&mut self, command: &str, scan: &Scan, query: &str, options: &str) -> Vec<String> {
        let start = [command, scan.index, query, "PARAMS", "4", "0", TARGETS[0], "1", TARGETS[1]];
        call(&mut self.engine, &start.into_iter().chain(options.split(' ')).collect::<Vec<_>>())
    }
}

/// Missing values come last in both directions.
fn compare<T: Ord>(one: Option<T>, other: Option<T>, is_descending: bool) -> Ordering {
    match (one, other) {
        (Some(one), Some(other)) if is_descending => other.cmp(&one),
        (Some(one), Some(other)) => one.cmp(&other),
        (one, other) => one.is_none().cmp(&other.is_none()),
    }
}
