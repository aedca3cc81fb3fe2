//! What the keyspace knows about a hash whose fields expire: when the first one does, and whether
//! the key goes with the last one.
//!
//! Each such hash has exactly one empty record in the table of its database's state. Its key is the
//! byte 255, the first expiry of a field (8 bytes, big-endian), and the client's key.

use outboard_sdk::{Store, View};

use super::layout::{DatabaseTables, Record, split_expiry_key};
use super::sweep;
use outboard_lua::codec::Reader;

/// No position of the queue of garbage begins with this byte.
const FIRST_BYTE: u8 = 255;

/// The beginning of the body of such a hash: [`FieldTimes::FORM`], the two times (8 bytes each,
/// little-endian), and 1 if all fields expire, else 0.
#[derive(Copy, Clone)]
pub(crate) struct FieldTimes {
    pub(crate) first_ms: u64,
    pub(crate) last_ms: u64,
    pub(crate) all_expire: bool,
}

impl FieldTimes {
    /// No other form of a hash begins with this byte.
    pub(crate) const FORM: u8 = 3;

    #[inline(always)]
    pub(crate) fn of(record: &Record) -> Option<FieldTimes> {
        record.has_field_times().then(|| FieldTimes::decode(&mut Reader(&record.body()[1..])))
    }

    /// Reads what follows [`FieldTimes::FORM`].
    #[inline(never)]
    pub(crate) fn decode(reader: &mut Reader<'_>) -> FieldTimes {
        let [first_ms, last_ms] = [reader.array(), reader.array()].map(u64::from_le_bytes);
        FieldTimes { first_ms, last_ms, all_expire: reader.array() == [1] }
    }

    pub(crate) fn encode(self, out: &mut Vec<u8>) {
        out.push(FieldTimes::FORM);
        out.extend_from_slice([self.first_ms, self.last_ms].map(u64::to_le_bytes).as_flattened());
        out.push(self.all_expire.into());
    }

    /// Whether the hash has a field at this time.
    pub(super) fn has_field_at(self, now_ms: u64) -> bool {
        !self.all_expire || now_ms <= self.last_ms
    }
}

fn entry(first_ms: u64, key: &[u8]) -> Vec<u8> {
    [&[FIRST_BYTE][..], &first_ms.to_be_bytes(), key].concat()
}

/// Moves the entry of a key whose record is replaced, added or removed.
#[inline(never)]
pub(super) fn move_entry(store: &mut Store<'_>, key: &[u8], from: Option<FieldTimes>, to: Option<FieldTimes>) {
    let [from_ms, to_ms] = [from, to].map(|times| Some(times?.first_ms));
    if from_ms == to_ms {
        return;
    }
    let table = DatabaseTables::of(store.context().database).state;
    if let Some(from_ms) = from_ms {
        store.remove(table, &entry(from_ms, key));
    }
    if let Some(to_ms) = to_ms {
        store.put(table, &entry(to_ms, key), b"");
        if from_ms.is_none_or(|from_ms| to_ms < from_ms) {
            sweep::on_field_expiry(store, to_ms);
        }
    }
}

/// Returns the time and the client's key of the first entry from a time and a key on.
pub(super) fn first_from(view: View<'_>, start_ms: u64, key: &[u8]) -> Option<(u64, Vec<u8>)> {
    let table = DatabaseTables::of(view.context().database).state;
    let (entry, _) = view.scan(table, &entry(start_ms, key), None, 1).pop()?;
    let (first_ms, key) = split_expiry_key(&entry[1..]);
    Some((first_ms, key.to_vec()))
}
