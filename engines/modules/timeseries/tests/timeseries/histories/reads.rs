//! Commands of the module that read.

use super::writes::{LABEL_NAMES, LABEL_VALUES};
use super::{History, KEYS};
use crate::client::Reply;
use crate::model::{AGGREGATORS, Aggregation, Filter, Query};

fn arguments(filters: &[Filter]) -> String {
    Vec::from_iter(filters.iter().map(Filter::argument)).join(" ")
}

/// Keeps only the labels and the samples of each series in the reply to `TS.MRANGE`.
fn without_metadata(reply: &Reply) -> Reply {
    Reply::list(reply.items().iter().map(|item| match item {
        Reply::List(facts) => Reply::list([&facts[0], &facts[facts.len() - 1]].map(Reply::clone)),
        Reply::Nil | Reply::Error | Reply::Integer(_) | Reply::Double(_) | Reply::Bytes(_) => item.clone(),
    }))
}

impl History {
    fn query(&mut self, key: &str, aggregators_max: u64) -> Query {
        let from_ms = (!self.one_in(4)).then(|| self.time_in(key));
        let to_ms = self.sometimes(2, |it| from_ms.unwrap_or_else(|| it.time_in(key)) + it.pick(&[0, 7, 90, 1000]));
        let aggregation = (!self.one_in(3)).then(|| {
            let time_ms = self.time_in(key);
            let alignments = [(from_ms, "start".into()), (to_ms, "+".into()), (Some(time_ms), time_ms.to_string())];
            Aggregation {
                aggregators: (0..=self.below(aggregators_max)).map(|_| self.pick(&AGGREGATORS)).collect(),
                duration_ms: self.pick(&[2, 5, 13, 100, 1000]),
                alignment: self
                    .sometimes(2, |it| it.pick(&alignments))
                    .and_then(|(time_ms, word)| Some((word, time_ms?))),
                reported_halves: self.below(3),
                reports_empty: self.one_in(3),
            }
        });
        Query {
            is_reverse: self.one_in(2),
            from_ms,
            to_ms,
            latest: self.one_in(3),
            only_times: self.sometimes(8, |it| (0..=it.below(40)).map(|_| it.time_in(key)).collect()),
            // No aggregate is close to these bounds.
            only_values: self.sometimes(5, |it| [it.below(9) as f64 - 4.00013, it.below(40) as f64 + 0.00013]),
            count: self.sometimes(3, |it| it.pick(&[1, 3, 50])),
            aggregation,
        }
    }

    fn filters(&mut self) -> Vec<Filter> {
        let filter = |index| {
            // One filter must name values that a label has.
            let count = if index == 0 { 1 + self.below(3) } else { self.below(3) };
            let values = (0..count).map(|_| self.pick(&LABEL_VALUES)).collect();
            Filter { name: self.pick(&LABEL_NAMES), is_negated: index > 0 && self.one_in(2), values }
        };
        let mut filters = Vec::from_iter((0..3).map(filter));
        filters.truncate(self.pick(&[1, 1, 2, 3]));
        filters.reverse();
        filters
    }

    pub(super) fn read(&mut self) {
        let key = self.pick(&KEYS);
        let choice = self.below(16);
        let query = self.query(key, if choice == 0 { 1 } else { 3 });
        let filters = self.filters();
        let name = self.pick(&LABEL_NAMES);
        let reducer = self.pick(&AGGREGATORS[3..]);
        let keys = [key, self.pick(&KEYS)];

        let database = self.database();
        let range = if query.is_reverse { "REVRANGE" } else { "RANGE" };
        let latest = if query.latest { "LATEST" } else { "" };
        let filter = arguments(&filters);
        let many = format!("TS.M{range} {} WITHLABELS FILTER {filter}", query.arguments(1));
        let (line, expected) = match choice {
            0 => (format!("{many} GROUPBY {name} REDUCE {reducer}"), database.groups(&filters, &query, name, reducer)),
            1 => (many, database.for_matching(&filters, |key| database.range(key, &query))),
            2 => (
                format!("TS.MGET {latest} WITHLABELS FILTER {filter}"),
                database.for_matching(&filters, |key| database.get(key, query.latest)),
            ),
            3 => (format!("TS.QUERYINDEX {filter}"), database.query_index(&filters)),
            4 => (format!("TS.QUERYLABELS VALUES {name} FILTER {filter}"), database.label_values(name, &filters)),
            5 => (format!("TS.GET {key} {latest}"), database.get(key, query.latest)),
            6 => (
                format!("TS.N{range} 2 {} {}", keys.join(" "), query.arguments(2)),
                database.joined_range(&keys, &query),
            ),
            7 => return self.check_info(key),
            _ => (format!("TS.{range} {key} {}", query.arguments(1)), database.range(key, &query)),
        };
        let found = self.ask(&line);
        self.compare(&if choice < 2 { without_metadata(&found) } else { found }, &expected);
    }

    fn check_info(&mut self, key: &str) {
        let found = self.ask(&format!("TS.INFO {key}"));
        let Some(fields) = self.database().info(key) else { return self.compare(&found, &Reply::Error) };
        for (name, expected) in fields {
            let [found, expected] =
                [found.field(name).clone(), expected].map(|it| Reply::list([it, Reply::text(name)]));
            self.compare(&found, &expected);
        }
        if let Reply::Integer(chunks) = found.field("chunkCount") {
            self.chunks_max = self.chunks_max.max(*chunks);
        }
    }

    /// Reads each key of the selected database in full, and the whole index of labels.
    pub(super) fn check_all(&mut self) {
        let query = Query { latest: true, ..Query::default() };
        for key in Vec::from_iter(self.database().keys.keys().cloned()) {
            self.check_info(&key);
            let found = self.ask(&format!("TS.RANGE {key} - + LATEST"));
            self.compare(&found, &self.database().range(&key, &query));
        }
        for name in LABEL_NAMES {
            for value in LABEL_VALUES {
                let filters = [Filter { name, is_negated: false, values: vec![value] }];
                let found = self.ask(&format!("TS.QUERYINDEX {name}={value}"));
                self.compare(&found, &self.database().query_index(&filters));
            }
        }
    }
}
