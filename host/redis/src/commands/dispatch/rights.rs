//! Judges a command by the user of its connection, and decides when a leader must first confirm that
//! this node knows the current users.
//!
//! The leader judges the commands of the engine and PUBLISH again if their user has changed, so these
//! do not wait as a rule. A command waits in these cases:
//!
//! | case | without an answer |
//! | --- | --- |
//! | the node has never learnt the users, and the command is more than a health check | it fails |
//! | no leader has confirmed the login, and the command uses data | it fails if it needs the leader |
//! | it acts on the node, other clients or the cluster without the engine | the same |
//! | it would be denied | it is denied |

use super::early::is_health_check;
use super::parse::ParsedCommand;
use crate::access::rules::MANAGING;
use crate::commands::context::call::Call;
use crate::commands::context::expected::{Need, ReplyKind};
use crate::commands::permission;
use crate::commands::spec::{Handler, Spec, flag};
use crate::commands::table::builtins::row;
use crate::features::transaction::{QueuedCommand, Watch};
use crate::replies::admission::Concurrency;
use bytes::Bytes;
use outboard_wire::client::Consistency;
use outboard_wire::permission::Denied;
use std::time::Duration;

/// How long a command that needs no leader waits for one to confirm the users.
const PATIENCE: Duration = Duration::from_millis(250);

/// Returns why the user of the connection may not run a command.
#[inline]
pub(super) fn judge(call: &Call<'_>, command: &ParsedCommand) -> Option<Box<Denied>> {
    // A Sentinel port has no data.
    let user = call.session.user.as_ref().filter(|_| !call.session.discovery.port.is_sentinel())?;
    if let ParsedCommand::Engine { arguments, .. } = command {
        permission::check_engine(user, call.commands, arguments).err()
    } else if let ParsedCommand::Builtin { spec, arguments } = command {
        permission::check_builtin(user, call.commands, spec, arguments).err()
    } else {
        None
    }
}

/// Lets a command wait until a leader has confirmed the users, and returns whether it does.
#[inline]
pub(super) fn awaits_users(call: &mut Call<'_>, command: &ParsedCommand, is_denied: bool) -> bool {
    let has_reason = is_denied || !call.session.is_confirmed || bypasses_engine(call, command);
    has_reason && ask_leader(call, command, is_denied)
}

#[cold]
fn ask_leader(call: &mut Call<'_>, command: &ParsedCommand, is_denied: bool) -> bool {
    let (listener, session) = (call.listener, &*call.session);
    if !listener.shared.credentials.has_stored_users
        || session.confirmation.is_some()
        || session.is_confirmed && *call.has_current_users
    {
        return false;
    }
    let is_local_read = matches!(command, ParsedCommand::Engine { .. } if session.transaction.is_none());
    let is_patient = needs_users(call, command, is_denied);
    let timeout = if is_patient {
        Duration::from_millis(listener.options.timeout_ms.into())
    } else if session.is_logged_in()
        && (is_denied || is_local_read || bypasses_engine(call, command))
        && listener.backend.summary().leader.is_some()
    {
        PATIENCE
    } else {
        return false;
    };
    if call.replies.admission.is_idle() {
        *call.has_current_users = true;
        let ticket = call.expect(ReplyKind::Confirmation, Concurrency::Alone, 0);
        let unconfirmed = &listener.jobs.unconfirmed;
        let queue = if is_patient { &unconfirmed.fail_on_timeout } else { &unconfirmed.proceed_on_timeout };
        queue.push((ticket, call.now + timeout));
    }
    true
}

/// Returns whether a command fails if it has waited in vain for a leader to confirm the users.
pub(super) fn needs_users(call: &Call<'_>, command: &ParsedCommand, is_denied: bool) -> bool {
    let is_logged_in = call.session.is_logged_in();
    if call.listener.shared.credentials.users().revision.is_some() {
        return is_logged_in && !is_denied && needs_leader(call, command);
    }
    // While the node starts, only what is answered early gets here.
    if let ParsedCommand::Builtin { spec, arguments } = command {
        let is_harmless = call.commands.is_starting || spec.has(flag::CLOSES) || is_health_check(arguments);
        return !is_harmless && (is_logged_in || spec.has(flag::NO_AUTH));
    }
    is_logged_in && matches!(command, ParsedCommand::Engine { .. })
}

/// Returns whether a command has an effect that the leader does not judge.
#[inline]
fn bypasses_engine(call: &Call<'_>, command: &ParsedCommand) -> bool {
    let ParsedCommand::Builtin { spec, .. } = command else { return false };
    let does = |spec: &Spec| spec.has(flag::ADMIN | flag::KEYS | flag::OTHERS);
    match &call.session.transaction {
        None => does(spec),
        Some(queue) if spec.has(flag::EXEC) => {
            let is_own = |it: &QueuedCommand| matches!(it, QueuedCommand::Builtin(..));
            queue.commands.iter().any(|it| matches!(it, QueuedCommand::Builtin(own, _) if does(row(own.name))))
                || call.session.watch != Watch::None && queue.commands.iter().all(is_own)
        }
        Some(_) => false,
    }
}

/// Returns whether a command fails without a leader.
fn needs_leader(call: &Call<'_>, command: &ParsedCommand) -> bool {
    let writes = |spec: &Spec, arguments: &[Bytes]| match spec.handler {
        Some(Handler::Consult(ask, _)) => ask(call, arguments).is_some_and(|question| question.need == Need::Write),
        _ => spec.has(flag::WRITE | flag::KEYS) || spec.name == "sync" || MANAGING.contains(&spec.name),
    };
    match (command, &call.session.transaction) {
        (ParsedCommand::Engine { writes, .. }, None) => *writes || call.session.consistency() != Consistency::Stale,
        (ParsedCommand::Builtin { spec, arguments }, None) => writes(spec, arguments),
        (ParsedCommand::Builtin { spec, .. }, Some(queue)) if spec.has(flag::EXEC) => {
            let stays_here =
                |it: &QueuedCommand| matches!(it, QueuedCommand::Builtin(own, words) if !writes(row(own.name), words));
            matches!(call.session.watch, Watch::By(_)) || !queue.commands.iter().all(stays_here)
        }
        _ => false,
    }
}
