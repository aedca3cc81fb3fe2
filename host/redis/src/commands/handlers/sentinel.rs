//! SENTINEL and ROLE: every listener is also a Sentinel, with the same master under any name.
//!
//! The other members are the other Sentinels. By default there are no replicas, because a client
//! would send them only reads, and every node serves all commands. With `Options::has_replicas`,
//! the members beside the master are listed and call themselves replicas, which clients check.
//!
//! A node that is cut off has to make its clients ask their next Sentinel. No one reply does that:
//!
//! | library | goes on after | so it gets |
//! | --- | --- | --- |
//! | redis-py | an empty list of masters | that list |
//! | redis-rb 4 | nil, but no error | nil; it sends nothing before it asks |
//! | Redisson, Predis 3 | the error IDONTKNOW | that error; they begin with PING or HELLO |
//! | Lettuce | a failed handshake | a closed connection when it gives its name |
//!
//! The others go on after both nil and an error. A Sentinel port closes every connection instead.
//!
//! go-redis 9 keeps the Sentinel that answers first, and may never leave it if it hangs. With
//! `Options::has_referrals`, the master therefore refers go-redis to the other Sentinels, which
//! outlive it. That is not the default, because some programs do not try again after the error.

use super::fields;
use crate::commands::context::call::Call;
use crate::features::discovery::{
    Answer, Lookup, is_cut_off, member_id, replicas_of, seen_from, stays_with_hung_sentinel,
};
use crate::state::log_throttle::LogTopic;
use bytes::Bytes;
use outboard_resp::Writer;
use outboard_wire::gateway::NodeSummary;
use outboard_wire::listeners::{Listener, Port};
use std::ops::ControlFlow;

const CUT_OFF: &str = "this node reaches neither a leader nor a majority; ask another node";
const REFERRAL: &str = "this node is the master, and go-redis needs a Sentinel that outlives the master; \
                        ask another node, or try again in a second";

/// Notes HELLO, PING or CLIENT SETINFO. Breaks if the connection has to be closed instead.
pub(crate) fn greet(call: &mut Call<'_>, arguments: &[Bytes]) -> ControlFlow<()> {
    if !arguments[0].eq_ignore_ascii_case(b"client") {
        call.session.discovery.has_greeted = true;
    } else if arguments[2].eq_ignore_ascii_case(b"lib-name")
        && arguments[3].starts_with(b"Lettuce")
        && is_cut_off(&call.listener.backend.summary())
    {
        log_refusal(call);
        return ControlFlow::Break(());
    }
    ControlFlow::Continue(())
}

/// Logs that a connection is closed so that its client asks another Sentinel.
pub(crate) fn log_refusal(call: &Call<'_>) {
    let what = format_args!("disconnected: this node knows no master, and another Sentinel may");
    call.listener.accounts.log_event(LogTopic::Moved, call.info.peer, what);
}

/// Answers ROLE.
pub(crate) fn role(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    let applied = call.listener.backend.summary().applied.cast_signed();
    if let Some(master) = call.followed_master() {
        writer.array(5);
        writer.bulk("slave");
        writer.bulk(&master.host);
        writer.integer(master.port.into());
        writer.bulk("connected");
        return writer.integer(applied);
    }
    writer.array(3);
    writer.bulk("master");
    writer.integer(applied);
    writer.array(0);
}

pub(crate) fn check_quorum(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    let summary = call.listener.backend.summary();
    if summary.listeners.has_leader {
        writer.simple(&format!("OK {} usable Sentinels, and the cluster has a leader", summary.listeners.live.len()));
    } else {
        writer.error("NOQUORUM this node reaches no leader");
    }
}

pub(crate) fn failover(_: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    writer.error("ERR a Redis client cannot change the leader; use: outboard leader transfer NODE");
}

pub(crate) fn master(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    let name = String::from_utf8_lossy(&arguments[2]);
    let summary = look_up(call, Some(&name));
    match summary.listeners.master() {
        Some(master) => describe_master(call, &name, master, &summary, writer),
        None => writer.error(format!("CLUSTERDOWN {CUT_OFF}")),
    }
}

pub(crate) fn master_address(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    let name = String::from_utf8_lossy(&arguments[2]).into_owned();
    let summary = look_up(call, Some(&name));
    let master = match summary.listeners.master() {
        Some(master) => master,
        None if call.session.discovery.has_greeted => return writer.error(format!("IDONTKNOW {CUT_OFF}")),
        None => return writer.nil_array(),
    };
    let is_referred = refers_to_others(call, &summary);
    call.session.discovery.has_asked = true;
    if is_referred {
        return writer.error(format!("IDONTKNOW {REFERRAL}"));
    }
    let port = call.session.discovery.port.for_data();
    let answer = Answer { name, port, master: master.endpoint.clone(), at: call.now };
    call.listener.recipients.answers.add(call.info.id, answer);
    writer.array(2);
    writer.bulk(&master.endpoint.host);
    writer.bulk(master.endpoint.port.to_string());
}

pub(crate) fn masters(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    let summary = look_up(call, None);
    let Some(master) = summary.listeners.master() else { return writer.array(0) };
    let names = &call.listener.options.master_names;
    writer.array(names.len());
    names.iter().for_each(|name| describe_master(call, name, master, &summary, writer));
}

pub(crate) fn replicas(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    if !call.listener.options.has_replicas {
        return writer.array(0);
    }
    let summary = look_up(call, Some(&String::from_utf8_lossy(&arguments[2])));
    let Some(master) = summary.listeners.master() else { return writer.array(0) };
    let more = [
        ("role-reported", "slave".to_owned()),
        ("master-link-status", "ok".to_owned()),
        ("master-host", master.endpoint.host.clone()),
        ("master-port", master.endpoint.port.to_string()),
    ];
    let replicas = replicas_of(&summary.listeners, &call.listener.options);
    writer.array(replicas.len());
    for replica in replicas {
        describe(&replica.endpoint.to_string(), "slave", replica, &summary, &more, writer);
    }
}

pub(crate) fn sentinels(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    let summary = call.listener.backend.summary();
    let others = others(call.session.discovery.port, &summary);
    writer.array(others.len());
    for other in &others {
        describe(&member_id(&summary, other.node), "sentinel", other, &summary, &[], writer);
    }
}

/// Records that a client has asked for the master, under this name, and returns what the node
/// knows.
fn look_up(call: &Call<'_>, name: Option<&str>) -> NodeSummary {
    call.listener.backend.on_lookup();
    let asked = call.listener.shared.asked_names(call.session.is_guest(&call.listener.options));
    name.into_iter().for_each(|name| asked.add(name, call.session.discovery.port));
    seen_from(call.session.discovery.port, call.listener.backend.summary())
}

/// Returns whether this node is the master, and wants this client to use another node's Sentinel.
fn refers_to_others(call: &Call<'_>, summary: &NodeSummary) -> bool {
    let session = &*call.session;
    // During an election every node names itself, so no other Sentinel would be better.
    let is_master = summary.listeners.has_leader && summary.listeners.master == Some(summary.node);
    let may_refer = is_master && call.listener.options.has_referrals;
    if !may_refer || !stays_with_hung_sentinel(&session.library_name, &session.library_version) {
        return false;
    }
    // A search of go-redis waits for every Sentinel, and its other connections wait for the search.
    // With a node that hangs, they time out and begin the search again and again.
    if summary.live_voters < summary.voters || others(session.discovery.port, summary).is_empty() {
        return false;
    }
    let Some(peer) = call.info.peer.tcp() else { return false };
    let lookup = Lookup { host: peer.ip(), is_repeated: session.discovery.has_asked, term: summary.term, at: call.now };
    let asked = call.listener.shared.asked_names(session.is_guest(&call.listener.options));
    asked.referrals.lock().refers(lookup)
}

/// Returns the ports of this kind that the other members have.
pub(crate) fn others(port: Port, summary: &NodeSummary) -> Vec<Listener> {
    let with_port = |Listener { node, endpoint }: &Listener| {
        let endpoint = if port == Port::Redis { endpoint } else { summary.ports.get(&(*node, port))? };
        Some(Listener { node: *node, endpoint: endpoint.clone() })
    };
    summary.listeners.live.iter().filter(|other| other.node != summary.node).filter_map(with_port).collect()
}

fn describe_master(call: &Call<'_>, name: &str, master: &Listener, summary: &NodeSummary, writer: &mut Writer<'_>) {
    let more = [
        ("role-reported", "master".to_owned()),
        ("config-epoch", summary.term.to_string()),
        ("num-slaves", replicas_of(&summary.listeners, &call.listener.options).len().to_string()),
        ("num-other-sentinels", others(call.session.discovery.port, summary).len().to_string()),
        ("quorum", (summary.voters / 2 + 1).to_string()),
    ];
    describe(name, "master", master, summary, &more, writer);
}

fn describe(
    name: &str,
    flags: &str,
    member: &Listener,
    summary: &NodeSummary,
    more: &[(&str, String)],
    writer: &mut Writer<'_>,
) {
    let fields = [
        ("name", name.to_owned()),
        ("ip", member.endpoint.host.clone()),
        ("port", member.endpoint.port.to_string()),
        ("runid", member_id(summary, member.node)),
        ("flags", flags.to_owned()),
    ];
    writer.map(fields.len() + more.len());
    fields::texts(writer, &[&fields, more].concat());
}
