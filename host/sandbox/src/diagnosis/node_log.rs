//! Writes the failures of engines to the node's log. A client can cause them as often as it likes,
//! so each place is logged once a minute, and only a few places are.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use outboard_wire::engine_log::Source;

use super::Diagnosis;
use crate::outcome::Failure;

const PERIOD: Duration = Duration::from_secs(60);
/// Maximum number of lines in a period.
const LINES_MAX: usize = 10;

/// The failures that a node has logged lately.
#[derive(Default)]
pub(crate) struct NodeLog(Mutex<Period>);

#[derive(Default)]
struct Period {
    began: Option<Instant>,
    logged: Vec<Kind>,
    /// The number of failures since the last line.
    omitted: u64,
}

/// What makes a failure worth a line of its own. Its reason does not, because that has sizes.
#[derive(Eq, PartialEq)]
struct Kind {
    engine: String,
    source: Source,
    failure: Failure,
    function: Option<String>,
}

impl NodeLog {
    pub(crate) fn write(&self, engine: &str, source: &Source, diagnosis: &Diagnosis) {
        let function = diagnosis.frames.first().map(|frame| frame.function.clone());
        let kind = Kind { engine: engine.to_owned(), source: source.clone(), failure: diagnosis.failure, function };
        let Some(omitted) = self.0.lock().unwrap_or_else(PoisonError::into_inner).admit(kind, Instant::now()) else {
            return;
        };
        let call = match source {
            Source::Write(command) | Source::Read(command) => command,
            Source::Open => "open",
            Source::Conversion => "conversion",
        };
        let backtrace = diagnosis.backtrace().join("; ");
        tracing::warn!(
            engine,
            call,
            backtrace = (!backtrace.is_empty()).then_some(&*backtrace),
            earlier_failures_omitted = (omitted > 0).then_some(omitted),
            "the engine {}: {}",
            diagnosis.failure.short(),
            diagnosis.reason
        );
    }
}

impl Period {
    /// If this failure gets a line, returns how many have got none since the last line.
    fn admit(&mut self, kind: Kind, now: Instant) -> Option<u64> {
        if self.began.is_none_or(|began| now.duration_since(began) >= PERIOD) {
            self.began = Some(now);
            self.logged.clear();
        }
        if self.logged.len() == LINES_MAX || self.logged.contains(&kind) {
            self.omitted += 1;
            return None;
        }
        self.logged.push(kind);
        Some(std::mem::take(&mut self.omitted))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_has_each_kind_once_and_few_kinds_and_the_next_line_counts_the_rest() {
        let kind = |number: usize| Kind {
            engine: "shop".to_owned(),
            source: Source::Open,
            failure: Failure::Trapped,
            function: Some(number.to_string()),
        };
        let mut period = Period::default();
        let now = Instant::now();
        assert_eq!([0, 0, 0, 1].map(|number| period.admit(kind(number), now)), [Some(0), None, None, Some(2)]);
        assert_eq!((2..100).filter_map(|number| period.admit(kind(number), now)).count(), LINES_MAX - 2);
        assert_eq!(period.admit(kind(0), now + PERIOD), Some(90));
    }
}
