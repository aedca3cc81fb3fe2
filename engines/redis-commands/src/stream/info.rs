//! XINFO.

use outboard_sdk::{Command, Key, Result, Value, View, command, commands};

use super::group::Group;
use super::id::Id;
use super::pending::Names;
use super::producers::Producers;
use super::{NO_SUCH_KEY, RUN_ENTRIES, Stream, help, limit_of, no_group, reply_entry, subcommand_syntax};
use crate::keyspace::{self, Parts};
use crate::numbers::integer;
use crate::output::Output;
use crate::tree::End;

pub(super) const COMMANDS: &[Command] = commands![stream_info, groups, consumers, show_help];

/// The number of entries in each list of XINFO STREAM FULL, unless COUNT says otherwise.
const DEFAULT_COUNT: u64 = 10;

fn existing<'a>(view: View<'a>, key: &[u8]) -> Result<(Stream, Parts<'a>)> {
    keyspace::read::<Stream>(view, key)?.ok_or(NO_SUCH_KEY)
}

/// Appends the three fields that tell how far a group has read.
fn progress(out: &mut Output, stream: &Stream, group: &Group) {
    let is_before_all = group.last_id < stream.first_id && stream.max_deleted_id < stream.first_id;
    let lag = if stream.len() == 0 || is_before_all {
        Some(stream.len())
    } else {
        let counted = group.entries_read.filter(|_| !stream.has_gap_from(group.last_id));
        counted.or_else(|| stream.added_until(group.last_id)).map(|read| stream.added.wrapping_sub(read))
    };
    out.bulk("last-delivered-id").value(group.last_id);
    out.bulk("entries-read").value(group.entries_read.map(|read| read as i64));
    out.bulk("lag").value(lag.map(|lag| lag as i64));
}

/// XINFO STREAM key [FULL [COUNT count]] -- describes a stream. FULL adds its groups and consumers,
/// and lists 10 or count entries and pending entries; all if that is 0.
#[command(read, name = "XINFO|STREAM")]
fn stream_info(store: &View, key: Key, options: Vec<Vec<u8>>) -> Result<Output> {
    let (stream, parts) = existing(*store, &key)?;
    let is = |word: &[u8], name: &str| word.eq_ignore_ascii_case(name.as_bytes());
    let listed = match &options[..] {
        [] => None,
        [full] if is(full, "FULL") => Some(DEFAULT_COUNT),
        [full, word, count] if is(full, "FULL") && is(word, "COUNT") => match integer(count)? {
            ..0 => Some(DEFAULT_COUNT),
            count => Some(limit_of(count)),
        },
        _ => return Err(subcommand_syntax("XINFO", "STREAM")),
    };
    let runs = (stream.len() + stream.run_gone).div_ceil(RUN_ENTRIES);
    let mut out = Output::new(store);
    // Clients that are older than XADD IDMP and XNACK refuse their fields, so a stream has them only
    // once it uses those commands.
    let producers = Producers::load(parts);
    out.map(if listed.is_some() { 9 } else { 10 } + if producers.is_some() { 6 } else { 0 })
        .bulk("length")
        .value(stream.len());
    out.bulk("radix-tree-keys").value(runs).bulk("radix-tree-nodes").value(runs + 1);
    out.bulk("last-generated-id").value(stream.last_id).bulk("max-deleted-entry-id").value(stream.max_deleted_id);
    out.bulk("entries-added").value(stream.added as i64).bulk("recorded-first-entry-id").value(stream.first_id);
    if let Some(producers) = producers {
        let (settings, (names, messages)) = (producers.settings(), producers.count(parts));
        out.bulk("idmp-duration").value(settings.duration_s).bulk("idmp-maxsize").value(settings.size_max);
        out.bulk("pids-tracked").value(names).bulk("iids-tracked").value(messages);
        out.bulk("iids-added").value(producers.added as i64).bulk("iids-duplicates").value(producers.duplicates as i64);
    }
    if let Some(count) = listed {
        stream.reply(out.bulk("entries"), parts, 0..count.min(stream.len()), End::Front);
        out.bulk("groups").array(stream.group_count as usize);
        stream.visit_groups(parts, &mut |name, group| {
            progress(out.map(7 + usize::from(group.released.is_some())).bulk("name").bulk(name), &stream, &group);
            pending_and_consumers(&mut out, parts, &group, count);
        });
        return Ok(out);
    }
    out.bulk("groups").value(stream.group_count);
    for (name, rank) in [("first-entry", 0), ("last-entry", stream.len().saturating_sub(1))] {
        match stream.entries.at(parts, rank) {
            Some((key, fields)) => reply_entry(out.bulk(name), Id::from_key(&key), &fields),
            None => _ = out.bulk(name).nil(),
        }
    }
    Ok(out)
}

fn pending_and_consumers(out: &mut Output, parts: Parts<'_>, group: &Group, count: u64) {
    let (mut names, listed) = (Names::default(), count.min(group.pending.len()) as usize);
    out.bulk("pel-count").value(group.pending.len());
    if let Some(released) = group.released {
        out.bulk("nacked-count").value(released);
    }
    out.bulk("pending").array(listed);
    for (id, pending) in group.pending_in(parts, None, Id::MIN..=Id::MAX).take(listed) {
        out.value((id, names.of(parts, pending), pending.delivered_ms(), pending.deliveries as i64));
    }
    out.bulk("consumers").array(group.consumers.len() as usize);
    for consumer in group.all_consumers(parts) {
        let listed = count.min(consumer.pending.len()) as usize;
        out.map(5).bulk("name").bulk(&consumer.name).bulk("seen-time").value(consumer.seen_ms);
        out.bulk("active-time").value(consumer.active_ms.map_or(-1, |active_ms| active_ms as i64));
        out.bulk("pel-count").value(consumer.pending.len()).bulk("pending").array(listed);
        for (id, pending) in group.pending_in(parts, Some(&consumer), Id::MIN..=Id::MAX).take(listed) {
            out.value((id, pending.delivered_ms(), pending.deliveries as i64));
        }
    }
}

/// XINFO GROUPS key -- describes each consumer group of a stream.
#[command(read, name = "XINFO|GROUPS")]
fn groups(store: &View, key: Key) -> Result<Output> {
    let (stream, parts) = existing(*store, &key)?;
    let mut out = Output::new(store);
    out.array(stream.group_count as usize);
    stream.visit_groups(parts, &mut |name, group| {
        out.map(6).bulk("name").bulk(name).bulk("consumers").value(group.consumers.len());
        progress(out.bulk("pending").value(group.pending.len()), &stream, &group);
    });
    Ok(out)
}

/// XINFO CONSUMERS key group -- describes each consumer of a group.
#[command(read, name = "XINFO|CONSUMERS")]
fn consumers(store: &View, key: Key, name: Value) -> Result<Output> {
    let (stream, parts) = existing(*store, &key)?;
    let group = stream.group(parts, &name).ok_or_else(|| no_group(&key, &name))?;
    let since = |time_ms: u64| store.now_ms().saturating_sub(time_ms) as i64;
    let mut out = Output::new(store);
    out.array(group.consumers.len() as usize);
    for consumer in group.all_consumers(parts) {
        out.map(4).bulk("name").bulk(&consumer.name).bulk("pending").value(consumer.pending.len());
        out.bulk("idle").value(since(consumer.seen_ms)).bulk("inactive").value(consumer.active_ms.map_or(-1, since));
    }
    Ok(out)
}

/// XINFO HELP -- describes the subcommands of XINFO.
#[command(read, name = "XINFO|HELP")]
fn show_help(store: &View) -> Result<Output> {
    Ok(help(&mut Output::new(store), COMMANDS))
}
