//! Runs all work for clients in short turns, so that clients never delay a heartbeat.
//!
//! The node's event loop, its links to peers and its clients share one thread. Tokio polls tasks in
//! the order in which they were woken, so with thousands of busy client connections, every step of
//! a heartbeat would wait for all of them. Therefore all work for clients (handshakes, encryption,
//! streams) runs within a single tokio task. It polls the clients' tasks for [`CLIENT_TURN`], and
//! then lets other tasks on the thread run.
//!
//! Invariant: a woken task is either being polled or in the queue exactly once. The pool exists as
//! long as its runtime.

use std::collections::{BTreeMap, VecDeque};
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Instant;

use outboard_wire::limits::CLIENT_TURN;
use tokio::sync::Notify;
use tokio::task::{coop, yield_now};

/// A task that can move between threads.
pub(crate) type BoxedTask = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The pool of the clients' tasks. Clones share the same pool.
#[derive(Clone, Debug)]
pub(crate) struct ClientTasks(Arc<Pool>);

#[derive(Default)]
struct Pool {
    /// Woken tasks, in the order in which they were woken.
    ready: Mutex<VecDeque<Arc<Task>>>,
    /// Notified when `ready` gets its first task.
    work: Notify,
    /// All tasks that have not ended. They are dropped with the runtime, even if there are wakers
    /// that refer to them.
    all: Mutex<BTreeMap<u64, Arc<Task>>>,
    spawned: AtomicU64,
}

struct Task {
    id: u64,
    pool: Weak<Pool>,
    is_ready: AtomicBool,
    /// None after the task has ended.
    future: Mutex<Option<BoxedTask>>,
}

impl ClientTasks {
    /// Starts the pool on the current tokio runtime.
    pub(crate) fn start() -> ClientTasks {
        let pool = Arc::new(Pool::default());
        tokio::spawn(run(EndWithRuntime(pool.clone())));
        ClientTasks(pool)
    }

    /// Adds a task to the pool.
    pub(crate) fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        let id = self.0.spawned.fetch_add(1, Ordering::Relaxed);
        let future = Mutex::new(Some(Box::pin(future) as BoxedTask));
        let task = Arc::new(Task { id, pool: Arc::downgrade(&self.0), is_ready: AtomicBool::new(false), future });
        self.0.all.lock().expect(UNPOISONED).insert(id, task.clone());
        task.wake();
    }
}

const UNPOISONED: &str = "no thread panics while it holds this lock";

async fn run(pool: EndWithRuntime) {
    loop {
        if pool.0.run_turn() {
            pool.0.work.notified().await;
        } else {
            yield_now().await;
        }
    }
}

impl Pool {
    /// Polls woken tasks until the turn is over. Returns true if none is left.
    fn run_turn(&self) -> bool {
        let began = Instant::now();
        loop {
            let next = self.ready.lock().expect(UNPOISONED).pop_front();
            let Some(task) = next else { return true };
            if task.clone().poll() {
                self.all.lock().expect(UNPOISONED).remove(&task.id);
            }
            // When tokio's budget is used up, all of its resources report that they are not ready.
            if began.elapsed() >= CLIENT_TURN || !coop::has_budget_remaining() {
                return false;
            }
        }
    }
}

impl Task {
    /// Polls the task. Returns true if it has ended.
    fn poll(self: Arc<Self>) -> bool {
        let mut future = self.future.lock().expect(UNPOISONED);
        let Some(running) = future.as_mut() else { return true };
        // This comes before the poll, so that a wake during the poll queues the task again.
        self.is_ready.store(false, Ordering::Release);
        let waker = Waker::from(self.clone());
        let polled = catch_unwind(AssertUnwindSafe(|| running.as_mut().poll(&mut Context::from_waker(&waker))));
        if let Ok(Poll::Pending) = polled {
            return false;
        }
        if polled.is_err() {
            tracing::error!("a task that served a client panicked; other clients are not affected");
        }
        let ended = future.take();
        drop(future);
        drop(ended);
        true
    }
}

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        if self.is_ready.swap(true, Ordering::AcqRel) {
            return;
        }
        let Some(pool) = self.pool.upgrade() else { return };
        let mut ready = pool.ready.lock().expect(UNPOISONED);
        ready.push_back(self);
        let is_first = ready.len() == 1;
        drop(ready);
        if is_first {
            pool.work.notify_one();
        }
    }
}

impl std::fmt::Debug for Pool {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ClientTasks").finish_non_exhaustive()
    }
}

/// Drops the tasks together with the runtime, as tokio does with its own tasks. They hold each
/// other's wakers, so they would otherwise never be freed.
struct EndWithRuntime(Arc<Pool>);

impl Drop for EndWithRuntime {
    fn drop(&mut self) {
        let tasks = std::mem::take(&mut *self.0.all.lock().expect(UNPOISONED));
        for task in tasks.into_values() {
            let future = task.future.lock().expect(UNPOISONED).take();
            drop(future);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;
    use std::time::Duration;

    use tokio::sync::{mpsc, oneshot};

    use super::*;

    #[tokio::test]
    async fn others_on_the_thread_run_between_the_turns_of_thousands_of_busy_clients() {
        let tasks = ClientTasks::start();
        let turns = Arc::new(AtomicUsize::new(0));
        for _ in 0..2_000 {
            let turns = turns.clone();
            tasks.spawn(async move {
                loop {
                    // An endless series of short computations.
                    let began = Instant::now();
                    while began.elapsed() < Duration::from_micros(50) {}
                    turns.fetch_add(1, Ordering::Relaxed);
                    yield_now().await;
                }
            });
        }
        for _ in 0..50 {
            let before = turns.load(Ordering::Relaxed);
            yield_now().await;
            yield_now().await;
            let polled = turns.load(Ordering::Relaxed) - before;
            // Tokio polls up to 61 tasks before it checks for other events. Each turn ends with the
            // poll during which its time runs out.
            let at_most = 2 * (CLIENT_TURN.as_micros() as usize / 50 + 1);
            assert!(polled <= at_most, "{polled} polls of clients between two steps of another task");
        }
        assert!(turns.load(Ordering::Relaxed) > 50, "the clients also make progress");
    }

    #[tokio::test]
    async fn a_task_is_woken_from_anywhere_and_a_panic_ends_only_itself() {
        let tasks = ClientTasks::start();
        let (numbers, mut received) = mpsc::unbounded_channel();
        let (wake, woken) = oneshot::channel();
        tasks.spawn(async move {
            numbers.send(woken.await.expect("it is sent")).expect("it is read");
        });
        tasks.spawn(async { panic!("expected in this test") });
        std::thread::spawn(move || wake.send(7)).join().expect("no panic").expect("it waits");
        assert_eq!(received.recv().await, Some(7));
        // This is far more than tokio lets one task do in one poll.
        let (numbers, mut received) = mpsc::unbounded_channel();
        tasks.spawn(async move { (0..10_000).for_each(|number| numbers.send(number).expect("it is read")) });
        let (done, counted) = oneshot::channel();
        tasks.spawn(async move {
            let mut count = 0;
            while received.recv().await.is_some() {
                count += 1;
            }
            done.send(count).expect("it is awaited");
        });
        assert_eq!(counted.await, Ok(10_000));
        assert!(tasks.0.all.lock().expect("unpoisoned").is_empty(), "ended tasks are removed");
    }

    #[test]
    fn tasks_that_wait_are_dropped_with_their_runtime() {
        let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
        let alive = Arc::new(());
        let held = alive.clone();
        let (never, waiting) = oneshot::channel::<()>();
        runtime.block_on(async {
            ClientTasks::start().spawn(async move {
                waiting.await.ok();
                drop(held);
            });
            yield_now().await;
        });
        drop(runtime);
        assert_eq!(Arc::strong_count(&alive), 1);
        drop(never);
    }
}
