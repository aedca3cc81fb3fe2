//! Reads whole keys from the source and from the cluster, and says which differ.
//!
//! Two modules can save the same value differently. If the bytes differ, the engine decides.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::probe::INEXACT_MS;
use super::sides::ask_cluster;
use super::state::{Following, Setback};
use crate::import::collector::now_ms;
use crate::import::digest::{Digest, Digester};
use crate::import::live::keys::{Keys, batches};
use crate::import::live::server::{Server, Value};
use crate::import::sink::{Observer, Sink, lock};
use crate::piece::{Page, Piece, RDB_VALUE};
use crate::types::Types;
use bytes::Bytes;
use outboard_client::{Client, ClientError};
use outboard_wire::hooks::HookCall;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

/// Maximum size of the values that are read from the cluster at once, in bytes.
const READS_BYTES_MAX: usize = 8 << 20;
/// Each read counts at least this many bytes, which bounds their number.
const READ_BYTES_MIN: usize = 64 << 10;

/// What one side has for a key.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
enum Found {
    Nothing,
    Value(Digest),
    /// A value that cannot be read, or that has changed during the read.
    Unreadable,
}

impl Found {
    fn digest(self) -> Option<Digest> {
        if let Found::Value(digest) = self { Some(digest) } else { None }
    }

    /// A value that expires until `horizon_ms` counts as absent.
    fn matches(self, other: Found, horizon_ms: u64, tolerance_ms: u64) -> bool {
        let split = |found| match found {
            Found::Value(Digest { expires_ms: Some(time), .. }) if time <= horizon_ms => Some((None, u64::MAX)),
            Found::Value(digest) => Some((Some(digest.hash), digest.expires_ms.unwrap_or(u64::MAX))),
            Found::Nothing => Some((None, u64::MAX)),
            Found::Unreadable => None,
        };
        let both = split(self).zip(split(other));
        both.is_some_and(|((one, one_ms), (other, other_ms))| one == other && one_ms.abs_diff(other_ms) <= tolerance_ms)
    }
}

/// The result for one key.
pub(super) struct Compared {
    pub(super) key: Bytes,
    pub(super) is_equal: bool,
    /// The source's value.
    pub(super) theirs: Option<Digest>,
}

/// Compares keys of one database. What expires within `slack` counts as absent.
pub(super) async fn compare(
    state: &Following<'_>,
    database: u8,
    keys: Vec<Bytes>,
    slack: Duration,
) -> Result<Vec<Compared>, Setback> {
    let horizon = || now_ms() + slack.as_millis() as u64;
    let (number, fields_ms) = (state.databases.source(database), horizon());
    let read = state.source.ask(Some(number), move |server| read_source(server, &keys, fields_ms));
    let (theirs, tolerance_ms) = read.await.map_err(Setback::Passing)?;
    let (mut reads, budget) = (JoinSet::new(), Arc::new(Semaphore::new(READS_BYTES_MAX)));
    let mut compared = Vec::new();
    for (key, theirs) in theirs {
        if state.marks.borrow().is_unsettled(&(database, key.clone())) {
            compared.push(Compared { key, is_equal: false, theirs: theirs.digest() });
            continue;
        }
        let bytes = theirs.digest().map_or(0, |digest| digest.bytes).clamp(READ_BYTES_MIN, READS_BYTES_MAX);
        let permit = budget.clone().acquire_many_owned(bytes as u32).await.expect("the semaphore stays open");
        let (client, timeout) = (state.client.select(database), state.target.timeout);
        reads.spawn(async move {
            let ours = read_cluster(&client, &key, fields_ms, timeout).await;
            drop(permit);
            (key, theirs, ours)
        });
    }
    let mut doubtful = Vec::new();
    for (key, theirs, ours) in reads.join_all().await {
        let ours = ours?;
        let is_equal = theirs.matches(ours, horizon(), tolerance_ms);
        if let (false, Found::Value(one), Found::Value(other)) = (is_equal, theirs, ours)
            && [one.kind, other.kind] == [RDB_VALUE; 2]
            && theirs.matches(Found::Value(Digest { hash: one.hash, ..other }), horizon(), tolerance_ms)
        {
            doubtful.push((key, one));
        } else {
            compared.push(Compared { key, is_equal, theirs: theirs.digest() });
        }
    }
    for batch in batches(doubtful, |(_, digest)| digest.bytes.max(READ_BYTES_MIN / 2)) {
        compared.extend(compare_in_engine(state, database, batch).await?);
    }
    Ok(compared)
}

/// Asks the engine whether keys have the values that the source dumps now. A key that is written
/// meanwhile becomes due for another comparison, whatever the answer is.
async fn compare_in_engine(
    state: &Following<'_>,
    database: u8,
    keys: Vec<(Bytes, Digest)>,
) -> Result<Vec<Compared>, Setback> {
    let names: Vec<Bytes> = keys.iter().map(|(key, _)| key.clone()).collect();
    let dumps =
        state.source.ask(Some(state.databases.source(database)), move |server| server.call_each("DUMP", &names));
    let question = |((key, _), dump): (&(Bytes, Digest), Value)| {
        vec![vec!["RDB.EQUALS".into(), key.clone(), dump.into_bytes().unwrap_or_default()]]
    };
    let questions = keys.iter().zip(dumps.await.map_err(Setback::Passing)?).map(question).collect();
    let answers = keys.into_iter().zip(ask_cluster(state, database, questions).await?);
    let result = |((key, digest), answer): ((Bytes, Digest), Vec<Value>)| Compared {
        key,
        is_equal: answer == [Value::Integer(1)],
        theirs: Some(digest),
    };
    Ok(answers.map(result).collect())
}

struct Digests(Digester, HashMap<Bytes, Found>);

impl Observer for Digests {
    fn on_piece(&mut self, piece: &Piece) {
        let digest = self.0.add(piece);
        if !piece.more {
            self.1.insert(piece.key.clone(), digest.map_or(Found::Nothing, Found::Value));
        }
    }

    fn on_empty(&mut self, key: &Bytes) {
        self.1.insert(key.clone(), Found::Nothing);
    }
}

/// Returns what the source has for each key, and how exact its expiries are, in milliseconds.
fn read_source(server: &mut Server, keys: &[Bytes], horizon_ms: u64) -> io::Result<(HashMap<Bytes, Found>, u64)> {
    let (mut found, mut existing) = (HashMap::new(), Vec::new());
    for (key, name) in keys.iter().zip(server.call_each("TYPE", keys)?) {
        let exists = name.into_bytes().is_none_or(|name| name != "none");
        found.insert(key.clone(), if exists { Found::Unreadable } else { Found::Nothing });
        existing.extend(exists.then(|| key.clone()));
    }
    let digests = Arc::new(Mutex::new(Digests(Digester::new(horizon_ms), HashMap::new())));
    let (sink, mut count) = (Sink::discarding().observed_by(digests.clone()), 0);
    let mut reader = Keys::new(server, &sink, Types::All, &mut count);
    if !existing.is_empty() {
        reader.read_keys(&existing, None)?;
    }
    found.extend(lock(&digests).1.drain());
    Ok((found, if reader.has_exact_expiries() { 0 } else { INEXACT_MS }))
}

async fn read_cluster(client: &Client, key: &Bytes, horizon_ms: u64, timeout: Duration) -> Result<Found, ClientError> {
    let (mut digester, mut cursor) = (Digester::new(horizon_ms), Some(Bytes::new()));
    let mut digest = None;
    while let Some(from) = cursor {
        let command = HookCall::export_key(&key[..], &from).words();
        let page = match client.command_bytes(command).idempotent(true).timeout(timeout).await {
            Ok(reply) => Page::parse(reply).map_err(|error| ClientError::Protocol(error.to_string()))?,
            Err(ClientError::Rejected(_) | ClientError::Invalid(_)) => return Ok(Found::Unreadable),
            Err(error) => return Err(error),
        };
        for (piece, _) in page.pieces {
            digest = digester.add(&piece);
        }
        cursor = page.next;
    }
    Ok(digest.map_or(Found::Nothing, Found::Value))
}
