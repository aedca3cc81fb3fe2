//! How often each command was called and how long its replies took, for `INFO commandstats`.

use super::counters::Counter;
use crate::lock::Lock;
use outboard_wire::manifest::Manifest;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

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
    /// The calls and their time in nanoseconds, by the index in the manifest.
    of_engine: Box<[(Counter, Counter)]>,
    of_listener: Lock<BTreeMap<&'static str, Totals>>,
}

/// The totals of one command.
#[derive(Copy, Clone, Default)]
pub(crate) struct Totals {
    pub(crate) calls: u64,
    pub(crate) time: Duration,
}

impl Totals {
    fn add(&mut self, calls: u64, time: Duration) {
        self.calls += calls;
        self.time += time;
    }
}

impl CommandStats {
    pub(crate) fn new(manifest: Option<Arc<Manifest>>) -> CommandStats {
        let of_engine = manifest.iter().flat_map(|manifest| &manifest.commands).map(|_| Default::default()).collect();
        CommandStats { manifest, of_engine, of_listener: Lock::default() }
    }

    /// Returns whether these are the counts for this engine.
    pub(crate) fn is_for(&self, manifest: Option<&Arc<Manifest>>) -> bool {
        self.manifest.as_ref().map(Arc::as_ptr) == manifest.map(Arc::as_ptr)
    }

    pub(crate) fn add(&self, command: CommandName, calls: u64, time: Duration) {
        match command {
            CommandName::None => {}
            CommandName::Builtin(name) => self.of_listener.lock().entry(name).or_default().add(calls, time),
            // The engine may have changed since the command began.
            CommandName::Engine(place) => {
                if let Some((all_calls, time_ns)) = self.of_engine.get(place) {
                    all_calls.add(calls);
                    time_ns.add(u64::try_from(time.as_nanos()).unwrap_or_default());
                }
            }
        }
    }

    pub(crate) fn reset(&self) {
        self.of_engine.iter().flat_map(|(calls, time_ns)| [calls, time_ns]).for_each(Counter::reset);
        self.of_listener.lock().clear();
    }

    /// Adds the counts to those of other threads, by the names of the commands in lower case.
    pub(crate) fn add_to(&self, all: &mut BTreeMap<String, Totals>) {
        let specs = self.manifest.iter().flat_map(|manifest| &manifest.commands);
        for (spec, (calls, time_ns)) in specs.zip(&self.of_engine).filter(|(_, (calls, _))| calls.get() > 0) {
            all.entry(spec.name.to_lowercase()).or_default().add(calls.get(), Duration::from_nanos(time_ns.get()));
        }
        for (name, totals) in self.of_listener.lock().iter() {
            all.entry((*name).to_owned()).or_default().add(totals.calls, totals.time);
        }
    }
}
