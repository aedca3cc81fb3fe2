//! The links between the source and the destinations of compaction rules.
//!
//! A link counts only while both series name each other. So nothing has to happen when one of them
//! is deleted, moved or not yet imported: its name in the other series is merely ignored.

use outboard_sdk::triggers::{Change, Event};
use outboard_sdk::{Error, ReadAccess, Result, Store};
use redis_commands as redis;

use crate::SERIES;
use crate::editor::{NO_EVENT, replace};
use crate::samples::Sample;
use crate::series::Series;

/// Returns the series at the other end of a link, which may have become a key of another type.
fn partner(store: &impl ReadAccess, key: &[u8]) -> Result<Option<Series>> {
    match SERIES.get(store, key) {
        Err(error) if error == Error::WRONG_TYPE => Ok(None),
        series => series,
    }
}

/// Removes the links that do not count. A link to a key that the user may not read stays.
pub(crate) fn prune(store: &impl ReadAccess, key: &[u8], series: &mut Series) -> Result<()> {
    let counts = |other: &[u8], names_key: fn(&Series, &[u8]) -> bool| -> Result<bool> {
        Ok(!redis::may_read_key(other) || partner(store, other)?.is_some_and(|other| names_key(&other, key)))
    };
    if let Some(source) = &series.source
        && !counts(source, |source, key| source.rule_for(key).is_some())?
    {
        series.source = None;
    }
    for rule in std::mem::take(&mut series.rules) {
        if counts(&rule.destination, Series::has_source)? {
            series.rules.push(rule);
        }
    }
    // No trigger has corrected the name if the key was renamed while the module was removed.
    series.name = key.to_vec();
    Ok(())
}

/// For `LATEST`: the result so far of the bucket that the source of a series has not yet closed.
pub(crate) fn latest(store: &impl ReadAccess, key: &[u8], series: &Series) -> Result<Option<Sample>> {
    let Some(source) = series.source.as_ref().filter(|source| redis::may_read_key(source)) else { return Ok(None) };
    Ok(partner(store, source)?.and_then(|source| source.rule_for(key)?.open.as_ref()?.result()))
}

/// The trigger for a series that arrives under a key, or leaves it. The links of a renamed series
/// follow it. A copy has no links, and neither has a series that is restored under another key.
pub(crate) fn follow(store: &mut Store, change: &Change) -> Result<()> {
    let key = change.key;
    store.wake(key, u64::MAX);
    // No command works on a damaged value, so it needs no links, and must not stop a deletion.
    let Ok(Some(mut series)) = SERIES.get(store, key) else { return Ok(()) };
    if series.name == key && !matches!(change.event, Event::Changed("copy_to")) {
        return Ok(());
    }
    let old = std::mem::replace(&mut series.name, key.to_vec());
    let source = series.source.take();
    let rules = std::mem::take(&mut series.rules);
    if matches!(change.event, Event::Changed("rename_to")) {
        if let Some(source) = source.filter(|source| source != key)
            && relink(store, &source, |source| rename_destination(source, &old, key))?
        {
            series.source = Some(source);
        }
        for rule in rules.into_iter().filter(|rule| rule.destination != key) {
            if relink(store, &rule.destination, |destination| rename_source(destination, &old, key))? {
                series.rules.push(rule);
            }
        }
    }
    replace(store, key, series, NO_EVENT)
}

/// Changes the other end of a link. Returns whether `change` has found the link there.
fn relink(store: &mut Store, key: &[u8], change: impl FnOnce(&mut Series) -> bool) -> Result<bool> {
    let Ok(Some(mut series)) = SERIES.get(store, key) else { return Ok(false) };
    let is_linked = change(&mut series);
    if is_linked {
        replace(store, key, series, NO_EVENT)?;
    }
    Ok(is_linked)
}

fn rename_source(destination: &mut Series, old: &[u8], new: &[u8]) -> bool {
    let is_linked = destination.has_source(old);
    destination.source = Some(new.to_vec());
    is_linked
}

fn rename_destination(source: &mut Series, old: &[u8], new: &[u8]) -> bool {
    // The renamed series has replaced whatever had its new name.
    source.rules.retain(|rule| rule.destination != new);
    let Some(rule) = source.rules.iter_mut().find(|rule| rule.destination == old) else { return false };
    rule.destination = new.to_vec();
    true
}
