//! Removes the fields that have expired, in small steps: in HOUSEKEEPING, in some of the commands
//! that set expiries, and before a command writes such a field.

use outboard_sdk::{Store, triggers};

use super::Hash;
use crate::keyspace::{Database, FieldTimes, Open, Slot, sweep};

/// The weight that a client's command removes at most. A short field weighs 1.
const WEIGHT_PER_WRITE: u32 = 256;
/// What finding and saving a hash weighs.
const HASH_WEIGHT: u32 = 3;

/// Removes expired fields of the selected database, and subtracts their weight from `left`.
pub(crate) fn step(store: &mut Store<'_>, left: &mut u32) {
    sweep::visit_due_hashes(store, left, &mut remove_oldest);
}

/// Takes a step in some log entries, so that fields cannot expire faster than they are removed.
pub(super) fn now_and_then(store: &mut Store<'_>) {
    if sweep::is_turn_of_fields(store) {
        store.tidy(|store| step(store, &mut { WEIGHT_PER_WRITE }));
    }
}

/// Removes expired fields of a key that a client begins to watch. Returns the first expiry of the
/// fields that are left.
pub(crate) fn before_watch(database: &mut Database<'_, '_>, slot: Slot<'_>) -> Option<u64> {
    let (key, first_ms) = (slot.key, FieldTimes::of(slot.record()?)?.first_ms);
    if first_ms >= database.store.now_ms() {
        return Some(first_ms);
    }
    remove_oldest(database, slot, WEIGHT_PER_WRITE);
    Some(FieldTimes::of(database.find_existing(key).record()?)?.first_ms)
}

/// Removes expired fields of a hash that has some, up to a weight. Returns the weight of its work.
fn remove_oldest(database: &mut Database<'_, '_>, slot: Slot<'_>, limit: u32) -> u32 {
    let record_weight = sweep::weight(slot.record().map_or(0, |record| 8 * record.bytes().len()));
    let expired_ms = slot.record().and_then(FieldTimes::of).map_or(0, |times| times.first_ms);
    let mut open = Open::<Hash>::of(slot).expect("only the fields of a hash expire");
    let (hash, mut parts) = open.edit(database);
    let weight = hash.remove_expired(&mut parts, limit);
    triggers::expiring(expired_ms, || database.save(&mut open, "hexpired"));
    HASH_WEIGHT + record_weight + weight
}

/// Removes those of these fields that have expired. A command calls it before it writes them.
#[inline(always)]
pub(super) fn before_write<'f>(
    database: &mut Database<'_, '_>,
    open: &mut Open<'_, Hash>,
    mut fields: impl Iterator<Item = &'f [u8]>,
) {
    if open.value.stored_expiries() > 0 {
        database.tidy(|database| remove_named(database, open, &mut fields));
    }
}

#[inline(never)]
fn remove_named(database: &mut Database<'_, '_>, open: &mut Open<'_, Hash>, fields: &mut dyn Iterator<Item = &[u8]>) {
    let (hash, mut parts) = open.edit(database);
    let removed = fields.filter(|field| hash.has_expired(&parts.read(), field) && hash.remove(&mut parts, field));
    if removed.count() > 0 {
        database.save(open, "hexpired");
    }
}
