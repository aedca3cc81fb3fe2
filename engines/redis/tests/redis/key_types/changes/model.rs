//! Random writes, upgrades and rollbacks among versions of a key type, against a model that
//! converts every value at each switch. No value is lost unless it was named, and no change is
//! refused for good or without a cause.

#![allow(clippy::print_stdout, reason = "a test that fails shows its steps")]

use std::collections::{BTreeMap, BTreeSet};

use outboard_sdk::Engine;
use outboard_sdk::testing::TestEngine;

use super::items::{self, Item, item, text};
use super::{change, forms, show};
use crate::harness::{self, Dice, Value, ask};

const STEPS: usize = 60;
const DATABASES: [u32; 2] = [0, 15];

/// What the model knows of a version.
#[derive(Copy, Clone)]
struct Version {
    name: &'static str,
    engine: &'static Engine,
    /// The fields that not all versions have, with their defaults.
    extra: &'static str,
}

macro_rules! versions {
    ($($name:ident $extra:literal),*) => {
        [$(Version { name: stringify!($name), engine: &items::$name::ENGINE, extra: $extra }),*]
    };
}

static VERSIONS: [Version; 10] = versions! {
    plain "", reordered "", noted "note=", rich "note= limit=3", limited "limit=5", checked "note=",
    unchecked "note=", only_wide "note=", released_plain "", released_noted "note="
};

impl Version {
    fn is_wide(self) -> bool {
        matches!(self.name, "checked" | "unchecked" | "only_wide")
    }

    fn is_released(self) -> bool {
        self.name.starts_with("released")
    }

    /// What this version has of an item, and the words for what it loses. `item` stands for all of
    /// it.
    fn convert(self, old: &Item, from: Version) -> (Item, BTreeSet<&'static str>) {
        let (mut new, mut lost) = (item(self.extra), BTreeSet::new());
        for (name, value) in old {
            let mut value = value.clone();
            match name.as_str() {
                // The conversions between the encodings have no place for a note.
                "note" | "limit" if !new.contains_key(name) || self.is_wide() != from.is_wide() => {
                    let is_default = item(from.extra)[name] == value || name == "limit" && value != "9";
                    lost.extend((!is_default).then_some(if name == "note" { "item.note" } else { "item.limit" }));
                    continue;
                }
                "count" if !self.is_wide() && value.len() > 9 => {
                    value = (value.parse::<u64>().expect("a count") as u32).to_string();
                    lost.insert("item.count");
                }
                "state" if value == "Gone" && self.name != "rich" => drop(lost.insert("item")),
                "tags" if value.contains('/') && self.name != "rich" => {
                    let numbers: BTreeSet<&str> = value.split(',').map(|tag| &tag[..1]).collect();
                    lost.insert(if numbers.len() < value.split(',').count() {
                        "item.tags"
                    } else {
                        "item.tags.weight"
                    });
                    value = Vec::from_iter(numbers).join(",");
                }
                _ => {}
            }
            new.insert(name.clone(), value);
        }
        (new, lost)
    }
}

/// A key in the model.
#[derive(Clone, Default)]
struct Stored {
    item: Item,
    /// The values that it has had since it was last written. A field that returns can have one
    /// again.
    earlier: Vec<Item>,
}

struct Run {
    engine: TestEngine,
    dice: Dice,
    version: Version,
    previous: Option<Version>,
    keys: BTreeMap<(u32, String), Stored>,
    outcomes: BTreeSet<&'static str>,
}

impl Run {
    fn ask(&mut self, database: u32, words: &[&str]) -> Value {
        println!("{database} {words:?}");
        self.engine.context_mut().database = database;
        ask(&mut self.engine, words)
    }

    fn show(&mut self, (database, key): &(u32, String)) -> String {
        self.engine.context_mut().database = *database;
        show(&mut self.engine, key)
    }

    /// Some fields that the running version has.
    fn fields(&mut self) -> String {
        let mut choices = vec!["count=1", "count=2", "state=Held", "state=Open", "tags=1,2", "tags=3"];
        if self.version.extra.contains("note") {
            choices.extend(["note=a", "note=b", "note="]);
            choices.extend(self.dice.one_in(20).then_some("note=1100000"));
        }
        choices.extend(self.version.extra.contains("limit").then_some("limit=9"));
        choices.extend(self.version.is_wide().then_some("count=4294967303"));
        if self.version.name == "rich" {
            choices.extend(["state=Gone", "tags=1/5,2", "tags=1/5,1/6"]);
        }
        self.dice.pick(&choices).to_owned()
    }

    fn write(&mut self) {
        let database = self.dice.pick(&DATABASES);
        let [key, other] = [(); 2].map(|()| format!("k{}", self.dice.below(3)));
        let (place, other_place) = ((database, key.clone()), (database, other.clone()));
        let known = self.keys.get(&place).cloned();
        let reply = match (self.dice.below(20), known) {
            (0, _) => {
                self.keys.retain(|(own, _), _| *own != database);
                self.ask(database, &["FLUSHDB"])
            }
            (1, _) => {
                self.keys =
                    std::mem::take(&mut self.keys).into_iter().map(|((own, key), it)| ((15 - own, key), it)).collect();
                self.ask(database, &["SWAPDB", "0", "15"])
            }
            (2..5, Some(_)) => {
                self.keys.remove(&place);
                self.ask(database, &["DEL", &key])
            }
            (5 | 6, Some(stored)) if key != other => {
                self.keys.insert(other_place, stored);
                self.ask(database, &["COPY", &key, &other, "REPLACE"])
            }
            (7 | 8, Some(stored)) => {
                self.keys.insert(other_place, stored);
                let payload = self.ask(database, &["DUMP", &key]);
                ask(&mut self.engine, &[b"RESTORE", other.as_bytes(), b"0", payload.bytes(), b"REPLACE"])
            }
            (9, Some(Stored { item: mut all, .. })) => {
                all.extend(item("part=x"));
                self.keys.insert(place, Stored { item: all, earlier: Vec::new() });
                self.ask(database, &["ATTACH", &key, "x"])
            }
            (_, known) => {
                let fresh =
                    || item(&format!("count=0 state=Open tags= {}", self.version.extra.replace(['3', '5'], "0")));
                let (mut all, fields) = (known.map_or_else(fresh, |stored| stored.item), self.fields());
                all.extend(item(&fields));
                self.keys.insert(place, Stored { item: all, earlier: Vec::new() });
                self.ask(database, &["SAVE", &key, &fields])
            }
        };
        assert!(!reply.is_error(), "{reply:?}");
    }

    fn check(&mut self) {
        for place in DATABASES.into_iter().flat_map(|database| (0..3).map(move |key| (database, format!("k{key}")))) {
            let expected = self.keys.get(&place).map_or("none".to_owned(), |stored| text(&stored.item));
            assert_eq!(self.show(&place), expected, "{place:?}");
        }
        if self.version.is_released() {
            let mut fresh = TestEngine::new(self.version.engine);
            fresh.run("SAVE k count=1");
            assert!(
                forms(&self.engine).iter().all(|form| forms(&fresh).contains(form)),
                "a release reads only its form"
            );
        }
    }

    /// The words for the fields that a rollback would name in a warning.
    fn warnings(&self) -> Vec<String> {
        // A release notes nothing, so the cluster names each field that the old engine lacks.
        if self.version.is_released() {
            return vec!["item.note".to_owned()];
        }
        let misfits = self.engine.tables().records().filter(|(table, ..)| *table == 71);
        let paths = misfits.filter_map(|(_, key, _)| key.strip_prefix(b"mitem\0").filter(|path| !path.is_empty()));
        paths.map(|path| format!("item.{}", path.escape_ascii())).collect()
    }

    /// Tries a change, and follows the advice of each refusal.
    fn change(&mut self, target: Version, is_back: bool) {
        let (from, mut allowed) = (self.version, Vec::<String>::new());
        let mut named = if is_back { self.warnings() } else { Vec::new() };
        loop {
            println!("{} -> {}, back: {is_back}, allowed: {allowed:?}", from.name, target.name);
            let words: Vec<&str> = allowed.iter().map(String::as_str).collect();
            let Err(refusal) = change(&mut self.engine, (!is_back).then_some(target.engine), &words) else { break };
            println!("{refusal}");
            // An upgrade that has begun has ended the way back of the one before it.
            if !is_back && (refusal.contains("damaged") || refusal.contains("deleted, such as")) {
                self.previous = None;
            }
            self.assert_cause(target, is_back, &refusal);
            let Some((_, word)) = refusal.rsplit_once("--allow-loss ") else {
                assert!(!is_back || from.is_released(), "a rollback is refused for good");
                self.outcomes.insert("refusal");
                return;
            };
            assert!(!allowed.iter().any(|it| it == word), "the advice does not help");
            self.check();
            if self.dice.one_in(4) {
                return;
            }
            allowed.push(word.to_owned());
        }
        named.extend(allowed.iter().map(|word| word["type:".len()..].to_owned()));
        for (place, mut stored) in std::mem::take(&mut self.keys) {
            let (expected, lost) = target.convert(&stored.item, from);
            let found = self.show(&place);
            if found == "none" {
                let has_no_way =
                    from.is_wide() && (from.name != "checked" || expected.contains_key("part") && !lost.is_empty());
                assert!(named.iter().any(|it| it == "item"), "{place:?} is deleted unannounced");
                assert!(
                    lost.contains("item") || has_no_way || self.is_unrelated(target),
                    "{place:?} could be converted"
                );
                self.outcomes.insert("deletion");
                continue;
            }
            for word in &lost {
                let is_named =
                    named.iter().any(|it| word.starts_with(it.as_str()) || *it == format!("{word}.weight") && !is_back);
                assert!(is_named, "{word} of {place:?} is lost unannounced");
                self.outcomes.insert(if is_back { "loss in a rollback" } else { "loss in an upgrade" });
            }
            let found = item(&found);
            assert!(found.keys().eq(expected.keys()), "{place:?} is {found:?}, not {expected:?}");
            for (name, value) in &found {
                let was_absent = stored.earlier.iter().chain([&stored.item]).any(|it| !it.contains_key(name));
                let is_new = was_absent || name == "note" && target.is_wide() != from.is_wide();
                let may_return = is_new || name == "tags" && target.name == "rich";
                let has_returned = may_return && stored.earlier.iter().any(|it| it.get(name) == Some(value));
                // A key that was written for a rollback has the default of the engine before.
                let is_default = is_new && name == "limit" && value != "9";
                assert!(
                    expected[name] == *value || has_returned || is_default,
                    "{place:?} is {found:?}, not {expected:?}"
                );
            }
            stored.earlier.push(std::mem::replace(&mut stored.item, found));
            self.keys.insert(place, stored);
        }
        self.outcomes.insert(if is_back { "rollback" } else { "upgrade" });
        self.version = target;
        self.previous = (!is_back).then_some(from);
    }

    /// Whether the running version has no code for the encoding of the target.
    fn is_unrelated(&self, target: Version) -> bool {
        self.version.is_wide() != target.is_wide() && [self.version, target].iter().any(|it| it.name == "only_wide")
    }

    fn assert_cause(&self, target: Version, is_back: bool, refusal: &str) {
        let from = self.version;
        assert!(!self.keys.is_empty(), "there is no key");
        let lacks_fields = item(from.extra).keys().any(|name| !item(target.extra).contains_key(name));
        let is_narrower = lacks_fields || from.name == "rich" || from.is_wide() && !target.is_wide();
        let has_other_encoding = target.name == "only_wide" || target.is_wide() != from.is_wide();
        assert!(is_narrower || has_other_encoding || from.is_released() && target.is_released(), "no cause: {refusal}");
        assert!(!is_back || !refusal.contains("would be lost"), "a missing field needs no permission: {refusal}");
    }
}

#[test]
fn each_value_is_converted_or_its_loss_is_named() {
    let mut outcomes = BTreeSet::new();
    for (seed, _) in harness::seeds(40) {
        println!("seed {seed}");
        let mut dice = Dice::new(seed);
        let version = dice.pick(&VERSIONS);
        let mut engine = TestEngine::new(version.engine);
        engine.run(".limits full");
        let mut run = Run { engine, dice, version, previous: None, keys: BTreeMap::new(), outcomes };
        for _ in 0..STEPS {
            let target = run.dice.pick(&VERSIONS);
            match (run.dice.below(8), run.previous) {
                (0, Some(previous)) => run.change(previous, true),
                (1 | 2, _) if target.name != run.version.name => run.change(target, false),
                _ => run.write(),
            }
            run.check();
        }
        outcomes = run.outcomes;
    }
    assert_eq!(outcomes.len(), 6, "choose seeds whose steps are of all kinds: {outcomes:?}");
}
