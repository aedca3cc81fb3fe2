//! The footer of the payloads of DUMP and FUNCTION DUMP: the number of the version in two bytes,
//! and the checksum of everything before it in eight, both little-endian.

use crate::module::{self, TypeId};
use crate::{Dialect, Version, code, crc64};

/// Appends the footer.
pub fn seal(body: &mut Vec<u8>, version: Version) {
    body.extend(version.number.to_le_bytes());
    body.extend(crc64(0, body).to_le_bytes());
}

/// What the payload of a module's value has in addition to the fields, at most, in bytes.
pub const MODULE_FRAME_BYTES_MAX: usize = 21;

/// Returns the whole payload for the [fields](crate::module) of a module's value.
pub fn of_module(id: TypeId, fields: &[u8]) -> Vec<u8> {
    let mut copy = Vec::with_capacity(fields.len() + MODULE_FRAME_BYTES_MAX);
    copy.extend_from_slice(fields);
    around_fields(id, copy)
}

/// Like [`of_module`], within the memory of the fields.
pub fn around_fields(id: TypeId, mut fields: Vec<u8>) -> Vec<u8> {
    let mut head = vec![code::MODULE_VALUE];
    module::begin(&mut head, id).expect("a vector takes all bytes");
    fields.reserve_exact(MODULE_FRAME_BYTES_MAX);
    fields.splice(..0, head);
    module::end(&mut fields).expect("a vector takes all bytes");
    seal(&mut fields, Version::REDIS_7_2);
    fields
}

/// Returns what precedes the footer, unless the checksum is wrong or the version is unknown.
pub fn open(payload: &[u8]) -> Option<(&[u8], Version)> {
    checked(payload).filter(|(_, version)| version.is_known())
}

/// Like [`open`], for any version.
pub fn checked(payload: &[u8]) -> Option<(&[u8], Version)> {
    let (checked, checksum) = payload.split_last_chunk()?;
    let (body, number) = checked.split_last_chunk()?;
    let number = u16::from_le_bytes(*number);
    let dialect = if number < Version::VALKEY_9.number { Dialect::Redis } else { Dialect::Valkey };
    (crc64(0, checked) == u64::from_le_bytes(*checksum)).then_some((body, Version { dialect, number }))
}
