//! The encoded end of a message, which is the same for all its receivers.
//!
//! A long message is in memory once, whichever threads its receivers are on. It counts towards the
//! memory for replies from when the first connection takes it until the last one has written it.
//! One that waits for room does not count, so two threads never wait for each other's message.

use crate::lock::Lock;
use crate::memory::MemoryQuota;
use bytes::Bytes;
use outboard_resp::{Protocol, Writer};
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Weak};

/// Size from which connections share the end of a message instead of copying it, in bytes.
const SHARED_BYTES_MIN: usize = 2 << 10;
/// Number of bytes at each end of a long message that its hash covers.
const HASHED_BYTES: usize = 256;

/// The encoded end of a message.
pub(crate) enum Message {
    /// Each connection copies it.
    Short(Vec<u8>),
    Long(LongMessage),
}

impl Message {
    /// Encodes these strings, as the elements of an array or on their own.
    pub(crate) fn new(all: &Arc<LongMessages>, strings: &[&[u8]], is_array: bool) -> Message {
        let mut bytes = Vec::with_capacity(strings.iter().map(|string| string.len() + 12).sum::<usize>() + 12);
        let mut writer = Writer::new(&mut bytes, Protocol::Resp2);
        if is_array {
            writer.array(strings.len());
        }
        strings.iter().for_each(|string| writer.bulk(string));
        Message::encoded(all, bytes)
    }

    /// Takes bytes that are encoded already.
    pub(crate) fn encoded(all: &Arc<LongMessages>, bytes: Vec<u8>) -> Message {
        if bytes.len() < SHARED_BYTES_MIN { Message::Short(bytes) } else { Message::Long(all.find_or_add(bytes)) }
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        match self {
            Message::Short(bytes) => bytes,
            Message::Long(message) => message.as_ref(),
        }
    }
}

/// A message that connections share.
#[derive(Clone)]
pub(crate) struct LongMessage(Arc<Stored>);

impl LongMessage {
    /// Returns the bytes for a connection, or `None` if there is no memory for them now.
    pub(crate) fn share(&self) -> Option<Bytes> {
        let Stored { bytes, is_counted, all, .. } = &*self.0;
        let mut is_counted = is_counted.lock();
        *is_counted = *is_counted || all.quota.take_unless_short(bytes.len());
        is_counted.then(|| Bytes::from_owner(self.clone()))
    }
}

impl AsRef<[u8]> for LongMessage {
    fn as_ref(&self) -> &[u8] {
        &self.0.bytes
    }
}

struct Stored {
    bytes: Vec<u8>,
    hash: u64,
    is_counted: Lock<bool>,
    all: Arc<LongMessages>,
}

impl Drop for Stored {
    fn drop(&mut self) {
        if *self.is_counted.lock() {
            self.all.quota.change(self.bytes.len(), 0);
        }
        let mut by_hash = self.all.by_hash.lock();
        if by_hash.get(&self.hash).is_some_and(|listed| listed.strong_count() == 0) {
            by_hash.remove(&self.hash);
        }
    }
}

/// The long messages that some thread still holds.
pub(crate) struct LongMessages {
    by_hash: Lock<BTreeMap<u64, Weak<Stored>>>,
    hasher: RandomState,
    quota: Arc<MemoryQuota>,
}

impl LongMessages {
    pub(crate) fn new(quota: Arc<MemoryQuota>) -> LongMessages {
        LongMessages { by_hash: Lock::default(), hasher: RandomState::new(), quota }
    }

    /// Of different messages with one hash, threads find only the latest.
    fn find_or_add(self: &Arc<Self>, bytes: Vec<u8>) -> LongMessage {
        let hash = self.hasher.hash_one((bytes.len(), &bytes[..HASHED_BYTES], &bytes[bytes.len() - HASHED_BYTES..]));
        let new = Arc::new(Stored { bytes, hash, is_counted: Lock::new(false), all: self.clone() });
        let mut by_hash = self.by_hash.lock();
        let listed = by_hash.entry(hash).or_default();
        let Some(known) = listed.upgrade() else {
            *listed = Arc::downgrade(&new);
            return LongMessage(new);
        };
        // Comparing takes long, and dropping a message takes this lock.
        drop(by_hash);
        if known.bytes == new.bytes {
            return LongMessage(known);
        }
        self.by_hash.lock().insert(hash, Arc::downgrade(&new));
        LongMessage(new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BYTES: usize = 400 << 10;

    fn messages() -> Arc<LongMessages> {
        Arc::new(LongMessages::new(Arc::new(MemoryQuota::new(1 << 20))))
    }

    /// All of them have the same hash.
    fn message(all: &Arc<LongMessages>, middle: u8) -> LongMessage {
        let mut bytes = vec![0; BYTES];
        bytes[BYTES / 2] = middle;
        all.find_or_add(bytes)
    }

    #[test]
    fn equal_messages_count_once_until_the_last_connection_has_written_them() {
        let all = messages();
        let mut unwritten: Vec<_> = (0..8).map(|_| message(&all, 1).share().expect("it counts once")).collect();
        unwritten.truncate(1);
        assert_eq!(all.quota.used(), BYTES);
        unwritten.clear();
        assert!(all.quota.used() == 0 && all.by_hash.lock().is_empty());
    }

    #[test]
    fn different_messages_stay_apart_and_one_without_room_waits_uncounted() {
        let all = messages();
        let [first, second] = [1, 2].map(|middle| message(&all, middle).share().expect("there is room"));
        assert_eq!((first[BYTES / 2], second[BYTES / 2]), (1, 2));
        let third = message(&all, 3);
        assert!(third.share().is_none() && all.quota.used() == 2 * BYTES);
        drop(first);
        assert_eq!(third.share().expect("there is room now")[BYTES / 2], 3);
        drop((second, third));
        assert!(all.quota.used() == 0 && all.by_hash.lock().is_empty());
    }
}
