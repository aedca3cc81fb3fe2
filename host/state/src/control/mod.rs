//! The control state: everything that the nodes agree on besides the engine's data. It is stored in
//! the tables of generation 0, is changed only by log entries, and has a copy in memory,
//! [`Control`].
//!
//! | table | key | value |
//! | --- | --- | --- |
//! | 0 | `head` | [`AppliedState`]: position, time, chain, membership, engine, and so on |
//! | 0 | `allowance` | [`Allowance`]: the limits of entries, the last grant, whether writes are deferred |
//! | 0 | `copied-from` | the node whose state this is a copy of; not from the log ([`origin`]) |
//! | 0 | `milestones` | the [`Milestones`] of the latest terms |
//! | 0 | `reserve` | [`ConsumerReserve`]: its size and its use, while a disk is full |
//! | 0 | `overdraft` | [`Overdraft`]: what writes have added while a disk is full |
//! | 0 | `overruns` | the fuel of the latest [`overruns`], and their time |
//! | 0 | `pause` | the end of the latest [`pause`], and whether it holds back reads |
//! | 0 | `vacancy` | the number of members that a [`Vacancy`] waits for |
//! | 1 | digest | `EngineRecord` of a staged engine |
//! | 2 | digest, node (8 bytes, big-endian) | `EngineReadiness` |
//! | 3 | session (8 bytes, big-endian) | session: owner, last use, settled sequence, replies, size |
//! | 4 | watcher (8 bytes, big-endian) | watcher: owner, last use, hashes of its keys |
//! | 5 | node (8 bytes, big-endian) | node: name, address, intended role ([`Directory`]) |
//! | 5 | `next` | the next node number (8 bytes, big-endian) |
//! | 5 | `memberships` | the number of memberships since format level 9 (8 bytes, big-endian) |
//! | 6 | token (8 bytes, big-endian) | `TokenRecord` ([`AccessState`]) |
//! | 7 | name of the client | client: role, whether it is revoked |
//! | 8 | first index (8 bytes, big-endian) | `EngineChange`: engines, progress, end |
//! | 8 | `generation` | the last generation that was used (4 bytes, big-endian) |
//! | 8 | `checks` | `ConversionChecks` of the latest conversion |
//! | 8 | `tables` | `ChangeTables` of the latest conversion |
//! | 9 | node, channel or pattern | its subscribers on that node ([`SubscriberList`]) |
//! | 10 | page (8 bytes, big-endian) | last use, and the last write of 64 [`Pipelines`] |
//! | 11 | name of a Redis user | its definition ([`redis_users`]) |
//! | 11 | empty | the revision of the Redis users |
//! | 12 | number (8 bytes, big-endian) | a record of the [`audit`] trail |
//! | 13 | empty | the number of the newest such record |
//! | 13 | `c`, category; then a slot (8 bytes, big-endian) | how many it has had; the number of a record |
//! | 13 | `n`, node (8 bytes, big-endian) | the id of the last batch of its notes |
//! | 14 | name and site of an archive | its slot ([`Archives`]) |
//! | 15 | watcher, page (8 bytes each, big-endian) | hashes of further keys of a watcher |
//! | 16 | see [`returns`] | the open returns, and the exempt keys |
//! | 17 | page (8 bytes, big-endian) | the [`job_ids`] of the latest pops |
//! | 103, 104 | number (8 bytes, big-endian) | session or watcher of format level 0 ([`level_zero`]) |
//!
//! Every value begins with a byte for the version of the record, except `next`, `memberships`,
//! `generation`, the counts of subscribers and the parts of returns, whose formats never change. Enums are
//! stored as explicit numbers. `formats.rs` checks the stored bytes of all records.
//!
//! If table 5 is empty, the cluster has never changed its members, and the directory consists of
//! the founding nodes.
//!
//! Head, milestones, reserve, overdraft, sessions, watchers, pipelines, pages of returns and job ids are written
//! once per batch. Batches differ between nodes, so these writes are not part of the hash chain. Neither are table 8
//! and the audit trail, whose texts another release may word differently; the writes to the other tables are.
//! [`Control`] is published to the core whenever it changes.
//! [`Sessions`], [`Watchers`] and [`Pipelines`] change with nearly every entry and are used by the
//! state machine only.
//!
//! This module does no I/O and reads no clocks. `state_machine/tests` has more tests.

mod access;
mod allowance;
mod applied_state;
mod archives;
pub mod audit;
mod chain;
mod consumer_reserve;
pub mod content;
mod directory;
mod engine_changes;
#[cfg(test)]
mod formats;
mod full_disks;
pub(crate) mod job_ids;
mod leases;
pub mod level_zero;
mod milestones;
pub(crate) mod origin;
pub(crate) mod overdraft;
pub(crate) mod overruns;
pub(crate) mod pause;
mod pipelines;
pub mod redis_users;
mod refusal;
pub mod returns;
mod sessions;
mod state_hashes;
mod upgrade;
mod vacancy;
mod watchers;

pub use access::{AccessState, principal_of};
pub use allowance::Allowance;
pub use applied_state::{ActiveEngine, AppliedState};
pub use archives::Archives;
pub(crate) use chain::Chain;
pub(crate) use consumer_reserve::{ConsumerReserve, Purpose};
pub use directory::{Directory, DirectoryEntry, InitialMembers, Member, is_name};
pub use engine_changes::EngineChanges;
pub(crate) use engine_changes::FirstTimers;
pub use full_disks::FullDisks;
pub use milestones::Milestones;
pub(crate) use overdraft::Overdraft;
pub(crate) use pipelines::Pipelines;
pub use refusal::ChangeRefusal;
pub(crate) use sessions::{Lookup, Sessions};
pub use state_hashes::{Comparison, Difference, StateHashes};
pub use upgrade::UpgradeStep;
pub(crate) use upgrade::{can_receive, takeover};
pub use vacancy::Vacancy;
pub(crate) use watchers::{Watchers, database_key, elsewhere_key};

use outboard_raft::{Membership, NodeId};
use outboard_sandbox::SubscriberList;
use outboard_store::{StoreError, Table, Transaction, View};
use outboard_wire::bulk::Readiness;
use outboard_wire::client::EngineInfo;
use outboard_wire::command::{Digest, EngineReadiness, EngineRecord, EngineRecordV1};
use outboard_wire::level::Feature;
use outboard_wire::limits::{ENGINE_REFUSAL_BYTES_MAX, ENGINES_MAX, RECORD_BYTES_MAX};
use outboard_wire::pause::Pause;
use outboard_wire::redis_users::RedisUsers;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(crate) const HEAD: Table = Table::control(0);
const ENGINES: Table = Table::control(1);
const READINESS: Table = Table::control(2);

/// The published part of the control state: engines, their readiness, members and permissions.
#[derive(Clone, Debug, Default)]
pub struct Control {
    engines: BTreeMap<Digest, EngineRecord>,
    readiness: BTreeMap<(Digest, NodeId), EngineReadiness>,
    /// `None` until the first leader has activated an engine.
    pub active: Option<ActiveEngine>,
    /// The nodes that vote.
    pub voters: BTreeSet<NodeId>,
    /// The membership as of the last applied entry.
    pub membership: Membership,
    /// Names and addresses of the nodes.
    pub directory: Arc<Directory>,
    /// Where the latest terms have begun.
    pub milestones: Arc<Milestones>,
    /// Tokens and clients.
    pub access_state: Arc<AccessState>,
    /// The users of the Redis listeners.
    pub redis_users: Arc<RedisUsers>,
    /// The slots of the archives.
    pub archives: Arc<Archives>,
    /// As of the last entry that changed them. The bytes that commands have added since are counted
    /// in [`AppliedState`].
    pub full_disks: FullDisks,
    /// The patterns of the keys that are exempt from returns, in ascending order.
    pub exempt: Arc<Vec<bytes::Bytes>>,
    /// The latest pause of all clients.
    pub pause: Pause,
    /// The format level of the cluster.
    pub format_level: u8,
    /// What entries may use.
    pub allowance: Allowance,
    /// Set from the removal of a member until the leader has fitted the limits again.
    pub vacancy: Option<Vacancy>,
    /// The current change of the engine, and earlier ones.
    pub changes: EngineChanges,
    /// The [`origin`] of the tables when they were opened or installed.
    pub copied_from: Option<NodeId>,
    /// The nodes that have a list of subscribers, each with its number unless it is closed.
    pub subscriber_lists: BTreeMap<NodeId, Option<u64>>,
}

impl Control {
    /// Loads the control state from the tables.
    pub fn load(
        view: &dyn View,
        applied_state: &AppliedState,
        initial_members: &InitialMembers,
    ) -> Result<Control, StoreError> {
        let mut control = Control {
            active: applied_state.active.clone(),
            voters: applied_state.voters(),
            membership: applied_state.membership.clone(),
            directory: Arc::new(Directory::load(view, initial_members)?),
            milestones: Arc::new(Milestones::load(view)?),
            access_state: Arc::new(AccessState::load(view)?),
            redis_users: Arc::new(redis_users::load(view)?),
            archives: Arc::new(Archives::load(view)?),
            full_disks: applied_state.full_disks.clone(),
            exempt: Arc::new(returns::load_patterns(view)?),
            pause: pause::load(view)?,
            format_level: applied_state.format_level,
            allowance: applied_state.allowance.clone(),
            vacancy: Vacancy::load(view)?,
            changes: EngineChanges::load(view)?,
            copied_from: origin::load(view)?,
            ..Control::default()
        };
        for (_, value) in read_all(view, ENGINES)? {
            let engine: EngineRecord = decode_versions::<EngineRecordV1, _>("list of engines", &value)?;
            control.engines.insert(engine.digest, engine);
        }
        for (_, value) in read_all(view, READINESS)? {
            let readiness: EngineReadiness = decode_record("list of engine tests", &value)?;
            control.readiness.insert((readiness.digest, NodeId(readiness.node)), readiness);
        }
        control.set_subscriber_lists(&SubscriberList::decode_all(view.get(SubscriberList::TABLE, b"")?)?);
        Ok(control)
    }

    /// Whether the format level of the cluster has this feature.
    #[inline]
    pub fn has(&self, feature: Feature) -> bool {
        feature.is_in(self.format_level)
    }

    pub(crate) fn set_subscriber_lists(&mut self, lists: &[SubscriberList]) {
        self.subscriber_lists = lists.iter().map(|list| (NodeId(list.node), list.number)).collect();
    }

    /// Stages an engine. Returns false if there are too many.
    pub fn stage(&mut self, engine: &EngineRecord, txn: &mut Transaction) -> Result<bool, StoreError> {
        if self.engines.contains_key(&engine.digest) {
            return Ok(true);
        }
        if self.engines.len() >= ENGINES_MAX {
            return Ok(false);
        }
        put_record(txn, ENGINES, &engine.digest.0, encode_engine(engine))?;
        self.engines.insert(engine.digest, engine.clone());
        Ok(true)
    }

    /// Forgets an engine, and what the nodes have reported about it. The error is a message for the
    /// user.
    pub(crate) fn remove(&mut self, digest: &Digest, txn: &mut Transaction) -> Result<Result<(), String>, StoreError> {
        let is_in_change = self
            .changes
            .current()
            .is_some_and(|change| [&change.from, &change.to].iter().any(|side| side.engine.digest == *digest));
        if is_in_change || self.active.as_ref().is_some_and(|active| active.engine.digest == *digest) {
            return Ok(Err("the engine is in use".into()));
        }
        if self.engines.remove(digest).is_none() {
            return Ok(Err(ChangeRefusal::UnknownEngine(*digest).to_string()));
        }
        txn.delete(ENGINES, &digest.0)?;
        let reported = self.readiness.extract_if(.., |(engine, _), _| engine == digest);
        for ((_, node), _) in reported.collect::<Vec<_>>() {
            txn.delete(READINESS, &readiness_key(digest, node.0))?;
        }
        Ok(Ok(()))
    }

    /// Records whether a node can run an engine. Reports about unknown engines and reports of
    /// removed nodes are ignored.
    pub(crate) fn set_readiness(
        &mut self,
        readiness: &EngineReadiness,
        txn: &mut Transaction,
    ) -> Result<(), StoreError> {
        if !self.engines.contains_key(&readiness.digest) || self.directory.is_removed(NodeId(readiness.node)) {
            return Ok(());
        }
        let mut readiness = readiness.clone();
        if let Some(reason) = &mut readiness.refusal {
            reason.truncate(reason.floor_char_boundary(ENGINE_REFUSAL_BYTES_MAX));
        }
        put_record(txn, READINESS, &readiness_key(&readiness.digest, readiness.node), encode_record(&readiness))?;
        self.readiness.insert((readiness.digest, NodeId(readiness.node)), readiness);
        Ok(())
    }

    /// Removes the reports of a node that has left the cluster.
    pub(crate) fn remove_readiness(&mut self, node: NodeId, txn: &mut Transaction) -> Result<(), StoreError> {
        for digest in self.engines.keys() {
            if self.readiness.remove(&(*digest, node)).is_some() {
                txn.delete(READINESS, &readiness_key(digest, node.0))?;
            }
        }
        Ok(())
    }

    /// The engine with this digest.
    pub fn engine(&self, digest: &Digest) -> Option<&EngineRecord> {
        self.engines.get(digest)
    }

    /// All staged engines.
    pub fn engines(&self) -> impl Iterator<Item = &EngineRecord> {
        self.engines.values()
    }

    /// What `node` has reported about an engine.
    pub fn readiness_of(&self, digest: &Digest, node: NodeId) -> Option<&EngineReadiness> {
        self.readiness.get(&(*digest, node))
    }

    /// The only engine whose digest begins with `prefix`. The error is a message for the user.
    pub fn find(&self, prefix: &str) -> Result<&EngineRecord, String> {
        let mut found = self.engines.values().filter(|engine| engine.digest.starts_with(prefix));
        match (found.next(), found.next()) {
            (Some(engine), None) => Ok(engine),
            (None, _) => Err(format!("no engine has a digest that begins with {prefix}")),
            (Some(_), Some(_)) => Err(format!("more than one engine has a digest that begins with {prefix}")),
        }
    }

    /// Each voter, and whether it can run the engine.
    pub fn readiness_for(&self, digest: &Digest) -> Vec<(u64, Readiness)> {
        let readiness = |node: &NodeId| match self.readiness_of(digest, *node) {
            None => Readiness::Waiting,
            Some(EngineReadiness { refusal: None, .. }) => Readiness::Ready,
            Some(EngineReadiness { refusal: Some(reason), .. }) => Readiness::Refused(reason.clone()),
        };
        self.voters.iter().map(|node| (node.0, readiness(node))).collect()
    }

    /// All engines, for `engine list`.
    pub fn infos(&self) -> Vec<EngineInfo> {
        let info = |engine: &EngineRecord| EngineInfo {
            engine: engine.clone(),
            active: self.active.as_ref().is_some_and(|a| a.engine.digest == engine.digest),
            nodes: self.readiness_for(&engine.digest),
        };
        self.engines.values().map(info).collect()
    }

    /// Whether the cluster has another engine than the active one.
    pub fn has_other_engines(&self) -> bool {
        self.engines.len() > 1
    }
}

/// Encodes a record that has only one version: that version, then its fields.
fn encode_record<T: Serialize>(record: &T) -> Vec<u8> {
    encode_version(1, record)
}

fn encode_version<T: Serialize>(version: u8, record: &T) -> Vec<u8> {
    // Most records fit, so the vector seldom grows.
    let mut bytes = Vec::with_capacity(64);
    bytes.push(version);
    postcard::to_io(record, bytes).expect("postcard can encode all records of the control state")
}

/// An engine has the first version whenever possible, so that older releases can read it.
fn encode_engine(engine: &EngineRecord) -> Vec<u8> {
    engine.to_v1().map_or_else(|| encode_version(2, engine), |engine| encode_record(&engine))
}

/// Decodes a record that has only one version.
fn decode_record<T: DeserializeOwned>(what: &str, bytes: &[u8]) -> Result<T, StoreError> {
    decode_fields(what, known_version(what, bytes, 1)?.1)
}

/// Decodes a record that has two versions.
fn decode_versions<V1: DeserializeOwned, V2: DeserializeOwned + From<V1>>(
    what: &str,
    bytes: &[u8],
) -> Result<V2, StoreError> {
    match known_version(what, bytes, 2)? {
        (1, fields) => decode_fields::<V1>(what, fields).map(V2::from),
        (_, fields) => decode_fields(what, fields),
    }
}

/// Splits a record into its version and its fields. A record with a higher version than `newest`
/// was written by a newer release and is refused.
fn known_version<'a>(what: &str, bytes: &'a [u8], newest: u8) -> Result<(u8, &'a [u8]), StoreError> {
    let (version, fields) = bytes.split_first().ok_or_else(|| damaged(what))?;
    if *version > newest {
        let found = format!("{version} in the control state's {what}");
        return Err(StoreError::Format { found, known: newest.to_string() });
    }
    Ok((*version, fields))
}

fn decode_fields<T: DeserializeOwned>(what: &str, fields: &[u8]) -> Result<T, StoreError> {
    match postcard::take_from_bytes(fields) {
        Ok((record, [])) => Ok(record),
        Ok(_) | Err(_) => Err(damaged(what)),
    }
}

fn damaged(what: &str) -> StoreError {
    StoreError::Corrupt { what: format!("the {what} in the control state cannot be decoded") }
}

fn readiness_key(digest: &Digest, node: u64) -> Vec<u8> {
    [&digest.0[..], &node.to_be_bytes()].concat()
}

/// The key of a record that is identified by a number.
fn key_of(number: u64) -> [u8; 8] {
    number.to_be_bytes()
}

fn number_of(key: &[u8]) -> Option<u64> {
    key.try_into().ok().map(u64::from_be_bytes)
}

/// Writes a record of the control state. All records are written with this function, which checks
/// that none is larger than a snapshot can carry.
fn put_record(txn: &mut Transaction, table: Table, key: &[u8], value: Vec<u8>) -> Result<(), StoreError> {
    assert!(
        key.len() + value.len() <= RECORD_BYTES_MAX,
        "the limits on requests keep every record of table {} short",
        table.number()
    );
    txn.put(table, key, value)
}

fn read_all(view: &dyn View, table: Table) -> Result<Vec<(bytes::Bytes, bytes::Bytes)>, StoreError> {
    let mut all = Vec::new();
    let mut start = Vec::new();
    loop {
        let page = view.scan(table, &start, None, 1024, false)?;
        let Some((last, _)) = page.last() else { return Ok(all) };
        start = last.to_vec();
        start.push(0);
        all.extend(page);
    }
}
