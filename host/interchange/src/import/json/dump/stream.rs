//! Reads the streams of dumps.

use std::collections::HashMap;

use super::values::{Visited, bytes, each_item, each_member, members, number};
use crate::import::collector::{Collector, Fields, word};
use crate::import::json::record::Members;
use crate::piece::{STREAM_GROUP, STREAM_PENDING, stream_id};
use bytes::Bytes;

/// The fields that only the record of a stream has.
pub(super) const MEMBERS: [&str; 8] =
    ["version", "isv2", "groups", "len", "lastid", "firstid", "maxdeletedid", "addedentriescount"];

/// Reads a list of messages, as RIOT writes it.
pub(super) fn read_messages(key: &mut Collector, messages: &[u8]) -> Visited {
    key.set_header(vec!["0-0".into(), "0-0".into(), "0".into()]);
    each_item(messages, |message| {
        let [_, id, body] = members(message, ["stream", "id", "body"])?;
        add_entry(key, id, body, &[])
    })
}

/// Reads the nodes, the counters and the groups of a stream, as HDT3213/rdb writes them.
pub(super) fn read_nodes(key: &mut Collector, record: &Members) -> Visited {
    let field = |name| record.get(name).map_or(&b"null"[..], |raw| &raw.text);
    each_item(field("entries"), |node| {
        let [_, names, messages] = members(node, ["firstMsgId", "fields", "msgs"])?;
        let mut order = Vec::new();
        each_item(names, |name| bytes(name).map(|name| order.push(name)))?;

        each_item(messages, |message| match members(message, ["id", "fields", "deleted"])? {
            [_, _, b"true"] => Ok(()),
            [id, fields, _] => add_entry(key, id, fields, &order),
        })
    })?;

    let max_deleted_id = if field("maxdeletedid") == b"null" { "0-0".into() } else { id(field("maxdeletedid"))? };
    let added = number(field("addedentriescount"))?.unwrap_or(0);
    key.set_header(vec![id(field("lastid"))?, max_deleted_id, word(added)]);

    // The first version of the encoding does not count what a group has read.
    let counts_reads = field("isv2") == b"true" || number(field("version"))?.is_some_and(|version| version > 1);
    each_item(field("groups"), |group| add_group(key, group, counts_reads))
}

fn id(text: &[u8]) -> Result<Bytes, String> {
    let id = bytes(text).ok().filter(|id| stream_id(id).is_some());
    id.ok_or_else(|| "expected an id, such as \"1700000000000-0\"".to_owned())
}

/// Adds an entry. The tool has sorted its fields, so they get the `order` of the node if they have
/// just those names.
fn add_entry(key: &mut Collector, id_text: &[u8], fields: &[u8], order: &[Bytes]) -> Visited {
    let id = id(id_text)?;
    let mut pairs = Vec::new();
    each_member(fields, |name, value| bytes(value).map(|value| pairs.push((name, value))))?;
    if pairs.is_empty() {
        return Err("an entry has no fields".to_owned());
    }

    let ranks: HashMap<&Bytes, usize> = order.iter().zip(0..).collect();
    if pairs.len() == ranks.len() && pairs.iter().all(|(name, _)| ranks.contains_key(name)) {
        pairs.sort_by_key(|(name, _)| ranks[name]);
    }

    let mut entry = Fields::default();
    pairs.into_iter().flat_map(<[Bytes; 2]>::from).for_each(|word| entry.push(Ok(word)));
    key.set_header(vec![id.clone(), "0-0".into(), "0".into()]);
    key.push(entry.into_element(id));
    Ok(())
}

fn add_group(key: &mut Collector, group: &[u8], counts_reads: bool) -> Visited {
    let [name, last_id, pending, consumers, read] =
        members(group, ["name", "lastId", "pending", "consumers", "entriesRead"])?;
    // Redis saves -1 for an unknown count, and the tool leaves out 0.
    let read = number(read)?.or(counts_reads.then_some(0)).filter(|read| i64::try_from(*read).is_ok());
    let header = [bytes(name)?, id(last_id)?, read.map(word).unwrap_or_default()];

    key.section(STREAM_GROUP, &header);
    let mut owners = HashMap::new();
    each_item(consumers, |consumer| {
        let [name, seen_ms, ids, active_ms] = members(consumer, ["name", "seenTime", "pending", "activeTime"])?;
        let name = bytes(name)?;
        let active_ms = number(active_ms)?.filter(|ms| i64::try_from(*ms).is_ok());
        key.push([name.clone(), word(number(seen_ms)?.unwrap_or(0)), active_ms.map(word).unwrap_or_default()].map(Ok));
        each_item(ids, |text| id(text).map(|id| _ = owners.insert(id, name.clone())))
    })?;

    each_item(pending, |entry| {
        let [id_text, delivered_ms, deliveries] = members(entry, ["id", "deliveryTime", "deliveryCount"])?;
        let id = id(id_text)?;
        let owner = owners.remove(&id).ok_or("a pending entry has no consumer")?;
        key.section(STREAM_PENDING, &header);
        key.push([id, owner, word(number(delivered_ms)?.unwrap_or(0)), word(number(deliveries)?.unwrap_or(1))].map(Ok));
        Ok(())
    })
}
