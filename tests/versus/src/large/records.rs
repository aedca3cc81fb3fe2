//! The keys and values of the data set. A value follows from its record and its version, so that a
//! reply can be checked without a copy of the data.

use super::ycsb::{Random, fnv};

/// The size of YCSB's ten fields of 100 bytes.
pub(super) const VALUE_BYTES: usize = 1_000;
/// Size of the text from which values are cut. It is so much larger than a block of a table that
/// the values of a block hardly ever overlap.
const TEXT_BYTES: usize = 8 << 20;
const HEAD: &str = r#"{"version":"#;
const WORDS: [&str; 8] = ["kettle", "lantern", "saddle", "compass", "blanket", "ladder", "mirror", "basket"];
const STATES: [&str; 3] = ["ordered", "shipped", "returned"];

pub(super) struct Records {
    pub(super) count: u64,
    /// JSON objects that LZ4 compresses to about half.
    text: String,
}

impl Records {
    pub(super) fn new(count: u64) -> Records {
        let (mut text, mut random) = (String::new(), Random::new(0));
        while text.len() < TEXT_BYTES + VALUE_BYTES {
            let (token, mut below) = (random.next(), |end: usize| random.next() as usize % end);
            let (name, state) = (WORDS[below(WORDS.len())], STATES[below(STATES.len())]);
            let (article, count, euros, cents) = (below(1_000_000), below(20), below(500), below(100));
            text += &format!(r#"{{"token":"{token:016x}","article":{article},"name":"{name}","#);
            text += &format!(r#""count":{count},"price":{euros}.{cents:02},"state":"{state}"}},"#);
        }
        Records { count, text }
    }

    /// The value of a record. The load writes version 0.
    pub(super) fn value(&self, record: u64, version: u64) -> String {
        let mut value = String::with_capacity(VALUE_BYTES);
        value += &format!(r#"{HEAD}{version},"record":{record},"items":["#);
        let start = Random::new(fnv(record) ^ version).next() as usize % TEXT_BYTES;
        value += &self.text[start..][..VALUE_BYTES - value.len() - 2];
        value + "]}"
    }

    /// Returns the version of a value, or `None` if it is not a value of this record.
    pub(super) fn version(&self, record: u64, value: &[u8]) -> Option<u64> {
        let digits = value.strip_prefix(HEAD.as_bytes())?.split(|byte| *byte == b',').next()?;
        let version = str::from_utf8(digits).ok()?.parse().ok()?;
        (self.value(record, version).as_bytes() == value).then_some(version)
    }
}

/// The key of a record, as in YCSB. Consecutive records are far apart in the order of keys.
pub(super) fn key(record: u64) -> String {
    format!("user{}", fnv(record))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_value_of_the_record_has_a_version() {
        let records = Records::new(10);
        let mut value = records.value(7, 3).into_bytes();
        assert_eq!((value.len(), records.version(7, &value)), (VALUE_BYTES, Some(3)));
        assert_eq!(records.version(8, &value), None);
        value[500] ^= 1;
        assert_eq!(records.version(7, &value), None);
    }
}
