//! The tasks of one thread: serving its connections, submitting their requests, delivering the
//! responses, and closing connections that time out.

use crate::accept::{Arrivals, Entrance, accept};
use crate::blocking::run_blocking;
use crate::clients::ConnectionRef;
use crate::commands::client::list_clients;
use crate::commands::pubsub::list_channels;
use crate::completions::{Completion, Ticket};
use crate::credentials::reload;
use crate::discovery::follow_master;
use crate::key_counts::{count_expiries, count_keys};
use crate::limits::SWEEP_EVERY;
use crate::listener_state::ListenerState;
use crate::reclaim::reclaim_memory;
use crate::subscriptions::follow;
use crate::tracking::keep_caches_right;
use std::convert::Infallible;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Instant;
use tokio::net::TcpListener;
use tokio::task::{JoinSet, LocalSet, spawn_local};

/// Runs the tasks of a thread until the future is dropped. The first thread has the socket and the
/// entrances of all threads, and also runs the tasks that the listener has only once.
pub(crate) async fn run(
    state: ListenerState,
    arrivals: Arrivals,
    socket: Option<(TcpListener, Vec<Entrance>)>,
) -> Infallible {
    let state = Rc::new(state);
    let tasks = LocalSet::new();
    let mut running = JoinSet::new();
    if let Some((listener, entrances)) = socket {
        running.spawn_local_on(accept(state.clone(), listener, entrances), &tasks);
        running.spawn_local_on(count_expiries(state.clone()), &tasks);
        running.spawn_local_on(reload(state.clone()), &tasks);
        running.spawn_local_on(reclaim_memory(state.clone()), &tasks);
    }
    running.spawn_local_on(adopt(state.clone(), arrivals), &tasks);
    running.spawn_local_on(deliver(state.clone()), &tasks);
    running.spawn_local_on(submit(state.clone()), &tasks);
    running.spawn_local_on(follow(state.clone()), &tasks);
    running.spawn_local_on(keep_caches_right(state.clone()), &tasks);
    running.spawn_local_on(list_clients(state.clone()), &tasks);
    running.spawn_local_on(list_channels(state.clone()), &tasks);
    running.spawn_local_on(count_keys(state.clone()), &tasks);
    running.spawn_local_on(run_blocking(state.clone()), &tasks);
    running.spawn_local_on(follow_master(state.clone()), &tasks);
    running.spawn_local_on(sweep(state.clone()), &tasks);
    // Dropped before the tasks, and so before the connections.
    let _last = LastDelivery(state);
    // Fail loudly: the listener must not seem to run after one of its tasks has panicked.
    let Err(panicked) = tasks.run_until(running.join_next()).await.expect("there are tasks");
    std::panic::resume_unwind(panicked.into_panic())
}

/// Starts a task for each new connection.
async fn adopt(state: Rc<ListenerState>, mut arrivals: Arrivals) -> Infallible {
    while let Some((id, connection)) = arrivals.recv().await {
        state.adopt(id, connection.clone());
        spawn_local(Serving { state: state.clone(), id, connection });
    }
    // The first thread has ended, and is about to stop this one.
    std::future::pending().await
}

/// The task of one connection.
struct Serving {
    state: Rc<ListenerState>,
    id: u64,
    connection: ConnectionRef,
}

impl Future for Serving {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.connection.lock().poll(cx, &self.state)
    }
}

impl Drop for Serving {
    fn drop(&mut self) {
        self.state.remove(self.id);
    }
}

/// Submits requests to the node. The task runs after the connections that were ready when the first
/// request was made.
async fn submit(state: Rc<ListenerState>) -> Infallible {
    loop {
        state.wait_for_submitted().await;
        state.flush_submitted();
    }
}

/// Delivers all responses that have arrived, in a loop. This cannot starve the other tasks, because
/// they make the requests that are answered here.
async fn deliver(state: Rc<ListenerState>) -> Infallible {
    let mut completions: Vec<(Ticket, Completion)> = Vec::new();
    loop {
        poll_fn(|cx| state.completions.poll_take(cx, &mut completions)).await;
        state.deliver(&mut completions);
    }
}

async fn sweep(state: Rc<ListenerState>) -> Infallible {
    let mut last = Instant::now();
    loop {
        tokio::time::sleep(SWEEP_EVERY).await;
        let now = Instant::now();
        state.counters.measure(now - last);
        last = now;
        for connection in state.connections() {
            connection.lock().check_timeouts(now, &state);
        }
    }
}

/// Writes the responses that arrive after the delivery task has stopped.
struct LastDelivery(Rc<ListenerState>);

impl Drop for LastDelivery {
    fn drop(&mut self) {
        // Requests that this starts are never submitted.
        self.0.deliver(&mut self.0.completions.take());
    }
}
