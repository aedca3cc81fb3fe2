//! Finds the data of a view that is no key, and that an RDB file would therefore lack.

use super::reader::Reader;
use super::{tables, timers};
use outboard_sandbox::Sandbox;
use outboard_state::inventory::Inventory;
use outboard_state::state_machine::Published;
use outboard_wire::tables::TimerScan;
use outboard_wire::timers::Timer;

/// Names the first kind of such data. This blocks.
pub(super) fn find(sandbox: &Sandbox, published: &Published) -> Result<Option<&'static str>, String> {
    let (_, info) = tables::describe(published)?;
    let used = tables::used(sandbox, published).map_err(|error| error.to_string())?;
    let inventory = Inventory::of(&info, &used, true);

    Ok(if inventory.has_tables() {
        Some("the tables of the engine")
    } else if inventory.has_timers && has_own_timers(published)? {
        Some("the timers")
    } else if inventory.has_search && has_indexes(sandbox, published)? {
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

fn has_indexes(sandbox: &Sandbox, published: &Published) -> Result<bool, String> {
    // The tables of an extension stay when it is removed.
    let can_list = published.component.as_ref().is_some_and(|component| component.command(b"FT._LIST").is_some());
    let Some(mut reader) = Reader::new(sandbox, published).filter(|_| can_list) else { return Ok(false) };

    for database in (0..=u8::MAX).take(timers::details(published)?.databases as usize) {
        if !reader.read_array(database, vec!["FT._LIST".into()]).map_err(|error| error.to_string())?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}
