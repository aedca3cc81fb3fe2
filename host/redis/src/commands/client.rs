//! CLIENT, and the other commands that change the session: SELECT, READONLY, RESET and QUIT.

use super::call::Call;
use super::errors::{NOT_AN_INTEGER, SYNTAX};
use super::execute::end_session;
use super::expected::ReplyKind;
use super::session::{ConnectionInfo, ReplyMode, Session};
use super::table::Commands;
use super::tracking;
use crate::features::blocking::Stop;
use crate::features::command_stats::CommandName;
use crate::features::subscriptions::Topic;
use crate::protocol::request::integer;
use crate::replies::admission::Concurrency;
use crate::state::ListenerState;
use crate::state::clients::Wanted;
use bytes::Bytes;
use outboard_resp::Writer;
use outboard_wire::limits::redis::{CLIENT_IDS_MAX, CLIENT_NAME_BYTES_MAX};
use std::collections::BTreeSet;
use std::fmt::Write;

const NAME_INVALID: &str = "ERR Client names cannot contain spaces, newlines or special characters.";

pub(super) fn select(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    match selected(&arguments[1], call.commands) {
        Ok(database) => {
            call.session.database = database;
            writer.ok();
        }
        Err(error) => writer.error(error),
    }
}

/// Returns the database that the argument of SELECT names, or the error.
pub(super) fn selected(index: &[u8], commands: &Commands) -> Result<u8, Vec<u8>> {
    let index = integer(index).ok_or(NOT_AN_INTEGER)?;
    let index =
        i32::try_from(index).or(Err("ERR value is out of range, value must between -2147483648 and 2147483647"))?;
    let database = u8::try_from(index).ok().filter(|database| usize::from(*database) < commands.databases());
    database.ok_or_else(|| commands.with_hint(b"ERR DB index is out of range".to_vec(), |_| (1..16).contains(&index)))
}

pub(super) fn read_only(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    // Cluster clients send READONLY by themselves, so it says nothing about the application.
    call.session.read_only = !call.listener.options.is_cluster;
    writer.ok();
}

pub(super) fn read_write(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    call.session.read_only = false;
    writer.ok();
}

pub(super) fn reset(call: &mut Call<'_>, _: Vec<Bytes>) {
    end_session(call);
    *call.session = Session::new(call.listener.options.users.is_empty());
    call.push(|writer| writer.simple("RESET"));
}

pub(super) fn quit(call: &mut Call<'_>, _: Vec<Bytes>) {
    call.reply(|writer| writer.ok());
}

/// Answers CLIENT REPLY.
pub(super) fn reply(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    if !call.session.reply_mode.choose(&arguments[2]) {
        call.reply_error(SYNTAX.as_bytes());
    } else if call.session.reply_mode == ReplyMode::On {
        call.push(|writer| writer.ok());
    }
}

pub(super) fn id(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    writer.integer(call.info.id.cast_signed());
}

pub(super) fn info(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    writer.text(&line(call.info, call.session, call.commands, call.listener));
}

pub(super) fn get_name(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    if call.session.name.is_empty() { writer.nil() } else { writer.bulk(&call.session.name) }
}

/// Checks the name of a connection or library.
pub(crate) fn check_name(name: &[u8]) -> Result<String, &'static str> {
    if name.len() > CLIENT_NAME_BYTES_MAX {
        return Err("ERR the client name is too long");
    }
    if !name.iter().all(u8::is_ascii_graphic) {
        return Err(NAME_INVALID);
    }
    Ok(String::from_utf8_lossy(name).into_owned())
}

pub(super) fn set_name(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    match check_name(&arguments[2]) {
        Ok(name) => {
            call.session.name = name;
            writer.ok();
        }
        Err(error) => writer.error(error),
    }
}

pub(super) fn set_info(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    let option = &arguments[2];
    let value = &arguments[3];
    let place = if option.eq_ignore_ascii_case(b"lib-name") {
        &mut call.session.library_name
    } else if option.eq_ignore_ascii_case(b"lib-ver") {
        &mut call.session.library_version
    } else {
        let text = [b"ERR Unrecognized option '", &option[..option.len().min(128)], b"'"].concat();
        return writer.error(text);
    };
    match check_name(value) {
        Ok(value) => {
            *place = value;
            writer.ok();
        }
        Err(_) => {
            let option = String::from_utf8_lossy(option).to_ascii_lowercase();
            writer.error(format!("ERR {option} cannot contain spaces, newlines or special characters."));
        }
    }
}

/// Answers CLIENT NO-EVICT and CLIENT NO-TOUCH, which have no effect.
pub(super) fn switch(_: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    let word = &arguments[2];
    if word.eq_ignore_ascii_case(b"on") || word.eq_ignore_ascii_case(b"off") {
        writer.ok();
    } else {
        writer.error(SYNTAX);
    }
}

/// Answers CLIENT UNBLOCK.
pub(super) fn unblock(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    let stop = match &arguments[3..] {
        [] => Stop::Timeout,
        [reason] if reason.eq_ignore_ascii_case(b"timeout") => Stop::Timeout,
        [reason] if reason.eq_ignore_ascii_case(b"error") => Stop::Error,
        [_] => return writer.error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR"),
        _ => {
            let start = "ERR unknown subcommand or wrong number of arguments for";
            return writer.error(format!("{start} '{}'. Try CLIENT HELP.", String::from_utf8_lossy(&arguments[1])));
        }
    };
    match integer(&arguments[2]) {
        Some(id) => writer.integer(call.listener.shared.blocked.unblock(id.cast_unsigned(), stop).into()),
        None => writer.error(NOT_AN_INTEGER),
    }
}

/// Answers CLIENT LIST. Another task creates the list, because there may be thousands of
/// connections.
pub(super) fn list(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    match wanted(&arguments[2..]) {
        Ok(wanted) => call.listener.client_lists.push((call.expect(ReplyKind::Text, Concurrency::Alone, 0), wanted)),
        Err(error) => call.reply_error(&error),
    }
}

/// Parses the options of CLIENT LIST.
fn wanted(options: &[Bytes]) -> Result<Wanted, Vec<u8>> {
    match options {
        [] => Ok(Wanted::All),
        [option, kind] if option.eq_ignore_ascii_case(b"type") => kind_wanted(kind),
        [option, ids @ ..] if option.eq_ignore_ascii_case(b"id") && !ids.is_empty() => {
            if ids.len() > CLIENT_IDS_MAX {
                return Err(format!("ERR at most {CLIENT_IDS_MAX} client IDs are allowed at once").into());
            }
            let ids: Option<BTreeSet<u64>> = ids.iter().map(|id| integer(id).map(i64::cast_unsigned)).collect();
            ids.map(Wanted::Ids).ok_or_else(|| b"ERR Invalid client ID".to_vec())
        }
        _ => Err(SYNTAX.into()),
    }
}

fn kind_wanted(kind: &[u8]) -> Result<Wanted, Vec<u8>> {
    match kind.to_ascii_lowercase().as_slice() {
        b"normal" => Ok(Wanted::All),
        b"master" | b"replica" | b"slave" | b"pubsub" => Ok(Wanted::None),
        _ => Err([b"ERR Unknown client type '", &kind[..kind.len().min(128)], b"'"].concat()),
    }
}

/// Describes a connection in the format of Redis. Fields that have no meaning here are included for
/// programs that expect them.
pub(crate) fn line(info: &ConnectionInfo, session: &Session, commands: &Commands, listener: &ListenerState) -> String {
    let (flags, queued) = match &session.transaction {
        Some(queue) => ("x", i64::try_from(queue.commands.len()).unwrap_or(i64::MAX)),
        None if listener.shared.blocked.is_blocked(info.id) => ("b", -1),
        None if session.subscribed.count() > 0 => ("P", -1),
        None if session.tracking.is_some() => ("t", -1),
        None => ("N", -1),
    };
    let last = match session.last {
        CommandName::None => "NULL".to_owned(),
        CommandName::Builtin(name) => name.to_owned(),
        CommandName::Engine(place) => {
            commands.engine_command(place).map_or("NULL".into(), |spec| spec.name.to_ascii_lowercase())
        }
    };
    let mut line = String::with_capacity(320);
    writeln!(
        line,
        "id={} addr={} laddr={} fd=-1 name={} age={} idle={} flags={flags} db={} sub={} psub={} ssub={} \
         multi={queued} qbuf={} qbuf-free=0 argv-mem=0 multi-mem={} rbs=0 rbp=0 obl=0 oll=0 omem={} tot-mem={} \
         events=r cmd={last} user={} redir={} resp={} lib-name={} lib-ver={}",
        info.id,
        info.peer,
        info.local,
        session.name,
        info.opened.elapsed().as_secs(),
        info.active.elapsed().as_secs(),
        session.database,
        session.subscribed.count_of(Topic::Channel),
        session.subscribed.count_of(Topic::Pattern),
        session.subscribed.count_of(Topic::Shard),
        info.input_bytes,
        session.held_bytes(),
        info.output_bytes,
        info.request_bytes + info.output_bytes + session.subscribed.held_bytes(),
        session.user.as_deref().unwrap_or("(none)"),
        tracking::redirect(session),
        session.protocol.number(),
        session.library_name,
        session.library_version,
    )
    .expect("writing to a string does not fail");
    line
}
