//! Starts the threads of the workers, and ends them after the event loop has ended.
//!
//! Invariant: if a worker panics, the node halts at once, with an error.

use crate::assembly::{Jobs, Workers};
use crate::clock::Clock;
use crate::disk_watch::DiskWatch;
use crate::loop_sender::LoopSender;
use crate::run::LoopExit;
use crate::threads::{thread, yield_to_others};
use crate::workers::persist::PersistJob;
use outboard_replica::settings::TICK;
use outboard_state::{Halt, HaltKind};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;

/// How long a node that ends waits for a disk that does not answer, in milliseconds.
const DISK_WAIT_MS_MAX: u32 = 5_000;

/// The threads of one node. They end when the event loop has dropped its [`Jobs`] and this value is
/// consumed by [`Threads::end`].
pub(crate) struct Threads {
    node: String,
    loop_sender: LoopSender,
    persist: Sender<PersistJob>,
    /// Dropping them ends the threads that have no queue.
    running: Vec<Sender<()>>,
    threads: Vec<JoinHandle<()>>,
}

impl Threads {
    fn new(node: &str, loop_sender: LoopSender, persist: Sender<PersistJob>) -> Threads {
        Threads { node: node.to_owned(), loop_sender, persist, running: Vec::new(), threads: Vec::new() }
    }

    /// Starts the threads that read and write the log and the tables for the event loop. Returns
    /// the queue of the persist worker, for which the caller starts a thread.
    pub(crate) fn start(
        node: &str,
        workers: Workers,
        jobs: &Jobs,
        loop_sender: &LoopSender,
        clock: Clock,
    ) -> (Threads, Receiver<PersistJob>) {
        let Workers {
            append,
            append_jobs,
            apply,
            apply_jobs,
            short_reads,
            changes,
            content,
            census,
            census_jobs,
            dry_runs: [screening, whole],
            long_reads,
            persist_jobs,
        } = workers;
        let mut threads = Threads::new(node, loop_sender.clone(), jobs.persist.clone());
        threads.spawn("append", move || append.run(&append_jobs));
        let persist = jobs.persist.clone();
        threads.spawn("apply", move || apply.run(&apply_jobs, &persist));
        for (number, (worker, queue)) in (1..).zip(short_reads) {
            let purpose = if number == 1 { "query".to_owned() } else { format!("query{number}") };
            threads.spawn(&purpose, move || worker.run(&queue, clock));
        }
        threads.spawn("changes", move || changes.run());
        threads.spawn("content", move || content.run());
        threads.spawn("census", move || census.run(&census_jobs));
        threads.spawn("screen", move || screening.run());
        threads.spawn("dryrun", move || {
            yield_to_others();
            whole.run();
        });
        for worker in long_reads {
            threads.spawn("read", move || worker.run(clock));
        }
        (threads, persist_jobs)
    }

    /// Starts a thread that ends by itself when the node stops.
    pub(crate) fn spawn(&mut self, purpose: &str, work: impl FnOnce() + Send + 'static) {
        let guard = self.loop_sender.halt_on_panic(&format!("the {purpose} thread"));
        self.threads.push(thread(&format!("{}-{purpose}", self.node), move || {
            let _guard = guard;
            work();
        }));
    }

    /// Starts a thread for a regular task. It has to end when the sender of its receiver is
    /// dropped.
    pub(crate) fn spawn_task(&mut self, purpose: &str, work: impl FnOnce(&Receiver<()>) + Send + 'static) {
        let (running, end) = channel();
        self.running.push(running);
        self.spawn(purpose, move || work(&end));
    }

    /// Ends all threads after the event loop has ended and dropped its queues.
    pub(crate) fn end(self, ending: LoopExit) -> Result<(), Halt> {
        let Threads { persist, running, threads, .. } = self;
        drop(running);
        if let LoopExit::Stopped | LoopExit::Removed(_) | LoopExit::Ordered(..) = ending {
            // An error means that the thread has already ended.
            persist.send(PersistJob::Last).ok();
        }
        drop(persist);
        let (broken, ending) = match (join(threads), ending) {
            (Ok(broken), ending) => (broken, ending),
            (Err(_), ending @ (LoopExit::Halted(_) | LoopExit::Removed(_))) => (false, ending),
            (Err(hung), _) => return Err(hung),
        };
        match ending {
            LoopExit::Halted(halt) => Err(halt),
            LoopExit::Removed(reason) => Err(Halt { kind: HaltKind::Removed, reason }),
            _ if broken => Err(Halt {
                kind: HaltKind::Machine,
                reason: "a worker thread panicked; the reason is in the log above".into(),
            }),
            LoopExit::Stopped
            | LoopExit::Killed
            | LoopExit::Diverged(_)
            | LoopExit::Damaged(_)
            | LoopExit::LostEntries
            | LoopExit::Ordered(..) => Ok(()),
        }
    }
}

/// Waits for the threads, unless the disk hangs. Returns whether one of them has panicked.
fn join(threads: Vec<JoinHandle<()>>) -> Result<bool, Halt> {
    let (sender, joined) = channel();
    thread("join", move || sender.send(threads.into_iter().filter_map(|thread| thread.join().err()).count() > 0));
    let mut watch = DiskWatch::default();
    loop {
        if let Ok(has_panicked) = joined.recv_timeout(TICK) {
            return Ok(has_panicked);
        }
        if let Some(wait) = watch.on_tick().filter(|wait| wait.ms >= DISK_WAIT_MS_MAX) {
            let reason = format!("the disk does not answer ({}); the node recovers at its next start", wait.what);
            return Err(Halt { kind: HaltKind::Disk, reason });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::loop_sender::LoopMessage;

    #[test]
    fn a_worker_that_panics_halts_the_event_loop_and_one_that_ends_does_not() {
        let (sender, mut messages) = tokio::sync::mpsc::unbounded_channel();
        let mut threads = Threads::new("n1", LoopSender(sender), channel().0);
        threads.spawn("append", || ());
        threads.spawn("apply", || panic!("a fault"));
        assert!(threads.end(LoopExit::Stopped).is_err());
        let Ok(LoopMessage::Panicked(halt)) = messages.try_recv() else { panic!("the loop was not told") };
        assert!(halt.reason.starts_with("the apply thread panicked"), "{halt}");
        assert!(messages.try_recv().is_err());
    }
}
