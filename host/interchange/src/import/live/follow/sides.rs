//! Runs the same reads at the source and in the cluster, and lists the elements of either.

use std::io;

use super::parts::{Shape, Side};
use super::probe::Command;
use super::state::{Following, Setback};
use crate::import::collector::word;
use crate::import::live::info::Info;
use crate::import::live::server::{Head, Server, Value, unexpected};
use crate::import::pipeline::Place;
use crate::import::sink::weight;
use bytes::Bytes;
use outboard_client::{ClientError, Reply};
use tokio::task::JoinSet;

/// No further replies of the source are kept beyond this size, in bytes.
const KEPT_BYTES_MAX: usize = 4 << 20;
/// A page of names ends at this number, or at this size in bytes.
const PAGE_MAX: (usize, usize) = (2_048, 1 << 20);

/// What the source has answered.
pub(super) struct Answers {
    /// The replies to each of the first lists of commands. The others had no room.
    pub(super) replies: Vec<Vec<Value>>,
    /// The source's offset after the last reply.
    pub(super) offset: u64,
    /// Whether it had the same offset before the first.
    pub(super) is_exact: bool,
}

/// The memory that a reply takes, in bytes.
pub(super) fn bytes_of(value: &Value) -> usize {
    size_of::<Value>()
        + match value {
            Value::Bytes(bytes) => bytes.len(),
            Value::Array(values) => values.iter().map(bytes_of).sum(),
            Value::Integer(_) | Value::Nil | Value::Error(_) | Value::TooLong => 0,
        }
}

/// Sends all commands at once, between two questions for the offset. A server runs a short pipeline
/// without any other client in between.
pub(super) async fn ask_source(
    state: &Following<'_>,
    database: u8,
    lists: Vec<Vec<Command>>,
) -> Result<Answers, Setback> {
    let history = state.backlog.end().id;
    let read = state.source.ask(Some(state.databases.source(database)), move |server| {
        server.send(["INFO", "replication"]);
        lists.iter().flatten().for_each(|command| server.send(command));
        server.send(["INFO", "replication"]);
        let (before, mut replies, mut bytes) = (offset(server, &history)?, Vec::new(), 0);
        for commands in lists {
            let values = commands.iter().map(|_| server.receive()).collect::<io::Result<Vec<_>>>()?;
            if bytes < KEPT_BYTES_MAX {
                bytes += values.iter().map(bytes_of).sum::<usize>();
                replies.push(values);
            }
        }
        let offset = offset(server, &history)?;
        Ok(Answers { replies, offset, is_exact: offset == before })
    });
    read.await.map_err(Setback::Passing)
}

fn offset(server: &mut Server, history: &str) -> io::Result<u64> {
    let text = server.receive()?.into_bytes().ok_or_else(|| unexpected("INFO"))?;
    let info = Info::from(String::from_utf8_lossy(&text).into_owned());
    if info.get("master_replid") != Some(history) {
        return Err(io::Error::other("the source has restarted, or another server has its address"));
    }
    info.get("master_repl_offset").and_then(|offset| offset.parse().ok()).ok_or_else(|| unexpected("INFO"))
}

pub(super) async fn ask_cluster(
    state: &Following<'_>,
    database: u8,
    lists: Vec<Vec<Command>>,
) -> Result<Vec<Vec<Value>>, ClientError> {
    let (mut reads, mut replies) = (JoinSet::new(), Vec::new());
    for (list, commands) in lists.into_iter().enumerate() {
        replies.push(vec![Value::Nil; commands.len()]);
        for (at, command) in commands.into_iter().enumerate() {
            let (client, timeout) = (state.client.select(database), state.target.timeout);
            reads.spawn(
                async move { (list, at, client.command_bytes(command).idempotent(true).timeout(timeout).await) },
            );
        }
    }
    for (list, at, reply) in reads.join_all().await {
        replies[list][at] = match reply {
            Ok(reply) => as_of_source(reply),
            Err(ClientError::Rejected(why) | ClientError::Invalid(why) | ClientError::Failed(why)) => Value::Error(why),
            Err(error) => return Err(error),
        };
    }
    Ok(replies)
}

/// Gives a reply of the cluster the form that it has in RESP2.
pub(super) fn as_of_source(reply: Reply) -> Value {
    match reply {
        Reply::Nil => Value::Nil,
        Reply::Boolean(is_true) => Value::Integer(is_true.into()),
        Reply::Integer(number) => Value::Integer(number),
        Reply::Double(number) => Value::Bytes(format!("{number:?}").into()),
        Reply::BigNumber(bytes) | Reply::Text(bytes) | Reply::Bytes(bytes) => Value::Bytes(bytes),
        Reply::Error(text) => Value::Error(String::from_utf8_lossy(&text).into_owned()),
        Reply::Array(items) | Reply::Set(items) => Value::Array(items.into_iter().map(as_of_source).collect()),
        Reply::Map(pairs) => Value::Array(pairs.into_iter().flat_map(<[Reply; 2]>::from).map(as_of_source).collect()),
    }
}

/// Some names of fields or members, and the cursor of the next ones; `0` after the last.
pub(super) struct Names {
    pub(super) names: Vec<Bytes>,
    pub(super) cursor: Bytes,
}

/// Lists names from a cursor on, `count` with each command. Returns `None` if the side refuses, or
/// a name is too long.
pub(super) async fn scan(
    state: &Following<'_>,
    (database, key): &Place,
    shape: Shape,
    side: Side,
    cursor: Bytes,
    count: usize,
) -> Result<Option<Names>, Setback> {
    let (name, width) = [(Shape::Set, ("SSCAN", 1)), (Shape::Hash, ("HSCAN", 2))]
        .into_iter()
        .find_map(|(other, scan)| (other == shape).then_some(scan))
        .unwrap_or(("ZSCAN", 2));
    let mut all = Names { names: Vec::new(), cursor };
    loop {
        let command = vec![name.into(), key.clone(), all.cursor, "COUNT".into(), word(count)];
        let page = if side == Side::Source {
            let read = state.source.ask(Some(state.databases.source(*database)), move |server| {
                server.send(command);
                read_names(server, width)
            });
            read.await.map_err(Setback::Passing)?
        } else {
            let (option, width) = if shape == Shape::Hash { (Some("NOVALUES".into()), 1) } else { (None, width) };
            let command = command.into_iter().chain(option).collect();
            let reply = ask_cluster(state, *database, vec![vec![command]]).await?.concat().pop();
            reply.and_then(Value::into_tuple).and_then(|[cursor, names]| {
                let names = names.into_array()?.into_iter().step_by(width).map(Value::into_bytes);
                Some(Names { names: names.collect::<Option<_>>()?, cursor: cursor.into_bytes()? })
            })
        };
        let Some(Names { names, cursor }) = page else { return Ok(None) };
        all.names.extend(names);
        all.cursor = cursor;
        if all.cursor == "0" || all.names.len() >= PAGE_MAX.0 || weight(&all.names) >= PAGE_MAX.1 {
            return Ok(Some(all));
        }
    }
}

/// Reads a reply in which each name begins `width` words. Only the names are kept.
fn read_names(server: &mut Server, width: usize) -> io::Result<Option<Names>> {
    let Head::Array(2) = server.begin()? else { return Ok(None) };
    let (cursor, mut names, mut bytes) = (server.word()?.ok(), Some(Vec::new()), 0);
    for at in 0..server.array()? {
        let word = server.word()?.ok();
        if at.is_multiple_of(width as u64) {
            bytes += weight(&word);
            names = names.zip(word).filter(|_| bytes <= 4 * KEPT_BYTES_MAX).map(|(mut names, name)| {
                names.push(name);
                names
            });
        }
    }
    Ok(names.zip(cursor).map(|(names, cursor)| Names { names, cursor }))
}
