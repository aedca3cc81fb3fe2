//! Reads keys from the source and from the cluster, and says which differ.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::state::{Following, Setback};
use crate::import::collector::now_ms;
use crate::import::digest::{Digest, Digester};
use crate::import::live::keys::Keys;
use crate::import::live::server::{Server, Value};
use crate::import::sink::{Observer, Sink, lock};
use crate::piece::{BITMAP, EXPIRING_HASH, HASH, Kind, LIST, Page, Piece, SET, SORTED_SET, STREAM, STRING};
use crate::types::Types;
use bytes::Bytes;
use outboard_client::{Client, ClientError};
use outboard_wire::hooks::HookCall;
use outboard_wire::limits::LONG_VALUE_BYTES_MAX;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

/// A collection with more elements is large.
const ELEMENTS_MAX: u64 = 20_000;
/// For each type, the command that gives the length of a value, and the length above which it is
/// large.
const LENGTHS: [(&Kind, &str, u64); 6] = [
    (STRING, "STRLEN", LONG_VALUE_BYTES_MAX as u64),
    (LIST, "LLEN", ELEMENTS_MAX),
    (SET, "SCARD", ELEMENTS_MAX),
    (HASH, "HLEN", ELEMENTS_MAX),
    (SORTED_SET, "ZCARD", ELEMENTS_MAX),
    (STREAM, "XLEN", ELEMENTS_MAX),
];
/// Maximum size of the values that are read from the cluster at once, in bytes.
const READS_BYTES_MAX: usize = 8 << 20;
/// Each read counts at least this many bytes, which bounds their number.
const READ_BYTES_MIN: usize = 64 << 10;
/// A server that tells only the time that is left gives an expiry this exactly, in milliseconds.
const INEXACT_MS: u64 = 1_000;

/// How much of a large value is compared.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) enum Depth {
    Whole,
    /// Its type, its length and its expiry, which takes no time.
    Outline,
}

/// What one side has for a key.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
enum Found {
    Nothing,
    Value(Digest),
    Outline {
        kind: &'static Kind,
        length: u64,
        expires_ms: Option<u64>,
    },
    /// A value that cannot be read, or that has changed during the read.
    Unreadable,
}

impl Found {
    /// A value that expires until `horizon_ms` counts as absent.
    fn matches(self, other: Found, horizon_ms: u64, tolerance_ms: u64) -> bool {
        let split = |found| match found {
            Found::Value(Digest { expires_ms: Some(time), .. }) | Found::Outline { expires_ms: Some(time), .. }
                if time <= horizon_ms =>
            {
                (Found::Nothing, None)
            }
            Found::Value(digest) => (Found::Value(Digest { expires_ms: None, bytes: 0, ..digest }), digest.expires_ms),
            Found::Outline { kind, length, expires_ms } => {
                (Found::Outline { kind, length, expires_ms: None }, expires_ms)
            }
            Found::Nothing | Found::Unreadable => (found, None),
        };
        let ((one, one_ms), (other, other_ms)) = (split(self), split(other));
        let is_on_time = one_ms.unwrap_or(u64::MAX).abs_diff(other_ms.unwrap_or(u64::MAX)) <= tolerance_ms;
        one == other && one != Found::Unreadable && is_on_time
    }
}

/// The result for some keys.
#[derive(Default)]
pub(super) struct Compared {
    pub(super) different: Vec<Bytes>,
    /// The keys of which only the outline was compared.
    pub(super) outlined: Vec<Bytes>,
}

/// Compares keys of one database. What expires within `slack` counts as absent.
pub(super) async fn compare(
    state: &Following<'_>,
    database: u8,
    keys: Vec<Bytes>,
    depth: Depth,
    slack: Duration,
) -> Result<Compared, Setback> {
    let horizon = || now_ms() + slack.as_millis() as u64;
    let (number, fields_ms) = (state.databases.source(database), horizon());
    let read = state.source.ask(Some(number), move |server| read_source(server, keys, depth, fields_ms));
    let (theirs, tolerance_ms) = read.await.map_err(Setback::Passing)?;
    let (mut reads, budget) = (JoinSet::new(), Arc::new(Semaphore::new(READS_BYTES_MAX)));
    for (key, theirs) in theirs {
        let is_outline = matches!(theirs, Found::Outline { .. });
        let bytes = if let Found::Value(digest) = theirs { digest.bytes } else { 0 };
        let bytes = if is_outline { READS_BYTES_MAX } else { bytes.clamp(READ_BYTES_MIN, READS_BYTES_MAX) };
        let permit = budget.clone().acquire_many_owned(bytes as u32).await.expect("the semaphore stays open");
        let (client, timeout) = (state.client.select(database), state.target.timeout);
        reads.spawn(async move {
            let ours = read_cluster(&client, &key, is_outline, fields_ms, timeout).await;
            drop(permit);
            (key, theirs, ours)
        });
    }
    let (mut compared, results) = (Compared::default(), reads.join_all().await);
    for (key, theirs, ours) in results {
        if !theirs.matches(ours?, horizon(), tolerance_ms) {
            compared.different.push(key);
        } else if matches!(theirs, Found::Outline { .. }) {
            compared.outlined.push(key);
        }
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
}

/// Returns what the source has for each key, and how exact its expiries are, in milliseconds.
fn read_source(
    server: &mut Server,
    mut keys: Vec<Bytes>,
    depth: Depth,
    horizon_ms: u64,
) -> io::Result<(HashMap<Bytes, Found>, u64)> {
    let (mut found, mut large) = (HashMap::new(), Vec::new());
    let mut types = Vec::new();
    for (key, name) in keys.iter().zip(server.call_each("TYPE", &keys)?) {
        let name = name.into_bytes().unwrap_or_default();
        found.insert(key.clone(), if name == "none" { Found::Nothing } else { Found::Unreadable });
        let lengths = LENGTHS.iter().find(|(kind, ..)| depth == Depth::Outline && name == kind.name);
        types.extend(lengths.map(|lengths| (key, lengths)));
    }
    types.iter().for_each(|(key, (_, command, _))| server.send([command.as_bytes(), key]));
    for (key, (kind, _, length_max)) in types {
        let length = server.receive()?.to_number().filter(|length| length > length_max);
        large.extend(length.map(|length| (key.clone(), *kind, length)));
    }
    let digests = Arc::new(Mutex::new(Digests(Digester::new(horizon_ms), HashMap::new())));
    let (sink, mut count) = (Sink::discarding().observed_by(digests.clone()), 0);
    let mut reader = Keys::new(server, &sink, Types::All, &mut count);
    for (key, kind, length) in large {
        let expiry = reader.expiries(std::slice::from_ref(&key))?.pop().unwrap_or(Value::Nil);
        let outline = Found::Outline { kind, length, expires_ms: expiry.to_number() };
        found.insert(key, if expiry == Value::Integer(-2) { Found::Nothing } else { outline });
    }
    keys.retain(|key| found.get(key) == Some(&Found::Unreadable));
    if !keys.is_empty() {
        reader.read_keys(&keys, None)?;
    }
    found.extend(lock(&digests).1.drain());
    Ok((found, if reader.has_exact_expiries() { 0 } else { INEXACT_MS }))
}

async fn read_cluster(
    client: &Client,
    key: &Bytes,
    is_outline: bool,
    horizon_ms: u64,
    timeout: Duration,
) -> Result<Found, ClientError> {
    let (mut digester, mut cursor) = (Digester::new(horizon_ms), Some(Bytes::new()));
    let mut digest = None;
    while let Some(from) = cursor {
        let command = HookCall::export_key(&key[..], &from).words();
        let page = match client.command_bytes(command).idempotent(true).timeout(timeout).await {
            Ok(reply) => Page::parse(reply).map_err(|error| ClientError::Protocol(error.to_string()))?,
            Err(ClientError::Rejected(_) | ClientError::Invalid(_)) => return Ok(Found::Unreadable),
            Err(error) => return Err(error),
        };
        for (piece, length) in page.pieces {
            if is_outline {
                let same = [(BITMAP, STRING), (EXPIRING_HASH, HASH)].into_iter().find(|(kind, _)| *kind == piece.kind);
                let kind = same.map_or(piece.kind, |(_, kind)| kind);
                return Ok(Found::Outline { kind, length, expires_ms: piece.expires_ms });
            }
            digest = digester.add(&piece);
        }
        cursor = page.next;
    }
    Ok(digest.map_or(Found::Nothing, Found::Value))
}
