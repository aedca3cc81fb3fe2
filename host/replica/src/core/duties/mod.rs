//! The work of a node that no request causes.
//!
//! A duty is a type with its own state. It reads the `NodeState`, and returns what is to be done:
//! an entry to propose, an instruction for Raft, or actions. It cannot change Raft or a request.
//!
//! | module | duty |
//! | --- | --- |
//! | `engine_change` | converts and checks the tables during an upgrade |
//! | `engines` | tests staged engines on this node, and reports the results |
//! | `housekeeping` | runs the engine's background work: removing expired keys, and timers |
//! | `limits` | fits the limits of entries to the members' memory, and reports what they refuse |
//! | `returns` | puts back what was taken for replies that no node claims |
//! | `deliveries` | confirms and claims the replies that this node delivers |
//! | `subscribers` | stops counting the subscribers of listeners that are gone |
//! | `standbys` | measures how far the standbys lag, and takes the orders that promote them |
//! | `lineage` | keeps an old copy of this node from leading a second cluster |
//! | `rescue` | decides which writes this node saves before its data is replaced |
//! | `succession` | asks the peers before a planned change whether they could lead, and have clients |
//! | `health` | keeps members with sick disks from stopping the others |
//! | `listeners` | knows which members serve Redis clients, and which of them clients should use |
//! | `archives` | describes the archives, and warns of unhealthy ones |
//! | `log_retention` | decides how much of the log this node keeps |
//! | `log_holds` | decides for which members and archives it keeps more |
//! | `snapshots` | answers offers of snapshots, and has them installed |
//! | `catch_up` | finds room for a snapshot, and tracks its progress |
//! | `state_check` | compares this node's state with that of a majority, and isolates a wrong one |
//! | `content_check` | lets all nodes hash the content of their tables, slice by slice |
//! | `observations` | notices changes of the leader, and lag |
//! | `disks` | tracks which members' disks are full |

mod archives;
mod catch_up;
mod content_check;
pub(crate) mod deliveries;
pub(crate) mod disks;
pub(crate) mod engine_change;
pub(crate) mod engines;
pub(crate) mod health;
pub(crate) mod housekeeping;
pub(crate) mod limits;
pub(crate) mod lineage;
pub(crate) mod listeners;
mod log_holds;
pub(crate) mod log_retention;
pub(crate) mod observations;
mod rescue;
pub(crate) mod returns;
pub(crate) mod snapshots;
pub(crate) mod standbys;
pub(crate) mod state_check;
pub(crate) mod subscribers;
pub(crate) mod succession;

use super::node::NodeState;
use crate::action::Action;
use crate::settings::CoreSettings;
use archives::ArchiveWatch;
use deliveries::Deliveries;
use disks::Disks;
use engine_change::ChangeProgress;
use engines::Engines;
use health::Health;
use housekeeping::Housekeeping;
use limits::Capacities;
use lineage::Lineage;
use listeners::Announcements;
use log_retention::LogRetention;
use observations::Observations;
use outboard_raft::{Index, NodeId};
use outboard_state::state_machine::StateMachine;
use outboard_wire::level::Feature;
use outboard_wire::peer::{PeerMessage, StateReport};
use rescue::Rescue;
use returns::DueReturns;
use snapshots::Snapshots;
use standbys::Standbys;
use state_check::{Remedy, StateCheck};
use subscribers::Absences;
use succession::Succession;

/// All duties of a node.
pub(crate) struct Duties {
    pub(crate) engine_change: ChangeProgress,
    pub(crate) engines: Engines,
    pub(crate) housekeeping: Housekeeping,
    pub(crate) limits: Capacities,
    pub(crate) due_returns: DueReturns,
    pub(crate) deliveries: Deliveries,
    pub(crate) subscribers: Absences,
    pub(crate) standbys: Standbys,
    pub(crate) lineage: Lineage,
    pub(crate) rescue: Rescue,
    pub(crate) succession: Succession,
    pub(crate) listeners: Announcements,
    pub(crate) health: Health,
    pub(crate) archives: ArchiveWatch,
    pub(crate) log: LogRetention,
    pub(crate) snapshots: Snapshots,
    pub(crate) state_check: StateCheck,
    pub(crate) observations: Observations,
    pub(crate) disks: Disks,
}

impl Duties {
    pub(crate) fn new(node: &NodeState, machine: &StateMachine, settings: &CoreSettings) -> Duties {
        let environment = node.component_store.sandbox().environment();
        Duties {
            engine_change: ChangeProgress::default(),
            engines: Engines::new(settings.own_engine.clone(), machine.missing(), environment),
            housekeeping: Housekeeping::new(machine.housekeeping_steps()),
            limits: Capacities::new(settings.memory.total(), settings.default_fuel),
            due_returns: DueReturns::new(machine.open_returns()),
            deliveries: Deliveries::default(),
            subscribers: Absences::default(),
            standbys: Standbys::new(machine.applied_state().time_ms),
            lineage: Lineage::new(settings),
            rescue: Rescue::new(node, settings.sightings.safe),
            succession: Succession::default(),
            listeners: Announcements::default(),
            health: Health::default(),
            archives: ArchiveWatch::new(settings.own_archive.clone()),
            log: LogRetention::new(settings.log_keep_bytes, settings.log_unpersisted_bytes),
            snapshots: Snapshots::default(),
            state_check: StateCheck::new(machine, settings),
            observations: Observations::new(node),
            disks: Disks::new(node.raft.id()),
        }
    }

    /// Passes a peer's report on its state to the duties that learn from it.
    #[must_use]
    pub(crate) fn on_state_report(
        &mut self,
        node: &NodeState,
        from: NodeId,
        report: StateReport,
        out: &mut Vec<Action>,
    ) -> Option<Remedy> {
        let applied = report.chain.first().map_or(0, |newest| newest.index);
        self.observations.on_peer_applied(node, from, Index(applied));
        self.log.holds.on_reached(from, Index(applied), node.now.mono_us);
        self.health.on_peer_applied(Index(applied));
        self.state_check.on_state_report(node, from, report, out)
    }

    /// A peer tells its capacity once it knows this node's format level. If it has not, it may have
    /// missed that message. A leader that does not raise the level may have forgotten the message:
    /// it can notice the loss of an old connection after this node has reported on a new one.
    pub(crate) fn repeat_program(&mut self, node: &NodeState, out: &mut Vec<Action>) {
        for &peer in &node.connected_peers {
            let is_missed = self.limits.memory_of(node, peer).is_none()
                && node.format_levels.may_support(peer, Feature::EntryLimits);
            if is_missed || node.raft.leader() == Some(peer) && node.expects_higher_level() {
                let message = PeerMessage::Program(node.format_levels.own_program());
                out.push(Action::SendPeer { to: peer, message });
                // The peer takes the message for a restart, and forgets this node's listener.
                self.listeners.send_soon();
            }
        }
    }
}
