//! What commands can learn about the connections of all threads.

use crate::access::user::UserId;
use crate::protocol::stream::Address;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;

/// The open connections, without a way to lock one: a command runs while its own is locked.
pub(crate) trait Clients: Send + Sync {
    fn count(&self) -> usize;
    /// Returns the number of connections of each thread.
    fn counts(&self) -> Vec<usize>;
    fn has(&self, id: u64) -> bool;
}

/// The type of a connection, as Redis names it.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug, Serialize, Deserialize)]
pub(crate) enum ClientType {
    Normal,
    Subscriber,
    /// A master or a replica, which no connection is.
    Replication,
}

/// The facts by which commands select a connection.
#[derive(Copy, Clone, Debug)]
pub(crate) struct ClientFacts {
    pub(crate) id: u64,
    pub(crate) kind: ClientType,
    pub(crate) user: Option<UserId>,
    pub(crate) peer: Address,
    pub(crate) local: Address,
    pub(crate) age: Duration,
}

/// The connections that CLIENT LIST shows, or CLIENT KILL closes. The default is all.
#[derive(Clone, Eq, PartialEq, Ord, PartialOrd, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Wanted {
    pub(crate) ids: Option<BTreeSet<u64>>,
    pub(crate) except_id: Option<u64>,
    pub(crate) kind: Option<ClientType>,
    pub(crate) user: Option<UserId>,
    /// The addresses as text, which need not be valid.
    pub(crate) peer: Option<String>,
    pub(crate) local: Option<String>,
    pub(crate) age_min: Duration,
}

impl Wanted {
    pub(crate) fn has(&self, client: &ClientFacts) -> bool {
        let is_at = |wanted: &Option<String>, address: Address| wanted.as_ref().is_none_or(|text| address.is(text));
        self.ids.as_ref().is_none_or(|ids| ids.contains(&client.id))
            && self.except_id != Some(client.id)
            && self.kind.is_none_or(|kind| kind == client.kind)
            && (self.user.is_none() || self.user == client.user)
            && is_at(&self.peer, client.peer)
            && is_at(&self.local, client.local)
            && client.age >= self.age_min
    }
}

/// The reply that CLIENT KILL gives.
#[derive(Copy, Clone, Debug)]
pub(crate) enum KillReply {
    /// The old form: OK, or an error if there is no such connection.
    Status,
    Count,
}
