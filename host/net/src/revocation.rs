//! Revoked clients and removed nodes, whose certificates have not expired yet, and the open
//! connections that a revocation must close.
//!
//! A certificate is valid for months. The replicated state contains what the cluster has revoked
//! since it was issued, and the node passes it on as [`RevocationList`]. Every connection is
//! checked when its handshake is complete. When the list changes, all open connections are checked
//! again. Invariant: a connection is registered before it is checked, and a new list takes effect
//! before the registered connections are checked, so no connection is missed. Tests are in
//! `tests/net/access.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::Mutex;

use outboard_identity::{CertificateIdentity, Principal, Serial};
use outboard_raft::NodeId;
use quinn::Connection;
use tokio::sync::watch;

use crate::refusal::RejectReason;

/// The clients, certificates and nodes that must not connect. All others may. The node checks
/// roles, for each request.
#[derive(Clone, Eq, PartialEq, Debug, Default)]
pub struct RevocationList {
    /// Revoked clients by name. All of their certificates are rejected, including future ones, as
    /// long as the name is listed.
    pub revoked_clients: BTreeSet<String>,
    /// Revoked certificates of clients or nodes. An entry can be deleted once its certificate has
    /// expired.
    pub revoked_serials: BTreeSet<Serial>,
    /// Nodes that were removed from the cluster. Entries are never deleted, because node ids are
    /// never reused.
    pub removed_nodes: BTreeSet<NodeId>,
}

impl RevocationList {
    /// Returns why the owner of a certificate must not connect, or None if it may.
    pub fn reject_reason(&self, principal: &Principal, serial: Serial) -> Option<RejectReason> {
        match principal {
            Principal::Node(node) if self.removed_nodes.contains(node) => Some(RejectReason::Removed),
            Principal::Client { name } if self.revoked_clients.contains(name) => Some(RejectReason::Revoked),
            Principal::Node(_) | Principal::Client { .. } if self.revoked_serials.contains(&serial) => {
                Some(RejectReason::Revoked)
            }
            Principal::Node(_) | Principal::Client { .. } => None,
        }
    }

    /// Whether the node was removed from the cluster.
    pub(crate) fn is_removed(&self, node: NodeId) -> bool {
        self.removed_nodes.contains(&node)
    }
}

/// The current revocation list, and the open connections that it applies to.
pub(crate) struct ConnectionRegistry {
    access: watch::Sender<Arc<RevocationList>>,
    connections: Mutex<BTreeMap<usize, OpenConnection>>,
}

struct OpenConnection {
    connection: Connection,
    principal: Principal,
    serial: Serial,
}

impl ConnectionRegistry {
    pub(crate) fn new() -> Arc<ConnectionRegistry> {
        Arc::new(ConnectionRegistry { access: watch::Sender::new(Arc::default()), connections: Mutex::default() })
    }

    /// Registers a connection until the returned guard is dropped, or returns why the connection
    /// must be closed.
    pub(crate) fn enter(
        self: &Arc<Self>,
        connection: &Connection,
        identity: &CertificateIdentity,
    ) -> Result<ConnectionGuard, RejectReason> {
        let principal = identity.principal.clone();
        let serial = identity.serial;
        let open_connection = OpenConnection { connection: connection.clone(), principal, serial };
        let key = connection.stable_id();
        self.lock().insert(key, open_connection);
        let pass = ConnectionGuard { registry: self.clone(), key };
        match self.access.borrow().reject_reason(&identity.principal, identity.serial) {
            None => Ok(pass),
            Some(refusal) => Err(refusal),
        }
    }

    /// Replaces the revocation list. Returns the connections that it excludes, with the reason for
    /// each.
    pub(crate) fn set(&self, access: RevocationList) -> Vec<(Connection, Principal, RejectReason)> {
        let access = Arc::new(access);
        self.access.send_replace(access.clone());
        let connection = self.lock();
        let out = connection.values().filter_map(|connection| {
            let refusal = access.reject_reason(&connection.principal, connection.serial)?;
            Some((connection.connection.clone(), connection.principal.clone(), refusal))
        });
        out.collect()
    }

    /// Whether this node is listed as removed.
    pub(crate) fn is_removed(&self, node: NodeId) -> bool {
        self.access.borrow().is_removed(node)
    }

    /// Waits until this node is not listed as removed.
    pub(crate) async fn wait_not_removed(&self, node: NodeId) {
        let mut access = self.access.subscribe();
        // An error means that the network layer was dropped, which also ends the waiting task.
        access.wait_for(|access| !access.is_removed(node)).await.ok();
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, BTreeMap<usize, OpenConnection>> {
        self.connections.lock().expect("no thread panics while it holds this lock")
    }
}

/// Keeps a connection registered.
pub(crate) struct ConnectionGuard {
    registry: Arc<ConnectionRegistry>,
    key: usize,
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        self.registry.lock().remove(&self.key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_revoked_clients_revoked_certificates_and_removed_nodes_are_rejected() {
        let access = RevocationList {
            revoked_clients: BTreeSet::from(["eve".to_string()]),
            revoked_serials: BTreeSet::from([Serial(7)]),
            removed_nodes: BTreeSet::from([NodeId(3)]),
        };
        let client = |name: &str| Principal::Client { name: name.to_string() };
        for (principal, serial, expected) in [
            (client("eve"), 1, Some(RejectReason::Revoked)),
            (client("ana"), 7, Some(RejectReason::Revoked)),
            (client("ana"), 1, None),
            (Principal::Node(NodeId(3)), 1, Some(RejectReason::Removed)),
            (Principal::Node(NodeId(3)), 7, Some(RejectReason::Removed)),
            (Principal::Node(NodeId(2)), 7, Some(RejectReason::Revoked)),
            (Principal::Node(NodeId(2)), 1, None),
        ] {
            assert_eq!(access.reject_reason(&principal, Serial(serial)), expected, "{principal} {serial}");
            assert_eq!(RevocationList::default().reject_reason(&principal, Serial(serial)), None);
        }
    }
}
