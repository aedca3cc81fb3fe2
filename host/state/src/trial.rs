//! The trial of a new engine before the cluster switches to it.
//!
//! A node runs some of the commands of clients a second time, on the new engine, and compares the
//! replies and the writes, which it then discards. Some of them also run on a fresh instance: if
//! that has another result, the engine depends on its memory, and nodes would diverge. The leader
//! only tries reads, so that writes are not delayed. The result is not replicated: an operator, or
//! the program that upgrades the engine, decides what follows from it.
//!
//! The progress of a conversion and of its check is here, too, because it is not replicated either.

use outboard_sandbox::Component;
use outboard_wire::adapter::is_reserved;
use outboard_wire::report::TrialCounts;
use outboard_wire::status::TrialReport;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A trial uses at most one part in this many of a thread's time.
const TIME_PART: u64 = 5;
/// Time that a trial can always use at its beginning, in microseconds.
const FIRST_US: u64 = 10_000;
/// Maximum number of commands that a report names.
const SAMPLES_MAX: usize = 5;
/// The first tries of each command also run on a fresh instance, and then one in this many.
const FRESH_ONE_IN: u32 = 16;

const DEPENDS_ON_MEMORY: &str =
    "has another result on a fresh instance than on a used one, as with the order of a HashMap or a static";

/// The trial on one node. The threads that run commands share it.
#[derive(Default)]
pub struct Trial {
    /// Whether this node also tries commands that write.
    tries_writes: AtomicBool,
    result: Mutex<TrialResult>,
    /// Number of commands that are being tried.
    running: AtomicU64,
    /// The last change that converts the tables, and about how many records they have.
    records_total: Mutex<Option<(u64, u64)>>,
    /// The last change that this node has checked, and how many records it has read for that.
    checked_records: Mutex<(u64, u64)>,
}

/// The result so far.
#[derive(Default)]
struct TrialResult {
    counts: TrialCounts,
    /// Number of commands with another reply or other writes.
    different: u64,
    /// What some commands do, and details, which can contain keys and values.
    samples: Vec<(String, String)>,
}

/// Counts a command as begun until it is dropped. An upgrade waits for its result, which takes
/// longest if the new engine loops.
pub struct Running(Option<Arc<Trial>>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.iter().for_each(|trial| _ = trial.running.fetch_sub(1, Ordering::SeqCst));
    }
}

/// Decides which tries also run on a fresh instance.
#[derive(Default)]
pub struct FreshRuns(HashMap<Vec<u8>, u32>);

/// The time that a thread has used for a trial, in microseconds.
#[derive(Default)]
pub(crate) struct TrialTime {
    change: u64,
    began_us: u64,
    spent_us: u64,
}

/// How the new engine has run a command, compared with the active one.
#[derive(Clone, Eq, PartialEq, Debug)]
pub enum Comparison {
    /// The new engine has run the command.
    Ran {
        /// Whether both engines have given the same reply.
        is_same_reply: bool,
        /// How their writes compare; `None` if there is nothing to compare.
        writes: Option<Writes>,
    },
    /// The new engine has failed, for this reason.
    Failed(String),
    /// A fresh and a used instance disagree about a write.
    DependsOnMemory,
    /// They disagree about a read.
    ReplyDependsOnMemory,
}

/// What the new engine has written, compared with the active one.
#[derive(Clone, Eq, PartialEq, Debug)]
pub enum Writes {
    /// They are the same.
    Same,
    /// The text names a difference.
    Differ(String),
}

impl Comparison {
    /// A read has got the same reply from both engines.
    pub const SAME: Comparison = Comparison::Ran { is_same_reply: true, writes: None };
    /// A read has got different replies.
    pub const OTHER_REPLY: Comparison = Comparison::Ran { is_same_reply: false, writes: None };
}

/// Whether an error of the new engine only says that a trigger has not caught up, which it can do
/// only after the switch.
pub fn awaits_rebuild([old, new]: [&Component; 2], error: &[u8]) -> bool {
    error.starts_with(b"TRYAGAIN ") && new.triggers().iter().any(|trigger| !trigger.continues(old.triggers()))
}

impl FreshRuns {
    /// Counts a try of a command that the engine has.
    pub fn is_due(&mut self, command: &[u8]) -> bool {
        let tries = self.0.entry(command.to_ascii_uppercase()).or_default();
        *tries = tries.wrapping_add(1);
        *tries < FRESH_ONE_IN || tries.is_multiple_of(FRESH_ONE_IN)
    }
}

impl Trial {
    /// Sets whether this node runs writes on the new engine too.
    pub fn set_tries_writes(&self, tries_writes: bool) {
        self.tries_writes.store(tries_writes, Ordering::Relaxed);
    }

    pub(crate) fn tries_writes(&self) -> bool {
        self.tries_writes.load(Ordering::Relaxed)
    }

    /// Sets about how many records this change has to convert.
    pub(crate) fn set_records_total(&self, change: u64, records: u64) {
        *self.records_total.lock().unwrap_or_else(PoisonError::into_inner) = Some((change, records));
    }

    /// About how many records this change has to convert, if that is known.
    pub fn records_total(&self, change: u64) -> Option<u64> {
        let known = *self.records_total.lock().unwrap_or_else(PoisonError::into_inner);
        known.filter(|(known, _)| *known == change).map(|(_, records)| records)
    }

    /// Sets how many records of a change this node has checked.
    pub fn set_checked_records(&self, change: u64, records: u64) {
        *self.checked_records.lock().unwrap_or_else(PoisonError::into_inner) = (change, records);
    }

    /// How many records this node has read to check this change.
    pub fn checked_records(&self, change: u64) -> u64 {
        let (checked, records) = *self.checked_records.lock().unwrap_or_else(PoisonError::into_inner);
        if checked == change { records } else { 0 }
    }

    /// A command begins to run on the new engine.
    pub fn begin(self: &Arc<Trial>, command: &[u8]) -> Running {
        if is_reserved(command) {
            return Running(None);
        }
        self.running.fetch_add(1, Ordering::SeqCst);
        Running(Some(self.clone()))
    }

    /// Records the result for one command of this change.
    pub fn record(&self, change: u64, command: &[u8], comparison: Comparison) {
        let name = String::from_utf8_lossy(command).to_ascii_uppercase();
        let is_failure = matches!(comparison, Comparison::Failed(_) | Comparison::DependsOnMemory);
        // Each engine has its own way of doing background work, and no client has asked for it.
        if is_reserved(command) && !is_failure {
            return;
        }
        let mut result = self.lock();
        if result.counts.change != change {
            *result =
                TrialResult { counts: TrialCounts { change, ..TrialCounts::default() }, ..TrialResult::default() };
        }
        let counts = &mut result.counts;
        counts.commands += 1;
        counts.failed += u64::from(is_failure);
        let (what, detail) = match comparison {
            Comparison::Failed(reason) => ("fails", format!(": {reason}")),
            Comparison::DependsOnMemory => (DEPENDS_ON_MEMORY, String::new()),
            Comparison::ReplyDependsOnMemory => {
                counts.different_replies += 1;
                (DEPENDS_ON_MEMORY, String::new())
            }
            Comparison::Ran { is_same_reply, writes } => {
                counts.different_replies += u64::from(!is_same_reply);
                counts.compared_writes += u64::from(writes.is_some());
                match writes {
                    Some(Writes::Differ(detail)) => {
                        counts.different_writes += 1;
                        ("writes something else", format!(": {detail}"))
                    }
                    Some(Writes::Same) | None if is_same_reply => return,
                    Some(Writes::Same) | None => ("is answered differently", String::new()),
                }
            }
        };
        result.different += u64::from(!is_failure);
        let sample = format!("{name} {what}");
        if result.samples.iter().all(|(known, _)| *known != sample) {
            // Failures come first, so that differences cannot hide them.
            let position = if is_failure { 0 } else { result.samples.len() };
            result.samples.insert(position, (sample, detail));
            result.samples.truncate(SAMPLES_MAX);
        }
    }

    /// The numbers of the trial for this change, if any command was tried. Unlike a report, they
    /// count the commands that have only begun.
    pub fn counts(&self, change: u64) -> Option<TrialCounts> {
        let running = self.running.load(Ordering::SeqCst);
        let ended = Some(self.lock().counts).filter(|counts| counts.change == change).unwrap_or_default();
        Some(TrialCounts { change, commands: ended.commands + running, ..ended }).filter(|counts| counts.commands > 0)
    }

    /// The result of the trial for this change, if any command was tried.
    pub fn report(&self, change: u64, with_reasons: bool) -> Option<TrialReport> {
        let result = self.lock();
        let text = |(sample, detail): &(String, String)| format!("{sample}{}", if with_reasons { detail } else { "" });
        let TrialCounts { commands, failed, .. } = result.counts;
        let samples = result.samples.iter().map(text).collect();
        (result.counts.change == change && commands > 0).then_some(TrialReport {
            commands,
            failed,
            different: result.different,
            samples,
        })
    }

    fn lock(&self) -> MutexGuard<'_, TrialResult> {
        // Every call leaves a valid result, so it can be used after a panic.
        self.result.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl TrialTime {
    /// Whether the thread has time to try a command.
    pub(crate) fn is_left(&mut self, change: u64, now_us: u64) -> bool {
        if self.change != change {
            *self = TrialTime { change, began_us: now_us, spent_us: 0 };
        }
        self.spent_us * TIME_PART <= now_us.saturating_sub(self.began_us) + FIRST_US
    }

    pub(crate) fn spend(&mut self, us: u64) {
        self.spent_us += us;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DUE: &[u8] = outboard_wire::hooks::Hook::Due.command().as_bytes();

    #[test]
    fn a_report_counts_commands_and_names_those_with_another_result() {
        let trial = Trial::default();
        trial.record(1, b"GET", Comparison::Failed("ENGINE trapped".into()));
        trial.record(2, b"GET", Comparison::SAME);
        trial.record(2, DUE, Comparison::OTHER_REPLY);
        (0..3).for_each(|_| trial.record(2, b"ttl", Comparison::OTHER_REPLY));
        trial.record(2, b"DEL", Comparison::Ran { is_same_reply: true, writes: Some(Writes::Differ("k".into())) });
        trial.record(2, b"SET", Comparison::Failed("ENGINE trapped".into()));
        let report = trial.report(2, true).expect("commands were tried");
        assert_eq!((report.commands, report.failed, report.different), (6, 1, 4));
        let samples = ["SET fails: ENGINE trapped", "TTL is answered differently", "DEL writes something else: k"];
        assert_eq!(report.samples, samples);
        let counts = trial.counts(2).expect("commands were tried");
        assert_eq!((counts.different_replies, counts.different_writes, counts.compared_writes), (3, 1, 1));
        let without = trial.report(2, false).expect("commands were tried");
        assert_eq!(without.samples, ["SET fails", "TTL is answered differently", "DEL writes something else"]);
        assert_eq!(trial.report(1, true), None, "a new change has a new report");
    }

    #[test]
    fn a_command_that_still_runs_is_counted_and_not_reported() {
        let trial = Arc::new(Trial::default());
        let running = [trial.begin(b"GET"), trial.begin(&DUE.to_ascii_lowercase())];
        assert_eq!((trial.counts(1).map(|counts| counts.commands), trial.report(1, false)), (Some(1), None));
        drop(running);
        assert_eq!(trial.counts(1), None);
    }

    #[test]
    fn a_trial_uses_a_part_of_the_time() {
        let mut time = TrialTime::default();
        assert!(time.is_left(7, 1_000_000));
        time.spend(10_000);
        assert!(!time.is_left(7, 1_010_000));
        assert!(time.is_left(7, 1_040_000));
        assert!(time.is_left(8, 1_040_000), "another change begins again");
    }
}
