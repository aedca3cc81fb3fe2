//! PING, ECHO, TIME, SAVE, LASTSAVE, WAIT and the commands that are only accepted.

use crate::commands::context::call::Call;
use crate::commands::context::errors::{NOT_AN_INTEGER, SYNTAX, wrong_number};
use crate::protocol::request::integer;
use crate::state::log_throttle::LogTopic;
use bytes::Bytes;
use outboard_resp::Writer;
use outboard_wire::gateway::NodeSummary;

/// Answers a command that has no effect.
pub(crate) fn ok(_: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    writer.ok();
}

pub(crate) fn ping(_: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    match arguments {
        [_] => writer.simple("PONG"),
        [_, message] => writer.bulk(message),
        _ => writer.error(wrong_number("ping")),
    }
}

pub(crate) fn echo(_: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    writer.bulk(&arguments[1]);
}

pub(crate) fn flush_functions(_: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    match &arguments[2..] {
        [] => writer.ok(),
        [mode] if mode.eq_ignore_ascii_case(b"sync") || mode.eq_ignore_ascii_case(b"async") => writer.ok(),
        _ => writer.error("ERR FUNCTION FLUSH only supports SYNC|ASYNC option"),
    }
}

/// Returns the time that decides which keys have expired, so that clients can compute the argument
/// of `EXPIREAT` from it.
pub(crate) fn time(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    let now_us = call.listener.backend.summary().time_us;
    writer.array(2);
    writer.bulk((now_us / 1_000_000).to_string());
    writer.bulk((now_us % 1_000_000).to_string());
}

/// Returns the time up to which every acknowledged write is on disk, in seconds since 1970. That is
/// now. A node that does not sync can promise it only for its start.
pub(super) fn saved_until_s(summary: &NodeSummary) -> u64 {
    let unsynced_ms = if summary.durability == "none" { summary.uptime_ms } else { 0 };
    (summary.time_us / 1_000).saturating_sub(unsynced_ms) / 1_000
}

/// Answers LASTSAVE.
pub(crate) fn last_save(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    writer.integer(saved_until_s(&call.listener.backend.summary()).cast_signed());
}

/// Answers SAVE.
pub(crate) fn save(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    log_save(call, "SAVE");
    writer.ok();
}

/// Answers BGSAVE.
pub(crate) fn save_in_background(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    if arguments.len() > 2 || arguments.get(1).is_some_and(|word| !word.eq_ignore_ascii_case(b"schedule")) {
        return writer.error(SYNTAX);
    }
    log_save(call, "BGSAVE");
    writer.simple("Background saving started");
}

/// Answers BGREWRITEAOF.
pub(crate) fn rewrite_log(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    log_save(call, "BGREWRITEAOF");
    writer.simple("Background append only file rewriting started");
}

/// The client may be a script that goes on to copy a file, which does not exist.
fn log_save(call: &Call<'_>, command: &str) {
    let what = format_args!(
        "{command} writes no file, because the log has every acknowledged write; for a backup, run: outboard \
         backup save FILE, and for an RDB file: redis-cli --rdb FILE"
    );
    call.listener.accounts.log_event(LogTopic::Save, call.info.peer, what);
}

/// Answers WAIT immediately: every acknowledged write is already on a majority of the voters, and
/// this node cannot promise more. The reply is the size of the majority without the one node to
/// which a Redis client would have written.
pub(crate) fn wait(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    if integer(&arguments[1]).is_none() {
        return writer.error(NOT_AN_INTEGER);
    }
    match integer(&arguments[2]) {
        None => writer.error("ERR timeout is not an integer or out of range"),
        Some(..0) => writer.error("ERR timeout is negative"),
        Some(0..) => writer.integer(i64::from(call.listener.backend.summary().voters / 2)),
    }
}

/// Answers WAITAOF like WAIT: the nodes of that majority have synced the write.
pub(crate) fn wait_for_disks(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    let summary = call.listener.backend.summary();
    let syncs = summary.durability != "none";
    match [1, 2, 3].map(|place| integer(&arguments[place])) {
        [None, ..] => writer.error(NOT_AN_INTEGER),
        [Some(..=-1 | 2..), ..] => writer.error("ERR value is out of range, value must between 0 and 1"),
        [_, None | Some(..0), _] => writer.error("ERR value is out of range, must be positive"),
        [.., None] => writer.error("ERR timeout is not an integer or out of range"),
        [.., Some(..0)] => writer.error("ERR timeout is negative"),
        [Some(1), ..] if !syncs => {
            writer.error("ERR WAITAOF cannot be used when numlocal is set but the durability is none.")
        }
        [Some(_), Some(_), Some(_)] => {
            writer.array(2);
            writer.integer(syncs.into());
            writer.integer(if syncs { i64::from(summary.voters / 2) } else { 0 });
        }
    }
}
