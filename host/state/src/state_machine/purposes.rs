//! Tells consumers from producers by their commands, which is how a full disk treats an engine before
//! contract 0.8. Such an engine declares no returns, so nothing else shows which writes hand out jobs.

use super::batch::Executed;
use crate::control::Purpose;
use outboard_sandbox::{Applier, Report, is_indexed, key_hash, queue_key};
use outboard_store::{StoreError, Transaction};
use outboard_wire::limits::TRACKING_COMMAND_GROWTH_MAX;
use outboard_wire::manifest::{WriteKind, runs_script};
use std::collections::BTreeSet;

/// Commands with this many words or more have the same form. It tells a lock from a cached value.
const FORM_WORDS_MAX: usize = 6;

/// Tells from the engine's declarations what an entry does for a queue. Commands without an effect
/// do not count. An event counts as a call of the command with its name, which shows what a script
/// has done.
pub(super) fn purpose(
    applier: &Applier,
    executed: Executed<'_>,
    txn: &Transaction,
    growth: u64,
) -> Result<Purpose, StoreError> {
    let Executed { calls, done, is_transaction, .. } = executed;
    let manifest = applier.component().manifest();
    let mut commands = BTreeSet::new();
    let mut events = BTreeSet::new();
    let mut has_taken = false;
    for (number, (call, done)) in calls.iter().zip(done).enumerate().filter(|(_, (_, done))| done.wrote) {
        let name = applier.spec_of(number).map_or(&b""[..], |spec| spec.name.as_bytes());
        commands.insert((name, call.command.words.len().min(FORM_WORDS_MAX)));
        for report in done.effects.reports() {
            if let Report::Event { event, .. } = report {
                events.insert(event);
            }
            // This is how such an engine reports a job that it has handed out without an event.
            has_taken |= matches!(report, Report::Wake { key, count: 0 } if key == queue_key(0, b""));
        }
    }
    let calls_one = |kind| commands.iter().any(|(name, _)| manifest.declares(name, kind));
    let reports_one = |kind| events.iter().any(|event| manifest.declares(&command_of(event), kind));
    if has_taken || calls_one(WriteKind::Takes) || reports_one(WriteKind::Takes) {
        return Ok(Purpose::Takes);
    }
    if calls_one(WriteKind::Feeds) {
        return Ok(Purpose::Feeds);
    }
    let has_script = commands.iter().any(|(name, _)| runs_script(name));
    // A script without events has only stored itself, or changed the state of a consumer.
    let tracks = calls_one(WriteKind::Tracks)
        || reports_one(WriteKind::Tracks)
        || has_script && events.is_empty() && !manifest.kinds.is_empty();
    // A script that reports the progress of a job appends to a stream too, but creates no key.
    if reports_one(WriteKind::Feeds) && (!tracks || creates_key(txn)?) {
        return Ok(Purpose::Feeds);
    }
    let is_plain_value = !is_transaction && !has_script && !events.is_empty() && growth > TRACKING_COMMAND_GROWTH_MAX;
    let only_frees = !commands.is_empty() && commands.iter().all(|(name, _)| manifest.declares(name, WriteKind::Frees));
    if !only_frees && (!tracks || is_plain_value) {
        return Ok(Purpose::Other);
    }
    let mut form = Vec::new();
    for (name, words) in commands.into_iter().chain(events.into_iter().map(|event| (event, 0))) {
        form.extend_from_slice(name);
        form.push(words as u8);
    }
    Ok(Purpose::Tracks { form: key_hash(&form) })
}

/// Returns the command that an event is named after, such as `xgroup|create` for `xgroup-create`.
fn command_of(event: &[u8]) -> Vec<u8> {
    event.iter().map(|byte| if *byte == b'-' { b'|' } else { *byte }).collect()
}

/// Whether the current entry adds a record to an indexed table, where engines keep their keys.
fn creates_key(txn: &Transaction) -> Result<bool, StoreError> {
    for (table, key, value) in txn.command_writes() {
        if is_indexed(table) && value.is_some() && txn.length_before_command(table, key)?.is_none() {
            return Ok(true);
        }
    }
    Ok(false)
}
