//! Has passwords checked against the current users, so that a password works on every node as soon
//! as it was acknowledged on one.
//!
//! The leader is asked before the check, but only briefly, because a login needs no leader. A user
//! from the file does without that. Without the leader's answer, a password that is wrong or not needed
//! waits longer for it, and gets a second check if its user has changed.

use super::users::{refresh, refresh_briefly};
use crate::access::directory::{Directory, Proof};
use crate::access::logins::{Check, LoginOutcome};
use crate::replies::inbox::Completion;
use crate::state::jobs::LoginJob;
use crate::worker::Worker;
use std::convert::Infallible;
use std::rc::Rc;
use std::sync::Arc;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// How long a wrong password waits for a leader if the cluster has never had a user, in milliseconds.
const WITHOUT_USERS_MS: u32 = 500;

/// A login, its outcome, and the users that it was checked against.
type Doubt = (LoginJob, LoginOutcome, Arc<Directory>);

pub(crate) async fn check_logins(worker: Rc<Worker>) -> Infallible {
    let (doubts, received) = unbounded_channel();
    tokio::select! {
        never = check_first(&worker, doubts) => never,
        never = check_again(&worker, received) => never,
    }
}

async fn check_first(worker: &Worker, doubts: UnboundedSender<Doubt>) -> Infallible {
    loop {
        let logins = worker.listener.logins.take().await;
        let users = worker.listener.shared.credentials.users();
        let is_of_file = |login: &LoginJob| users.get(&login.name).is_some_and(|it| it.is_of_file());
        let (of_file, others): (Vec<_>, Vec<_>) = logins.into_iter().partition(is_of_file);
        of_file.into_iter().for_each(|login| check(worker, login, Some(&doubts)));
        let is_current = others.is_empty() || refresh_briefly(worker).await;
        others.into_iter().for_each(|login| check(worker, login, (!is_current).then_some(&doubts)));
    }
}

async fn check_again(worker: &Worker, mut received: UnboundedReceiver<Doubt>) -> Infallible {
    let (listener, mut doubts) = (&worker.listener, Vec::new());
    loop {
        received.recv_many(&mut doubts, usize::MAX).await;
        listener.until_started().await;
        let credentials = &listener.shared.credentials;
        let has_had_users = !credentials.is_confirmed() || credentials.users().revision != Some(0);
        // Without a leader, the users that this node knows decide.
        refresh(worker, if has_had_users { listener.options.timeout_ms } else { WITHOUT_USERS_MS }).await.ok();
        let users = credentials.users();
        for (login, outcome, checked) in doubts.drain(..) {
            if users.get(&login.name) == checked.get(&login.name) {
                listener.inbox.push(login.ticket, Completion::Login(outcome));
            } else {
                check(worker, login, None);
            }
        }
    }
}

/// Has a password checked. The outcome goes to the doubts, if there are any, or to its connection.
fn check(worker: &Worker, login: LoginJob, doubts: Option<&UnboundedSender<Doubt>>) {
    let (connection, source) = (login.ticket.connection, login.source);
    if worker.connection(connection).is_none() {
        return;
    }
    let (shared, inbox) = (&worker.listener.shared, worker.listener.inbox.clone());
    let (name, password, users) = (login.name.clone(), login.password.clone(), shared.credentials.users());
    let doubt = doubts.map(|doubts| (doubts.clone(), users.clone()));
    let answer = Box::new(move |outcome| match doubt {
        // An error means that the listener has ended.
        Some((doubts, users)) if matches!(outcome, LoginOutcome::Wrong | LoginOutcome::Right(Proof::None)) => {
            doubts.send((login, outcome, users)).ok();
        }
        _ => inbox.push(login.ticket, Completion::Login(outcome)),
    });
    shared.logins.check(source, Check { connection, name, password, users, answer });
}
