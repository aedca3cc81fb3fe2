//! Judges single records that have not come back as they were, by converting them again on empty
//! tables.

use super::Direction;
use crate::halt::Halt;
use bytes::Bytes;
use outboard_store::{Change, MemoryStore, Store, Table, Transaction};
use outboard_wire::conversion_check::{Loss, LossKind};

/// A record: the number of its table, and its key.
pub(super) type Place<'a> = (u32, &'a Bytes);

/// The conversion of some records, and the opposite one.
pub(super) struct RoundTrip<'a> {
    pub(super) there: &'a mut Direction,
    pub(super) back: &'a mut Direction,
}

impl RoundTrip<'_> {
    /// Converts one record there and back. Returns its value if it comes back, or the error.
    pub(super) fn alone(
        &mut self,
        (table, key): Place<'_>,
        value: &[u8],
    ) -> Result<Result<Option<Bytes>, String>, Halt> {
        let table = Table::engine(self.back.generation, table);
        let record = Change { table, key: key.clone(), before: None, after: Some(Bytes::copy_from_slice(value)) };
        let mut txn = empty_tables();
        let returned = match self.there.effect(&mut txn, &[record])? {
            Ok(converted) => self.back.effect(&mut txn, &converted)?,
            Err(error) => Err(error),
        };
        let is_same = |found: &Change| (found.table, &found.key) == (table, key);
        Ok(returned.map(|returned| returned.into_iter().find(is_same).and_then(|found| found.after)))
    }

    /// Whether a conversion has looped, so that nothing more should be converted.
    pub(super) fn is_stuck(&self) -> bool {
        self.there.is_stuck || self.back.is_stuck
    }

    /// Whether [`RoundTrip::judge`] would convert anything.
    pub(super) fn needs_conversion(&self, table: u32, value: Option<&[u8]>, returned: Option<&[u8]>) -> bool {
        match (value, returned) {
            (Some(value), Some(returned)) => value != returned && self.there.exceptions.may_change(table),
            (Some(value), None) => value == ZERO && !self.there.exceptions.is_ignored(table),
            (None, _) => false,
        }
    }

    /// Compares the value of a record with the one that has come back.
    pub(super) fn judge(
        &mut self,
        place @ (table, key): Place<'_>,
        value: Option<&[u8]>,
        returned: Option<&[u8]>,
    ) -> Result<Option<Loss>, Halt> {
        if self.needs_conversion(table, value, returned) {
            match returned {
                // A field that is given up on purpose does not change again, but swapped fields do.
                Some(returned) if matches!(self.alone(place, returned)?, Ok(Some(again)) if again != returned) => {
                    return Ok(Some(Loss::of(LossKind::Changed, key, Some("and again with each conversion"))));
                }
                None if self.ignores(place)? => {
                    return Ok(Some(Loss::of(LossKind::Unexplained, key, Some(MAY_BE_COUNTER))));
                }
                Some(_) | None => {}
            }
        }
        Ok(self.there.exceptions.judge(table, value, returned).map(|kind| Loss::of(kind, key, None)))
    }

    /// Whether the conversion ignores a record whatever its value, as it does with a counter.
    fn ignores(&mut self, (table, key): Place<'_>) -> Result<bool, Halt> {
        let table = Table::engine(self.back.generation, table);
        let one = Change { table, key: key.clone(), before: None, after: Some(1_u64.to_le_bytes().to_vec().into()) };
        produces_nothing(self.there, &mut empty_tables(), &one)
    }
}

/// The value of a counter that a conversion does not store.
pub(super) const ZERO: [u8; 8] = [0; 8];
const MAY_BE_COUNTER: &str = "it is 0 and would be removed, which is right for a counter; declare its table as rebuilt";

pub(super) fn empty_tables() -> Transaction {
    Transaction::new(MemoryStore::new().view())
}

/// Whether a conversion ignores a record although nothing declares that. `empty` stays empty.
pub(super) fn produces_nothing(
    forward: &mut Direction,
    empty: &mut Transaction,
    record: &Change,
) -> Result<bool, Halt> {
    if forward.exceptions.is_ignored(record.table.number()) {
        return Ok(false);
    }
    // The real conversion has succeeded, so after an error the record only needs others beside it.
    let is_ignored = forward.convert(empty, std::slice::from_ref(record))?.is_ok() && empty.command_bytes() == 0;
    empty.rollback_command();
    Ok(is_ignored)
}
