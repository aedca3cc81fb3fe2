//! The counters of INFO. Each thread has its own, and INFO adds them up, so that counting a request
//! touches no memory that another thread writes.

use crate::lock::Lock;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// Maximum number of codes by which errors are counted. Scripts can invent any number of them.
const ERROR_CODES_MAX: usize = 128;
/// Maximum length of such a code, in bytes.
const ERROR_CODE_BYTES_MAX: usize = 32;

/// A number that only one thread increases. Any thread may read or reset it.
#[derive(Debug, Default)]
pub(crate) struct Counter {
    total: AtomicU64,
    /// The total at the last reset.
    zero: AtomicU64,
}

impl Counter {
    pub(crate) fn add(&self, count: u64) {
        self.total.store(self.total.load(Relaxed).wrapping_add(count), Relaxed);
    }

    pub(crate) fn get(&self) -> u64 {
        self.total.load(Relaxed).saturating_sub(self.zero.load(Relaxed))
    }

    pub(crate) fn reset(&self) {
        self.zero.store(self.total.load(Relaxed), Relaxed);
    }
}

/// How fast a counter has risen lately.
#[derive(Debug, Default)]
pub(crate) struct Rate {
    per_second: AtomicU64,
    /// The total of the counter when the rate was last computed.
    measured: AtomicU64,
}

impl Rate {
    fn measure(&self, counter: &Counter, since: Duration) {
        let total = counter.total.load(Relaxed);
        let count = total.saturating_sub(self.measured.swap(total, Relaxed));
        let rate = count as f64 / since.as_secs_f64().max(0.001);
        self.per_second.store(rate as u64, Relaxed);
    }

    pub(crate) fn per_second(&self) -> u64 {
        self.per_second.load(Relaxed)
    }
}

/// The counters of one thread, in cache lines of their own.
#[derive(Debug, Default)]
#[repr(align(128))]
pub(crate) struct Counters {
    pub(crate) connections: Counter,
    pub(crate) rejected: Counter,
    pub(crate) commands: Counter,
    pub(crate) errors: Counter,
    pub(crate) input_bytes: Counter,
    pub(crate) output_bytes: Counter,
    pub(crate) cut_off: Counter,
    /// The part of `cut_off` whose requests needed too much memory.
    pub(crate) cut_off_for_requests: Counter,
    /// The part of `cut_off` that fell behind with its replies or messages.
    pub(crate) cut_off_for_replies: Counter,
    errors_by_code: Lock<BTreeMap<String, u64>>,
    pub(crate) command_rate: Rate,
    pub(crate) input_rate: Rate,
    pub(crate) output_rate: Rate,
}

impl Counters {
    /// Resets the counters, for CONFIG RESETSTAT.
    pub(crate) fn reset(&self) {
        let Counters { connections, rejected, commands, errors, input_bytes, output_bytes, cut_off, .. } = self;
        for counter in [connections, rejected, commands, errors, input_bytes, output_bytes, cut_off] {
            counter.reset();
        }
        self.cut_off_for_requests.reset();
        self.cut_off_for_replies.reset();
        self.errors_by_code.lock().clear();
    }

    /// Counts an error reply. As in Redis, one that does not begin with a code counts as `ERR`.
    pub(crate) fn count_error(&self, error: &[u8]) {
        self.errors.add(1);
        let start = &error[..error.len().min(ERROR_CODE_BYTES_MAX)];
        let word = start.iter().position(|byte| !byte.is_ascii_alphanumeric() && *byte != b'_');
        let code = word.filter(|end| *end > 0 && start[*end] == b' ').map_or(&b"ERR"[..], |end| &start[..end]);
        add_errors(&mut self.errors_by_code.lock(), &String::from_utf8_lossy(code), 1);
    }

    /// Adds the errors of this thread to those of others.
    pub(crate) fn add_errors_to(&self, counts: &mut BTreeMap<String, u64>) {
        self.errors_by_code.lock().iter().for_each(|(code, count)| add_errors(counts, code, *count));
    }

    /// Computes the rates since the last call.
    pub(crate) fn measure(&self, since: Duration) {
        self.command_rate.measure(&self.commands, since);
        self.input_rate.measure(&self.input_bytes, since);
        self.output_rate.measure(&self.output_bytes, since);
    }
}

fn add_errors(counts: &mut BTreeMap<String, u64>, code: &str, count: u64) {
    if let Some(known) = counts.get_mut(code) {
        *known += count;
    } else if counts.len() < ERROR_CODES_MAX {
        counts.insert(code.to_owned(), count);
    }
}
