//! Refuses a file of commands before its first write, if the engine lacks one of them, or if they
//! would work on data that the cluster already has.
//!
//! Commands do not replace their keys: a second run of RPUSH or INCR repeats its effect. And a file
//! has no mark at its end, so it may delete a key only together with a complete new value.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};

use super::{Batch, Call, Standing};
use crate::encoding::show;
use crate::import::digest::parse;
use crate::import::error::{Harm, ImportError, Objection};
use crate::import::pipeline::Target;
use crate::import::sink::{Event, Events};
use crate::loss::Loss;
use bytes::Bytes;
use outboard_client::{Client, ClientError, Reply};
use outboard_wire::limits::KEY_BYTES_MAX;

/// The writes that only set what they name, so that a second run changes nothing.
const REPEATABLE: &str = "BF.ADD BF.INSERT BF.MADD EXPIRE EXPIREAT GEOADD HDEL HEXPIRE HEXPIREAT HMSET HPERSIST \
    HPEXPIRE HPEXPIREAT HSET HSETEX HSETNX JSON.MERGE JSON.MSET JSON.SET MSETEX MSETNX PERSIST PEXPIRE PEXPIREAT PFADD \
    RESTORE SADD SET SETBIT SETNX SETRANGE SREM ZADD ZREM";

/// Reads a whole file, and fails if it must not run.
pub(in crate::import) async fn check(
    mut events: Events,
    client: &Client,
    target: &Target,
    unit: &'static str,
) -> Result<(), ImportError> {
    let mut checker = Checker::new(client, target, unit).await?;
    while let Some(event) = events.next().await {
        if let Event::Piece { piece, .. } = &event {
            checker.note_replaced(checker.database(piece.database), &piece.key);
        } else if let Event::Commands { batch, .. } = &event {
            checker.check(batch).await?;
        }
    }
    events.finish()
}

struct Checker<'a> {
    client: &'a Client,
    target: &'a Target,
    unit: &'static str,
    /// Whether each command of the engine writes. A command with subcommands does so if one of them does.
    writes: HashMap<String, bool>,
    /// The databases with keys that the user has not given up.
    used: Vec<u8>,
    /// The hashes of the keys in those databases that the file has deleted or replaced so far.
    replaced: HashSet<u64>,
    hasher: RandomState,
}

impl<'a> Checker<'a> {
    async fn new(client: &'a Client, target: &'a Target, unit: &'static str) -> Result<Checker<'a>, ClientError> {
        let mut writes = HashMap::<String, bool>::new();
        for command in client.engine_commands().await? {
            let name = command.name.split('|').next().unwrap_or_default();
            *writes.entry(name.to_owned()).or_default() |= command.writes;
        }

        let mut used = Vec::new();
        for database in (0..=u8::MAX).filter(|_| !target.allowed.contains(Loss::ExistingKeys)) {
            let client = client.select(database);
            match client.command(["DBSIZE"]).idempotent(true).incidental(true).timeout(target.timeout).await {
                Ok(keys) => used.extend((keys != Reply::Integer(0)).then_some(database)),
                // The engine has no further database, or no keys of Redis at all.
                Err(ClientError::Rejected(_) | ClientError::Invalid(_)) => break,
                Err(error) => return Err(error),
            }
        }
        Ok(Checker { client, target, unit, writes, used, replaced: HashSet::new(), hasher: RandomState::new() })
    }

    fn database(&self, named: Option<u8>) -> u8 {
        named.or(self.target.database).unwrap_or(0)
    }

    fn note_replaced(&mut self, database: u8, key: &[u8]) {
        if self.used.contains(&database) {
            self.replaced.insert(self.hasher.hash_one((database, key)));
        }
    }

    /// Whether a key can still have the value that it had before the import.
    fn may_be_old(&self, database: u8, key: &[u8]) -> bool {
        let is_replaced = || self.replaced.contains(&self.hasher.hash_one((database, key)));
        key.len() <= KEY_BYTES_MAX && self.used.contains(&database) && !is_replaced()
    }

    async fn check(&mut self, batch: &Batch) -> Result<(), ImportError> {
        let mut doubtful = Vec::new();
        for (call, group) in batch.groups.iter().flat_map(|group| group.iter().map(move |call| (call, group))) {
            let Some(&writes) = self.writes.get(call.name()) else {
                let objection = Objection::Unknown(show(&call.words[0]));
                return Err(ImportError::Commands { unit: self.unit, at: call.at, objection });
            };
            let database = self.database(call.database);
            if removes_others(call, database, &self.used) {
                return self.refuse(call, Harm::Flushes);
            }

            let replaced = replaced_keys(call);
            if let Some(harm) = harm_of_cut(call, group).filter(|_| writes) {
                let old =
                    replaced.iter().copied().chain(changed_keys(call)).filter(|key| self.may_be_old(database, key));
                doubtful.extend(old.map(|key| (call, database, key, harm)));
            }
            replaced.iter().for_each(|key| self.note_replaced(database, key));
            // The history of a key leads to its value only if the key is missing at first.
            if writes && (batch.is_history || !is_repeatable(call)) {
                let old = changed_keys(call).iter().filter(|key| self.may_be_old(database, key));
                doubtful.extend(old.map(|key| (call, database, key, Harm::AddsTo as fn(String) -> Harm)));
            }
        }
        if doubtful.is_empty() {
            return Ok(());
        }

        let mut reads = self.client.transaction().timeout(self.target.timeout);
        for (_, database, key, _) in &doubtful {
            reads = reads.select(*database).command_bytes(vec!["EXISTS".into(), Bytes::clone(key)]);
        }
        match reads.await?.into_iter().zip(doubtful).find(|(count, _)| *count != Reply::Integer(0)) {
            Some((_, (call, _, key, harm))) => self.refuse(call, harm(show(key))),
            None => Ok(()),
        }
    }

    fn refuse(&self, call: &Call, harm: Harm) -> Result<(), ImportError> {
        let needed = self.target.allowed.union([Loss::ExistingKeys].into_iter().collect());
        let objection = Objection::ExistingKeys { command: call.name().to_owned(), harm, needed };
        Err(ImportError::Commands { unit: self.unit, at: call.at, objection })
    }
}

/// What a command does to an existing key if the file is cut off, or the import is killed.
fn harm_of_cut(call: &Call, group: &[Call]) -> Option<fn(String) -> Harm> {
    let deletes = matches!(call.name(), "DEL" | "UNLINK");
    let is_refilled = call.words.len() == 2 && group.last().is_some_and(|last| last.at != call.at);
    match call.standing {
        Standing::OpenLine => Some(Harm::MayBeCut),
        Standing::Last if deletes => Some(Harm::MayBeCut),
        Standing::Closed if deletes && !is_refilled => Some(Harm::Deletes),
        Standing::Transaction | Standing::Closed | Standing::Last => None,
    }
}

/// Whether a command takes keys away that the file does not name.
fn removes_others(call: &Call, database: u8, used: &[u8]) -> bool {
    match call.name() {
        "FLUSHALL" => !used.is_empty(),
        "FLUSHDB" => used.contains(&database),
        "SWAPDB" => call.words[1..].iter().filter_map(|word| parse(word)).any(|number| used.contains(&number)),
        _ => false,
    }
}

/// The keys whose values after a command do not depend on those before it.
fn replaced_keys(call: &Call) -> Vec<&Bytes> {
    let arguments = call.words[1..].iter();
    let has = |from: usize, options: &[&str]| {
        let is_option = |word: &Bytes| options.iter().any(|option| word.eq_ignore_ascii_case(option.as_bytes()));
        call.words.iter().skip(from).any(is_option)
    };
    match call.name() {
        "DEL" | "UNLINK" => arguments.collect(),
        "MSET" => arguments.step_by(2).collect(),
        "SET" if has(3, &["NX", "XX", "IFEQ", "IFNE", "IFDEQ", "IFDNE"]) => Vec::new(),
        "RESTORE" if !has(4, &["REPLACE"]) => Vec::new(),
        "JSON.SET" if call.words.len() != 4 || !["$", "."].iter().any(|root| call.words[2] == root) => Vec::new(),
        "SET" | "SETEX" | "PSETEX" | "GETSET" | "RESTORE" | "JSON.SET" => arguments.take(1).collect(),
        _ => Vec::new(),
    }
}

fn is_repeatable(call: &Call) -> bool {
    let increments = call.name() == "ZADD" && call.words.iter().any(|word| word.eq_ignore_ascii_case(b"INCR"));
    !increments && REPEATABLE.split(' ').any(|name| name == call.name())
}

/// The keys that a write works on.
fn changed_keys(call: &Call) -> &[Bytes] {
    let words = &call.words;
    let counted = |at: usize| words.get(at + 1..)?.get(..parse::<usize>(words.get(at)?)?);
    let keys = match call.name() {
        "EVAL" | "EVALSHA" | "FCALL" | "BLMPOP" | "BZMPOP" => counted(2),
        "LMPOP" | "ZMPOP" => counted(1),
        "LMOVE" | "BLMOVE" | "RPOPLPUSH" | "BRPOPLPUSH" | "SMOVE" => words.get(1..3),
        "FUNCTION" | "SCRIPT" => None,
        name if name.starts_with("FT.") => None,
        _ => call.key().map(std::slice::from_ref),
    };
    keys.unwrap_or_default()
}
