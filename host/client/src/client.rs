//! The client: the state that its clones share, its endpoints, and the first connection.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::call::Call;
use crate::context::Context;
use crate::error::ClientError;
use crate::link::{ConnectError, Link};
use crate::retry_decision::RetryPolicy;
use crate::route::{Hinted, NodeSelector, Pick};
use crate::sessions::Sessions;
use bytes::Bytes;
use outboard_net::{ClientConnection, Connector};
use outboard_wire::client::{Consistency, NodeAddress, RequestBody, UpdateRequest};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// Delay between the starts of the first connection attempts, so that a healthy first endpoint
/// wins.
const STAGGER: Duration = Duration::from_millis(150);

/// Timeout for closing one session.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Options of a client. Each call can override the timeout and the consistency.
#[derive(Clone, Debug)]
pub struct Options {
    /// Timeout of a call, retries included.
    pub timeout: Duration,
    /// Consistency of reads.
    pub consistency: Consistency,
    /// Use only the first endpoint: ignore leader hints and try no other node. Intended for
    /// inspecting one node.
    pub pinned: bool,
    /// Send writes in a session, so that each is executed only once however often it is sent. The
    /// first write opens the session. Without sessions, a write whose response is lost ends as
    /// [`ClientError::Unknown`].
    pub sessions: bool,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            timeout: Duration::from_secs(10),
            consistency: Consistency::Linearizable,
            pinned: false,
            sessions: true,
        }
    }
}

/// A client of one cluster. Clones share its connections, which close when the last clone is
/// dropped.
#[derive(Clone, Debug)]
pub struct Client {
    pub(crate) inner: Arc<Inner>,
    pub(crate) database: u8,
}

impl Client {
    /// Connects to a node of the cluster, with the default options.
    pub async fn connect(context: &Context) -> Result<Client, ClientError> {
        Client::connect_with(context, Options::default()).await
    }

    /// Connects to a node of the cluster: tries every endpoint once and prefers the first one that
    /// responds.
    pub async fn connect_with(context: &Context, options: Options) -> Result<Client, ClientError> {
        let time_limit = options.timeout;
        let client = Client::new(context, options)?;
        match timeout(time_limit, client.inner.clone().reach_any()).await {
            Ok(result) => result.map(|()| client),
            Err(_) => Err(ClientError::Unavailable(format!("no node responded ({})", context.endpoints.join(", ")))),
        }
    }

    /// Creates a client that connects on its first call. Its calls need a Tokio runtime with time
    /// and I/O enabled.
    pub fn new(context: &Context, options: Options) -> Result<Client, ClientError> {
        if context.endpoints.is_empty() {
            return Err(ClientError::Invalid("the context has no endpoints".to_owned()));
        }
        let dialler = Connector::new(&context.credentials).map_err(|error| ClientError::Auth(error.to_string()))?;
        let selector = NodeSelector::new(&context.endpoints, options.pinned);
        let links = (0..selector.len()).map(|node| Arc::new(Link::new(selector.address(node)))).collect();
        let endpoints = Mutex::new(Endpoints { selector, links });
        let inner = Inner { dialler, options, endpoints, sessions: Sessions::default() };
        Ok(Client { inner: Arc::new(inner), database: 0 })
    }

    /// Returns a clone whose commands and transactions use another database of the engine.
    pub fn select(&self, database: u8) -> Client {
        Client { inner: self.inner.clone(), database }
    }

    /// Prepares an engine command; the first argument is its name. The arguments are copied. The
    /// command is sent when the returned [`Call`] is awaited.
    pub fn command<A: AsRef<[u8]>>(&self, arguments: impl IntoIterator<Item = A>) -> Call<'_> {
        let arguments = arguments.into_iter().map(|argument| Bytes::copy_from_slice(argument.as_ref())).collect();
        self.command_bytes(arguments)
    }

    /// Like [`Client::command`], without copying the arguments.
    pub fn command_bytes(&self, arguments: Vec<Bytes>) -> Call<'_> {
        Call::new(self, arguments)
    }

    /// Tells the client that the node at this address is down, so that it tries other nodes first
    /// for a while.
    pub fn avoid_node(&self, address: &str) {
        let mut endpoints = self.inner.lock();
        if let Some(node) = endpoints.selector.find(address) {
            endpoints.selector.on_unresponsive(node, Instant::now());
        }
    }

    /// Closes the sessions of this client, which the cluster would otherwise keep for an hour.
    /// Short-lived programs should call it before they exit. The client stays usable; its next
    /// write opens a new session.
    pub async fn close(&self) {
        let time_limit = CLOSE_TIMEOUT.min(self.options().timeout);
        for session in self.inner.sessions.take() {
            let closing = self.inner.call(
                RequestBody::Update(UpdateRequest::SessionClose { session }),
                RetryPolicy::Idempotent,
                time_limit,
            );
            // A session that is not closed expires.
            if closing.await.is_err() {
                return;
            }
        }
    }

    /// Returns the options of this client.
    pub fn options(&self) -> &Options {
        &self.inner.options
    }
}

/// State that the clones of a client share.
#[derive(Debug)]
pub(crate) struct Inner {
    pub(crate) dialler: Connector,
    pub(crate) options: Options,
    /// Locked for short, synchronous sections only, never across an `await`.
    endpoints: Mutex<Endpoints>,
    pub(crate) sessions: Sessions,
}

#[derive(Debug)]
pub(crate) struct Endpoints {
    pub(crate) selector: NodeSelector,
    /// One link for each node of the route, in the same order.
    pub(crate) links: Vec<Arc<Link>>,
}

impl Inner {
    pub(crate) fn lock(&self) -> std::sync::MutexGuard<'_, Endpoints> {
        self.endpoints.lock().expect("no code panics while it holds the lock on the endpoints")
    }

    /// Returns the node to ask now, its link, and whether there are other nodes.
    pub(crate) fn pick(&self) -> (Pick, Arc<Link>, bool) {
        let mut endpoints = self.lock();
        let pick = endpoints.selector.pick(Instant::now());
        (pick, endpoints.links[pick.node].clone(), endpoints.links.len() > 1)
    }

    /// Returns the connection to a node that [`Inner::pick`] has chosen. If there is none, dials as
    /// soon as the route allows it, but not later than at `deadline`.
    pub(crate) async fn connection_to(
        &self,
        (pick, link, others): (Pick, &Link, bool),
        deadline: Option<Instant>,
    ) -> Result<ClientConnection, ConnectError> {
        if let Some(connection) = link.connected() {
            return Ok(connection);
        }
        if let Some(time) = pick.not_before {
            sleep_until(deadline.map_or(time, |deadline| deadline.min(time))).await;
        }
        let began = Instant::now();
        let opened = link.open(&self.dialler, others).await;
        match opened {
            Ok(_) => self.lock().selector.on_response(pick.node),
            Err(_) => self.lock().selector.on_unreachable(pick.node, began, Instant::now()),
        }
        opened
    }

    /// Records that a long request got no response: the node is silent, or the connection has ended.
    pub(crate) fn on_no_response(&self, node: usize, connection: &ClientConnection) {
        let selector = &mut self.lock().selector;
        selector.on_unresponsive(node, Instant::now());
        if connection.is_closed() {
            selector.on_lost(node, Instant::now());
        }
    }

    /// Switches to the leader named in a hint, at once if the client is connected to it. Otherwise
    /// the connection is made in the background, so that no request waits for an address that this
    /// client may not be able to reach.
    pub(crate) fn on_hint(self: &Arc<Self>, hint: &NodeAddress) {
        let (node, link) = {
            let mut endpoints = self.lock();
            let Hinted::Try(node) = endpoints.selector.on_hint(&hint.address, Instant::now()) else { return };
            if node == endpoints.links.len() {
                endpoints.links.push(Arc::new(Link::new(&hint.address)));
            }
            let link = endpoints.links[node].clone();
            if link.connected().is_some() {
                return endpoints.selector.prefer(node);
            }
            // Ignore further hints to this node until the attempt has ended.
            endpoints.selector.on_lost(node, Instant::now());
            (node, link)
        };
        let inner = Arc::downgrade(self);
        tokio::spawn(async move {
            let Some(inner) = inner.upgrade() else { return };
            if link.open(&inner.dialler, true).await.is_ok() {
                inner.lock().selector.prefer(node);
            }
        });
    }

    /// Returns the number of nodes that this client knows.
    pub(crate) fn nodes(&self) -> usize {
        self.lock().links.len()
    }

    /// Returns whether a node has reported that these credentials are revoked.
    pub(crate) fn is_revoked(&self) -> bool {
        self.lock().links.iter().any(|link| link.is_revoked())
    }

    /// Returns the reason if retrying cannot help: the cluster has revoked these credentials, or
    /// the last connection attempt to every node ended in a rejection.
    pub(crate) fn permanent_rejection(&self, error: &ConnectError) -> Option<String> {
        match error {
            ConnectError::Revoked(why) => return Some(why.clone()),
            ConnectError::Refused(_) => {}
            ConnectError::Failed(_) => return None,
        }
        let links = self.lock().links.clone();
        let refusals: Option<Vec<String>> = links.iter().map(|link| link.refused()).collect();
        refusals.and_then(|refusals| refusals.into_iter().next())
    }

    /// Connects to the endpoints, with staggered starts, until one attempt succeeds.
    async fn reach_any(self: Arc<Self>) -> Result<(), ClientError> {
        let links = self.lock().links.clone();
        let mut attempts = JoinSet::new();
        for (node, link) in links.into_iter().enumerate() {
            let inner = self.clone();
            attempts.spawn(async move {
                sleep(STAGGER * node as u32).await;
                link.open(&inner.dialler, false).await.map(|_| node)
            });
        }
        let mut failures = Vec::new();
        while let Some(attempt) = attempts.join_next().await {
            match attempt.expect("connecting does not panic") {
                Ok(node) => {
                    self.lock().selector.prefer(node);
                    return Ok(());
                }
                Err(failure) => failures.push(failure),
            }
        }
        Err(connect_error(failures))
    }
}

/// Returns an authentication error if the credentials are revoked or every node rejected them, and
/// otherwise reports the cluster as unavailable.
fn connect_error(failures: Vec<ConnectError>) -> ClientError {
    if let Some(revoked) = failures.iter().position(|failure| matches!(failure, ConnectError::Revoked(_))) {
        return ClientError::Auth(failures.into_iter().nth(revoked).expect("the position is valid").into_text());
    }
    let all_refused = failures.iter().all(|failure| matches!(failure, ConnectError::Refused(_)));
    let mut texts: Vec<String> = failures.into_iter().map(ConnectError::into_text).collect();
    if all_refused { ClientError::Auth(texts.swap_remove(0)) } else { ClientError::Unavailable(texts.join("; ")) }
}
