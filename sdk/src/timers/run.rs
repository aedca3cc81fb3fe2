//! The commands with which the leader runs timers. They serve the interface `timers` of
//! `wit/engine.wit`.
//!
//! An engine cannot undo a part of a command's writes. So if a timer fails after an effect, the
//! whole step fails. The leader then runs one timer at a time, and reports the one that fails.

use super::limits;
use super::queue::{self, Head, Place, Queue, Timer};
use crate::args::{Args, FromArgs};
use crate::context::Context;
use crate::dispatch::find;
use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::extension::{Scope, TableRange, Trace, keys};
use crate::guest::limits::unwrap;
use crate::housekeeping::running;
use crate::reply::encode;
use crate::store::{Moment, ReadAccess, Store, View};
use crate::triggers::bound::Binding;
use crate::triggers::journal;
use crate::{Set, log};

/// Delay before the second attempt, and the longest between two, in milliseconds.
const RETRY_MS_MIN: u64 = 1_000;
const RETRY_MS_MAX: u64 = 300_000;
/// Maximum length of the stored reason for a failure, in bytes.
const REASON_BYTES_MAX: usize = 240;

/// The timer of a queue that runs next, among those of a base and all its extensions.
struct Next {
    tables: TableRange,
    place: Place,
    timer: Timer,
}

impl Next {
    fn of(view: &View<'_>, queue: Queue) -> Option<Next> {
        let first = |tables| {
            let (place, timer) = queue::first(&view.within(on(view.scope(), tables)), queue)?;
            Some(Next { tables, place, timer })
        };
        TableRange::levels(running(view.scope()).layout).filter_map(first).min_by_key(|next| next.place)
    }

    fn id(&self) -> Vec<u8> {
        format!("{}-{}-{}", self.place.at_ms, self.place.sequence, self.tables.stored(0)).into_bytes()
    }

    fn command(&self) -> String {
        let (_, words) = unwrap(self.timer.limited_command());
        words.first().map(|name| String::from_utf8_lossy(name).to_ascii_uppercase()).unwrap_or_default()
    }

    fn remove(&self, store: &mut Store<'_>, queue: Queue) {
        queue::remove_first(&mut store.within(on(store.scope(), self.tables)), queue, self.place, &self.timer);
    }

    /// Adds the timer, which was removed, to those that have failed.
    fn postpone(self, store: &mut Store<'_>, reason: &str) {
        let delay_ms = (RETRY_MS_MIN << self.timer.failures.min(16)).min(RETRY_MS_MAX);
        let reason = reason[..reason.floor_char_boundary(REASON_BYTES_MAX)].to_owned();
        log::warn(&format!(
            "the timer {} has failed, and runs again in {} s: {reason}",
            self.command(),
            delay_ms / 1000
        ));
        let timer = Timer { failures: self.timer.failures.saturating_add(1), reason, ..self.timer };
        let at_ms = store.now_ms().saturating_add(delay_ms);
        queue::add(&mut store.within(on(store.scope(), self.tables)), Queue::Failed, at_ms, &timer);
    }
}

fn on(scope: Scope<'_>, tables: TableRange) -> Scope<'_> {
    Scope { tables, ..scope }
}

fn take_queue(args: &mut Args) -> Result<Queue> {
    match args.keyword().as_deref() {
        Some(b"PENDING") => Ok(Queue::Pending),
        Some(b"FAILED") => Ok(Queue::Failed),
        Some(_) | None => Err(Error::SYNTAX),
    }
}

/// HOUSEKEEPING-TIMERS-DUE queue
pub(crate) fn due(view: &View<'_>, mut args: Args) -> Result<Vec<u8>> {
    Ok(state(view, take_queue(&mut args)?))
}

fn state(view: &View<'_>, queue: Queue) -> Vec<u8> {
    let head = |tables| Head::load(&view.within(on(view.scope(), tables)), queue);
    let heads: Vec<Head> = TableRange::levels(running(view.scope()).layout).filter_map(head).collect();
    let due_ms = heads.iter().map(|head| head.from.at_ms.min(i64::MAX as u64)).min();
    let count: u64 = heads.iter().map(|head| head.count).sum();
    let is_wanted = due_ms.is_some_and(|due_ms| due_ms <= view.now_ms() || queue == Queue::Failed);
    let next = is_wanted.then(|| Next::of(view, queue)).flatten();
    let (id, command, reason) = next.map(|next| (next.id(), next.command(), next.timer.reason)).unwrap_or_default();
    encode(&(due_ms, count, (id, command, reason)))
}

/// HOUSEKEEPING-TIMERS queue count reports-keys [id]
pub(crate) fn step(store: &mut Store<'_>, mut args: Args) -> Result<Vec<u8>> {
    let queue = take_queue(&mut args)?;
    let (count, reports_keys) = (u32::from_args(&mut args)?, u32::from_args(&mut args)? != 0);
    let only = args.take().ok();
    let (engine, now_ms, mut seeds) = (running(store.scope()), store.now_ms(), store.random());
    let mut changed_databases = Set::new();
    for _ in 0..count {
        let is_wanted = |next: &Next| next.place.at_ms <= now_ms && only.as_ref().is_none_or(|id| *id == next.id());
        let Some(next) = Next::of(&store.view(), queue).filter(is_wanted) else { break };
        next.remove(store, queue);
        let seed = seeds.next_u64();
        match while_bound(store, &next, |store| run(store, engine, &next, seed, reports_keys)) {
            Ran::Done => {}
            Ran::ChangedAnyKey => drop(changed_databases.insert(next.timer.database)),
            Ran::Rejected(error) => next.postpone(store, error.text()),
            Ran::Incomplete(error) => return Err(error),
        }
        journal::deliver(store)?;
    }
    changed_databases.into_iter().for_each(|database| store.select(database).notify_all());
    Ok(finish(store, queue))
}

/// HOUSEKEEPING-TIMERS-FAILED queue id reason
pub(crate) fn failed(store: &mut Store<'_>, mut args: Args) -> Result<Vec<u8>> {
    let (queue, id, reason) = (take_queue(&mut args)?, args.take()?, args.take()?);
    if let Some(next) = Next::of(&store.view(), queue).filter(|next| next.id() == id) {
        next.remove(store, queue);
        next.postpone(store, &String::from_utf8_lossy(&reason));
    }
    Ok(finish(store, queue))
}

fn finish(store: &mut Store<'_>, queue: Queue) -> Vec<u8> {
    for tables in TableRange::levels(running(store.scope()).layout) {
        queue::skip_removed(&mut store.within(on(store.scope(), tables)), queue);
    }
    state(&store.view(), queue)
}

/// How the command of a timer has ended.
enum Ran {
    Done,
    /// It has succeeded, and does not tell which keys it has changed.
    ChangedAnyKey,
    /// It has failed without an effect.
    Rejected(Error),
    /// It has failed, and the node has to undo its effects.
    Incomplete(Error),
}

/// Runs a timer, unless it is bound to a key that no longer derives it.
fn while_bound(store: &mut Store<'_>, next: &Next, run: impl FnOnce(&mut Store<'_>) -> Ran) -> Ran {
    let Some(binding) = Binding::of(&next.timer.name) else { return run(store) };
    let scope = on(store.scope(), next.tables);
    let context = Context { database: next.timer.database, ..Context::default() };
    let Some(timer) = binding.timer(&store.view().within(scope).with_context(context)) else { return Ran::Done };
    let ran = run(store);
    if let Ran::Rejected(_) | Ran::Incomplete(_) = ran {
        return ran;
    }
    if let Err(error) = journal::deliver(store) {
        return Ran::Incomplete(error);
    }
    let ended = binding.check_ended(&store.view().within(scope).with_context(context), &timer);
    ended.map_or_else(Ran::Incomplete, |()| ran)
}

fn run(
    store: &mut Store<'_>,
    engine: &Engine,
    Next { timer, tables, .. }: &Next,
    seed: u64,
    reports_keys: bool,
) -> Ran {
    let (limits, words) = unwrap(timer.limited_command());
    let begun = find(engine.commands, words).and_then(|command| {
        let (running, wrapped) = limits::begin(engine, limits, (command, words), *tables)?;
        Ok((command, running, find(engine.commands, &wrapped)?, wrapped))
    });
    let (command, _running, outermost, wrapped) = match begun {
        Ok(begun) => begun,
        Err(error) => return Ran::Rejected(error),
    };
    let trace = Trace::of_timer(command.name);
    let (moment, scope) = (Moment { seed, ..store.moment() }, Scope { trace: Some(&trace), ..store.scope() });
    let mut store =
        store.within(scope).at(moment).with_context(Context { database: timer.database, ..Context::default() });
    let error = match outermost.apply(&mut store, wrapped) {
        Ok(reply) if reply.starts_with(b"-") => Error::new(String::from_utf8_lossy(&reply[1..])),
        Ok(_) if reports_keys || !trace.has_effects() => return Ran::Done,
        // The node would assume the same if a client had sent the command.
        Ok(_) if command.arguments.keys.first == 0 => return Ran::ChangedAnyKey,
        Ok(_) => {
            keys(command.arguments.keys, &words[1..]).iter().for_each(|key| store.changed(key));
            return Ran::Done;
        }
        Err(error) => error,
    };
    // A cache may have changed without a write.
    if trace.has_effects() || engine.caches { Ran::Incomplete(error) } else { Ran::Rejected(error) }
}
