//! Decides whether a command may start now, and does what has to precede it.

use super::parse::ParsedCommand;
use super::{exec, rights};
use crate::commands::context::call::Call;
use crate::commands::context::session::ReplyMode;
use crate::commands::handlers::{pubsub, slowlog, tracking};
use crate::commands::spec::flag;
use crate::features::pause::Paused;
use crate::replies::admission::Concurrency;
use outboard_wire::client::Consistency;
use outboard_wire::permission::Denied;
use outboard_wire::script_writes::may_need_write;

/// A command that may start.
pub(crate) struct Prepared {
    /// Which other commands may be in progress beside it.
    pub(super) concurrency: Concurrency,
    /// Why its user may not run it.
    pub(super) denied: Option<Box<Denied>>,
}

/// Why a command can't start yet.
pub(crate) enum Delay {
    /// It waits for commands in progress.
    EarlierCommands,
    /// Its preparation needs another turn.
    NextTurn,
    /// It waits for the end of CLIENT PAUSE, or for the start of the node.
    Pause,
}

/// Does what has to precede a command.
pub(crate) fn prepare(call: &mut Call<'_>, command: &ParsedCommand) -> Result<Prepared, Delay> {
    let concurrency = concurrency_of(call, command);
    if !call.replies.admission.admits(concurrency) {
        return Err(Delay::EarlierCommands);
    }
    if is_paused(call, command) || matches!(command, ParsedCommand::Postponed { .. }) {
        call.listener.jobs.paused.add(call.info.id);
        return Err(Delay::Pause);
    }
    let denied = rights::judge(call, command);
    if rights::awaits_users(call, command, denied.is_some()) {
        return Err(Delay::EarlierCommands);
    }
    if let ParsedCommand::Builtin { spec, arguments } = command
        && spec.has(flag::RECEIVERS)
        && call.session.is_logged_in()
        && !call.listener.recipients.subscriptions.count_receivers(&arguments[1], &mut call.session.receivers)
    {
        return Err(Delay::NextTurn);
    }
    if let ParsedCommand::Builtin { spec, .. } = command
        && (spec.has(flag::SUBSCRIBES) || spec.has(flag::UNSUBSCRIBES))
        && !pubsub::catch_up(call, spec.has(flag::UNSUBSCRIBES))
    {
        return Err(Delay::EarlierCommands);
    }
    if matches!(command, ParsedCommand::Builtin { spec, .. } if spec.has(flag::EXEC)) && exec::awaits_surveys(call) {
        return Err(Delay::EarlierCommands);
    }
    if matches!(command, ParsedCommand::Builtin { spec, .. } if spec.has(flag::AFTER_LOG)) && !slowlog::catch_up(call) {
        return Err(Delay::EarlierCommands);
    }
    if let ParsedCommand::Engine { writes: false, arguments, .. } = command
        && tracking::has_to_catch_up(call)
    {
        if call.replies.admission.is_idle() {
            tracking::catch_up(call, arguments);
        }
        return Err(Delay::EarlierCommands);
    }
    Ok(Prepared { concurrency, denied })
}

fn concurrency_of(call: &Call<'_>, command: &ParsedCommand) -> Concurrency {
    match (command, &call.session.transaction) {
        (ParsedCommand::Engine { waits: true, .. }, None) => Concurrency::Blocking,
        (ParsedCommand::Engine { writes: true, .. }, None) => Concurrency::Write,
        // A read whose reply is not wanted is never sent again, so it could not become a write.
        (ParsedCommand::Engine { arguments, .. }, None)
            if call.session.reply_mode != ReplyMode::On && may_need_write(&arguments[0]) =>
        {
            Concurrency::Write
        }
        (ParsedCommand::Engine { takes_one_key, .. }, None) => {
            // Other reads may concern much data, which would take too long in the log.
            let may_go_through_log = *takes_one_key && call.session.consistency() == Consistency::Linearizable;
            if may_go_through_log { call.replies.admission.place_of_read() } else { Concurrency::Read }
        }
        (ParsedCommand::Builtin { spec, .. }, _) if spec.has(flag::BARRIER) => Concurrency::Alone,
        (ParsedCommand::Builtin { spec, .. }, None) if spec.has(flag::ALONE) => Concurrency::Alone,
        (ParsedCommand::Builtin { spec, .. }, None) if spec.has(flag::WRITE) => Concurrency::Write,
        (ParsedCommand::Builtin { spec, .. }, Some(queue)) if spec.has(flag::EXEC) => queue.concurrency(),
        _ => Concurrency::Any,
    }
}

/// Returns whether a command has to wait for the end of a pause. Clients can always log in, find
/// another node, and end the pause.
#[inline]
fn is_paused(call: &Call<'_>, command: &ParsedCommand) -> bool {
    let Some(paused) = call.listener.shared.pause.current() else { return false };
    let writes = match command {
        ParsedCommand::Engine { writes, .. } => *writes,
        ParsedCommand::Builtin { spec, .. } if spec.has(flag::NO_PAUSE) || spec.name.starts_with("sentinel|") => {
            return false;
        }
        ParsedCommand::Builtin { spec, .. } if spec.has(flag::EXEC) => {
            call.session.transaction.as_ref().is_some_and(|queue| queue.writes)
        }
        ParsedCommand::Builtin { spec, .. } => spec.has(flag::WRITE),
        ParsedCommand::Rejected { .. }
        | ParsedCommand::NoEngineYet
        | ParsedCommand::Postponed { .. }
        | ParsedCommand::NoMemory
        | ParsedCommand::HttpRequest => return false,
    };
    call.session.is_logged_in() && !call.session.discovery.port.is_sentinel() && (writes || paused == Paused::All)
}
