//! The tasks of one thread: serving its connections, submitting their requests, delivering the
//! responses, and closing connections that time out.

use super::accept::{Acceptor, Arrivals};
use super::drain::admit_or_drain;
use crate::replies::inbox::{Completion, Ticket};
use crate::tasks::acl::{run_acl_of_admins, run_acl_of_clients};
use crate::tasks::applied::await_entries;
use crate::tasks::beginnings::find_beginnings;
use crate::tasks::blocking::run_blocking;
use crate::tasks::caches::keep_caches_right;
use crate::tasks::control::kill_clients;
use crate::tasks::discovery::follow_master;
use crate::tasks::follow::{await_messages, follow, invalidate_late_keys};
use crate::tasks::key_counts::{count_all_pages, count_keys};
use crate::tasks::lists::list_clients;
use crate::tasks::logins::check_logins;
use crate::tasks::monitor::{show_changes, show_commands};
use crate::tasks::pause::{change_pauses, end_pauses};
use crate::tasks::peer_calls::answer_peers;
use crate::tasks::peers::reach_remote_clients;
use crate::tasks::rdb::send_rdb_files;
use crate::tasks::reclaim::reclaim_memory;
use crate::tasks::redirects::{forward_invalidations, watch_trackers};
use crate::tasks::reload::reload;
use crate::tasks::report::report;
use crate::tasks::subscribers::report_subscribers;
use crate::tasks::surveys::run_surveys;
use crate::tasks::users::{confirm_users, follow_users};
use crate::tasks::users_file::report_users_file;
use crate::worker::Worker;
use crate::worker::connections::ConnectionRef;
use outboard_wire::limits::redis::SWEEP_EVERY;
use std::convert::Infallible;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};
use tokio::task::{JoinSet, LocalSet, spawn_local};

/// Runs the tasks of a thread until the future is dropped. The first thread accepts the connections
/// of all threads, and also runs the tasks that the listener has only once.
pub(crate) async fn run(worker: Worker, arrivals: Arrivals, acceptor: Option<Acceptor>) -> Infallible {
    let worker = Rc::new(worker);
    let tasks = LocalSet::new();
    let mut running = JoinSet::new();
    if let Some(acceptor) = acceptor {
        running.spawn_local_on(admit_or_drain(worker.clone(), acceptor), &tasks);
        running.spawn_local_on(count_all_pages(worker.clone()), &tasks);
        running.spawn_local_on(reload(worker.clone()), &tasks);
        running.spawn_local_on(follow_users(worker.clone()), &tasks);
        running.spawn_local_on(report_users_file(worker.clone()), &tasks);
        running.spawn_local_on(run_acl_of_admins(worker.clone()), &tasks);
        running.spawn_local_on(report(worker.clone()), &tasks);
        running.spawn_local_on(reclaim_memory(worker.clone()), &tasks);
        running.spawn_local_on(report_subscribers(worker.clone()), &tasks);
        running.spawn_local_on(answer_peers(worker.clone()), &tasks);
        running.spawn_local_on(forward_invalidations(worker.clone()), &tasks);
        running.spawn_local_on(watch_trackers(worker.clone()), &tasks);
    }
    running.spawn_local_on(adopt(worker.clone(), arrivals), &tasks);
    running.spawn_local_on(deliver(worker.clone()), &tasks);
    running.spawn_local_on(submit(worker.clone()), &tasks);
    running.spawn_local_on(confirm_users(worker.clone()), &tasks);
    running.spawn_local_on(check_logins(worker.clone()), &tasks);
    running.spawn_local_on(run_acl_of_clients(worker.clone()), &tasks);
    running.spawn_local_on(follow(worker.clone()), &tasks);
    running.spawn_local_on(await_messages(worker.clone()), &tasks);
    running.spawn_local_on(await_entries(worker.clone()), &tasks);
    running.spawn_local_on(find_beginnings(worker.clone()), &tasks);
    running.spawn_local_on(invalidate_late_keys(worker.clone()), &tasks);
    running.spawn_local_on(keep_caches_right(worker.clone()), &tasks);
    running.spawn_local_on(list_clients(worker.clone()), &tasks);
    running.spawn_local_on(run_surveys(worker.clone()), &tasks);
    running.spawn_local_on(send_rdb_files(worker.clone()), &tasks);
    running.spawn_local_on(kill_clients(worker.clone()), &tasks);
    running.spawn_local_on(reach_remote_clients(worker.clone()), &tasks);
    running.spawn_local_on(change_pauses(worker.clone()), &tasks);
    running.spawn_local_on(end_pauses(worker.clone()), &tasks);
    running.spawn_local_on(show_commands(worker.clone()), &tasks);
    running.spawn_local_on(show_changes(worker.clone()), &tasks);
    running.spawn_local_on(count_keys(worker.clone()), &tasks);
    running.spawn_local_on(run_blocking(worker.clone()), &tasks);
    running.spawn_local_on(follow_master(worker.clone()), &tasks);
    running.spawn_local_on(sweep(worker.clone()), &tasks);
    // Dropped before the tasks, and so before the connections.
    let _last = LastDelivery(worker);
    // Fail loudly: the listener must not seem to run after one of its tasks has panicked.
    let Err(panicked) = tasks.run_until(running.join_next()).await.expect("there are tasks");
    std::panic::resume_unwind(panicked.into_panic())
}

/// Starts a task for each new connection.
async fn adopt(worker: Rc<Worker>, mut arrivals: Arrivals) -> Infallible {
    while let Some((id, connection)) = arrivals.recv().await {
        worker.adopt(id, connection.clone());
        spawn_local(Serving { worker: worker.clone(), id, connection });
    }
    // The first thread has ended, and is about to stop this one.
    std::future::pending().await
}

/// The task of one connection.
struct Serving {
    worker: Rc<Worker>,
    id: u64,
    connection: ConnectionRef,
}

impl Future for Serving {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let mut connection = self.connection.lock();
        self.worker.turn(|turn| connection.poll(cx, turn))
    }
}

impl Drop for Serving {
    fn drop(&mut self) {
        self.worker.remove(self.id);
    }
}

/// Submits requests to the node. The task runs after the connections that were ready when the first
/// request was made.
async fn submit(worker: Rc<Worker>) -> Infallible {
    loop {
        worker.listener.requests.until_queued().await;
        worker.listener.requests.flush(&*worker.listener.backend);
    }
}

/// Delivers all responses that have arrived, in a loop. This cannot starve the other tasks, because
/// they make the requests that are answered here.
async fn deliver(worker: Rc<Worker>) -> Infallible {
    let mut completions: Vec<(Ticket, Completion)> = Vec::new();
    loop {
        poll_fn(|cx| worker.listener.inbox.poll_take(cx, &mut completions)).await;
        worker.deliver(&mut completions);
    }
}

async fn sweep(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    let mut last = Instant::now();
    loop {
        tokio::time::sleep(SWEEP_EVERY).await;
        let now = Instant::now();
        listener.accounts.counters.measure(now - last);
        last = now;
        let idle_timeout_s = listener.shared.idle_timeout_s.load(Ordering::Relaxed);
        for connection in worker.connections() {
            let mut connection = connection.lock();
            connection.check_timeouts(now, &listener.jobs.paused, &listener.accounts);
            if idle_timeout_s > 0 {
                connection.close_if_idle(now, Duration::from_secs(idle_timeout_s));
            }
        }
    }
}

/// Writes the responses that arrive after the delivery task has stopped.
struct LastDelivery(Rc<Worker>);

impl Drop for LastDelivery {
    fn drop(&mut self) {
        // Requests that this starts are never submitted.
        self.0.deliver(&mut self.0.listener.inbox.take());
    }
}
