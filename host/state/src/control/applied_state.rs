//! The state of the tables after the last applied entry. It is a single record that is written with
//! every batch, so a restart or a snapshot always finds a consistent one.

use super::{
    Allowance, ConsumerReserve, FullDisks, HEAD, Overdraft, decode_versions, encode_record, encode_version, put_record,
};
use outboard_raft::{Membership, NodeId, Position, SnapshotMeta};
use outboard_store::{StoreError, Transaction, View};
use outboard_wire::command::{EngineRecord, EngineRecordV1, Layout};
use outboard_wire::level::Feature;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const KEY: &[u8] = b"head";

/// The state of the tables after the last applied entry.
#[derive(Clone, Debug)]
pub struct AppliedState {
    /// The last applied entry.
    pub position: Position,
    /// Timestamp of the last applied command, in milliseconds since 1970. Only
    /// `Command::StepTimeBack` decreases it.
    pub time_ms: u64,
    /// How far that timestamp was behind real time, in milliseconds.
    pub behind_ms: u64,
    /// The value of the hash chain after that entry.
    pub chain: [u8; 32],
    /// The membership in force after that entry.
    pub membership: Membership,
    /// The active engine.
    pub active: Option<ActiveEngine>,
    /// The generation of the engine's tables.
    pub generation: u32,
    /// The voters whose disks are full.
    pub full_disks: FullDisks,
    /// The format level of the cluster.
    pub format_level: u8,
    /// What entries may use. It has a record of its own, which is written when it changes.
    pub allowance: Allowance,
}

/// The active engine, and since when it is active.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct ActiveEngine {
    /// Its digest, name and layout.
    pub engine: EngineRecord,
    /// Index of the entry that activated it.
    pub since: u64,
    /// The layouts of which the tables may have records: that of the engine, and those of earlier
    /// engines whose tables it has taken over.
    pub layouts: BTreeSet<Layout>,
}

/// The active engine as it was stored before format level 2.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct ActiveEngineV1 {
    pub(super) engine: EngineRecordV1,
    pub(super) since: u64,
    pub(super) schema: u32,
}

impl ActiveEngine {
    /// The record for format level 1, unless the engine needs a higher level.
    fn to_v1(&self) -> Option<ActiveEngineV1> {
        Some(ActiveEngineV1 { engine: self.engine.to_v1()?, since: self.since, schema: self.engine.layout.number })
    }
}

impl From<ActiveEngineV1> for ActiveEngine {
    fn from(ActiveEngineV1 { engine, since, schema }: ActiveEngineV1) -> ActiveEngine {
        let engine = EngineRecord::from(engine);
        let layouts = [Layout { name: engine.name.clone(), number: schema }, engine.layout.clone()].into();
        ActiveEngine { engine, since, layouts }
    }
}

/// The record as it is stored. `Engine` is [`ActiveEngineV1`] before format level 2.
#[derive(Serialize, Deserialize)]
pub(super) struct Stored<Engine = ActiveEngine> {
    pub(super) index: u64,
    pub(super) term: u64,
    pub(super) time_ms: u64,
    pub(super) behind_ms: u64,
    pub(super) chain: [u8; 32],
    /// Voters, outgoing voters, learners, and outgoing voters that become learners.
    pub(super) members: [Vec<u64>; 4],
    /// Nodes that are joining, each with the node that it replaces.
    pub(super) joining: Vec<(u64, Option<u64>)>,
    pub(super) active: Option<Engine>,
    pub(super) generation: u32,
    pub(super) full_disks: FullDisks,
    pub(super) format_level: u8,
}

impl<Engine> Stored<Engine> {
    fn with_active<Other>(self, active: Option<Other>) -> Stored<Other> {
        let Stored { index, term, time_ms, behind_ms, chain, members, joining, .. } = self;
        let generation = self.generation;
        let full_disks = self.full_disks;
        let format_level = self.format_level;
        Stored {
            index,
            term,
            time_ms,
            behind_ms,
            chain,
            members,
            joining,
            active,
            generation,
            full_disks,
            format_level,
        }
    }
}

impl From<Stored<ActiveEngineV1>> for Stored {
    fn from(mut stored: Stored<ActiveEngineV1>) -> Stored {
        let active = stored.active.take().map(ActiveEngine::from);
        stored.with_active(active)
    }
}

impl AppliedState {
    /// Whether the format level of the tables has this feature.
    #[inline]
    pub fn has(&self, feature: Feature) -> bool {
        feature.is_in(self.format_level)
    }

    /// The state before the first entry of a cluster with these members.
    pub fn genesis(membership: Membership) -> AppliedState {
        AppliedState {
            position: Position::ZERO,
            time_ms: 0,
            behind_ms: 0,
            chain: [0; 32],
            membership,
            active: None,
            generation: 1,
            full_disks: FullDisks::default(),
            format_level: 1,
            allowance: Allowance::default(),
        }
    }

    /// Loads the applied state; `None` if the tables are empty.
    pub fn load(view: &dyn View) -> Result<Option<AppliedState>, StoreError> {
        let Some(bytes) = view.get(HEAD, KEY)? else { return Ok(None) };
        let unreadable = |why: String| StoreError::Corrupt { what: format!("the applied state: {why}") };
        let mut stored: Stored = decode_versions::<Stored<ActiveEngineV1>, _>("applied state", &bytes)?;
        stored.full_disks.reserve = ConsumerReserve::load(view)?;
        stored.full_disks.overdraft = Overdraft::load(view)?;
        let applied_state = AppliedState {
            position: Position::new(stored.index, stored.term),
            time_ms: stored.time_ms,
            behind_ms: stored.behind_ms,
            chain: stored.chain,
            membership: to_membership(stored.members, stored.joining),
            active: stored.active,
            generation: stored.generation,
            full_disks: stored.full_disks,
            format_level: stored.format_level,
            allowance: Allowance::load(view)?,
        };
        if applied_state.position.index.0 != view.applied() {
            let applied_state = applied_state.position.index;
            let tables = view.applied();
            return Err(unreadable(format!("it is at entry {applied_state}, but the tables are at entry {tables}")));
        }
        Ok(Some(applied_state))
    }

    /// Adds the applied state to the batch that is about to be committed.
    pub fn save(&self, txn: &mut Transaction) -> Result<(), StoreError> {
        let stored = Stored {
            index: self.position.index.0,
            term: self.position.term.0,
            time_ms: self.time_ms,
            behind_ms: self.behind_ms,
            chain: self.chain,
            members: from_membership(&self.membership),
            joining: self.membership.joining.iter().map(|(id, old)| (id.0, old.map(|old| old.0))).collect(),
            active: self.active.clone(),
            generation: self.generation,
            full_disks: self.full_disks.clone(),
            format_level: self.format_level,
        };
        // Until the cluster has the new format level, an older release must be able to read the
        // head.
        let is_v1 = self.has(Feature::Levels) && !self.has(Feature::NamedLayouts);
        let record = match self.active.as_ref().filter(|_| is_v1).map(ActiveEngine::to_v1) {
            None if is_v1 => encode_record(&stored.with_active(None::<ActiveEngineV1>)),
            Some(Some(active)) if is_v1 => encode_record(&stored.with_active(Some(active))),
            None | Some(_) => encode_version(2, &stored),
        };
        put_record(txn, HEAD, KEY, record)?;
        if let Some(reserve) = &self.full_disks.reserve {
            reserve.save(txn)?;
        }
        if let Some(overdraft) = &self.full_disks.overdraft {
            overdraft.save(txn)?;
        }
        txn.commit_command();
        Ok(())
    }

    /// Position and membership for a snapshot of these tables.
    pub fn snapshot_meta(&self) -> SnapshotMeta {
        SnapshotMeta { position: self.position, membership: self.membership.clone() }
    }

    /// All voters, including the outgoing ones of a joint configuration.
    pub fn voters(&self) -> BTreeSet<NodeId> {
        self.membership.voters.union(&self.membership.outgoing).copied().collect()
    }
}

fn from_membership(membership: &Membership) -> [Vec<u64>; 4] {
    [&membership.voters, &membership.outgoing, &membership.learners, &membership.learners_next]
        .map(|set| set.iter().map(|node| node.0).collect())
}

fn to_membership(
    [voters, outgoing, learners, learners_next]: [Vec<u64>; 4],
    joining: Vec<(u64, Option<u64>)>,
) -> Membership {
    let set = |numbers: Vec<u64>| numbers.into_iter().map(NodeId).collect();
    Membership {
        voters: set(voters),
        outgoing: set(outgoing),
        learners: set(learners),
        learners_next: set(learners_next),
        joining: joining.into_iter().map(|(id, old)| (NodeId(id), old.map(NodeId))).collect(),
    }
}
