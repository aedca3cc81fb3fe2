//! Entries that change the lists of subscribers (`outboard_wire::subscribers`).
//!
//! Invariant: a node has records only while it has a list, and a list is empty when it opens.

use super::batch::Batch;
use super::replicated::Replicated;
use crate::halt::Halt;
use outboard_raft::NodeId;
use outboard_sandbox::SubscriberList;
use outboard_wire::client::Response;
use outboard_wire::glob::check_pattern;
use outboard_wire::subscribers::{LISTED_NAME_BYTES_MAX, ListUpdate, Subject, UPDATE_COUNTS_MAX};

/// Maximum number of records of a closed list that one entry deletes.
const DELETED_RECORDS_MAX: usize = 4_096;

pub(super) fn update(
    state: &mut Replicated,
    node: u64,
    update: &ListUpdate,
    batch: &mut Batch,
) -> Result<Response, Halt> {
    let txn = &mut batch.txn;
    let mut lists = SubscriberList::decode_all(txn.get(SubscriberList::TABLE, b"")?)?;
    let response = match update {
        ListUpdate::Counts { list, sequence, counts } => {
            let Some(list) = lists.iter_mut().find(|it| it.node == node && it.number == Some(*list)) else {
                return Ok(Response::SessionExpired);
            };
            if *sequence < list.sequence {
                return Ok(Response::Done);
            } else if *sequence > list.sequence || !are_valid(counts) {
                return Ok(Response::Invalid("this update of subscribers is malformed or out of order".into()));
            }
            counts.iter().try_for_each(|(subject, count)| list.set(subject, *count, txn))?;
            list.sequence += 1;
            Response::Done
        }
        ListUpdate::Open if state.control.directory.is_removed(NodeId(node)) => {
            return Ok(Response::Invalid("this node is no longer a member".into()));
        }
        ListUpdate::Open | ListUpdate::Close => {
            lists.retain(|list| list.node != node);
            let closed = SubscriberList { node, ..SubscriberList::default() };
            let index = state.applied.position.index.0;
            let (list, response) = if !closed.delete_some(DELETED_RECORDS_MAX, txn)? {
                (Some(closed), Response::Done)
            } else if *update == ListUpdate::Open {
                (Some(SubscriberList { number: Some(index), ..closed }), Response::SessionOpened { session: index })
            } else {
                (None, Response::Done)
            };
            lists.extend(list);
            state.control.set_subscriber_lists(&lists);
            batch.control_changed = true;
            response
        }
    };
    SubscriberList::save_all(&lists, txn)?;
    Ok(response)
}

fn are_valid(counts: &[(Subject, u32)]) -> bool {
    let is_valid = |(subject, _): &(Subject, u32)| match subject {
        Subject::Channel(_) => true,
        Subject::NamedChannel(name) => name.len() <= LISTED_NAME_BYTES_MAX,
        Subject::Pattern(pattern) => check_pattern(pattern).is_ok(),
    };
    counts.len() <= UPDATE_COUNTS_MAX && counts.iter().all(is_valid)
}
