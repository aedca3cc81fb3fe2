//! CLIENT PAUSE and UNPAUSE.

use crate::commands::context::call::Call;
use crate::commands::context::errors::wrong_arguments;
use crate::features::pause::Paused;
use crate::protocol::request::integer;
use crate::state::log_throttle::LogTopic;
use bytes::Bytes;
use outboard_resp::Writer;
use outboard_wire::audit::{Action, Category, Outcome};
use std::time::Duration;

pub(crate) fn pause(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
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
            call.listener.accounts.log_event(LogTopic::Control, call.info.peer, what);
            call.audit(Some(Action::new(Category::Settings, "CLIENT PAUSE").with(&arguments[2..])), Outcome::Done);
            writer.ok();
        }
    }
}

pub(crate) fn unpause(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    call.listener.shared.pause.end();
    call.audit(Some(Action::new(Category::Settings, "CLIENT UNPAUSE")), Outcome::Done);
    writer.ok();
}
