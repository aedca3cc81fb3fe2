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
use outboard_tables::Spot;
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
    let mut fields = Fields { known, are_stored: BTreeMap::new(), found: Found::new() };
    let (mut found, mut opaque) = (Found::new(), None);
    for (place @ (table, key), (value, returned)) in paired(new, &again) {
        if value == returned || trip.is_stuck() {
            continue;
        }
        if trip.there.exceptions.is_dropped(table) {
            let is_data = written.contains(&table) && trip.there.holds_data(table);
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
            // A counter that is 0 is the same as none.
            (Some(_), None) => trip.judge(place, value, None)?.filter(|loss| loss.kind != LossKind::Unexplained),
            (Some(value), Some(returned)) => {
                let spots = trip.there.differences(table, key, [value, returned]);
                if spots.is_empty() || is_declared {
                    opaque.get_or_insert(place);
                    Some(intended(NO_PLACE))
                } else {
                    fields.judge(txn, &mut trip, place, [value, returned], spots)?
                }
            }
        };
        found.extend(loss.map(|loss| counted(new, place, loss)));
    }
    if let Some((table, key)) = opaque {
        let loss = changes_again(txn, &mut trip, [old, &again], key)?;
        found.extend(loss.map(|loss| (TableName(table), Loss { records: 0, ..loss })));
    }
    found.append(&mut fields.found);
    Ok(found)
}

const NO_PLACE: &str = "the old layout cannot hold all of it";

/// The fields that the writes of one entry would lose.
struct Fields<'a> {
    known: &'a Losses,
    /// Whether the old records depend on each of them.
    are_stored: BTreeMap<TableName, bool>,
    found: Found,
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
        spots: Vec<(Spot, String)>,
    ) -> Result<Option<Loss>, Halt> {
        // The cluster's own conversion damages nothing.
        let is_engines = trip.there.converter.is_some();
        let mut damage = is_engines.then(|| trip.there.passage.changed_field(table, key, values)).flatten();
        let was_damaged = self.known.tables.get(&TableName(table)).is_some_and(|it| it.kind != LossKind::Unexplained);
        for (spot, returned) in &spots {
            let name = TableName::of_field(table, &spot.path);
            if !self.are_stored.contains_key(&name) {
                let is_new = !self.known.tables.contains_key(&name);
                self.found.extend(field_loss(table, key, spot).filter(|_| is_new));
                self.are_stored
                    .insert(name, is_engines && (is_new || was_damaged) && is_stored(txn, trip, place, value, spot)?);
            }
            damage = damage.or_else(|| self.are_stored[&name].then(|| spot.describe_change(returned)));
        }
        let is_number = spots.iter().any(|(spot, _)| spot.path.is_empty());
        Ok(match damage {
            Some(how) => Some(Loss::of(LossKind::Changed, key, Some(&how))),
            None => is_number.then(|| Loss::of(LossKind::Unexplained, key, Some(NO_PLACE))),
        })
    }
}

/// Whether another value at a spot of a new record would change the old records.
fn is_stored(
    txn: &mut Transaction,
    RoundTrip { there: back, back: forward }: &mut RoundTrip<'_>,
    (number, key): Place<'_>,
    value: &[u8],
    spot: &Spot,
) -> Result<bool, Halt> {
    for probe in back.probes(number, key, value, spot) {
        let table = Table::engine(forward.generation, number);
        let change = Change { table, key: key.clone(), before: Some(value.to_vec().into()), after: Some(probe.into()) };
        // No client has written the probe, so its failure means nothing.
        let effect = txn.what_if(|txn| back.effect(txn, &[change]))?.unwrap_or_default();
        if back.take_stuck() {
            break;
        }
        if effect.iter().any(|change| !forward.exceptions.is_dropped(change.table.number())) {
            return Ok(true);
        }
    }
    Ok(false)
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
