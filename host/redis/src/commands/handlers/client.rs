//! CLIENT, and the other commands that change the session: SELECT, READONLY, RESET and QUIT.

use super::{monitor, tracking, transaction};
use crate::access::user::UserId;
use crate::commands::context::call::Call;
use crate::commands::context::errors::{LOADING, NOT_AN_INTEGER, SYNTAX, wrong_arguments};
use crate::commands::context::expected::ReplyKind;
use crate::commands::context::session::{ConnectionInfo, ReplyMode, Session};
use crate::commands::engine::catalog::Commands;
use crate::features::blocking::{BlockedClients, Stop};
use crate::features::client_ids::may_be_of;
use crate::features::command_stats::CommandName;
use crate::features::subscriptions::Topic;
use crate::features::tracking::TrackedKeys;
use crate::protocol::request::integer;
use crate::replies::admission::Concurrency;
use crate::state::clients::{ClientFacts, ClientType, KillReply, Wanted};
use crate::state::jobs::{KillJob, RemoteJob, RemoteWork};
use bytes::Bytes;
use outboard_resp::Writer;
use outboard_wire::audit::{Action, Category};
use outboard_wire::limits::redis::{CLIENT_IDS_MAX, CLIENT_NAME_BYTES_MAX};
use std::collections::BTreeSet;
use std::fmt::Write;
use std::time::Duration;

const NAME_INVALID: &str = "ERR Client names cannot contain spaces, newlines or special characters.";

pub(crate) fn select(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    match selected(&arguments[1], call.commands) {
        Ok(database) => {
            call.session.database = database;
            writer.ok();
        }
        Err(error) => writer.error(error),
    }
}

/// Returns the database that the argument of SELECT names, or the error.
pub(crate) fn selected(index: &[u8], commands: &Commands) -> Result<u8, Vec<u8>> {
    let index = integer(index).ok_or(NOT_AN_INTEGER)?;
    let index =
        i32::try_from(index).or(Err("ERR value is out of range, value must between -2147483648 and 2147483647"))?;
    if index > 0 && commands.manifest().is_none() {
        return Err(LOADING.into());
    }
    let database = u8::try_from(index).ok().filter(|database| usize::from(*database) < commands.databases());
    let hint = commands.hint.filter(|_| (1..16).contains(&index)).map(|hint| hint.databases);
    database.ok_or_else(|| commands.with_hint(b"ERR DB index is out of range".to_vec(), hint))
}

pub(crate) fn read_only(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    // Cluster clients send READONLY by themselves, so it says nothing about the application.
    call.session.read_only = !call.listener.options.is_cluster;
    writer.ok();
}

pub(crate) fn read_write(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    call.session.read_only = false;
    writer.ok();
}

pub(crate) fn reset(call: &mut Call<'_>, _: Vec<Bytes>) {
    end_session(call);
    let port = call.session.discovery.port;
    *call.session = Session::new(&call.listener.shared.credentials);
    call.session.discovery.port = port;
    call.push(|writer| writer.simple("RESET"));
}

/// Releases what the commands of a session hold in the listener and in the cluster.
pub(crate) fn end_session(call: &mut Call<'_>) {
    transaction::clear_watch(call);
    tracking::end(call);
    monitor::end(call);
    call.listener.recipients.subscriptions.remove_all(&mut call.session.subscribed, call.info.id, None);
    call.session.as_subscriber = None;
    call.end_wait();
}

pub(crate) fn quit(call: &mut Call<'_>, _: Vec<Bytes>) {
    call.reply(|writer| writer.ok());
}

/// Answers CLIENT REPLY.
pub(crate) fn reply(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    if !call.session.reply_mode.choose(&arguments[2]) {
        call.reply_error(SYNTAX.as_bytes());
    } else if call.session.reply_mode == ReplyMode::On {
        call.push(|writer| writer.ok());
    }
}

pub(crate) fn id(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    writer.integer(call.info.id.cast_signed());
}

pub(crate) fn info(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    writer.text(&line(call.info, call.session, call.commands, &call.listener.shared.blocked));
}

pub(crate) fn get_name(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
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

pub(crate) fn set_name(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    match check_name(&arguments[2]) {
        Ok(name) => {
            call.session.name = name;
            writer.ok();
        }
        Err(error) => writer.error(error),
    }
}

pub(crate) fn set_info(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    let option = &arguments[2];
    let value = &arguments[3];
    let place = if option.eq_ignore_ascii_case(b"lib-name") {
        &mut call.session.library_name
    } else if option.eq_ignore_ascii_case(b"lib-ver") {
        &mut call.session.library_version
    } else {
        let text = [b"ERR Unrecognized option '", shortened(option), b"'"].concat();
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
pub(crate) fn switch(_: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    let word = &arguments[2];
    if word.eq_ignore_ascii_case(b"on") || word.eq_ignore_ascii_case(b"off") {
        writer.ok();
    } else {
        writer.error(SYNTAX);
    }
}

/// Answers CLIENT UNBLOCK. Another task looks for a connection that this node lacks on the other nodes.
pub(crate) fn unblock(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    let only_user = call.session.only_user();
    match parse_unblock(&arguments) {
        Ok((id, stop)) if !call.listener.shared.clients.has(id) => {
            let ticket = call.expect(ReplyKind::Write, Concurrency::Alone, 0);
            let work = RemoteWork::Unblock { with_error: stop == Stop::Error };
            call.listener.jobs.remote_clients.push(RemoteJob { ticket, id, only_user, work });
        }
        Ok(_) | Err(_) => call.reply_with(|call, writer| unblock_here(call, &arguments, writer)),
    }
}

/// Answers CLIENT UNBLOCK without other nodes, for which a transaction cannot wait.
pub(crate) fn unblock_here(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    let (id, stop) = match parse_unblock(arguments) {
        Ok(parsed) => parsed,
        Err(error) => return writer.error(error),
    };
    let shared = &call.listener.shared;
    let peers = if shared.clients.has(id) { None } else { call.listener.backend.peers() };
    if peers.is_some_and(|peers| peers.into_keys().any(|node| may_be_of(id, node))) {
        return writer.error("ERR that client is on another node; send CLIENT UNBLOCK outside of a transaction");
    }
    writer.integer(shared.blocked.unblock(id, stop, call.session.only_user()).into());
}

fn parse_unblock(arguments: &[Bytes]) -> Result<(u64, Stop), String> {
    let stop = match &arguments[3..] {
        [] => Stop::Timeout,
        [reason] if reason.eq_ignore_ascii_case(b"timeout") => Stop::Timeout,
        [reason] if reason.eq_ignore_ascii_case(b"error") => Stop::Error,
        [_] => return Err("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR".into()),
        _ => return Err(wrong_arguments("CLIENT", &arguments[1])),
    };
    Ok((integer(&arguments[2]).ok_or(NOT_AN_INTEGER)?.cast_unsigned(), stop))
}

/// Answers CLIENT LIST. Another task creates the list, because there may be thousands of
/// connections.
pub(crate) fn list(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    match parse_list(&arguments[2..], Wanted { user: call.session.only_user(), ..Wanted::default() }) {
        Ok(wanted) => {
            call.listener.jobs.client_lists.push((call.expect(ReplyKind::Text, Concurrency::Alone, 0), wanted))
        }
        Err(error) => call.reply_error(&error),
    }
}

/// Parses the options of CLIENT LIST, which select among the visible connections.
fn parse_list(options: &[Bytes], visible: Wanted) -> Result<Wanted, Vec<u8>> {
    match options {
        [] => Ok(visible),
        [option, kind] if option.eq_ignore_ascii_case(b"type") => {
            Ok(Wanted { kind: Some(parse_type(kind)?), ..visible })
        }
        [option, ids @ ..] if option.eq_ignore_ascii_case(b"id") && !ids.is_empty() => {
            if ids.len() > CLIENT_IDS_MAX {
                return Err(format!("ERR at most {CLIENT_IDS_MAX} client IDs are allowed at once").into());
            }
            let ids: Option<BTreeSet<u64>> = ids.iter().map(|id| integer(id).map(i64::cast_unsigned)).collect();
            Ok(Wanted { ids: Some(ids.ok_or("ERR Invalid client ID")?), ..visible })
        }
        _ => Err(SYNTAX.into()),
    }
}

fn parse_type(kind: &[u8]) -> Result<ClientType, Vec<u8>> {
    match kind.to_ascii_lowercase().as_slice() {
        b"normal" => Ok(ClientType::Normal),
        b"pubsub" => Ok(ClientType::Subscriber),
        b"master" | b"replica" | b"slave" => Ok(ClientType::Replication),
        _ => Err([b"ERR Unknown client type '", shortened(kind), b"'"].concat()),
    }
}

/// Answers CLIENT KILL. Another task closes the connections, because a command cannot lock them.
pub(crate) fn kill(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    match parse_kill(call, &arguments[2..]) {
        Ok((wanted, reply)) => {
            let ticket = call.expect(ReplyKind::Write, Concurrency::Alone, 0);
            let action = Action::new(Category::Settings, "CLIENT KILL").with(&arguments[2..]);
            call.listener.jobs.client_kills.push(KillJob { ticket, wanted, reply, actor: call.actor(), action });
        }
        Err(error) => call.reply_error(&error),
    }
}

fn parse_kill(call: &Call<'_>, options: &[Bytes]) -> Result<(Wanted, KillReply), Vec<u8>> {
    let address = |word: &[u8]| Some(String::from_utf8_lossy(shortened(word)).into_owned());
    let mut wanted = Wanted { user: call.session.only_user(), ..Wanted::default() };
    if let [peer] = options {
        return Ok((Wanted { peer: address(peer), ..wanted }, KillReply::Status));
    }
    wanted.except_id = Some(call.info.id);
    for pair in options.chunks(2) {
        let [option, value] = pair else { return Err(SYNTAX.into()) };
        match shortened(option).to_ascii_lowercase().as_slice() {
            b"id" => {
                let id = integer(value).filter(|id| *id > 0).ok_or("ERR client-id should be greater than 0")?;
                wanted.ids = Some([id.cast_unsigned()].into());
            }
            b"type" => wanted.kind = Some(parse_type(value)?),
            b"addr" => wanted.peer = address(value),
            b"laddr" => wanted.local = address(value),
            b"user" => wanted.user = parse_user(call, value)?,
            b"maxage" => {
                let seconds = integer(value).ok_or("ERR maxage is not an integer or out of range")?;
                let seconds = u64::try_from(seconds).ok().filter(|it| *it > 0);
                wanted.age_min = Duration::from_secs(seconds.ok_or("ERR maxage should be greater than 0")?);
            }
            b"skipme" if value.eq_ignore_ascii_case(b"yes") => wanted.except_id = Some(call.info.id),
            b"skipme" if value.eq_ignore_ascii_case(b"no") => wanted.except_id = None,
            _ => return Err(SYNTAX.into()),
        }
    }
    Ok((wanted, KillReply::Count))
}

/// Returns the user with this name, if the client can see it.
fn parse_user(call: &Call<'_>, name: &[u8]) -> Result<Option<UserId>, Vec<u8>> {
    let user = call.listener.shared.credentials.users().get(name).map(|user| user.id());
    if user.is_some() && call.session.only_user().is_none_or(|only| Some(only) == user) {
        return Ok(user);
    }
    Err([b"ERR No such user '", shortened(name), b"'"].concat())
}

/// Returns the part of an argument that an error repeats.
fn shortened(word: &[u8]) -> &[u8] {
    &word[..word.len().min(128)]
}

pub(crate) fn is_subscriber(session: &Session) -> bool {
    session.subscribed.count() + session.discovery.events.count() > 0
}

/// Returns the facts by which commands select a connection.
pub(crate) fn facts(info: &ConnectionInfo, session: &Session) -> ClientFacts {
    let kind = if is_subscriber(session) { ClientType::Subscriber } else { ClientType::Normal };
    ClientFacts {
        id: info.id,
        kind,
        user: session.user_id(),
        peer: info.peer,
        local: info.local,
        age: info.opened.elapsed(),
    }
}

/// Describes a connection in the format of Redis. Fields that have no meaning here are included for
/// programs that expect them.
pub(crate) fn line(info: &ConnectionInfo, session: &Session, commands: &Commands, blocked: &BlockedClients) -> String {
    let flags = flags(info, session, blocked);
    let queued = session.transaction.as_ref().map_or(-1, |queue| queue.commands.len().cast_signed());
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
         multi={queued} watch={} qbuf={} qbuf-free=0 argv-mem=0 multi-mem={} rbs=0 rbp=0 obl=0 oll=0 omem={} \
         tot-mem={} events=r cmd={last} user={} redir={} resp={} lib-name={} lib-ver={}",
        info.id,
        info.peer,
        info.local,
        session.name,
        info.opened.elapsed().as_secs(),
        info.active.elapsed().as_secs(),
        session.database,
        session.subscribed.count_of(Topic::Channel) + session.discovery.events.names(Topic::Channel).len(),
        session.subscribed.count_of(Topic::Pattern) + session.discovery.events.names(Topic::Pattern).len(),
        session.subscribed.count_of(Topic::Shard),
        session.watched.count(),
        info.input_bytes,
        session.held_bytes(),
        info.output_bytes,
        info.request_bytes + info.output_bytes + session.subscribed.held_bytes(),
        session.user_name().unwrap_or("(none)"),
        tracking::redirect(session),
        session.protocol.number(),
        session.library_name,
        session.library_version,
    )
    .expect("writing to a string does not fail");
    line
}

/// Returns the letters that describe a connection, in the order of Redis.
fn flags(info: &ConnectionInfo, session: &Session, blocked: &BlockedClients) -> String {
    let letters = [
        ('O', session.is_monitor),
        ('P', is_subscriber(session)),
        ('x', session.transaction.is_some()),
        ('b', blocked.is_blocked(info.id)),
        ('t', session.tracking.is_some()),
        ('R', session.tracking.is_some_and(|options| options.is_redirect_broken)),
        ('B', session.tracking.is_some_and(|options| options.keys == TrackedKeys::Broadcast)),
        ('U', info.peer.tcp().is_none()),
    ];
    let flags: String = letters.into_iter().filter_map(|(letter, is_set)| is_set.then_some(letter)).collect();
    if flags.is_empty() { "N".to_owned() } else { flags }
}
