//! Random documents and paths. Only the names of members contain capital letters.

use outboard_sdk::Random;
use serde_json::{Value, json};

pub(crate) fn pick<T: Clone>(random: &mut Random, choices: &[T]) -> T {
    choices[random.below(choices.len() as u64) as usize].clone()
}

pub(crate) fn name(random: &mut Random) -> &'static str {
    pick(random, &["A", "A", "B", "B", "C", "D\"}"])
}

pub(crate) fn index(random: &mut Random) -> i64 {
    random.below(9) as i64 - 4
}

pub(crate) fn value(random: &mut Random, levels: u32) -> Value {
    match random.below(if levels == 0 { 4 } else { 10 }) {
        0 => pick(random, &[json!(null), json!(true), json!(false)]),
        1 => json!(index(random)),
        2 => pick(random, &[json!(0.5), json!(2.0), json!(i64::MIN), json!(u64::MAX), json!(1)]),
        3 => json!(pick(random, &["", "x", "y", "],\\\"{", "a longer one: é\n\u{1}😀"])),
        4..7 => (0..random.below(5)).map(|_| value(random, levels - 1)).collect(),
        _ => (0..random.below(5)).map(|_| (name(random), value(random, levels - 1))).collect(),
    }
}

/// Returns a path of RFC 9535 other than the root.
pub(crate) fn path(random: &mut Random) -> String {
    format!("${}", segments(random, 2))
}

fn segments(random: &mut Random, filters: u32) -> String {
    let segment = |random: &mut Random| match random.below(8) {
        0 => pick(random, &[".A", ".B", "..A", "..B"]).to_owned(),
        1 | 2 => pick(random, &[".*", "..*"]).to_owned(),
        3 => format!("[{}, {}]", selector(random, filters), selector(random, filters)),
        4 | 5 => format!("..[{}]", selector(random, filters)),
        _ => format!("[{}]", selector(random, filters)),
    };
    (0..=random.below(5) / 2).map(|_| segment(random)).collect()
}

fn selector(random: &mut Random, filters: u32) -> String {
    let bound = |random: &mut Random| if random.below(2) == 0 { String::new() } else { index(random).to_string() };
    match random.below(if filters == 0 { 4 } else { 6 }) {
        0 => format!("'{}'", name(random)),
        1 => index(random).to_string(),
        2 => format!("{}:{}:{}", bound(random), bound(random), bound(random)),
        3 => "*".to_owned(),
        _ => format!("?{}", test(random, filters - 1)),
    }
}

fn test(random: &mut Random, filters: u32) -> String {
    let single = |random: &mut Random| pick(random, &["@", "@", "@.A", "@[0]", "@.B[1]", "$.A", "length(@)"]);
    match random.below(10) {
        0 => format!("{} && {}", test(random, filters), test(random, filters)),
        1 => format!("({} || {})", test(random, filters), test(random, filters)),
        2 => format!("!({})", test(random, filters)),
        3 => format!("{}{}", pick(random, &["@", "!@", "$"]), segments(random, filters)),
        4 => format!("{}(@{}) == 1", pick(random, &["count", "value"]), segments(random, filters)),
        5 => format!("{} {} {}", single(random), pick(random, &["==", "!=", "<"]), single(random)),
        _ => {
            let literal = pick(random, &["0", "2", "0.5", "-1", "'x'", "\"\""]);
            format!("{} {} {literal}", single(random), pick(random, &["==", "!=", "<", "<=", ">", ">="]))
        }
    }
}
