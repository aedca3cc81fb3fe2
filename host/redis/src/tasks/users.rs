//! Keeps the listener's users up to date with those of the cluster.
//!
//! A node hands over the users whenever it has applied a change. Where an older state would be
//! noticed, the listener asks the leader instead: before logins, subcommands of ACL and the commands
//! that `dispatch/rights.rs` names. It also asks once a second, because its node may lag.

use crate::replies::inbox::{Completion, Ticket};
use crate::state::jobs::{Jobs, Unconfirmed};
use crate::worker::Worker;
use outboard_wire::client::{AdminRequest, RequestBody, Response};
use outboard_wire::gateway::NodeSummary;
use outboard_wire::redis_users::RedisUsers;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// How long something that also works without a leader waits for one, in milliseconds.
const BRIEFLY_MS: u32 = 250;
/// How often the users are asked for again at once, for example because the leader has changed.
const RETRIES_MAX: usize = 3;
/// Interval at which a follower asks for the users.
const ASK_EVERY: Duration = Duration::from_secs(1);

/// Takes over the users that the node has applied, or that the leader has. One thread does this for all.
pub(crate) async fn follow_users(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    if let Some(mut applied) = listener.backend.users() {
        let follow = async {
            take_over_applied(&worker);
            while applied.changed().await.is_ok() {
                take_over_applied(&worker);
            }
        };
        let ask = async {
            loop {
                tokio::time::sleep(ASK_EVERY).await;
                let NodeSummary { leader, node, .. } = listener.backend.summary();
                if leader.is_some_and(|leader| leader.node != node) {
                    // After a failure, the users stay until the next attempt.
                    _ = refresh(&worker, listener.options.timeout_ms).await;
                }
            }
        };
        tokio::join!(follow, ask);
    }
    std::future::pending().await
}

/// Asks the leader for the users whenever a command waits for that.
pub(crate) async fn confirm_users(worker: Rc<Worker>) -> Infallible {
    let Unconfirmed { proceed_on_timeout, fail_on_timeout } = &worker.listener.jobs.unconfirmed;
    tokio::join!(confirm(&worker, proceed_on_timeout), confirm(&worker, fail_on_timeout)).0
}

async fn confirm(worker: &Worker, jobs: &Jobs<(Ticket, Instant)>) -> Infallible {
    let listener = &worker.listener;
    loop {
        let mut waiting = jobs.take().await;
        while let Some(deadline) = waiting.iter().map(|(_, deadline)| *deadline).min() {
            let failure = refresh(worker, ms_until(deadline)).await.err();
            let until = deadline.max(Instant::now());
            for (ticket, _) in waiting.extract_if(.., |(_, deadline)| failure.is_none() || *deadline <= until) {
                // Another thread may have taken the users over, and not have reached this connection.
                worker.connection(ticket.connection).inspect(|it| _ = worker.update_user(it));
                listener.inbox.push(ticket, Completion::Answer(failure.clone().unwrap_or(Response::Done)));
            }
            waiting.extend(jobs.take_now());
        }
    }
}

/// Takes over every change of users that was acknowledged before. An error says that nothing was done.
pub(super) async fn refresh(worker: &Worker, timeout_ms: u32) -> Result<(), Response> {
    let listener = &worker.listener;
    if !listener.shared.credentials.has_stored_users {
        return Ok(());
    }
    take_over_applied(worker);
    let credentials = &listener.shared.credentials;
    let deadline = Instant::now() + Duration::from_millis(timeout_ms.into());
    let mut retries = 0..RETRIES_MAX;
    loop {
        let known = credentials.users().revision.unwrap_or(0);
        let response =
            listener.requests.ask(RequestBody::Admin(AdminRequest::RedisUsers { known }), ms_until(deadline)).await;
        if let Response::Done | Response::Invalid(_) = response {
            // A leader that does not know the request has no users.
            take_over(worker, &RedisUsers::default());
            break;
        } else if let Response::RedisUsers(users) = &response {
            take_over(worker, users);
            if Instant::now() >= deadline {
                return Err(Response::NotDone("the users keep changing".into()));
            }
        } else if let Response::NotDone(why) | Response::Unknown(why) = response {
            if Instant::now() >= deadline || retries.next().is_none() {
                return Err(Response::NotDone(why));
            }
        } else {
            return Err(response);
        }
    }
    credentials.confirm();
    Ok(())
}

/// Like [`refresh`], unless there is no leader that answers soon. Returns whether it has succeeded.
pub(super) async fn refresh_briefly(worker: &Worker) -> bool {
    let listener = &worker.listener;
    take_over_applied(worker);
    !listener.shared.credentials.has_stored_users
        || listener.backend.summary().leader.is_some() && refresh(worker, BRIEFLY_MS).await.is_ok()
}

fn ms_until(deadline: Instant) -> u32 {
    u32::try_from(deadline.saturating_duration_since(Instant::now()).as_micros().div_ceil(1_000)).unwrap_or(u32::MAX)
}

/// Gives the connections of this thread the users that the node has applied, unless they have this
/// revision. Another thread may be doing the same, but not be through with it.
pub(super) fn catch_up(worker: &Worker, revision: &mut Option<u64>) {
    take_over_applied(worker);
    let newest = worker.listener.shared.credentials.users().revision;
    if std::mem::replace(revision, newest) != newest {
        worker.connections().iter().for_each(|connection| _ = worker.update_user(connection));
    }
}

fn take_over_applied(worker: &Worker) {
    let applied = worker.listener.backend.users().and_then(|applied| applied.borrow().clone());
    applied.inspect(|users| take_over(worker, users));
}

fn take_over(worker: &Worker, users: &RedisUsers) {
    if worker.listener.shared.credentials.set_stored(users) {
        worker.update_connections();
    }
}
