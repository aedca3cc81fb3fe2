//! The layout `kv/1`, which `kv` and `kv-basic` use.
//!
//! | Table | Key                              | Value                                           |
//! |-------|----------------------------------|-------------------------------------------------|
//! | 0     | the client's key                 | `0` and the value; or `1`, expiry and the value |
//! | 1     | empty                            | number of records in table 0                    |
//! | 2     | expiry, the client's key         | empty                                           |
//! | 3     | hash (7 bytes), the client's key | empty                                           |
//! | 4     | empty                            | lower bound of all expiries in table 2          |
//!
//! An expiry is the last millisecond in which the key exists, since 1970. Except for the hash,
//! numbers have 8 bytes. They are big-endian in keys and little-endian in values.
//!
//! Tables 0, 1 and 3 are always consistent. Table 2 has an entry for every record that expires. It
//! may also have entries without such a record, because `kv-basic` does not update this table.
//! These entries are removed when their time comes.

use outboard_sdk::{Head, Reply, Table, reply, stable_hash};

pub(crate) const RECORDS: u32 = 0;
pub(crate) const COUNT: Table<u64> = Table::new(1);
pub(crate) const EXPIRY: u32 = 2;
pub(crate) const ORDER: u32 = 3;
pub(crate) const SWEPT: Table<u64> = Table::new(4);

/// Maximum length of a client's key, in bytes. The host accepts keys of almost 64 KiB, but the
/// store and tables 2 and 3 need a few bytes in addition to the client's key.
pub(crate) const KEY_BYTES_MAX: usize = (64 << 10) - 256;
/// Maximum length of a client's value, in bytes. The host accepts records that are slightly longer.
pub(crate) const VALUE_BYTES_MAX: usize = 1 << 20;
const _: () = assert!(EXPIRING_HEADER_BYTES <= 256, "the host accepts records that are 256 bytes longer than a value");

const PLAIN: u8 = 0;
const EXPIRING: u8 = 1;
const EXPIRING_HEADER_BYTES: usize = 9;

/// A record of table 0, in its stored form. As a reply it is the value, which is copied only then.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(crate) struct Record(Vec<u8>);

impl Record {
    /// Checks the layout, so that the other methods can rely on it.
    pub(crate) fn from_table(bytes: Vec<u8>) -> Record {
        let fits = match bytes.first() {
            Some(&PLAIN) => true,
            Some(&EXPIRING) => bytes.len() >= EXPIRING_HEADER_BYTES,
            Some(_) | None => false,
        };
        assert!(
            fits,
            "a record of table 0 does not have the layout kv/1: another command of this engine uses that table too; \
             give it tables of its own with `extends: kv_commands::ENGINE` in `engine!`"
        );
        Record(bytes)
    }

    /// Returns a record that has the right expiry, but only the beginning of its value.
    #[inline(always)]
    pub(crate) fn of_head(head: Head) -> Record {
        Record::from_table(head.bytes().to_vec())
    }

    pub(crate) fn new(value: &[u8], expires_ms: Option<u64>) -> Record {
        let mut bytes = Vec::with_capacity(EXPIRING_HEADER_BYTES + value.len());
        match expires_ms {
            None => bytes.push(PLAIN),
            Some(expires_ms) => {
                bytes.push(EXPIRING);
                bytes.extend_from_slice(&expires_ms.to_le_bytes());
            }
        }
        bytes.extend_from_slice(value);
        Record(bytes)
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.0
    }

    pub(crate) fn value(&self) -> &[u8] {
        if self.0[0] == PLAIN { &self.0[1..] } else { &self.0[EXPIRING_HEADER_BYTES..] }
    }

    pub(crate) fn expires_ms(&self) -> Option<u64> {
        if self.0[0] == PLAIN {
            return None;
        }
        let time = self.0[1..EXPIRING_HEADER_BYTES].try_into().expect("the header has eight bytes of time");
        Some(u64::from_le_bytes(time))
    }

    /// Whether the key exists at this time. As in Redis, it still exists in the millisecond of its
    /// expiry.
    pub(crate) fn is_live(&self, now_ms: u64) -> bool {
        self.expires_ms().is_none_or(|expires_ms| now_ms <= expires_ms)
    }
}

impl Reply for Record {
    fn write(&self, out: &mut Vec<u8>) {
        reply::write_bytes(out, self.value());
    }

    fn bytes_hint(&self) -> usize {
        self.0.len() + reply::FRAME_BYTES_MAX
    }
}

/// Returns a key of table 2. These keys are ordered by expiry.
pub(crate) fn expiry_key(expires_ms: u64, key: &[u8]) -> Vec<u8> {
    [&expires_ms.to_be_bytes(), key].concat()
}

/// Splits a key of table 2 into expiry and client's key.
pub(crate) fn split_expiry_key(bytes: &[u8]) -> (u64, &[u8]) {
    let (time, key) = bytes.split_first_chunk().expect("a key of table 2 begins with eight bytes of time");
    (u64::from_be_bytes(*time), key)
}

/// The position of a key in the scan order of table 3: 53 bits of its hash. Positions are also the
/// cursors of SCAN. All clients can store a number of 53 bits, even those that use floats.
pub(crate) fn scan_position(key: &[u8]) -> u64 {
    stable_hash(key) >> 11
}

/// The number of possible positions.
pub(crate) const PLACES: u64 = 1 << 53;

/// Greater than every position, but still a number of seven bytes.
pub(crate) const PLACE_MAX: u64 = (1 << 56) - 1;

/// Returns a position as the first bytes of a key of table 3.
pub(crate) fn place_bytes(place: u64) -> [u8; 7] {
    let [_, rest @ ..] = place.to_be_bytes();
    rest
}

/// Returns a key of table 3.
pub(crate) fn order_key(key: &[u8]) -> Vec<u8> {
    [&place_bytes(scan_position(key)), key].concat()
}

/// Splits a key of table 3 into position and client's key.
pub(crate) fn split_order_key(bytes: &[u8]) -> (u64, &[u8]) {
    let (place, key) = bytes.split_first_chunk().expect("a key of table 3 begins with seven bytes of hash");
    let [a, b, c, d, e, f, g] = *place;
    (u64::from_be_bytes([0, a, b, c, d, e, f, g]), key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_tells_its_value_and_its_time() {
        let plain = Record::new(b"v", None);
        assert_eq!((plain.bytes(), plain.value(), plain.expires_ms()), (&b"\x00v"[..], &b"v"[..], None));
        let expiring = Record::new(b"v", Some(258));
        assert_eq!(expiring.bytes(), b"\x01\x02\x01\0\0\0\0\0\0v");
        assert_eq!((expiring.value(), expiring.expires_ms()), (&b"v"[..], Some(258)));
        assert!(expiring.is_live(258) && !expiring.is_live(259) && plain.is_live(u64::MAX));
    }

    #[test]
    fn expiry_and_order_keys_are_split_into_their_parts() {
        assert_eq!(split_expiry_key(&expiry_key(7, b"k")), (7, &b"k"[..]));
        assert!(expiry_key(255, b"z") < expiry_key(256, b"a"));
        assert_eq!(split_order_key(&order_key(b"k")), (scan_position(b"k"), &b"k"[..]));
        assert!(scan_position(b"k") < PLACES);
    }

    #[test]
    #[should_panic(expected = "does not have the layout kv/1")]
    fn a_record_of_another_layout_causes_a_panic() {
        Record::from_table(b"\x02v".to_vec());
    }
}
