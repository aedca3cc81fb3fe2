//! Accounts for the clients of this node: the number of connections of each client, and the memory
//! for its requests and replies.
//!
//! A request is charged as soon as its length is known, together with the reply that it is expected
//! to get. A reply is charged until the client's QUIC stack has acknowledged it. A client may use
//! as much memory as all clients together leave free. One client alone therefore gets at most half
//! of the budget, and there is always some memory left for the next client. When a client reaches
//! its limit, the node stops reading from it, and QUIC's flow control stops the client. A
//! connection without any request in flight may always send one request.
//!
//! Connections are closed for their memory use only if the client does not read. This happens at
//! once if larger replies than expected exceed the budget, and after two seconds if others wait for
//! the memory. The number of connections is limited in a similar way: beyond the limit, the client
//! with the most connections loses the one that has been idle for longest.
//!
//! Invariant: a [`Charge`] must not reference a connection, because quinn's connections own the
//! replies and their charges.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use outboard_identity::Principal;
use outboard_wire::limits::{
    REQUESTS_PER_CONNECTION_MAX, REQUESTS_PER_CONNECTION_MIN, UNREAD_REPLY_TIMEOUT, VALUE_BYTES_MAX,
};
use outboard_wire::window::Window;
use quinn::{Connection, VarInt};
use tokio::sync::Notify;

use crate::counters::{AtomicCounters, add};
use crate::frame::REQUEST_FRAME_BYTES_MAX;
use crate::options::Limits;
use crate::refusal::{CloseCode, RejectReason};
use crate::transport::{CLIENT_WINDOW_BYTES, CLIENT_WINDOW_BYTES_MAX};

/// Memory that a request and its reply need in addition to their bytes.
const OVERHEAD_BYTES: usize = 512;
/// A request up to this length is accepted on a connection without any request in flight, even if
/// the client has reached its limit. If the reply then exceeds the budget, the connection that uses
/// the most is closed.
const SMALL_REQUEST_BYTES: usize = 64 << 10;
/// Length of the requests that every node reads, in bytes.
const REQUEST_FRAME_BYTES_MIN: usize = 16 << 20;
/// Charge for a client with the larger receive window, in bytes.
const WIDE_BYTES: usize = (CLIENT_WINDOW_BYTES_MAX - CLIENT_WINDOW_BYTES) as usize;
/// Bytes received between two checks from which a connection is busy.
const BUSY_BYTES: usize = 4 << 10;
/// Interval between two checks for slow clients.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// A client that has something to read or send is slow if it has moved fewer bytes than this since
/// the last check. The value is small, because a busy node may itself be the cause.
const SLOW_BYTES: u64 = 4 << 10;
/// Number of consecutive slow checks after which a connection is closed, if others wait for its
/// memory.
const SLOW_CHECKS_MAX: u32 = 4;

/// The accounts of all clients of a node.
pub(crate) struct Clients {
    connections_max: usize,
    connections_per_client_max: usize,
    memory: Arc<Memory>,
    state: Mutex<State>,
}

/// The memory that all clients use together.
struct Memory {
    max: usize,
    /// Contains the used bytes as [`crate::Counters::client_bytes`].
    counters: Arc<AtomicCounters>,
    /// The number of checks so far, used as a clock.
    clock: AtomicU64,
}

#[derive(Default)]
struct State {
    clients: BTreeMap<Principal, Weak<Client>>,
    /// Open connections, in the order in which they were accepted.
    open: BTreeMap<u64, OpenConnection>,
    opened: u64,
    /// Accounts of connections that this node has closed. quinn may still keep their replies.
    closing: Vec<Arc<Account>>,
}

struct OpenConnection {
    connection: Connection,
    account: Arc<Account>,
    /// The number of sent frames with parts of replies at the last check.
    frames_sent: u64,
    /// The number of consecutive checks at which the connection was slow.
    slow: u32,
    /// The number of consecutive checks at which nothing was transferred although the client had
    /// something to read or send.
    stuck: u32,
}

/// The account of the owner of a certificate, for all its connections.
struct Client {
    held: AtomicUsize,
    connections: AtomicUsize,
    /// Expected length of the reply to the next request, in bytes.
    expected_reply: AtomicUsize,
    /// The number of connections that wait for memory.
    waiting: AtomicUsize,
    space_freed: Notify,
}

/// The account of one connection of a client.
pub(crate) struct Account {
    client: Arc<Client>,
    memory: Arc<Memory>,
    /// The number of requests that have no reply yet.
    in_flight: AtomicUsize,
    /// Limits the number of requests in flight.
    window: Mutex<Window>,
    /// Notified when a request is answered.
    answered: Notify,
    /// Replies that the client has not acknowledged, in bytes.
    unread: AtomicUsize,
    /// The length of an incomplete request, in bytes, or 0.
    unfinished: AtomicUsize,
    /// Bytes that the client has sent since the last check.
    received: AtomicUsize,
    /// Value of [`Memory::clock`] when the connection was last used.
    last_used: AtomicU64,
    /// Whether the connection waits for memory.
    is_waiting: AtomicBool,
    /// Whether this node has closed the connection, so that it gets no more replies.
    is_closed: AtomicBool,
    /// Whether the connection has the larger receive window, and is charged for it.
    is_wide: AtomicBool,
}

impl Clients {
    pub(crate) fn new(limits: &Limits, counters: Arc<AtomicCounters>) -> Arc<Clients> {
        Arc::new(Clients {
            connections_max: limits.connections_max,
            connections_per_client_max: limits.connections_per_client_max,
            memory: Arc::new(Memory { max: limits.client_memory_bytes_max, counters, clock: AtomicU64::new(0) }),
            state: Mutex::default(),
        })
    }

    /// Registers a connection until the returned guard is dropped. At a limit, another connection
    /// is closed for it, or the new one is rejected.
    pub(crate) fn enter(
        self: &Arc<Self>,
        connection: &Connection,
        principal: &Principal,
    ) -> Result<ClientGuard, RejectReason> {
        let mut state = self.lock();
        let client = state.client(principal);
        let own = client.connections.load(Ordering::Relaxed);
        let has_place = if own >= self.connections_per_client_max {
            state.close_unused_longest(&client, true)
        } else if state.open.len() >= self.connections_max {
            let largest = state.open.values().map(|open| &open.account.client);
            let largest = largest.max_by_key(|client| client.connections.load(Ordering::Relaxed)).cloned();
            // Without this condition, the two clients would evict each other in turn.
            let largest = largest.filter(|largest| largest.connections.load(Ordering::Relaxed) > own + 1);
            largest.is_some_and(|largest| state.close_unused_longest(&largest, false))
        } else {
            true
        };
        if !has_place {
            return Err(RejectReason::Busy);
        }
        let account = self.account(client);
        account.client.connections.fetch_add(1, Ordering::Relaxed);
        state.opened += 1;
        let id = state.opened;
        let guard = ClientGuard { clients: self.clone(), id, account: account.clone() };
        let open = OpenConnection { connection: connection.clone(), account, frames_sent: 0, slow: 0, stuck: 0 };
        state.open.insert(id, open);
        Ok(guard)
    }

    /// Returns an account for messages that are forwarded to a peer for clients.
    pub(crate) fn account_of(&self, principal: &Principal) -> Arc<Account> {
        let client = self.lock().client(principal);
        self.account(client)
    }

    /// Keeps the replies within the budget: closes the connection with the most unread bytes of the
    /// client that has the most.
    pub(crate) fn enforce_reply_budget(&self) {
        if self.memory.free() > 0 {
            return;
        }
        let mut state = self.lock();
        state.closing.retain(|account| account.unread.load(Ordering::Relaxed) > 0);
        let going: usize = state.closing.iter().map(|account| account.unread.load(Ordering::Relaxed)).sum();
        if self.memory.used() <= self.memory.max + going {
            return;
        }
        let mut unread: BTreeMap<*const Client, usize> = BTreeMap::new();
        for open in state.open.values() {
            *unread.entry(Arc::as_ptr(&open.account.client)).or_default() +=
                open.account.unread.load(Ordering::Relaxed);
        }
        let worst = state.open.iter().max_by_key(|(_, open)| {
            let client = Arc::as_ptr(&open.account.client);
            (unread[&client], client, open.account.unread.load(Ordering::Relaxed))
        });
        if let Some((&id, open)) = worst
            && open.account.unread.load(Ordering::Relaxed) > 0
        {
            let of_client = unread[&Arc::as_ptr(&open.account.client)];
            let what = format!(
                "unread replies fill this node's memory for clients ({} MiB), and this client has the most ({} KiB): \
                 read them faster or request less at a time",
                self.memory.max >> 20,
                of_client >> 10,
            );
            self.close_for_unread(&mut state, id, &what);
        }
    }

    /// Periodically closes connections of clients that do not read their replies or do not complete
    /// a request.
    pub(crate) async fn check_periodically(self: Arc<Self>) {
        let mut pause = tokio::time::interval(CHECK_INTERVAL);
        pause.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            pause.tick().await;
            self.check_all();
        }
    }

    fn check_all(&self) {
        let now = self.memory.clock.fetch_add(1, Ordering::Relaxed) + 1;
        let mut state = self.lock();
        let waiting: usize = state.open.values().filter(|open| open.account.is_waiting.load(Ordering::Relaxed)).count();
        let is_full = self.memory.free() < self.memory.max / 4;
        state.closing.retain(|account| account.unread.load(Ordering::Relaxed) > 0);
        let mut closed = Vec::new();
        for (&id, open) in &mut state.open {
            let received = open.account.received.swap(0, Ordering::Relaxed) as u64;
            let owed = open.account.owed();
            if owed > 0 {
                let moved = received + open.bytes_sent();
                open.stuck = if moved == 0 { open.stuck + 1 } else { 0 };
                open.slow = if moved < SLOW_BYTES.min(owed as u64) { open.slow + 1 } else { 0 };
            } else {
                (open.slow, open.stuck) = (0, 0);
            }
            let account = &open.account;
            let itself = usize::from(account.is_waiting.load(Ordering::Relaxed));
            let holds_others_up =
                account.client.waiting.load(Ordering::Relaxed) > itself || is_full && waiting > itself;
            if CHECK_INTERVAL * open.stuck >= UNREAD_REPLY_TIMEOUT {
                closed.push((id, "a reply was not read, or a request not completed, before the timeout"));
            } else if open.slow >= SLOW_CHECKS_MAX && holds_others_up {
                closed.push((id, "the client reads or sends too slowly, and others wait for the memory"));
            }
            if owed == 0 && account.last_used.load(Ordering::Relaxed) + 2 < now {
                account.narrow(&open.connection);
            }
        }
        for (id, what) in closed {
            self.close_for_unread(&mut state, id, what);
        }
        // Other clients may have released enough memory for those that wait.
        for open in state.open.values() {
            let client = &open.account.client;
            if client.waiting.load(Ordering::Relaxed) > 0 {
                client.space_freed.notify_one();
            }
        }
    }

    fn close_for_unread(&self, state: &mut State, id: u64, what: &str) {
        let address = state.open[&id].connection.remote_address();
        add(&self.memory.counters.slow_clients, 1);
        tracing::debug!(%address, what, "closing a client connection");
        if let Some(held) = self.memory.counters.refusals.pass() {
            tracing::warn!(%address, suppressed = held, "closing a client connection: {what}");
        }
        state.close(id, CloseCode::Slow, Some(&what));
    }

    fn account(&self, client: Arc<Client>) -> Arc<Account> {
        Arc::new(Account {
            client,
            memory: self.memory.clone(),
            in_flight: AtomicUsize::new(0),
            window: Mutex::new(Window::new(REQUESTS_PER_CONNECTION_MIN, REQUESTS_PER_CONNECTION_MAX)),
            answered: Notify::new(),
            unread: AtomicUsize::new(0),
            unfinished: AtomicUsize::new(0),
            received: AtomicUsize::new(0),
            last_used: AtomicU64::new(self.memory.clock.load(Ordering::Relaxed)),
            is_waiting: AtomicBool::new(false),
            is_closed: AtomicBool::new(false),
            is_wide: AtomicBool::new(false),
        })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no thread panics while it holds this lock")
    }
}

impl OpenConnection {
    /// Estimates the reply bytes that were sent since the last check. QUIC stops sending them to a
    /// client that does not read.
    fn bytes_sent(&mut self) -> u64 {
        let stats = self.connection.stats();
        let before = std::mem::replace(&mut self.frames_sent, stats.frame_tx.stream);
        (stats.frame_tx.stream - before) * u64::from(stats.path.current_mtu)
    }
}

impl State {
    /// Returns the account of this client. It is deleted when nothing refers to it any more.
    fn client(&mut self, principal: &Principal) -> Arc<Client> {
        self.clients.retain(|_, client| client.strong_count() > 0);
        if let Some(known) = self.clients.get(principal).and_then(Weak::upgrade) {
            return known;
        }
        let client = Arc::new(Client {
            held: AtomicUsize::new(0),
            connections: AtomicUsize::new(0),
            expected_reply: AtomicUsize::new(VALUE_BYTES_MAX),
            waiting: AtomicUsize::new(0),
            space_freed: Notify::new(),
        });
        self.clients.insert(principal.clone(), Arc::downgrade(&client));
        client
    }

    /// Closes the connection of a client that has been idle for longest. Connections that wait for
    /// a reply come last, or are not closed at all with `spares_waiting`. Returns false if there is
    /// none to close.
    fn close_unused_longest(&mut self, client: &Arc<Client>, spares_waiting: bool) -> bool {
        let own = self.open.iter().filter(|(_, open)| Arc::ptr_eq(&open.account.client, client));
        let unused = own.map(|(&id, open)| {
            let is_waiting = open.account.in_flight.load(Ordering::Relaxed) > 0;
            (is_waiting, open.account.last_used.load(Ordering::Relaxed), id)
        });
        match unused.min() {
            Some((is_waiting, _, id)) if !(is_waiting && spares_waiting) => {
                self.close(id, CloseCode::Unused, None);
                true
            }
            Some(_) | None => false,
        }
    }

    fn close(&mut self, id: u64, code: CloseCode, what: Option<&dyn fmt::Display>) {
        let Some(open) = self.remove(id) else { return };
        open.account.is_closed.store(true, Ordering::Relaxed);
        code.close(&open.connection, what);
        self.closing.push(open.account);
    }

    fn remove(&mut self, id: u64) -> Option<OpenConnection> {
        let open = self.open.remove(&id)?;
        open.account.client.connections.fetch_sub(1, Ordering::Relaxed);
        Some(open)
    }
}

/// Keeps the connection of a client registered.
pub(crate) struct ClientGuard {
    clients: Arc<Clients>,
    id: u64,
    pub(crate) account: Arc<Account>,
}

impl Drop for ClientGuard {
    fn drop(&mut self) {
        let open = self.clients.lock().remove(self.id);
        drop(open);
    }
}

impl Memory {
    fn used(&self) -> usize {
        self.counters.client_bytes.load(Ordering::Relaxed) as usize
    }

    fn free(&self) -> usize {
        self.max.saturating_sub(self.used())
    }
}

impl Account {
    /// Waits until the client may use the memory for a request of this length and its reply.
    pub(crate) async fn admit(self: &Arc<Self>, bytes: usize) -> Charge {
        if let Some(charge) = self.try_admit(bytes) {
            return charge;
        }
        let _waiting = WaitingForMemory::enter(self);
        loop {
            if let Some(charge) = self.reserve(bytes) {
                // There may also be enough memory for the next one.
                self.client.space_freed.notify_one();
                return charge;
            }
            self.client.space_freed.notified().await;
        }
    }

    /// Like [`Account::admit`], but returns None if it would have to wait. Connections of a client
    /// that wait are served in turn.
    pub(crate) fn try_admit(self: &Arc<Self>, bytes: usize) -> Option<Charge> {
        let may_pass = self.client.waiting.load(Ordering::Relaxed) == 0 || self.is_free();
        if may_pass { self.reserve(bytes) } else { None }
    }

    fn reserve(self: &Arc<Self>, bytes: usize) -> Option<Charge> {
        let client = &*self.client;
        let expected_reply = client.expected_reply.load(Ordering::Relaxed);
        let request = bytes + OVERHEAD_BYTES;
        // The longest request must fit, whatever the client has read or written before.
        let expected_reply = expected_reply.min(self.memory.max / 4);
        let charged = if self.has_room(request + expected_reply) {
            request + expected_reply
        } else if self.is_free() && bytes <= SMALL_REQUEST_BYTES {
            request
        } else {
            return None;
        };
        if bytes > expected_reply {
            // A client that writes large values will probably read them too.
            client.expected_reply.store(bytes, Ordering::Relaxed);
        }
        let under_way = self.in_flight.fetch_add(1, Ordering::Relaxed);
        self.window().begin(under_way, Instant::now);
        self.touch();
        self.hold(charged);
        Some(Charge { account: self.clone(), bytes: charged, has_reply: false, is_set_aside: false })
    }

    /// Maximum length of a request for which there can ever be memory, in bytes.
    pub(crate) fn request_bytes_max(&self) -> usize {
        (self.memory.max / 2).clamp(REQUEST_FRAME_BYTES_MIN, REQUEST_FRAME_BYTES_MAX)
    }

    /// Whether the connection has reached its limit of requests in flight.
    pub(crate) fn is_full(&self) -> bool {
        self.in_flight.load(Ordering::Relaxed) >= self.window().size()
    }

    /// Waits until the connection may have another request in flight.
    pub(crate) async fn await_answers(&self) {
        loop {
            let answered = self.answered.notified();
            if !self.is_full() {
                return;
            }
            answered.await;
        }
    }

    fn on_answered(&self) {
        self.in_flight.fetch_sub(1, Ordering::Relaxed);
        self.window().end(Instant::now);
        self.answered.notify_waiters();
    }

    fn window(&self) -> MutexGuard<'_, Window> {
        self.window.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the connection has neither a request in flight nor an unread reply.
    fn is_free(&self) -> bool {
        self.in_flight.load(Ordering::Relaxed) == 0 && self.unread.load(Ordering::Relaxed) == 0
    }

    /// Whether the client may use this much more memory: at most as much as all clients together
    /// leave free.
    fn has_room(&self, bytes: usize) -> bool {
        self.client.held.load(Ordering::Relaxed) + bytes <= self.memory.free()
    }

    /// Charges for a message that is forwarded to another node. Returns None if there is not enough
    /// memory.
    pub(crate) fn try_charge(self: &Arc<Self>, bytes: usize) -> Option<Charge> {
        let bytes = bytes + OVERHEAD_BYTES;
        // A listener's long commands are within its own budget, and nothing would repeat them.
        let fits = if bytes > 2 * VALUE_BYTES_MAX { bytes <= self.memory.free() } else { self.has_room(bytes) };
        if !fits {
            return None;
        }
        self.hold(bytes);
        self.unread.fetch_add(bytes, Ordering::Relaxed);
        Some(Charge { account: self.clone(), bytes, has_reply: true, is_set_aside: false })
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Relaxed)
    }

    /// Records received bytes. Returns whether the connection is busy.
    pub(crate) fn received(&self, bytes: usize) -> bool {
        self.unfinished.store(0, Ordering::Relaxed);
        self.received.fetch_add(bytes, Ordering::Relaxed) + bytes >= BUSY_BYTES
    }

    /// Records that the client has to send the rest of a request of this length, or nothing if it
    /// is 0.
    pub(crate) fn expect_rest_of(&self, bytes: usize) {
        self.unfinished.store(bytes, Ordering::Relaxed);
    }

    /// Records that the connection is in use.
    pub(crate) fn touch(&self) {
        self.last_used.store(self.memory.clock.load(Ordering::Relaxed), Ordering::Relaxed);
    }

    /// Gives a busy client a larger receive window if there is plenty of memory. The window shrinks
    /// again when the connection has been idle for a while.
    pub(crate) fn widen(&self, connection: &Connection) {
        if !self.is_wide.load(Ordering::Relaxed)
            && self.client.held.load(Ordering::Relaxed) + WIDE_BYTES <= self.memory.free() / 4
            && !self.is_wide.swap(true, Ordering::Relaxed)
        {
            self.hold(WIDE_BYTES);
            connection.set_receive_window(VarInt::from_u32(CLIENT_WINDOW_BYTES_MAX));
        }
    }

    fn narrow(&self, connection: &Connection) {
        if self.is_wide.swap(false, Ordering::Relaxed) {
            connection.set_receive_window(VarInt::from_u32(CLIENT_WINDOW_BYTES));
            self.release(WIDE_BYTES);
        }
    }

    /// The number of bytes that the client still has to read, or of the request that it has to
    /// complete.
    fn owed(&self) -> usize {
        self.unread.load(Ordering::Relaxed) + self.unfinished.load(Ordering::Relaxed)
    }

    fn hold(&self, bytes: usize) {
        self.client.held.fetch_add(bytes, Ordering::Relaxed);
        self.memory.counters.client_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    fn release(&self, bytes: usize) {
        self.client.held.fetch_sub(bytes, Ordering::Relaxed);
        self.memory.counters.client_bytes.fetch_sub(bytes as u64, Ordering::Relaxed);
        if self.client.waiting.load(Ordering::SeqCst) > 0 {
            self.client.space_freed.notify_one();
        }
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        if *self.is_wide.get_mut() {
            self.release(WIDE_BYTES);
        }
    }
}

struct WaitingForMemory<'a>(&'a Account);

impl WaitingForMemory<'_> {
    fn enter(account: &Account) -> WaitingForMemory<'_> {
        account.client.waiting.fetch_add(1, Ordering::SeqCst);
        account.is_waiting.store(true, Ordering::Relaxed);
        WaitingForMemory(account)
    }
}

impl Drop for WaitingForMemory<'_> {
    fn drop(&mut self) {
        self.0.is_waiting.store(false, Ordering::Relaxed);
        self.0.client.waiting.fetch_sub(1, Ordering::SeqCst);
    }
}

/// The charge for a request and its reply. It lasts from the first bytes of the request until the
/// client has acknowledged the reply, or until either is abandoned.
#[derive(Debug)]
pub(crate) struct Charge {
    account: Arc<Account>,
    /// 0 if another charge has absorbed this one.
    bytes: usize,
    has_reply: bool,
    /// Whether the request no longer counts as in flight, although it has no reply yet.
    is_set_aside: bool,
}

impl Charge {
    /// Removes the request from those in flight. Its memory stays charged.
    pub(crate) fn set_aside(&mut self) {
        if !std::mem::replace(&mut self.is_set_aside, true) {
            self.account.on_answered();
        }
    }

    /// Records that the reply is available, and its length.
    pub(crate) fn on_reply(&mut self, bytes: usize) {
        let account = &*self.account;
        let expected = &account.client.expected_reply;
        let before = expected.load(Ordering::Relaxed);
        // The estimate grows immediately and shrinks slowly.
        let next = if bytes >= before { bytes } else { before - (before - bytes).div_ceil(16) };
        expected.store(next, Ordering::Relaxed);
        let bytes = bytes + OVERHEAD_BYTES;
        if !self.is_set_aside {
            account.on_answered();
        }
        account.unread.fetch_add(bytes, Ordering::Relaxed);
        if bytes > self.bytes {
            account.hold(bytes - self.bytes);
        } else {
            account.release(self.bytes - bytes);
        }
        self.bytes = bytes;
        self.has_reply = true;
    }

    /// Absorbs the charge for another reply on the same connection.
    pub(crate) fn absorb(&mut self, mut other: Charge) {
        debug_assert!(Arc::ptr_eq(&self.account, &other.account), "both replies belong to the same connection");
        self.bytes += std::mem::take(&mut other.bytes);
    }

    /// Returns the bytes with this charge attached. The charge ends when the last copy of them is
    /// dropped.
    pub(crate) fn attach(self, bytes: Bytes) -> Bytes {
        Bytes::from_owner(ChargedBytes { bytes, _charge: self })
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        if self.bytes == 0 {
            return;
        }
        if self.has_reply {
            self.account.unread.fetch_sub(self.bytes, Ordering::Relaxed);
        } else if !self.is_set_aside {
            self.account.on_answered();
        }
        self.account.release(self.bytes);
    }
}

struct ChargedBytes {
    bytes: Bytes,
    _charge: Charge,
}

impl AsRef<[u8]> for ChargedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl fmt::Debug for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Account").field("owed", &self.owed()).finish_non_exhaustive()
    }
}
