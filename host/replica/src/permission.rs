//! Permissions: which requests a client may make.
//!
//! The node that receives a request looks up the role of the name in the client's certificate. This
//! happens for every request, so changes of roles take effect at once. Forwarded requests are not
//! checked again: nodes trust each other.
//!
//! | role | permissions |
//! | --- | --- |
//! | any | see the status of the cluster, its engines and members; renew its own certificate |
//! | reader | commands that read; the declared tables and the timers of the engine |
//! | writer | also commands that write, transactions, watches, sessions |
//! | operator | change the membership, transfer leadership |
//! | deployer | push and upgrade engines |
//! | backup | save backups; copy the whole state and the log for an archive, and report on it |
//! | admin | all of the above; tokens, roles of other clients, revocations; exports, row imports, timers, Redis users, the audit trail |
//!
//! Sessions and watchers belong to the client that opened them. This is checked when the entry is
//! applied (`state/src/control/leases.rs`).
//!
//! Unit tests are below. `tests/processes/access/` has a table of forbidden actions and their
//! errors, which it checks against real nodes.

use crate::rules::{ADMINISTER, DEPLOY, READ, RequiredRole, Rule, WRITE, rule};
use outboard_identity::Principal;
use outboard_sandbox::Component;
use outboard_state::control::Control;
use outboard_wire::access::{AnyRole, Role};
use outboard_wire::client::RequestBody;

/// Returns an error text if `principal` may not make this request.
pub fn denial_reason(
    control: &Control,
    component: Option<&Component>,
    principal: &Principal,
    body: &RequestBody,
) -> Option<String> {
    let Rule { role, action, .. } = rule(body, component);
    check(control, principal, role, action)
}

/// Returns an error text if `principal` may not push an engine component.
pub fn push_denial_reason(control: &Control, principal: &Principal) -> Option<String> {
    check(control, principal, DEPLOY, "push an engine")
}

/// Returns an error text if `principal` may not take a backup.
pub fn backup_denial_reason(control: &Control, principal: &Principal) -> Option<String> {
    check(control, principal, RequiredRole::Backup, "copy all data")
}

/// Returns an error text if `principal` may not export records.
pub fn export_denial_reason(control: &Control, principal: &Principal) -> Option<String> {
    check(control, principal, ADMINISTER, "copy all data")
}

/// Returns an error text if `principal` may not import records.
pub fn import_denial_reason(control: &Control, principal: &Principal) -> Option<String> {
    check(control, principal, WRITE, "import data")
}

/// Returns an error text if `principal` may not copy the state and the log for an archive.
pub fn archive_denial_reason(control: &Control, principal: &Principal) -> Option<String> {
    check(control, principal, RequiredRole::Backup, "follow the log")
}

/// Returns an error text if `principal` may not read the declared tables of the engine.
pub fn tables_denial_reason(control: &Control, principal: &Principal) -> Option<String> {
    check(control, principal, READ, "read tables")
}

/// Returns an error text if `principal` may not see how far the triggers are.
pub fn triggers_denial_reason(control: &Control, principal: &Principal) -> Option<String> {
    check(control, principal, RequiredRole::Any, "list triggers")
}

/// Returns an error text if `principal` may not read the audit trail.
pub fn audit_denial_reason(control: &Control, principal: &Principal) -> Option<String> {
    check(control, principal, ADMINISTER, "read the audit trail")
}

/// Returns an error text if `principal` does not have the required role.
fn check(control: &Control, principal: &Principal, required: RequiredRole, action: &str) -> Option<String> {
    let (name, role) = match principal {
        Principal::Client { name } => match control.access_state.role_of(name) {
            Some(role) => (name, role),
            None => return Some(format!("{name} has no role in this cluster, so it may not {action}")),
        },
        // A node that connects as a client may read the status.
        Principal::Node(_) if required == RequiredRole::Any => return None,
        Principal::Node(node) => return Some(format!("{node} is a node and not a client, so it may not {action}")),
    };
    let able: Vec<String> = match required {
        RequiredRole::Any => return None,
        RequiredRole::Node => return Some(format!("no client may {action}")),
        RequiredRole::One(_) | RequiredRole::Backup if role == Role::Admin.into() => return None,
        RequiredRole::One(roles) if roles.iter().any(|able| role == (*able).into()) => return None,
        RequiredRole::Backup if role == AnyRole::Backup => return None,
        RequiredRole::One(roles) => roles.iter().map(|role| with_article((*role).into())).collect(),
        RequiredRole::Backup => vec![with_article(AnyRole::Backup)],
    };
    let able = if able.is_empty() { String::new() } else { format!("{} or ", able.join(", ")) };
    Some(format!("{name} is {} and may not {action}: that takes {able}an admin", with_article(role)))
}

fn with_article(role: AnyRole) -> String {
    let word = if role == AnyRole::Backup { "backup client" } else { role.name() };
    if word.starts_with(['a', 'o']) { format!("an {word}") } else { format!("a {word}") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use outboard_wire::access::{AccessCommand, Enrolment, MemberChange, NodeRole, TokenPurpose, TokenSpec};
    use outboard_wire::changes::{ChangeFilter, KeyFilter};
    use outboard_wire::client::{
        AdminRequest, CommandRequest, Consistency, LocalRequest, TransactionRequest, UpdateRequest,
    };
    use outboard_wire::command::{Digest, EngineReadiness};
    use outboard_wire::redis_users::{AclCommand, UserChange};
    use outboard_wire::report::ReportRequest;
    use std::sync::Arc;

    /// A cluster with one client for each role, named after it, and one revoked client.
    fn control() -> Control {
        use outboard_store::{MemoryStore, Store, Transaction};
        let store = MemoryStore::new();
        let mut txn = Transaction::new(store.view());
        let mut control = Control::default();
        let directory = Arc::make_mut(&mut control.directory);
        let permissions = Arc::make_mut(&mut control.access_state);
        let names = Role::ALL.iter().map(|role| (format!("a-{role}"), *role)).chain([("gone".into(), Role::Writer)]);
        for (number, (name, role)) in (1..).zip(names) {
            let spec =
                TokenSpec { id: number, verifier: [0; 32], purpose: TokenPurpose::Client(role), ttl_ms: 9, uses: 1 };
            permissions.token_create(&spec, 0, &mut txn).expect("memory");
            let enrolment = Enrolment { token: number, key: [1; 32], name, address: String::new() };
            permissions.enrol(&enrolment, 0, directory, &mut txn).expect("memory");
        }
        let purpose = TokenPurpose::Client(Role::Reader);
        let spec = TokenSpec { id: 0, verifier: [0; 32], purpose, ttl_ms: 9, uses: 1 };
        permissions.backup_token_create(&spec, 0, &mut txn).expect("memory");
        let enrolment = Enrolment { token: 0, key: [1; 32], name: "a-backup".into(), address: String::new() };
        permissions.enrol(&enrolment, 0, directory, &mut txn).expect("memory");
        permissions.client_revoke("gone", &mut txn).expect("memory");
        control
    }

    fn kv() -> Arc<Component> {
        outboard_test_engines::sandbox().admit(outboard_embedded::KV).expect("an engine")
    }

    fn command(words: &[&str]) -> RequestBody {
        let arguments = words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        RequestBody::Command(CommandRequest { arguments, consistency: Consistency::Linearizable, id: None })
    }

    /// One request of each kind, and the roles that may make it: R(eader), W(riter), O(perator),
    /// D(eployer), A(dmin).
    fn table() -> Vec<(RequestBody, &'static str)> {
        let spec =
            TokenSpec { id: 1, verifier: [0; 32], purpose: TokenPurpose::Node(NodeRole::Voter), ttl_ms: 1, uses: 1 };
        let enrolment = Enrolment { token: 1, key: [0; 32], name: String::new(), address: String::new() };
        let readiness = EngineReadiness { node: 1, digest: Digest([0; 32]), environment: 1, refusal: None };
        let name = || "a-reader".to_owned();
        let change = MemberChange::Remove { node: 1 };
        let everything = ChangeFilter { keys: KeyFilter::Prefix(Bytes::new()), messages: true };
        vec![
            (command(&["GET", "k"]), "RWA"),
            (command(&["SET", "k", "v"]), "WA"),
            (command(&["NOSUCH"]), "WA"),
            (RequestBody::Transaction(TransactionRequest { commands: vec![], watcher: None, id: None }), "WA"),
            (RequestBody::Update(UpdateRequest::Watch { watcher: None, keys: vec![] }), "WA"),
            (RequestBody::Update(UpdateRequest::Unwatch { watcher: 1 }), "WA"),
            (RequestBody::Update(UpdateRequest::SessionOpen), "WA"),
            (RequestBody::Update(UpdateRequest::SessionClose { session: 1 }), "WA"),
            (RequestBody::Local(LocalRequest::Status), "RWODA"),
            (RequestBody::Local(LocalRequest::NodeStatus), "RWODA"),
            (RequestBody::Local(LocalRequest::Changes { from: None, filter: everything }), "RWA"),
            (RequestBody::Local(LocalRequest::EngineList), "RWODA"),
            (RequestBody::Local(LocalRequest::EngineChanges), "RWDA"),
            (RequestBody::Local(LocalRequest::EngineCommands), "RWODA"),
            (RequestBody::Local(LocalRequest::EngineModules), "RWODA"),
            (RequestBody::Local(LocalRequest::ModulesOf(outboard_wire::command::Digest([0; 32]))), "RWODA"),
            (RequestBody::Local(LocalRequest::EngineOpens), "RWODA"),
            (RequestBody::Local(LocalRequest::MemberFaults), "RWODA"),
            (RequestBody::Local(LocalRequest::EngineLogs(Default::default())), "A"),
            (RequestBody::Local(LocalRequest::NodeEngineLog(Default::default())), "A"),
            (RequestBody::Local(LocalRequest::StatusWithReasons), "RWDA"),
            (RequestBody::Local(LocalRequest::NodeStatusWithReasons), "RWDA"),
            (RequestBody::Local(LocalRequest::Reports(ReportRequest::default())), "RWODA"),
            (RequestBody::Local(LocalRequest::Reports(ReportRequest { with_keys: true, engine: None })), "RWDA"),
            (RequestBody::Admin(AdminRequest::EngineAllowLoss { change: 1, is_rollback: false, tables: vec![] }), "DA"),
            (RequestBody::Admin(AdminRequest::MemberList), "RWODA"),
            (RequestBody::Admin(AdminRequest::HousekeepingFaults { with_details: false }), "RWODA"),
            (RequestBody::Admin(AdminRequest::HousekeepingFaults { with_details: true }), "RWDA"),
            (RequestBody::Local(LocalRequest::RedisAcl(AclCommand(Vec::new()))), "A"),
            (RequestBody::Admin(AdminRequest::RedisUsers { known: 0 }), ""),
            (RequestBody::Update(UpdateRequest::RedisUsers(Box::new(UserChange::Delete { names: vec![] }))), ""),
            (RequestBody::Admin(AdminRequest::LogTime), "RWODA"),
            (RequestBody::Admin(AdminRequest::StepTimeBack), "A"),
            (
                RequestBody::Admin(AdminRequest::SetLimit {
                    limit: outboard_wire::entry_limits::Limit::Fuel,
                    value: None,
                    dry_run: false,
                }),
                "A",
            ),
            (RequestBody::Local(LocalRequest::Renew { request: Bytes::new() }), "RWODA"),
            (
                RequestBody::Admin(AdminRequest::EngineUpgrade { digest: String::new(), change: None, switches: true }),
                "DA",
            ),
            (RequestBody::Admin(AdminRequest::LeaderTransfer { to: None }), "OA"),
            (RequestBody::Admin(AdminRequest::MemberChange { change, forced: true, dry_run: true }), "OA"),
            (RequestBody::Update(UpdateRequest::Access(AccessCommand::MemberForget { node: 1 })), "OA"),
            (RequestBody::Update(UpdateRequest::Access(AccessCommand::BackupToken(spec.clone()))), "A"),
            (RequestBody::Update(UpdateRequest::Access(AccessCommand::BackupRole { name: name() })), "A"),
            (RequestBody::Admin(AdminRequest::BackupLists), "A"),
            (RequestBody::Update(UpdateRequest::Access(AccessCommand::TokenCreate(spec))), "A"),
            (RequestBody::Update(UpdateRequest::Access(AccessCommand::TokenRevoke { id: 1 })), "A"),
            (
                RequestBody::Update(UpdateRequest::Access(AccessCommand::ClientRole {
                    name: name(),
                    role: Role::Admin,
                })),
                "A",
            ),
            (RequestBody::Update(UpdateRequest::Access(AccessCommand::ClientRevoke { name: name() })), "A"),
            (
                RequestBody::Update(UpdateRequest::Access(AccessCommand::MemberAddress { node: 1, address: name() })),
                "A",
            ),
            (RequestBody::Local(LocalRequest::CheckPermission { request: Bytes::new() }), "RWODA"),
            (RequestBody::Update(UpdateRequest::Access(AccessCommand::Enrol(enrolment))), ""),
            (RequestBody::Admin(AdminRequest::AccessLists), "A"),
            (RequestBody::Admin(AdminRequest::EngineReadiness(readiness)), ""),
        ]
    }

    #[test]
    fn each_role_may_do_what_the_table_says_and_nothing_else() {
        let control = control();
        let kv = kv();
        for (body, able) in table() {
            for role in Role::ALL {
                let principal = Principal::Client { name: format!("a-{role}") };
                let letter = role.name().to_ascii_uppercase().chars().next().expect("roles have names");
                let refused = denial_reason(&control, Some(&kv), &principal, &body);
                assert_eq!(refused.is_none(), able.contains(letter), "{role} {body:?}: {refused:?}");
            }
        }
    }

    #[test]
    fn the_role_backup_follows_the_log_and_otherwise_has_only_what_every_role_has() {
        let (control, kv) = (control(), kv());
        let backup = Principal::Client { name: "a-backup".into() };
        for (body, able) in table() {
            assert_eq!(denial_reason(&control, Some(&kv), &backup, &body).is_none(), able == "RWODA", "{body:?}");
        }
        for denial in [push_denial_reason, export_denial_reason, tables_denial_reason] {
            assert!(denial(&control, &backup).is_some());
        }
        assert_eq!(archive_denial_reason(&control, &backup), None);
        assert_eq!(backup_denial_reason(&control, &backup), None);
        for role in Role::ALL {
            let principal = Principal::Client { name: format!("a-{role}") };
            assert_eq!(archive_denial_reason(&control, &principal).is_none(), role == Role::Admin, "{role}");
        }
    }

    #[test]
    fn unknown_and_revoked_clients_are_denied_and_nodes_have_only_what_every_role_has() {
        let control = control();
        let kv = kv();
        let client = |name: &str| Principal::Client { name: name.into() };
        for (body, able) in table() {
            for principal in [client("eve"), client("gone"), client(""), client("A-ADMIN")] {
                assert!(denial_reason(&control, Some(&kv), &principal, &body).is_some(), "{principal} {body:?}");
            }
            let node = Principal::Node(outboard_raft::NodeId(1));
            assert_eq!(denial_reason(&control, Some(&kv), &node, &body).is_none(), able == "RWODA", "{body:?}");
        }
    }

    #[test]
    fn a_denied_request_is_reported_with_the_roles_that_permit_it() {
        let control = control();
        let kv = kv();
        let told = |role: Role, body: RequestBody| {
            let principal = Principal::Client { name: format!("a-{role}") };
            denial_reason(&control, Some(&kv), &principal, &body).expect("the role does not permit this request")
        };
        for (role, body, says) in [
            (
                Role::Reader,
                RequestBody::Admin(AdminRequest::AccessLists),
                "a reader and may not list tokens and clients: that takes an admin",
            ),
            (Role::Reader, command(&["SET"]), "may not run a command that writes: that takes a writer or an admin"),
            (
                Role::Reader,
                command(&["GTE"]),
                "may not run a command that is not known to read only: that takes a writer or",
            ),
            (
                Role::Operator,
                command(&["GET"]),
                "an operator and may not run a command that reads: that takes a reader, a writer or",
            ),
        ] {
            assert!(told(role, body).contains(says), "{says}");
        }
    }

    #[test]
    fn only_a_deployer_and_an_admin_push() {
        let able: Vec<Role> = Role::ALL
            .into_iter()
            .filter(|role| push_denial_reason(&control(), &Principal::Client { name: format!("a-{role}") }).is_none())
            .collect();
        assert_eq!(able, [Role::Deployer, Role::Admin]);
    }
}
