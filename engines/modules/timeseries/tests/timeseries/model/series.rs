//! One series: a map of its samples, from which the retention removes at once.

use std::collections::BTreeMap;

use super::aggregate::{Bucket, bucket_start, is_number};
use crate::client::Sample;

#[derive(Clone, Default)]
pub(crate) struct Series {
    pub(crate) samples: BTreeMap<u64, f64>,
    pub(super) retention_ms: u64,
    /// `None` follows the setting.
    pub(super) policy: Option<&'static str>,
    pub(super) ignore: (u64, f64),
    pub(super) labels: Vec<(&'static str, &'static str)>,
    /// A link counts only while both of its series name each other.
    pub(super) source: Option<String>,
    pub(super) rules: Vec<Rule>,
}

/// The options of a command. Those that it lacks keep their value.
#[derive(Clone, Default)]
pub(crate) struct Options {
    pub(crate) retention_ms: Option<u64>,
    pub(crate) chunk_size: Option<u64>,
    pub(crate) policy: Option<&'static str>,
    pub(crate) ignore: Option<(u64, f64)>,
    pub(crate) labels: Option<Vec<(&'static str, &'static str)>>,
}

impl Options {
    pub(crate) fn arguments(&self) -> String {
        let mut words = Vec::new();
        words.extend(self.retention_ms.map(|retention_ms| format!("RETENTION {retention_ms}")));
        words.extend(self.chunk_size.map(|bytes| format!("CHUNK_SIZE {bytes}")));
        words.extend(self.policy.map(|policy| format!("DUPLICATE_POLICY {policy}")));
        words.extend(self.ignore.map(|(time_ms, value)| format!("IGNORE {time_ms} {value}")));
        if let Some(labels) = &self.labels {
            words.push("LABELS".into());
            words.extend(labels.iter().map(|(name, value)| format!("{name} {value}")));
        }
        words.join(" ")
    }
}

#[derive(Clone)]
pub(crate) struct Rule {
    pub(crate) destination: String,
    pub(crate) aggregator: &'static str,
    pub(crate) duration_ms: u64,
    pub(crate) alignment_ms: u64,
    pub(crate) open: Option<OpenBucket>,
}

/// All that a rule has seen of its newest bucket.
#[derive(Clone)]
pub(crate) struct OpenBucket {
    pub(super) start_ms: u64,
    pub(super) before: Option<Sample>,
    pub(super) samples: Vec<Sample>,
}

impl Rule {
    pub(super) fn start_of(&self, time_ms: u64) -> u64 {
        bucket_start(time_ms, self.duration_ms, self.alignment_ms)
    }

    pub(super) fn result(&self, bucket: &OpenBucket, after: Option<Sample>) -> Option<f64> {
        let edges_ms = [bucket.start_ms, bucket.start_ms + self.duration_ms];
        Bucket { edges_ms, before: bucket.before, samples: &bucket.samples, after }.aggregate(self.aggregator)
    }
}

impl Series {
    pub(super) fn configure(&mut self, options: &Options) {
        self.retention_ms = options.retention_ms.unwrap_or(self.retention_ms);
        self.policy = options.policy.or(self.policy);
        self.ignore = options.ignore.unwrap_or(self.ignore);
        if let Some(labels) = &options.labels {
            self.labels.clone_from(labels);
        }
        self.trim();
    }

    pub(crate) fn last(&self) -> Option<Sample> {
        self.samples.last_key_value().map(|(time_ms, value)| (*time_ms, *value))
    }

    pub(super) fn label(&self, name: &str) -> Option<&'static str> {
        self.labels.iter().find(|(other, _)| *other == name).map(|(_, value)| *value)
    }

    pub(super) fn is_expired(&self, time_ms: u64) -> bool {
        self.retention_ms > 0 && self.last().is_some_and(|(last_ms, _)| time_ms + self.retention_ms < last_ms)
    }

    /// Whether the option `IGNORE` drops a sample.
    pub(super) fn is_close(&self, (time_ms, value): Sample) -> bool {
        self.last().is_some_and(|(last_ms, last)| {
            (last_ms..=last_ms + self.ignore.0).contains(&time_ms) && (value - last).abs() <= self.ignore.1
        })
    }

    pub(super) fn insert(&mut self, (time_ms, value): Sample) {
        self.samples.insert(time_ms, value);
        self.trim();
    }

    fn trim(&mut self) {
        while self.samples.first_key_value().is_some_and(|(time_ms, _)| self.is_expired(*time_ms)) {
            self.samples.pop_first();
        }
    }

    pub(super) fn during(&self, times: impl std::ops::RangeBounds<u64>) -> impl DoubleEndedIterator<Item = Sample> {
        self.samples.range(times).map(|(time_ms, value)| (*time_ms, *value))
    }

    /// The stored samples in the bucket of a rule.
    pub(super) fn bucket(&self, rule: &Rule, time_ms: u64) -> OpenBucket {
        let start_ms = rule.start_of(time_ms);
        let samples = self.during(start_ms..start_ms + rule.duration_ms).collect();
        let previous_ms = self.during(..start_ms).next_back().map_or(start_ms, |(time_ms, _)| rule.start_of(time_ms));
        OpenBucket { start_ms, before: self.during(previous_ms..start_ms).rfind(is_number), samples }
    }

    /// Computes a closed bucket from the stored samples.
    pub(super) fn recompute(&self, rule: &Rule, time_ms: u64) -> Option<f64> {
        let bucket = self.bucket(rule, time_ms);
        rule.result(&bucket, self.during(bucket.start_ms + rule.duration_ms..).next().filter(is_number))
    }
}

/// The value to keep when a time is taken, or `None` for an error.
pub(super) fn resolve(policy: &str, old: f64, new: f64) -> Option<f64> {
    let has_one_nan = old.is_nan() != new.is_nan();
    match policy {
        "block" => None,
        "first" => Some(if old.is_nan() { new } else { old }),
        "last" => Some(if new.is_nan() { old } else { new }),
        _ if has_one_nan => None,
        "min" => Some(old.min(new)),
        "max" => Some(old.max(new)),
        _ => Some(old + new),
    }
}
