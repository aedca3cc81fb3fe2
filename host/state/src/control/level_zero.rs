//! The control state of format level 0, that of the first release.
//!
//! After the tables of that release are converted ([`convert`]), the log may still have entries of
//! level 0, which other nodes had applied before they were stopped. Until the first entry of a
//! higher level, these rules make all nodes agree, wherever each of them was stopped:
//!
//! - The hash chain is zero. The first release hashed the texts of errors, and records in their old
//!   encodings.
//! - Sessions and watchers follow the rules of that release, and have tables of their own.
//! - Engines run with the prices and limits of that release.
//!
//! With the first entry of a higher level, the sessions become ordinary ones, each of which belongs
//! to the first client that uses it. The watchers are dropped, so their transactions fail.

mod sessions;
mod watchers;

use super::access::Client;
use super::applied_state::ActiveEngineV1;
use super::{AppliedState, Control, ENGINES, HEAD, InitialMembers, READINESS, damaged, decode_fields, encode_record};
use bytes::Bytes;
use outboard_identity::{KeyHash, Principal, TokenId, TokenPublicKey, TokenRecord};
use outboard_raft::{Membership, NodeId, Position};
use outboard_store::{MemoryStore, Store, StoreError, Table, Transaction, View};
use outboard_wire::access::TokenPurpose;
use outboard_wire::command::EngineReadiness;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The tables as the first release numbered them, besides [`HEAD`], [`ENGINES`] and [`READINESS`].
const SESSIONS: Table = Table::control(3);
const WATCHERS: Table = Table::control(4);
const MEMBERS: Table = Table::control(5);
const TOKENS: Table = Table::control(6);
const CLIENTS: Table = Table::control(7);

/// The sessions and watchers of level 0. There are none at higher levels.
#[derive(Debug, Default)]
pub(crate) struct LevelZero {
    pub(crate) sessions: sessions::Sessions,
    pub(crate) watchers: watchers::Watchers,
}

impl LevelZero {
    pub(crate) fn load(view: &dyn View) -> Result<LevelZero, StoreError> {
        Ok(LevelZero { sessions: sessions::Sessions::load(view)?, watchers: watchers::Watchers::load(view)? })
    }

    /// Adds all changes since the last save to the batch that is about to be committed.
    pub(crate) fn save(&mut self, txn: &mut Transaction) -> Result<(), StoreError> {
        self.sessions.save(txn)?;
        self.watchers.save(txn)?;
        txn.commit_command();
        Ok(())
    }

    /// Hands the sessions over and drops the watchers, if there are any.
    pub(crate) fn end(&mut self, sessions: &mut super::Sessions) {
        self.sessions.hand_over(sessions);
        self.watchers.remove_all();
    }
}

/// The applied state.
#[derive(Deserialize)]
struct Head {
    index: u64,
    term: u64,
    time_ms: u64,
    chain: [u8; 32],
    /// Voters, outgoing voters, learners, and outgoing voters that become learners.
    members: [Vec<u64>; 4],
    joining: Vec<(u64, Option<u64>)>,
    active: Option<ActiveEngineV1>,
    generation: u32,
}

#[derive(Deserialize)]
struct Token {
    id: TokenId,
    public_key: TokenPublicKey,
    purpose: TokenPurpose,
    expires_ms: u64,
    uses_left: u32,
    used_by: BTreeMap<KeyHash, TokenUser>,
}

/// The order of the variants is the stored format.
#[derive(Deserialize)]
enum TokenUser {
    Node(u64),
    Client(String),
}

/// Converts the control records of the first release, whose tables are at the index `applied`. The
/// result is what this release stores after it has applied the same entries.
pub fn convert(
    records: impl Iterator<Item = Result<(Table, Bytes, Bytes), StoreError>>,
    applied: u64,
    initial_members: &InitialMembers,
) -> Result<Arc<dyn View>, StoreError> {
    let store = MemoryStore::new();
    let mut txn = Transaction::new(store.view());
    let mut reports: Vec<EngineReadiness> = Vec::new();
    for record in records {
        let (table, key, value) = record?;
        match table {
            HEAD => decode::<Head>("applied state", 2, &value)?.convert().save(&mut txn)?,
            ENGINES | MEMBERS => txn.put(table, &key, value.to_vec())?,
            READINESS => reports.push(decode("list of engine tests", 1, &value)?),
            SESSIONS => txn.put(sessions::TABLE, &key, value.to_vec())?,
            WATCHERS => txn.put(watchers::TABLE, &key, value.to_vec())?,
            TOKENS => txn.put(table, &key, encode_record(&decode::<Token>("list of tokens", 2, &value)?.convert()))?,
            CLIENTS => txn.put(table, &key, encode_record(&decode::<Client>("list of clients", 2, &value)?))?,
            _ => return Err(damaged(&format!("table {table}"))),
        }
    }
    txn.commit_command();
    store.commit(txn.into_batch(applied))?;

    // Loading checks the records that were only copied.
    let view = store.view();
    LevelZero::load(&*view)?;
    let Some(state) = AppliedState::load(&*view)? else {
        return if applied == 0 { Ok(view) } else { Err(damaged("applied state")) };
    };
    let mut control = Control::load(&*view, &state, initial_members)?;
    // This leaves out the reports of removed nodes, which the first release kept.
    let mut txn = Transaction::new(view);
    reports.iter().try_for_each(|report| control.set_readiness(report, &mut txn))?;
    txn.commit_command();
    store.commit(txn.into_batch(applied))?;
    Ok(store.view())
}

impl Head {
    fn convert(self) -> AppliedState {
        let [voters, outgoing, learners, learners_next] = self.members.map(|set| set.into_iter().map(NodeId).collect());
        let joining = self.joining.into_iter().map(|(new, old)| (NodeId(new), old.map(NodeId))).collect();
        let state = AppliedState {
            position: Position::new(self.index, self.term),
            time_ms: self.time_ms,
            active: self.active.map(Into::into),
            generation: self.generation,
            ..AppliedState::genesis(Membership { voters, outgoing, learners, learners_next, joining })
        };
        // Only an entry with a command has a level and a time. Before the first one, nothing shows
        // which release has written the log.
        if self.time_ms == 0 {
            AppliedState { chain: self.chain, ..state }
        } else {
            AppliedState { format_level: 0, ..state }
        }
    }
}

impl Token {
    fn convert(self) -> TokenRecord {
        let Token { id, public_key, purpose, expires_ms, uses_left, used_by } = self;
        let principal = |user| match user {
            TokenUser::Node(node) => Principal::Node(NodeId(node)),
            TokenUser::Client(name) => Principal::Client { name },
        };
        let used_by = used_by.into_iter().map(|(key, user)| (key, principal(user))).collect();
        TokenRecord { id, public_key, purpose, expires_ms, uses_left, used_by }
    }
}

/// Decodes a record that begins with this version.
fn decode<T: DeserializeOwned>(what: &str, version: u8, bytes: &[u8]) -> Result<T, StoreError> {
    match bytes.split_first() {
        Some((found, fields)) if *found == version => decode_fields(what, fields),
        Some((found, _)) => {
            let found = format!("{found} in the {what} from before format levels");
            Err(StoreError::Format { found, known: version.to_string() })
        }
        None => Err(damaged(what)),
    }
}
