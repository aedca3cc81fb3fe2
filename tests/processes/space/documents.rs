//! Keys and values that resemble the jobs of a queue, for cases in which compression matters. The
//! benchmarks in `tests/versus` include this file too.

/// Size of a value, in bytes.
pub(crate) const VALUE_BYTES: usize = 1_000;

const WORDS: [&str; 16] = [
    "invoice",
    "shipment",
    "welcome",
    "reminder",
    "report",
    "export",
    "thumbnail",
    "webhook",
    "payment",
    "refund",
    "digest",
    "import",
    "cleanup",
    "renewal",
    "receipt",
    "survey",
];

/// Returns a different key for each number, in an order that is unrelated to that of the numbers.
pub(crate) fn key(number: u64) -> String {
    format!("job:{:016x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

/// Returns JSON with fixed names and random identifiers, numbers and words, cut off after
/// [`VALUE_BYTES`]. It has no spaces. `below` returns a random number below its argument.
pub(crate) fn value(mut below: impl FnMut(u64) -> u64) -> String {
    let word = |index: u64| WORDS[index as usize];
    let words = WORDS.len() as u64;
    let (class, queue, id, trace) = (word(below(words)), word(below(words)), below(u64::MAX), below(u64::MAX));
    let (time, user) = (1_790_000_000_000 + below(100_000_000), below(10_000_000));
    let mut json = format!(r#"{{"class":"jobs::{class}","queue":"{queue}","id":"{id:016x}","trace":"{trace:016x}","#);
    json += &format!(r#""retry":true,"created_at":{time},"email":"user{user}@example.com","items":["#);
    while json.len() < VALUE_BYTES {
        let (sku, kind, count, cents) = (below(1 << 32), word(below(words)), below(20), below(100_000));
        json +=
            &format!(r#"{{"sku":"{sku:08x}","kind":"{kind}","quantity":{count},"cents":{cents},"currency":"EUR"}},"#);
    }
    json.truncate(VALUE_BYTES);
    json
}
