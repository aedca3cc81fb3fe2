//! Takes a node from its history to another one, between two of its runs: a standby is promoted, or
//! a node with outdated data starts again without them.
//!
//! The order stays in the data directory until it is carried out, and every step can be repeated.
//! An order that fails before it has changed the history is dropped, and the node runs as before.

use crate::backup::saving::Source;
use crate::data_dir::damaged_tables::DamagedTables;
use crate::data_dir::folder::DataFolder;
use crate::data_dir::order;
use crate::error::StartError;
use crate::recovery::Recovery;
use crate::recovery::replayed::ReplayedNode;
use outboard_raft::{Membership, NodeId, Payload, Position};
use outboard_wal::{FileDisk, Inspection, IntactLog};
use outboard_wire::standby::{HistoryOrder, Promotion, Rejoining};
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

/// What `status` says until the node has the data of the cluster.
const OUTDATED: &str = "the data was out of date";

/// Carries out the order in a data directory, if it has one.
pub(crate) fn carry_out(folder: DataFolder) -> Result<DataFolder, StartError> {
    let dir = &folder.dir;
    let incarnation = match order::load(dir)? {
        None => return Ok(folder),
        Some(HistoryOrder::Promote(promotion)) => {
            let node = replay(&folder).and_then(|node| check_log(node, &promotion));
            promote(or_drop_order(dir, node)?, &promotion)?;
            promotion.incarnation
        }
        Some(HistoryOrder::Rejoin(rejoining)) => {
            if rejoining.saves_data {
                or_drop_order(dir, save_data(&folder))?;
                order::save(dir, &HistoryOrder::Rejoin(Rejoining { saves_data: false, ..rejoining }))?;
            }
            give_up_data(&folder, rejoining.may_vote)?;
            rejoining.incarnation
        }
    };

    folder.set_incarnation(incarnation)?;
    order::clear_superseded(dir)?;
    order::clear(dir)?;
    DataFolder::open(dir)
}

fn or_drop_order<T>(dir: &Path, result: Result<T, StartError>) -> Result<T, StartError> {
    // The order may be that of a node that still runs.
    if result.as_ref().is_err_and(|error| !matches!(error, StartError::Locked { .. })) {
        order::clear(dir)?;
    }
    result
}

fn open_log(folder: &DataFolder) -> Result<IntactLog, StartError> {
    let disk = Box::new(FileDisk::new(folder.dir.join("log")));
    match Recovery::offline(folder).log(disk, outboard_wal::Options::default())? {
        Inspection::Intact(log) => Ok(log),
        Inspection::Damaged(damaged) => Err(StartError::wal(damaged.into_error(), &folder.dir)),
    }
}

fn replay(folder: &DataFolder) -> Result<ReplayedNode, StartError> {
    ReplayedNode::open(folder, open_log(folder)?, Vec::new())
}

/// Fails unless the node has exactly the old history, or has begun the new one before a crash.
fn check_log(node: ReplayedNode, promotion: &Promotion) -> Result<ReplayedNode, StartError> {
    let (position, last) = (node.position(), Position::from(promotion.last));
    if position == last || position == promotion.first.into() {
        return Ok(node);
    }
    Err(StartError::Storage(format!("the node was to be promoted after entry {last}, but its log ends at {position}")))
}

fn promote(node: ReplayedNode, promotion: &Promotion) -> Result<(), StartError> {
    if node.position() == promotion.first.into() {
        return Ok(());
    }

    // The old voters stay members, so that they can return as standbys with their certificates.
    let mut membership = Membership::of_voters(promotion.voters.iter().copied().map(NodeId));
    membership.learners = &node.machine.applied_state().membership.members() - &membership.voters;

    tracing::warn!(after = %node.position(), "promoting this standby");
    node.continue_with(promotion.first.into(), vec![Payload::Membership(Box::new(membership))])
}

/// Writes a backup of all that the node has, into its data directory.
fn save_data(folder: &DataFolder) -> Result<(), StartError> {
    let machine = replay(folder)?.machine;
    let published = machine.publish();
    let (control, components) = (&machine.control(), machine.component_store());
    let source = Source { cluster: folder.cluster, published: &published, control, components };

    let path = folder.dir.join(format!("outdated-{}.backup", published.state.position.index.0));
    let saved = source.save(&path.with_added_extension("new"), &path, |_| Ok(()));
    if saved.map_err(|source| StartError::Folder { path: path.clone(), source })? {
        tracing::warn!(file = %path.display(), "saved the outdated data, which may have writes that the cluster lacks");
    }
    Ok(())
}

/// Empties the log, and has the tables set aside. The node then needs a snapshot, and never leads
/// before it has one.
fn give_up_data(folder: &DataFolder, may_vote: bool) -> Result<(), StartError> {
    let log = open_log(folder)?;
    DamagedTables::in_dir(&folder.dir).record(OUTDATED)?;

    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
    let loss = u64::try_from(now_ms).unwrap_or_default().max(folder.last_loss + 1);
    let emptied = log.discard_all(loss, may_vote.then_some(Position::ZERO)).and_then(|(wal, _)| wal.close());
    emptied.map_err(|error| StartError::wal(error, &folder.dir))?;

    tracing::warn!("gave up the outdated data; this node rejoins its cluster");
    Ok(())
}
