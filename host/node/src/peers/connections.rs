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
use outboard_replica::event::Event;
use outboard_state::control::{Control, InitialMembers, Member};
use outboard_wire::limits::MEMBERS_MAX;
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
    // Members that this node has not heard of yet, but which have called it, or which others know.
    let mut strangers = BTreeMap::new();
    let mut control = context.control.clone();
    let mut peers: BTreeMap<NodeId, PeerAddress> = BTreeMap::new();
    let mut dialled: BTreeMap<NodeId, SocketAddr> = BTreeMap::new();
    let mut lookups = JoinSet::new();
    let mut callbacks = JoinSet::new();
    loop {
        let now = Instant::now();
        let members = peers_to_dial(&control.borrow_and_update(), &known, context.id);
        context.net.set_names(members.iter().map(|(node, member)| (*node, member.name.clone())).collect());
        let reached = context.net.reached_peers();
        strangers.retain(|node, _| !members.contains_key(node) && !control.borrow().directory.is_removed(*node));
        peers.retain(|node, _| members.contains_key(node));
        for (node, Member { address: name, .. }) in members {
            let peer = peers.entry(node).or_insert_with(|| PeerAddress::new(name.clone(), now));
            if peer.name() != name {
                peer.rename(name, now);
            }
            let is_connected = reached.contains_key(&node);
            peer.on_tick(reached.get(&node).copied(), now);
            if let Some(name) = peer.begin_lookup(is_connected, now) {
                lookups.spawn_blocking(move || (node, resolve(&name), name));
            }
        }
        search.on_tick(&context, &peers, &reached, now);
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
            address = context.net.next_contact(), if callbacks.len() < MEMBERS_MAX => {
                let net = context.net.clone();
                callbacks.spawn(async move { Some((net.identify(address).await.ok()?, address)) });
            }
            Some(called) = callbacks.join_next() => {
                let is_stranger = |(node, _): &(NodeId, SocketAddr)| *node != context.id && !peers.contains_key(node);
                strangers.extend(called.ok().flatten().filter(is_stranger));
            }
            () = tokio::time::sleep(CHECK_INTERVAL) => {}
        }
    }
}

/// Stops the node when its peers report that it was removed. This happens if it was down when it was
/// removed, so that it never received the entry, or if it is an old copy.
///
/// One report keeps the node from leading. It ends only on the word of a majority of the other voters,
/// or of a member that has joined after all that it knows.
pub(crate) async fn watch_for_removal(context: TaskContext) {
    let mut reports = context.net.removal_reports();
    loop {
        {
            let (control, reports) = (context.control.borrow(), reports.borrow_and_update());
            let reporters = || reports.iter().filter(|(_, why)| **why == RejectReason::Removed).map(|(node, _)| *node);
            context.loop_sender.event(Event::Disowned(reporters().next().is_some()));

            let others = control.voters.iter().filter(|node| **node != context.id).count();
            let is_majority = 2 * reporters().filter(|node| control.voters.contains(node)).count() > others;
            let is_later = |node| control.directory.get(node).is_none() && !control.directory.is_removed(node);
            if is_majority || reporters().any(is_later) {
                let names: Vec<String> = reporters().map(|node| control.directory.name_of(node)).collect();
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
