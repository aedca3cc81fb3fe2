//! SENTINEL and ROLE: every listener is also a Sentinel, with the same master under any name.
//!
//! The other members are the other Sentinels. There are no replicas, because a client would send
//! them only reads, and every node serves all commands.

use super::call::Call;
use crate::features::discovery::member_id;
use bytes::Bytes;
use outboard_resp::Writer;
use outboard_wire::gateway::NodeSummary;
use outboard_wire::listeners::Listener;

const CUT_OFF: &str = "this node reaches neither a leader nor a majority; ask another node";

/// Answers ROLE.
pub(super) fn role(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    writer.array(3);
    writer.bulk("master");
    writer.integer(call.listener.backend.summary().applied.cast_signed());
    writer.array(0);
}

pub(super) fn check_quorum(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    let summary = call.listener.backend.summary();
    if summary.listeners.has_leader {
        writer.simple(&format!("OK {} usable Sentinels, and the cluster has a leader", summary.listeners.live.len()));
    } else {
        writer.error("NOQUORUM this node reaches no leader");
    }
}

pub(super) fn failover(_: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    writer.error("ERR a Redis client cannot change the leader; use: outboard leader transfer NODE");
}

pub(super) fn master(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    let name = String::from_utf8_lossy(&arguments[2]);
    let summary = look_up(call, Some(&name));
    match summary.listeners.master() {
        Some(master) => describe_master(&name, master, &summary, writer),
        None => writer.error(format!("CLUSTERDOWN {CUT_OFF}")),
    }
}

pub(super) fn master_address(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    let summary = look_up(call, Some(&String::from_utf8_lossy(&arguments[2])));
    // After nil, and not after an error, all clients ask their next Sentinel.
    let Some(master) = summary.listeners.master() else { return writer.nil_array() };
    writer.array(2);
    writer.bulk(&master.endpoint.host);
    writer.bulk(master.endpoint.port.to_string());
}

pub(super) fn masters(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    let summary = look_up(call, None);
    // After an empty list, and not after an error, all clients ask their next Sentinel.
    let Some(master) = summary.listeners.master() else { return writer.array(0) };
    let names = &call.listener.options.master_names;
    writer.array(names.len());
    names.iter().for_each(|name| describe_master(name, master, &summary, writer));
}

pub(super) fn replicas(_: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    writer.array(0);
}

pub(super) fn sentinels(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    let summary = call.listener.backend.summary();
    writer.array(others(&summary).count());
    for other in others(&summary) {
        describe(&member_id(&summary, other.node), "sentinel", other, &summary, &[], writer);
    }
}

/// Records that a client has asked for the master, under this name, and returns what the node
/// knows.
fn look_up(call: &Call<'_>, name: Option<&str>) -> NodeSummary {
    call.listener.backend.on_lookup();
    name.into_iter().for_each(|name| call.listener.shared.asked_names.add(name));
    call.listener.backend.summary()
}

fn others(summary: &NodeSummary) -> impl Iterator<Item = &Listener> {
    summary.listeners.live.iter().filter(|other| other.node != summary.node)
}

fn describe_master(name: &str, master: &Listener, summary: &NodeSummary, writer: &mut Writer<'_>) {
    let more = [
        ("role-reported", "master".to_owned()),
        ("config-epoch", summary.term.to_string()),
        ("num-slaves", "0".to_owned()),
        ("num-other-sentinels", others(summary).count().to_string()),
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
    for (field, value) in fields.iter().chain(more) {
        writer.bulk(field);
        writer.bulk(value);
    }
}
