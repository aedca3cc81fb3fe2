//! The replies to reads.

use std::collections::{BTreeMap, BTreeSet};

use super::aggregate::{aggregate, of_nothing};
use super::query::{Query, Row};
use super::{Database, Series};
use crate::client::{Reply, Sample};

/// A condition on a label. Without values, it asks whether the label is missing.
pub(crate) struct Filter {
    pub(crate) name: &'static str,
    pub(crate) is_negated: bool,
    pub(crate) values: Vec<&'static str>,
}

impl Filter {
    pub(crate) fn argument(&self) -> String {
        let values = self.values.join(",");
        let values = if self.values.len() > 1 { format!("({values})") } else { values };
        format!("{}{}{values}", self.name, if self.is_negated { "!=" } else { "=" })
    }

    fn accepts(&self, series: &Series) -> bool {
        series.label(self.name).map_or(self.values.is_empty(), |value| self.values.contains(&value)) != self.is_negated
    }
}

fn row_reply((time_ms, values): Row) -> Reply {
    Reply::list([Reply::Integer(time_ms)].into_iter().chain(values.into_iter().map(Reply::Double)))
}

fn rows_reply(rows: Vec<Row>) -> Reply {
    Reply::list(rows.into_iter().map(row_reply))
}

fn labels_reply(series: &Series) -> Reply {
    Reply::list(series.labels.iter().flat_map(|(name, value)| [name, value]).map(|text| Reply::text(text)))
}

impl Database {
    /// The open bucket of a compaction.
    fn latest(&self, key: &str) -> Option<Sample> {
        let (_, rule) = self.rule_into(key)?;
        let open = rule.open.as_ref()?;
        Some((open.start_ms, rule.result(open, None)?))
    }

    fn rows(&self, key: &str, query: &Query) -> Option<Vec<Row>> {
        let series = self.series(key)?;
        let latest = self.latest(key).filter(|latest| series.last().is_none_or(|last| last.0 < latest.0));
        Some(query.rows(&Vec::from_iter(series.during(..)), latest))
    }

    pub(crate) fn range(&self, key: &str, query: &Query) -> Reply {
        self.rows(key, query).map_or(Reply::Error, |rows| rows_reply(query.arrange(rows)))
    }

    /// `TS.NRANGE` joins the rows of several keys by their times.
    pub(crate) fn joined_range(&self, keys: &[&str], query: &Query) -> Reply {
        let width = query.aggregation.as_ref().map_or(1, |aggregation| aggregation.aggregators.len());
        let mut joined = BTreeMap::new();
        for (index, key) in keys.iter().enumerate() {
            let Some(rows) = self.rows(key, query) else { return Reply::Error };
            for (time_ms, values) in rows {
                let row = joined.entry(time_ms).or_insert_with(|| vec![f64::NAN; width * keys.len()]);
                row[index * width..][..width].copy_from_slice(&values);
            }
        }
        let row = |(time_ms, values): Row| {
            Reply::list([Reply::Integer(time_ms), Reply::list(values.into_iter().map(Reply::Double))])
        };
        Reply::list(query.arrange(Vec::from_iter(joined)).into_iter().map(row))
    }

    pub(crate) fn get(&self, key: &str, latest: bool) -> Reply {
        let Some(series) = self.series(key) else { return Reply::Error };
        let newest = self.latest(key).filter(|_| latest).or(series.last());
        newest.map_or(Reply::list([]), |(time_ms, value)| row_reply((time_ms, vec![value])))
    }

    /// Some fields of `TS.INFO`.
    pub(crate) fn info(&self, key: &str) -> Option<[(&'static str, Reply); 8]> {
        let series = self.series(key)?;
        let time = |sample: Option<Sample>| Reply::Integer(sample.map_or(0, |(time_ms, _)| time_ms));
        let rules = self.rules_of(key).into_iter().flat_map(|rule| {
            let facts =
                [Reply::Integer(rule.duration_ms), Reply::text(rule.aggregator), Reply::Integer(rule.alignment_ms)];
            [Reply::text(&rule.destination), Reply::list(facts)]
        });
        Some([
            ("totalSamples", Reply::Integer(series.samples.len() as u64)),
            ("firstTimestamp", time(series.during(..).next())),
            ("lastTimestamp", time(series.last())),
            ("retentionTime", Reply::Integer(series.retention_ms)),
            ("duplicatePolicy", series.policy.map_or(Reply::Nil, Reply::text)),
            ("labels", labels_reply(series)),
            ("sourceKey", self.rule_into(key).map_or(Reply::Nil, |(source, _)| Reply::text(source))),
            ("rules", Reply::list(rules)),
        ])
    }

    fn matching(&self, filters: &[Filter]) -> impl Iterator<Item = (&str, &Series)> {
        self.all_series().filter(|(_, series)| filters.iter().all(|filter| filter.accepts(series)))
    }

    pub(crate) fn query_index(&self, filters: &[Filter]) -> Reply {
        Reply::list(self.matching(filters).map(|(key, _)| Reply::text(key)))
    }

    pub(crate) fn label_values(&self, name: &str, filters: &[Filter]) -> Reply {
        let values = BTreeSet::from_iter(self.matching(filters).filter_map(|(_, series)| series.label(name)));
        Reply::list(values.into_iter().map(Reply::text))
    }

    /// Each matching key, with its labels and its result.
    pub(crate) fn for_matching(&self, filters: &[Filter], result: impl Fn(&str) -> Reply) -> Reply {
        let pair = |(key, series)| [Reply::text(key), Reply::list([labels_reply(series), result(key)])];
        Reply::list(self.matching(filters).flat_map(pair))
    }

    /// Each group, with its label and its rows.
    pub(crate) fn groups(&self, filters: &[Filter], query: &Query, name: &str, reducer: &str) -> Reply {
        let mut groups: BTreeMap<&str, BTreeMap<u64, Vec<Sample>>> = BTreeMap::new();
        for (key, series) in self.matching(filters) {
            let Some(value) = series.label(name) else { continue };
            let group = groups.entry(value).or_default();
            for (time_ms, values) in self.rows(key, query).expect("a series") {
                group.entry(time_ms).or_default().push((time_ms, values[0]));
            }
        }
        Reply::list(groups.into_iter().flat_map(|(value, group)| {
            let of_nan = if reducer == "SUM" { f64::NAN } else { of_nothing(reducer) };
            let reduce = |samples: &[Sample]| aggregate(reducer, samples).unwrap_or(of_nan);
            let rows = group.iter().map(|(time_ms, samples)| (*time_ms, vec![reduce(samples)]));
            let label = Reply::list([name, value].map(Reply::text));
            [Reply::text(&format!("{name}={value}")), Reply::list([label, rows_reply(query.arrange(rows.collect()))])]
        }))
    }
}
