//! SLOWLOG: shows and empties the log of slow commands.

use crate::commands::context::call::Call;
use crate::commands::context::errors::wrong_number;
use crate::commands::context::expected::ReplyKind;
use crate::protocol::request::integer;
use crate::replies::admission::Concurrency;
use bytes::Bytes;
use outboard_resp::Writer;

/// Returns whether SLOWLOG may start. A follower first applies what the leader has answered, or it would leave out a
/// script whose reply the client has.
pub(crate) fn catch_up(call: &mut Call<'_>) -> bool {
    if std::mem::take(&mut call.session.has_awaited_log) || call.session.transaction.is_some() {
        return true;
    }
    let summary = call.listener.backend.summary();
    let last = summary.commit.max(call.replies.route.last_entry());
    if summary.applied >= last || summary.role == "leader" {
        return true;
    }
    if call.replies.admission.is_idle() {
        call.session.has_awaited_log = true;
        call.listener.jobs.awaited_entries.push((call.expect(ReplyKind::Ignored, Concurrency::Alone, 0), last));
    }
    false
}

pub(crate) fn get(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    let count = match &arguments[2..] {
        [] => 10,
        [count] => match integer(count) {
            Some(count @ -1..) => usize::try_from(count).unwrap_or(usize::MAX),
            Some(_) | None => return writer.error("ERR count should be greater than or equal to -1"),
        },
        _ => return writer.error(wrong_number("slowlog|get")),
    };
    call.listener.shared.slow_log.write_latest(count, writer);
}

pub(crate) fn len(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    writer.integer(call.listener.shared.slow_log.count() as i64);
}

pub(crate) fn reset(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    call.listener.shared.slow_log.reset();
    writer.ok();
}
