//! Asks the listeners of other nodes about their connections. A node that is not connected or does
//! not answer in time counts as one without connections.

use crate::features::client_ids::may_be_of;
use crate::replies::inbox::Completion;
use crate::state::clients::Clients;
use crate::state::jobs::{RemoteJob, RemoteWork};
use crate::state::peers::{PeerReply, PeerRequest, decode, encode};
use crate::worker::Worker;
use outboard_wire::client::Response;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::rc::Rc;
use tokio::task::{JoinSet, spawn_local};

/// Sends a request to the nodes that may have one of these connections or, without IDs, to all. Returns
/// the replies with the numbers of their nodes.
pub(super) async fn ask(worker: &Worker, ids: Option<&BTreeSet<u64>>, request: &PeerRequest) -> Vec<(u64, PeerReply)> {
    let backend = &worker.listener.backend;
    let may_have = |node, ids: &BTreeSet<u64>| ids.iter().any(|id| may_be_of(*id, node) && !worker.clients.has(*id));
    let request = encode(request);
    let mut asked = JoinSet::new();
    for (node, connected_at) in backend.peers().unwrap_or_default() {
        if connected_at.is_some() && ids.is_none_or(|ids| may_have(node, ids)) {
            let answer = backend.ask_peer(node, request.clone());
            asked.spawn_local(async move { Some((node, decode(&answer.await?)?)) });
        }
    }
    asked.join_all().await.into_iter().flatten().collect()
}

/// Runs the commands about one connection of another node. They do not wait for each other.
pub(crate) async fn reach_remote_clients(worker: Rc<Worker>) -> Infallible {
    loop {
        for job in worker.listener.jobs.remote_clients.take().await {
            spawn_local(reach(worker.clone(), job));
        }
    }
}

async fn reach(worker: Rc<Worker>, RemoteJob { ticket, id, only_user, work }: RemoteJob) {
    let request = match work {
        RemoteWork::Unblock { with_error } => PeerRequest::Unblock { id, only_user, with_error },
        RemoteWork::Redirect => PeerRequest::Redirect { target: id, only_user },
    };
    let replies = ask(&worker, Some(&[id].into()), &request).await;
    let node = replies.into_iter().find(|(_, reply)| reply.count() > 0).map(|(node, _)| node);
    let completion = match work {
        RemoteWork::Unblock { .. } => {
            Completion::Answer(Response::Reply(format!(":{}\r\n", u8::from(node.is_some())).into()))
        }
        RemoteWork::Redirect => Completion::Node(node),
    };
    worker.listener.inbox.push(ticket, completion);
}
