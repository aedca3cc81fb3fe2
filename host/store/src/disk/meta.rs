//! The two records that belong to no table: the first one with the format and the applied index,
//! and the last one.

use std::path::Path;

use bytes::Bytes;

use crate::{
    StoreError,
    disk::error::{self, OPENING},
};

/// Key of the record with the format and the applied index. It is shorter than a table number, so
/// it belongs to no table and sorts before all of them.
pub(super) const META_KEY: [u8; 1] = [0];

/// Key of a permanent, empty record in the highest table, after all others. Together with the first
/// record, it makes the oldest run span all keys. Earlier releases need this to merge newer runs
/// into it.
const LAST_KEY: [u8; 8] = [0xff; 8];

/// Format of the records. It is the first byte of the value of [`META_KEY`].
const FORMAT: u8 = 2;

/// Returns the first record of a database, with its encoded key.
pub(crate) fn first_record(applied: u64) -> (Bytes, Bytes) {
    (Bytes::copy_from_slice(&META_KEY), Bytes::copy_from_slice(&meta(applied)))
}

/// Returns the last record of a database, with its encoded key.
pub(crate) fn last_record() -> (Bytes, Bytes) {
    (Bytes::copy_from_slice(&LAST_KEY), Bytes::new())
}

pub(super) fn meta(applied: u64) -> [u8; 9] {
    let mut value = [FORMAT; 9];
    value[1..].copy_from_slice(&applied.to_le_bytes());
    value
}

pub(super) fn parse_meta(folder: &Path, value: &[u8]) -> Result<u64, StoreError> {
    let damaged = |what: &str| error::corrupt(folder, OPENING, what);
    match value.split_first() {
        Some((&FORMAT, applied)) => match applied.try_into() {
            Ok(applied) => Ok(u64::from_le_bytes(applied)),
            Err(_) => Err(damaged(&format!("the applied index has {} bytes", applied.len()))),
        },
        Some((found, _)) => Err(StoreError::Format { found: found.to_string(), known: FORMAT.to_string() }),
        None => Err(damaged("the record of the applied index is empty")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_applied_index_is_read_back_and_invalid_metadata_is_rejected() {
        let parse_meta = |value: &[u8]| super::parse_meta(Path::new("tables/1"), value);
        assert_eq!(parse_meta(&meta(0x0102_0304)).expect("parses"), 0x0102_0304);
        assert!(matches!(parse_meta(&[FORMAT + 1, 0]), Err(StoreError::Format { .. })));
        assert!(matches!(parse_meta(&[FORMAT, 0]), Err(StoreError::Corrupt { .. })));
        assert!(matches!(parse_meta(&[]), Err(StoreError::Corrupt { .. })));
    }
}
