//! What a view of the tables tells about timers: the timers themselves, and which ones the engine
//! can run.

use super::reader::Reader;
use outboard_resp::Reply;
use outboard_sandbox::{CommandSpec, Sandbox, TableMap};
use outboard_state::state_machine::{Published, timer_tables};
use outboard_store::{RecordIter, StoreError};
use outboard_wire::hooks::{Hook, HookCall, TimerQueue};
use outboard_wire::tables::{TablesDetails, TimerScan};
use outboard_wire::timers::{Limits, TimerId};

const NO_ENGINE: &str = "the node does not have the engine yet; try again later";

pub(super) fn details(published: &Published) -> Result<TablesDetails, String> {
    let (active, component) = published.state.active.as_ref().zip(published.component.as_ref()).ok_or(NO_ENGINE)?;
    let manifest = component.manifest();
    let arguments = |spec: &CommandSpec| (spec.name.clone(), (spec.arguments_min, spec.arguments_max));
    Ok(TablesDetails {
        layouts: active.layouts.iter().cloned().collect(),
        format_level: published.state.format_level,
        databases: manifest.databases,
        runs_timers: component.hook(Hook::RunTimers).is_some(),
        checks_patterns: component.runs_timer_within(Limits { patterns: Some(b"*"), rules: None }),
        checks_rules: component.runs_timer_within(Limits { patterns: None, rules: Some(b"-@all") }),
        writes: manifest.listed_commands().filter(|spec| spec.writes).map(arguments).collect(),
    })
}

/// Whether the engine has a storage of its own, and timers in it. The host cannot list those, but the
/// engine counts them. This blocks.
pub(super) fn are_in_own_storage(sandbox: &Sandbox, published: &Published) -> Result<bool, StoreError> {
    let has_storage = published.state.active.as_ref().is_some_and(|active| active.engine.publishes.is_some());
    let counts = published.component.as_ref().is_some_and(|component| component.hook(Hook::TimersDue).is_some());
    let reader = if has_storage && counts { Reader::new(sandbox, published) } else { None };
    let Some(mut reader) = reader else { return Ok(false) };

    for queue in [TimerQueue::Pending, TimerQueue::Failed] {
        let state = reader.read_array(0, HookCall::TimersDue { queue }.words())?;
        let [_due_ms, count, ..] = &state[..] else { return Ok(true) };
        if *count != Reply::Integer(0) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Merges the queues of all parts. Each key follows the number of its table.
pub(super) fn records(published: &Published, scan: TimerScan) -> Result<RecordIter, String> {
    let active = published.state.active.as_ref().ok_or(NO_ENGINE)?;
    let map = TableMap::of(&*published.view, published.state.generation).map_err(|error| error.to_string())?;
    let mut queues = Vec::new();
    for table in timer_tables(&active.layouts) {
        for is_failed in [true, false].into_iter().filter(|is_failed| *is_failed || !scan.is_only_failed) {
            let at = |at_ms| TimerId { at_ms, sequence: 0, table, is_failed };
            let end = scan.last_ms.checked_add(1).map_or_else(|| at(0).queue_end().to_vec(), |end_ms| at(end_ms).key());
            let range = published.view.clone().range(map.table_of(table), &at(scan.first_ms).key(), Some(&end), false);
            let identified = range.filter_map(move |record| {
                record.map(|(key, value)| TimerId::of(table, &key).map(|id| (id, value))).transpose()
            });
            queues.push(identified.peekable());
        }
    }
    Ok(Box::new(std::iter::from_fn(move || {
        // An error has no id, and so comes first.
        let firsts =
            queues.iter_mut().filter_map(|queue| Some((queue.peek()?.as_ref().ok().map(|(id, _)| *id), queue)));
        let next = firsts.min_by_key(|(id, _)| *id)?.1.next()?;
        let key = |id: TimerId| [&id.table.to_be_bytes()[..], &id.key()].concat().into();
        Some(next.map(|(id, value)| (map.table_of(id.table), key(id), value)))
    })))
}
