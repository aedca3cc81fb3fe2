//! Tracks the keys that the scripts of a client with a cache have [read](outboard_wire::script_reads).
//!
//! These keys are known only with the reply. `tasks/follow.rs` then looks for the changes since the script has run.

use super::call::Call;
use super::session::TrackedScripts;
use bytes::Bytes;
use outboard_resp::{Protocol, Reply, Writer, first_value_bytes};
use outboard_wire::manifest::runs_script;
use outboard_wire::script_reads::{MARK, REPLY_START};

/// Lets a script report the keys that it reads.
pub(crate) fn ask_for_keys(call: &mut Call<'_>, words: &mut [Bytes], writes: bool) {
    let Some(script) = words.get_mut(1) else { return };
    *script = [MARK, script].concat().into();
    let first = TrackedScripts { applied: call.listener.backend.summary().applied, are_writes: writes };
    let earlier = call.session.tracked_scripts.filter(|_| !call.replies.order.is_empty()).unwrap_or(first);
    call.session.tracked_scripts = Some(TrackedScripts { are_writes: earlier.are_writes && writes, ..earlier });
}

/// Keeps the mark in the command as it was received, from which a read is repeated.
pub(crate) fn keep_for_repetition(call: &mut Call<'_>, words: &[Bytes]) {
    if runs_script(&words[0]) {
        let mut encoded = Vec::new();
        let mut writer = Writer::new(&mut encoded, Protocol::Resp2);
        writer.array(words.len());
        words.iter().for_each(|word| writer.bulk(word));
        *call.received = encoded.into();
    }
}

/// Writes a reply of the engine that may be that of a script.
#[inline]
pub(crate) fn write_reply(call: &mut Call<'_>, mut value: Bytes) {
    if let Some(scripts) = call.session.tracked_scripts {
        value = take_keys(call, scripts, value);
    }
    call.write_value(value);
}

/// Returns a reply of the engine as its client expects it, and tracks the keys that it reports.
fn take_keys(call: &mut Call<'_>, scripts: TrackedScripts, value: Bytes) -> Bytes {
    let Some(length) = value.strip_prefix(REPLY_START).and_then(first_value_bytes) else { return value };
    let mut keys = value.slice(REPLY_START.len()..);
    let reply = keys.split_off(length);
    if call.session.tracking.is_none() {
        return reply;
    }
    // With later commands in progress, the last entry may be one of theirs.
    let is_last = scripts.are_writes && call.replies.order.is_empty();
    let own_entry = if is_last { call.replies.route.last_entry() } else { 0 };
    let (id, before) = (call.info.id, scripts.applied.max(own_entry.saturating_sub(1)));
    let tracking = &call.listener.recipients.tracking;
    match Reply::parse(&keys).ok().and_then(Reply::into_array) {
        Some(keys) if keys.is_empty() => {}
        Some(keys) => {
            keys.iter().filter_map(Reply::as_bytes).for_each(|key| tracking.add(id, key, before));
            call.listener.jobs.late_keys.push((id, before + 1));
        }
        None => tracking.evict(id),
    }
    reply
}
