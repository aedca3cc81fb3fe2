//! Describes requests for the audit trail, with the names that the command line uses.

use outboard_identity::TokenId;
use outboard_raft::NodeId;
use outboard_state::control::Control;
use outboard_wire::access::{AccessCommand, MemberChange, TokenPurpose};
use outboard_wire::archives::ArchiveChange;
use outboard_wire::audit::{Action, Category};
use outboard_wire::client::{AdminRequest, LocalRequest, RequestBody, UpdateRequest};
use outboard_wire::redis_users::UserChange;
use outboard_wire::returns::QueueChange;
use outboard_wire::standby::{HistoryOrder, StandbyRequest};

/// Returns the first audited action of a request.
pub fn of_request(body: &RequestBody, control: &Control) -> Option<Action> {
    match body {
        RequestBody::Command(request) | RequestBody::IncidentalRead(request) => Action::of_command(request.command()),
        RequestBody::Transaction(request) => request.commands().find_map(Action::of_command),
        RequestBody::Update(update) => of_update(update, control),
        RequestBody::Admin(request) => of_admin(request, control),
        // The command line reads a user before it changes one, so that is what is denied.
        RequestBody::Local(LocalRequest::RedisAcl(_)) => Some(named("acl")),
        RequestBody::Local(LocalRequest::Standby(StandbyRequest::Order(order))) => Some(of_order(order)),
        RequestBody::Local(_) | RequestBody::Wait(_) => None,
    }
}

/// Describes the order of an admin that gives a node another history.
pub fn of_order(order: &HistoryOrder) -> Action {
    match order {
        HistoryOrder::Promote(_) => named("standby promote"),
        HistoryOrder::Rejoin(_) => named("standby rejoin"),
    }
}

pub(crate) fn of_update(update: &UpdateRequest, control: &Control) -> Option<Action> {
    match update {
        UpdateRequest::Access(command) => Some(of_access(command, control)),
        UpdateRequest::EngineStage(engine) => Some(Action::of_engine("engine push", Some(engine))),
        UpdateRequest::RedisUsers(change) => of_users(change),
        UpdateRequest::Rebuild(it) => Some(named("trigger rebuild").with([&it.module]).with(&it.name)),
        UpdateRequest::Archive(change) => match &**change {
            ArchiveChange::Report(_) | ArchiveChange::Standby(_) => None,
            ArchiveChange::WantBase(name) => Some(Action::new(Category::Copies, "backup base").with([name])),
            ArchiveChange::Forget(name) => Some(named("backup forget").with([name])),
        },
        UpdateRequest::Queues(change) => Some(match change {
            QueueChange::Exempt(pattern) => named("queues exempt").with([pattern]),
            QueueChange::Unexempt(pattern) => named("queues exempt").with([pattern]).with(["--remove"]),
            QueueChange::Drain => named("queues drain"),
        }),
        UpdateRequest::Delivered(_)
        | UpdateRequest::Pause(_)
        | UpdateRequest::Watch { .. }
        | UpdateRequest::WatchIn { .. }
        | UpdateRequest::Unwatch { .. }
        | UpdateRequest::SessionOpen
        | UpdateRequest::SessionClose { .. }
        | UpdateRequest::Subscribers { .. }
        | UpdateRequest::EditTimers { .. }
        | UpdateRequest::Audit(_) => None,
    }
}

pub(crate) fn of_admin(request: &AdminRequest, control: &Control) -> Option<Action> {
    let end = |keeps_new| Action::of_change_end(control.changes.current().map(|change| &**change), keeps_new);
    Some(match request {
        AdminRequest::MemberChange { change, forced, dry_run: false } => {
            let (name, nodes) = match *change {
                MemberChange::Promote { node } => ("member promote", vec![node]),
                MemberChange::Demote { node } => ("member demote", vec![node]),
                MemberChange::Remove { node } => ("member remove", vec![node]),
                MemberChange::Replace { old, new } => ("member replace", vec![old, new]),
                MemberChange::Switch { .. } => {
                    ("standby switch", control.directory.standbys().map(|it| it.0).collect())
                }
            };
            let names = nodes.into_iter().map(|node| control.directory.name_of(NodeId(node)));
            named(name).with(names).with(forced.then_some("--force"))
        }
        AdminRequest::EngineUpgrade { digest, .. } => Action::of_engine("engine upgrade", control.find(digest).ok()),
        AdminRequest::EngineRemove { digest } => Action::of_engine("engine remove", control.find(digest).ok()),
        AdminRequest::EngineChangeEnd { keeps_new, .. } => end(*keeps_new),
        AdminRequest::EngineReturn(_) => end(false),
        AdminRequest::EngineAllowLoss { tables, .. } if !tables.is_empty() => {
            named("engine allow-loss").with(tables.iter().map(ToString::to_string))
        }
        AdminRequest::SetLimit { limit, value, dry_run: false } => {
            let name = if value.is_some() { "limits set" } else { "limits reset" };
            named(name).with([limit.name()]).with(value.map(|value| value.to_string()))
        }
        AdminRequest::StepTimeBack => named("time step-back"),
        AdminRequest::MemberChange { .. }
        | AdminRequest::EngineAllowLoss { .. }
        | AdminRequest::SetLimit { .. }
        | AdminRequest::MemberList
        | AdminRequest::AccessLists
        | AdminRequest::BackupLists
        | AdminRequest::LeaderTransfer { .. }
        | AdminRequest::EngineFailed { .. }
        | AdminRequest::EngineReadiness(_)
        | AdminRequest::LogTime
        | AdminRequest::CommitIndex
        | AdminRequest::HousekeepingFaults { .. }
        | AdminRequest::RedisUsers { .. } => return None,
    })
}

fn of_access(command: &AccessCommand, control: &Control) -> Action {
    let (token, node_name) = (|id| TokenId(id).to_string(), |node| control.directory.name_of(NodeId(node)));
    match command {
        AccessCommand::TokenCreate(spec) => {
            let role =
                if let TokenPurpose::Client(role) = spec.purpose { role.to_string() } else { spec.purpose.to_string() };
            named("token create").with([token(spec.id), role])
        }
        AccessCommand::BackupToken(spec) => named("token create").with([&token(spec.id), "backup"]),
        AccessCommand::TokenRevoke { id } => named("token revoke").with([token(*id)]),
        // The state machine adds the name that it gives.
        AccessCommand::Enrol(it) => named("join").with([if it.address.is_empty() { "client" } else { "node" }]),
        AccessCommand::ClientRole { name, role } => named("client role").with([name, role.name()]),
        AccessCommand::BackupRole { name } => named("client role").with([name, "backup"]),
        AccessCommand::ClientRevoke { name } => named("client revoke").with([name]),
        AccessCommand::MemberForget { node } => named("member remove").with([node_name(*node)]),
        AccessCommand::MemberAddress { node, address } => named("member address").with([&node_name(*node), address]),
    }
}

/// A changed user has the rights that result. Of its passwords, the record says only that they have changed.
fn of_users(change: &UserChange) -> Option<Action> {
    fn hashes(definition: &str) -> impl Iterator<Item = &str> {
        definition.split(' ').filter(|word| word.starts_with(['#', '=']))
    }
    let UserChange::Set { name, before, after } = change else {
        return Some(Action::of_acl(b"DELUSER")?.with(change.names()));
    };
    let state = if after.split(' ').any(|word| word == "on") { "on" } else { "off" };
    let passwords = hashes(before.as_deref().unwrap_or("")).ne(hashes(after)).then_some("passwords-changed");
    // The patterns are last, because a record may not have room for all.
    let rules = after.split(' ').filter(|it| matches!(*it, "nopass" | "reader") || it.starts_with(['+', '-']));
    let patterns = after.split(' ').filter(|it| it.starts_with(['~', '%', '&']));
    Some(Action::of_acl(b"SETUSER")?.with([name, state]).with(passwords).with(rules.chain(patterns)))
}

fn named(name: &str) -> Action {
    Action::new(Category::Cluster, name)
}
