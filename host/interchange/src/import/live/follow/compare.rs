//! Reads whole keys from the source and from the cluster, and says which differ.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::probe::INEXACT_MS;
use super::state::{Following, Setback};
use crate::import::collector::now_ms;
use crate::import::digest::{Digest, Digester};
use crate::import::live::keys::Keys;
use crate::import::live::server::Server;
use crate::import::sink::{Observer, Sink, lock};
use crate::piece::{Page, Piece};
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
    for (key, theirs, ours) in reads.join_all().await {
        compared.push(Compared {
            key,
            is_equal: theirs.matches(ours?, horizon(), tolerance_ms),
            theirs: theirs.digest(),
        });
    }
    Ok(compared)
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
