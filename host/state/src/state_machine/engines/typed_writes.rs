//! Compares by value what the two engines of a trial write to the keys of modules' types.

use crate::key_types::is_redis;
use outboard_sandbox::Component;
use outboard_store::Change;
use outboard_tables::keys::{KeyRecord, LEDGER_TABLE, StoredValue};
use outboard_tables::{Description, KeyForm};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

/// The number of a table, and a key in it.
type Place<'a> = (u32, &'a [u8]);

/// The records that may differ although both engines have written the same values.
#[derive(Default)]
pub(super) struct SameValues {
    is_redis: bool,
    /// The records of keys, and of the pieces of their long values.
    records: BTreeSet<(u32, Vec<u8>)>,
}

impl SameValues {
    /// Compares the changes of the old and of the new engine.
    pub(super) fn of(engines: [&Component; 2], changes: [&[Change]; 2]) -> SameValues {
        if !engines.iter().all(|engine| is_redis(&engine.manifest().layout)) {
            return SameValues::default();
        }
        let by_place = |changes| -> BTreeMap<Place<'_>, &Change> {
            <[Change]>::iter(changes).map(|change| ((change.table.number(), &change.key[..]), change)).collect()
        };
        let (sides, mut records) = (changes.map(by_place), BTreeSet::new());
        for (&(table, key), change) in sides.iter().flatten() {
            let Some((_, _, counts)) = KeyForm::databases().find(|(_, keys, _)| *keys == table) else { continue };
            // An engine that writes what the key already has makes no change.
            let [Some(old), Some(new)] = sides.each_ref().map(|side| {
                KeyRecord::decode(side.get(&(table, key)).map_or(&change.before, |own| &own.after).as_deref()?)
            }) else {
                continue;
            };
            let parts = counts - 1;
            let values = value(&old, &sides[0], parts).zip(value(&new, &sides[1], parts));
            let is_same = |(one, other): (Cow<'_, [u8]>, Cow<'_, [u8]>)| {
                agree(engines.map(Component::tables), [(&old.form, &one), (&new.form, &other)])
            };
            if old.form != new.form && is_alike(&old, &new) && values.is_some_and(is_same) {
                records.insert((table, key.to_vec()));
                for record in [old, new] {
                    if let StoredValue::Long(pieces) = record.value {
                        records.extend(pieces.into_iter().map(|piece| (parts, piece.to_vec())));
                    }
                }
            }
        }
        SameValues { is_redis: true, records }
    }

    /// Whether a difference in this record means nothing. The counts follow from the keys.
    pub(super) fn covers(&self, table: u32, key: &[u8]) -> bool {
        let is_count =
            key.starts_with(KeyForm::COUNTS.start) && KeyForm::databases().any(|(.., counts)| counts == table);
        self.is_redis && (is_count || table == LEDGER_TABLE || self.records.contains(&(table, key.to_vec())))
    }
}

/// Whether two records are equal apart from their values.
fn is_alike(old: &KeyRecord<'_>, new: &KeyRecord<'_>) -> bool {
    (&old.form.name, old.expiry, old.part_bytes) == (&new.form.name, new.expiry, new.part_bytes)
}

/// The value of a record, unless it is long and these changes have not written it.
fn value<'a>(record: &KeyRecord<'a>, changes: &BTreeMap<Place<'_>, &Change>, parts: u32) -> Option<Cow<'a, [u8]>> {
    let pieces = match &record.value {
        StoredValue::Short(value) => return Some(Cow::Borrowed(value)),
        StoredValue::Long(pieces) => pieces,
    };
    let mut value = Vec::new();
    for piece in pieces {
        value.extend_from_slice(changes.get(&(parts, &piece[..]))?.after.as_deref()?);
    }
    Some(Cow::Owned(value))
}

/// Whether two values of different forms are equal as far as the descriptions let anyone tell.
fn agree(engines: [&Description; 2], [(old_form, old), (new_form, new)]: [(&KeyForm, &[u8]); 2]) -> bool {
    let shape = |form| engines.iter().rev().find_map(|engine| engine.key_shape(form)).flatten();
    shape(old_form).zip(shape(new_form)).is_none_or(|(one, other)| one.agrees(old, &other, new))
}
