//! Finds the data of a view that is no key, and that an RDB file would therefore lack.

use super::export::Pages;
use super::{tables, timers};
use outboard_state::inventory::Inventory;
use outboard_state::state_machine::Published;
use outboard_wire::tables::TimerScan;
use outboard_wire::timers::Timer;

/// Names the first kind of such data. This blocks.
pub(super) fn find(published: &Published, pages: &mut Pages) -> Result<Option<&'static str>, String> {
    let (_, info) = tables::describe(published)?;
    let used = tables::used(published).map_err(|error| error.to_string())?;
    let inventory = Inventory::of(&info, &used, true);

    Ok(if inventory.has_tables() {
        Some("the tables of the engine")
    } else if inventory.has_timers && has_own_timers(published)? {
        Some("the timers")
    } else if inventory.has_search && has_indexes(published, pages)? {
        Some("the search indexes")
    } else {
        None
    })
}

/// Whether there is a timer that no key stands for, and that is not for the engine's upkeep.
fn has_own_timers(published: &Published) -> Result<bool, String> {
    for record in timers::records(published, TimerScan::ALL)? {
        let (_, _, value) = record.map_err(|error| error.to_string())?;
        // The time does not matter here.
        if Timer::from_value(0, &value).is_none_or(|timer| !timer.is_bound() && !timer.is_internal()) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn has_indexes(published: &Published, pages: &mut Pages) -> Result<bool, String> {
    let details = timers::details(published)?;
    for database in (0..=u8::MAX).take(details.databases as usize) {
        if pages.has_indexes(database).map_err(|error| error.to_string())? {
            return Ok(true);
        }
    }
    Ok(false)
}
