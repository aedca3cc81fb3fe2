//! What commands can learn about the connections of all threads.

use std::collections::BTreeSet;

/// The open connections, without a way to lock one: a command runs while its own is locked.
pub(crate) trait Clients: Send + Sync {
    fn count(&self) -> usize;
    /// Returns the number of connections of each thread.
    fn counts(&self) -> Vec<usize>;
    fn has(&self, id: u64) -> bool;
}

/// The connections that CLIENT LIST shows.
#[derive(Debug)]
pub(crate) enum Wanted {
    All,
    /// None. Every connection has the type `normal`, so the other types match nothing.
    None,
    Ids(BTreeSet<u64>),
}
