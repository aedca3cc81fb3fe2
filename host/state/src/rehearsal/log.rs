//! Collects what the sandbox would write to the log of a node.

use std::fmt::Debug;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Dispatch, Event, Level, Metadata, Subscriber};

const ENGINE_TARGET: &str = "outboard::engine";
const SANDBOX_TARGET: &str = "outboard_sandbox::instance";

/// A line of an engine's log.
#[derive(Clone, Debug)]
pub struct LogLine {
    /// Its severity.
    pub level: Level,
    /// Its text, which may contain line breaks.
    pub text: String,
}

pub(super) struct Recorder(Dispatch);

impl Recorder {
    pub(super) fn new() -> Recorder {
        Recorder(Dispatch::new(Collector::default()))
    }

    /// Returns the result of a function, and the lines that its engine has logged.
    pub(super) fn record<T>(&self, run: impl FnOnce() -> T) -> (T, Vec<LogLine>) {
        let result = tracing::dispatcher::with_default(&self.0, run);
        let collector = self.0.downcast_ref::<Collector>().expect("`new` has created it");
        (result, std::mem::take(&mut *collector.lock()))
    }
}

#[derive(Default)]
struct Collector(Mutex<Vec<LogLine>>);

impl Collector {
    fn lock(&self) -> MutexGuard<'_, Vec<LogLine>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Subscriber for Collector {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        matches!(metadata.target(), ENGINE_TARGET | SANDBOX_TARGET)
    }

    fn event(&self, event: &Event<'_>) {
        let metadata = event.metadata();
        // Another subscriber of the process may have enabled the event.
        if !self.enabled(metadata) {
            return;
        }
        let mut message = Message::default();
        event.record(&mut message);
        self.lock().push(LogLine { level: *metadata.level(), text: message.0 });
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }
    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

#[derive(Default)]
struct Message(String);

impl Visit for Message {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        if field.name() == "message" {
            self.0 = format!("{value:?}");
        }
    }
}
