//! Rate limit for log lines about clients: at most one per topic and second, so that clients cannot
//! flood the log.

use std::time::{Duration, Instant};

/// The topic of a log line.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum LogTopic {
    /// There were too many connections.
    Full,
    /// A connection could not be accepted.
    Accept,
    /// A client used TLS on a port without it, or the other way round.
    Tls,
    /// A client sent HTTP.
    Http,
    /// A client sent a malformed stream.
    Protocol,
    /// A client does not read its replies.
    SlowReader,
    /// A client sent an incomplete command and then nothing more.
    IdleClient,
    /// The connections held too much memory.
    Memory,
    /// A login failed, or is no longer valid.
    Login,
    /// A client has to look for another node.
    Moved,
    /// A client has closed or paused other connections.
    Control,
    /// A client has changed when writes are refused.
    Guards,
    /// A client has asked for eviction.
    Eviction,
    /// A client has asked for a file with the data.
    Save,
}

const TOPICS: usize = 14;
const LOG_INTERVAL: Duration = Duration::from_secs(1);
/// The interval for what programs do all the time, and what does no harm.
const RARE_INTERVAL: Duration = Duration::from_secs(3_600);

/// Time of the last line of each topic, and the number of lines suppressed since.
#[derive(Debug, Default)]
pub(crate) struct LogThrottle {
    last: [Option<Instant>; TOPICS],
    suppressed: [u64; TOPICS],
}

impl LogThrottle {
    /// Returns `None` if a line must be suppressed now, and otherwise how many were suppressed
    /// since the last one.
    pub(crate) fn allow(&mut self, topic: LogTopic, now: Instant) -> Option<u64> {
        let place = topic as usize;
        let interval = if topic == LogTopic::Save { RARE_INTERVAL } else { LOG_INTERVAL };
        if self.last[place].is_some_and(|last| now.saturating_duration_since(last) < interval) {
            self.suppressed[place] += 1;
            return None;
        }
        self.last[place] = Some(now);
        Some(std::mem::take(&mut self.suppressed[place]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_topic_is_logged_once_per_interval_and_suppressed_messages_are_counted() {
        let mut throttle = LogThrottle::default();
        let start = Instant::now();
        assert_eq!(throttle.allow(LogTopic::Http, start), Some(0));
        assert_eq!(throttle.allow(LogTopic::Http, start), None);
        assert_eq!(throttle.allow(LogTopic::Login, start), Some(0));
        assert_eq!(throttle.allow(LogTopic::Http, start + LOG_INTERVAL / 2), None);
        assert_eq!(throttle.allow(LogTopic::Http, start + LOG_INTERVAL), Some(2));
        assert_eq!(throttle.allow(LogTopic::Http, start + 3 * LOG_INTERVAL), Some(0));
    }
}
