//! Answers the listeners of other nodes, which ask about the connections of this one.

use super::{control, lists, pause, redirects};
use crate::features::blocking::Stop;
use crate::state::peers::{PeerReply, PeerRequest, decode, encode};
use crate::worker::Worker;
use outboard_wire::gateway::PeerCall;
use std::convert::Infallible;
use std::rc::Rc;
use tokio::task::spawn_local;

/// One thread does this for all. Each node has only a few requests in progress.
pub(crate) async fn answer_peers(worker: Rc<Worker>) -> Infallible {
    if let Some(mut calls) = worker.listener.backend.peer_calls() {
        while let Some(call) = calls.recv().await {
            spawn_local(answer(worker.clone(), call));
        }
    }
    std::future::pending().await
}

async fn answer(worker: Rc<Worker>, PeerCall { from, request, reply }: PeerCall) {
    let Some(request) = decode(&request) else { return };
    let answer = match request {
        PeerRequest::List(wanted) => PeerReply::Lines(lists::own_lines(&worker, &wanted).await),
        PeerRequest::Kill { wanted, by } => PeerReply::Count(control::kill_own(&worker, &wanted, by).await),
        PeerRequest::Unblock { id, only_user, with_error } => {
            let stop = if with_error { Stop::Error } else { Stop::Timeout };
            PeerReply::Count(worker.listener.shared.blocked.unblock(id, stop, only_user).into())
        }
        PeerRequest::Redirect { target, only_user } => {
            PeerReply::Count(redirects::add_target(&worker, from, target, only_user).into())
        }
        PeerRequest::Invalidate(batch) => PeerReply::Broken(redirects::deliver(&worker, batch).await),
        PeerRequest::AwaitPause { index } => {
            pause::until_known(&worker, index).await;
            PeerReply::Count(0)
        }
    };
    reply(encode(&answer));
}
