//! INFO, ROLE and the subscriptions of a port that is only a Sentinel.

use super::pubsub::{parse_subscriptions, write_confirmation};
use super::sentinel;
use crate::commands::context::call::Call;
use crate::features::discovery::{member_id, replicas_of, seen_from};
use crate::features::subscriptions::Topic;
use crate::protocol::glob::check_pattern;
use bytes::Bytes;
use outboard_resp::Writer;
use outboard_wire::limits::redis::{SENTINEL_SUBSCRIPTION_BYTES_MAX, SENTINEL_SUBSCRIPTIONS_MAX};
use outboard_wire::listeners::Endpoint;

pub(crate) fn hang_up(call: &mut Call<'_>, _: Vec<Bytes>) {
    sentinel::log_refusal(call);
}

pub(crate) fn role(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    let names = &call.listener.options.master_names;
    writer.array(2);
    writer.bulk("sentinel");
    writer.array(names.len());
    names.iter().for_each(|name| writer.bulk(name));
}

pub(crate) fn info(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    let (listener, port) = (call.listener, call.session.discovery.port);
    let summary = seen_from(port, listener.backend.summary());
    let mut server = vec![
        format!("redis_version:{}", call.redis_version()),
        "redis_mode:sentinel".to_owned(),
        format!("run_id:{}", member_id(&summary, summary.node)),
        format!("tcp_port:{}", call.info.local.tcp().map_or(0, |local| local.port())),
    ];
    let mut clients = Vec::new();
    if !call.session.is_guest(&listener.options) {
        server.extend([
            format!("outboard_version:{}", summary.version),
            format!("process_id:{}", std::process::id()),
            format!("uptime_in_seconds:{}", summary.uptime_ms / 1_000),
        ]);
        clients.extend([
            format!("connected_clients:{}", listener.shared.clients.count()),
            format!("maxclients:{}", listener.options.connections_max),
        ]);
    }
    let replicas = replicas_of(&summary.listeners, &listener.options).len();
    let sentinels = sentinel::others(port, &summary).len() + 1;
    let mut masters = Vec::new();
    if let Some(Endpoint { host, port }) = summary.listeners.master().map(|master| &master.endpoint) {
        masters.extend(listener.options.master_names.iter().enumerate().map(|(index, name)| {
            format!("master{index}:name={name},status=ok,address={host}:{port},slaves={replicas},sentinels={sentinels}")
        }));
    }
    masters.splice(..0, [format!("sentinel_masters:{}", masters.len()), "sentinel_tilt:0".to_owned()]);
    let has = |word: &str| arguments[1..].iter().any(|name| name.eq_ignore_ascii_case(word.as_bytes()));
    let wants_all = arguments.len() == 1 || ["all", "default", "everything"].into_iter().any(has);
    let sections = [("Server", server), ("Clients", clients), ("Sentinel", masters)].into_iter();
    let wanted = sections.filter(|(title, lines)| !lines.is_empty() && (wants_all || has(title)));
    let texts: Vec<String> = wanted.map(|(title, lines)| format!("# {title}\r\n{}\r\n", lines.join("\r\n"))).collect();
    writer.text(&texts.join("\r\n"));
}

/// Subscribes to all of these names, or to none.
pub(crate) fn subscribe(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    let (topic, word, names) = parse_subscriptions(&arguments);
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
        write_confirmation(call, &word, Some(name), call.session.discovery.events.count());
    }
}

/// Ends these subscriptions or, without names, all with this topic.
pub(crate) fn unsubscribe(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    let (topic, word, names) = parse_subscriptions(&arguments);
    let names = if names.is_empty() { &call.session.discovery.events.names(topic) } else { names };
    for name in names {
        call.session.discovery.events.remove(topic, name);
        write_confirmation(call, &word, Some(name), call.session.discovery.events.count());
    }
    if names.is_empty() {
        write_confirmation(call, &word, None, call.session.discovery.events.count());
    }
}
