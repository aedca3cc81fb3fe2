//! Names what a return to the old engine would lose of the writes of one entry.
//!
//! Each record that differs after a conversion back and forward is a loss. The rest of this module
//! decides whether the loss may be intended: the engine declares it, or the old layout has no place
//! for the value. A record that is missing, or a value that the old engine would get damaged, is a
//! mistake in the conversion.

use super::Direction;
use super::fields::field_loss;
use super::round_trip::{Place, RoundTrip};
use super::writes::{Found, Mirrored, blame, counted, differences, instead_of, paired};
use crate::halt::Halt;
use outboard_store::{Change, Table, Transaction};
use outboard_tables::{INDEX_TABLES, Spot, first_of};
use outboard_wire::conversion_check::{Loss, LossKind, Losses, TableName};
use std::collections::{BTreeMap, BTreeSet};

/// `known` is what earlier entries would lose.
pub(crate) fn after_switch(
    txn: &mut Transaction,
    Mirrored { active: new, standby: old }: Mirrored<'_>,
    [forward, back]: [&mut Direction; 2],
    known: &Losses,
) -> Result<Found, Halt> {
    let again = instead_of(txn, new, forward, old)?;
    let mut trip = RoundTrip { there: back, back: forward };
    let again = match again {
        Ok(again) => again,
        Err(error) => return blame(&mut trip, new, &error),
    };
    let written: BTreeSet<u32> = new.iter().map(|change| change.table.number()).collect();
    let mut fields = Fields { known, found: BTreeMap::new(), damaged: BTreeSet::new(), probes_left: PROBES_MAX };
    let (mut found, mut opaque) = (Found::new(), None);
    for (place @ (table, key), (value, returned)) in paired(new, &again) {
        if value == returned || trip.is_stuck() {
            continue;
        }
        if trip.there.exceptions.is_dropped(table) {
            // Engines declare the indexes of their rows as dropped.
            let is_index = (table - first_of(table)) / INDEX_TABLES == 1 && written.contains(&(table - INDEX_TABLES));
            let is_data = written.contains(&table) && !is_index && trip.there.holds_data(table);
            found.extend(is_data.then(|| counted(new, place, Loss::declared(key))));
            continue;
        }
        // A new record changes nothing if it is merged into one that had its value as a default.
        let alone = value.filter(|_| returned.is_none()).map(|value| trip.alone(place, value)).transpose()?;
        let alone = alone.and_then(Result::unwrap_or_default);
        let is_declared = trip.there.exceptions.gives_up(table);
        let intended =
            |why| if is_declared { Loss::declared(key) } else { Loss::of(LossKind::Unexplained, key, Some(why)) };
        let loss = match (value, returned.or(alone.as_deref())) {
            (value, returned) if value == returned => None,
            (None, _) => Some(intended("it does not exist, and would after another upgrade")),
            (Some(_), None) => trip.judge(place, value, None)?,
            (Some(value), Some(returned)) => {
                let unmerged = trip.there.passage.unmerged(table, key, value);
                let spots = trip.there.differences(table, key, [value, unmerged.as_deref().unwrap_or(returned)]);
                if spots.is_empty() || is_declared {
                    opaque.get_or_insert(place);
                    Some(intended(NO_PLACE))
                } else {
                    fields.judge(txn, &mut trip, place, [value, returned], &spots)?
                }
            }
        };
        found.extend(loss.map(|loss| counted(new, place, loss)));
    }
    if let Some((table, key)) = opaque {
        let loss = changes_again(txn, &mut trip, [old, &again], key)?;
        found.extend(loss.map(|loss| (TableName(table), Loss { records: 0, ..loss })));
    }
    found.extend(fields.found);
    found.retain(|(name, loss)| loss.records > 0 || !known.has(*name, loss.kind));
    Ok(found)
}

const NO_PLACE: &str = "the old layout cannot hold all of it";

/// One entry converts at most so many probes. The fields of further rows are named all the same.
const PROBES_MAX: u32 = 256;

/// The fields that the writes of one entry would lose.
struct Fields<'a> {
    known: &'a Losses,
    found: BTreeMap<TableName, Loss>,
    /// The tables in which this entry has found a damaged value.
    damaged: BTreeSet<u32>,
    probes_left: u32,
}

impl Fields<'_> {
    /// Notes the fields in which a record differs. Returns the loss of its table, unless these fields
    /// say all.
    fn judge(
        &mut self,
        txn: &mut Transaction,
        trip: &mut RoundTrip<'_>,
        place @ (table, key): Place<'_>,
        values @ [value, _]: [&[u8]; 2],
        spots: &[(Spot, String)],
    ) -> Result<Option<Loss>, Halt> {
        for (name, loss) in spots.iter().filter_map(|(spot, _)| field_loss(table, key, spot)) {
            self.found.entry(name).or_insert(Loss { records: 0, ..loss });
        }
        // The cluster's own conversion damages only maps and sets whose keys become equal.
        if trip.there.converter.is_none() {
            let merged = trip.there.passage.merged_entries(table, key, value);
            for (path, entry) in &merged {
                let loss = Loss { records: 0, ..Loss::of(LossKind::Unexplained, key, Some(entry)) };
                self.found.entry(TableName::of_field(table, path)).or_insert(loss);
            }
            let how =
                merged.first().map(|(path, entry)| format!("entries of {path} would merge, so that {entry} is lost"));
            return Ok(how.map(|how| Loss::of(LossKind::Changed, key, Some(&how))));
        }
        let mut damage = trip.there.passage.changed_field(table, key, values);
        let is_refused = self.damaged.contains(&table) || self.known.has(TableName(table), LossKind::Changed);
        for (spot, returned) in spots {
            if damage.is_none()
                && !is_refused
                && self.probes_left > 0
                && self.is_stored(txn, trip, place, value, spot)?
            {
                damage = Some(spot.describe_change(returned));
            }
        }
        self.damaged.extend(damage.is_some().then_some(table));
        let is_number = spots.iter().any(|(spot, _)| spot.path.is_empty());
        Ok(match damage {
            Some(how) => Some(Loss::of(LossKind::Changed, key, Some(&how))),
            None => is_number.then(|| Loss::of(LossKind::Unexplained, key, Some(NO_PLACE))),
        })
    }

    /// Whether another value at a spot of a new record would change the old records.
    fn is_stored(
        &mut self,
        txn: &mut Transaction,
        RoundTrip { there: back, back: forward }: &mut RoundTrip<'_>,
        (number, key): Place<'_>,
        value: &[u8],
        spot: &Spot,
    ) -> Result<bool, Halt> {
        for probe in back.probes(number, key, value, spot) {
            self.probes_left = self.probes_left.saturating_sub(1);
            let table = Table::engine(forward.generation, number);
            let change =
                Change { table, key: key.clone(), before: Some(value.to_vec().into()), after: Some(probe.into()) };
            // An error may only mean that the probe is no valid row. A loop must not be repeated.
            let effect = txn.what_if(|txn| back.effect(txn, &[change]))?.unwrap_or_default();
            if back.take_stuck() || effect.iter().any(|change| !forward.exceptions.is_dropped(change.table.number())) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Finds swapped fields in records that only the engine can decode: converting the changes that
/// have come back (`again`) must have the same result as the first time (`old`).
pub(super) fn changes_again(
    txn: &mut Transaction,
    RoundTrip { there: back, back: forward }: &mut RoundTrip<'_>,
    [old, again]: [&[Change]; 2],
    key: &[u8],
) -> Result<Option<Loss>, Halt> {
    let twice = instead_of(txn, old, back, again)?;
    // The exceptions are copied only if there is any difference.
    let differs = twice.as_deref() != Ok(old)
        && differences(old, twice.as_deref().unwrap_or_default(), &forward.exceptions.exact()).next().is_some();
    Ok(differs.then(|| Loss::of(LossKind::Changed, key, twice.as_ref().err().map(String::as_str))))
}
