//! Has passwords checked against the current users, so that a password works on every node as soon
//! as it was acknowledged on one.
//!
//! The leader is asked before the check, but only briefly, because a login needs no leader. A user
//! from the file does without that. Without the leader's answer, a right password leaves its session
//! unconfirmed. A wrong one waits longer for the answer, and gets a second check if its user has changed.
//!
//! The name in a certificate takes the same way. It is right if that user exists and is on.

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
        let logins = worker.listener.jobs.logins.take().await;
        let users = worker.listener.shared.credentials.users();
        let is_of_file = |login: &LoginJob| users.get(&login.name).is_some_and(|it| it.is_of_file());
        let (of_file, others): (Vec<_>, Vec<_>) = logins.into_iter().partition(is_of_file);
        let is_confirmed = worker.listener.shared.credentials.is_confirmed();
        of_file.into_iter().for_each(|login| check(worker, login, is_confirmed, Some(&doubts)));
        let is_current = others.is_empty() || refresh_briefly(worker).await;
        others.into_iter().for_each(|login| check(worker, login, is_current, (!is_current).then_some(&doubts)));
    }
}

async fn check_again(worker: &Worker, mut received: UnboundedReceiver<Doubt>) -> Infallible {
    let (listener, mut doubts) = (&worker.listener, Vec::new());
    loop {
        received.recv_many(&mut doubts, usize::MAX).await;
        listener.backend.until_started().await;
        let credentials = &listener.shared.credentials;
        let has_had_users = !credentials.is_confirmed() || credentials.users().revision != Some(0);
        let timeout_ms = if has_had_users { listener.options.timeout_ms } else { WITHOUT_USERS_MS };
        let is_current = refresh(worker, timeout_ms).await.is_ok();
        let users = credentials.users();
        for (login, outcome, checked) in doubts.drain(..) {
            if users.get(&login.name) == checked.get(&login.name) {
                listener.inbox.push(login.ticket, Completion::Login(outcome));
            } else {
                check(worker, login, is_current, None);
            }
        }
    }
}

/// Has a password checked. A failure goes to the doubts, if there are any.
fn check(worker: &Worker, login: LoginJob, is_current: bool, doubts: Option<&UnboundedSender<Doubt>>) {
    let (connection, source, failures) = (login.ticket.connection, login.source, login.failures);
    if worker.connection(connection).is_none() {
        return;
    }
    let (shared, inbox) = (&worker.listener.shared, worker.listener.inbox.clone());
    let (name, password, users) = (login.name.clone(), login.password.clone(), shared.credentials.users());
    let is_certified = password.is_none() && users.admit(&name, Proof::Certificate).is_some();
    let doubt = doubts.map(|doubts| (doubts.clone(), users.clone()));
    let answer: Box<dyn FnOnce(LoginOutcome) + Send> = Box::new(move |outcome| {
        // AUTH with only a password is an error if `default` needs none.
        let fails = outcome == LoginOutcome::Wrong || outcome == LoginOutcome::Right(Proof::Any) && !login.has_name;
        let outcome = if let (LoginOutcome::Right(proof), false) = (outcome, is_current) {
            LoginOutcome::Unconfirmed(proof)
        } else {
            outcome
        };
        match doubt.filter(|_| fails) {
            // An error means that the listener has ended.
            Some((doubts, users)) => _ = doubts.send((login, outcome, users)),
            None => inbox.push(login.ticket, Completion::Login(outcome)),
        }
    });
    match password {
        Some(password) => shared.logins.check(source, Check { connection, failures, name, password, users, answer }),
        None if is_certified => answer(LoginOutcome::Right(Proof::Certificate)),
        None => answer(LoginOutcome::Wrong),
    }
}
