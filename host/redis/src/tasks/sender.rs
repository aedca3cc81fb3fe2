//! Hands messages to the connections of one thread that have subscribed to them, in short turns.
//!
//! If the memory for replies runs short, the sender waits until clients have read, or until those
//! that do not read have been disconnected.

use super::reclaim::free_reply_memory;
use crate::connection::control::Pushed;
use crate::features::subscriptions::message::Message;
use crate::features::subscriptions::{Audience, SHARD_PREFIX, Search, Topic};
use crate::worker::Worker;
use bytes::Bytes;
use outboard_access::Access;
use outboard_wire::limits::redis::{MEMORY_WAIT_TIMEOUT, TURN_TIME};
use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::task::Waker;
use std::time::{Duration, Instant};

/// Maximum time for which messages are collected before they are written. Writing each one at once
/// would take a system call for every message and subscriber.
const COLLECT_TIME_MAX: Duration = Duration::from_millis(10);
/// Pause before the sender looks again whether there is room.
const ROOM_PAUSE: Duration = Duration::from_millis(1);

/// Sends messages. The last ones are written when it is dropped.
pub(crate) struct Sender<'a> {
    worker: &'a Worker,
    turn_began: Instant,
    /// The tasks of the connections with new messages, and when the first one came.
    unwritten: Vec<Waker>,
    unwritten_since: Instant,
    /// While there is no room: since when, and when memory was last freed.
    waiting: Option<(Instant, Instant)>,
}

impl<'a> Sender<'a> {
    pub(crate) fn new(worker: &'a Worker) -> Sender<'a> {
        let now = Instant::now();
        Sender { worker, turn_began: now, unwritten: Vec::new(), unwritten_since: now, waiting: None }
    }

    /// Sends a message to the subscriptions that are older than the log entry `index`.
    pub(crate) async fn publish(&mut self, index: u64, channel: &[u8], text: &[u8]) {
        let Some(channel) = channel.strip_prefix(SHARD_PREFIX) else {
            return self.send(index, channel, text, Audience::of(channel)).await;
        };
        let worker = self.worker;
        let message = LazyCell::new(|| Message::new(&worker.listener.shared.long_messages, &[channel, text], false));
        let push = |id| {
            if worker.may_receive(id, channel, text) {
                worker.push_message(id, &[b"smessage"], &message)
            } else {
                Pushed::Done(None)
            }
        };
        self.push_each(Topic::Shard, channel, index, push).await;
    }

    pub(super) async fn send(&mut self, index: u64, channel: &[u8], text: &[u8], audience: Audience) {
        // The listener's own messages belong to no log entry, and are for every user.
        let worker = self.worker;
        let is_meant = |id| index == u64::MAX || worker.may_receive(id, channel, text);
        self.send_to_some(index, channel, text, audience, is_meant).await;
    }

    /// Sends a message to the subscribers whose IDs are meant.
    pub(super) async fn send_to_some(
        &mut self,
        index: u64,
        channel: &[u8],
        text: &[u8],
        audience: Audience,
        is_meant: impl Fn(u64) -> bool,
    ) {
        let worker = self.worker;
        let message = LazyCell::new(|| Message::new(&worker.listener.shared.long_messages, &[channel, text], false));
        let push = |id, head: &[&[u8]]| {
            if is_meant(id) { worker.push_message(id, head, &message) } else { Pushed::Done(None) }
        };
        self.push_each(Topic::Channel, channel, index, |id| push(id, &[b"message"])).await;
        for key in self.search(Topic::Pattern, channel, audience).await {
            let head = [b"pmessage", Topic::Pattern.name(&key)];
            self.push_each(Topic::Pattern, &key, index, |id| push(id, &head)).await;
        }
    }

    /// Sends one client a message that begins with these words.
    pub(super) async fn send_to(&mut self, id: u64, head: &[&[u8]], channel: &[u8], text: &[u8]) {
        let worker = self.worker;
        let message = Message::new(&worker.listener.shared.long_messages, &[channel, text], false);
        while !self.push(|| worker.push_message(id, head, &message)) {
            self.wait_for_room().await;
        }
        self.end_long_turn().await;
    }

    /// Tells the clients that have read these keys that the log entry has changed them.
    pub(super) async fn invalidate_reads(&mut self, index: u64, keys: &[&Bytes]) {
        let worker = self.worker;
        for key in keys {
            let hash = worker.listener.recipients.tracking.hash(key);
            let message = LazyCell::new(|| Message::new(&worker.listener.shared.long_messages, &[key], true));
            let mut start = 0;
            while let Some((reader, id)) = worker.listener.recipients.tracking.next_reader(hash, start, index) {
                if self.push(|| worker.push_changed_keys(id, &[key], Access::ANY, &message)) {
                    worker.listener.recipients.tracking.remove(hash, reader);
                    start = reader + 1;
                    self.end_long_turn().await;
                } else {
                    self.wait_for_room().await;
                }
            }
        }
    }

    /// The same for the clients that have chosen a prefix of these keys.
    pub(super) async fn invalidate_prefixes(&mut self, index: u64, keys: &[&Bytes]) {
        let worker = self.worker;
        let mut by_prefix: BTreeMap<Bytes, Vec<&[u8]>> = BTreeMap::new();
        for key in keys {
            for prefix in self.search(Topic::Prefix, key, Audience::All).await {
                by_prefix.entry(prefix).or_default().push(key);
            }
        }
        for (prefix, keys) in by_prefix {
            let message = Message::new(&worker.listener.shared.long_messages, &keys, true);
            self.push_each(Topic::Prefix, &prefix, index, |id| {
                worker.push_changed_keys(id, &keys, Access::READ, &message)
            })
            .await;
        }
    }

    /// Tells all clients with a cache to empty it.
    pub(crate) async fn invalidate_all(&mut self, index: u64) {
        let worker = self.worker;
        self.push_each(Topic::Flush, b"", index, |id| worker.push_invalidation(id, None)).await;
    }

    /// Tells one client to empty its cache.
    pub(crate) async fn invalidate_all_of(&mut self, id: u64) {
        let worker = self.worker;
        while !self.push(|| worker.push_invalidation(id, None)) {
            self.wait_for_room().await;
        }
    }

    /// Returns the keys of all patterns or prefixes that fit a name.
    async fn search(&mut self, topic: Topic, name: &[u8], audience: Audience) -> Vec<Bytes> {
        let mut search = Search::new();
        let mut keys = Vec::new();
        while self.worker.listener.recipients.subscriptions.has(topic) && !search.is_over() {
            self.worker
                .listener
                .recipients
                .subscriptions
                .search(topic, name, audience, &mut search, |key, _| keys.push(key.clone()));
            self.end_long_turn().await;
        }
        keys
    }

    /// Calls `push` for each subscriber. A subscription may end during a pause, so each is looked
    /// up just before its use.
    async fn push_each(&mut self, topic: Topic, key: &[u8], index: u64, push: impl Fn(u64) -> Pushed) {
        let mut start = 0;
        while let Some(id) = self.worker.listener.recipients.subscriptions.next_subscriber(topic, key, start, index) {
            start = if self.try_push(|| push(id)).await { id + 1 } else { id };
        }
        self.end_long_turn().await;
    }

    /// Pushes a message, or returns false after waiting a moment for room.
    pub(super) async fn try_push(&mut self, push: impl FnOnce() -> Pushed) -> bool {
        let is_done = self.push(push);
        if is_done {
            self.end_long_turn().await;
        } else {
            self.wait_for_room().await;
        }
        is_done
    }

    /// Returns false if there is no room for the message now.
    fn push(&mut self, push: impl FnOnce() -> Pushed) -> bool {
        let Pushed::Done(task) = push() else { return false };
        self.waiting = None;
        if self.unwritten.is_empty() {
            self.unwritten_since = self.turn_began;
        }
        self.unwritten.extend(task);
        true
    }

    pub(super) async fn end_long_turn(&mut self) {
        let now = Instant::now();
        if now - self.turn_began >= TURN_TIME {
            if now - self.unwritten_since >= COLLECT_TIME_MAX {
                self.write();
            }
            tokio::task::yield_now().await;
            self.turn_began = Instant::now();
        }
    }

    async fn wait_for_room(&mut self) {
        self.write();
        tokio::time::sleep(ROOM_PAUSE).await;
        let now = Instant::now();
        self.turn_began = now;
        let (began, freed) = self.waiting.get_or_insert((now, now));
        if now - *freed >= MEMORY_WAIT_TIMEOUT {
            *freed = now;
            free_reply_memory(self.worker, now, now - *began);
        }
    }

    fn write(&mut self) {
        self.unwritten.drain(..).for_each(Waker::wake);
    }
}

impl Drop for Sender<'_> {
    fn drop(&mut self) {
        self.write();
    }
}
