//! When a request has failed, and when it is sent again.

use crate::error::Error;
use std::time::{Duration, Instant};

const FIRST_PAUSE: Duration = Duration::from_millis(50);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);

/// The limits of one attempt.
#[derive(Clone, Copy)]
pub(crate) struct Timeouts {
    /// For the lookup of a name, and for a new connection with its handshake.
    pub(crate) connect: Duration,
    /// For each read and each write. As in AWS's SDKs, the whole request has no limit.
    pub(crate) silence: Duration,
}

impl Timeouts {
    pub(crate) fn new(patience: Duration) -> Timeouts {
        let shortest = Duration::from_secs(2);
        // A third of the patience leaves time for further attempts after a dead connection.
        let third = (patience / 3).clamp(shortest, Duration::from_hours(1));
        // botocore waits a minute, both for a connection and for an answer.
        let usual = patience.clamp(shortest, Duration::from_secs(60));
        Timeouts { connect: third.min(usual), silence: third.max(usual) }
    }
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_patience_waits_for_a_store_that_takes_minutes_to_answer() {
        for (patience, connect, silence) in
            [(0, 2, 2), (30, 10, 30), (120, 40, 60), (600, 60, 200), (u64::MAX, 60, 3600)]
        {
            let timeouts = Timeouts::new(Duration::from_secs(patience));
            assert_eq!([timeouts.connect, timeouts.silence], [connect, silence].map(Duration::from_secs));
        }
    }
}
