//! Offline recovery of a cluster that has permanently lost its quorum: creates a smaller cluster
//! from the data directories of the surviving nodes.
//!
//! The survivor with the most advanced log becomes the leader, because it has every committed entry
//! that any survivor has. It applies them, and then one more: a membership of the survivors, in a
//! term above all known ones and at an index above all that the old cluster has used. The other
//! survivors get this state as a snapshot. All survivors get a new incarnation, which nodes compare
//! when they connect. Lost nodes that reconnect are therefore refused and can't outvote the new
//! cluster, and they stop (`peers/rivals.rs`).
//!
//! This can lose writes that only the lost nodes had, and it commits entries that the survivors did
//! not know to be committed. No protocol can avoid this, so the decision is left to an operator.
//!
//! Invariants: making a plan changes nothing except what every start of a node does. Applying a
//! plan ends with the single step that creates the new cluster. After a crash before that step, the
//! cluster still has no quorum, and the plan can be applied again. More tests are in
//! the workspace's `tests/processes/recovery.rs`.

mod new_history;

use super::Recovery;
use crate::data_dir::folder::DataFolder;
use crate::data_dir::{fence, sightings};
use crate::error::StartError;
use crate::recovery::migration;
use outboard_raft::{Membership, NodeId, Position, Term};
use outboard_state::control::{AppliedState, Control};
use outboard_store::{DiskStore, Store};
use outboard_wal::{FileDisk, Inspection, IntactLog, WalError};
use outboard_wire::lineage::Sightings;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// The reason why a cluster can't be recovered.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// A data directory can't be used.
    #[error("{}: {source}", dir.display())]
    Folder {
        /// The data directory.
        dir: PathBuf,
        /// The reason.
        source: StartError,
    },
    /// The directories are not those of different nodes of one cluster.
    #[error("{0}")]
    Mixed(String),
    /// No recovery is needed, because the survivors can elect a leader.
    #[error("{0}")]
    NotNeeded(String),
}

/// A surviving node.
#[derive(Clone, Debug)]
pub struct Survivor {
    /// Its data directory.
    pub dir: PathBuf,
    /// Its node ID.
    pub node: NodeId,
    /// Its name.
    pub name: String,
    /// The last entry that is applied to its tables.
    pub applied: Position,
    /// The last entry of its log.
    pub last: Position,
    /// The current term in its log.
    pub term: Term,
    incarnation: u64,
}

/// The planned recovery of a cluster.
#[derive(Clone, Debug)]
pub struct RecoveryPlan {
    /// ID of the cluster.
    pub cluster: String,
    /// The surviving nodes, in ascending order of node ID.
    pub survivors: Vec<Survivor>,
    /// Index in `survivors` of the node that becomes the leader.
    pub leads: usize,
    /// The lost voters, with node ID and name.
    pub missing_voters: Vec<(NodeId, String)>,
    /// Number of voters before the recovery.
    pub voters: usize,
    /// The new incarnation of the survivors.
    pub incarnation: u64,
    /// The term of the entry with the new membership.
    pub term: Term,
}

impl RecoveryPlan {
    /// Reads the data directories and plans the recovery.
    pub fn of(dirs: &[PathBuf]) -> Result<RecoveryPlan, RecoverError> {
        let mut reports = Vec::new();
        for dir in dirs {
            reports.push(inspect_folder(dir).map_err(|source| RecoverError::Folder { dir: dir.clone(), source })?);
        }
        reports.sort_by_key(|report| report.survivor.node);
        let first = reports.first().ok_or_else(|| RecoverError::Mixed("no data directory is given".into()))?;
        let cluster = first.cluster.clone();
        if let Some(other) = reports.iter().find(|report| report.cluster != cluster) {
            let text =
                format!("{} belongs to {cluster}, {} to {}", first.survivor.name, other.survivor.name, other.cluster);
            return Err(RecoverError::Mixed(text));
        }
        if let Some(pair) = reports.windows(2).find(|pair| pair[0].survivor.node == pair[1].survivor.node) {
            return Err(RecoverError::Mixed(format!("two directories belong to {}", pair[0].survivor.name)));
        }
        if let Some(pair) = reports.windows(2).find(|pair| pair[0].survivor.incarnation != pair[1].survivor.incarnation)
        {
            let names = (&pair[0].survivor.name, &pair[1].survivor.name);
            tracing::warn!(
                "{} and {} have different incarnations: an earlier recovery was interrupted",
                names.0,
                names.1
            );
        }
        let leads = most_advanced(&reports);
        let membership = reports[leads].membership.clone();
        let names = reports[leads].names.clone();
        let electors = electors(&reports, &membership);
        let survivors: Vec<Survivor> = reports.into_iter().map(|report| report.survivor).collect();
        let left: BTreeSet<NodeId> = survivors.iter().map(|survivor| survivor.node).collect();
        let majority = |voters: &BTreeSet<NodeId>| 2 * voters.intersection(&electors).count() > voters.len();
        let joint = !membership.outgoing.is_empty();
        if majority(&membership.voters) && (!joint || majority(&membership.outgoing)) {
            let here = membership.voters.intersection(&left).count();
            let all = membership.voters.len();
            return Err(RecoverError::NotNeeded(format!(
                "{here} of {all} voters are available and can elect a leader, also at new addresses: start them, \
                 no recovery is needed"
            )));
        }
        let voters: BTreeSet<NodeId> = membership.voters.union(&membership.outgoing).copied().collect();
        let name = |node: &NodeId| names.get(node).cloned().unwrap_or_else(|| node.to_string());
        let missing_voters = voters.difference(&left).map(|node| (*node, name(node))).collect();
        let incarnation = survivors.iter().map(|survivor| survivor.incarnation).max().unwrap_or(0) + 1;
        let term = Term(survivors.iter().map(|survivor| survivor.term.0).max().unwrap_or(0) + 1);
        Ok(RecoveryPlan { cluster, survivors, leads, missing_voters, voters: voters.len(), incarnation, term })
    }

    /// The survivor that becomes the leader.
    pub fn leader(&self) -> &Survivor {
        &self.survivors[self.leads]
    }

    /// Number of entries in the leader's log that it does not know to be committed. The recovery
    /// commits them.
    pub fn uncommitted_entries(&self) -> u64 {
        self.leader().last.index.0 - self.leader().applied.index.0.min(self.leader().last.index.0)
    }

    /// Creates the new cluster from the survivors.
    pub fn apply(&self) -> Result<(), RecoverError> {
        let left: BTreeSet<NodeId> = self.survivors.iter().map(|survivor| survivor.node).collect();
        for survivor in &self.survivors {
            let failed = |source| RecoverError::Folder { dir: survivor.dir.clone(), source };
            let folder = DataFolder::open(&survivor.dir).map_err(failed)?;
            folder.set_incarnation(self.incarnation).map_err(failed)?;
        }
        new_history::begin(self, Membership::of_voters(left))
            .map_err(|source| RecoverError::Folder { dir: self.leader().dir.clone(), source })
    }
}

/// The content of a data directory.
struct FolderReport {
    survivor: Survivor,
    cluster: String,
    /// The membership at the end of the log.
    membership: Membership,
    names: BTreeMap<NodeId, String>,
    sightings: Sightings,
}

/// The survivors that would take part in an election. An old copy does so only if no voter is missing.
fn electors(reports: &[FolderReport], membership: &Membership) -> BTreeSet<NodeId> {
    let survivors = || reports.iter().map(|report| &report.survivor);
    let are_all_here = membership.electorate().iter().all(|voter| survivors().any(|it| it.node == *voter));
    let is_copy = |survivor: &Survivor| {
        let mut seen = reports.iter().filter_map(|report| report.sightings.applied.get(&survivor.node.0));
        seen.any(|entry| !survivor.last.up_to_date_with((*entry).into()))
    };
    survivors().filter(|survivor| are_all_here || !is_copy(survivor)).map(|survivor| survivor.node).collect()
}

fn inspect_folder(dir: &Path) -> Result<FolderReport, StartError> {
    let folder = DataFolder::open(dir)?;
    // Two recovered clusters would never hear of each other.
    fence::check(dir)?;
    let log = open(dir, &folder)?;
    let failed = |error| StartError::store(error, dir);
    // A plan changes nothing, so old tables are not migrated for it.
    let view = match migration::unmigrated_control(&folder, log.base().index).map_err(failed)? {
        Some(control) => control,
        None => DiskStore::open(dir.join("tables"), outboard_store::Options::default()).map_err(failed)?.view(),
    };
    let genesis = || AppliedState::genesis(Membership::of_voters(folder.initial_members.keys().copied()));
    let head = AppliedState::load(&*view).map_err(failed)?.unwrap_or_else(genesis);
    let (last, newest) =
        end_of_log(&log, head.position).map_err(|error| StartError::wal(error, dir))?.ok_or_else(|| {
            let applied = head.position;
            let base = log.base();
            StartError::Corrupt(format!(
                "its tables are at {applied}, and its log begins after {base}: the tables are older than the log; \
             leave this node out"
            ))
        })?;
    let survivor = Survivor {
        dir: dir.to_owned(),
        node: folder.node,
        name: folder.own.name.clone(),
        applied: head.position,
        last,
        term: log.hard_state().term,
        incarnation: folder.incarnation,
    };
    let mut names: BTreeMap<NodeId, String> =
        folder.known.iter().map(|(node, member)| (*node, member.name.clone())).collect();
    let control = Control::load(&*view, &head, &folder.initial_members);
    let control = control.map_err(|error| StartError::store(error, dir))?;
    names.extend(control.directory.iter().map(|(node, listed)| (node, listed.name.clone())));
    Ok(FolderReport {
        survivor,
        cluster: folder.cluster.to_string(),
        membership: newest.unwrap_or(head.membership),
        names,
        sightings: sightings::load(dir, folder.incarnation),
    })
}

/// The last entry of the log, and the newest membership that is not applied yet. Returns `None` if
/// entries between the tables and the log are missing.
///
/// If the log does not contain the last applied entry, it is outdated, however long it is: a
/// snapshot was installed, but the node crashed before the log was reset.
fn end_of_log(log: &IntactLog, applied: Position) -> Result<Option<(Position, Option<Membership>)>, WalError> {
    if log.base().index > applied.index {
        return Ok(None);
    }
    if log.position(applied.index) != Some(applied) {
        return Ok(Some((applied, None)));
    }
    Ok(Some((log.last(), log.newest_membership(applied.index)?)))
}

/// Opens a log from which no data was lost. Other logs can't be used for a recovery.
fn open(dir: &Path, folder: &DataFolder) -> Result<IntactLog, StartError> {
    match Recovery::offline(folder).log(Box::new(FileDisk::new(dir.join("log"))), outboard_wal::Options::default())? {
        Inspection::Intact(log) if folder.begun && log.is_new() => {
            Err(StartError::Corrupt("its log is missing: leave this node out".into()))
        }
        Inspection::Intact(log) if log.data_loss().is_none() => Ok(log),
        Inspection::Intact(_) => {
            Err(StartError::Corrupt("this node has lost data that was not restored: leave it out".into()))
        }
        Inspection::Damaged(damaged) => {
            Err(StartError::Corrupt(format!("{}; leave this node out", damaged.into_error())))
        }
    }
}

/// Index of the survivor with the most advanced log. If several logs end at the same entry, the one
/// that has applied most is chosen.
fn most_advanced(reports: &[FolderReport]) -> usize {
    let rank =
        |report: &FolderReport| (report.survivor.last.term, report.survivor.last.index, report.survivor.applied.index);
    let best = reports.iter().enumerate().max_by_key(|(number, report)| (rank(report), std::cmp::Reverse(*number)));
    best.map_or(0, |(number, _)| number)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data_dir::create::{NodeSpec, create_cluster};
    use outboard_raft::{Entry, HardState, Index, Payload};
    use outboard_store::Transaction;

    /// Writes a log with one entry for each of these terms, and tables that have applied all
    /// entries up to `applied`.
    fn fill(dir: &Path, terms: impl Iterator<Item = u64>, applied: Position) {
        let cluster = DataFolder::open(dir).expect("a node").cluster.0;
        let disk = Box::new(FileDisk::new(dir.join("log")));
        let locked = outboard_wal::LockedLog::open(disk, cluster, Default::default()).expect("free");
        let (mut wal, _) = locked.recover().expect("new");
        let entry = |(index, term)| Entry { index: Index(index), term: Term(term), payload: Payload::Noop };
        let entries: Vec<Entry> = (1..).zip(terms).map(entry).collect();
        wal.append(Some(&HardState { term: Term(5), vote: None }), &entries).expect("written");
        wal.close().expect("closed");
        let store = DiskStore::open(dir.join("tables"), Default::default()).expect("new");
        let mut head = AppliedState::genesis(Membership::of_voters((1..=5).map(NodeId)));
        head.position = applied;
        let mut txn = Transaction::new(store.view());
        head.save(&mut txn).expect("saved");
        store.commit(txn.into_batch(applied.index.0)).expect("committed");
        store.persist().expect("durable");
    }

    #[test]
    fn the_survivor_with_the_newest_snapshot_leads_even_if_its_log_has_an_older_term() {
        let folder = tempfile::tempdir().expect("a directory");
        let node = |number| NodeSpec { name: format!("n{number}"), address: format!("127.0.0.1:{number}") };
        let nodes: Vec<NodeSpec> = (1..=5).map(node).collect();
        let dirs = create_cluster(&folder.path().join("cluster"), &nodes).expect("formed").node_dirs;
        // A snapshot of term 5 was installed on n1, but the node crashed before its log was reset.
        fill(&dirs[0], [2; 100].into_iter(), Position::new(50, 5));
        fill(&dirs[1], [2; 40].into_iter().chain([5; 5]), Position::new(42, 5));
        let plan = RecoveryPlan::of(&dirs[..2]).expect("a majority is gone");
        assert_eq!((plan.leader().name.as_str(), plan.leader().last), ("n1", Position::new(50, 5)));
        assert_eq!(plan.uncommitted_entries(), 0);
        plan.apply().expect("applied");
        let folder = DataFolder::open(&dirs[0]).expect("a node");
        let last = open(&dirs[0], &folder).expect("sound").last();
        assert!(last.term == Term(6) && last.index > Index(1 << 32), "{last}");
        assert!(matches!(RecoveryPlan::of(&dirs[..2]), Err(RecoverError::NotNeeded(_))));
    }
}
