//! CLIENT PAUSE and UNPAUSE, and which commands a pause holds back.

use super::call::Call;
use super::errors::wrong_arguments;
use super::spec::flag;
use super::table::ParsedCommand;
use crate::features::pause::Paused;
use crate::protocol::request::integer;
use crate::state::log_throttle::LogTopic;
use bytes::Bytes;
use outboard_resp::Writer;
use std::time::Duration;

pub(super) fn pause(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    let paused = match &arguments[3..] {
        [] => Paused::All,
        [mode] if mode.eq_ignore_ascii_case(b"all") => Paused::All,
        [mode] if mode.eq_ignore_ascii_case(b"write") => Paused::Writes,
        [_] => return writer.error("ERR CLIENT PAUSE mode must be WRITE or ALL"),
        _ => return writer.error(wrong_arguments("CLIENT", &arguments[1])),
    };
    let now_ms = call.listener.backend.summary().time_us / 1_000;
    match integer(&arguments[2]) {
        None => writer.error("ERR timeout is not an integer or out of range"),
        Some(..0) => writer.error("ERR timeout is negative"),
        Some(time_ms) if time_ms.checked_add_unsigned(now_ms).is_none() => writer.error("ERR timeout is out of range"),
        Some(time_ms) => {
            call.listener.shared.pause.begin(paused, Duration::from_millis(time_ms.cast_unsigned()));
            let what = format_args!("has paused the clients of this node for {time_ms} ms: {paused:?}");
            call.listener.log_event(LogTopic::Control, call.info.peer, what);
            writer.ok();
        }
    }
}

pub(super) fn unpause(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    call.listener.shared.pause.end();
    writer.ok();
}

/// Returns whether a command has to wait for the end of a pause. Clients can always log in, find
/// another node, and end the pause.
#[inline]
pub(super) fn holds_back(call: &Call<'_>, command: &ParsedCommand) -> bool {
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
        | ParsedCommand::NoMemory
        | ParsedCommand::HttpRequest => return false,
    };
    call.session.is_logged_in() && !call.session.discovery.port.is_sentinel() && (writes || paused == Paused::All)
}
