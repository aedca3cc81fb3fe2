//! Reads what the layout `redis/3` stores about the keys whose type a module defines.
//! `engines/redis-commands/src/keyspace/custom.rs` writes these records.

use crate::description::INDEXED;
use std::ops::Range;

/// What a module must know to read the value of a key.
#[derive(Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub struct KeyForm {
    /// The stored name of the type.
    pub name: String,
    /// The number of the encoding.
    pub encoding: u32,
    /// A hash of the fields.
    pub hash: u32,
}

impl KeyForm {
    /// The keys of the records that count the keys of each form.
    pub const COUNTS: Range<&[u8]> = &[254]..&[255];

    /// For each database: its number, the table with its keys, and the table with their counts.
    pub fn databases() -> impl Iterator<Item = (u32, u32, u32)> {
        (0..16).map(|database| (database, (4 * database) | INDEXED, 4 * database + 3))
    }

    /// Decodes the record of a count.
    pub fn of_count(key: &[u8], value: &[u8]) -> Option<(KeyForm, u64)> {
        KeyForm::read(Input(key.strip_prefix(KeyForm::COUNTS.start)?)).zip(Input(value).number())
    }

    /// The key of its count.
    pub fn count_key(&self) -> Vec<u8> {
        let mut key = [KeyForm::COUNTS.start, &[self.name.len() as u8], self.name.as_bytes()].concat();
        let rests = std::iter::successors(Some(self.encoding), |rest| Some(rest >> 7).filter(|rest| *rest > 0));
        key.extend(rests.map(|rest| if rest < 0x80 { rest as u8 } else { rest as u8 | 0x80 }));
        key.extend(self.hash.to_le_bytes());
        key
    }

    /// The form in the record of a key, if a module defines its type.
    pub fn of_record(record: &[u8]) -> Option<KeyForm> {
        let ([14, rest @ ..] | [15, _, _, _, _, _, _, _, _, rest @ ..]) = record else { return None };
        let mut input = Input(rest);
        let _owner = (input.number()?, input.number()?);
        KeyForm::read(input)
    }

    fn read(mut input: Input<'_>) -> Option<KeyForm> {
        let name = str::from_utf8(input.bytes()?).ok()?;
        KeyForm::new(name, input.number()?.try_into().ok()?, u32::from_le_bytes(input.array()?))
    }

    /// Returns `None` unless the name has 1 to 64 letters, digits, dashes and underscores.
    pub(crate) fn new(name: &str, encoding: u32, hash: u32) -> Option<KeyForm> {
        let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
        (is_plain && (1..=64).contains(&name.len())).then(|| KeyForm { name: name.to_owned(), encoding, hash })
    }
}

/// The rest of a record that an engine has written.
pub(crate) struct Input<'a>(pub(crate) &'a [u8]);

impl<'a> Input<'a> {
    pub(crate) fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.0.split_off(..N)?.try_into().ok()
    }

    /// Reads a number in LEB128.
    fn number(&mut self) -> Option<u64> {
        let digits = self.0.split_off(..=self.0.iter().take(10).position(|byte| *byte < 0x80)?)?;
        Some(digits.iter().rfold(0, |number, byte| number << 7 | u64::from(byte & 0x7f)))
    }

    /// Reads bytes after their length.
    pub(crate) fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = self.number()?.try_into().ok()?;
        self.0.split_off(..length)
    }
}
