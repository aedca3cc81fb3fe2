//! Strings.

use crate::harness::{self, Dice};

#[test]
fn random_commands_are_answered_as_by_redis() {
    let words = [("key", "a|b|c"), ("value", "1|x|\"\"")];
    let step = |dice: &mut Dice| dice.step("SET,<key>,<value>|GET,<key>|GET", &words);
    harness::compare(20, |dice| (0..50).map(|_| step(dice)).collect());
}
