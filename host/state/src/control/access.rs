//! Join tokens and clients: who can join the cluster, and what each client is allowed to do.
//!
//! | table | key | value |
//! | --- | --- | --- |
//! | 6 | token ID (8 bytes, big-endian) | a version byte and `outboard_identity::TokenRecord` |
//! | 7 | name of the client | a version byte, the client's role, and whether it is revoked |
//!
//! Version 2 of both records has the fields of version 1, and means the role `backup`.
//!
//! Every request is checked when its entry is applied, with the timestamp of the log. If two
//! joiners use the last use of a token at the same time, all nodes therefore admit the same one.
//!
//! A client that is not in the table has no permissions. The exception is `admin`, which is created
//! with the cluster: it has the role admin until the table says otherwise. The name of a revoked
//! client stays in the table, so that its old certificates never become valid again.

use super::directory::{Directory, DirectoryError};
use super::{damaged, decode_fields, encode_version, key_of, known_version, number_of, put_record, read_all};
use outboard_identity::join::JoinRejection;
use outboard_identity::{KeyHash, Principal, TokenId, TokenPublicKey, TokenRecord, TokenUse};
use outboard_store::{StoreError, Table, Transaction, View};
use outboard_wire::access::{
    AccessLists, AnyRole, ClientEntry, EnrolRejection, Enrolled, Enrolment, Role, TokenInfo, TokenPurpose, TokenSpec,
};
use outboard_wire::client::Response;
use outboard_wire::limits::{CLIENTS_MAX, TOKEN_KEPT_MS, TOKEN_TTL_MS_MAX, TOKEN_USES_ALL_MAX, TOKENS_MAX};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const TOKENS: Table = Table::control(6);
pub(super) const CLIENTS: Table = Table::control(7);
/// Name of the client that every cluster starts with.
pub(crate) const ADMIN: &str = "admin";
/// The version of the record of a token or client with the role `backup`.
const BACKUP_VERSION: u8 = 2;

/// All tokens and clients.
#[derive(Clone, Debug)]
pub struct AccessState {
    tokens: BTreeMap<u64, TokenRecord>,
    clients: BTreeMap<String, Client>,
    /// The tokens and clients with the role `backup`. Their records have [`AnyRole::listed`].
    backup_tokens: BTreeSet<u64>,
    backup_clients: BTreeSet<String>,
}

#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub(super) struct Client {
    pub(super) role: Role,
    pub(super) revoked: bool,
}

impl Default for AccessState {
    fn default() -> AccessState {
        let admin = Client { role: Role::Admin, revoked: false };
        AccessState {
            tokens: BTreeMap::new(),
            clients: [(ADMIN.to_owned(), admin)].into(),
            backup_tokens: BTreeSet::new(),
            backup_clients: BTreeSet::new(),
        }
    }
}

impl AccessState {
    /// Loads the tokens and clients from the tables.
    pub(super) fn load(view: &dyn View) -> Result<AccessState, StoreError> {
        let mut all = AccessState::default();
        for (key, value) in read_all(view, TOKENS)? {
            let id = number_of(&key).ok_or_else(|| damaged("list of tokens"))?;
            let (version, fields) = known_version("list of tokens", &value, BACKUP_VERSION)?;
            all.backup_tokens.extend((version == BACKUP_VERSION).then_some(id));
            all.tokens.insert(id, decode_fields("list of tokens", fields)?);
        }
        for (key, value) in read_all(view, CLIENTS)? {
            let name = String::from_utf8(key.to_vec()).map_err(|_| damaged("list of clients"))?;
            let (version, fields) = known_version("list of clients", &value, BACKUP_VERSION)?;
            all.backup_clients.extend((version == BACKUP_VERSION).then(|| name.clone()));
            all.clients.insert(name, decode_fields("list of clients", fields)?);
        }
        Ok(all)
    }

    /// The token with this id, even if it has expired.
    pub fn token(&self, id: TokenId) -> Option<&TokenRecord> {
        self.tokens.get(&id.0)
    }

    /// Role of a client; `None` if the client is unknown or revoked.
    pub fn role_of(&self, name: &str) -> Option<AnyRole> {
        let client = self.clients.get(name).filter(|client| !client.revoked)?;
        Some(if self.backup_clients.contains(name) { AnyRole::Backup } else { client.role.into() })
    }

    /// Names of the revoked clients. Their certificates are no longer valid.
    pub fn revoked(&self) -> BTreeSet<String> {
        let revoked = self.clients.iter().filter(|(_, client)| client.revoked);
        revoked.map(|(name, _)| name.clone()).collect()
    }

    /// Lists the tokens and clients for `token list` and `client list`.
    pub fn lists(&self, now_ms: u64) -> AccessLists {
        let token = |(id, record): (&u64, &TokenRecord)| TokenInfo {
            id: *id,
            purpose: record.purpose,
            remaining_ms: record.expires_ms.saturating_sub(now_ms),
            uses_left: record.uses_left,
            used_by: record.used_by.values().map(Principal::to_string).collect(),
        };
        let client = |(name, client): (&String, &Client)| ClientEntry {
            name: name.clone(),
            role: client.role,
            revoked: client.revoked,
        };
        AccessLists {
            tokens: self.tokens.iter().map(token).collect(),
            clients: self.clients.iter().map(client).collect(),
        }
    }

    /// Like [`AccessState::lists`], with only the tokens and clients of the role `backup`.
    pub fn backup_lists(&self, now_ms: u64) -> AccessLists {
        let mut lists = self.lists(now_ms);
        lists.tokens.retain(|token| self.backup_tokens.contains(&token.id));
        lists.clients.retain(|client| self.backup_clients.contains(&client.name));
        lists
    }

    /// Applies the creation of a token, and returns the response.
    pub fn token_create(
        &mut self,
        spec: &TokenSpec,
        now_ms: u64,
        txn: &mut Transaction,
    ) -> Result<Response, StoreError> {
        self.add_token(spec, false, now_ms, txn)
    }

    /// Like [`AccessState::token_create`], for clients with the role `backup`.
    pub fn backup_token_create(
        &mut self,
        spec: &TokenSpec,
        now_ms: u64,
        txn: &mut Transaction,
    ) -> Result<Response, StoreError> {
        let purpose = TokenPurpose::Client(AnyRole::Backup.listed());
        self.add_token(&TokenSpec { purpose, ..spec.clone() }, true, now_ms, txn)
    }

    fn add_token(
        &mut self,
        spec: &TokenSpec,
        is_backup: bool,
        now_ms: u64,
        txn: &mut Transaction,
    ) -> Result<Response, StoreError> {
        self.sweep(now_ms, txn)?;
        if self.tokens.contains_key(&spec.id) {
            // This is most likely a retry of the same request, so it gets the same response.
            return Ok(Response::Done);
        }
        let uses = |record: &TokenRecord| u64::from(record.uses_left) + record.used_by.len() as u64;
        let all_uses = self.tokens.values().map(uses).sum::<u64>() + u64::from(spec.uses);
        if self.tokens.len() >= TOKENS_MAX || all_uses > TOKEN_USES_ALL_MAX {
            return Ok(refused(format!(
                "the cluster would have {} tokens with {all_uses} uses; the limits are {TOKENS_MAX} tokens and \
                 {TOKEN_USES_ALL_MAX} uses: revoke tokens that are not needed",
                self.tokens.len() + 1
            )));
        }
        if !(1..=TOKEN_TTL_MS_MAX).contains(&spec.ttl_ms) {
            return Ok(refused("a token must be valid for 1 ms to 30 days".to_owned()));
        }
        let expires_ms = now_ms.saturating_add(spec.ttl_ms);
        let record =
            TokenRecord::new(TokenId(spec.id), TokenPublicKey(spec.verifier), spec.purpose, expires_ms, spec.uses);
        put_record(txn, TOKENS, &key_of(spec.id), encode(&record, is_backup))?;
        self.backup_tokens.extend(is_backup.then_some(spec.id));
        self.tokens.insert(spec.id, record);
        Ok(Response::Done)
    }

    /// The log's time was stepped back. Every token keeps the time that it has left.
    pub(crate) fn step_back(&mut self, by_ms: u64, txn: &mut Transaction) -> Result<(), StoreError> {
        self.tokens.iter_mut().try_for_each(|(id, record)| {
            record.expires_ms = record.expires_ms.saturating_sub(by_ms);
            put_record(txn, TOKENS, &key_of(*id), encode(record, self.backup_tokens.contains(id)))
        })
    }

    /// Deletes the tokens that expired more than [`TOKEN_KEPT_MS`] ago.
    fn sweep(&mut self, now_ms: u64, txn: &mut Transaction) -> Result<(), StoreError> {
        let over = |record: &TokenRecord| now_ms >= record.expires_ms.saturating_add(TOKEN_KEPT_MS);
        let over: Vec<u64> = self.tokens.iter().filter(|(_, record)| over(record)).map(|(id, _)| *id).collect();
        over.into_iter().try_for_each(|id| self.delete_token(id, txn))
    }

    fn delete_token(&mut self, id: u64, txn: &mut Transaction) -> Result<(), StoreError> {
        self.tokens.remove(&id);
        self.backup_tokens.remove(&id);
        txn.delete(TOKENS, &key_of(id)).map(drop)
    }

    pub(crate) fn token_revoke(&mut self, id: u64, txn: &mut Transaction) -> Result<Response, StoreError> {
        if !self.tokens.contains_key(&id) {
            return Ok(refused(format!("there is no token {}", TokenId(id))));
        }
        self.delete_token(id, txn)?;
        Ok(Response::Done)
    }

    /// Admits the holder of a key with a token. If the key was already admitted with this token,
    /// the response is the same as the first time.
    pub fn enrol(
        &mut self,
        enrolment: &Enrolment,
        now_ms: u64,
        directory: &mut Directory,
        txn: &mut Transaction,
    ) -> Result<Response, StoreError> {
        let no = |why| Ok(Response::EnrolRefused(why));
        let key = KeyHash(enrolment.key);
        let Some(record) = self.tokens.get(&enrolment.token) else { return no(EnrolRejection::UnknownToken) };
        let is_backup = self.backup_tokens.contains(&enrolment.token);
        let enrolled = match record.check_use(now_ms, &key) {
            // `check_use` fails for two reasons only.
            Err(JoinRejection::Expired) => return no(EnrolRejection::Expired),
            Err(_) => return no(EnrolRejection::UsedUp),
            Ok(TokenUse::Resume(principal)) => {
                let again = self.resume(&principal, directory);
                return Ok(again.map_or(Response::EnrolRefused(EnrolRejection::Removed), Response::Enrolled));
            }
            Ok(TokenUse::New) => match record.purpose {
                TokenPurpose::Node(node_role) => {
                    match directory.add(&enrolment.name, &enrolment.address, node_role, txn)? {
                        Ok(node) => {
                            let name = directory.get(node).map_or_else(String::new, |listed| listed.name.clone());
                            Enrolled::Node { node: node.0, name }
                        }
                        Err(DirectoryError::Name(why)) => return no(EnrolRejection::Name(why)),
                        Err(DirectoryError::Other(why)) => return no(EnrolRejection::Full(why)),
                    }
                }
                TokenPurpose::Client(role) => {
                    let role = if is_backup { AnyRole::Backup } else { role.into() };
                    match self.add_client(&enrolment.name, role, txn)? {
                        Ok(name) => Enrolled::Client { name },
                        Err(why) => return no(why),
                    }
                }
            },
        };
        let record = self.tokens.get_mut(&enrolment.token).expect("the token was found above");
        record.record_use(key, principal_of(&enrolled));
        put_record(txn, TOKENS, &key_of(enrolment.token), encode(record, is_backup))?;
        Ok(Response::Enrolled(enrolled))
    }

    /// The node or client that a key was admitted as; `None` if it was removed or revoked since.
    pub(crate) fn resume(&self, principal: &Principal, directory: &Directory) -> Option<Enrolled> {
        match principal {
            Principal::Node(node) => {
                let listed = directory.get(*node)?;
                Some(Enrolled::Node { node: node.0, name: listed.name.clone() })
            }
            Principal::Client { name } => self.role_of(name).map(|_| Enrolled::Client { name: name.clone() }),
        }
    }

    fn add_client(
        &mut self,
        name: &str,
        role: AnyRole,
        txn: &mut Transaction,
    ) -> Result<Result<String, EnrolRejection>, StoreError> {
        if self.clients.len() >= CLIENTS_MAX {
            let reason = format!("the cluster already has {CLIENTS_MAX} clients, which is the limit");
            return Ok(Err(EnrolRejection::Full(reason)));
        }
        let name = if name.is_empty() { self.free_client() } else { name.to_owned() };
        if let Some(client) = self.clients.get(&name) {
            let what = if client.revoked { "was revoked, and its name cannot be reused" } else { "is already taken" };
            return Ok(Err(EnrolRejection::Name(format!("{name} {what}"))));
        }
        self.set_role(&name, role, txn)?;
        Ok(Ok(name))
    }

    fn free_client(&self) -> String {
        let mut names = (1..).map(|number| format!("client-{number}"));
        names.find(|name| !self.clients.contains_key(name)).expect("there are more names than clients")
    }

    fn set_role(&mut self, name: &str, role: AnyRole, txn: &mut Transaction) -> Result<(), StoreError> {
        self.backup_clients.remove(name);
        self.backup_clients.extend((role == AnyRole::Backup).then(|| name.to_owned()));
        self.put_client(name, Client { role: role.listed(), revoked: false }, txn)
    }

    fn put_client(&mut self, name: &str, client: Client, txn: &mut Transaction) -> Result<(), StoreError> {
        put_record(txn, CLIENTS, name.as_bytes(), encode(&client, self.backup_clients.contains(name)))?;
        self.clients.insert(name.to_owned(), client);
        Ok(())
    }

    pub(crate) fn client_role(
        &mut self,
        name: &str,
        role: AnyRole,
        txn: &mut Transaction,
    ) -> Result<Response, StoreError> {
        match self.clients.get(name).copied() {
            None => return Ok(refused(format!("there is no client {name}"))),
            Some(client) if client.revoked => return Ok(refused(format!("{name} is revoked"))),
            Some(_) if role != Role::Admin.into() && self.is_last_admin(name) => return Ok(refused(last_admin(name))),
            Some(_) => {}
        }
        self.set_role(name, role, txn)?;
        Ok(Response::Done)
    }

    /// Applies the revocation of a client, and returns the response.
    pub fn client_revoke(&mut self, name: &str, txn: &mut Transaction) -> Result<Response, StoreError> {
        let Some(client) = self.clients.get(name).copied() else {
            return Ok(refused(format!("there is no client {name}")));
        };
        if self.is_last_admin(name) {
            return Ok(refused(last_admin(name)));
        }
        self.put_client(name, Client { revoked: true, ..client }, txn)?;
        Ok(Response::Done)
    }

    fn is_last_admin(&self, name: &str) -> bool {
        let mut admins = self.clients.iter().filter(|(_, client)| client.role == Role::Admin && !client.revoked);
        admins.next().is_some_and(|(only, _)| only == name) && admins.next().is_none()
    }
}

/// Encodes the record of a token or client.
fn encode<T: Serialize>(record: &T, is_backup: bool) -> Vec<u8> {
    encode_version(if is_backup { BACKUP_VERSION } else { 1 }, record)
}

fn last_admin(name: &str) -> String {
    format!("{name} is the only admin: make another client an admin first")
}

fn refused(reason: String) -> Response {
    Response::ChangeRefused { reason, can_be_forced: false }
}

/// The name in the certificate of a node or client that has joined.
pub fn principal_of(enrolled: &Enrolled) -> Principal {
    match enrolled {
        Enrolled::Node { node, .. } => Principal::Node(outboard_raft::NodeId(*node)),
        Enrolled::Client { name } => Principal::Client { name: name.clone() },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::directory::InitialMembers;
    use outboard_raft::NodeId;
    use outboard_store::{MemoryStore, Store};
    use outboard_wire::access::NodeRole;

    const HOUR: u64 = 3_600_000;

    struct TestAccess {
        store: MemoryStore,
        access_state: AccessState,
        directory: Directory,
        applied: u64,
    }

    impl TestAccess {
        fn new() -> TestAccess {
            let initial_members = InitialMembers::new();
            let directory = Directory::of_initial_members(&initial_members);
            TestAccess { store: MemoryStore::new(), access_state: AccessState::default(), directory, applied: 0 }
        }

        fn change(
            &mut self,
            change: impl FnOnce(&mut AccessState, &mut Directory, &mut Transaction) -> Result<Response, StoreError>,
        ) -> Response {
            let mut txn = Transaction::new(self.store.view());
            let response = change(&mut self.access_state, &mut self.directory, &mut txn).expect("memory");
            txn.commit_command();
            self.applied += 1;
            self.store.commit(txn.into_batch(self.applied)).expect("memory");
            response
        }

        fn create(&mut self, id: u64, purpose: TokenPurpose, uses: u32) {
            let spec = TokenSpec { id, verifier: [1; 32], purpose, ttl_ms: HOUR, uses };
            assert_eq!(self.change(|all, _, txn| all.token_create(&spec, 1_000, txn)), Response::Done);
        }

        fn enrol(&mut self, token: u64, key: u8, name: &str, now_ms: u64) -> Response {
            let address = format!("h{key}:1");
            let enrolment = Enrolment { token, key: [key; 32], name: name.into(), address };
            self.change(|all, directory, txn| all.enrol(&enrolment, now_ms, directory, txn))
        }
    }

    fn node(node: u64, name: &str) -> Response {
        Response::Enrolled(Enrolled::Node { node, name: name.into() })
    }

    fn rejection(why: EnrolRejection) -> Response {
        Response::EnrolRefused(why)
    }

    #[test]
    fn a_token_for_one_node_admits_the_first_key_in_the_log_and_accepts_it_again() {
        let mut access = TestAccess::new();
        access.create(7, TokenPurpose::Node(NodeRole::Voter), 1);
        assert_eq!(access.enrol(7, 1, "", 2_000), node(1, "n1"));
        assert_eq!(access.enrol(7, 2, "", 2_000), rejection(EnrolRejection::UsedUp));
        assert_eq!(access.enrol(7, 1, "", 9 * HOUR), node(1, "n1"), "the same key, long after the first request");
        let initial_members = InitialMembers::new();
        let mut txn = Transaction::new(access.store.view());
        access.directory.remove(NodeId(1), &mut txn).expect("memory");
        assert_eq!(access.enrol(7, 1, "", 2_000), rejection(EnrolRejection::Removed));
        assert!(Directory::load(&*access.store.view(), &initial_members).expect("sound").get(NodeId(1)).is_some());
    }

    #[test]
    fn unknown_expired_and_revoked_tokens_are_rejected() {
        let mut access = TestAccess::new();
        access.create(7, TokenPurpose::Client(Role::Reader), 2);
        assert_eq!(access.enrol(8, 1, "ana", 2_000), rejection(EnrolRejection::UnknownToken));
        assert_eq!(access.enrol(7, 1, "ana", 1_000 + HOUR), rejection(EnrolRejection::Expired));
        assert_eq!(access.change(|all, _, txn| all.token_revoke(7, txn)), Response::Done);
        assert_eq!(access.enrol(7, 1, "ana", 2_000), rejection(EnrolRejection::UnknownToken));
        assert!(matches!(access.change(|all, _, txn| all.token_revoke(7, txn)), Response::ChangeRefused { .. }));
    }

    #[test]
    fn a_client_has_its_tokens_role_until_it_is_changed_or_revoked_and_a_name_is_taken_once() {
        let mut access = TestAccess::new();
        access.create(7, TokenPurpose::Client(Role::Writer), 9);
        let ana = Response::Enrolled(Enrolled::Client { name: "ana".into() });
        assert_eq!(access.enrol(7, 1, "ana", 2_000), ana);
        assert!(matches!(access.enrol(7, 2, "ana", 2_000), Response::EnrolRefused(EnrolRejection::Name(_))));
        assert!(matches!(access.enrol(7, 2, "admin", 2_000), Response::EnrolRefused(EnrolRejection::Name(_))));
        assert_eq!(access.access_state.role_of("ana"), Some(Role::Writer.into()));
        assert_eq!(access.change(|all, _, txn| all.client_role("ana", Role::Reader.into(), txn)), Response::Done);
        assert_eq!(access.access_state.role_of("ana"), Some(Role::Reader.into()));
        assert_eq!(access.change(|all, _, txn| all.client_revoke("ana", txn)), Response::Done);
        assert_eq!((access.access_state.role_of("ana"), access.access_state.role_of("eve")), (None, None));
        assert_eq!(access.enrol(7, 1, "ana", 2_000), rejection(EnrolRejection::Removed));
        assert!(matches!(access.enrol(7, 3, "ana", 2_000), Response::EnrolRefused(EnrolRejection::Name(_))));
        let read = AccessState::load(&*access.store.view()).expect("sound");
        assert_eq!((read.tokens, read.clients), (access.access_state.tokens, access.access_state.clients));
    }

    #[test]
    fn the_role_backup_is_stored_as_version_2_and_ends_with_another_role() {
        let mut access = TestAccess::new();
        let purpose = TokenPurpose::Client(Role::Admin);
        let spec = TokenSpec { id: 7, verifier: [1; 32], purpose, ttl_ms: HOUR, uses: 2 };
        access.change(|all, _, txn| all.backup_token_create(&spec, 1_000, txn));
        for (key, name) in [(1, "ana"), (2, "ben")] {
            access.enrol(7, key, name, 2_000);
            access.access_state = AccessState::load(&*access.store.view()).expect("sound");
            assert_eq!(access.access_state.role_of(name), Some(AnyRole::Backup));
        }
        assert_eq!(access.store.view().get(CLIENTS, b"ana").expect("memory").as_deref(), Some(&[2, 0, 0][..]));
        access.change(|all, _, txn| all.client_role("ana", Role::Reader.into(), txn));
        let read = AccessState::load(&*access.store.view()).expect("sound");
        assert_eq!(read.role_of("ana"), Some(Role::Reader.into()));
        let AccessLists { tokens, clients } = read.backup_lists(0);
        assert_eq!((tokens.len(), clients.len(), clients[0].name.as_str()), (1, 1, "ben"));
    }

    #[test]
    fn the_only_admin_cannot_be_revoked_or_demoted() {
        let mut access = TestAccess::new();
        for _ in 0..2 {
            let refused = access.change(|all, _, txn| all.client_revoke(ADMIN, txn));
            assert!(matches!(refused, Response::ChangeRefused { .. }), "{refused:?}");
            let refused = access.change(|all, _, txn| all.client_role(ADMIN, Role::Reader.into(), txn));
            assert!(matches!(refused, Response::ChangeRefused { .. }), "{refused:?}");
        }
        access.create(7, TokenPurpose::Client(Role::Admin), 1);
        access.enrol(7, 1, "eve", 2_000);
        assert_eq!(access.change(|all, _, txn| all.client_revoke(ADMIN, txn)), Response::Done);
    }

    #[test]
    fn the_number_of_tokens_is_limited_and_long_expired_ones_are_removed() {
        let mut access = TestAccess::new();
        access.create(0, TokenPurpose::Node(NodeRole::Voter), 1);
        for id in 1..TOKENS_MAX as u64 {
            access.create(id, TokenPurpose::Node(NodeRole::Voter), 1);
        }
        let spec = TokenSpec {
            id: 1 << 40,
            verifier: [1; 32],
            purpose: TokenPurpose::Client(Role::Reader),
            ttl_ms: 1,
            uses: 1,
        };
        let full = access.change(|all, _, txn| all.token_create(&spec, 1_000, txn));
        assert!(matches!(full, Response::ChangeRefused { .. }), "{full:?}");
        let later = 1_000 + HOUR + TOKEN_KEPT_MS;
        assert_eq!(access.change(|all, _, txn| all.token_create(&spec, later, txn)), Response::Done);
        assert_eq!(access.access_state.tokens.len(), 1);
        let many = TokenSpec { id: 9, uses: 1_000, ..spec };
        let mut ids = (10..).map(|id| TokenSpec { id, ..many.clone() });
        let full = (0..11).map(|_| ids.next().expect("endless"));
        let answers: Vec<Response> =
            full.map(|spec| access.change(|all, _, txn| all.token_create(&spec, later, txn))).collect();
        assert!(matches!(answers.last(), Some(Response::ChangeRefused { .. })), "the total number of uses is limited");
    }
}
