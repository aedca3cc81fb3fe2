//! What a cluster does with the keys of modules' types when its engine changes, on tables in
//! memory.

use std::collections::BTreeMap;

use outboard_tables::keys::{Concern, Harm, KeyChange, LEDGER_TABLE, Ledger, Misfit, Progress, enclosing};
use outboard_tables::{Description, KeyFate, KeyForm};

use super::TestEngine;
use crate::engine::Engine;
use crate::store::{Moment, Tables, View};

/// The descriptions that a [`KeyChange`] needs.
pub(super) struct Sides {
    kept: Description,
    running: Description,
    target: Description,
    is_back: bool,
}

impl Sides {
    fn change(&self) -> KeyChange<'_> {
        KeyChange { kept: &self.kept, running: &self.running, target: &self.target, is_back: self.is_back }
    }
}

impl TestEngine {
    /// Accepts a loss in the keys of a module's type at the next upgrade or rollback, as
    /// `--allow-loss` does: `type:bloom.seed` for a field, or `type:bloom` for whole keys.
    pub fn allow_loss(&mut self, word: &str) {
        let name = word.strip_prefix("type:").expect("a test can give up only key types, as in `type:bloom.seed`");
        self.given_up.push(name.to_owned());
    }

    /// Lets the running engine convert the keys that another one would not read. Panics if a
    /// cluster would refuse that engine because of them.
    pub(super) fn prepare_keys(&mut self, engine: &Engine, is_back: bool) -> Option<Sides> {
        let given_up = std::mem::take(&mut self.given_up);
        if self.engine.layout.name.split(['+', '/']).next() != Some("redis") {
            return None;
        }
        let [running, target] = [self.engine, engine].map(|engine| self.description(engine).with_key_types(&[]));
        let sides = Sides { kept: self.described.used_by(&running), running, target, is_back };
        let is_given_up = |word: &str| enclosing(word).any(|outer| given_up.iter().any(|it| it == outer));
        let mut has_begun = is_back;
        loop {
            let (counts, mut ledger) = (self.key_counts(), self.ledger());
            let forms: Vec<KeyForm> = counts.keys().cloned().collect();
            if !has_begun {
                ledger.end_change();
                sides.change().prepare(&forms, &mut ledger);
                has_begun = true;
            }
            let accepted = self.judge_keys(sides.change(), &counts, &ledger, is_given_up).unwrap_or_else(|reason| {
                let mut before = self.ledger();
                before.withdraw_orders();
                self.save_ledger(&before);
                panic!("{}: {reason}", if is_back { "a rollback is not possible" } else { "the upgrade is refused" })
            });
            if !is_back {
                // The upgrade has begun.
                self.previous = super::no_way_back();
            }
            let is_accepted = |word: &str| is_given_up(word) || accepted.iter().any(|it| it == word);
            let progress = sides.change().order(&forms, &mut ledger, self.now_ms(), is_accepted);
            self.save_ledger(&ledger);
            if progress == Progress::Ready {
                return Some(sides);
            }
            self.call(&["HOUSEKEEPING"]).unwrap_or_else(|error| panic!("the keys cannot be converted: {error}"));
            assert!(self.ledger() != ledger, "{} does not convert its keys", self.engine.name);
        }
    }

    /// Records in the tables that the switch has taken place.
    pub(super) fn switch_keys(&mut self, sides: Option<Sides>, has_way_back: bool) {
        let Some(sides) = sides else { return };
        let (forms, mut ledger) = (Vec::from_iter(self.key_counts().into_keys()), self.ledger());
        sides.change().switch(&forms, &mut ledger, has_way_back.then_some(u64::MAX));
        self.save_ledger(&ledger);
    }

    /// Returns the words of the losses that need no permission, or else the reason for a refusal.
    fn judge_keys(
        &self,
        change: KeyChange<'_>,
        counts: &BTreeMap<KeyForm, u64>,
        ledger: &Ledger,
        is_given_up: impl Fn(&str) -> bool,
    ) -> Result<Vec<String>, String> {
        let mut accepted = Vec::new();
        for (form, count) in counts {
            for concern in change.concerns(form, ledger) {
                match concern {
                    Concern::Conversion(_) => {}
                    Concern::Keys(finding) if finding.fate < KeyFate::Unseen => {}
                    Concern::Keys(finding) if finding.fate == KeyFate::Unseen && is_given_up(&form.name) => {}
                    Concern::Keys(finding) => {
                        let has_form = |record: &[u8]| KeyForm::of_record(record).filter(|own| own == form);
                        let (database, key, _) =
                            self.find_key(has_form).expect("a form is counted only if it has keys");
                        return Err(finding.describe(*count, database, Some(&format!("\"{}\"", key.escape_ascii()))));
                    }
                    Concern::Loss(loss) if change.is_back && loss.harm == Harm::Lacks => accepted.push(loss.word()),
                    Concern::Loss(loss) if is_given_up(&loss.word()) => {}
                    Concern::Loss(mut loss) => {
                        if loss.example.is_none()
                            && let Some((database, key, value)) = self.find_key(change.sample(ledger, &loss, form))
                        {
                            loss.example = Some(format!("{value} in {}", Misfit::place(database, &key)));
                        }
                        return Err(loss.refusal());
                    }
                }
            }
        }
        Ok(accepted)
    }

    /// The first key for whose record `examine` has a result, with its database.
    fn find_key<T>(&self, examine: impl Fn(&[u8]) -> Option<T>) -> Option<(u32, Vec<u8>, T)> {
        let view = View::new(&self.tables, Moment::default());
        KeyForm::databases().find_map(|(database, keys, _)| {
            view.prefixed(keys, b"").find_map(|(key, record)| Some((database, key, examine(&record)?)))
        })
    }

    fn key_counts(&self) -> BTreeMap<KeyForm, u64> {
        let (view, mut all) = (View::new(&self.tables, Moment::default()), BTreeMap::new());
        for (_, _, counts) in KeyForm::databases() {
            let counts = view.prefixed(counts, KeyForm::COUNTS.start);
            for (form, count) in counts.filter_map(|(key, value)| KeyForm::of_count(&key, &value)) {
                *all.entry(form).or_default() += count;
            }
        }
        all
    }

    fn ledger(&self) -> Ledger {
        Ledger(View::new(&self.tables, Moment::default()).prefixed(LEDGER_TABLE, b"").collect())
    }

    /// Stores a ledger, also in the tables of the previous engine if it has its own.
    fn save_ledger(&mut self, ledger: &Ledger) {
        let before = self.ledger();
        let previous = self.previous.as_mut().ok().and_then(|previous| previous.converted.as_mut());
        for tables in previous.map(|(tables, _)| tables).into_iter().chain([&mut self.tables]) {
            for (key, value) in ledger.changes(&before) {
                match value {
                    Some(value) => tables.put(LEDGER_TABLE, key, value),
                    None => tables.remove(LEDGER_TABLE, key),
                }
            }
            tables.keep();
        }
    }
}
