//! What follows from a successful command besides its writes: watchers end, clients that follow the
//! changes learn of it, and waiting clients are woken.

use super::audit;
use super::batch::{Batch, Wake};
use crate::control::{Watchers, database_key, elsewhere_key};
use crate::keys::keys;
use outboard_sandbox::{Applier, Call, Done, Report, key_hash, queue_key};
use outboard_wire::Blob;
use outboard_wire::audit::Action;
use outboard_wire::changes::{Change, Effect, KeyEvent};
use outboard_wire::hooks::Hook;

/// The hashes that a new or an existing watcher needs for these keys.
pub(super) fn watched_hashes(watchers: &Watchers, watcher: Option<u64>, database: u8, keys: &[Blob<'_>]) -> Vec<u64> {
    let is_elsewhere = watcher.map_or(database != 0, |watcher| watchers.has_key(watcher, elsewhere_key()));
    let hashes = keys.iter().map(|key| queue_key(database, key.0));
    let hashes = hashes.chain((database != 0 || is_elsewhere).then(|| database_key(database)));
    hashes.chain(is_elsewhere.then(elsewhere_key)).collect()
}

/// Passes on what a command has reported. Unless its engine reports all keys, a command that has
/// written is also assumed to have changed the keys among its arguments; if it has none and has
/// reported none, any key. `number` counts the commands that the engine has run for the entry.
pub(super) fn on_done(
    applier: &Applier,
    watchers: &mut Watchers,
    number: usize,
    call: &Call<'_>,
    done: &Done,
    batch: &mut Batch,
) {
    batch.key_stats.add(done.effects.stats);
    let mut audited = Action::of_command(call.command);
    if let Some(action) = audited.take_if(|_| done.reply.starts_with(b"-")) {
        audit::on_error(action, &done.reply[1..], batch);
    }
    if audited.is_some() || done.effects.is_sweeping {
        audit::on_done(call.command, &done.effects, audited, batch);
    }
    if !done.wrote && done.effects.is_empty() {
        return;
    }
    batch.layouts.extend_from_slice(&done.effects.layouts);
    let (at, database, words) = (call.at, call.command.context().database, call.command.words);
    let (component, spec) = (applier.component(), applier.spec_of(number));
    let unlisted = || component.leader_command(words).map_or("", |_| Hook::Run.command());
    let name = spec.map_or_else(unlisted, |spec| spec.name.as_str()).as_bytes();
    // The database whose keys the last change has listed as flushed.
    let mut flushed = None;
    let mut announce = |effect: Effect<Blob<'_>>, batch: &mut Batch| {
        match &effect {
            _ if watchers.is_idle() => {}
            Effect::Keys(keys) => keys.iter().for_each(|key| watchers.on_write(key_hash(key.0))),
            Effect::Events { database, events } => {
                events.iter().for_each(|event| watchers.on_write(queue_key(*database, event.key.0)));
            }
            Effect::AnyKey => watchers.on_write_anywhere(),
            Effect::Database(database) => {
                watchers.on_write(database_key(*database));
                if *database == 0 {
                    watchers.remove_all_without(elsewhere_key());
                }
            }
            Effect::Message { .. } => {}
        }
        let listed = std::mem::replace(&mut flushed, effect.flushed_database());
        if matches!(effect, Effect::Database(database) if listed == Some(database)) {
            return;
        }
        batch.add_change(Change { index: at.index, time_ms: at.time_ms, command: Blob(name), effect });
    };
    // Consecutive events in one database are one change.
    let mut pending: Option<Effect<Blob<'_>>> = None;
    let mut has_keys = false;
    for report in done.effects.reports() {
        let next = match report {
            Report::Event { database, event, key } => {
                has_keys = true;
                let event = KeyEvent { event: Blob(event), key: Blob(key) };
                if let Some(Effect::Events { database: same, events }) = &mut pending
                    && *same == database
                {
                    events.push(event);
                    continue;
                }
                let mut events: Vec<KeyEvent<Blob<'_>>> = std::mem::take(&mut batch.spare.events);
                events.push(event);
                Effect::Events { database, events }
            }
            Report::Database(database) => {
                has_keys = true;
                batch.wakes.push((at.index, Wake::All(Some(database))));
                Effect::Database(database)
            }
            Report::Message { channel, text } => {
                batch.announce(&[channel, text]);
                Effect::Message { channel: Blob(channel), text: Blob(text) }
            }
            Report::Audit { .. } | Report::Return { .. } | Report::Cancel { .. } => continue,
            Report::Wake { key, count } => {
                batch.announce(&[&key.to_le_bytes(), &count.to_le_bytes()]);
                batch.wakes.push((at.index, Wake::Key { key, count }));
                continue;
            }
        };
        pending.replace(next).into_iter().for_each(|effect| announce(effect, batch));
    }
    let assumes = done.wrote && !component.manifest().reports_keys;
    let positions = spec.map(|spec| &spec.keys).filter(|keys| assumes && keys.first != 0);
    let mut changed: Vec<Blob<'_>> = done.changed.iter().flatten().map(|key| Blob(key)).collect();
    let is_unknown = assumes && positions.is_none() && changed.is_empty() && !has_keys;
    if let Some(positions) = positions {
        let is_reported = |key: &&&[u8]| {
            let is_it = |report| matches!(report, Report::Event { key: reported, .. } if reported == **key);
            done.effects.reports().take(REPORTS_SEARCHED_MAX).any(is_it)
        };
        changed.extend(keys(positions, words).filter(|key| !is_reported(key)).map(|key| Blob(key)));
    }
    pending.into_iter().for_each(|effect| announce(effect, batch));
    if is_unknown || done.changed.is_none() || done.effects.lacks_events {
        announce(Effect::AnyKey, batch);
    } else if database != 0 && !changed.is_empty() {
        let event = name.to_ascii_lowercase();
        let events = changed.into_iter().map(|key| KeyEvent { event: Blob(&event), key }).collect();
        announce(Effect::Events { database, events }, batch);
    } else if !changed.is_empty() || positions.is_some() && !has_keys {
        announce(Effect::Keys(changed), batch);
    }
}

/// Number of a command's reports in which each key among its arguments is looked for. A key that is
/// reported later is announced twice.
const REPORTS_SEARCHED_MAX: usize = 256;
