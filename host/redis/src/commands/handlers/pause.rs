//! CLIENT PAUSE and UNPAUSE. `tasks/pause.rs` takes them to the cluster.

use crate::commands::context::call::Call;
use crate::commands::context::errors::wrong_arguments;
use crate::commands::context::expected::ReplyKind;
use crate::protocol::request::integer;
use crate::replies::admission::Concurrency;
use crate::state::jobs::PauseJob;
use crate::state::log_throttle::LogTopic;
use bytes::Bytes;
use outboard_wire::audit::{Action, Category};
use outboard_wire::pause::PauseChange;

pub(crate) fn pause(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    let holds_reads = match &arguments[3..] {
        [] => true,
        [mode] if mode.eq_ignore_ascii_case(b"all") => true,
        [mode] if mode.eq_ignore_ascii_case(b"write") => false,
        [_] => return call.reply_error(b"ERR CLIENT PAUSE mode must be WRITE or ALL"),
        _ => return call.reply(|writer| writer.error(wrong_arguments("CLIENT", &arguments[1]))),
    };
    let now_ms = call.listener.backend.summary().time_us / 1_000;
    match integer(&arguments[2]) {
        None => call.reply_error(b"ERR timeout is not an integer or out of range"),
        Some(..0) => call.reply_error(b"ERR timeout is negative"),
        Some(time_ms) if time_ms.checked_add_unsigned(now_ms).is_none() => {
            call.reply_error(b"ERR timeout is out of range");
        }
        Some(time_ms) => {
            let held = if holds_reads { "commands" } else { "writes" };
            let what = format_args!("pauses all {held} on all nodes for {time_ms} ms");
            call.listener.accounts.log_event(LogTopic::Control, call.info.peer, what);
            let change = PauseChange::Begin { time_ms: time_ms.cast_unsigned(), holds_reads };
            start(call, change, Action::new(Category::Settings, "CLIENT PAUSE").with(&arguments[2..]));
        }
    }
}

pub(crate) fn unpause(call: &mut Call<'_>, _: Vec<Bytes>) {
    start(call, PauseChange::End, Action::new(Category::Settings, "CLIENT UNPAUSE"));
}

fn start(call: &mut Call<'_>, change: PauseChange, action: Action) {
    let ticket = call.expect(ReplyKind::Write, Concurrency::Alone, 0);
    call.listener.jobs.pauses.push(PauseJob { ticket, change, actor: call.actor(), action });
}
