//! CLUSTER: with [`Options::is_cluster`](crate::Options::is_cluster), the members appear as a Redis
//! Cluster with one shard.
//!
//! The master has all slots. The other members appear as its replicas, so that clients learn their
//! addresses. Every node still serves every command, so no reply is MOVED, ASK or CROSSSLOT.

use super::fields;
use crate::commands::context::call::Call;
use crate::features::discovery::{member_id, seen_from};
use bytes::Bytes;
use crc_fast::{CrcAlgorithm, checksum};
use outboard_resp::Writer;
use outboard_wire::gateway::NodeSummary;
use outboard_wire::listeners::{Endpoint, Listener};

/// Number of slots of a Redis Cluster.
const SLOTS: i64 = 16_384;

const CUT_OFF: &str = "CLUSTERDOWN this node reaches neither a leader nor a majority; ask another node";

pub(crate) fn info(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    writer.text(&info_text(&call.listener.backend.summary()));
}

pub(crate) fn key_slot(_: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    writer.integer(slot(&arguments[2]));
}

/// Answers CLUSTER MYID and SENTINEL MYID.
pub(crate) fn my_id(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    let summary = call.listener.backend.summary();
    writer.bulk(member_id(&summary, summary.node));
}

pub(crate) fn my_shard_id(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    writer.bulk(member_id(&call.listener.backend.summary(), 0));
}

pub(crate) fn nodes(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    call.listener.backend.on_lookup();
    with_shard(call, writer, |shard, writer| {
        writer.text(&shard.members().map(|member| shard.line(member) + "\n").collect::<String>());
    });
}

pub(crate) fn replicas(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    with_shard(call, writer, |shard, writer| shard.write_replicas(&arguments[2], writer));
}

pub(crate) fn shards(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    call.listener.backend.on_lookup();
    with_shard(call, writer, |shard, writer| shard.write_shards(call.listener.options.tls.is_some(), writer));
}

pub(crate) fn slots(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    call.listener.backend.on_lookup();
    with_shard(call, writer, |shard, writer| shard.write_slots(writer));
}

fn with_shard(call: &Call<'_>, writer: &mut Writer<'_>, write: impl FnOnce(Shard<'_>, &mut Writer<'_>)) {
    let summary = seen_from(call.session.discovery.port, call.listener.backend.summary());
    match summary.listeners.master() {
        Some(master) => write(Shard { summary: &summary, master }, writer),
        // A client would accept a cluster without slots as the truth. After an error, it asks
        // another node.
        None => writer.error(CUT_OFF),
    }
}

/// Returns the slot of a key. If it has a text between its first `{` and the next `}`, only that
/// text counts.
fn slot(key: &[u8]) -> i64 {
    let tag = key.iter().position(|byte| *byte == b'{').and_then(|open| {
        let rest = &key[open + 1..];
        rest.iter().position(|byte| *byte == b'}').filter(|length| *length > 0).map(|length| &rest[..length])
    });
    checksum(CrcAlgorithm::Crc16Xmodem, tag.unwrap_or(key)).cast_signed() % SLOTS
}

fn info_text(summary: &NodeSummary) -> String {
    let is_up = summary.listeners.master().is_some();
    let (state, slots_ok) = if is_up { ("ok", SLOTS) } else { ("fail", 0) };
    let fields = [
        ("state", state.to_owned()),
        ("slots_assigned", SLOTS.to_string()),
        ("slots_ok", slots_ok.to_string()),
        ("slots_pfail", "0".to_owned()),
        ("slots_fail", (SLOTS - slots_ok).to_string()),
        ("known_nodes", summary.listeners.live.len().to_string()),
        ("size", "1".to_owned()),
        ("current_epoch", summary.term.to_string()),
        ("my_epoch", summary.term.to_string()),
    ];
    fields.iter().map(|(name, value)| format!("cluster_{name}:{value}\r\n")).collect()
}

/// The only shard.
struct Shard<'a> {
    summary: &'a NodeSummary,
    master: &'a Listener,
}

impl Shard<'_> {
    fn replicas(&self) -> impl Iterator<Item = &Listener> {
        self.summary.listeners.live.iter().filter(|member| *member != self.master)
    }

    /// Returns the members, the master first.
    fn members(&self) -> impl Iterator<Item = &Listener> {
        [self.master].into_iter().chain(self.replicas())
    }

    fn id(&self, member: &Listener) -> String {
        member_id(self.summary, member.node)
    }

    /// Returns a member's line of CLUSTER NODES. There is no cluster bus, so its port is 0.
    fn line(&self, member: &Listener) -> String {
        let Endpoint { host, port } = &member.endpoint;
        let myself = if member.node == self.summary.node { "myself," } else { "" };
        let (role, master, slots) = if member == self.master {
            ("master", "-".to_owned(), format!(" 0-{}", SLOTS - 1))
        } else {
            ("slave", self.id(self.master), String::new())
        };
        format!(
            "{} {host}:{port}@0 {myself}{role} {master} 0 0 {} connected{slots}",
            self.id(member),
            self.summary.term
        )
    }

    fn write_replicas(&self, id: &[u8], writer: &mut Writer<'_>) {
        match self.members().find(|member| self.id(member).as_bytes() == id) {
            None => writer.error([b"ERR Unknown node ", &id[..id.len().min(128)]].concat()),
            Some(member) if member != self.master => writer.error("ERR The specified node is not a master"),
            Some(_) => {
                writer.array(self.replicas().count());
                self.replicas().for_each(|replica| writer.bulk(self.line(replica)));
            }
        }
    }

    fn write_slots(&self, writer: &mut Writer<'_>) {
        writer.array(1);
        writer.array(2 + self.members().count());
        writer.integer(0);
        writer.integer(SLOTS - 1);
        for member in self.members() {
            writer.array(3);
            writer.bulk(&member.endpoint.host);
            writer.integer(member.endpoint.port.into());
            writer.bulk(self.id(member));
        }
    }

    fn write_shards(&self, has_tls: bool, writer: &mut Writer<'_>) {
        writer.array(1);
        writer.map(2);
        writer.bulk("slots");
        writer.array(2);
        writer.integer(0);
        writer.integer(SLOTS - 1);
        writer.bulk("nodes");
        writer.array(self.members().count());
        for member in self.members() {
            let (id, host) = (self.id(member), member.endpoint.host.as_str());
            let role = if member == self.master { "master" } else { "replica" };
            let texts = [("id", id.as_str()), ("ip", host), ("endpoint", host), ("role", role), ("health", "online")];
            // Every node returns every acknowledged write, so none of them lags for its clients.
            let offset = ("replication-offset", self.summary.commit.cast_signed());
            let numbers = [(if has_tls { "tls-port" } else { "port" }, member.endpoint.port.into()), offset];
            writer.map(texts.len() + numbers.len());
            fields::texts(writer, &texts);
            fields::numbers(writer, &numbers);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_has_the_slot_that_redis_gives_it() {
        assert_eq!(["", "123456789", "foo", "somekey"].map(|key| slot(key.as_bytes())), [0, 12_739, 12_182, 11_058]);
        for (key, counted) in [("{user}.a", "user"), ("a{b}{c}", "b"), ("a{{b}}", "{b"), ("}a{b}", "b")] {
            assert_eq!(slot(key.as_bytes()), slot(counted.as_bytes()), "{key}");
        }
        assert_ne!(slot(b"a{}{b}"), slot(b"b"), "an empty tag is none");
    }
}
