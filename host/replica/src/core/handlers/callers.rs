//! The callers of commands.
//!
//! A listener names its user in each command. For a native client, the node
//! that runs the read or proposes the write names the owner of the request, in place of any caller
//! that the client has put there.
//!
//! Invariant: an entry has its callers if an engine that asks for them may run it. Otherwise it is
//! the same as without them, so other engines pay nothing.

use crate::core::node::{NodeState, Tracked};
use outboard_raft::Term;
use outboard_wire::command::Owner;
use outboard_wire::invocation::OwnedInvocation;
use outboard_wire::level::Feature;
use outboard_wire::sender::{Caller, WantedCallers};

/// What the leader knows about the engines that may run its next entries.
#[derive(Default)]
pub(crate) struct NextEngines {
    /// The last term of which this node is known to have applied an entry.
    applied_term: Term,
    /// A change of the engine, and the callers that its two engines ask for.
    change: Option<(u64, WantedCallers)>,
}

impl NextEngines {
    /// On the leader: whether the next entry needs the callers of these commands.
    pub(crate) fn logs_callers(&mut self, node: &NodeState, commands: &[OwnedInvocation]) -> bool {
        let is_limited = |command: &OwnedInvocation| command.preamble.caller().and_then(Caller::limits).is_some();
        match wanted_by_active_engine(node).max(self.wanted_by_change(node)) {
            _ if !node.control.has(Feature::Senders) => false,
            WantedCallers::All => true,
            WantedCallers::Limited if commands.iter().any(is_limited) => true,
            WantedCallers::Limited | WantedCallers::None => self.may_change_engine(node),
        }
    }

    /// Whether an unapplied entry may change the engine, as any of an earlier leader may.
    fn may_change_engine(&mut self, node: &NodeState) -> bool {
        let term = node.raft.term();
        if self.applied_term != term && node.has_applied_earlier_terms() {
            self.applied_term = term;
        }
        self.applied_term != term || node.has_unapplied(Tracked::EngineChange)
    }

    /// What an engine asks for that is on trial or stands by.
    fn wanted_by_change(&mut self, node: &NodeState) -> WantedCallers {
        let Some(change) = node.control.changes.current() else { return WantedCallers::None };
        if self.change.is_none_or(|(id, _)| id != change.id) {
            let loaded = [&change.from, &change.to].map(|side| node.component_store.loaded(&side.engine.digest));
            let [Some(from), Some(to)] = loaded else { return WantedCallers::All };
            self.change = Some((change.id, from.wanted_callers().max(to.wanted_callers())));
        }
        self.change.map_or(WantedCallers::All, |(_, wanted)| wanted)
    }
}

/// Makes a native client the caller of its commands, or nobody unless a caller `is_needed`. Returns
/// whether that has changed them.
pub(crate) fn name_client(commands: &mut [OwnedInvocation], owner: &Owner, is_needed: bool) -> bool {
    let Owner::Client(name) = owner else { return false };
    let caller = is_needed.then_some(Caller::Client(name.as_bytes()));
    commands.iter_mut().map(|command| command.set_caller(caller)).filter(|has_changed| *has_changed).count() > 0
}

/// Whether a read that starts now needs its caller. It may run after an upgrade.
pub(crate) fn reads_need_callers(node: &NodeState) -> bool {
    node.control.has(Feature::Senders)
        && (wanted_by_active_engine(node) == WantedCallers::All || node.control.has_other_engines())
}

fn wanted_by_active_engine(node: &NodeState) -> WantedCallers {
    node.component.as_ref().map_or(WantedCallers::All, |component| component.wanted_callers())
}
