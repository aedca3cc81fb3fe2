//! Connections to other nodes: which peers this node connects to, which connections it accepts, and
//! whether the other nodes report that this node was removed.
//!
//! The node connects to all nodes in the directory, and to those that it knew when its data
//! directory was created. A new node reads the log from the beginning, and the directory of that
//! time does not contain the current leader yet. Each host name is resolved on a thread of its own,
//! so that a slow answer delays no other peer.

use crate::data_dir::addresses::resolve;
use crate::loop_sender::LoopMessage;
use crate::peers::address::PeerAddress;
use crate::peers::search::Search;
use crate::task_context::TaskContext;
use outboard_net::{RejectReason, RevocationList};
use outboard_raft::NodeId;
use outboard_state::control::{Control, InitialMembers, Member};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// How often the connections are checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The revoked clients and removed nodes, whose connections the network layer rejects.
pub(crate) fn revocations(control: &Control) -> RevocationList {
    RevocationList {
        revoked_clients: control.access_state.revoked(),
        removed_nodes: control.directory.removed(),
        ..RevocationList::default()
    }
}

/// The nodes to connect to.
fn peers_to_dial(control: &Control, known: &InitialMembers, own: NodeId) -> BTreeMap<NodeId, Member> {
    let mut all = known.clone();
    let listed = control.directory.iter();
    all.extend(listed.map(|(node, it)| (node, Member { name: it.name.clone(), address: it.address.clone() })));
    // Until a new node has caught up, it may still list the one whose address it has taken over.
    let own = all.remove(&own).map(|own| own.address);
    all.retain(|node, member| Some(&member.address) != own.as_ref() && !control.directory.is_removed(*node));
    all
}

/// Keeps the network layer's list of peers up to date as long as the node runs. `seed` is the
/// current address of some member.
pub(crate) async fn maintain_connections(context: TaskContext, known: InitialMembers, seed: Option<String>) {
    let mut search = Search::new(seed);
    // Members that this node has not heard of yet, but which others are connected to.
    let mut strangers = BTreeMap::new();
    let mut control = context.control.clone();
    let mut peers: BTreeMap<NodeId, PeerAddress> = BTreeMap::new();
    let mut dialled: BTreeMap<NodeId, SocketAddr> = BTreeMap::new();
    let mut lookups = JoinSet::new();
    loop {
        let now = Instant::now();
        let members = peers_to_dial(&control.borrow_and_update(), &known, context.id);
        context.net.set_names(members.iter().map(|(node, member)| (*node, member.name.clone())).collect());
        let reached = context.net.reached_peers();
        search.on_tick(&context, members.keys().all(|node| reached.contains_key(node)), now);
        strangers.retain(|node, _| !members.contains_key(node) && !control.borrow().directory.is_removed(*node));
        peers.retain(|node, _| members.contains_key(node));
        for (node, Member { address: name, .. }) in members {
            let peer = peers.entry(node).or_insert_with(|| PeerAddress::new(name.clone(), now));
            if peer.name() != name {
                peer.rename(name, now);
            }
            let is_connected = reached.contains_key(&node);
            peer.on_tick(is_connected, now);
            if let Some(name) = peer.begin_lookup(is_connected, now) {
                lookups.spawn_blocking(move || (node, resolve(&name), name));
            }
        }
        let mut wanted = strangers.clone();
        wanted.extend(peers.iter().filter_map(|(node, peer)| Some((*node, peer.to_dial()?))));
        if wanted != dialled {
            context.net.set_peers(wanted.clone());
            dialled = wanted;
        }
        tokio::select! {
            changed = control.changed() => if changed.is_err() { return },
            Some(Ok((node, found, name))) = lookups.join_next() => {
                if let Some(peer) = peers.get_mut(&node).filter(|peer| peer.name() == name)
                    && let Some(why) = peer.on_resolved(found, context.net.local_addr(), Instant::now())
                {
                    tracing::warn!(node = %context.name_of(node), why, "cannot find the address of a node; trying again");
                }
            }
            Some(found) = search.next(&context) => {
                for (node, address) in found {
                    match peers.get_mut(&node) {
                        Some(peer) => peer.on_found(address, Instant::now()),
                        None => _ = strangers.insert(node, address),
                    }
                }
            }
            () = tokio::time::sleep(CHECK_INTERVAL) => {}
        }
    }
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
                let name = |node: &NodeId| control.directory.name_of(*node);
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
