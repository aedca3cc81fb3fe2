//! Writes of samples, and what compaction rules make of them.

use super::Database;
use super::aggregate::is_number;
use super::series::{OpenBucket, Options, Rule, Series, resolve};
use crate::client::{Reply, Sample};

/// What `CONFIG SET` has chosen.
pub(crate) struct Settings {
    pub(crate) retention_ms: u64,
    pub(crate) policy: &'static str,
    pub(crate) ignore: (u64, f64),
    /// The aggregator and the bucket of a rule for each series that a sample creates.
    pub(crate) compaction: Option<(&'static str, u64)>,
}

impl Database {
    pub(crate) fn create(&mut self, key: &str, options: &Options, settings: &Settings) -> Reply {
        if self.keys.contains_key(key) {
            return Reply::Error;
        }
        let Settings { retention_ms, policy, ignore, .. } = *settings;
        self.put(key, Some(Series { retention_ms, policy: Some(policy), ignore, ..Series::default() }));
        self.alter(key, options)
    }

    /// Creates a missing series, as `TS.ADD` does.
    pub(crate) fn create_for_sample(&mut self, key: &str, options: &Options, settings: &Settings) {
        if matches!(self.create(key, options, settings), Reply::Error) {
            return;
        }
        let Some((aggregator, duration_ms)) = settings.compaction else { return };
        let destination = format!("{key}_{aggregator}_{duration_ms}");
        if !self.keys.contains_key(&destination) {
            let mut labels = options.labels.clone().unwrap_or_default();
            labels.extend([("aggregation", aggregator), ("time_bucket", duration_ms.to_string().leak())]);
            self.put(&destination, Some(Series { labels, ..Series::default() }));
            self.create_rule(key, Rule { destination, aggregator, duration_ms, alignment_ms: 0, open: None });
        }
    }

    pub(crate) fn alter(&mut self, key: &str, options: &Options) -> Reply {
        let Some(series) = self.series_mut(key) else { return Reply::Error };
        series.configure(options);
        Reply::ok()
    }

    pub(crate) fn add(&mut self, key: &str, sample: Sample, policy: Option<&str>, settings: &Settings) -> Reply {
        let (time_ms, new) = sample;
        let Some(series) = self.series_mut(key).filter(|series| !series.is_expired(time_ms)) else {
            return Reply::Error;
        };
        let policy = policy.or(series.policy).unwrap_or(settings.policy);
        let last_ms = series.last().map(|(last_ms, _)| last_ms);
        if policy == "last" && series.is_close(sample) {
            return Reply::Integer(last_ms.expect("a sample"));
        }
        let value = series.samples.get(&time_ms).map_or(Some(new), |old| resolve(policy, *old, new));
        let Some(value) = value else { return Reply::Error };
        series.insert((time_ms, value));

        self.for_each_rule(key, |compaction| {
            if last_ms < Some(time_ms) {
                compaction.append(sample);
            } else {
                compaction.recompute(time_ms);
                compaction.recompute_neighbors(time_ms, time_ms);
            }
        });
        Reply::Integer(time_ms)
    }

    pub(crate) fn increment(&mut self, key: &str, (time_ms, change): Sample, settings: &Settings) -> Reply {
        match self.series(key).map(|series| series.last().unwrap_or_default()) {
            Some((last_ms, last)) if last_ms <= time_ms && !last.is_nan() => {
                self.add(key, (time_ms, last + change), Some("last"), settings)
            }
            _ => Reply::Error,
        }
    }

    pub(crate) fn delete(&mut self, key: &str, from_ms: u64, to_ms: u64) -> Reply {
        let rules = self.rules_of(key);
        let Some(series) = self.series_mut(key) else { return Reply::Error };
        if rules.iter().any(|rule| series.is_expired(rule.start_of(from_ms))) {
            return Reply::Error;
        }
        let Some((last_ms, _)) = series.last().filter(|last| from_ms <= last.0) else { return Reply::Integer(0) };
        let deleted = series.samples.extract_if(from_ms..=to_ms, |_, _| true).count();
        self.for_each_rule(key, |compaction| compaction.delete(from_ms, to_ms, last_ms));
        Reply::Integer(deleted as u64)
    }

    fn for_each_rule(&mut self, key: &str, run: impl Fn(&mut Compaction<'_>)) {
        let mut source = self.keys.remove(key).expect("a key");
        let series = source.series.as_mut().expect("a series");
        for mut rule in std::mem::take(&mut series.rules) {
            let linked = self.series_mut(&rule.destination).filter(|it| it.source.as_deref() == Some(key));
            let mut nowhere = Series::default();
            run(&mut Compaction { source: series, rule: &mut rule, destination: linked.unwrap_or(&mut nowhere) });
            series.rules.push(rule);
        }
        self.keys.insert(key.to_owned(), source);
    }
}

/// A rule whose source has changed.
struct Compaction<'a> {
    source: &'a Series,
    rule: &'a mut Rule,
    destination: &'a mut Series,
}

impl Compaction<'_> {
    fn append(&mut self, sample: Sample) {
        let start_ms = self.rule.start_of(sample.0);
        let mut before = None;
        if let Some(ended) = self.rule.open.take_if(|open| open.start_ms < start_ms) {
            before = ended.samples.iter().copied().rfind(is_number);
            if let Some(value) = self.rule.result(&ended, Some(sample).filter(is_number))
                && !self.destination.is_close((ended.start_ms, value))
            {
                self.destination.insert((ended.start_ms, value));
            }
        }
        self.rule.open.get_or_insert(OpenBucket { start_ms, before, samples: Vec::new() }).samples.push(sample);
    }

    fn is_newest(&self, time_ms: u64) -> bool {
        self.source.last().is_some_and(|(last_ms, _)| self.rule.start_of(last_ms) == self.rule.start_of(time_ms))
    }

    /// Computes the bucket around a time from the stored samples.
    fn recompute(&mut self, time_ms: u64) {
        let start_ms = self.rule.start_of(time_ms);
        if self.is_newest(time_ms) {
            self.rule.open = Some(self.source.bucket(self.rule, time_ms));
        } else if let Some(value) = self.source.recompute(self.rule, time_ms) {
            self.destination.insert((start_ms, value));
        } else {
            self.destination.samples.remove(&start_ms);
        }
    }

    /// A time-weighted average depends on the samples beside its bucket too.
    fn recompute_neighbors(&mut self, from_ms: u64, to_ms: u64) {
        let earlier = self.source.during(..from_ms).next_back().filter(|it| it.0 < self.rule.start_of(from_ms));
        let later = self.source.during(self.rule.start_of(to_ms) + self.rule.duration_ms..).next();
        for (time_ms, _) in earlier.into_iter().chain(later) {
            let start_ms = self.rule.start_of(time_ms);
            let has_result = if self.is_newest(time_ms) {
                self.rule.open.is_some()
            } else {
                self.destination.samples.contains_key(&start_ms) && self.source.recompute(self.rule, time_ms).is_some()
            };
            if self.rule.aggregator == "TWA" && has_result && !self.source.is_expired(start_ms) {
                self.recompute(time_ms);
            }
        }
    }

    fn delete(&mut self, from_ms: u64, to_ms: u64, old_last_ms: u64) {
        let end_ms = to_ms.min(old_last_ms);
        let covered = self.rule.start_of(from_ms) + self.rule.duration_ms..self.rule.start_of(end_ms);
        self.destination.samples.retain(|time_ms, _| !covered.contains(time_ms));
        self.recompute(from_ms);
        self.recompute(end_ms);
        match self.source.last() {
            None => self.rule.open = None,
            // The bucket of the new last sample is open again.
            Some((last_ms, _)) if !self.is_newest(old_last_ms) => {
                self.destination.samples.remove(&self.rule.start_of(last_ms));
                self.recompute(last_ms);
            }
            Some(_) => {}
        }
        self.recompute_neighbors(from_ms, to_ms);
    }
}
