//! The clocks of a node.

use outboard_replica::event::Now;
use rustix::time::{ClockId, clock_gettime};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// The clocks of one node. The event loop and the log read the time only here.
#[derive(Copy, Clone)]
pub(crate) struct Clock(Origin);

/// The moment at which the monotonic clock shows zero.
#[derive(Copy, Clone)]
enum Origin {
    /// On a clock that stops while the machine is suspended.
    Awake(Instant),
    /// On the clock of [`since_boot`].
    Boot(Duration),
}

/// The time since the machine started, including the time for which it was suspended.
fn since_boot() -> Duration {
    #[cfg(target_os = "linux")]
    let clock = ClockId::Boottime;
    // On macOS, this clock continues during sleep, unlike that of `Instant`.
    #[cfg(not(target_os = "linux"))]
    let clock = ClockId::Monotonic;
    Duration::try_from(clock_gettime(clock)).expect("the time since the boot is not negative")
}

/// Formats milliseconds since 1970 for files that other programs read.
pub(crate) fn rfc3339(time_ms: u64) -> String {
    /// The end of the year 9999.
    const TIME_MS_MAX: u64 = 253_402_300_799_999;
    humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(time_ms.min(TIME_MS_MAX))).to_string()
}

impl Clock {
    pub(crate) fn start() -> Clock {
        Clock(Origin::Awake(Instant::now()))
    }

    /// Starts a clock that also counts the time for which the machine is suspended, so that a read
    /// lease ends during that time.
    pub(crate) fn start_counting_suspend() -> Clock {
        Clock(Origin::Boot(since_boot()))
    }

    pub(crate) fn mono_us(&self) -> u64 {
        let elapsed = match self.0 {
            Origin::Awake(start) => start.elapsed(),
            Origin::Boot(start) => since_boot().saturating_sub(start),
        };
        u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX)
    }

    /// The moment at which the monotonic clock shows this time.
    pub(crate) fn instant(&self, mono_us: u64) -> Instant {
        match self.0 {
            Origin::Awake(start) => start + Duration::from_micros(mono_us),
            Origin::Boot(_) => Instant::now() + Duration::from_micros(mono_us.saturating_sub(self.mono_us())),
        }
    }

    pub(crate) fn now(&self) -> Now {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Now { wall_ms: u64::try_from(wall.as_millis()).unwrap_or(u64::MAX), mono_us: self.mono_us() }
    }
}

/// Real time, estimated from the wall clocks of a majority of the voters, for tasks outside the
/// event loop. Clones share the value.
#[derive(Clone)]
pub(crate) struct RealTime {
    clock: Clock,
    /// Difference between real time and this node's monotonic clock, in microseconds; 0 while it is
    /// unknown.
    ahead_us: Arc<AtomicU64>,
}

impl RealTime {
    pub(crate) fn new(clock: Clock) -> RealTime {
        RealTime { clock, ahead_us: Arc::default() }
    }

    /// Sets the estimate: it was `real_us` microseconds after 1970 when the monotonic clock was at
    /// `mono_us`.
    pub(crate) fn set(&self, real_us: Option<u64>, mono_us: u64) {
        self.ahead_us.store(real_us.map_or(0, |real_us| real_us.saturating_sub(mono_us)), Ordering::Relaxed);
    }

    /// Real time in milliseconds since 1970, or this machine's wall clock while that is unknown.
    pub(crate) fn now_or_wall_ms(&self) -> u64 {
        let since_1970 = self.now().and_then(|now| now.duration_since(UNIX_EPOCH).ok());
        since_1970.map_or_else(|| self.clock.now().wall_ms, |since| since.as_millis() as u64)
    }

    /// The current real time; `None` while the clocks of a majority are unknown.
    pub(crate) fn now(&self) -> Option<SystemTime> {
        let ahead_us = self.ahead_us.load(Ordering::Relaxed);
        let since_1970 = Duration::from_micros(ahead_us.saturating_add(self.clock.mono_us()));
        if ahead_us == 0 { None } else { UNIX_EPOCH.checked_add(since_1970) }
    }
}
