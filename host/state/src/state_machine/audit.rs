//! What an entry adds to the audit trail.
//!
//! Invariants: a write is recorded by the entry that runs it, and not by one that repeats or defers
//! it. A record has its number on every node, so which events count belongs to the format level.

use super::batch::{Batch, Decided, outcome};
use super::replicated::Replicated;
use crate::control::audit;
use outboard_raft::{Membership, NodeId};
use outboard_sandbox::{Effects, Report};
use outboard_store::StoreError;
use outboard_wire::access::Enrolled;
use outboard_wire::adapter::is_reserved;
use outboard_wire::audit::{Action, Actor, ActorKind, Category, Claim, Event, NoteBatch, OMITTED, Outcome, Record};
use outboard_wire::client::Response;
use outboard_wire::command::{Owner, TimestampedCommand};
use outboard_wire::engine_change::EngineChange;
use outboard_wire::hooks::Hook;
use outboard_wire::invocation::Invocation;
use outboard_wire::level::Feature;
use outboard_wire::manifest::runs_script;
use outboard_wire::packed::unpack;
use outboard_wire::sender::Caller;

/// The number of different events of one entry that keep their details, and their names.
const DETAILED_MAX: usize = 32;
const NAMED_MAX: usize = 96;

/// Adds an event of the current entry, or counts it with an equal one.
pub(super) fn add(batch: &mut Batch, mut event: Event) {
    let events = &mut batch.audited;
    let place = |event: &Event| events.iter().position(|it| (&it.action, it.outcome) == (&event.action, event.outcome));
    for (limit, name) in [(DETAILED_MAX, event.action.name.clone()), (NAMED_MAX, OMITTED.to_owned())] {
        if events.len() >= limit && place(&event).is_none() {
            event.action = Action::new(event.action.category, name).with([OMITTED]);
        }
    }
    match place(&event) {
        Some(place) => events[place].count += 1,
        None => events.push(event),
    }
}

/// Adds a command that the engine has run without an error, and what that command has reported.
#[cold]
pub(super) fn on_done(command: Invocation<'_>, effects: &Effects, own: Option<Action>, batch: &mut Batch) {
    let name = command.name();
    let actor = match command.sender().and_then(|sender| sender.caller) {
        Some(Caller::Client(name)) => Actor::new(ActorKind::Client, name),
        Some(user) => Actor::new(ActorKind::User, user.name()),
        None if Hook::of_command(name).is_some_and(Hook::is_for_leader) => Actor::CLUSTER,
        None => Actor::UNKNOWN,
    };
    let caller = if is_reserved(name) { "housekeeping".into() } else { String::from_utf8_lossy(name).to_uppercase() };
    let mut record = |action: Action| {
        let is_own = action.name == caller || own.as_ref().is_some_and(|own| own.name == action.name);
        add(batch, Action { within: (!is_own).then(|| caller.clone()), ..action }.by(actor.clone(), Outcome::Done));
    };
    let reported = || {
        effects.reports().filter_map(|report| {
            let Report::Audit { database, words } = report else { return None };
            Action::of_report(&unpack(words)?, database)
        })
    };
    // The engine knows more than the arguments say, such as the index behind an alias.
    own.clone()
        .filter(|own| reported().all(|it| it.name != own.name))
        .into_iter()
        .chain(reported())
        .for_each(&mut record);
    // Before contract 0.6, an engine tells only which databases a script has changed as a whole.
    let is_silent_script = runs_script(name) && reported().next().is_none();
    for report in effects.reports().filter(|_| is_silent_script) {
        if let Report::Database(database) = report {
            record(Action { database: Some(database), ..Action::new(Category::Data, "FLUSHDB or SWAPDB") });
        }
    }
}

/// Adds what the request of an entry has done or has failed to do, and names the actor of all events
/// so far.
#[inline(never)]
pub(super) fn on_request(stamped: &TimestampedCommand<'_>, (kind, response): &Decided, batch: &mut Batch) {
    let (commands, owner) = stamped.command.for_engine();
    if matches!(*kind, outcome::REJECTED | outcome::FAILED | outcome::WATCH_BROKEN) {
        // The error of a transaction may be that of another command.
        let error = if let (Response::Rejected(error), [_]) = (response, commands) { error.as_bytes() } else { b"" };
        let actions = commands.iter().filter_map(|words| Action::of_command(Invocation::decode(words)));
        actions.for_each(|action| on_error(action, error, batch));
    }
    if batch.audited.is_empty() && !matches!(*kind, outcome::CONTROL | outcome::FAILED) {
        return;
    }
    let Some(Claim { actor, node, action }) = Claim::decode(stamped.claim) else {
        if let Some(owner @ Owner::Client(_)) = owner {
            batch.audited.iter_mut().for_each(|event| event.actor = Actor::of_owner(owner));
        }
        return;
    };
    // A listener begins again if another one has changed the same user. A refused join is a login, which
    // its node records at a bounded rate.
    if let Some(mut action) = action.filter(|_| !matches!(response, Response::WatchFailed | Response::EnrolRefused(_)))
    {
        if let Response::Enrolled(Enrolled::Node { name, .. } | Enrolled::Client { name }) = response {
            action = action.with([name]);
        }
        add(batch, action.by(Actor::UNKNOWN, Outcome::of(response)));
    }
    batch.audited.iter_mut().for_each(|event| event.actor = actor.clone());
    batch.audited_node = (!batch.audited.is_empty()).then_some(NodeId(node));
}

/// Whether an entry has only found that the conversion which its request waits for is still running.
pub(super) fn is_repetition(state: &Replicated, (_, response): &Decided) -> bool {
    matches!(response, Response::EngineConverting(progress) if progress.records > 0)
        && state.applied.has(Feature::KeyShapes)
}

/// Adds a command that has failed with this error.
pub(super) fn on_error(action: Action, error: &[u8], batch: &mut Batch) {
    add(batch, action.by(Actor::UNKNOWN, if error.starts_with(b"NOPERM") { Outcome::Denied } else { Outcome::Failed }));
}

/// Adds the nodes whose part in the cluster changes with this membership.
pub(super) fn on_membership(state: &Replicated, new: &Membership, batch: &mut Batch) {
    let part = |of: &Membership, node: &NodeId| match (of.is_voter(*node), of.members().contains(node)) {
        (true, _) => "voter",
        (false, true) => "learner",
        (false, false) => "removed",
    };
    let old = &state.applied.membership;
    for node in old.members().union(&new.members()).filter(|node| part(old, node) != part(new, node)) {
        let details = [&state.control.directory.name_of(*node), part(new, node)];
        add(batch, Action::new(Category::Cluster, "membership").with(details).by(Actor::CLUSTER, Outcome::Done));
    }
}

/// Adds the end of a change of the engine, unless somebody has asked for it.
pub(super) fn on_change_ended(state: &Replicated, id: u64, batch: &mut Batch) {
    let change = state.control.changes.list().into_iter().find(|change| change.id == id);
    let is_requested = |event: &Event| event.category() == Category::Cluster;
    if let Some(change @ EngineChange { ended: Some(end), .. }) = &change
        && !batch.audited.iter().any(is_requested)
    {
        add(batch, Action::of_change_end(Some(change), end.keeps_new).by(Actor::CLUSTER, Outcome::Done));
    }
}

/// Stores the events of the current entry, after its other writes have entered the hash chain.
#[cold]
pub(super) fn save(state: &mut Replicated, batch: &mut Batch) -> Result<(), StoreError> {
    let (mut node, mut events) = (batch.audited_node.take(), Vec::from_iter(batch.audited.drain(..).map(|it| (it, 0))));
    if let Some(notes) = batch.notes.take()
        && audit::admit(&notes, &mut batch.txn)?
    {
        let NoteBatch { node: id, events: more, .. } = *notes;
        node = Some(NodeId(id));
        events.extend(more);
    }
    let real_ms = state.applied.time_ms.saturating_add(state.applied.behind_ms);
    for (event, age_ms) in events.into_iter().filter(|_| state.applied.has(Feature::Audit)) {
        let number = state.newest_audit_record + 1;
        let (index, time_ms) = (state.applied.position.index.0, real_ms.saturating_sub_signed(age_ms));
        let node = node.map(|node| state.control.directory.name_of(node));
        audit::append(&Record { number, index, time_ms, node, event }, &mut batch.txn)?;
        state.newest_audit_record = number;
    }
    batch.txn.commit_command();
    Ok(())
}
