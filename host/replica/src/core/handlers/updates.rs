//! Requests that become one log entry each and change replicated state without running the engine:
//! sessions, watchers, subscribers, tokens, clients, Redis users, timers, archives, queues, pauses and staged engines.

use crate::audit;
use crate::core::node::NodeState;
use crate::core::server::Server;
use crate::pending::RequestContext;
use crate::pending::write::blobs;
use outboard_state::admission;
use outboard_wire::access::AccessCommand;
use outboard_wire::client::{Owner, RequestBody, Response, UpdateRequest};
use outboard_wire::command::Command;

/// On the leader: proposes the entry of an update.
pub(crate) fn process_update(server: &mut Server, update: UpdateRequest, context: RequestContext) {
    let action = audit::of_update(&update, &server.node.control);
    let checked = check_owner(&update, &context.owner).and_then(|()| check_new_address(&update));
    if let Err(answer) = checked.and_then(|()| check_level(&server.node, &update)) {
        return server.answer(action, answer, context);
    }
    if let UpdateRequest::Watch { keys, .. } | UpdateRequest::WatchIn { keys, .. } = &update
        && let Err(answer) = admission::admit_keys(&server.node.control, keys)
    {
        return server.replies.push(context.reply, answer);
    }
    if let UpdateRequest::EditTimers { edit, .. } = &update
        && let Err(why) = edit.check_size()
    {
        return server.replies.push(context.reply, Response::Invalid(why));
    }
    if let UpdateRequest::Archive(change) = &update
        && !change.is_well_formed()
    {
        return server.replies.push(context.reply, Response::Invalid("a text about an archive is too long".into()));
    }
    if let Err((error, context)) = server.propose(to_entry(&update, &context.owner), action.as_ref(), context) {
        server.on_refused(error, RequestBody::Update(update), context);
    }
}

/// A node may change its own address only. Clients were checked when their request arrived.
fn check_owner(update: &UpdateRequest, owner: &Owner) -> Result<(), Response> {
    match (update, owner) {
        (UpdateRequest::Access(AccessCommand::MemberAddress { node, .. }), Owner::Node(owner)) if node != owner => {
            Err(Response::Forbidden(format!("n{owner} may not change the address of n{node}")))
        }
        _ => Ok(()),
    }
}

/// Refuses an entry that an older member could not decode from the log.
fn check_level(node: &NodeState, update: &UpdateRequest) -> Result<(), Response> {
    let (what, again) = match update {
        UpdateRequest::EngineStage(_) => ("the engine", "push the engine"),
        UpdateRequest::Access(AccessCommand::MemberAddress { .. }) => ("a new address", "change the address"),
        UpdateRequest::Access(AccessCommand::BackupToken(_) | AccessCommand::BackupRole { .. }) => {
            ("the role backup", "run the command")
        }
        UpdateRequest::Access(AccessCommand::TokenCreate(token)) if token.is_for_standbys() => {
            ("a standby", "run the command")
        }
        UpdateRequest::Subscribers { .. } => ("a count of subscribers", "report them"),
        UpdateRequest::EditTimers { .. } => ("a change of timers", "run the command"),
        UpdateRequest::Rebuild(_) => ("a rebuild", "run the command"),
        UpdateRequest::Archive(_) => ("the list of archives", "run the command"),
        UpdateRequest::Delivered(_) => ("a confirmation", "send it"),
        UpdateRequest::Queues(_) => ("a setting of queues", "run the command"),
        UpdateRequest::Pause(_) => ("a pause of all nodes", "send the command"),
        UpdateRequest::Audit(_) => ("the audit trail", "report the events"),
        UpdateRequest::RedisUsers(_) => ("storing Redis users", "run the command"),
        UpdateRequest::WatchIn { .. } => ("another database", "watch the keys"),
        UpdateRequest::Access(_)
        | UpdateRequest::Watch { .. }
        | UpdateRequest::Unwatch { .. }
        | UpdateRequest::SessionOpen
        | UpdateRequest::SessionClose { .. } => return Ok(()),
    };
    node.check_format_level(&to_entry(update, &node.as_owner()), what, again)
}

/// The content of the log entry.
fn to_entry<'a>(update: &'a UpdateRequest, owner: &Owner) -> Command<'a> {
    let owner = owner.clone();
    match update {
        UpdateRequest::Watch { watcher, keys } => Command::Watch { watcher: *watcher, owner, keys: blobs(keys) },
        UpdateRequest::WatchIn { database, watcher, keys } => {
            Command::WatchIn { database: *database, watcher: *watcher, owner, keys: blobs(keys) }
        }
        UpdateRequest::Unwatch { watcher } => Command::Unwatch { watcher: *watcher, owner },
        UpdateRequest::SessionOpen => Command::SessionOpen { owner },
        UpdateRequest::SessionClose { session } => Command::SessionClose { session: *session, owner },
        UpdateRequest::Access(command) => Command::Access(command.clone()),
        UpdateRequest::Subscribers { node, update } => Command::Subscribers { node: *node, update: update.clone() },
        UpdateRequest::EditTimers { id, edit } => Command::EditTimers { id: *id, owner, edit: edit.clone() },
        UpdateRequest::Rebuild(selection) => Command::Rebuild(selection.clone()),
        UpdateRequest::Archive(change) => Command::Archive(change.clone()),
        UpdateRequest::Delivered(entries) => Command::Delivered { entries: entries.clone() },
        UpdateRequest::Queues(change) => Command::Queues(change.clone()),
        UpdateRequest::Pause(change) => Command::Pause(*change),
        UpdateRequest::Audit(notes) => Command::Audit(notes.clone()),
        UpdateRequest::RedisUsers(change) => Command::RedisUsers(change.clone()),
        UpdateRequest::EngineStage(engine) => Command::EngineStage(engine.clone()),
    }
}

/// Refuses a malformed address before it reaches the log. The check that applies the entry is less
/// strict, because it must give the entries of earlier releases the same outcome.
fn check_new_address(update: &UpdateRequest) -> Result<(), Response> {
    let UpdateRequest::Access(AccessCommand::MemberAddress { address, .. }) = update else { return Ok(()) };
    outboard_identity::join::check_address(address).map_err(Response::Invalid)
}
