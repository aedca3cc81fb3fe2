//! Bounds the errors that engines write to the log. A client that can make a command panic could
//! otherwise fill the disk. `outboard engine logs` has all of them, and the sandbox's own line
//! about a failure counts those that it omits.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer};

use super::text::ENGINE_TARGET;

const PERIOD: Duration = Duration::from_secs(60);
/// Maximum number of errors in a period.
const ERRORS_MAX: u32 = 100;

/// Drops the errors of engines beyond the limit. It has the start of the period, and their number.
#[derive(Default)]
pub(super) struct EngineErrors(Mutex<Option<(Instant, u32)>>);

impl EngineErrors {
    fn admits(&self, now: Instant) -> bool {
        let mut period = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        period.take_if(|(began, _)| now.duration_since(*began) >= PERIOD);
        let (_, count) = period.get_or_insert((now, 0));
        *count = count.saturating_add(1);
        *count <= ERRORS_MAX
    }
}

impl<S: Subscriber> Layer<S> for EngineErrors {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let metadata = event.metadata();
        *metadata.level() != Level::ERROR || metadata.target() != ENGINE_TARGET || self.admits(Instant::now())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_period_admits_its_first_errors() {
        let errors = EngineErrors::default();
        let start = Instant::now();
        for now in [start, start + PERIOD] {
            assert_eq!((0..1_000).filter(|_| errors.admits(now)).count(), ERRORS_MAX as usize);
        }
    }
}
