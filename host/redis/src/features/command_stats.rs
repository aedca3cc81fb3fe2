//! How often each command was called and how long its replies took, for `INFO commandstats`,
//! `LATENCY HISTOGRAM` and the status page.

use super::counters::Counter;
use crate::lock::Lock;
use outboard_wire::manifest::Manifest;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// Number of buckets of a histogram. Bucket `n` ends at 2ⁿ microseconds, and the last one also has
/// all longer durations.
const BUCKETS: usize = 31;

/// Identifies a command.
#[derive(Copy, Clone, Debug, Default)]
pub(crate) enum CommandName {
    #[default]
    None,
    /// A command of the listener, in lower case.
    Builtin(&'static str),
    /// A command of the engine, by its index in the manifest.
    Engine(usize),
}

/// The counts of one thread, for the commands of one engine.
#[derive(Default)]
pub(crate) struct CommandStats {
    manifest: Option<Arc<Manifest>>,
    /// By the index in the manifest. A command gets its counts with its first call.
    of_engine: Box<[OnceLock<Box<Counts>>]>,
    of_listener: Lock<BTreeMap<&'static str, Box<Counts>>>,
}

/// The counts of one command on one thread.
#[derive(Default)]
struct Counts {
    calls: Counter,
    time_ns: Counter,
    buckets: [Counter; BUCKETS],
}

/// The totals of one command.
#[derive(Copy, Clone, Default)]
pub(crate) struct Totals {
    pub(crate) calls: u64,
    pub(crate) time: Duration,
    buckets: [u64; BUCKETS],
}

impl Totals {
    /// Returns the number of calls whose duration was measured.
    pub(crate) fn timed_calls(&self) -> u64 {
        self.buckets.iter().sum()
    }

    /// Returns the end of each bucket that has calls, in microseconds, with the calls up to that end.
    pub(crate) fn histogram(&self) -> impl Iterator<Item = (u64, u64)> {
        self.buckets.iter().enumerate().filter(|(_, calls)| **calls > 0).scan(0, |sum, (bucket, calls)| {
            *sum += calls;
            Some((1 << bucket, *sum))
        })
    }

    fn add(&mut self, counts: &Counts) {
        self.calls += counts.calls.get();
        self.time += Duration::from_nanos(counts.time_ns.get());
        self.buckets.iter_mut().zip(&counts.buckets).for_each(|(sum, calls)| *sum += calls.get());
    }
}

impl CommandStats {
    pub(crate) fn new(manifest: Option<Arc<Manifest>>) -> CommandStats {
        let of_engine = manifest.iter().flat_map(|manifest| &manifest.commands).map(|_| OnceLock::new()).collect();
        CommandStats { manifest, of_engine, of_listener: Lock::default() }
    }

    /// Returns whether these are the counts for this engine.
    pub(crate) fn is_for(&self, manifest: Option<&Arc<Manifest>>) -> bool {
        self.manifest.as_ref().map(Arc::as_ptr) == manifest.map(Arc::as_ptr)
    }

    pub(crate) fn add_call(&self, command: CommandName) {
        self.update(command, |counts| counts.calls.add(1));
    }

    /// Adds the duration of a call that has ended.
    pub(crate) fn add_time(&self, command: CommandName, time: Duration) {
        let time_ns = u64::try_from(time.as_nanos()).unwrap_or_default();
        let bucket = time_ns.div_ceil(1_000).next_power_of_two().trailing_zeros() as usize;
        self.update(command, |counts| {
            counts.time_ns.add(time_ns);
            counts.buckets[bucket.min(BUCKETS - 1)].add(1);
        });
    }

    /// Returns the name of a command, which is empty if the engine has changed since it began.
    pub(crate) fn name_of(&self, command: CommandName) -> &str {
        match command {
            CommandName::None => "",
            CommandName::Builtin(name) => name,
            CommandName::Engine(index) => {
                self.manifest.as_ref().and_then(|manifest| manifest.commands.get(index)).map_or("", |spec| &spec.name)
            }
        }
    }

    #[inline]
    fn update(&self, command: CommandName, update: impl FnOnce(&Counts)) {
        match command {
            CommandName::None => {}
            CommandName::Builtin(name) => update(self.of_listener.lock().entry(name).or_default()),
            // The engine may have changed since the command began.
            CommandName::Engine(index) => {
                if let Some(counts) = self.of_engine.get(index) {
                    update(counts.get_or_init(Box::default));
                }
            }
        }
    }

    pub(crate) fn reset(&self) {
        for counts in self.of_engine.iter().filter_map(OnceLock::get) {
            counts.buckets.iter().chain([&counts.calls, &counts.time_ns]).for_each(Counter::reset);
        }
        self.of_listener.lock().clear();
    }

    /// Adds the counts to those of other threads, by the names of the commands in lower case.
    pub(crate) fn add_to(&self, all: &mut BTreeMap<String, Totals>) {
        let specs = self.manifest.iter().flat_map(|manifest| &manifest.commands);
        for (spec, counts) in specs.zip(&self.of_engine).filter_map(|(spec, counts)| Some((spec, counts.get()?))) {
            all.entry(spec.name.to_lowercase()).or_default().add(counts);
        }
        for (name, counts) in self.of_listener.lock().iter() {
            all.entry((*name).to_owned()).or_default().add(counts);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_histogram_counts_the_calls_up_to_each_power_of_two() {
        let (stats, mut all) = (CommandStats::default(), BTreeMap::new());
        for time_ns in [0, 1_000, 1_001, 64_000, 64_001, 128_000, u64::MAX / 2] {
            stats.add_time(CommandName::Builtin("exec"), Duration::from_nanos(time_ns));
        }
        stats.add_to(&mut all);
        assert_eq!(Vec::from_iter(all["exec"].histogram()), [(1, 2), (2, 3), (64, 4), (128, 6), (1 << 30, 7)]);
    }
}
