//! What the schedule and the clients of one workload share: the nodes, the time, and counters.

use outboard_client::Context;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

/// Number of nodes that Redis clients use. They are numbered from 1.
pub(super) const NODES: usize = 3;

/// Each text describes a broken guarantee, with the part of the history that shows it.
pub(super) type Violations = Vec<String>;

/// Clients, and the checker of their history.
#[derive(Copy, Clone)]
pub(super) struct Workload {
    pub(super) name: &'static str,
    /// Runs the clients until [`Run::is_over`], and checks their history.
    pub(super) run: fn(&Run) -> Violations,
    /// The counter that has to rise after every fault.
    pub(super) progress: &'static str,
    /// The counters that have to rise at least once. The run lasts until they have.
    pub(super) required: &'static [&'static str],
}

/// The part that is the same for all workloads.
pub(super) struct Shared {
    pub(super) seed: u64,
    pub(super) listeners: Vec<SocketAddr>,
    /// The credentials and endpoints of native clients.
    pub(super) context: Context,
    pub(super) began: Instant,
    /// Number of steps of an empty loop with which a script is deferred, but stays within its fuel.
    pub(super) long_steps: u64,
    /// Each time that this rises, some clients send one long script.
    pub(super) long_script_turn: AtomicU64,
    /// Number of faults that have begun.
    pub(super) faults: AtomicU64,
    /// When faults that were not planned began, and when the cluster had recovered from each.
    pub(super) failures: Mutex<Vec<Range<Duration>>>,
    /// Set when the cluster has recovered from the last fault.
    pub(super) is_over: AtomicBool,
}

impl Shared {
    pub(super) fn failures(&self) -> MutexGuard<'_, Vec<Range<Duration>>> {
        self.failures.lock().expect("no thread panics while it holds this lock")
    }
}

/// The run of one workload.
pub(super) struct Run {
    pub(super) shared: Arc<Shared>,
    pub(super) workload: Workload,
    counters: Mutex<BTreeMap<String, u64>>,
}

impl Run {
    pub(super) fn new(shared: Arc<Shared>, workload: Workload) -> Run {
        Run { shared, workload, counters: Mutex::default() }
    }

    pub(super) fn is_over(&self) -> bool {
        self.shared.is_over.load(Ordering::SeqCst)
    }

    /// Returns the time since the start, as histories and the list of faults show it.
    pub(super) fn now(&self) -> Duration {
        self.shared.began.elapsed()
    }

    /// Adds one to a counter.
    pub(super) fn count(&self, name: &str) {
        *self.counters().entry(name.to_owned()).or_default() += 1;
    }

    pub(super) fn counted(&self, name: &str) -> u64 {
        self.counters().get(name).copied().unwrap_or(0)
    }

    pub(super) fn counters(&self) -> MutexGuard<'_, BTreeMap<String, u64>> {
        self.counters.lock().expect("no thread panics while it holds this lock")
    }
}

/// Runs `work` with the numbers below `count`, each on a thread, and joins their results.
pub(super) fn on_threads<T: Send>(count: usize, work: impl Fn(usize) -> Vec<T> + Sync) -> Vec<T> {
    std::thread::scope(|scope| {
        let work = &work;
        let threads: Vec<_> = (0..count).map(|number| scope.spawn(move || work(number))).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("the client does not panic")).collect()
    })
}

/// Runs two functions at the same time.
pub(super) fn both<A: Send, B>(first: impl FnOnce() -> A + Send, second: impl FnOnce() -> B) -> (A, B) {
    std::thread::scope(|scope| {
        let first = scope.spawn(first);
        let second = second();
        (first.join().expect("the client does not panic"), second)
    })
}

/// Asserts that a checker has found this violation in a wrong history.
#[track_caller]
pub(super) fn assert_found(violations: &Violations, text: &str) {
    assert!(violations.iter().any(|violation| violation.contains(text)), "no {text:?} in {violations:#?}");
}
