//! Checks that every known bug in the list has a test or a reason, and that no test refers to an
//! unknown bug.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use outboard_model::regressions::{known, list, places};
use std::collections::BTreeSet;

#[test]
fn every_known_bug_has_a_test_or_a_reason_why_it_can_not_occur() {
    let known = known(&list().unwrap()).unwrap();
    let places = places().unwrap();
    let untested: Vec<_> = known
        .iter()
        .filter(|bug| bug.impossible.is_none() && !places.contains_key(&bug.id))
        .map(|bug| &bug.id)
        .collect();
    assert!(untested.is_empty(), "no test and no script refers to {untested:?}");
    let both: Vec<_> = known
        .iter()
        .filter(|bug| bug.impossible.is_some() && places.contains_key(&bug.id))
        .map(|bug| &bug.id)
        .collect();
    assert!(both.is_empty(), "these bugs have a test, but the list says that they can't occur: {both:?}");
}

#[test]
fn tests_refer_only_to_known_bugs_and_the_list_is_complete() {
    let known: BTreeSet<String> = known(&list().unwrap()).unwrap().into_iter().map(|bug| bug.id).collect();
    let unknown: Vec<_> = places().unwrap().into_keys().filter(|id| !known.contains(id)).collect();
    assert!(unknown.is_empty(), "the list does not contain {unknown:?}");
    for (topic, count) in [('E', 20), ('P', 4), ('R', 11), ('C', 25), ('M', 22), ('N', 13), ('D', 7)] {
        let missing: Vec<_> = (1..=count).map(|n| format!("{topic}{n}")).filter(|id| !known.contains(id)).collect();
        assert!(missing.is_empty(), "the list does not contain {missing:?}");
    }
    assert_eq!(known.len(), 102);
}
