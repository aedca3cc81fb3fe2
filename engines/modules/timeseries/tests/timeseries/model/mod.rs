//! What a database of series should do, with plain maps and no care for speed. It shares no code
//! with the module. Each method that stands for a command returns the expected reply.

mod aggregate;
mod query;
mod reads;
mod series;
mod writes;

use std::collections::BTreeMap;

pub(crate) use aggregate::AGGREGATORS;
pub(crate) use query::{Aggregation, Query};
pub(crate) use reads::Filter;
pub(crate) use series::{Options, Rule, Series};
pub(crate) use writes::Settings;

use crate::client::Reply;

#[derive(Clone)]
pub(crate) struct Entry {
    /// `None` for a string.
    pub(crate) series: Option<Series>,
    pub(crate) expires_at_ms: Option<u64>,
}

#[derive(Default)]
pub(crate) struct Database {
    pub(crate) keys: BTreeMap<String, Entry>,
}

impl Database {
    pub(crate) fn series(&self, key: &str) -> Option<&Series> {
        self.keys.get(key)?.series.as_ref()
    }

    fn series_mut(&mut self, key: &str) -> Option<&mut Series> {
        self.keys.get_mut(key)?.series.as_mut()
    }

    fn all_series(&self) -> impl Iterator<Item = (&str, &Series)> {
        self.keys.iter().filter_map(|(key, entry)| Some((key.as_str(), entry.series.as_ref()?)))
    }

    pub(crate) fn put(&mut self, key: &str, series: Option<Series>) {
        self.keys.insert(key.to_owned(), Entry { series, expires_at_ms: None });
    }

    /// The source of a compaction, and its rule.
    pub(crate) fn rule_into(&self, key: &str) -> Option<(&str, &Rule)> {
        let source = self.series(key)?.source.as_deref()?;
        Some((source, self.series(source)?.rules.iter().find(|rule| rule.destination == key)?))
    }

    pub(crate) fn rules_of(&self, key: &str) -> Vec<Rule> {
        let counts = |rule: &&Rule| self.rule_into(&rule.destination).is_some_and(|(source, _)| source == key);
        self.series(key).iter().flat_map(|series| &series.rules).filter(counts).cloned().collect()
    }

    /// Forgets the links of a series that do not count.
    fn prune(&mut self, key: &str) {
        let source = self.rule_into(key).map(|(source, _)| source.to_owned());
        let rules = self.rules_of(key);
        if let Some(series) = self.series_mut(key) {
            series.source = source;
            series.rules = rules;
        }
    }

    pub(crate) fn create_rule(&mut self, key: &str, rule: Rule) -> Reply {
        let destination = rule.destination.clone();
        let is_free = |key: &str| self.series(key).is_some() && self.rule_into(key).is_none();
        if key == destination || !is_free(key) || !is_free(&destination) || !self.rules_of(&destination).is_empty() {
            return Reply::Error;
        }
        self.prune(key);
        self.prune(&destination);
        self.series_mut(key).expect("a series").rules.push(rule);
        self.series_mut(&destination).expect("a series").source = Some(key.to_owned());
        Reply::ok()
    }

    pub(crate) fn delete_rule(&mut self, key: &str, destination: &str) -> Reply {
        if self.rule_into(destination).is_none_or(|(source, _)| source != key) {
            return Reply::Error;
        }
        self.series_mut(destination).expect("a series").source = None;
        self.prune(key);
        self.prune(destination);
        Reply::ok()
    }

    /// The links of a series follow it to its new name.
    pub(crate) fn rename(&mut self, old: &str, new: &str) -> Reply {
        if !self.keys.contains_key(old) {
            return Reply::Error;
        }
        if old == new {
            return Reply::ok();
        }
        self.keys.remove(new);
        self.prune(old);
        let entry = self.keys.remove(old).expect("a key");
        for rule in entry.series.iter().flat_map(|series| &series.rules) {
            self.series_mut(&rule.destination).expect("a destination").source = Some(new.to_owned());
        }
        if let Some(source) = entry.series.as_ref().and_then(|series| series.source.as_ref()) {
            let rules = &mut self.series_mut(source).expect("a source").rules;
            rules.retain(|rule| rule.destination != new);
            rules.iter_mut().find(|rule| rule.destination == old).expect("a rule").destination = new.to_owned();
        }
        self.keys.insert(new.to_owned(), entry);
        Reply::ok()
    }
}

impl Entry {
    pub(crate) fn without_links(mut self) -> Entry {
        if let Some(series) = &mut self.series {
            series.source = None;
            series.rules.clear();
        }
        self
    }

    pub(crate) fn has_links(&self) -> bool {
        self.series.as_ref().is_some_and(|series| series.source.is_some() || !series.rules.is_empty())
    }
}
