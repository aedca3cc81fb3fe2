//! Runs the subcommands of ACL that need the cluster, one at a time.
//!
//! ACL SETUSER reads the user, changes it on another thread, and stores the result if the user is
//! still the same. So the log gets only hashes, and concurrent changes do not undo each other.

use super::users::{refresh, refresh_briefly};
use crate::access::definition;
use crate::access::modifiers::Modifiers;
use crate::access::user::{DEFAULT, User};
use crate::commands::context::errors::{failure, read_failure};
use crate::commands::dispatch::acl::{self, AclWork};
use crate::commands::handlers::acl::{Asker, reset_of_log};
use crate::replies::inbox::Completion;
use crate::state::jobs::AclJob;
use crate::state::shared::SharedState;
use crate::worker::Worker;
use bytes::Bytes;
use outboard_access::Patterns;
use outboard_resp::{Protocol, Writer};
use outboard_wire::audit::{Action, Actor, Outcome};
use outboard_wire::client::{CommandRequest, Consistency, RequestBody, Response, UpdateRequest};
use outboard_wire::invocation::OwnedInvocation;
use outboard_wire::level::Feature;
use outboard_wire::redis_users::{AclRequest, UserChange};
use std::cell::Cell;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::rc::Rc;
use std::sync::Arc;

/// How often ACL SETUSER begins again because another node has changed the same user.
const ATTEMPTS_MAX: usize = 100;

/// Who has sent a command.
struct Sender<'a> {
    /// `None` for an admin of the cluster.
    user: Option<&'a User>,
    actor: Arc<Actor>,
    /// Whether a change has gone to the cluster, which records its outcome itself.
    has_submitted: Cell<bool>,
}

/// Runs the commands of this thread's clients.
pub(crate) async fn run_acl_of_clients(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    loop {
        for AclJob { ticket, user, actor, protocol, database, arguments } in listener.jobs.acl.take().await {
            let reply = run(&worker, (Some(&user), actor), (protocol, database), &arguments).await;
            listener.inbox.push(ticket, Completion::Answer(Response::Reply(reply)));
        }
    }
}

/// Runs the commands of the cluster's admins. One thread does this for all.
pub(crate) async fn run_acl_of_admins(worker: Rc<Worker>) -> Infallible {
    if let Some(mut requests) = worker.listener.backend.acl_requests() {
        while let Some(AclRequest { command, actor, reply }) = requests.recv().await {
            let arguments: Vec<Bytes> = [Bytes::from_static(b"acl")].into_iter().chain(command.0).collect();
            reply.send(Response::Reply(run(&worker, (None, actor.into()), (Protocol::Resp3, 0), &arguments).await));
        }
    }
    std::future::pending().await
}

async fn run(
    worker: &Worker,
    (user, actor): (Option<&User>, Arc<Actor>),
    (protocol, database): (Protocol, u8),
    arguments: &[Bytes],
) -> Bytes {
    let (by, mut reply) = (Sender { user, actor, has_submitted: Cell::new(false) }, Vec::new());
    let mut writer = Writer::new(&mut reply, protocol);
    let done = async {
        match acl::plan(&worker.commands(), arguments).map_err(|error| String::from_utf8_lossy(&error).into_owned())? {
            AclWork::Set(name, modifiers) => set(worker, &by, name, modifiers).await.map(|()| writer.ok()),
            AclWork::Delete(names) => delete(worker, &by, &names).await.map(|count| writer.integer(count as i64)),
            work @ (AclWork::DryRun | AclWork::Show) => {
                let has_leader = refresh_briefly(worker).await;
                check_unchanged(worker, user)?;
                let SharedState { credentials, acl_log, .. } = &*worker.listener.shared;
                let asker = Asker { credentials, log: acl_log, commands: &worker.commands(), user, protocol };
                if let AclWork::Show = work {
                    acl::show(&asker, arguments, &mut writer);
                    if let Some(action) = reset_of_log(arguments) {
                        worker.listener.backend.audit(action.by(Actor::clone(&by.actor), Outcome::Done));
                    }
                } else if let Some(question) = acl::dry_run(&asker, database, arguments, &mut writer) {
                    match ask_engine(worker, question, has_leader).await? {
                        Some(denial) => writer.bulk(denial),
                        None => writer.ok(),
                    }
                }
                Ok(())
            }
        }
    };
    if let Err(error) = done.await {
        writer.error(error);
        // Any of the words may be a password.
        if let Some(action) = arguments.get(1).and_then(|it| Action::of_acl(it)).filter(|_| !by.has_submitted.get()) {
            worker.listener.backend.audit(action.by(Arc::unwrap_or_clone(by.actor), Outcome::Failed));
        }
    }
    reply.into()
}

/// Fails if the client's own user has changed while its command was waiting.
fn check_unchanged(worker: &Worker, user: Option<&User>) -> Result<(), String> {
    let users = worker.listener.shared.credentials.users();
    let is_same = |user: &User| {
        users.get(user.name.as_bytes()).is_some_and(|it| it.is_on && it.epoch == user.epoch && it.rights == user.rights)
    };
    let error = || "TRYAGAIN the rights of this user have just changed; nothing was changed".into();
    user.is_none_or(is_same).then_some(()).ok_or_else(error)
}

/// Returns why the engine would deny the command of ACL DRYRUN.
async fn ask_engine(worker: &Worker, command: OwnedInvocation, has_leader: bool) -> Result<Option<String>, String> {
    let listener = &worker.listener;
    let consistency = if has_leader { Consistency::Linearizable } else { Consistency::Stale };
    let body = RequestBody::IncidentalRead(CommandRequest::new(command, consistency));
    let response = listener.requests.ask(body, listener.options.timeout_ms).await;
    if let Response::Rejected(error) = &response {
        Ok(error.strip_prefix("NOPERM ").map(str::to_owned))
    } else if let Response::Reply(_) = response {
        Ok(None)
    } else {
        Err(read_failure(&response, &*listener.backend))
    }
}

/// Changes a user. One that a users file has keeps its passwords and rights, and follows its line.
async fn set(worker: &Worker, by: &Sender<'_>, name: String, modifiers: Modifiers) -> Result<(), String> {
    for _ in 0..ATTEMPTS_MAX {
        read(worker).await?;
        check_unchanged(worker, by.user)?;
        let users = worker.listener.shared.credentials.users();
        let user = users.before_change(&name);
        let (before, modifiers) = (user.stored.clone(), modifiers.clone());
        let changed = tokio::task::spawn_blocking(move || modifiers.apply(&user)).await;
        let mut changed = changed.map_err(|_| "TRYAGAIN the node is stopping; nothing was changed")??;

        let level = worker.listener.backend.summary().format_level;
        changed.link = changed.link.filter(|_| Feature::FileLinks.is_in(level));
        if changed.rights.keys.as_ref().is_some_and(Patterns::has_one_way) && !Feature::WholeLimits.is_in(level) {
            return Err(format!(
                "ERR %R~ and %W~ need format level {}; upgrade all members, then run the command again",
                Feature::WholeLimits.level()
            ));
        }
        if store(worker, by, UserChange::Set { name: name.clone(), before, after: definition::write(&changed) }).await?
        {
            return Ok(());
        }
    }
    Err("TRYAGAIN other clients keep changing this user; nothing was changed".into())
}

async fn delete(worker: &Worker, by: &Sender<'_>, names: &[Bytes]) -> Result<usize, String> {
    if names.iter().any(|name| name == DEFAULT) {
        return Err("ERR The 'default' user cannot be removed".into());
    }
    read(worker).await?;
    check_unchanged(worker, by.user)?;
    let users = worker.listener.shared.credentials.users();
    let names: BTreeSet<String> =
        names.iter().filter_map(|name| str::from_utf8(name).ok()).filter(|it| users.has(it)).map(Into::into).collect();
    // The line in the file would count again, with the passwords that it has.
    if let Some(name) = names.iter().find(|name| users.is_in_file(name)) {
        return Err(format!(
            "ERR the users file of this node has the user '{name}'; remove it from the files of all nodes first, or \
             use ACL SETUSER {name} off"
        ));
    }
    let count = names.len();
    if count > 0 {
        store(worker, by, UserChange::Delete { names: names.into_iter().collect() }).await?;
    }
    Ok(count)
}

async fn read(worker: &Worker) -> Result<(), String> {
    let listener = &worker.listener;
    if !listener.shared.credentials.has_stored_users {
        return Err("ERR this node stores no users; change its users file".into());
    }
    refresh(worker, listener.options.timeout_ms).await.map_err(|response| read_failure(&response, &*listener.backend))
}

/// Stores a change, and applies it to this node's connections. Returns false if the user has changed.
async fn store(worker: &Worker, by: &Sender<'_>, change: UserChange) -> Result<bool, String> {
    let listener = &worker.listener;
    let body = RequestBody::Update(UpdateRequest::RedisUsers(Box::new(change)));
    let response = listener.requests.ask_as(Some(by.actor.clone()), body, listener.options.timeout_ms).await;
    by.has_submitted.set(response != Response::WatchFailed);
    if let Response::Done = response {
        // Otherwise the change arrives when this node applies it.
        read(worker).await.ok();
        // Another thread may have taken it over, and not be through with the connections.
        worker.update_connections();
        Ok(true)
    } else if let Response::WatchFailed = response {
        Ok(false)
    } else if let Response::Unknown(why) = response {
        Err(format!("UNKNOWN the user may have been changed; check it with ACL GETUSER before you retry: {why}"))
    } else {
        Err(failure(&response, &*listener.backend))
    }
}
