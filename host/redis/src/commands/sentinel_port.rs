//! The commands of a port that is only a Sentinel. It serves no data, and needs no engine.
//!
//! While the node is cut off, the port closes each connection at its next command, without a reply.
//! It then looks like a Sentinel that is down, after which every library asks the next one.

use super::builtins::BUILTINS;
use super::call::Call;
use super::pubsub::write_confirmation;
use super::sentinel;
use super::spec::Handler::{Answer, Start};
use super::spec::flag::{CLOSES, NO_AUTH, READER, SUBSCRIBER};
use super::spec::{Spec, command};
use super::table::{ParsedCommand, builtin_call, is_http, unknown, unknown_subcommand};
use crate::features::discovery::{is_cut_off, member_id, seen_from};
use crate::features::subscriptions::Topic;
use crate::protocol::glob::check_pattern;
use crate::state::ListenerState;
use bytes::Bytes;
use outboard_resp::Writer;
use outboard_wire::limits::redis::{SENTINEL_SUBSCRIPTION_BYTES_MAX, SENTINEL_SUBSCRIPTIONS_MAX};
use outboard_wire::listeners::Endpoint;

/// The commands that are the same as on the Redis port.
const SHARED: [&str; 7] = ["auth", "client", "echo", "hello", "ping", "quit", "sentinel"];
/// The subcommands of CLIENT among them.
const SHARED_OF_CLIENT: [&str; 6] = ["getname", "id", "info", "list", "setinfo", "setname"];

/// The commands that differ from those of the Redis port.
static OWN: &[Spec] = &[
    command("info", -1, "server", READER, Answer(info)),
    command("psubscribe", -2, "pubsub", READER | SUBSCRIBER, Start(psubscribe)),
    command("punsubscribe", -1, "pubsub", READER | SUBSCRIBER, Start(punsubscribe)),
    command("role", 1, "server", READER, Answer(role)),
    command("subscribe", -2, "pubsub", READER | SUBSCRIBER, Start(subscribe)),
    command("unsubscribe", -1, "pubsub", READER | SUBSCRIBER, Start(unsubscribe)),
];

/// Takes the place of every command while the node is cut off.
static HANG_UP: Spec = command("quit", -1, "connection", READER | NO_AUTH | SUBSCRIBER | CLOSES, Start(hang_up));

/// Finds a command of the Sentinel port, and checks its number of arguments.
pub(crate) fn parse_command(arguments: Vec<Bytes>, listener: &ListenerState) -> ParsedCommand {
    if is_cut_off(&listener.backend.summary()) {
        return ParsedCommand::Builtin { spec: &HANG_UP, arguments };
    }
    let is = |word: &Bytes, name: &str| word.eq_ignore_ascii_case(name.as_bytes());
    let shared = BUILTINS.iter().filter(|spec| SHARED.contains(&spec.name));
    let error = match (OWN.iter().chain(shared).find(|spec| is(&arguments[0], spec.name)), arguments.get(1)) {
        (Some(Spec { name: "client", .. }), Some(word)) if !SHARED_OF_CLIENT.iter().any(|name| is(word, name)) => {
            unknown_subcommand("client", word)
        }
        (Some(spec), _) => return builtin_call(spec, arguments),
        (None, _) if is_http(&arguments[0]) => return ParsedCommand::HttpRequest,
        (None, _) => [&unknown(&arguments)[..], b"(this is the Sentinel port; the data is on the Redis port)"].concat(),
    };
    ParsedCommand::Rejected { error, exec: false }
}

fn hang_up(call: &mut Call<'_>, _: Vec<Bytes>) {
    sentinel::log_refusal(call);
}

fn role(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    let names = &call.listener.options.master_names;
    writer.array(2);
    writer.bulk("sentinel");
    writer.array(names.len());
    names.iter().for_each(|name| writer.bulk(name));
}

fn info(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    let (listener, port) = (call.listener, call.session.discovery.port);
    let summary = seen_from(port, listener.backend.summary());
    let server = vec![
        format!("redis_version:{}", call.commands.redis_version()),
        "redis_mode:sentinel".to_owned(),
        format!("outboard_version:{}", summary.version),
        format!("process_id:{}", std::process::id()),
        format!("run_id:{}", member_id(&summary, summary.node)),
        format!("tcp_port:{}", call.info.local.port()),
        format!("uptime_in_seconds:{}", summary.uptime_ms / 1_000),
    ];
    let clients = vec![
        format!("connected_clients:{}", listener.shared.clients.count()),
        format!("maxclients:{}", listener.options.connections_max),
    ];
    let sentinels = sentinel::others(port, &summary).len() + 1;
    let mut masters = Vec::new();
    if let Some(Endpoint { host, port }) = summary.listeners.master().map(|master| &master.endpoint) {
        masters.extend(listener.options.master_names.iter().enumerate().map(|(index, name)| {
            format!("master{index}:name={name},status=ok,address={host}:{port},slaves=0,sentinels={sentinels}")
        }));
    }
    masters.splice(..0, [format!("sentinel_masters:{}", masters.len()), "sentinel_tilt:0".to_owned()]);
    let has = |word: &str| arguments[1..].iter().any(|name| name.eq_ignore_ascii_case(word.as_bytes()));
    let wants_all = arguments.len() == 1 || ["all", "default", "everything"].into_iter().any(has);
    let sections = [("Server", server), ("Clients", clients), ("Sentinel", masters)].into_iter();
    let wanted = sections.filter(|(title, _)| wants_all || has(title));
    let texts: Vec<String> = wanted.map(|(title, lines)| format!("# {title}\r\n{}\r\n", lines.join("\r\n"))).collect();
    writer.text(&texts.join("\r\n"));
}

fn subscribe(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    add(call, Topic::Channel, "subscribe", &arguments[1..]);
}

fn psubscribe(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    add(call, Topic::Pattern, "psubscribe", &arguments[1..]);
}

fn unsubscribe(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    remove(call, Topic::Channel, "unsubscribe", &arguments[1..]);
}

fn punsubscribe(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    remove(call, Topic::Pattern, "punsubscribe", &arguments[1..]);
}

/// Subscribes to all of these names, or to none.
fn add(call: &mut Call<'_>, topic: Topic, word: &str, names: &[Bytes]) {
    if !call.session.discovery.events.has_room_for(topic, names) {
        let error = format!(
            "ERR a connection to the Sentinel port can have {SENTINEL_SUBSCRIPTIONS_MAX} subscriptions with \
             {SENTINEL_SUBSCRIPTION_BYTES_MAX} bytes of names; the pattern * gets all events"
        );
        return call.reply_error(error.as_bytes());
    }
    if let Err(error) = names.iter().filter(|_| topic == Topic::Pattern).try_for_each(|name| check_pattern(name)) {
        return call.reply_error(error.as_bytes());
    }
    for name in names {
        call.session.discovery.events.add(topic, name);
        confirm(call, word, Some(name));
    }
}

/// Ends these subscriptions or, without names, all with this topic.
fn remove(call: &mut Call<'_>, topic: Topic, word: &str, names: &[Bytes]) {
    let names = if names.is_empty() { &call.session.discovery.events.names(topic) } else { names };
    for name in names {
        call.session.discovery.events.remove(topic, name);
        confirm(call, word, Some(name));
    }
    if names.is_empty() {
        confirm(call, word, None);
    }
}

fn confirm(call: &mut Call<'_>, word: &str, name: Option<&Bytes>) {
    let count = call.session.discovery.events.count();
    write_confirmation(call, word, name, count);
}
