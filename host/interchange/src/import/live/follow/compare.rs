//! Reads whole keys from the source and from the cluster, and says which differ.
//!
//! Two modules can save the same value differently. If the bytes differ, the engine decides. The
//! rules of a time series are compared too, because DUMP leaves them out.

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
use crate::import::live::rules;
use crate::import::live::server::{Server, Value};
use crate::import::series::{self, Links};
use crate::import::sink::{Observer, Sink, lock};
use crate::piece::{MODULE_VALUE, Page, Piece, RDB_VALUE};
use crate::types::Types;
use bytes::Bytes;
use outboard_client::{Client, ClientError};
use outboard_wire::hooks::{FIRST_CURSOR_FOR_RDB, HookCall};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

/// Maximum size of the values that are read from the cluster at once, in bytes.
const READS_BYTES_MAX: usize = 8 << 20;
/// Each read counts at least this many bytes, which bounds their number.
const READ_BYTES_MIN: usize = 64 << 10;
/// Maximum size of a module's value that the engine is asked to compare, in bytes.
const ASKED_BYTES_MAX: usize = 32 << 20;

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

/// Whether both sides have the same for a key.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) enum Outcome {
    Equal,
    Different,
    /// The two modules save it differently, and it is too large for the engine to decide.
    Undecided,
}

/// The result for one key.
pub(super) struct Compared {
    pub(super) key: Bytes,
    pub(super) outcome: Outcome,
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
    let listed = state.source.ask(Some(number), move |server| list(server, keys));
    let Listed { absent, existing, series } = listed.await.map_err(Setback::Passing)?;
    // From here on, no write of a destination may go unnoticed.
    follow_rules(state, database, &series);
    let read = state.source.ask(Some(number), move |server| read_source(server, absent, &existing, fields_ms));
    let (theirs, tolerance_ms) = read.await.map_err(Setback::Passing)?;
    let (mut reads, budget) = (JoinSet::new(), Arc::new(Semaphore::new(READS_BYTES_MAX)));
    let mut compared = Vec::new();
    for (key, theirs) in theirs {
        if state.marks.borrow().is_unsettled(&(database, key.clone())) {
            compared.push(Compared { key, outcome: Outcome::Different, theirs: theirs.digest() });
            continue;
        }
        let bytes = theirs.digest().map_or(0, |digest| digest.bytes).clamp(READ_BYTES_MIN, READS_BYTES_MAX);
        let permit = budget.clone().acquire_many_owned(bytes as u32).await.expect("the semaphore stays open");
        let (client, timeout) = (state.client.select(database), state.target.timeout);
        let links = series.get(&key).cloned();
        reads.spawn(async move {
            let ours = match links {
                Some(links) => read_series(&client, &key, &links, fields_ms, timeout).await,
                None => read_cluster(&client, &key, fields_ms, timeout).await,
            };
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
            if one.bytes <= ASKED_BYTES_MAX {
                doubtful.push((key, one));
            } else {
                compared.push(Compared { key, outcome: Outcome::Undecided, theirs: Some(one) });
            }
            continue;
        }
        let outcome = if is_equal { Outcome::Equal } else { Outcome::Different };
        compared.push(Compared { key, outcome, theirs: theirs.digest() });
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
        outcome: match answer[..] {
            [Value::Integer(1)] => Outcome::Equal,
            [Value::Integer(_)] => Outcome::Different,
            // The payload exceeds a limit of the cluster, or the module refuses it.
            _ => Outcome::Undecided,
        },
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

/// The keys of a comparison, as the source has them just before their values are read.
#[derive(Default)]
struct Listed {
    absent: Vec<Bytes>,
    existing: Vec<Bytes>,
    /// The time series among those that exist.
    series: HashMap<Bytes, Links>,
}

fn list(server: &mut Server, keys: Vec<Bytes>) -> io::Result<Listed> {
    let (names, mut listed, mut series) = (server.call_each("TYPE", &keys)?, Listed::default(), Vec::new());
    for (key, name) in keys.into_iter().zip(names) {
        let name = name.into_bytes().unwrap_or_default();
        if name == series::TYPE {
            series.push(key.clone());
        }
        if name == "none" { listed.absent.push(key) } else { listed.existing.push(key) }
    }
    let links = rules::links(server, &series)?;
    listed.series = series.into_iter().zip(links).filter_map(|(key, links)| Some((key, links?))).collect();
    Ok(listed)
}

fn follow_rules(state: &Following<'_>, database: u8, series: &HashMap<Bytes, Links>) {
    let mut marks = state.marks.borrow_mut();
    for (key, links) in series {
        if let Some(source) = &links.source {
            marks.follow_rule((database, source.clone()), key);
        }
        for rule in &links.rules {
            marks.follow_rule((database, key.clone()), &rule.destination);
        }
    }
}

/// Returns what the source has for each key, and how exact its expiries are, in milliseconds.
fn read_source(
    server: &mut Server,
    absent: Vec<Bytes>,
    existing: &[Bytes],
    horizon_ms: u64,
) -> io::Result<(HashMap<Bytes, Found>, u64)> {
    let mut found: HashMap<Bytes, Found> = absent.into_iter().map(|key| (key, Found::Nothing)).collect();
    found.extend(existing.iter().map(|key| (key.clone(), Found::Unreadable)));
    let digests = Arc::new(Mutex::new(Digests(Digester::new(horizon_ms), HashMap::new())));
    let (sink, mut count) = (Sink::discarding().observed_by(digests.clone()), 0);
    let mut reader = Keys::new(server, &sink, Types::All, &mut count);
    if !existing.is_empty() {
        reader.read_keys(existing, None)?;
    }
    found.extend(lock(&digests).1.drain());
    Ok((found, if reader.has_exact_expiries() { 0 } else { INEXACT_MS }))
}

/// Reads a key that is a series with these links at the source. With other links, it is unreadable.
async fn read_series(
    client: &Client,
    key: &Bytes,
    links: &Links,
    horizon_ms: u64,
    timeout: Duration,
) -> Result<Found, ClientError> {
    if Links::in_cluster(client, key, timeout).await?.unwrap_or_default() != *links {
        return Ok(Found::Unreadable);
    }
    read_cluster(client, key, horizon_ms, timeout).await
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
        if from.is_empty() && page.pieces.first().is_some_and(|(piece, _)| piece.kind == MODULE_VALUE) {
            // The source has no stored form. An engine that cannot list another one refuses.
            cursor = Some(FIRST_CURSOR_FOR_RDB.into());
            continue;
        }
        for (piece, _) in page.pieces {
            digest = digester.add(&piece);
        }
        cursor = page.next;
    }
    Ok(digest.map_or(Found::Nothing, Found::Value))
}
