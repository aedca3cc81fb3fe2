//! The replies that this node keeps for its own clients.
//!
//! A session keeps only short replies, so the leader cannot always answer a request that is sent
//! again. But the node that holds the client applies the entry too. It registers the request here,
//! and the state machine leaves the reply, whatever its size. Nothing here is replicated.

use outboard_wire::client::{Owner, RequestId, Response};
use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};

/// The requests for which somebody waits on this node. The core and the state machine share it.
#[derive(Default)]
pub struct AwaitedReplies {
    slots: Mutex<HashMap<Key, Weak<Slot>>>,
    /// Number of slots, so that the state machine usually needs no lock.
    count: AtomicUsize,
}

/// The session, the sequence number and the owner of a request.
type Key = (u64, u64, Owner);

struct Slot {
    all: Arc<AwaitedReplies>,
    key: Key,
    response: OnceLock<Response>,
}

/// Receives the outcome of one request. It stays registered until the last clone is dropped.
#[derive(Clone)]
pub struct AwaitedReply(Arc<Slot>);

impl AwaitedReplies {
    /// Registers a request. All attempts at it share the reply.
    pub fn expect(self: &Arc<Self>, id: RequestId, owner: &Owner) -> AwaitedReply {
        let key = (id.session, id.sequence, owner.clone());
        let mut slots = self.lock();
        if let Some(slot) = slots.get(&key).and_then(Weak::upgrade) {
            return AwaitedReply(slot);
        }
        let slot = Arc::new(Slot { all: self.clone(), key: key.clone(), response: OnceLock::new() });
        slots.insert(key, Arc::downgrade(&slot));
        self.count.store(slots.len(), Ordering::Release);
        AwaitedReply(slot)
    }

    /// The place for the reply to a request, if somebody waits for it.
    pub(crate) fn find(&self, id: RequestId, owner: &Owner) -> Option<AwaitedReply> {
        if self.count.load(Ordering::Acquire) == 0 {
            return None;
        }
        self.lock().get(&(id.session, id.sequence, owner.clone())).and_then(Weak::upgrade).map(AwaitedReply)
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Key, Weak<Slot>>> {
        self.slots.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl AwaitedReply {
    /// The outcome of the request, once this node has applied it.
    pub fn get(&self) -> Option<&Response> {
        self.0.response.get()
    }

    /// Leaves the outcome. That of a later copy of the request is ignored.
    pub(crate) fn set(&self, response: Response) {
        self.0.response.get_or_init(|| response);
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut slots = self.all.lock();
        // Another attempt may have registered the request again.
        if slots.get(&self.key).is_some_and(|slot| slot.strong_count() == 0) {
            slots.remove(&self.key);
            self.all.count.store(slots.len(), Ordering::Release);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_outcome_reaches_all_attempts_of_its_owner_and_nothing_is_kept_afterwards() {
        let all = Arc::new(AwaitedReplies::default());
        let id = RequestId { session: 4, sequence: 9, acked_below: 0 };
        let (first, second) = (all.expect(id, &Owner::Node(1)), all.expect(id, &Owner::Node(1)));
        let stranger = all.expect(id, &Owner::Client("eve".into()));
        drop(first);
        for response in [Response::Done, Response::ReplyEvicted] {
            all.find(id, &Owner::Node(1)).expect("an attempt waits").set(response);
        }
        assert_eq!((second.get(), stranger.get()), (Some(&Response::Done), None));
        drop((second, stranger));
        assert!(all.find(id, &Owner::Node(1)).is_none() && all.lock().is_empty());
    }
}
