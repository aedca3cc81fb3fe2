//! When a failed request is sent again.

use crate::error::Error;
use std::time::{Duration, Instant};

const FIRST_PAUSE: Duration = Duration::from_millis(50);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);

/// The failures of one request.
pub(crate) struct Backoff {
    patience: Duration,
    /// The patience begins here, because a large request alone may take longer.
    first_failure: Option<Instant>,
    pause: Duration,
}

impl Backoff {
    pub(crate) fn new(patience: Duration) -> Backoff {
        Backoff { patience, first_failure: None, pause: FIRST_PAUSE }
    }

    /// Sleeps until the next attempt is due, or returns the error if there is to be none.
    pub(crate) fn after(&mut self, error: Error) -> Result<(), Error> {
        let left = self.patience.saturating_sub(self.first_failure.get_or_insert_with(Instant::now).elapsed());
        if !error.is_transient() || left.is_zero() {
            return Err(error);
        }
        let [jitter] = random();
        std::thread::sleep((self.pause * (256 + u32::from(jitter)) / 512).min(left));
        self.pause = (self.pause * 2).min(LONGEST_PAUSE);
        Ok(())
    }
}

pub(crate) fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    getrandom::getrandom(&mut bytes).expect("the system has random numbers");
    bytes
}
