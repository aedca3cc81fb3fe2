//! The names of release cf07655, for programs that were written against it.
#![allow(deprecated, reason = "this module defines the deprecated items")]

use crate::log::Terms;
use crate::membership::Membership;
use crate::message::Envelope;
use crate::raft::{Raft, StartState};
use crate::ready::ReadId;
use crate::shared::InitialState;
use crate::suspension::Suspension;
use crate::types::{Config, Entry, HardState, Index, NodeId, Position, RaftError};

// The variants of an enum cannot be imported through a type alias.
#[deprecated(note = "use `RaftError`")]
pub use crate::types::RaftError as Refusal;

/// The state from which a node starts. [`Raft::new`] panics if its parts contradict each other.
#[deprecated(note = "use `InitialState`")]
#[derive(Clone, Eq, PartialEq, Hash, Debug)]
pub struct Start {
    /// Id of this node.
    pub id: NodeId,
    /// Limits and timeouts.
    pub config: Config,
    /// The recovered hard state; the default for a new node.
    pub hard_state: HardState,
    /// The last compacted position. The log begins after it.
    pub base: Position,
    /// The membership in force at `applied`.
    pub membership: Membership,
    /// Index of the last entry that the store has applied durably, from `base` to `last`.
    pub applied: Index,
    /// The first position of every term after `base`, in ascending order.
    pub terms: Vec<Position>,
    /// Position of the last entry of the log.
    pub last: Position,
    /// The newest entries of the log. They include every change of the membership after `applied`.
    pub entries: Vec<Entry>,
    /// Set if the node lost durable data and has not been readmitted yet.
    pub suspended: Option<Suspension>,
}

impl StartState for Start {
    type Started = Raft;

    fn start(self) -> Raft {
        let Start { id, config, hard_state, base, membership, applied, terms, last, entries, suspended } = self;
        let terms = Terms::from_runs(base, &terms, last);
        let memberships = Vec::new();
        let initial =
            InitialState { id, config, hard_state, terms, membership, applied, memberships, entries, suspended };
        initial.start().unwrap_or_else(|invalid| panic!("{invalid}"))
    }
}

impl Raft {
    /// The same as [`Raft::read_local`].
    #[deprecated(note = "use `read_local`")]
    pub fn read_here(&mut self, id: ReadId) -> Result<(), RaftError> {
        self.read_local(id)
    }

    /// The same as [`Raft::detects_log_loss`].
    #[deprecated(note = "use `detects_log_loss`")]
    pub fn has_forgotten(&self, envelope: &Envelope) -> bool {
        self.detects_log_loss(envelope)
    }

    /// The same as [`Raft::on_log_unreadable`].
    #[deprecated(note = "use `on_log_unreadable`")]
    pub fn on_unfit(&mut self, unfit: bool) {
        self.on_log_unreadable(unfit);
    }

    /// The same as [`Raft::canonicalize_time`].
    #[deprecated(note = "use `canonicalize_time`")]
    pub fn forget_time(&mut self) {
        self.canonicalize_time();
    }
}
