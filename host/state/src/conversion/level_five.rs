//! The check of writes after the switch at format levels 4 and 5, with which their logs are replayed.
//! It overlooks the loss of a field that the old engine lacks or calls differently.

use super::Direction;
use super::round_trip::RoundTrip;
use super::way_back::changes_again;
use super::writes::{Found, Mirrored, blame, counted, instead_of, paired};
use crate::halt::Halt;
use outboard_store::Transaction;
use outboard_wire::conversion_check::{Loss, LossKind};

pub(crate) fn after_switch(
    txn: &mut Transaction,
    Mirrored { active: new, standby: old }: Mirrored<'_>,
    forward: &mut Direction,
    back: &mut Direction,
) -> Result<Found, Halt> {
    let again = instead_of(txn, new, forward, old)?;
    let mut trip = RoundTrip { there: back, back: forward };
    let again = match again {
        Ok(again) => again,
        Err(error) => return blame(&mut trip, new, &error),
    };
    let (mut found, mut changed) = (Found::default(), None);
    for (place @ (table, key), values) in paired(new, &again) {
        match values {
            _ if trip.there.exceptions.is_dropped(table) || trip.is_stuck() => {}
            (Some(value), None) if !matches!(trip.alone(place, value)?, Ok(Some(_))) => {
                found.extend(trip.judge(place, Some(value), None)?.map(|loss| counted(new, place, loss)));
            }
            (Some(value), Some(returned)) if value != returned => {
                let field = trip.there.passage.changed_field(table, key, [value, returned]);
                match field.filter(|_| !trip.there.exceptions.gives_up(table)) {
                    Some(how) => found.push(counted(new, place, Loss::of(LossKind::Changed, key, Some(&how)))),
                    None => _ = changed.get_or_insert(place),
                }
            }
            _ => {}
        }
    }
    if let Some(place @ (_, key)) = changed {
        found.extend(changes_again(txn, &mut trip, [old, &again], key)?.map(|loss| counted(new, place, loss)));
    }
    Ok(found)
}
