//! Commands of the module that write.

use super::{History, KEYS};
use crate::client::Reply;
use crate::model::{AGGREGATORS, Options, Rule};

pub(super) const POLICIES: [&str; 7] = ["block", "first", "last", "last", "min", "max", "sum"];
pub(super) const LABEL_NAMES: [&str; 3] = ["room", "kind", "unit"];
pub(super) const LABEL_VALUES: [&str; 3] = ["x", "xy", "z"];

impl History {
    fn value(&mut self) -> f64 {
        if self.one_in(self.nan_rarity) {
            return f64::NAN;
        }
        // Sums of these values are exact, so rounding never decides a comparison.
        (self.below(60) as f64 - 10.0) / self.pick(&[1.0, 1.0, 4.0, 1024.0])
    }

    /// A time that is mostly after the last sample.
    fn new_time(&mut self, key: &str) -> u64 {
        if self.one_in(3) { self.time_in(key) } else { self.last_ms(key) + self.pick(&[1, 2, 5, 5, 60]) }
    }

    fn options(&mut self) -> Options {
        Options {
            retention_ms: self.sometimes(3, |it| it.pick(&[0, 0, 30, 400, 3000])),
            chunk_size: self.sometimes(2, |it| it.pick(&[48, 48, 128, 4096])),
            policy: self.sometimes(2, |it| it.pick(&POLICIES)),
            ignore: self.sometimes(5, |it| (it.below(8), it.below(20) as f64 + 0.0001)),
            labels: (!self.one_in(4)).then(|| {
                let labels = LABEL_NAMES.map(|name| (!self.one_in(4)).then(|| (name, self.pick(&LABEL_VALUES))));
                labels.into_iter().flatten().collect()
            }),
        }
    }

    pub(super) fn write_samples(&mut self) {
        let key = self.pick(&KEYS);
        match self.below(10) {
            0 => self.delete(key),
            1 | 2 => self.add_many(key),
            _ => self.add_one(key),
        }
    }

    fn add_one(&mut self, key: &str) {
        let uses_clock = self.one_in(10);
        let time_ms = if uses_clock { self.engine.now_ms() } else { self.new_time(key) };
        let time = if uses_clock { "*".to_owned() } else { time_ms.to_string() };
        let value = self.value();
        let options = self.options();
        let policy = self.sometimes(4, |it| it.pick(&POLICIES));
        let increment = self.sometimes(5, |it| it.pick(&[("TS.INCRBY", 1.0), ("TS.DECRBY", -1.0)]));

        let database = &mut self.databases[self.selected];
        database.create_for_sample(key, &options, &self.settings);
        let (start, expected) = match increment.filter(|_| !value.is_nan()) {
            Some((command, sign)) => (
                format!("{command} {key} {value} TIMESTAMP {time}"),
                database.increment(key, (time_ms, sign * value), &self.settings),
            ),
            None => (
                format!(
                    "TS.ADD {key} {time} {value} {}",
                    policy.map_or(String::new(), |it| format!("ON_DUPLICATE {it}"))
                ),
                database.add(key, (time_ms, value), policy, &self.settings),
            ),
        };
        self.expect(&format!("{start} {}", options.arguments()), &expected);
    }

    fn add_many(&mut self, usual_key: &'static str) {
        let mut line = "TS.MADD".to_owned();
        let mut replies = Vec::new();
        let step_ms = self.pick(&[1, 3, 10]);
        for _ in 0..self.pick(&[1, 5, 40, 150]) {
            let key = if self.one_in(15) { self.pick(&KEYS) } else { usual_key };
            let time_ms = if self.one_in(10) { self.new_time(key) } else { self.last_ms(key) + step_ms };
            let value = self.value();
            line += &format!(" {key} {time_ms} {value}");
            replies.push(self.databases[self.selected].add(key, (time_ms, value), None, &self.settings));
        }
        self.expect(&line, &Reply::List(replies));
    }

    fn delete(&mut self, key: &str) {
        let from_ms = self.time_in(key);
        let to_ms = from_ms + self.pick(&[0, 3, 40, 40, 500]);
        let expected = self.databases[self.selected].delete(key, from_ms, to_ms);
        self.expect(&format!("TS.DEL {key} {from_ms} {to_ms}"), &expected);
    }

    pub(super) fn change_series(&mut self) {
        let key = self.pick(&KEYS);
        let options = self.options();
        let rule = Rule {
            destination: self.pick(&KEYS).to_owned(),
            aggregator: if self.one_in(5) { "TWA" } else { self.pick(&AGGREGATORS) },
            duration_ms: self.pick(&[1, 4, 10, 25, 200]),
            alignment_ms: self.pick(&[0, 0, 3, 2 * self.earliest_ms + 1]),
            open: None,
        };
        let Rule { destination, aggregator, duration_ms, alignment_ms, .. } = rule.clone();

        let choice = self.below(10);
        let database = &mut self.databases[self.selected];
        let (line, expected) = match choice {
            0..3 => {
                (format!("TS.CREATE {key} {}", options.arguments()), database.create(key, &options, &self.settings))
            }
            3..5 => (format!("TS.ALTER {key} {}", options.arguments()), database.alter(key, &options)),
            5 => (format!("TS.DELETERULE {key} {destination}"), database.delete_rule(key, &destination)),
            _ => (
                format!("TS.CREATERULE {key} {destination} AGGREGATION {aggregator} {duration_ms} {alignment_ms}"),
                database.create_rule(key, rule),
            ),
        };
        self.expect(&line, &expected);
    }
}
