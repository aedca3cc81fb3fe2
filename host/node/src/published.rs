//! The state of the tables that reads, snapshots and backups use.

use outboard_state::state_machine::Published;
use std::sync::{Arc, PoisonError, RwLock};

/// The latest state for queries and snapshots. The apply worker writes it, and all others read it.
/// It is only ever replaced as a whole, so it is valid even if a thread has panicked.
#[derive(Clone)]
pub(crate) struct PublishedState(Arc<RwLock<Published>>);

impl PublishedState {
    pub(crate) fn new(published: Published) -> PublishedState {
        PublishedState(Arc::new(RwLock::new(published)))
    }

    pub(crate) fn put(&self, published: Published) {
        // The old state is dropped after the lock is released, because dropping the last reference
        // to a view can take time.
        let old = std::mem::replace(&mut *self.0.write().unwrap_or_else(PoisonError::into_inner), published);
        drop(old);
    }

    pub(crate) fn get(&self) -> Published {
        self.0.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Lends the state to a thread that must neither wait for it nor drop its last reference. The
    /// next state waits for `read`. Returns `None` if that state is arriving right now.
    pub(crate) fn try_lend<T>(&self, read: impl FnOnce(&Published) -> T) -> Option<T> {
        self.0.try_read().ok().map(|published| read(&published))
    }
}
