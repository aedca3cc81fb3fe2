//! What happens to series from outside of the module: to keys, databases, settings and the engine.

use outboard_timeseries::ENGINE;

use super::writes::{LABEL_NAMES, POLICIES};
use super::{History, KEYS};
use crate::client::{Reply, dump, restore};
use crate::model::Entry;
use crate::rdb::snapshot;

/// Another engine with the module, which knows only what is in the tables.
mod restarted {
    outboard_sdk::engine! {
        name: "restarted", version: "0.1.0", extends: redis_commands::ENGINE, modules: [outboard_timeseries::MODULE],
    }
}

impl History {
    pub(super) fn change_keys(&mut self) {
        let key = self.pick(&KEYS);
        let other = self.pick(&KEYS);
        let entry = self.database().keys.get(key).cloned();
        match self.below(14) {
            0..3 => self.rename(key, other),
            3 => self.remove(key),
            4 => self.move_key(key),
            5 | 6 => self.copy(key, other),
            7 => {
                let ttl_ms = self.pick(&[5, 40, 2000]);
                self.tell(&format!("PEXPIRE {key} {ttl_ms}"));
                if let Some(entry) = self.databases[self.selected].keys.get_mut(key) {
                    entry.expires_at_ms = Some(self.engine.now_ms() + ttl_ms);
                }
            }
            8 | 9 => {
                let Some((payload, entry)) = dump(&mut self.engine, key).zip(entry) else { return };
                let target = self.pick(&[key, other]);
                self.log.push(format!("DUMP {key}, and RESTORE {target}"));
                assert_eq!(restore(&mut self.engine, target, &payload), Ok(()));
                self.databases[self.selected].put(target, entry.without_links().series);
            }
            10 => {
                let Some(series) = entry.and_then(|entry| entry.series) else { return };
                self.log.push(format!("{key} is exported and imported"));
                let payload = snapshot(&mut self.engine, key);
                assert_eq!(restore(&mut self.engine, key, &payload), Ok(()));
                self.databases[self.selected].put(key, Some(series));
            }
            _ => self.pass_time(),
        }
    }

    fn rename(&mut self, key: &str, other: &str) {
        let expected = self.databases[self.selected].rename(key, other);
        self.expect(&format!("RENAME {key} {other}"), &expected);
    }

    fn remove(&mut self, key: &str) {
        if self.one_in(3) {
            self.tell(&format!("SET {key} text"));
            self.databases[self.selected].put(key, None);
        } else {
            let removed = self.databases[self.selected].keys.remove(key);
            self.expect(&format!("DEL {key}"), &Reply::Integer(removed.is_some().into()));
        }
    }

    fn move_key(&mut self, key: &str) {
        let target = 1 - self.selected;
        let is_free = !self.databases[target].keys.contains_key(key);
        let moved = is_free.then(|| self.databases[self.selected].keys.remove_entry(key)).flatten();
        self.expect(&format!("MOVE {key} {target}"), &Reply::Integer(moved.is_some().into()));
        self.databases[target].keys.extend(moved);
    }

    fn copy(&mut self, key: &str, other: &str) {
        let target = self.below(2) as usize;
        if key != other || target != self.selected {
            let copy = self.database().keys.get(key).cloned().map(Entry::without_links);
            self.expect(&format!("COPY {key} {other} DB {target} REPLACE"), &Reply::Integer(copy.is_some().into()));
            self.databases[target].keys.extend(copy.map(|copy| (other.to_owned(), copy)));
        }
    }

    fn pass_time(&mut self) {
        let by_ms = self.pick(&[1, 30, 400]);
        // Without background work, expired keys and chunks are still stored.
        if self.one_in(2) {
            self.log.push(format!(".wait {by_ms}"));
            self.engine.advance_ms(by_ms);
        } else {
            self.log.push(format!(".sleep {by_ms}"));
            self.engine.sleep_ms(by_ms);
        }
        let now_ms = self.engine.now_ms();
        for database in &mut self.databases {
            database.keys.retain(|_, entry| entry.expires_at_ms.is_none_or(|at_ms| now_ms < at_ms));
        }
    }

    /// Does something to all keys.
    pub(super) fn upheaval(&mut self) {
        match self.below(12) {
            0 => {
                self.tell("FLUSHDB");
                self.databases[self.selected].keys.clear();
            }
            1 | 2 => {
                self.tell("SWAPDB 0 1");
                self.databases.swap(0, 1);
            }
            3 | 4 => {
                self.selected = 1 - self.selected;
                self.log.push(format!(".select {}", self.selected));
                self.engine.run(&format!(".select {}", self.selected));
            }
            5..8 => self.change_settings(),
            8 | 9 => {
                self.log.push("another engine takes over, and is rolled back".into());
                self.engine.upgrade(&restarted::ENGINE);
                for _ in 0..5 {
                    self.write_samples();
                }
                self.engine.rollback();
            }
            _ => self.work_without_the_module(),
        }
        self.check_all();
    }

    fn change_settings(&mut self) {
        self.settings.retention_ms = self.pick(&[0, 0, 500]);
        self.settings.policy = self.pick(&POLICIES);
        self.settings.ignore = self.pick(&[(0, 0.0), (5, 9.0001)]);
        self.settings.compaction = self.sometimes(2, |it| it.pick(&[("MAX", 20), ("AVG", 7)]));
        let compaction = self.settings.compaction.map_or(String::new(), |(name, ms)| format!("{name}:{ms}m:0"));
        for (name, value) in [
            ("retention-policy", self.settings.retention_ms.to_string()),
            ("duplicate-policy", self.settings.policy.to_owned()),
            ("ignore-max-time-diff", self.settings.ignore.0.to_string()),
            ("ignore-max-val-diff", self.settings.ignore.1.to_string()),
            ("compaction-policy", compaction),
            ("chunk-size-bytes", self.pick(&["48", "4096"]).to_owned()),
            ("encoding", self.pick(&["compressed", "uncompressed"]).to_owned()),
        ] {
            let line = format!("CONFIG SET ts-{name} \"{value}\"");
            assert_eq!(self.engine.run(&line), "OK", "{line}");
            self.log.push(line);
        }
    }

    fn work_without_the_module(&mut self) {
        self.log.push("the module is removed".into());
        self.engine.upgrade(&redis_commands::ENGINE);
        let key = self.pick(&KEYS);
        let other = self.pick(&KEYS);
        // Nothing can make links follow now.
        if self.database().keys.get(key).is_some_and(|entry| !entry.has_links()) {
            self.rename(key, other);
        }
        let removed = self.pick(&KEYS);
        self.remove(removed);
        self.pass_time();
        self.log.push("the module is installed".into());
        self.engine.upgrade(&ENGINE);
        self.engine.sleep_ms(0);
    }

    /// No chunk, label or timer outlives its key.
    pub(super) fn check_that_nothing_remains(&mut self) {
        for database in 0..2 {
            self.engine.run(&format!(".select {database}"));
            for key in std::mem::take(&mut self.databases[database].keys).keys() {
                self.tell(&format!("DEL {key}"));
            }
        }
        self.engine.sleep_ms(60_000);

        // The name of a chunk is a time, and all times begin with the same bytes.
        let time = self.earliest_ms.to_be_bytes();
        let traces = Vec::from_iter(LABEL_NAMES.map(str::as_bytes).into_iter().chain([&time[..5]]));
        for (table, key, _) in self.engine.tables().records() {
            let is_trace = traces.iter().any(|trace| key.windows(trace.len()).any(|window| window == *trace));
            assert!(!is_trace, "seed {}: table {table} still has {}", self.seed, key.escape_ascii());
        }
    }
}
