//! SENTINEL and ROLE: every listener is also a Sentinel, with the same master under any name.
//!
//! The other members are the other Sentinels. There are no replicas, because a client would send
//! them only reads, and every node serves all commands.

use super::answer::{CommandContext, help_of};
use super::builtin::{Builtin, LocalCommand, Spec, spec};
use crate::discovery::{is_master_name, member_id};
use bytes::Bytes;
use outboard_resp::Writer;
use outboard_wire::gateway::NodeSummary;
use outboard_wire::listeners::Listener;

/// A subcommand of SENTINEL.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum SentinelCommand {
    CheckQuorum,
    Failover,
    Help,
    Master,
    MasterAddress,
    Masters,
    MyId,
    Replicas,
    Sentinels,
}

const fn sub(name: &'static str, command: SentinelCommand, usage: &'static str, summary: &'static str) -> Spec {
    let arity = if usage.is_empty() { 2 } else { 3 };
    spec(name, arity, Builtin::LocalCommand(LocalCommand::Sentinel(command)), "sentinel", usage, summary)
}

const NAME: &str = "master-name";

pub(crate) const SENTINEL: Spec = Spec {
    name: "sentinel",
    arity: -2,
    builtin: None,
    group: "sentinel",
    usage: "",
    summary: "A container for commands that tell a client which node to use.",
    subcommands: &[
        sub("sentinel|ckquorum", SentinelCommand::CheckQuorum, NAME, "Checks that this node reaches a leader."),
        sub("sentinel|failover", SentinelCommand::Failover, NAME, "Not supported: use outboard leader transfer."),
        sub("sentinel|get-master-addr-by-name", SentinelCommand::MasterAddress, NAME, "Returns the master's address."),
        sub("sentinel|help", SentinelCommand::Help, "", "Lists the subcommands of SENTINEL."),
        sub("sentinel|master", SentinelCommand::Master, NAME, "Describes the master, which is usually the leader."),
        sub("sentinel|masters", SentinelCommand::Masters, "", "Describes the master under each configured name."),
        sub("sentinel|myid", SentinelCommand::MyId, "", "Returns the ID of this node."),
        sub("sentinel|replicas", SentinelCommand::Replicas, NAME, "Returns an empty list: every node is a master."),
        sub("sentinel|sentinels", SentinelCommand::Sentinels, NAME, "Describes the other nodes that are running."),
        sub("sentinel|slaves", SentinelCommand::Replicas, NAME, "The same as REPLICAS."),
    ],
};

pub(crate) const ROLE: Spec = spec(
    "role",
    1,
    Builtin::LocalCommand(LocalCommand::Role),
    "server",
    "",
    "Returns master, because every node accepts writes, and the index that this node has applied.",
);

const CUT_OFF: &str = "this node reaches neither a leader nor a majority; ask another node";

/// Answers ROLE.
pub(crate) fn role(context: &CommandContext<'_>, writer: &mut Writer<'_>) {
    writer.array(3);
    writer.bulk("master");
    writer.integer(context.listener.backend.summary().applied.cast_signed());
    writer.array(0);
}

/// Answers a subcommand of SENTINEL.
pub(crate) fn answer(
    command: SentinelCommand,
    arguments: &[Bytes],
    context: &CommandContext<'_>,
    writer: &mut Writer<'_>,
) {
    let listener = context.listener;
    if arguments.get(2).is_some_and(|name| !is_master_name(name)) {
        return writer.error("ERR No such master with that name");
    }
    let name = arguments.get(2).map(|name| String::from_utf8_lossy(name));
    if matches!(command, SentinelCommand::Master | SentinelCommand::MasterAddress | SentinelCommand::Masters) {
        listener.backend.on_lookup();
        name.iter().for_each(|name| listener.shared.asked_names.add(name));
    }
    let summary = listener.backend.summary();
    match (command, summary.listeners.master()) {
        (SentinelCommand::CheckQuorum, _) if summary.listeners.has_leader => {
            writer
                .simple(&format!("OK {} usable Sentinels, and the cluster has a leader", summary.listeners.live.len()));
        }
        (SentinelCommand::CheckQuorum, _) => writer.error("NOQUORUM this node reaches no leader"),
        (SentinelCommand::Failover, _) => {
            writer.error("ERR a Redis client cannot change the leader; use: outboard leader transfer NODE");
        }
        (SentinelCommand::Help, _) => help_of(&SENTINEL, writer),
        (SentinelCommand::Master, Some(master)) => describe_master(&name.unwrap_or_default(), master, &summary, writer),
        (SentinelCommand::Master, None) => writer.error(format!("CLUSTERDOWN {CUT_OFF}")),
        (SentinelCommand::MasterAddress, Some(master)) => {
            writer.array(2);
            writer.bulk(&master.endpoint.host);
            writer.bulk(master.endpoint.port.to_string());
        }
        // After these two replies, and not after an error, all clients ask their next Sentinel.
        (SentinelCommand::MasterAddress, None) => writer.nil_array(),
        (SentinelCommand::Masters, None) | (SentinelCommand::Replicas, _) => writer.array(0),
        (SentinelCommand::Masters, Some(master)) => {
            writer.array(listener.options.master_names.len());
            listener.options.master_names.iter().for_each(|name| describe_master(name, master, &summary, writer));
        }
        (SentinelCommand::MyId, _) => writer.bulk(member_id(&summary, summary.node)),
        (SentinelCommand::Sentinels, _) => {
            writer.array(others(&summary).count());
            for other in others(&summary) {
                describe(&member_id(&summary, other.node), "sentinel", other, &summary, &[], writer);
            }
        }
    }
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
