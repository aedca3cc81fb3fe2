//! Checks that every known bug in the list has a test or a reason, and that no test refers to an
//! unknown bug.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use outboard_model::regressions::{known, list, of_script, of_tests, places};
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

#[test]
fn only_ids_at_the_start_of_a_test_name_count() {
    let ids = |text| of_tests(text).into_iter().map(|(id, _)| id).collect::<Vec<_>>();
    assert_eq!(ids("#[test]\nfn d6_r10_all_is_well_with_e5() {"), ["D6", "R10"]);
    assert_eq!(ids("#[tokio::test]\n    async fn n1_it_is() {"), ["N1"]);
    assert!(ids("fn d6_helps() {").is_empty());
    assert!(ids("#[test]\nfn seed_d6() {").is_empty());
    assert!(ids("// REGRESSIONS E5").is_empty());
}

#[test]
fn only_ids_at_the_start_of_a_script_count() {
    let ids = |text| of_script(text).into_iter().map(|(id, _)| id).collect::<Vec<_>>();
    assert_eq!(ids("# E17 E18. Nodes that meet.\n# C1. No."), ["E17", "E18"]);
    assert!(ids("# As in C4. Something.").is_empty());
    assert!(ids("cluster nodes=3").is_empty());
}

#[test]
fn a_list_with_a_malformed_line_is_rejected() {
    assert_eq!(known("# x\n\nE1  Holds. -- Never here.").unwrap()[0].impossible.as_deref(), Some("Never here."));
    assert!(known("E1  Once.\nE1  Twice.").is_err());
    assert!(known("X1  No theme.").is_err());
    assert!(known("E1").is_err());
}
