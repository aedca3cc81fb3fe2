//! MONITOR, and the lines that commands add for it.

use crate::commands::context::call::Call;
use crate::commands::context::errors::SYNTAX;
use crate::commands::spec::{Spec, flag};
use crate::features::monitor::Line;
use crate::protocol::request::integer;
use bytes::Bytes;
use std::time::SystemTime;

pub(crate) const NO_KEYSPACE: &str =
    "ERR a connection that runs MONITOR can't use keys; send RESET, or use another one";

pub(crate) fn start(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    let (listener, id) = (call.listener, call.info.id);
    let is_of_cluster = match &arguments[1..] {
        [] => false,
        [word] if word.eq_ignore_ascii_case(b"cluster") => true,
        _ => return call.reply_error(SYNTAX.as_bytes()),
    };
    end(call);
    if is_of_cluster {
        listener.recipients.change_monitors.add(id, listener.backend.summary().applied + 1);
    } else {
        listener.recipients.command_monitors.add(id, listener.shared.monitored.join());
    }
    call.session.is_monitor = true;
    call.reply(|writer| writer.ok());
}

pub(crate) fn end(call: &mut Call<'_>) {
    if std::mem::take(&mut call.session.is_monitor) {
        call.listener.recipients.change_monitors.remove(call.info.id);
        if call.listener.recipients.command_monitors.remove(call.info.id) {
            call.listener.shared.monitored.leave();
        }
    }
}

/// Shows a command of the engine that the listener has accepted.
#[inline]
pub(crate) fn show_engine(call: &Call<'_>, arguments: &[Bytes]) {
    if call.listener.shared.monitored.has_readers() {
        let known = call.commands.spec_of(arguments).zip(call.commands.judge.as_ref());
        let keys = known.and_then(|((place, _), judge)| judge.all_keys(place, arguments));
        show(call, arguments, &keys.unwrap_or_default(), false);
    }
}

/// Shows a command of the listener that it has accepted.
pub(crate) fn show_builtin(call: &Call<'_>, spec: &Spec, arguments: &[Bytes]) {
    if !call.listener.shared.monitored.has_readers() || spec.name == "monitor" {
        return;
    }
    let mut words = arguments.to_vec();
    if spec.has(flag::SECRET) {
        // A password may also stand in the wrong place.
        let has_version = spec.name == "hello" && matches!(words.get(1).and_then(|it| integer(it)), Some(2 | 3));
        words[spec.name.split('|').count() + usize::from(has_version)..].fill(Bytes::from_static(b"(redacted)"));
    }
    let names = if spec.has(flag::PUBLISHES) { &arguments[1..2] } else { &[] };
    show(call, &words, names, spec.group == "pubsub");
}

fn show(call: &Call<'_>, words: &[Bytes], names: &[impl AsRef<[u8]>], has_channels: bool) {
    let time_us = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as u64;
    let mut line = Line::new(time_us, call.session.database, format_args!("{:#}", call.info.peer), words).about(names);
    (line.sender, line.has_channels) = (call.session.user.clone(), has_channels);
    call.listener.shared.monitored.add(line);
}
