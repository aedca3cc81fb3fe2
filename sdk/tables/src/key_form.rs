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
        KeyForm::read(&mut Input(key.strip_prefix(KeyForm::COUNTS.start)?)).zip(Input(value).number())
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
        let (_, mut input) = split_expiry(record)?;
        let _owner = (input.number()?, input.number()?);
        KeyForm::read(&mut input)
    }

    fn read(input: &mut Input<'_>) -> Option<KeyForm> {
        let name = str::from_utf8(input.bytes()?).ok()?;
        KeyForm::new(name, input.number()?.try_into().ok()?, u32::from_le_bytes(input.array()?))
    }

    /// Returns `None` unless the name has 1 to 64 letters, digits, dashes and underscores.
    pub(crate) fn new(name: &str, encoding: u32, hash: u32) -> Option<KeyForm> {
        let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
        (is_plain && (1..=64).contains(&name.len())).then(|| KeyForm { name: name.to_owned(), encoding, hash })
    }
}

/// The record of a key whose type a module defines.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct KeyRecord<'a> {
    /// The encoded expiry; empty if the key has none.
    pub expiry: &'a [u8],
    /// The form of its value.
    pub form: KeyForm,
    /// The length of the names and values of all named parts.
    pub part_bytes: u64,
    /// Its value.
    pub value: StoredValue<'a>,
}

/// Where the value of a key is.
#[derive(Clone, Eq, PartialEq, Debug)]
pub enum StoredValue<'a> {
    /// In the record of the key.
    Short(&'a [u8]),
    /// In the records with these keys. Their table precedes the one with the counts.
    Long(Vec<[u8; 16]>),
}

impl<'a> KeyRecord<'a> {
    /// Returns `None` for any other record.
    pub fn decode(record: &'a [u8]) -> Option<KeyRecord<'a>> {
        /// The bits of a part's number that identify its first piece. The others count the rest.
        const FIRST_BITS: u32 = 48;
        let (expiry, mut input) = split_expiry(record)?;
        let (owner, _numbered) = (input.number()?, input.number()?);
        let (form, part_bytes) = (KeyForm::read(&mut input)?, input.number()?);
        let value = match input.number()? {
            0 => StoredValue::Short(input.0),
            part => {
                let first = part & ((1 << FIRST_BITS) - 1);
                let key = |piece| (u128::from(owner) << 64 | u128::from(piece)).to_be_bytes();
                StoredValue::Long((first..=first + (part >> FIRST_BITS)).map(key).collect())
            }
        };
        Some(KeyRecord { expiry, form, part_bytes, value })
    }
}

/// The encoded expiry of a key whose type a module defines, and the rest of its record.
fn split_expiry(record: &[u8]) -> Option<(&[u8], Input<'_>)> {
    let (expiry, rest) = match record {
        [14, rest @ ..] => (&[][..], rest),
        [15, rest @ ..] => rest.split_at_checked(8)?,
        _ => return None,
    };
    Some((expiry, Input(rest)))
}

/// The rest of a record that an engine has written.
pub(crate) struct Input<'a>(pub(crate) &'a [u8]);

impl<'a> Input<'a> {
    pub(crate) fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.0.split_off(..N)?.try_into().ok()
    }

    /// Reads a number in LEB128.
    pub(crate) fn number(&mut self) -> Option<u64> {
        let digits = self.0.split_off(..=self.0.iter().take(10).position(|byte| *byte < 0x80)?)?;
        Some(digits.iter().rfold(0, |number, byte| number << 7 | u64::from(byte & 0x7f)))
    }

    /// Reads bytes after their length.
    pub(crate) fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = self.number()?.try_into().ok()?;
        self.0.split_off(..length)
    }
}
