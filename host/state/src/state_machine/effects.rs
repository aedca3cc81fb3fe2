//! What follows from a successful command besides its writes: watchers end, clients that follow the
//! changes learn of it, and waiting clients are woken.

use super::StateMachine;
use super::batch::{Batch, outcome};
use super::commands::Decided;
use crate::halt::Halt;
use crate::keys::keys;
use outboard_sandbox::{Call, Done, Moment, Report, TransactionOutcome, key_hash, queue_key};
use outboard_wire::Blob;
use outboard_wire::changes::{Change, Effect, KeyEvent};
use outboard_wire::command::Owner;
use outboard_wire::context::Context;
use outboard_wire::hooks::{Hook, HookCall};

/// What an entry tells waiting clients.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Wake {
    /// This many clients can find something at the key with this hash.
    Key {
        /// The hash of the database and the key.
        key: u64,
        /// How many clients can find something there.
        count: u32,
    },
    /// Clients may find something at any key of this database, or of all.
    All(Option<u8>),
}

/// What watchers watch in addition, so that a change of a whole database ends only those with keys
/// in it. A watcher that has begun in database 0 has no such mark for it, as in released programs.
fn database_key(database: u8) -> u64 {
    key_hash(&[&b"\0database"[..], &[database]].concat())
}

/// The mark of a watcher that has begun in another database than 0.
fn elsewhere_key() -> u64 {
    key_hash(b"\0elsewhere")
}

impl StateMachine {
    /// Begins to watch keys. If the engine can tell when one of them expires, the watcher ends then.
    pub(super) fn watch(
        &mut self,
        at: Moment,
        (watcher, owner): (Option<u64>, &Owner),
        database: u8,
        keys: &[Blob<'_>],
        batch: &mut Batch,
    ) -> Result<Decided, Halt> {
        let component = self.applier.as_ref().map(|applier| applier.component());
        let mut until_ms = None;
        if component.is_some_and(|it| it.manifest().has_context && it.hook(Hook::BeforeWatch).is_some()) {
            let keys: Vec<&[u8]> = keys.iter().map(|key| key.0).collect();
            let command =
                Context { database, ..Context::default() }.attach(HookCall::BeforeWatch { keys: &keys }.words());
            let command: Vec<&[u8]> = command.iter().map(|word| &word[..]).collect();
            // If the engine can't tell, the transaction must not succeed.
            until_ms = Some(0);
            if let Some(TransactionOutcome::Done(done)) = self.run(&[Call { at, command: &command }], batch)? {
                let reply = str::from_utf8(&done[0].reply).ok().and_then(|reply| reply.strip_prefix(':'));
                until_ms = Some(reply.and_then(|number| number.trim_end().parse().ok()).unwrap_or(u64::MAX));
                self.on_done(at, (0, &command), &done[0], batch);
            }
        }
        let hashes = keys.iter().map(|key| queue_key(database, key.0));
        let is_elsewhere = watcher.map_or(database != 0, |watcher| self.watchers.has_key(watcher, elsewhere_key()));
        let hashes = hashes.chain((database != 0 || is_elsewhere).then(|| database_key(database)));
        let hashes = hashes.chain(is_elsewhere.then(elsewhere_key));
        let now_ms = self.applied_state.time_ms;
        Ok((outcome::CONTROL, self.watchers.watch_until(at.index, watcher, owner, hashes, now_ms, until_ms)))
    }

    /// Passes on what a command has reported. Unless its engine reports all keys, a command that has
    /// written is also assumed to have changed the keys among its arguments; if it has none and has
    /// reported none, any key. `number` counts the commands that the engine has run for the entry.
    pub(super) fn on_done(&mut self, at: Moment, (number, command): (usize, &[&[u8]]), done: &Done, batch: &mut Batch) {
        batch.key_stats.add(done.effects.stats);
        if !done.wrote && done.effects.is_empty() {
            return;
        }
        batch.layouts.extend_from_slice(&done.effects.layouts);
        let (Context { database, .. }, words) = Context::split(command);
        let applier = self.applier.as_ref().expect("an engine ran the command");
        let (component, spec) = (applier.component(), applier.spec_of(number));
        let unlisted = || component.leader_command(words).map_or("", |_| Hook::Run.command());
        let name = spec.map_or_else(unlisted, |spec| spec.name.as_str()).as_bytes();
        let watchers = &mut self.watchers;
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
}

/// Number of a command's reports in which each key among its arguments is looked for. A key that is
/// reported later is announced twice.
const REPORTS_SEARCHED_MAX: usize = 256;
