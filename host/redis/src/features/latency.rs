//! The latency spikes of LATENCY LATEST and HISTORY: for each second with a command that reached the
//! threshold, the longest duration.

use crate::lock::Lock;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, SystemTime};

/// Number of spikes that are kept, as in Redis.
const SPIKES_MAX: usize = 160;

/// The spikes of all threads.
pub(crate) struct LatencyMonitor {
    threshold_ms: AtomicU64,
    spikes: Lock<Spikes>,
}

/// The spikes since the last reset.
#[derive(Clone, Default)]
pub(crate) struct Spikes {
    /// Seconds since 1970, each with a duration in milliseconds. The oldest comes first.
    pub(crate) recent: VecDeque<(u64, u64)>,
    /// The longest duration, also of the spikes that are no longer kept.
    pub(crate) longest_ms: u64,
}

impl Spikes {
    fn add(&mut self, second: u64, time_ms: u64) {
        self.longest_ms = self.longest_ms.max(time_ms);
        match self.recent.back_mut() {
            Some((last, longest_ms)) if *last == second => *longest_ms = time_ms.max(*longest_ms),
            Some(_) | None => self.recent.push_back((second, time_ms)),
        }
        if self.recent.len() > SPIKES_MAX {
            self.recent.pop_front();
        }
    }
}

impl Default for LatencyMonitor {
    fn default() -> LatencyMonitor {
        LatencyMonitor { threshold_ms: AtomicU64::new(100), spikes: Lock::default() }
    }
}

impl LatencyMonitor {
    /// Adds the duration of a command that has just ended, if it is a spike.
    pub(crate) fn add(&self, time: Duration) {
        let time_ms = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        if (1..=time_ms).contains(&self.threshold_ms()) {
            self.spikes.lock().add(SystemTime::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_secs()), time_ms);
        }
    }

    /// Returns the setting `latency-monitor-threshold`. 0 turns the monitor off.
    pub(crate) fn threshold_ms(&self) -> u64 {
        self.threshold_ms.load(Relaxed)
    }

    pub(crate) fn set_threshold_ms(&self, threshold_ms: u64) {
        self.threshold_ms.store(threshold_ms, Relaxed);
    }

    pub(crate) fn spikes(&self) -> Spikes {
        self.spikes.lock().clone()
    }

    /// Forgets the spikes, and returns them.
    pub(crate) fn take(&self) -> Spikes {
        std::mem::take(&mut self.spikes.lock())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_second_keeps_its_longest_spike_and_the_maximum_outlasts_the_history() {
        let mut spikes = Spikes::default();
        [200, 900, 300].into_iter().for_each(|time_ms| spikes.add(0, time_ms));
        assert_eq!(spikes.recent, [(0, 900)]);
        (1..=200).for_each(|second| spikes.add(second, 100));
        assert_eq!((spikes.recent.len(), spikes.recent[0], spikes.longest_ms), (SPIKES_MAX, (41, 100), 900));
    }
}
