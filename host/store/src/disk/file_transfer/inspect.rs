//! Checks a sorted file from another node before the store adopts it.
//!
//! A matching checksum shows only that the file is what the sender has written. The store and
//! `lsm-tree` also rely on the order and the form of its records, so every block is decoded here,
//! where a panic of the library is an error.

use std::{path::Path, sync::Arc};

use lsm_tree::{InternalValue, SeqNo, Slice, table::filter::standard_bloom};

use crate::{
    KEY_BYTES_MAX, StoreError,
    disk::cursor::{self, Cursor},
    disk::error::{self, READING},
    disk::file_list::ListedFile,
    disk::meta::{self, META_KEY},
    disk::sorted_file::{FileFolder, SortedFile},
    disk::verify,
    key::PREFIX_BYTES,
};

/// The numbers of files and sequence numbers stay below this, so that counting on cannot overflow.
const NUMBER_MAX: u64 = 1 << 60;
/// The sizes and counts of a file stay below this, so that their sums cannot overflow.
const SIZE_MAX: u64 = 1 << 40;

/// The error for a transfer that cannot be used, for this reason.
pub(super) fn invalid(what: impl Into<String>) -> StoreError {
    StoreError::Snapshot { what: what.into() }
}

/// Checks a file in `folder`, and returns its last encoded key. Its keys must follow `after`. With
/// `applied`, the file must begin with the record of this applied index.
pub(super) fn check(
    folder: &Path,
    listed: &ListedFile,
    after: Option<&[u8]>,
    applied: Option<u64>,
) -> Result<Vec<u8>, StoreError> {
    if listed.number >= NUMBER_MAX || listed.added_seqno >= NUMBER_MAX {
        return Err(invalid("the number of a file is too high"));
    }
    verify::whole_file(folder, listed, READING).map_err(not_own_damage)?;
    let last_key = with_file(folder, listed, |file| {
        let is_next = after.is_none_or(|after| after < file.first_key());
        let has_index = match applied {
            Some(applied) => look_up(file, &META_KEY)?.is_some_and(|it| is_applied_index(&it, applied)),
            None => true,
        };
        let is_valid = is_next && has_index && has_valid_properties(file, listed) && has_valid_records(file)?;
        Ok(is_valid.then(|| file.last_key().to_vec()))
    })?;
    last_key.ok_or_else(|| invalid(format!("file {} has invalid records", listed.number)))
}

/// Returns the last encoded key of a file that was checked before.
pub(super) fn last_key(folder: &Path, listed: &ListedFile) -> Result<Vec<u8>, StoreError> {
    with_file(folder, listed, |file| Ok(file.last_key().to_vec()))
}

fn with_file<T>(
    folder: &Path,
    listed: &ListedFile,
    read: impl FnOnce(&Arc<SortedFile>) -> lsm_tree::Result<T>,
) -> Result<T, StoreError> {
    // With caches of its own, a rejected file leaves no blocks for the next file with its number.
    let files = FileFolder::new(folder.to_owned(), 0);
    match error::catch_panic(|| read(&files.open(listed, true)?)) {
        Ok(done) => done.map_err(|error| not_own_damage(error::classify(folder, READING, error))),
        Err(said) => Err(invalid(format!("lsm-tree cannot read file {}: {said}", listed.number))),
    }
}

/// The tables in use are intact, whatever is wrong with a file that arrives.
fn not_own_damage(error: StoreError) -> StoreError {
    if let StoreError::Corrupt { what } = error { invalid(what) } else { error }
}

fn is_applied_index(record: &InternalValue, applied: u64) -> bool {
    !record.is_tombstone() && record.value[..] == meta::meta(applied)
}

fn has_valid_properties(file: &SortedFile, listed: &ListedFile) -> bool {
    let properties = &file.metadata;
    let sizes = [file.data_bytes, file.disk_bytes(), properties.file_size, properties.item_count];
    file.id() == listed.number
        && sizes.iter().all(|size| *size < SIZE_MAX)
        && file.tombstone_count() <= properties.item_count
        && (listed.added_seqno..NUMBER_MAX).contains(&file.get_highest_seqno())
}

/// Whether the records are sorted, have keys of tables, and agree with the properties of the file.
fn has_valid_records(file: &Arc<SortedFile>) -> lsm_tree::Result<bool> {
    let numbers = file.oldest..=file.get_highest_seqno();
    let mut previous: Option<Slice> = None;
    for record in cursor::merged(vec![Cursor::new(std::slice::from_ref(file), &[])?]) {
        let record = record?.key;
        let key = &record.user_key[..];
        let is_in_order = previous.map_or_else(|| key == file.first_key(), |previous| previous[..] < *key);
        let has_form = key == META_KEY || (PREFIX_BYTES..=PREFIX_BYTES + KEY_BYTES_MAX).contains(&key.len());
        if !(is_in_order && has_form && numbers.contains(&record.seqno)) {
            return Ok(false);
        }
        previous = Some(record.user_key);
    }
    // Lookups also use the filter, and search the index and the blocks in another way.
    let has_ends = look_up(file, file.first_key())?.is_some() && look_up(file, file.last_key())?.is_some();
    Ok(has_ends && previous.is_some_and(|last| last[..] == *file.last_key()))
}

fn look_up(file: &SortedFile, encoded: &[u8]) -> lsm_tree::Result<Option<InternalValue>> {
    file.get(encoded, SeqNo::MAX, standard_bloom::Builder::get_hash(encoded))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::options::FileLayout;
    use lsm_tree::ValueType;

    /// Whether a file with these keys and a matching checksum passes.
    fn passes(keys: &[&[u8]], number: SeqNo, after: Option<&[u8]>, applied: Option<u64>) -> bool {
        let folder = outboard_test_support::temp_dir();
        let record = |key: &&[u8]| Ok(InternalValue::from_components(*key, meta::meta(7), number, ValueType::Value));
        let files = FileFolder::new(folder.path().to_owned(), 0);
        let written = files.write(&mut keys.iter().map(record), &|_| FileLayout::of_buffer(1 << 20)).expect("writes");
        match check(folder.path(), &written[0].listed(), after, applied) {
            Ok(_) => true,
            Err(StoreError::Snapshot { .. }) => false,
            Err(error) => panic!("{error}"),
        }
    }

    #[test]
    fn a_matching_checksum_is_not_enough() {
        let [a, b, c, d] = [&b"table-00a"[..], b"table-00b", b"table-00c", b"table-00d"];
        assert!(passes(&[&META_KEY, a, b], 1, None, Some(7)) && passes(&[b, c], 1, Some(a), None));
        assert!(!passes(&[&META_KEY, a], 1, None, Some(8)), "another applied index");
        assert!(!passes(&[a], 1, None, Some(7)), "no applied index");
        assert!(!passes(&[b, c], 1, Some(b), None), "it overlaps the previous file");
        assert!(!passes(&[a, c, b, d], 1, None, None), "it is not sorted");
        assert!(!passes(&[b"short"], 1, None, None), "a key has no table");
        assert!(!passes(&[a], NUMBER_MAX, None, None), "later sequence numbers could overflow");
    }
}
