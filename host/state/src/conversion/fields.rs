//! Looks at the fields of a conversion's source, where its engine describes them.

use super::Direction;
use super::round_trip::empty_tables;
use crate::halt::Halt;
use outboard_store::Change;
use outboard_tables::Spot;
use outboard_wire::conversion_check::{Loss, LossKind, TableName};
use std::collections::{BTreeMap, BTreeSet};

/// Without a conversion back, the fields of so many rows of each table are probed.
const PROBED_ROWS_MAX: u32 = 64;

/// The loss of a field. Its explanation is the value that would be lost.
pub(super) fn field_loss(table: u32, key: &[u8], Spot { path, value, .. }: &Spot) -> Option<(TableName, Loss)> {
    (!path.is_empty()).then(|| (TableName::of_field(table, path), Loss::of(LossKind::Unexplained, key, Some(value))))
}

impl Direction {
    /// Where a record differs from the one that has come back, as far as its description tells.
    pub(super) fn differences(&self, table: u32, key: &[u8], values: [&[u8]; 2]) -> Vec<(Spot, String)> {
        self.passage.source().table(table).and_then(|table| table.differences(key, values)).unwrap_or_default()
    }

    /// The same as losses.
    pub(super) fn lost_fields(
        &self,
        table: u32,
        key: &[u8],
        [value, returned]: [Option<&[u8]>; 2],
    ) -> impl Iterator<Item = (TableName, Loss)> {
        let spots = value.zip(returned).map(|values| self.differences(table, key, values.into())).unwrap_or_default();
        spots.into_iter().filter_map(move |(spot, _)| field_loss(table, key, &spot))
    }

    pub(super) fn probes(&self, table: u32, key: &[u8], value: &[u8], spot: &Spot) -> BTreeSet<Vec<u8>> {
        self.passage.source().table(table).map(|table| table.probes(key, value, spot)).unwrap_or_default()
    }
}

/// Finds the fields that a conversion without a way back ignores.
#[derive(Default)]
pub(super) struct IgnoredFields {
    /// The number of probed rows in each table.
    rows: BTreeMap<u32, u32>,
    /// `None` once a probe has changed the result of the conversion.
    fields: BTreeMap<TableName, Option<Loss>>,
}

impl IgnoredFields {
    pub(super) fn probe(&mut self, forward: &mut Direction, record: &Change) -> Result<(), Halt> {
        let (number, key, value) = (record.table.number(), &record.key, record.after.as_deref().unwrap_or_default());
        let Some(table) = forward.passage.source().table(number) else { return Ok(()) };
        let rows = self.rows.entry(number).or_default();
        if *rows == PROBED_ROWS_MAX || forward.exceptions.gives_up(number) || forward.exceptions.is_ignored(number) {
            return Ok(());
        }
        *rows += 1;
        let spots = table.spots(key, value);
        let own = forward.effect(&mut empty_tables(), std::slice::from_ref(record))?;
        for spot in spots.iter().filter(|_| own.is_ok()) {
            let Some((name, loss)) = field_loss(number, key, spot) else { continue };
            for probe in forward.probes(number, key, value, spot) {
                let loss = self.fields.entry(name).or_insert_with(|| Some(loss.clone()));
                let probe = Change { after: Some(probe.into()), ..record.clone() };
                if loss.is_some() && forward.effect(&mut empty_tables(), &[probe])? != own {
                    *loss = None;
                }
            }
        }
        forward.take_stuck();
        Ok(())
    }

    pub(super) fn into_losses(self) -> impl Iterator<Item = (TableName, Loss)> {
        self.fields.into_iter().filter_map(|(name, loss)| Some((name, loss?)))
    }
}
