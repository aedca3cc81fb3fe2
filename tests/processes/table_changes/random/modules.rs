//! Changes the modules of an engine and their versions at random, with writes, rollbacks, imports,
//! rebuilds, crashes and restores in between. After every step, each key has its acknowledged value
//! unless its type was named to the operator, and what triggers derive follows from the keys. That
//! includes versions of `cities` that forget their revision or break the rule of derived data.

mod points;

use super::dice::Dice;
use super::seeds;
use crate::import::unmarked;
use crate::table_changes::modules::App;
use crate::table_changes::restore_in_place;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The digits are the versions of `totals`, `cities` and `points`.
const ENGINES: [&str; 15] = [
    "v111", "v221", "v331", "v141", "v112", "v213", "v124", "v115", "v116", "v347", "v038", "v202", "v020", "v100",
    "v119",
];
/// Engines with further versions of `cities`.
const TRIGGER_ENGINES: [&str; 5] = ["v151", "v161", "v171", "v181", "v191"];
const STEPS: usize = 30;

/// Whether the trigger of an engine would let its tables differ from a rebuild.
fn breaks_rule(engine: &str) -> bool {
    matches!(versions(engine)[1], 8 | 9)
}

fn versions(engine: &str) -> [u8; 3] {
    [1, 2, 3].map(|at| engine.as_bytes()[at] - b'0')
}

#[derive(Clone, Debug)]
enum Value {
    City(&'static str),
    Point {
        numbers: String,
        /// The version of `points` that has written it.
        writer: u8,
        /// Whether the operator has since been told that its type is in danger.
        is_named: bool,
    },
}

/// Whether a version of `points` is meant to read what another one has written.
fn reads(reader: u8, writer: u8) -> bool {
    matches!((reader, writer), (1 | 2 | 4 | 6 | 7 | 9, 1 | 4) | (4, 3) | (6 | 7, 6 | 7)) || reader == writer
}

struct Run {
    app: App,
    dice: Dice,
    engine: &'static str,
    /// The engine to which a rollback would return.
    previous: Option<&'static str>,
    databases: [BTreeMap<String, Value>; 2],
}

impl Run {
    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.dice.below(all.len())]
    }

    fn key(&mut self) -> String {
        format!("{}:{}", self.pick(&["user", "user", "admin", "guest"]), self.dice.below(3))
    }

    fn write(&mut self) {
        let (database, key, other) = (self.pick(&[0, 0, 1]), self.key(), self.key());
        let ([.., points], city) = (versions(self.engine), self.pick(&["Oslo", "Rome", "rome"]));
        let x = if matches!(points, 6 | 7) { 7 } else { self.pick(&[7, 1000]) };
        let z = if matches!(points, 2 | 8 | 9) { self.pick(&[0, 3]) } else { 0 };
        let numbers = format!("{x} {} {z}", self.dice.below(99));
        let keys = &mut self.databases[database];
        let before = keys.clone();
        let line = match self.dice.below(24) {
            0 => {
                keys.clear();
                "FLUSHDB".to_owned()
            }
            1 => {
                self.databases.swap(0, 1);
                "SWAPDB 0 1".to_owned()
            }
            2..6 if let Some(value) = keys.remove(&key) => {
                keys.insert(other.clone(), value);
                format!("RENAME {key} {other}")
            }
            6..9 => {
                keys.remove(&key);
                format!("DEL {key}")
            }
            9..14 if !matches!(points, 0 | 5) => {
                keys.insert(key.clone(), Value::Point { numbers: numbers.clone(), writer: points, is_named: false });
                format!("DEL {key}; PLACE {key} {numbers}")
            }
            _ => match keys.insert(key.clone(), Value::City(city)) {
                Some(Value::Point { .. }) => format!("DEL {key}; HSET {key} city {city}"),
                Some(Value::City(_)) | None => format!("HSET {key} city {city}"),
            },
        };
        let reply = self.app.call(&format!("SELECT {database}; {line}"));
        println!("{database} {line}");
        if breaks_rule(self.engine) && reply.starts_with("ERR the trigger locate of cities") {
            self.databases[database] = before;
            if line.starts_with("DEL") {
                self.databases[database].remove(&key);
            }
            return;
        }
        assert!(["OK", "0", "1"].contains(&&*reply), "{reply}");
        if self.dice.one_in(8) {
            assert_ne!(self.app.call(&format!("SETTLE {city}")), "OK", "a command has written a derived table");
        }
    }

    /// Unless it `waits`, a trigger may say that it is behind.
    fn check(&mut self, waits: bool) {
        let [totals, cities, points] = versions(self.engine);
        for (database, keys) in self.databases.iter().enumerate() {
            assert_eq!(self.app.call(&format!("SELECT {database}; DBSIZE")), keys.len().to_string());
            let (mut homes, mut sizes) = (Vec::new(), BTreeMap::<String, u32>::new());
            for (key, value) in keys {
                match value {
                    Value::City(city) => {
                        assert_eq!(self.app.call(&format!("HGET {key} city")), *city);
                        let (is_user, is_admin) = (key.starts_with("user:"), key.starts_with("admin:"));
                        homes.extend((is_user || totals == 2 && is_admin).then_some(*city));
                        if is_user || cities == 2 && (is_admin || key.ends_with(":1")) {
                            *sizes
                                .entry(if matches!(cities, 4 | 5 | 7) { city.to_uppercase() } else { city.to_string() })
                                .or_default() += 1;
                        }
                    }
                    Value::Point { .. } if points == 0 => {}
                    Value::Point { numbers, writer, is_named } => {
                        let found = self.app.call(&format!("POINT {key}"));
                        let is_endangered = !reads(points, *writer) || points >= 6 && numbers.starts_with("1000");
                        let is_loud = found.starts_with(char::is_uppercase) || points == 6;
                        assert!(
                            found == *numbers || *is_named && is_endangered && is_loud,
                            "{key}: {value:?} is {found}"
                        );
                    }
                }
            }
            let total = homes.iter().filter(|_| totals == 3).fold(homes.len().to_string(), |all, it| all + " " + it);
            let sizes = sizes.iter().map(|(city, size)| format!("{city}={size}")).collect::<Vec<_>>().join(" ");
            // A rollback returns to such a trigger whatever the keys are.
            let is_failing = breaks_rule(self.engine) && self.app.settled("SIZES").contains("is wrong for");
            for (is_there, command, expected) in
                [(totals > 0 && database == 0, "TOTAL", total), (cities > 0 && !is_failing, "SIZES", sizes)]
            {
                match is_there {
                    true if waits => assert_eq!(self.app.settled(command), expected, "{command}"),
                    true => {
                        let found = self.app.call(&format!("EVAL_RO return(redis.pcall('{command}')) 0"));
                        assert!(
                            found == expected || found.starts_with("TRYAGAIN"),
                            "{command}: {found}, not {expected}"
                        );
                    }
                    false => {}
                }
            }
        }
    }

    /// Runs an upgrade or a rollback after its dry run, and may follow the advice of a refusal.
    fn change(&mut self, target: &'static str, mut line: String) -> &'static str {
        let [.., reader] = versions(target);
        let is_unread =
            |value: &Value| matches!(value, Value::Point { writer, .. } if reader > 0 && !reads(reader, *writer));
        let has_unread = self.databases.iter().flat_map(BTreeMap::values).any(is_unread);
        loop {
            let (planned, result) =
                (self.app.run(&format!("{line} --dry-run")), self.app.run(&format!("{line} --yes")));
            println!("$ {line}\n{}", result.stderr);
            // Only the switch runs the triggers.
            let is_broken = ["cities would change", "cities reads"].iter().any(|it| result.stderr.contains(it));
            if breaks_rule(target) && result.code == Some(7) && is_broken {
                return "broken trigger";
            }
            assert_eq!(planned.code, result.code, "{planned}");
            if result.code == Some(0) {
                let told: String = result
                    .stderr
                    .lines()
                    .filter(|it| ["warning", "WARNING", "given up"].iter().any(|word| it.contains(word)))
                    .filter(|it| !points::is_about_versions(it, versions(self.engine)[2], reader))
                    .collect();
                assert!(told.is_empty() || has_unread || matches!(reader, 6 | 7) || line.contains("HOMES"), "no cause");
                for value in self.databases.iter_mut().flat_map(BTreeMap::values_mut) {
                    if let Value::Point { writer, is_named, .. } = value {
                        *is_named |= told.contains(if *writer == 3 { "type spot" } else { "type point-one" });
                    }
                }
                self.adopt_losses(&told);
                let old = std::mem::replace(&mut self.engine, target);
                self.previous = line.contains("upgrade").then_some(old);
                return if told.contains("the type") {
                    "named keys"
                } else {
                    self.previous.map_or("rollback", |_| "upgrade")
                };
            }
            // Version 3 of `totals` has a table of which the cluster does not know that it is derived.
            assert!(result.code == Some(7) && (has_unread || result.stderr.contains("HOMES")), "no cause");
            let advice = result
                .stderr
                .split("--allow-loss ")
                .skip(1)
                .filter_map(|rest| rest.split([' ', ';', ')', '\n']).next())
                .map(|word| word.trim_end_matches('.'));
            let more: String = advice
                .filter(|word| !line.split(' ').any(|it| it == *word))
                .flat_map(|word| [" --allow-loss ", word])
                .collect();
            if more.is_empty() || self.dice.one_in(4) {
                return "refusal";
            }
            line += &more;
        }
    }

    /// Exports all, writes, and imports the export beside what is there then.
    fn import(&mut self) -> &'static str {
        let ([totals, _, points], exported) = (versions(self.engine), self.databases.clone());
        let is_damaged = |value: &Value| matches!(value, Value::Point { numbers, .. } if numbers.starts_with("1000"));
        if points == 7 && exported.iter().flat_map(BTreeMap::values).any(is_damaged) {
            return "nothing";
        }
        let export = self.app.run("export -").ok();
        assert!(!export.stderr.contains("left out"), "{}", export.stderr);
        (0..4).for_each(|_| self.write());
        // An import refuses the rows of a table that the engine lacks.
        let has_table =
            |line: &&str| (totals > 0 || !line.contains("totals")) && (totals == 3 || !line.contains("HOMES"));
        self.app
            .import(
                &unmarked(export.text()).lines().filter(has_table).flat_map(|line| [line, "\n"]).collect::<String>(),
            )
            .ok();
        for (keys, mut exported) in self.databases.iter_mut().zip(exported) {
            for value in exported.values_mut() {
                if let Value::Point { writer, .. } = value {
                    *writer = points::writer_after_import(*writer, points);
                }
            }
            keys.extend(exported);
        }
        "import"
    }

    fn step(&mut self) -> &'static str {
        let next = if self.dice.one_in(3) { self.pick(&TRIGGER_ENGINES) } else { self.pick(&ENGINES) };
        match self.dice.below(16) {
            0..4 if let Some(old) = self.previous => self.change(old, "engine rollback".to_owned()),
            4 | 5 if !breaks_rule(self.engine) => self.import(),
            6 if versions(self.engine)[1] > 0 => {
                self.app.run("trigger rebuild cities").ok();
                "rebuild"
            }
            7 => {
                restore_in_place(&mut self.app.cluster);
                (self.app.redis, self.previous) = (self.app.cluster.redis_client(1), None);
                "restore"
            }
            8 => {
                self.app.cluster.crash_and_restart_all();
                self.app.redis = self.app.cluster.redis_client(1);
                "crash"
            }
            _ if next == self.engine => "nothing",
            _ => self.change(next, self.app.upgrade_line(next) + " --trial 0s"),
        }
    }
}

/// Returns the kinds of outcomes that have occurred.
fn run(seeds: Range<u64>) -> BTreeSet<&'static str> {
    let mut outcomes = BTreeSet::new();
    for seed in seeds {
        let mut dice = Dice::new(seed);
        let engine = ENGINES[dice.below(ENGINES.len())];
        let mut run = Run { app: App::start(engine), dice, engine, previous: None, databases: Default::default() };
        for step in 0..STEPS {
            (0..4).for_each(|_| run.write());
            let waits = run.dice.one_in(2);
            run.check(waits);
            let outcome = run.step();
            println!("seed {seed}, step {step}: {outcome}, {}", run.engine);
            outcomes.insert(outcome);
            run.check(step + 1 == STEPS);
        }
    }
    outcomes
}

#[test]
fn each_key_has_its_value_or_was_named_and_each_derived_table_equals_a_rebuild() {
    let outcomes = run(seeds());
    for expected in ["upgrade", "rollback", "refusal", "named keys", "import", "restore", "broken trigger"] {
        assert!(outcomes.contains(expected), "choose seeds whose steps are of all kinds: {outcomes:?}");
    }
}
