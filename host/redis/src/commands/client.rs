//! CLIENT: names of connections, and information about them.

use super::Commands;
use super::answer::{NOT_AN_INTEGER, SYNTAX};
use crate::blocking::Stop;
use crate::completions::{Completion, Ticket};
use crate::connection::ConnectionInfo;
use crate::limits::{CLIENT_IDS_MAX, CLIENT_NAME_BYTES_MAX};
use crate::listener_state::ListenerState;
use crate::request::integer;
use crate::session::{Last, Session, TrackedKeys};
use crate::subscriptions::Topic;
use bytes::Bytes;
use outboard_resp::Writer;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::fmt::Write;
use std::rc::Rc;
use tokio::sync::Notify;

pub(crate) const HELP: &[(&str, &str)] = &[
    ("CACHING (YES|NO)", "Choose whether the keys of the next command are tracked."),
    ("GETNAME", "Return the name of the current connection."),
    ("GETREDIR", "Return the ID of the connection that gets the invalidations."),
    ("ID", "Return the ID of the current connection."),
    ("INFO", "Return information about the current client connection."),
    (
        "LIST [options ...]",
        "Return information about client connections: TYPE (NORMAL|MASTER|REPLICA|PUBSUB), ID (id ...).",
    ),
    ("NO-EVICT (ON|OFF)", "Accepted for compatibility; has no effect."),
    ("NO-TOUCH (ON|OFF)", "Accepted for compatibility; has no effect."),
    ("REPLY (ON|OFF|SKIP)", "Choose which commands of the current connection get a reply."),
    ("SETINFO <option> <value>", "Set LIB-NAME or LIB-VER."),
    ("SETNAME <name>", "Assign the name <name> to the current connection."),
    (
        "TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> ...] [OPTIN] [OPTOUT] [NOLOOP]",
        "Receive invalidations for the keys in a cache.",
    ),
    ("TRACKINGINFO", "Return the options of TRACKING."),
    ("UNBLOCK <clientid> [TIMEOUT|ERROR]", "End the waiting of a blocked client of this node."),
    ("HELP", "Prints this help."),
];

const NAME_INVALID: &str = "ERR Client names cannot contain spaces, newlines or special characters.";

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

pub(crate) fn set_name(name: &[u8], session: &mut Session, writer: &mut Writer<'_>) {
    match check_name(name) {
        Ok(name) => {
            session.name = name;
            writer.ok();
        }
        Err(error) => writer.error(error),
    }
}

pub(crate) fn set_info(arguments: &[Bytes], session: &mut Session, writer: &mut Writer<'_>) {
    let option = &arguments[2];
    let value = &arguments[3];
    let place = if option.eq_ignore_ascii_case(b"lib-name") {
        &mut session.library_name
    } else if option.eq_ignore_ascii_case(b"lib-ver") {
        &mut session.library_version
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
pub(crate) fn switch(word: &[u8], writer: &mut Writer<'_>) {
    if word.eq_ignore_ascii_case(b"on") || word.eq_ignore_ascii_case(b"off") {
        writer.ok();
    } else {
        writer.error(SYNTAX);
    }
}

/// Answers CLIENT UNBLOCK.
pub(crate) fn unblock(arguments: &[Bytes], listener: &ListenerState, writer: &mut Writer<'_>) {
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
        Some(id) => writer.integer(listener.shared.blocked.unblock(id.cast_unsigned(), stop).into()),
        None => writer.error(NOT_AN_INTEGER),
    }
}

/// Returns the reply to CLIENT GETREDIR: -1 without tracking, and 0 without a redirection.
pub(crate) fn redirect(session: &Session) -> i64 {
    session.tracking.map_or(-1, |options| options.redirect.unwrap_or(0).cast_signed())
}

/// Answers CLIENT TRACKINGINFO.
pub(crate) fn tracking_info(session: &Session, listener: &ListenerState, writer: &mut Writer<'_>) {
    let options = session.tracking.unwrap_or_default();
    let flags = [
        (if session.tracking.is_some() { "on" } else { "off" }, true),
        ("bcast", options.keys == TrackedKeys::Broadcast),
        ("optin", options.keys == TrackedKeys::OptIn),
        ("caching-yes", options.keys == TrackedKeys::OptIn && options.is_exception),
        ("optout", options.keys == TrackedKeys::OptOut),
        ("caching-no", options.keys == TrackedKeys::OptOut && options.is_exception),
        ("noloop", options.no_loop),
        ("broken_redirect", options.redirect.is_some_and(|id| listener.shared.clients.with_id(id).is_none())),
    ];
    let flags: Vec<&str> = flags.into_iter().filter_map(|(flag, is_set)| is_set.then_some(flag)).collect();
    let prefixes = session.subscribed.names(Topic::Prefix);
    writer.map(3);
    writer.bulk("flags");
    writer.set(flags.len());
    flags.iter().for_each(|flag| writer.bulk(flag));
    writer.bulk("redirect");
    writer.integer(redirect(session));
    writer.bulk("prefixes");
    writer.array(prefixes.len());
    prefixes.iter().for_each(|prefix| writer.bulk(prefix));
}

/// The connections that CLIENT LIST shows.
#[derive(Debug)]
pub(crate) enum Wanted {
    All,
    /// None. Every connection has the type `normal`, so the other types match nothing.
    None,
    Ids(BTreeSet<u64>),
}

/// Parses the options of CLIENT LIST.
pub(crate) fn wanted(options: &[Bytes]) -> Result<Wanted, Vec<u8>> {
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

/// Pending CLIENT LIST commands.
#[derive(Default)]
pub(crate) struct ClientLists {
    wanted: RefCell<Vec<(Ticket, Wanted)>>,
    requested: Notify,
}

impl ClientLists {
    /// Requests a list, which is sent to the completion queue with this ticket.
    pub(crate) fn request(&self, ticket: Ticket, wanted: Wanted) {
        self.wanted.borrow_mut().push((ticket, wanted));
        self.requested.notify_one();
    }
}

/// Number of connections that are described in one turn.
const LINES_PER_TURN: usize = 64;

/// Creates the lists, a few lines per turn. All pending commands of this thread share one text.
pub(crate) async fn list_clients(listener: Rc<ListenerState>) -> Infallible {
    loop {
        listener.client_lists.requested.notified().await;
        let waiting = listener.client_lists.wanted.take();
        let mut text = String::new();
        let mut lines = BTreeMap::new();
        for some in listener.shared.clients.all().chunks(LINES_PER_TURN) {
            let commands = listener.commands();
            for connection in some {
                let connection = connection.lock();
                let start = text.len();
                text += &line(connection.connection_info(), connection.session(), &commands, &listener);
                lines.insert(connection.connection_info().id, start..text.len());
            }
            tokio::task::yield_now().await;
        }
        let text = Bytes::from(text);
        for (ticket, wanted) in waiting {
            let shown = match wanted {
                Wanted::All => text.clone(),
                Wanted::None => Bytes::new(),
                Wanted::Ids(ids) => {
                    let found = ids.iter().filter_map(|id| lines.get(id));
                    found.flat_map(|line| &text[line.clone()]).copied().collect()
                }
            };
            listener.completions.push(ticket, Completion::Text(shown));
        }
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
        Last::None => "NULL".to_owned(),
        Last::Builtin(spec) => spec.name.to_owned(),
        Last::Engine(place) => {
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
        redirect(session),
        session.protocol.number(),
        session.library_name,
        session.library_version,
    )
    .expect("writing to a string does not fail");
    line
}
