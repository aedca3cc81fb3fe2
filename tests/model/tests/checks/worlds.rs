//! Searches the small version of every model completely.
#![allow(clippy::print_stdout, reason = "the number of states is part of the result")]

use outboard_model::models::{ALL, Size};

fn holds(name: &str) {
    let search = ALL.iter().find(|search| search.name == name).expect("the model exists");
    let result = search.run(Size::Small, 1);
    println!("{name}: {} states, {} steps, depth {}, {:?}", result.states, result.steps, result.depth, result.took);
    if let Some((property, path)) = result.violated {
        // `mutations` parses this line.
        panic!("property violated in {name}: {property}\n{path}");
    }
    assert!(result.states > 400, "the model has only {} states", result.states);
}

#[test]
fn three_voters() {
    holds("three-voters");
}

#[test]
fn slow_disks() {
    holds("slow-disks");
}

#[test]
fn added_voter() {
    holds("added-voter");
}

#[test]
fn two_changes() {
    holds("two-changes");
}

#[test]
fn replacement() {
    holds("replacement");
}

#[test]
fn reads() {
    holds("reads");
}

#[test]
fn wiped_voter() {
    holds("wiped-voter");
}

#[test]
fn damaged_voter() {
    holds("damaged-voter");
}

#[test]
fn the_tests_above_cover_all_models() {
    assert_eq!(ALL.len(), 8);
}
