//! Rates and durations of the last 15 minutes, for the charts of the status page.

use crate::backend::NodeState;
use crate::process::Process;
use outboard_wire::metrics::{Durations, Metrics};
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Time between two samples.
pub(crate) const SAMPLE_EVERY: Duration = Duration::from_secs(5);
/// Number of samples that are kept: 15 minutes.
const SAMPLES_MAX: usize = 180;

/// The samples, oldest first.
#[derive(Default)]
pub(crate) struct History {
    last: Option<Reading>,
    samples: VecDeque<Sample>,
}

/// Values that only rise. The difference between two readings is a sample.
struct Reading {
    at: Instant,
    commit: u64,
    cpu_seconds: f64,
    writes: Durations,
    reads: Durations,
    forwards: Durations,
    forwarded_writes: Durations,
    log_syncs: Durations,
}

/// What happened between two readings.
struct Sample {
    /// Committed entries per second, in the whole cluster.
    entries: f64,
    /// Reads per second on this node.
    reads: f64,
    /// Used processors.
    cpu: f64,
    write: Quantiles,
    read: Quantiles,
    forward: Quantiles,
    forwarded_write: Quantiles,
    log_sync: Quantiles,
}

/// Median and 99th percentile, in microseconds. `None` if nothing was measured.
type Quantiles = Option<(u64, u64)>;

impl History {
    /// Reads the counters of the node, and adds a sample for the time since the last call.
    pub(crate) fn sample(&mut self, node: &NodeState, metrics: &Metrics) {
        let reading = Reading {
            at: Instant::now(),
            commit: node.report.status.commit,
            cpu_seconds: Process::read().cpu_seconds.unwrap_or(0.0),
            writes: metrics.writes.read(),
            reads: metrics.reads.read(),
            forwards: metrics.forwards.read(),
            forwarded_writes: metrics.forwarded_writes.read(),
            log_syncs: metrics.log_syncs.read(),
        };
        if let Some(last) = &self.last {
            if self.samples.len() == SAMPLES_MAX {
                self.samples.pop_front();
            }
            self.samples.push_back(reading.since(last));
        }
        self.last = Some(reading);
    }

    /// The samples as one list for each chart.
    pub(crate) fn document(&self) -> Value {
        let list = |value: fn(&Sample) -> Value| self.samples.iter().map(value).collect::<Vec<Value>>();
        json!({
            "step_s": SAMPLE_EVERY.as_secs(),
            "length": SAMPLES_MAX,
            "entries": list(|sample| rounded(sample.entries)),
            "reads": list(|sample| rounded(sample.reads)),
            "cpu": list(|sample| rounded(sample.cpu)),
            "write_us": list(|sample| json!(sample.write)),
            "read_us": list(|sample| json!(sample.read)),
            "forward_us": list(|sample| json!(sample.forward)),
            "forwarded_write_us": list(|sample| json!(sample.forwarded_write)),
            "log_sync_us": list(|sample| json!(sample.log_sync)),
        })
    }
}

fn rounded(value: f64) -> Value {
    json!((value * 100.0).round() / 100.0)
}

impl Reading {
    fn since(&self, last: &Reading) -> Sample {
        let seconds = self.at.duration_since(last.at).as_secs_f64().max(0.001);
        let quantiles = |now: &Durations, last: &Durations| {
            let new = now.since(last);
            new.quantile_us(0.5).zip(new.quantile_us(0.99))
        };
        Sample {
            entries: self.commit.saturating_sub(last.commit) as f64 / seconds,
            reads: self.reads.since(&last.reads).count() as f64 / seconds,
            cpu: (self.cpu_seconds - last.cpu_seconds).max(0.0) / seconds,
            write: quantiles(&self.writes, &last.writes),
            read: quantiles(&self.reads, &last.reads),
            forward: quantiles(&self.forwards, &last.forwards),
            forwarded_write: quantiles(&self.forwarded_writes, &last.forwarded_writes),
            log_sync: quantiles(&self.log_syncs, &last.log_syncs),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{report, state};

    #[test]
    fn a_sample_has_what_happened_since_the_last_one_and_old_ones_are_dropped() {
        let metrics = Metrics::default();
        let mut history = History::default();
        metrics.writes.observe_us(9_000_000);
        history.sample(&state(report()), &metrics);
        assert!(history.samples.is_empty(), "the first reading only starts the measurement");
        metrics.writes.observe_many_us(600, 10);
        history.sample(&state(report()), &metrics);
        assert_eq!(history.samples[0].write, Some((750, 995)), "without the slow write before");
        assert_eq!((history.samples[0].read, history.samples[0].entries), (None, 0.0));
        (0..200).for_each(|_| history.sample(&state(report()), &metrics));
        assert_eq!(history.document()["write_us"].as_array().map(Vec::len), Some(SAMPLES_MAX));
    }
}
