//! SLOWLOG: shows and empties the log of slow commands.

use crate::commands::context::call::Call;
use crate::commands::context::errors::wrong_number;
use crate::protocol::request::integer;
use bytes::Bytes;
use outboard_resp::Writer;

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
