//! Which connections are subscribed to what.
//!
//! PUBLISH is a log entry, and so is every write. All nodes therefore see messages and changes of
//! keys in the same order. While there are subscribers, the listener follows the changes that its
//! node applies, and turns each into messages (`tasks/follow`): those of PUBLISH, Redis' keyspace
//! notifications, and invalidations for clients with a cache.
//!
//! The tables are those of all threads, so that counts and lists are complete. Each thread that has
//! subscribers follows the changes itself and writes only to its own connections.
//!
//! Subscriptions last for any time, so they have a memory budget of their own. Every search
//! continues from a name or an ID, so that it can pause while the tables change.

pub(crate) mod arrival;
pub(crate) mod event_mask;
pub(crate) mod events;
pub(crate) mod message;
pub(crate) mod survey;
pub(crate) mod unread;
pub(crate) mod unreported;

use crate::lock::Lock;
use crate::memory::{Claim, MemoryQuota};
use crate::protocol::glob::{fits_exactly, literal_prefix, match_cost};
use arrival::Arrivals;
use bytes::Bytes;
use event_mask::EventMask;
use outboard_wire::limits::redis::SUBSCRIPTION_BYTES_MAX;
use outboard_wire::subscribers::{KEY_CHANNELS, LISTED_NAME_BYTES_MAX, Subject};
use std::cell::Cell;
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use tokio::sync::Notify;
use unreported::Unreported;

pub(crate) use outboard_wire::subscribers::SHARD_PREFIX;

/// Memory for each subscription in addition to its name, in bytes.
const OVERHEAD: usize = 400;
/// Maximum memory of one connection's subscriptions with any budget, in bytes. They are all removed in
/// the turn in which the connection ends.
const CONNECTION_BYTES_MAX: usize = 64 << 20;
/// Number of bytes after which a search pauses.
pub(crate) const STEP_BYTES: usize = 128 << 10;

/// What a subscription names.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Topic {
    Channel,
    Pattern,
    /// A channel of SSUBSCRIBE.
    Shard,
    /// The keys with a prefix, for CLIENT TRACKING with BCAST.
    Prefix,
    /// Changes of all keys, for CLIENT TRACKING. The name is empty.
    Flush,
}

impl Topic {
    const ALL: [Topic; 5] = [Topic::Channel, Topic::Pattern, Topic::Shard, Topic::Prefix, Topic::Flush];
    /// The topics of SUBSCRIBE and its relatives.
    pub(crate) const OF_MESSAGES: [Topic; 3] = [Topic::Channel, Topic::Pattern, Topic::Shard];

    /// Returns the key of a name in the tables. It is a copy, so that it does not keep the buffer
    /// of a request alive. The key of a pattern or prefix begins with two bytes for the length of
    /// its literal prefix, so that those which can fit a name are found without trying the others.
    fn key(self, name: &[u8]) -> Bytes {
        let literal = match self {
            Topic::Channel | Topic::Shard | Topic::Flush => return Bytes::copy_from_slice(name),
            Topic::Pattern => literal_prefix(name),
            Topic::Prefix => name,
        };
        [&length_bytes(literal.len()), name].concat().into()
    }

    /// Returns what the cluster counts the subscribers of a name under, if they get messages.
    fn subject(self, name: &[u8]) -> Option<Subject> {
        match self {
            Topic::Channel | Topic::Shard if self.prefix().len() + name.len() <= LISTED_NAME_BYTES_MAX => {
                Some(Subject::NamedChannel([self.prefix(), name].concat().into()))
            }
            Topic::Channel | Topic::Shard => {
                Some(Subject::Channel(blake3::Hasher::new().update(self.prefix()).update(name).finalize().into()))
            }
            Topic::Pattern => Some(Subject::Pattern(Bytes::copy_from_slice(name))),
            Topic::Prefix | Topic::Flush => None,
        }
    }

    /// Returns what precedes the name of a channel in the log.
    fn prefix(self) -> &'static [u8] {
        if self == Topic::Shard { SHARD_PREFIX } else { b"" }
    }

    /// The opposite of [`Topic::key`].
    pub(crate) fn name(self, key: &[u8]) -> &[u8] {
        if matches!(self, Topic::Pattern | Topic::Prefix) { &key[2..] } else { key }
    }
}

fn length_bytes(length: usize) -> [u8; 2] {
    u16::try_from(length).unwrap_or(u16::MAX).to_be_bytes()
}

/// Which of the patterns that fit a channel get a message.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Audience {
    All,
    /// Those that begin with [`KEY_CHANNELS`].
    AboutKeys,
}

impl Audience {
    /// Returns the audience of PUBLISH.
    pub(crate) fn of(channel: &[u8]) -> Audience {
        if channel.starts_with(KEY_CHANNELS) { Audience::AboutKeys } else { Audience::All }
    }
}

/// The subscriptions of one connection.
#[derive(Debug, Default)]
pub(crate) struct Subscribed {
    /// No message of the connection's own writes up to this index is still to come.
    pub(crate) sent_upto: u64,
    /// The keys, by topic. Most connections have none.
    keys: Option<Box<[BTreeSet<Bytes>; Topic::ALL.len()]>>,
    /// The memory that they use, in bytes.
    bytes: usize,
}

impl Subscribed {
    pub(crate) fn count_of(&self, topic: Topic) -> usize {
        self.keys.as_ref().map_or(0, |keys| keys[topic as usize].len())
    }

    pub(crate) fn has(&self, topic: Topic, name: &[u8]) -> bool {
        self.keys.as_ref().is_some_and(|keys| keys[topic as usize].contains(&topic.key(name)))
    }

    /// Returns the number of subscriptions to channels and patterns.
    pub(crate) fn count(&self) -> usize {
        Topic::OF_MESSAGES.iter().map(|topic| self.count_of(*topic)).sum()
    }

    pub(crate) fn names(&self, topic: Topic) -> Vec<Bytes> {
        let keys = self.keys.iter().flat_map(|keys| &keys[topic as usize]);
        keys.map(|key| key.slice_ref(topic.name(key))).collect()
    }

    /// Returns the memory that the subscriptions use, in bytes.
    pub(crate) fn held_bytes(&self) -> usize {
        self.bytes
    }

    /// Returns how much more memory they would use with these names, in bytes.
    fn bytes_for(&self, topic: Topic, names: &[Bytes]) -> usize {
        let mut keys: BTreeSet<Bytes> = names.iter().map(|name| topic.key(name)).collect();
        keys.retain(|key| self.keys.as_ref().is_none_or(|known| !known[topic as usize].contains(key)));
        keys.iter().map(|key| key.len() + OVERHEAD).sum()
    }
}

/// When a subscription begins, and whether PUBLISH counts it.
#[derive(Copy, Clone, Debug)]
pub(crate) struct Terms {
    /// The index of the first log entry that concerns it.
    from: u64,
    /// False if the key patterns of its user may bar a message. A publisher may wait for an answer
    /// from each receiver, so too low a count is the lesser harm.
    pub(crate) is_counted: bool,
}

impl Terms {
    /// `applied` is the last entry that the node has applied.
    pub(crate) fn after(applied: u64) -> Terms {
        Terms { from: applied + 1, is_counted: true }
    }
}

/// The connections that are subscribed to one name.
#[derive(Default)]
pub(crate) struct Subscribers {
    /// By thread and ID.
    all: BTreeMap<(usize, u64), Terms>,
    counted: usize,
}

/// The subscribers by the keys of one topic.
type Table = BTreeMap<Bytes, Subscribers>;

/// The subscriptions of all threads.
pub(crate) struct SubscriptionTables {
    by_topic: [RwLock<Table>; Topic::ALL.len()],
    memory: MemoryQuota,
    /// Maximum memory of one connection's subscriptions, in bytes.
    connection_bytes_max: usize,
    /// What CONFIG SET has chosen for `notify-keyspace-events`.
    mask: Lock<Option<EventMask>>,
    unreported: Unreported,
}

impl SubscriptionTables {
    pub(crate) fn new(bytes_max: usize) -> SubscriptionTables {
        SubscriptionTables {
            by_topic: Default::default(),
            memory: MemoryQuota::new(bytes_max),
            connection_bytes_max: (bytes_max / 2).clamp(SUBSCRIPTION_BYTES_MAX, CONNECTION_BYTES_MAX),
            mask: Lock::default(),
            unreported: Unreported::default(),
        }
    }

    // Like the other locks, these ignore poisoning.
    fn read(&self, topic: Topic) -> RwLockReadGuard<'_, Table> {
        self.by_topic[topic as usize].read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self, topic: Topic) -> RwLockWriteGuard<'_, Table> {
        self.by_topic[topic as usize].write().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The subscriptions, as one thread uses them.
pub(crate) struct Subscriptions {
    tables: Arc<SubscriptionTables>,
    thread: usize,
    /// Number of this thread's subscriptions, by topic.
    own: [Cell<usize>; Topic::ALL.len()],
    /// Number of those whose names begin with [`KEY_CHANNELS`].
    about_keys: Cell<usize>,
    /// Index of the first log entry that concerns them.
    from: Cell<u64>,
    has_begun: Notify,
    /// Index of the first log entry whose messages this thread may not have sent.
    pub(crate) unsent: Cell<u64>,
    pub(crate) arrivals: Arrivals,
}

/// Where a search for the patterns or prefixes that fit a name continues.
#[derive(Debug)]
pub(crate) struct Search(Option<Bound<Vec<u8>>>);

impl Search {
    pub(crate) fn new() -> Search {
        Search(Some(Bound::Unbounded))
    }

    pub(crate) fn is_over(&self) -> bool {
        self.0.is_none()
    }
}

/// A count of the subscriptions that get a message, which may take several turns.
#[derive(Debug, Default)]
pub(crate) struct ReceiverCount {
    /// Set while the count needs another turn: its search, and the receivers so far.
    unfinished: Option<Box<(Search, usize)>>,
    /// The result of the last count that has ended.
    pub(crate) total: usize,
}

impl ReceiverCount {
    /// Forgets a count whose command is not executed.
    pub(crate) fn cancel(&mut self) {
        self.unfinished = None;
    }
}

impl Subscriptions {
    pub(crate) fn new(tables: Arc<SubscriptionTables>, thread: usize) -> Subscriptions {
        Subscriptions {
            tables,
            thread,
            own: Default::default(),
            about_keys: Cell::new(0),
            from: Cell::new(0),
            has_begun: Notify::new(),
            unsent: Cell::new(0),
            arrivals: Arrivals::default(),
        }
    }

    pub(crate) fn memory(&self) -> &MemoryQuota {
        &self.tables.memory
    }

    pub(crate) fn unreported(&self) -> &Unreported {
        &self.tables.unreported
    }

    /// Notes the subscribers of some names from the key `start` on as unreported. Returns the key
    /// at which to continue, or `None` at the end.
    pub(crate) fn report_again(&self, topic: Topic, start: &[u8]) -> Option<Bytes> {
        let table = self.tables.read(topic);
        let mut bytes = 0;
        for (key, subscribers) in table.range::<[u8], _>((Bound::Included(start), Bound::Unbounded)) {
            if bytes >= STEP_BYTES {
                return Some(key.clone());
            }
            bytes += key.len() + OVERHEAD;
            self.unreported().on_change(topic.subject(topic.name(key))?, 0, subscribers.counted);
        }
        None
    }

    /// Returns what CONFIG SET has chosen for `notify-keyspace-events`.
    pub(crate) fn mask(&self) -> Option<EventMask> {
        *self.tables.mask.lock()
    }

    pub(crate) fn set_mask(&self, mask: EventMask) {
        *self.tables.mask.lock() = Some(mask);
    }

    /// Adds a subscription of a connection of this thread, unless it has it already. Returns the
    /// additional memory, in bytes.
    pub(crate) fn add(&self, subscribed: &mut Subscribed, id: u64, topic: Topic, name: &[u8], terms: Terms) -> usize {
        let key = topic.key(name);
        if !subscribed.keys.get_or_insert_default()[topic as usize].insert(key.clone()) {
            return 0;
        }
        let bytes = key.len() + OVERHEAD;
        subscribed.bytes += bytes;
        self.memory().change(0, bytes);
        self.about_keys.update(|count| count + usize::from(name.starts_with(KEY_CHANNELS)));
        if self.is_empty() {
            self.from.set(terms.from);
            self.has_begun.notify_one();
        }
        self.own[topic as usize].update(|count| count + 1);
        let subject = topic.subject(name);
        let mut table = self.tables.write(topic);
        let subscribers = table.entry(key).or_default();
        subscribers.all.insert((self.thread, id), terms);
        subscribers.counted += usize::from(terms.is_counted);
        if let Some(subject) = subject.filter(|_| terms.is_counted) {
            self.unreported().on_change(subject, subscribers.counted - 1, subscribers.counted);
        }
        bytes
    }

    /// Keeps the entries up to `index` from a subscription of a connection of this thread, if it still has it.
    pub(crate) fn begin_after(&self, id: u64, topic: Topic, name: &[u8], index: u64) {
        let mut table = self.tables.write(topic);
        if let Some(terms) = table.get_mut(&topic.key(name)).and_then(|it| it.all.get_mut(&(self.thread, id))) {
            terms.from = terms.from.max(index + 1);
        }
    }

    /// Removes a subscription of a connection of this thread, if it has it.
    pub(crate) fn remove(&self, subscribed: &mut Subscribed, id: u64, topic: Topic, name: &[u8]) {
        let key = topic.key(name);
        if !subscribed.keys.as_mut().is_some_and(|keys| keys[topic as usize].remove(&key)) {
            return;
        }
        subscribed.bytes -= key.len() + OVERHEAD;
        self.memory().change(key.len() + OVERHEAD, 0);
        self.about_keys.update(|count| count - usize::from(name.starts_with(KEY_CHANNELS)));
        self.own[topic as usize].update(|count| count - 1);
        let subject = topic.subject(name);
        let mut table = self.tables.write(topic);
        let subscribers = table.get_mut(&key).expect("the subscription was added");
        let was_counted = subscribers.all.remove(&(self.thread, id)).is_some_and(|terms| terms.is_counted);
        subscribers.counted -= usize::from(was_counted);
        if let Some(subject) = subject.filter(|_| was_counted) {
            self.unreported().on_change(subject, subscribers.counted + 1, subscribers.counted);
        }
        if subscribers.all.is_empty() {
            table.remove(&key);
        }
    }

    /// Removes the connection's subscriptions with one topic or, with `None`, with any.
    pub(crate) fn remove_all(&self, subscribed: &mut Subscribed, id: u64, only: Option<Topic>) {
        for topic in Topic::ALL.into_iter().filter(|topic| only.is_none_or(|only| only == *topic)) {
            subscribed.names(topic).iter().for_each(|name| self.remove(subscribed, id, topic, name));
        }
    }

    /// Lets this thread begin with the next entry that the node applies, even if its first
    /// subscription begins later.
    pub(crate) fn follow_after(&self, applied: u64) {
        self.from.update(|from| from.min(applied + 1));
    }

    /// Waits for the first subscription of this thread, and returns the index of the first log
    /// entry that concerns it.
    pub(crate) async fn until_first(&self) -> u64 {
        self.has_begun.notified().await;
        self.from.get()
    }

    /// Returns whether a subscription of this thread may get messages about keys.
    pub(crate) fn wants_keys(&self) -> bool {
        self.about_keys.get() > 0 || self.has(Topic::Pattern) && self.mask().is_some()
    }

    /// Claims the memory for more subscriptions of a connection, or returns the error.
    pub(crate) fn claim_room(
        &self,
        subscribed: &Subscribed,
        topic: Topic,
        names: &[Bytes],
    ) -> Result<Claim<'_>, String> {
        let (held, more) = (subscribed.held_bytes(), subscribed.bytes_for(topic, names));
        if held + more > self.tables.connection_bytes_max {
            let can_rise = self.tables.connection_bytes_max < CONNECTION_BYTES_MAX;
            let remedy = if can_rise { ", or start the node with more --memory" } else { "" };
            return Err(format!(
                "ERR the subscriptions of this connection are too long; use several connections{remedy}"
            ));
        }
        // Repeating a subscription is always allowed.
        let claim = self.memory().claim(if more > 0 { held } else { 0 }, more);
        claim.ok_or_else(|| "ERR this node has no memory for more subscriptions; end some, or use another node".into())
    }

    /// Returns whether this thread has a subscription with this topic.
    pub(crate) fn has(&self, topic: Topic) -> bool {
        self.own[topic as usize].get() > 0
    }

    /// Returns whether this thread has no subscription.
    pub(crate) fn is_empty(&self) -> bool {
        !Topic::ALL.into_iter().any(|topic| self.has(topic))
    }

    /// Returns the number of names with subscribers.
    pub(crate) fn count(&self, topic: Topic) -> usize {
        self.tables.read(topic).len()
    }

    /// Returns the number of connections that are subscribed to a channel by its name.
    pub(crate) fn subscribers(&self, topic: Topic, channel: &[u8]) -> usize {
        self.tables.read(topic).get(channel).map_or(0, |subscribers| subscribers.counted)
    }

    /// Continues to count the receivers of PUBLISH. Returns false if that needs another turn.
    pub(crate) fn count_receivers(&self, channel: &[u8], receivers: &mut ReceiverCount) -> bool {
        let (mut search, mut count) = receivers.unfinished.take().map_or_else(|| (Search::new(), 0), |it| *it);
        if let Some(channel) = channel.strip_prefix(SHARD_PREFIX) {
            receivers.total = self.subscribers(Topic::Shard, channel);
            return true;
        }
        self.search(Topic::Pattern, channel, Audience::of(channel), &mut search, |_, found| count += found.counted);
        if search.is_over() {
            receivers.total = count + self.subscribers(Topic::Channel, channel);
        } else {
            receivers.unfinished = Some(Box::new((search, count)));
        }
        receivers.unfinished.is_none()
    }

    /// Visits some of the channels from `start` on that fit a pattern. Returns the channel at which
    /// to continue, or `None` at the end.
    pub(crate) fn channels(
        &self,
        topic: Topic,
        pattern: &[u8],
        start: &[u8],
        mut found: impl FnMut(&Bytes),
    ) -> Option<Bytes> {
        let prefix = literal_prefix(pattern);
        let table = self.tables.read(topic);
        let from_start = table.range::<[u8], _>((Bound::Included(start.max(prefix)), Bound::Unbounded));
        let mut bytes = 0;
        for (channel, _) in from_start.take_while(|(channel, _)| channel.starts_with(prefix)) {
            if bytes >= STEP_BYTES {
                return Some(channel.clone());
            }
            bytes += match_cost(pattern, channel);
            if fits_exactly(pattern, channel) {
                found(channel);
            }
        }
        None
    }

    /// Visits the keys of some of the patterns or prefixes that fit a name.
    pub(crate) fn search(
        &self,
        topic: Topic,
        name: &[u8],
        audience: Audience,
        search: &mut Search,
        mut found: impl FnMut(&Bytes, &Subscribers),
    ) {
        let table = self.tables.read(topic);
        let mut bytes = 0;
        while let Some(start) = search.0.take() {
            for (key, subscribers) in table.range::<[u8], _>((start.as_ref().map(Vec::as_slice), Bound::Unbounded)) {
                let (length, pattern) = (usize::from(u16::from_be_bytes([key[0], key[1]])), topic.name(key));
                let Some(wanted) = name.get(..length) else { return };
                let next = match pattern[..length].cmp(wanted) {
                    Ordering::Less => [&key[..2], wanted].concat(),
                    Ordering::Greater => length_bytes(length + 1).to_vec(),
                    Ordering::Equal if bytes >= STEP_BYTES => return search.0 = Some(Bound::Included(key.to_vec())),
                    Ordering::Equal => {
                        let is_meant = audience == Audience::All || pattern.starts_with(KEY_CHANNELS);
                        bytes += match_cost(pattern, name);
                        if is_meant && (topic == Topic::Prefix || fits_exactly(pattern, name)) {
                            found(key, subscribers);
                        }
                        continue;
                    }
                };
                search.0 = Some(Bound::Included(next));
                break;
            }
        }
    }

    /// Returns the first ID from `start` on of a connection of this thread whose subscription is
    /// older than the log entry. The listener's own messages have the index `u64::MAX`.
    pub(crate) fn next_subscriber(&self, topic: Topic, key: &[u8], start: u64, index: u64) -> Option<u64> {
        let table = self.has(topic).then(|| self.tables.read(topic))?;
        let mut own = table.get(key)?.all.range((self.thread, start)..=(self.thread, u64::MAX));
        own.find(|(_, terms)| terms.from <= index).map(|((_, id), _)| *id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    fn with(topic: Topic, names: impl IntoIterator<Item = String>) -> (Subscriptions, Subscribed) {
        let (subscriptions, mut subscribed) =
            (Subscriptions::new(Arc::new(SubscriptionTables::new(usize::MAX)), 0), Subscribed::default());
        names
            .into_iter()
            .for_each(|name| _ = subscriptions.add(&mut subscribed, 0, topic, name.as_bytes(), Terms::after(0)));
        (subscriptions, subscribed)
    }

    /// Returns the number of receivers, and of the turns that counting them took.
    fn counted(subscriptions: &Subscriptions, channel: &str) -> (usize, usize) {
        let mut receivers = ReceiverCount::default();
        let turns = (1..).find(|_| subscriptions.count_receivers(channel.as_bytes(), &mut receivers));
        (receivers.total, turns.expect("the count ends"))
    }

    #[test]
    fn patterns_with_another_prefix_are_not_tried_and_the_others_are_tried_in_turns() {
        let (subscriptions, _) = with(Topic::Pattern, (0..10_000).map(|number| format!("user:{number}:*")));
        assert_eq!(counted(&subscriptions, "user:777:mail"), (1, 1));
        let (subscriptions, _) = with(Topic::Pattern, (0..500).map(|number| format!("*b{number}")));
        assert_eq!(counted(&subscriptions, &format!("{}b7", "a".repeat(STEP_BYTES))), (1, 500));
    }

    #[test]
    fn a_connection_gets_half_of_the_memory_within_bounds() {
        let name = |mib: usize| [Bytes::from(vec![b'x'; (mib << 20) - OVERHEAD])];
        for (budget_mib, most_mib) in [(16, 8), (32, 16), (128, 64), (512, 64)] {
            let subscriptions = Subscriptions::new(Arc::new(SubscriptionTables::new(budget_mib << 20)), 0);
            let fits = |mib| subscriptions.claim_room(&Subscribed::default(), Topic::Channel, &name(mib)).is_ok();
            assert_eq!([most_mib, most_mib + 1].map(fits), [true, false], "{budget_mib}");
        }
    }

    #[test]
    fn messages_about_keys_have_to_be_asked_for() {
        let (subscriptions, _) = with(Topic::Pattern, ["*", "__keyspace@0__:*"].map(String::from));
        assert_eq!(counted(&subscriptions, "__keyspace@0__:a").0, 1);
    }

    #[test]
    fn a_subscription_gets_no_older_message_and_keeps_no_request_alive() {
        let (subscriptions, mut subscribed) = with(Topic::Channel, []);
        let request = Bytes::from(vec![b'x'; 1 << 20]);
        subscriptions.add(&mut subscribed, 3, Topic::Channel, &request.slice(..2), Terms::after(5));
        assert!(request.is_unique());
        assert_eq!([5, 6].map(|index| subscriptions.next_subscriber(Topic::Channel, b"xx", 0, index)), [None, Some(3)]);
        subscriptions.remove_all(&mut subscribed, 3, None);
        assert!(subscriptions.is_empty() && subscriptions.memory().used() == 0 && subscribed.held_bytes() == 0);
    }

    proptest! {
        #[test]
        fn a_search_finds_what_trying_every_pattern_finds(
            names in vec("[ab*?\\\\]{0,4}", 0..30),
            text in "[ab*]{0,5}",
        ) {
            let distinct: BTreeSet<&String> = names.iter().collect();
            let (subscriptions, _) = with(Topic::Pattern, names.clone());
            let fitting = distinct.iter().filter(|pattern| fits_exactly(pattern.as_bytes(), text.as_bytes()));
            prop_assert_eq!(counted(&subscriptions, &text).0, fitting.count());
            let (subscriptions, _) = with(Topic::Prefix, names.clone());
            let mut count = 0;
            subscriptions.search(Topic::Prefix, text.as_bytes(), Audience::All, &mut Search::new(), |_, _| count += 1);
            prop_assert_eq!(count, distinct.iter().filter(|prefix| text.starts_with(**prefix)).count());
        }
    }
}
