//! Tells the cluster what a new users file changes for the users that it stores. So the nodes
//! without the file, the backups and the audit trail learn of a revocation too.
//!
//! A node reports only the changes of its own file, also those from while it was down. Otherwise, two
//! nodes with different files would keep undoing each other's reports.

use super::users::refresh;
use crate::access::definition;
use crate::access::directory::Directory;
use crate::access::names::Names;
use crate::access::seen_lines::SeenLines;
use crate::access::user::User;
use crate::access::users::Users;
use crate::worker::Worker;
use outboard_wire::audit::Actor;
use outboard_wire::client::{RequestBody, Response, UpdateRequest};
use outboard_wire::level::Feature;
use outboard_wire::redis_users::UserChange;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// Interval at which the task looks for work.
const CHECK_EVERY: Duration = Duration::from_millis(500);
/// Maximum number of users whose rules the log names at once.
const WARNINGS_MAX: usize = 10;

/// One thread does this for all.
pub(crate) async fn report_users_file(worker: Rc<Worker>) -> Infallible {
    let credentials = &worker.listener.shared.credentials;
    let options = &worker.listener.options;
    let mut changed = BTreeSet::from_iter(options.seen_lines.changed_in(&options.users));
    let mut is_saved = options.users.is_empty();
    let mut checked_catalog = None;
    let mut linked_revision = None;
    loop {
        tokio::time::sleep(CHECK_EVERY).await;
        // In this order, every change that has led to this file is among those that are taken.
        let file = credentials.users().file().clone();
        let reloaded = credentials.take_changed_lines();
        is_saved &= reloaded.is_empty();
        let (users, commands) = (credentials.users(), worker.commands());
        if users.revision.is_none() || commands.manifest().is_none() {
            changed.extend(reloaded);
            continue;
        }
        if checked_catalog.replace(commands.number) != Some(commands.number) || !reloaded.is_empty() {
            warn_of_unknown_names(&users, &commands.names);
        }

        changed.extend(reloaded);
        if !Feature::FileLinks.is_in(worker.listener.backend.summary().format_level) {
            continue;
        }
        if std::mem::replace(&mut linked_revision, users.revision) != users.revision {
            changed.extend(users.unlinked().map(str::to_owned));
        }
        if !changed.is_empty() && refresh(&worker, options.timeout_ms).await.is_ok() {
            while let Some(name) = changed.first()
                && report(&worker, name).await
            {
                changed.pop_first();
            }
        }

        if changed.is_empty() && !is_saved {
            is_saved = file.differences(credentials.users().file()).next().is_none();
            save(options.seen_lines.clone(), file).await;
        }
    }
}

async fn save(seen: SeenLines, file: Users) {
    if let Ok(Err(error)) = tokio::task::spawn_blocking(move || seen.save(&file)).await {
        tracing::warn!(%error, "cannot record in the data directory which lines the users file has");
    }
}

/// Stores a user as the file has changed it. Returns false if that has to be tried again.
async fn report(worker: &Worker, name: &str) -> bool {
    let listener = &worker.listener;
    let Some(user) = listener.shared.credentials.users().after_reload(name) else { return true };
    let after = definition::write(&user);
    if user.stored.as_ref() == Some(&after) {
        return true;
    }

    let change = UserChange::Set { name: name.to_owned(), before: user.stored, after };
    let body = RequestBody::Update(UpdateRequest::RedisUsers(Box::new(change)));
    let response = listener.requests.ask_as(Some(Arc::new(Actor::CLUSTER)), body, listener.options.timeout_ms).await;
    if let Response::Rejected(why) | Response::Invalid(why) = &response {
        tracing::error!(name, why, "cannot store what the users file changes; it applies only where the file is");
        return true;
    }
    response == Response::Done
}

/// Names the rules that a users file has, or an earlier release has stored, and that concern no
/// command.
fn warn_of_unknown_names(users: &Directory, names: &Names) {
    let unknown = |user: &User| {
        let stored = user.rights.rules.iter().filter(|_| user.stored.is_some());
        let unverified = user.unverified.iter().map(String::as_str);
        let mut rules = user.unenforceable(names).into_iter().chain(unverified).chain(stored);
        rules.find_map(|rule| Some((rule.to_owned(), names.check(&rule[1..]).err()?)))
    };
    for (user, (rule, why)) in users.all().filter_map(|user| Some((user, unknown(user)?))).take(WARNINGS_MAX) {
        let name = &user.name;
        if user.unenforceable(names).is_some() {
            tracing::error!(name, rule, "a user of the users file can run no command until a rule is corrected: {why}");
        } else {
            tracing::warn!(name, rule, "a rule of a Redis user has no effect: {why}");
        }
    }
}
