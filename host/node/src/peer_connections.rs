//! Connections to other nodes: which peers this node connects to, which connections it accepts, and
//! whether the other nodes report that this node was removed.
//!
//! The node connects to all nodes in the directory, and to those that it knew when its data
//! directory was created. A new node reads the log from the beginning, and the directory of that
//! time does not contain the current leader yet. Host names are resolved in an async task and
//! regularly repeated, because addresses change.

use crate::control::{Control, InitialMembers};
use crate::formation::resolve;
use crate::task_context::{TaskContext, blocking};
use crate::workers::LoopMessage;
use outboard_net::{RejectReason, RevocationList};
use outboard_raft::NodeId;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

/// How often host names are resolved again.
const RESOLVE_INTERVAL: Duration = Duration::from_secs(30);

/// The revoked clients and removed nodes, whose connections the network layer rejects.
pub(crate) fn revocations(control: &Control) -> RevocationList {
    RevocationList {
        revoked_clients: control.access_state.revoked(),
        removed_nodes: control.directory.removed(),
        ..RevocationList::default()
    }
}

/// The nodes to connect to, with their addresses.
fn peers_to_dial(control: &Control, known: &InitialMembers, own: NodeId) -> BTreeMap<NodeId, String> {
    let known = known.iter().map(|(node, member)| (*node, member.address.clone()));
    let mut all: BTreeMap<NodeId, String> = known.collect();
    all.extend(control.directory.iter().map(|(node, listed)| (node, listed.address.clone())));
    all.retain(|node, _| *node != own && !control.directory.is_removed(*node));
    all
}

/// Keeps the network layer's list of peers up to date as long as the node runs.
pub(crate) async fn maintain_connections(context: TaskContext, known: InitialMembers) {
    let mut control = context.control.clone();
    let mut dialled: Option<BTreeMap<NodeId, SocketAddr>> = None;
    loop {
        let addresses = peers_to_dial(&control.borrow_and_update(), &known, context.id);
        let last = dialled.clone().unwrap_or_default();
        let resolved = blocking(move || resolve_all(addresses, &last)).await;
        if dialled.as_ref() != Some(&resolved) {
            context.net.set_peers(resolved.clone());
            dialled = Some(resolved);
        }
        if let Ok(Err(_)) = tokio::time::timeout(RESOLVE_INTERVAL, control.changed()).await {
            return;
        }
    }
}

/// Resolves the host names. A node whose name cannot be resolved now keeps its `last` address, so
/// that a failure of the name service does not end working connections.
fn resolve_all(
    addresses: BTreeMap<NodeId, String>,
    last: &BTreeMap<NodeId, SocketAddr>,
) -> BTreeMap<NodeId, SocketAddr> {
    let found = addresses.into_iter().filter_map(|(node, address)| match resolve(&address) {
        Ok(found) => Some((node, found)),
        Err(why) => {
            tracing::warn!(%node, why, "cannot find the address of a node");
            last.get(&node).map(|address| (node, *address))
        }
    });
    found.collect()
}

/// Stops the node when a majority of the other voters report that it was removed. This happens if
/// it was down when it was removed, so that it never received the entry.
pub(crate) async fn watch_for_removal(context: TaskContext) {
    let mut reports = context.net.removal_reports();
    loop {
        {
            let control = context.control.borrow();
            let others: Vec<NodeId> = control.voters.iter().copied().filter(|node| *node != context.id).collect();
            let reports = reports.borrow_and_update();
            let is_out = |node: &&NodeId| reports.get(node) == Some(&RejectReason::Removed);
            let count = others.iter().filter(is_out).count();
            if count * 2 > others.len() {
                let name = |node: &NodeId| control.directory.get(*node).map_or(node.to_string(), |it| it.name.clone());
                let names: Vec<String> = others.iter().filter(is_out).map(name).collect();
                return context.loop_sender.send(LoopMessage::Removed(removal_message(&names)));
            }
        }
        if reports.changed().await.is_err() {
            return;
        }
    }
}

fn removal_message(names: &[String]) -> String {
    let say = if names.len() == 1 { "says" } else { "say" };
    format!("{} {say} that it is no longer a member", names.join(" and "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_removal_reason_names_the_nodes_that_report_it() {
        let told = |names: &[&str]| removal_message(&names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>());
        assert_eq!(told(&["oslo"]), "oslo says that it is no longer a member");
        assert_eq!(told(&["oslo", "n2"]), "oslo and n2 say that it is no longer a member");
    }
}
