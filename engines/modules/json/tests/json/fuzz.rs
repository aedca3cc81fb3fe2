//! Short, seeded runs of the fuzz targets, and of numbers.

use outboard_json::Document;
use outboard_json::fuzz::{json_path, json_stored, json_text};
use outboard_sdk::Random;

use crate::generate::{self, pick};

const PIECES: &[&str] = &[
    "\"",
    "'",
    "\\",
    "[",
    "]",
    "{",
    "}",
    ",",
    ":",
    " ",
    "\t",
    ".",
    "..",
    "-",
    "0",
    "00",
    "9999999999",
    "e",
    "E+1",
    "e-9",
    ".0",
    "\\u0041",
    "\\ud83d\\ude00",
    "\\ud800",
    "\\/",
    "\"A\":1,",
    "\"\\u0042\":[],",
    "null",
    "é",
    "\0",
    "$",
    "@",
    "?",
    "(",
    ")",
    "!",
    "=~'.'",
    "match(@,@)",
    "==[1,{'a':2}]",
    "length(",
    "9223372036854775807",
    "-9223372036854775808",
];

fn modified(random: &mut Random, text: String) -> Vec<u8> {
    let mut bytes = text.into_bytes();
    for _ in 0..random.below(4) {
        let start = random.below(bytes.len() as u64 + 1) as usize;
        let end = bytes.len().min(start + pick(random, &[0, 0, 0, 1, 3, 1000]));
        let piece = if random.below(4) == 0 { "" } else { pick(random, PIECES) };
        bytes.splice(start..end, piece.bytes());
    }
    bytes
}

/// Runs a target, and checks that it has seen both valid and invalid inputs.
fn run(target: fn(&[u8]) -> bool, input: impl Fn(&mut Random) -> Vec<u8>) {
    const TRIES: u64 = 10_000;
    let is_valid = |seed: &u64| {
        let bytes = input(&mut Random::new(*seed));
        std::panic::catch_unwind(|| target(&bytes)).unwrap_or_else(|_| panic!("input: {}", bytes.escape_ascii()))
    };
    let valid = (0..TRIES).filter(is_valid).count() as u64;
    assert!((TRIES / 10..TRIES * 9 / 10).contains(&valid), "{valid} inputs were valid");
}

fn document(random: &mut Random) -> Vec<u8> {
    let value = generate::value(random, 3);
    let text = if random.below(4) == 0 { format!("{value:#}") } else { value.to_string() };
    modified(random, text)
}

fn path(random: &mut Random) -> Vec<u8> {
    let path = generate::path(random).split_off(pick(random, &[0, 0, 1]));
    modified(random, path)
}

#[test]
fn texts_are_read_as_by_serde_json() {
    run(json_text, document);
}

#[test]
fn any_path_is_refused_or_matches_whole_values() {
    run(json_path, |random| [path(random), format!("\n{}", generate::value(random, 3)).into_bytes()].concat());
}

#[test]
fn a_malformed_document_causes_no_panic() {
    run(json_stored, |random| [path(random), b"\n".to_vec(), document(random)].concat());
}

#[test]
fn a_float_keeps_its_value_and_has_one_spelling() {
    let random = &mut Random::new(1);
    for _ in 0..20_000 {
        let digits = |random: &mut Random| random.next_u64() >> random.below(64);
        let (whole, fraction, width) = (digits(random) >> 20, digits(random), random.below(9) as usize);
        let any = f64::from_bits(random.next_u64() & !(1 << 52));
        let sign = pick(random, &["", "-"]);
        for text in [format!("{sign}{whole}.{fraction:0width$}"), format!("{any:e}")] {
            let value: f64 = text.parse().unwrap();
            let stored = String::from_utf8(Document::parse(text.as_bytes()).unwrap().into_text()).unwrap();
            assert_eq!(stored.parse::<f64>().map(f64::to_bits), Ok(value.to_bits()), "{text}");
            assert_eq!(stored, serde_json::Value::from(value).to_string(), "{text}");
        }
    }
}
