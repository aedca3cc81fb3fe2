//! The latest changes of the data, and the clients that wait for the next ones.
//!
//! The apply worker adds the changes of each batch to the [`ChangeHistory`]. This costs little if
//! no client waits. Otherwise it wakes the [`ChangesWorker`], which finds the clients that want to
//! see these changes and answers them. A client that has its response asks again from the index at
//! which that response ends. So a node keeps nothing for a client that reads slowly, and a client
//! can continue on another node.
//!
//! Invariant: a response contains all selected changes from the requested index up to
//! [`Changes::next`], or is [`Response::ChangesGone`].

use crate::reply_sender::{ReplySender, expect_no_reply_soon};
use bytes::Bytes;
use outboard_replica::jobs::{ChangesRequest, Selection};
use outboard_replica::reply::ReplyHandle;
use outboard_state::EncodedChanges;
use outboard_wire::changes::{Change, Changes, Effect, KeyFilter};
use outboard_wire::client::Response;
use outboard_wire::limits::{CHANGES_REPLY_BYTES, CHANGES_WAIT_MAX, CHANGES_WAITING_MAX};
use outboard_wire::redis_users::RedisUsers;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Condvar, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

/// One long message may be larger than the whole history. So this many long batches are kept beside
/// the others, and subscribers can take one while the next is applied.
const LONG_BATCHES_MAX: usize = 2;
/// Size from which a batch can count as long, in bytes.
const LONG_BATCH_BYTES_MIN: usize = 4 << 20;

/// The latest changes. The event loop, the apply worker and the changes worker share it.
pub(crate) struct ChangeHistory {
    state: Mutex<State>,
    woken: Condvar,
    bytes_max: usize,
}

struct State {
    batches: VecDeque<Arc<Batch>>,
    /// Size of the batches that are not long, in bytes.
    bytes: usize,
    /// Number of long batches.
    long: usize,
    /// All changes from this index on are known.
    oldest: u64,
    /// Index of the last applied entry.
    newest: u64,
    /// Requests that the worker has not taken yet.
    requests: Vec<ChangesRequest>,
    /// Number of requests that the worker has not answered.
    waiting: usize,
    has_ended: bool,
    /// The Redis users, once a batch may have changed them. They are never older than the changes.
    users: Option<Arc<RedisUsers>>,
}

/// The changes of entries that were applied together.
struct Batch {
    /// Index of the last entry.
    newest: u64,
    bytes: usize,
    /// The changes stay encoded in one block until a client asks for them. Keeping three small
    /// blocks for every write would make the allocator slow.
    changes: LazyLock<Vec<Change>, Box<dyn FnOnce() -> Vec<Change> + Send>>,
}

impl Batch {
    fn new(newest: u64, changes: &EncodedChanges) -> Batch {
        let encoded = Box::<[u8]>::from(&changes.encoded[..]);
        let decode = move || {
            let mut changes = Vec::new();
            let mut rest = &encoded[..];
            while !rest.is_empty() {
                let (change, others) = postcard::take_from_bytes(rest).expect("this node has encoded the changes");
                changes.push(change);
                rest = others;
            }
            changes
        };
        Batch { newest, bytes: changes.bytes, changes: LazyLock::new(Box::new(decode)) }
    }
}

impl ChangeHistory {
    /// Creates an empty history, which begins after the last applied entry.
    pub(crate) fn new(applied: u64, bytes_max: usize) -> ChangeHistory {
        let state = State {
            batches: VecDeque::new(),
            bytes: 0,
            long: 0,
            oldest: applied + 1,
            newest: applied,
            requests: Vec::new(),
            waiting: 0,
            has_ended: false,
            users: None,
        };
        ChangeHistory { state: Mutex::new(state), woken: Condvar::new(), bytes_max }
    }

    /// Accepts a request.
    pub(crate) fn request(&self, mut request: ChangesRequest, sender: &ReplySender) {
        expect_no_reply_soon(&mut request.reply);
        let mut state = self.lock();
        // A listener on this node has one request for all of its clients.
        let is_full = state.waiting >= CHANGES_WAITING_MAX && !matches!(request.reply, ReplyHandle::Gateway(_));
        if state.has_ended || is_full {
            let response =
                if state.has_ended { Response::NotDone("the node is stopping".into()) } else { Response::Overloaded };
            drop(state);
            return sender.send(request.reply, response);
        }
        state.waiting += 1;
        state.requests.push(request);
        drop(state);
        self.woken.notify_one();
    }

    /// Notes the users of the batch that is added next.
    pub(crate) fn set_users(&self, users: Arc<RedisUsers>) {
        self.lock().users = Some(users);
    }

    pub(crate) fn users(&self) -> Option<Arc<RedisUsers>> {
        self.lock().users.clone()
    }

    /// Adds the changes of the entries up to `index`. `None` means that they are not known.
    pub(crate) fn add(&self, index: u64, changes: Option<EncodedChanges>) {
        let batch = changes.map(|changes| Batch::new(index, &changes));
        let mut state = self.lock();
        state.newest = index;
        match batch {
            None => {
                state.batches.clear();
                (state.bytes, state.long) = (0, 0);
                state.oldest = index + 1;
            }
            Some(batch) if batch.bytes == 0 => return,
            Some(batch) => {
                if self.is_long(&batch) {
                    state.long += 1
                } else {
                    state.bytes += batch.bytes
                }
                state.batches.push_back(Arc::new(batch));
            }
        }
        let mut forgotten = Vec::new();
        while (state.bytes > self.bytes_max || state.long > LONG_BATCHES_MAX)
            && let Some(batch) = state.batches.pop_front()
        {
            if self.is_long(&batch) {
                state.long -= 1
            } else {
                state.bytes -= batch.bytes
            }
            state.oldest = batch.newest + 1;
            forgotten.push(batch);
        }
        let is_awaited = state.waiting > 0;
        drop(state);
        if is_awaited {
            self.woken.notify_one();
        }
    }

    fn is_long(&self, batch: &Batch) -> bool {
        batch.bytes > LONG_BATCH_BYTES_MIN.max(self.bytes_max / 4)
    }

    /// Index of the last applied entry.
    pub(crate) fn newest(&self) -> u64 {
        self.lock().newest
    }

    /// Ends the worker, which answers all requests.
    pub(crate) fn end(&self) {
        self.lock().has_ended = true;
        self.woken.notify_one();
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // No code between two consistent states can panic.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Answers the clients that wait for changes.
pub(crate) struct ChangesWorker {
    history: Arc<ChangeHistory>,
    sender: ReplySender,
    waiting: Waiting,
    /// The waiting clients know all changes up to this index.
    seen: u64,
}

impl ChangesWorker {
    pub(crate) fn new(history: Arc<ChangeHistory>, sender: ReplySender) -> ChangesWorker {
        let seen = history.lock().newest;
        ChangesWorker { history, sender, waiting: Waiting::default(), seen }
    }

    /// Runs until the history has ended.
    pub(crate) fn run(mut self) {
        while self.step(true) {}
    }

    /// Answers the requests that can be answered now.
    pub(crate) fn answer_all(&mut self) {
        self.step(false);
    }

    /// Waits for news if `blocks` is set, and answers the requests that can be answered. Returns
    /// false at the end.
    fn step(&mut self, blocks: bool) -> bool {
        let history = self.history.clone();
        let mut state = history.lock();
        let has_news = |state: &State, seen| state.has_ended || !state.requests.is_empty() || state.newest > seen;
        while blocks && !has_news(&state, self.seen) {
            let now = Instant::now();
            let Some(deadline) = self.waiting.next_deadline() else {
                state = history.woken.wait(state).unwrap_or_else(PoisonError::into_inner);
                continue;
            };
            if deadline <= now {
                break;
            }
            state = history.woken.wait_timeout(state, deadline - now).unwrap_or_else(PoisonError::into_inner).0;
        }
        let oldest = state.oldest;
        let newest = state.newest;
        let has_ended = state.has_ended;
        let requests = std::mem::take(&mut state.requests);
        let is_awaited = !self.waiting.by_id.is_empty();
        let news = if is_awaited { state.since(self.seen + 1, usize::MAX) } else { Vec::new() };
        let earlier: Vec<(ChangesRequest, Vec<Arc<Batch>>)> = requests
            .into_iter()
            .map(|request| {
                let from = request.from.unwrap_or(newest + 1);
                (request, state.since(from, BATCHES_PER_REPLY))
            })
            .collect();
        drop(state);
        let mut replies = Vec::new();
        if has_ended {
            let ending = || Response::NotDone("the node is stopping".into());
            replies.extend(self.waiting.take_all().map(|waiter| (waiter.reply, ending())));
            replies.extend(earlier.into_iter().map(|(request, _)| (request.reply, ending())));
        } else {
            self.answer_waiting(oldest, newest, &news, &mut replies);
            for (request, batches) in earlier {
                self.answer_new(request, oldest, newest, &batches, &mut replies);
            }
        }
        self.seen = newest;
        history.lock().waiting -= replies.len();
        self.sender.send_all(replies);
        !has_ended
    }

    /// Answers the waiting clients that want to see some of these changes, and those whose time is
    /// up.
    fn answer_waiting(&mut self, oldest: u64, newest: u64, news: &[Arc<Batch>], replies: &mut Replies) {
        if oldest > self.seen + 1 {
            replies.extend(self.waiting.take_all().map(|waiter| {
                let is_gone = waiter.from < oldest;
                (waiter.reply, if is_gone { Response::ChangesGone { oldest } } else { nothing(waiter.from) })
            }));
            return;
        }
        for id in self.waiting.concerned(news.iter().flat_map(|batch| &*batch.changes)) {
            let Some(waiter) = self.waiting.by_id.get(&id) else { continue };
            let changes = select(waiter.from, &waiter.filter, news);
            // A node that lags behind may apply entries that the client already knows.
            if !changes.changes.is_empty() {
                replies.extend(self.waiting.remove(id).map(|waiter| (waiter.reply, respond(changes))));
            }
        }
        let now = Instant::now();
        while let Some((deadline, id)) = self.waiting.deadlines.first().copied()
            && deadline <= now
        {
            let waiter = self.waiting.remove(id).expect("every deadline belongs to a waiting client");
            replies.push((waiter.reply, nothing(waiter.from.max(newest + 1))));
        }
    }

    /// Answers a new request from the history, or lets the client wait.
    fn answer_new(
        &mut self,
        request: ChangesRequest,
        oldest: u64,
        newest: u64,
        batches: &[Arc<Batch>],
        replies: &mut Replies,
    ) {
        let ChangesRequest { from, is_beyond_log, filter, wait, reply } = request;
        let Some(from) = from else { return replies.push((reply, nothing(newest + 1))) };
        if from < oldest || is_beyond_log {
            return replies.push((reply, Response::ChangesGone { oldest }));
        }
        let mut changes = select(from, &filter, batches);
        let is_all = batches.len() < BATCHES_PER_REPLY && changes.next == end_of(from, batches);
        if is_all {
            changes.next = from.max(newest + 1);
        }
        if !changes.changes.is_empty() || !is_all {
            return replies.push((reply, respond(changes)));
        }
        let deadline = Instant::now() + wait.min(CHANGES_WAIT_MAX);
        self.waiting.add(Waiter { from: changes.next, filter, deadline, reply });
    }
}

type Replies = Vec<(ReplyHandle, Response)>;

/// Maximum number of batches that are searched for one response.
const BATCHES_PER_REPLY: usize = 1_024;

impl State {
    /// The batches with entries from this index on, up to `count` of them.
    fn since(&self, from: u64, count: usize) -> Vec<Arc<Batch>> {
        let first = self.batches.partition_point(|batch| batch.newest < from);
        self.batches.range(first..).take(count).cloned().collect()
    }
}

fn nothing(next: u64) -> Response {
    respond(Changes { next, changes: Vec::new() })
}

fn respond(changes: Changes) -> Response {
    Response::Changes(Box::new(changes))
}

/// The index after the last entry of these batches, but not less than `from`.
fn end_of(from: u64, batches: &[Arc<Batch>]) -> u64 {
    batches.last().map_or(from, |batch| from.max(batch.newest + 1))
}

/// Selects changes from index `from` on, until the response is large enough. It always contains
/// whole batches.
fn select(from: u64, filter: &Selection, batches: &[Arc<Batch>]) -> Changes {
    let mut selected = Changes { next: from, changes: Vec::new() };
    let mut bytes = 0;
    for batch in batches {
        let changes = batch.changes.iter().filter(|change| change.index >= from);
        selected.changes.extend(changes.filter_map(|change| filter.select(change)).inspect(|c| bytes += c.bytes()));
        selected.next = from.max(batch.newest + 1);
        if bytes >= CHANGES_REPLY_BYTES {
            break;
        }
    }
    selected
}

/// The clients that wait for changes, and what they wait for.
#[derive(Default)]
struct Waiting {
    next_id: u64,
    by_id: BTreeMap<u64, Waiter>,
    /// Pairs of a key and a client that waits for its changes.
    keys: BTreeSet<(Bytes, u64)>,
    prefixes: BTreeSet<(Bytes, u64)>,
    /// The lengths of the prefixes, and how many there are of each.
    prefix_lengths: BTreeMap<usize, usize>,
    messages: BTreeSet<u64>,
    deadlines: BTreeSet<(Instant, u64)>,
}

struct Waiter {
    from: u64,
    filter: Selection,
    deadline: Instant,
    reply: ReplyHandle,
}

impl Waiting {
    fn add(&mut self, waiter: Waiter) {
        let id = self.next_id;
        self.next_id += 1;
        match &waiter.filter.filter.keys {
            KeyFilter::Key(key) => _ = self.keys.insert((key.clone(), id)),
            KeyFilter::Prefix(prefix) => {
                self.prefixes.insert((prefix.clone(), id));
                *self.prefix_lengths.entry(prefix.len()).or_default() += 1;
            }
        }
        if waiter.filter.filter.messages {
            self.messages.insert(id);
        }
        self.deadlines.insert((waiter.deadline, id));
        self.by_id.insert(id, waiter);
    }

    fn remove(&mut self, id: u64) -> Option<Waiter> {
        let waiter = self.by_id.remove(&id)?;
        match &waiter.filter.filter.keys {
            KeyFilter::Key(key) => _ = self.keys.remove(&(key.clone(), id)),
            KeyFilter::Prefix(prefix) => {
                self.prefixes.remove(&(prefix.clone(), id));
                let count = self.prefix_lengths.get_mut(&prefix.len()).expect("the length was counted");
                *count -= 1;
                if *count == 0 {
                    self.prefix_lengths.remove(&prefix.len());
                }
            }
        }
        self.messages.remove(&id);
        self.deadlines.remove(&(waiter.deadline, id));
        Some(waiter)
    }

    fn take_all(&mut self) -> impl Iterator<Item = Waiter> + use<> {
        std::mem::take(self).by_id.into_values()
    }

    fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// The clients that may want to see one of these changes.
    fn concerned<'a>(&self, changes: impl Iterator<Item = &'a Change>) -> BTreeSet<u64> {
        let mut found = BTreeSet::new();
        if self.by_id.is_empty() {
            return found;
        }
        let of = |set: &BTreeSet<(Bytes, u64)>, key: Bytes, found: &mut BTreeSet<u64>| {
            found.extend(set.range((key.clone(), 0)..=(key, u64::MAX)).map(|(_, id)| *id));
        };
        let of_key = |key: &Bytes, found: &mut BTreeSet<u64>| {
            of(&self.keys, key.clone(), found);
            for length in self.prefix_lengths.keys().take_while(|length| **length <= key.len()) {
                of(&self.prefixes, key.slice(..*length), found);
            }
        };
        for change in changes {
            match &change.effect {
                Effect::AnyKey | Effect::Database(_) => return self.by_id.keys().copied().collect(),
                Effect::Message { .. } => found.extend(&self.messages),
                Effect::Keys(keys) => keys.iter().for_each(|key| of_key(key, &mut found)),
                Effect::Events { events, .. } => events.iter().for_each(|event| of_key(&event.key, &mut found)),
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_wire::changes::ChangeFilter;
    use std::time::Duration;
    use tokio::sync::oneshot;

    /// A node's history, with a worker that runs when the test says so.
    struct Node {
        history: Arc<ChangeHistory>,
        worker: ChangesWorker,
    }

    impl Node {
        fn new(applied: u64, bytes_max: usize) -> Node {
            let history = Arc::new(ChangeHistory::new(applied, bytes_max));
            let worker = ChangesWorker::new(history.clone(), ReplySender::alone());
            Node { history, worker }
        }

        /// Applies entries, each of which writes one key.
        fn write(&mut self, first: u64, keys: &[&str]) {
            let mut changes = EncodedChanges::default();
            (first..).zip(keys).for_each(|(index, key)| changes.push(&written(index, key)));
            self.history.add(first + keys.len() as u64 - 1, Some(changes));
            self.worker.step(false);
        }

        fn ask_for(&mut self, from: Option<u64>, keys: KeyFilter, wait: Duration) -> oneshot::Receiver<Response> {
            let (reply, response) = crate::reply_sender::task_handle();
            let filter = ChangeFilter { keys, messages: false };
            let request = ChangesRequest {
                from,
                is_beyond_log: false,
                filter: Selection { filter, has_events: false },
                wait,
                reply,
            };
            self.history.request(request, &self.worker.sender);
            self.worker.step(false);
            response
        }

        fn ask(&mut self, from: Option<u64>, prefix: &str) -> oneshot::Receiver<Response> {
            self.ask_for(from, KeyFilter::Prefix(prefix.to_owned().into()), Duration::from_secs(9))
        }
    }

    fn written(index: u64, key: &str) -> Change {
        let effect = Effect::Keys(vec![key.to_owned().into()]);
        Change { index, time_ms: 0, command: "SET".into(), effect }
    }

    /// The response as text: `a@3 b@5 next 6`.
    fn text(response: &mut oneshot::Receiver<Response>) -> String {
        match response.try_recv() {
            Ok(Response::Changes(changes)) => {
                let shown = changes.changes.iter().map(|change| match &change.effect {
                    Effect::Keys(keys) => format!("{}@{} ", String::from_utf8_lossy(&keys[0]), change.index),
                    other @ (Effect::AnyKey | Effect::Message { .. } | Effect::Events { .. } | Effect::Database(_)) => {
                        format!("{other:?}@{} ", change.index)
                    }
                });
                shown.collect::<String>() + &format!("next {}", changes.next)
            }
            Ok(Response::ChangesGone { oldest }) => format!("gone before {oldest}"),
            Ok(other) => format!("{other:?}"),
            Err(_) => "waits".to_owned(),
        }
    }

    #[test]
    fn a_client_gets_earlier_changes_at_once_and_waits_for_later_ones() {
        let mut node = Node::new(10, 1 << 20);
        assert_eq!(text(&mut node.ask(None, "")), "next 11", "the future begins here");
        node.write(11, &["a", "b", "a"]);
        assert_eq!(text(&mut node.ask(Some(11), "a")), "a@11 a@13 next 14");
        assert_eq!(text(&mut node.ask(Some(12), "")), "b@12 a@13 next 14");
        let mut waiting = node.ask(Some(14), "a");
        node.write(14, &["b"]);
        assert_eq!(text(&mut waiting), "waits");
        node.write(15, &["ab", "b"]);
        assert_eq!(text(&mut waiting), "ab@15 next 17");
    }

    #[test]
    fn a_client_that_knows_more_than_a_lagging_node_gets_no_change_twice() {
        let mut node = Node::new(10, 1 << 20);
        let mut ahead = node.ask(Some(13), "");
        node.write(11, &["a", "b"]);
        assert_eq!(text(&mut ahead), "waits");
        node.write(13, &["c"]);
        assert_eq!(text(&mut ahead), "c@13 next 14");
    }

    #[test]
    fn a_client_is_told_if_changes_are_missing() {
        let mut node = Node::new(10, 3 * written(1, "a").bytes());
        assert_eq!(text(&mut node.ask(Some(10), "")), "gone before 11", "the node has started after this entry");
        let mut waiting = node.ask(Some(11), "x");
        (11..16).for_each(|index| node.write(index, &["a"]));
        assert_eq!(text(&mut waiting), "waits", "it has missed nothing");
        assert_eq!(text(&mut node.ask(Some(12), "")), "gone before 13");
        assert_eq!(text(&mut node.ask(Some(13), "")), "a@13 a@14 a@15 next 16");
        // A snapshot replaces the tables.
        node.history.add(99, None);
        node.worker.step(false);
        assert_eq!(text(&mut waiting), "gone before 100");
        assert_eq!(text(&mut node.ask(None, "")), "next 100");
    }

    #[test]
    fn a_request_ends_with_its_time_and_with_the_node() {
        let mut node = Node::new(0, 1 << 20);
        node.write(1, &["a"]);
        let mut short = node.ask_for(Some(2), KeyFilter::Key("x".into()), Duration::ZERO);
        node.write(2, &["a"]);
        assert_eq!(text(&mut short), "next 3");
        let mut long = node.ask(Some(3), "x");
        node.history.end();
        assert!(!node.worker.step(false));
        assert!(text(&mut long).contains("stopping") && node.worker.waiting.by_id.is_empty());
        assert!(text(&mut node.ask(Some(3), "x")).contains("stopping"));
    }

    #[test]
    fn a_long_history_is_sent_in_parts() {
        let mut node = Node::new(0, 64 << 20);
        let long = "k".repeat(CHANGES_REPLY_BYTES / 2);
        (1..=4).for_each(|index| node.write(index, &[&long]));
        let mut next = 1;
        let mut indexes = Vec::new();
        while next < 5 {
            let Ok(Response::Changes(part)) = node.ask(Some(next), "").try_recv() else { panic!("there are changes") };
            assert!(part.changes.len() < 4);
            indexes.extend(part.changes.iter().map(|change| change.index));
            next = part.next;
        }
        assert_eq!(indexes, [1, 2, 3, 4]);
    }
}
