//! Accepts connections. At the limit, a new connection replaces the oldest, so that no client can
//! keep health checks out.

use crate::backend::Backend;
use crate::history::{History, SAMPLE_EVERY};
use crate::keys::KeyCounts;
use crate::routes::{answer, is_foreign_page};
use crate::status::ClusterView;
use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use outboard_wire::limits::MemoryBudget;
use outboard_wire::limits::http::{CONNECTION_TIME, CONNECTIONS_MAX, REQUEST_BYTES_MAX, REQUEST_TIMEOUT};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::convert::Infallible;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, LocalSet, spawn_local};
use tokio::time::{interval, sleep, timeout};

/// Pause after the system has refused a connection, because too many files are open.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Settings of the listener.
#[derive(Copy, Clone, Debug)]
pub struct Options {
    /// The memory budget of the node, which the metrics show.
    pub memory: MemoryBudget,
}

/// The listener, as its tasks share it.
pub(crate) struct State<B> {
    pub(crate) backend: B,
    pub(crate) options: Options,
    pub(crate) history: RefCell<History>,
    pub(crate) cluster: ClusterView,
    pub(crate) keys: KeyCounts,
    /// Whether only programs on this machine can connect.
    is_local: bool,
}

/// Serves HTTP clients until the future is dropped.
///
/// Run it on a separate single-threaded runtime with I/O and time enabled, so that no client can
/// delay the event loop of the node.
pub async fn serve(listener: TcpListener, options: Options, backend: impl Backend) -> Infallible {
    let is_local = listener.local_addr().is_ok_and(|address| address.ip().is_loopback());
    let (history, cluster, keys) = Default::default();
    let state = Rc::new(State { backend, options, history, cluster, keys, is_local });
    let tasks = LocalSet::new();
    tasks.spawn_local(take_samples(state.clone()));
    tasks.run_until(accept(listener, state)).await
}

async fn take_samples<B: Backend>(state: Rc<State<B>>) {
    let mut ticker = interval(SAMPLE_EVERY);
    loop {
        ticker.tick().await;
        if let Some(node) = state.backend.state() {
            state.history.borrow_mut().sample(&node, state.backend.metrics());
        }
    }
}

async fn accept<B: Backend>(listener: TcpListener, state: Rc<State<B>>) -> Infallible {
    let mut open: VecDeque<AbortHandle> = VecDeque::new();
    loop {
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(error) => {
                tracing::debug!(%error, "cannot accept an HTTP connection");
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        open.retain(|connection| !connection.is_finished());
        if open.len() >= CONNECTIONS_MAX
            && let Some(oldest) = open.pop_front()
        {
            oldest.abort();
        }
        open.push_back(spawn_local(serve_connection(stream, state.clone())).abort_handle());
    }
}

/// Answers the requests of one connection. Errors only concern the client.
async fn serve_connection<B: Backend>(stream: TcpStream, state: Rc<State<B>>) {
    let service = service_fn(|request: Request<Incoming>| respond(request, state.clone()));
    let mut connection = pin!(
        http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(REQUEST_TIMEOUT)
            .max_buf_size(REQUEST_BYTES_MAX)
            .serve_connection(TokioIo::new(stream), service)
    );
    tokio::select! {
        _ = connection.as_mut() => return,
        () = sleep(CONNECTION_TIME) => connection.as_mut().graceful_shutdown(),
    }
    // The connection is closed, however its last request ends.
    drop(timeout(REQUEST_TIMEOUT, connection).await);
}

async fn respond<B: Backend>(
    request: Request<Incoming>,
    state: Rc<State<B>>,
) -> Result<Response<Full<Bytes>>, Infallible> {
    if state.is_local && is_foreign_page(request.headers()) {
        return Ok(crate::routes::text(403, "use an IP address or localhost in the URL\n".into()));
    }
    let method = request.method();
    let uri = request.uri();
    Ok(answer(method, uri.path(), uri.query().unwrap_or_default(), &state).await)
}
