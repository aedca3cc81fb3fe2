//! The state of the tables that reads, snapshots and backups use.

use outboard_state::state_machine::Published;
use std::sync::{Arc, Mutex, PoisonError};

/// The latest state for queries and snapshots. The apply worker writes it, and all others read it.
#[derive(Clone)]
pub(crate) struct PublishedState(Arc<Mutex<Published>>);

impl PublishedState {
    pub(crate) fn new(published: Published) -> PublishedState {
        PublishedState(Arc::new(Mutex::new(published)))
    }

    pub(crate) fn put(&self, published: Published) {
        // The old state is dropped after the lock is released, because dropping the last reference
        // to a view can take time.
        let old = std::mem::replace(&mut *self.lock(), published);
        drop(old);
    }

    pub(crate) fn get(&self) -> Published {
        self.lock().clone()
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Published> {
        // The value is only ever replaced as a whole, so it is valid even if a thread panicked.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
