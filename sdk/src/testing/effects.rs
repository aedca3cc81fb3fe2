//! What a command does apart from its writes and its reply.

use std::sync::OnceLock;

use crate::waiting::Wait;

/// What a command has reported to the node, each in its order.
#[derive(Clone, Default, Debug)]
#[non_exhaustive]
pub struct Effects {
    /// Database, event and key of each [`Store::notify`](crate::Store::notify).
    pub events: Vec<(u32, String, Vec<u8>)>,
    /// The database of each [`Store::notify_all`](crate::Store::notify_all).
    pub changed_databases: Vec<u32>,
    /// Database and words of each [`Store::audit`](crate::Store::audit).
    pub audited: Vec<(u32, Vec<Vec<u8>>)>,
    /// Channel and text of each [`Store::publish`](crate::Store::publish).
    pub messages: Vec<(Vec<u8>, Vec<u8>)>,
    /// Database, key and count of each [`Store::wake`](crate::Store::wake).
    pub wakes: Vec<(u32, Vec<u8>, u32)>,
    /// Database and command of each [`Store::return_if_undelivered`](crate::Store::return_if_undelivered).
    pub returns: Vec<(u32, crate::Undo)>,
    pub(super) wait: OnceLock<Wait>,
}

impl Effects {
    /// What the client would wait for.
    pub fn wait(&self) -> Option<&Wait> {
        self.wait.get()
    }
}
