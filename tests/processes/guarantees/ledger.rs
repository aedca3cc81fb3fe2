//! The check of exactly-once: each write adds its ID to a list, which is compared with the
//! outcomes.

use super::client::{Call, Outcome};
use super::run::{Violations, assert_found};
use std::collections::BTreeMap;

/// Checks that `ledger` has every acknowledged write once, no refused write, and no write twice.
pub(super) fn check<'a>(writes: impl IntoIterator<Item = (&'a String, &'a Call)>, ledger: &[String]) -> Violations {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    ledger.iter().for_each(|id| *counts.entry(id).or_default() += 1);
    let mut violations = Vec::new();
    for (id, call) in writes {
        let what = match (counts.remove(id.as_str()).unwrap_or(0), &call.outcome) {
            (0, Outcome::Done(_)) => "an acknowledged write is lost",
            (1, Outcome::Refused(_)) => "a refused write has taken effect",
            (2.., _) => "a write has taken effect twice",
            (0 | 1, _) => continue,
        };
        violations.push(format!("{what}: {id} {call:?}"));
    }
    violations.extend(counts.keys().map(|id| format!("nobody has written this: {id}")));
    violations
}

#[test]
fn the_checker_rejects_wrong_histories() {
    let ids = ["a", "b", "c"].map(String::from);
    let calls = [Outcome::done(1), Outcome::Refused("ERR".into()), Outcome::Unknown].map(|it| Call::at(0, it));
    let check = |ledger: &str| check(ids.iter().zip(&calls), &ledger.chars().map(String::from).collect::<Vec<_>>());
    assert!(check("a").is_empty() && check("ca").is_empty());
    for (ledger, text) in [("c", "is lost"), ("ab", "refused"), ("acc", "twice"), ("ax", "nobody")] {
        assert_found(&check(ledger), text);
    }
}
