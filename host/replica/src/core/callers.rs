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
use outboard_wire::context::{sender, set_caller};
use outboard_wire::sender::{Caller, WantedCallers};

/// What the leader knows about the engines that may run its next entries.
pub(super) struct NextEngines {
    /// The last entry proposed by this node that may begin a change of the engine.
    pub(super) change_proposed: Index,
    /// The last term of which this node is known to have applied an entry.
    applied_term: Term,
    /// A change of the engine, and the callers that its two engines ask for.
    change: Option<(u64, WantedCallers)>,
}

impl NextEngines {
    pub(super) fn new() -> NextEngines {
        NextEngines { change_proposed: Index(0), applied_term: Term(0), change: None }
    }
}

impl Core {
    /// On the leader: whether the next entry needs the callers of these commands.
    pub(super) fn logs_callers(&mut self, commands: &[Vec<Bytes>]) -> bool {
        let is_limited =
            |command: &Vec<Bytes>| matches!(sender(command).and_then(|it| it.caller), Some(Caller::Limited(_)));
        match self.wanted_by_active_engine().max(self.wanted_by_change()) {
            _ if self.control.format_level < SENDER_LEVEL => false,
            WantedCallers::All => true,
            WantedCallers::Limited if commands.iter().any(is_limited) => true,
            WantedCallers::Limited | WantedCallers::None => self.may_change_engine(),
        }
    }

    /// Whether a read that starts now needs its caller. It may run after an upgrade.
    pub(super) fn reads_need_callers(&self) -> bool {
        self.control.format_level >= SENDER_LEVEL
            && (self.wanted_by_active_engine() == WantedCallers::All || self.control.has_other_engines())
    }

    fn wanted_by_active_engine(&self) -> WantedCallers {
        self.component.as_ref().map_or(WantedCallers::All, |component| component.wanted_callers())
    }

    /// Whether an unapplied entry may change the engine, as any of an earlier leader may.
    fn may_change_engine(&mut self) -> bool {
        let (applied, term) = (self.raft.applied(), self.raft.term());
        if self.next_engines.applied_term != term && self.raft.term_at(applied) == Some(term) {
            self.next_engines.applied_term = term;
        }
        self.next_engines.applied_term != term || self.next_engines.change_proposed > applied
    }

    /// What an engine asks for that is on trial or stands by.
    fn wanted_by_change(&mut self) -> WantedCallers {
        let Some(change) = self.control.changes.current() else { return WantedCallers::None };
        if self.next_engines.change.is_none_or(|(id, _)| id != change.id) {
            let loaded = [&change.from, &change.to].map(|side| self.component_store.loaded(&side.engine.digest));
            let [Some(from), Some(to)] = loaded else { return WantedCallers::All };
            self.next_engines.change = Some((change.id, from.wanted_callers().max(to.wanted_callers())));
        }
        self.next_engines.change.map_or(WantedCallers::All, |(_, wanted)| wanted)
    }
}

/// Makes a native client the caller of its commands, or nobody unless a caller `is_needed`. Returns
/// whether that has changed them.
pub(super) fn name_client(commands: &mut [Vec<Bytes>], owner: &Owner, is_needed: bool) -> bool {
    let Owner::Client(name) = owner else { return false };
    let caller = is_needed.then_some(Caller::Client(name.as_bytes()));
    commands.iter_mut().map(|command| set_caller(command, caller)).filter(|has_changed| *has_changed).count() > 0
}
