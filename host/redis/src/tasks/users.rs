//! Keeps the listener's users up to date with those of the cluster.
//!
//! A node hands over the users whenever it has applied a change. Where an older state would be
//! noticed, the listener asks the leader instead: before logins, subcommands of ACL and the first
//! command of a session that began without its answer, and while the node applies nothing.

use crate::replies::inbox::Completion;
use crate::worker::Worker;
use outboard_wire::client::{AdminRequest, RequestBody, Response};
use outboard_wire::redis_users::RedisUsers;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// How long something that also works without a leader waits for one, in milliseconds.
const BRIEFLY_MS: u32 = 250;
/// How often the users are asked for again at once, for example because the leader has changed.
const RETRIES_MAX: usize = 3;
/// Interval at which a node that applies no entries asks for the users.
const ASK_EVERY: Duration = Duration::from_secs(1);

/// Takes over the users that the node has applied. One thread does this for all.
pub(crate) async fn follow_users(worker: Rc<Worker>) -> Infallible {
    let backend = &worker.listener.backend;
    if let Some(mut applied) = backend.users() {
        loop {
            take_over_applied(&worker);
            match tokio::time::timeout(ASK_EVERY, applied.changed()).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) => break,
                Err(_) if backend.summary().is_withdrawn => _ = refresh_briefly(&worker).await,
                Err(_) => {}
            }
        }
    }
    std::future::pending().await
}

/// Asks the leader for the users whenever the command of an unconfirmed session waits for that.
pub(crate) async fn confirm_users(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    loop {
        let mut waiting = listener.unconfirmed.take().await;
        while let Some(deadline) = waiting.iter().map(|(_, deadline)| *deadline).min() {
            let failure = refresh(&worker, ms_until(deadline)).await.err();
            let until = deadline.max(Instant::now());
            for (ticket, _) in waiting.extract_if(.., |(_, deadline)| failure.is_none() || *deadline <= until) {
                // Another thread may have taken the users over, and not have reached this connection.
                worker.connection(ticket.connection).inspect(|it| _ = it.lock().update_user(listener));
                listener.inbox.push(ticket, Completion::Answer(failure.clone().unwrap_or(Response::Done)));
            }
            waiting.extend(listener.unconfirmed.take_now());
        }
    }
}

/// Takes over every change of users that was acknowledged before. An error says that nothing was done.
pub(super) async fn refresh(worker: &Worker, timeout_ms: u32) -> Result<(), Response> {
    let listener = &worker.listener;
    if !listener.has_stored_users {
        return Ok(());
    }
    take_over_applied(worker);
    let credentials = &listener.shared.credentials;
    let deadline = Instant::now() + Duration::from_millis(timeout_ms.into());
    let mut retries = 0..RETRIES_MAX;
    loop {
        let known = credentials.users().revision.unwrap_or(0);
        let response = listener.ask(RequestBody::Admin(AdminRequest::RedisUsers { known }), ms_until(deadline)).await;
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
    !listener.has_stored_users
        || listener.backend.summary().leader.is_some() && refresh(worker, BRIEFLY_MS).await.is_ok()
}

fn ms_until(deadline: Instant) -> u32 {
    u32::try_from(deadline.saturating_duration_since(Instant::now()).as_micros().div_ceil(1_000)).unwrap_or(u32::MAX)
}

fn take_over_applied(worker: &Worker) {
    let applied = worker.listener.backend.users().and_then(|applied| applied.borrow().clone());
    applied.inspect(|users| take_over(worker, users));
}

fn take_over(worker: &Worker, users: &RedisUsers) {
    let credentials = &worker.listener.shared.credentials;
    let before = credentials.users();
    if credentials.set_stored(users) {
        worker.update_connections();
        if credentials.users().overruled().count() > before.overruled().count() {
            warn_of_overruled_lines(worker);
        }
    }
}

pub(super) fn warn_of_overruled_lines(worker: &Worker) {
    let users = worker.listener.shared.credentials.users();
    let names = users.overruled().take(10).collect::<Vec<_>>().join(",");
    if !names.is_empty() {
        tracing::warn!(names, "the cluster stores these Redis users, so their lines in the users file have no effect");
    }
}
