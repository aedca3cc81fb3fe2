//! The footer of the payloads of DUMP and FUNCTION DUMP: the number of the version in two bytes,
//! and the checksum of everything before it in eight, both little-endian.

use crate::{Dialect, Version, crc64};

/// Appends the footer.
pub fn seal(body: &mut Vec<u8>, version: Version) {
    body.extend(version.number.to_le_bytes());
    body.extend(crc64(0, body).to_le_bytes());
}

/// Returns what precedes the footer, unless the checksum is wrong or the version is unknown.
pub fn open(payload: &[u8]) -> Option<(&[u8], Version)> {
    let (checked, checksum) = payload.split_last_chunk()?;
    let (body, number) = checked.split_last_chunk()?;
    let number = u16::from_le_bytes(*number);
    let dialect = if number < Version::VALKEY_9.number { Dialect::Redis } else { Dialect::Valkey };
    let version = Version { dialect, number };
    (version.is_known() && crc64(0, checked) == u64::from_le_bytes(*checksum)).then_some((body, version))
}
