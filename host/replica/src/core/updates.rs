//! Requests that become one log entry each and change replicated state without running the engine:
//! sessions, watchers, subscribers, tokens, clients, timers and staged engines.

use super::Core;
use crate::pending::write::blobs;
use crate::pending::{PendingRequest, RequestContext};
use crate::reply::ReplyHandle;
use outboard_raft::{Position, RaftError};
use outboard_state::admission;
use outboard_wire::access::AccessCommand;
use outboard_wire::client::{Owner, RequestBody, Response, UpdateRequest};
use outboard_wire::command::{Command, TimestampedCommand};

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
        UpdateRequest::EngineStage(engine) => Command::EngineStage(engine.clone()),
    }
}

/// Refuses a malformed address before it reaches the log. The check that applies the entry is less
/// strict, because it must give the entries of earlier releases the same outcome.
fn check_new_address(update: &UpdateRequest) -> Result<(), Response> {
    let UpdateRequest::Access(AccessCommand::MemberAddress { address, .. }) = update else { return Ok(()) };
    outboard_identity::join::check_address(address).map_err(Response::Invalid)
}

impl Core {
    /// On the leader: proposes the entry of an update.
    pub(super) fn process_update(&mut self, update: UpdateRequest, context: RequestContext) {
        let checked = self.check_owner(&update, &context.owner).and_then(|()| check_new_address(&update));
        if let Err(answer) = checked.and_then(|()| self.check_level(&update)) {
            return self.replies.push(context.reply, answer);
        }
        if let UpdateRequest::Watch { keys, .. } | UpdateRequest::WatchIn { keys, .. } = &update
            && let Err(answer) = admission::admit_keys(keys)
        {
            return self.replies.push(context.reply, answer);
        }
        if let UpdateRequest::EditTimers { edit, .. } = &update
            && let Err(why) = edit.check_size()
        {
            return self.replies.push(context.reply, Response::Invalid(why));
        }
        if let Err((error, context)) = self.propose(to_entry(&update, &context.owner), context) {
            self.on_refused(error, PendingRequest { body: RequestBody::Update(update), context });
        }
    }

    /// A node may change its own address only. Clients were checked when their request arrived.
    fn check_owner(&self, update: &UpdateRequest, owner: &Owner) -> Result<(), Response> {
        match (update, owner) {
            (UpdateRequest::Access(AccessCommand::MemberAddress { node, .. }), Owner::Node(owner)) if node != owner => {
                Err(Response::Forbidden(format!("n{owner} may not change the address of n{node}")))
            }
            _ => Ok(()),
        }
    }

    /// Refuses an entry that an older member could not decode from the log.
    fn check_level(&self, update: &UpdateRequest) -> Result<(), Response> {
        let (what, again) = match update {
            UpdateRequest::EngineStage(_) => ("the engine", "push the engine"),
            UpdateRequest::Access(AccessCommand::MemberAddress { .. }) => ("a new address", "change the address"),
            UpdateRequest::Access(AccessCommand::BackupToken(_) | AccessCommand::BackupRole { .. }) => {
                ("the role backup", "run the command")
            }
            UpdateRequest::Subscribers { .. } => ("a count of subscribers", "report them"),
            UpdateRequest::EditTimers { .. } => ("a change of timers", "run the command"),
            UpdateRequest::WatchIn { .. } => ("another database", "watch the keys"),
            UpdateRequest::Access(_)
            | UpdateRequest::Watch { .. }
            | UpdateRequest::Unwatch { .. }
            | UpdateRequest::SessionOpen
            | UpdateRequest::SessionClose { .. } => return Ok(()),
        };
        self.check_format_level(&to_entry(update, &self.as_owner()), what, again)
    }

    /// Refuses a command that needs a higher format level than the cluster has. The answer calls
    /// the command `what`, and `again` is the action that the client has to repeat.
    pub(super) fn check_format_level(&self, command: &Command<'_>, what: &str, again: &str) -> Result<(), Response> {
        let needed = command.format_level();
        let level = self.control.format_level;
        if needed <= level {
            return Ok(());
        }
        if self.common_format_level().is_none_or(|common| common >= needed) {
            // The sender tries again. The level rises as soon as all members are connected.
            return Err(Response::NotDone(format!(
                "{what} needs format level {needed}, and the cluster still has level {level}; make sure that all \
                 members are connected"
            )));
        }
        Err(Response::Invalid(format!(
            "{what} needs format level {needed}, but the cluster has level {level}, because some members run an older \
             version; upgrade all members, then {again} again"
        )))
    }

    /// Appends a command to the log, with the log's time. The reply is sent when the entry is
    /// applied. If Raft refuses the entry, the caller gets the context back.
    #[expect(clippy::result_large_err, reason = "a refusal is rare, and its context moves only once")]
    pub(super) fn propose(
        &mut self,
        command: Command<'_>,
        context: RequestContext,
    ) -> Result<Position, (RaftError, RequestContext)> {
        if self.awaits_time_step() {
            // As during a transfer, the request waits until a leader can process it.
            return Err((RaftError::Transferring, context));
        }
        let order = self.order_of(&context.reply);
        let stamped =
            TimestampedCommand { command, time_ms: self.log_time_ms(), behind_ms: self.clock.behind_ms(), order };
        // A new cluster begins at the highest level that its members are known to support. At
        // least, it gets the level that its first engine needs.
        let is_first = matches!(stamped.command, Command::InitEngine(_));
        let common = if is_first { self.first_format_level() } else { 0 };
        let level = self.control.format_level.max(stamped.format_level()).max(common);
        let payload = stamped.to_payload(level);
        let position = match self.raft.propose(payload.clone()) {
            Ok(position) => position,
            Err(error) => return Err((error, context)),
        };
        let has_id = stamped.command.request_id().is_some();
        if let Command::Access(_) = stamped.command {
            self.access_proposed = position;
        }
        self.pending.reads.entry_times.on_proposed(position, stamped.time_ms, self.raft.applied());
        if let Command::StepTimeBack { .. } = stamped.command {
            self.step_proposed = position;
        }
        if let Command::Upgrade(_) | Command::EngineConvert(_) = stamped.command {
            self.next_engines.change_proposed = position.index;
        }
        if let Command::EngineReadiness(readiness) = stamped.command {
            self.engines.on_proposed(position, readiness);
        }
        self.measurements.on_proposed(position, context.received_us, &context.reply, self.now);
        self.pending.proposals.push(position, payload, context.into_proposer(has_id), &mut self.replies);
        Ok(position)
    }

    /// Appends a command of this node itself to the log. Returns whether Raft has accepted it.
    pub(super) fn propose_own(&mut self, command: Command<'_>, reply: ReplyHandle) -> bool {
        let context = RequestContext::new(self.as_owner(), reply, self.now.mono_us, u64::MAX);
        self.propose(command, context).is_ok()
    }
}
