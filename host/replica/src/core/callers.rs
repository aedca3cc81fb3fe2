//! The callers of commands.
//!
//! A listener names its user in the context word of each command. For a native client, the node
//! that runs the read or proposes the write names the owner of the request, in place of any caller
//! that the client has put there.
//!
//! Invariant: an entry has its callers if an engine that asks for them may run it. Otherwise it is
//! the same as without them, so other engines pay nothing.

use super::Core;
use bytes::Bytes;
use outboard_raft::{Index, Term};
use outboard_wire::command::{Owner, SENDER_LEVEL};
use outboard_wire::context::set_caller;
use outboard_wire::sender::Caller;

/// What the leader knows about the engines that may run its next entries.
pub(super) struct NextEngines {
    /// The last entry proposed by this node that may begin a change of the engine.
    pub(super) change_proposed: Index,
    /// The last term of which this node is known to have applied an entry.
    applied_term: Term,
    /// A change of the engine, and whether one of its two engines asks for callers.
    change: Option<(u64, bool)>,
}

impl NextEngines {
    pub(super) fn new() -> NextEngines {
        NextEngines { change_proposed: Index(0), applied_term: Term(0), change: None }
    }
}

impl Core {
    /// On the leader: whether the next entry needs its callers.
    pub(super) fn logs_callers(&mut self) -> bool {
        self.control.format_level >= SENDER_LEVEL
            && (self.active_engine_asks() || self.may_change_engine() || self.engine_of_change_asks())
    }

    /// Whether a read that starts now needs its caller. It may run after an upgrade.
    pub(super) fn reads_need_callers(&self) -> bool {
        self.control.format_level >= SENDER_LEVEL && (self.active_engine_asks() || self.control.has_other_engines())
    }

    fn active_engine_asks(&self) -> bool {
        self.component.as_ref().is_none_or(|component| component.asks_for_callers())
    }

    /// Whether an unapplied entry may change the engine, as any of an earlier leader may.
    fn may_change_engine(&mut self) -> bool {
        let (applied, term) = (self.raft.applied(), self.raft.term());
        if self.next_engines.applied_term != term && self.raft.term_at(applied) == Some(term) {
            self.next_engines.applied_term = term;
        }
        self.next_engines.applied_term != term || self.next_engines.change_proposed > applied
    }

    /// Whether an engine asks that is on trial or stands by.
    fn engine_of_change_asks(&mut self) -> bool {
        let Some(change) = self.control.changes.current() else { return false };
        if self.next_engines.change.is_none_or(|(id, _)| id != change.id) {
            let loaded = [&change.from, &change.to].map(|side| self.component_store.loaded(&side.engine.digest));
            let [Some(from), Some(to)] = loaded else { return true };
            self.next_engines.change = Some((change.id, from.asks_for_callers() || to.asks_for_callers()));
        }
        self.next_engines.change == Some((change.id, true))
    }
}

/// Makes a native client the caller of its commands, or nobody unless a caller `is_needed`. Returns
/// whether that has changed them.
pub(super) fn name_client(commands: &mut [Vec<Bytes>], owner: &Owner, is_needed: bool) -> bool {
    let Owner::Client(name) = owner else { return false };
    let caller = is_needed.then_some(Caller::Client(name.as_bytes()));
    commands.iter_mut().map(|command| set_caller(command, caller)).filter(|has_changed| *has_changed).count() > 0
}
