//! Carries out the orders of the cluster in housekeeping: converts or deletes the keys that the
//! other engine of a change could not read. The cluster switches once none is left.
//!
//! Keys can move behind the cursor, so it goes round the databases until their counts are 0.

use outboard_sdk::extension::key_types;
use outboard_sdk::extension::key_types::changes::{Cursor, LEDGER_TABLE, Order, Way};
use outboard_sdk::{ReadAccess, Set, Store, View, triggers};

use super::declared::{AnyKeyType, declared};
use super::reshaping::reshaped;
use super::way::{Candidate, Fit, MisfitAt, note, order_of, refused, way_of};
use crate::keyspace::custom::{self, Custom, Form, Write};
use crate::keyspace::{DATABASES, Database, DatabaseTables, Record, Slot, sweep};

/// The work of one step, in records that it reads. Writes wait for it, for a few milliseconds.
const STEP_WEIGHT: u32 = 4_000;
/// Converting a short value counts as this many records.
const CONVERSION_WEIGHT: u32 = 40;
/// The number of records that one search returns.
const PAGE_RECORDS: u32 = 64;

/// An order for which keys are left.
struct Job {
    key_type: &'static dyn AnyKeyType,
    name: &'static str,
    way: Way,
    order: Order,
}

/// Whether an order has work left.
pub(crate) fn are_due(view: View<'_>) -> bool {
    Job::all(view).next().is_some()
}

/// Does a little of the work.
pub(crate) fn step(store: &mut Store<'_>) {
    let with_cursor = |job: Job| {
        let cursor = store.get(LEDGER_TABLE, &Cursor::key(job.name)).and_then(|record| Cursor::decode(&record));
        (job, cursor.unwrap_or_default())
    };
    // The types take turns.
    let next = Job::all(store.view()).map(with_cursor).min_by_key(|(_, cursor)| (cursor.time_ms, cursor.rounds));
    let Some((job, mut cursor)) = next else { return };
    let (rounds, mut weight) = (cursor.rounds, 0);
    while weight < STEP_WEIGHT && cursor.rounds == rounds {
        weight += job.visit_page(&mut store.select(cursor.database % DATABASES), &mut cursor, STEP_WEIGHT - weight);
    }
    store.put(LEDGER_TABLE, &Cursor::key(job.name), &Cursor { time_ms: store.now_ms(), ..cursor }.encode());
}

impl Job {
    fn all(view: View<'_>) -> impl Iterator<Item = Job> {
        key_types::declared().flat_map(|declared| Set::from(declared.names)).filter_map(move |name| {
            let (order, key_type) = (order_of(view, name)?, declared(name)?);
            let job = Job { key_type, name, way: way_of(view, key_type, name)?, order };
            let mut context = view.context();
            let has_keys = |database| {
                context.database = database;
                job.has_keys(view.with_context(context))
            };
            (0..DATABASES).any(has_keys).then_some(job)
        })
    }

    /// Whether the selected database has keys to convert.
    fn has_keys(&self, view: View<'_>) -> bool {
        let mut forms = self.order.forms.iter().map(|&(encoding, hash)| Form { name: self.name, encoding, hash });
        forms.any(|form| custom::has_keys(view, form))
    }

    fn covers(&self, record: &Record) -> bool {
        Form::of(record)
            .is_some_and(|form| form.name == self.name && self.order.forms.contains(&(form.encoding, form.hash)))
    }

    /// Visits the next keys of the selected database up to a weight, and returns the weight of its
    /// work.
    fn visit_page(&self, store: &mut Store<'_>, cursor: &mut Cursor, weight_max: u32) -> u32 {
        let database = store.context().database;
        let page = match self.has_keys(store.view()) {
            true => store.scan(DatabaseTables::of(database).keys, &cursor.start, None, PAGE_RECORDS),
            false => Vec::new(),
        };
        if page.is_empty() {
            cursor.database = (database + 1) % DATABASES;
            cursor.rounds += u64::from(cursor.database == 0);
            cursor.start.clear();
            return PAGE_RECORDS;
        }
        let mut weight = 0;
        for (mut key, record) in page {
            weight += sweep::weight(key.len() + record.len());
            let record = Record::decode(record);
            if self.covers(&record) {
                let value_weight = sweep::weight(Custom::of(&record).value_bytes as usize);
                weight += CONVERSION_WEIGHT * value_weight;
                let mut database = Database::resume(store);
                let slot = database.find_any(&key);
                // The trigger that would reject the change may be the reason for a rollback.
                triggers::unrejectable(|| self.convert(&mut database, slot));
            }
            key.push(0);
            cursor.start = key;
            cursor.keys += 1;
            if weight >= weight_max {
                break;
            }
        }
        weight
    }

    /// Converts a key, deletes it, or notes why the order permits neither.
    fn convert(&self, database: &mut Database<'_, '_>, mut slot: Slot<'_>) {
        // The key may have expired.
        let Some(record) = slot.record() else { return };
        let (view, custom, expires_ms) = (database.view(), Custom::of(record), record.expires_ms);
        let stored = reshaped(view, self.key_type, custom.form, custom.value(view).into_owned().into());
        let current = stored.ok().and_then(|(form, value)| self.key_type.converted(form, value));
        let fit = current.as_deref().map(|value| {
            let Job { key_type, name, .. } = *self;
            let candidate = Candidate { key_type, name, key: slot.key, value, has_parts: custom.part_bytes > 0 };
            candidate.fit(view, &self.way, Some(&self.order))
        });
        let (form, value, is_whole) = match fit {
            Some(Fit::Own) => (Form { name: self.name, ..self.key_type.form() }, current.unwrap_or_default(), true),
            Some(Fit::Converted { form, value, is_whole }) => (Form { name: self.name, ..form }, value, is_whole),
            Some(Fit::Misfits(misfits)) if !misfits.is_empty() => return self.give_up(database, slot, misfits),
            Some(Fit::Misfits(_)) | None => {
                let misfit = refused(view, slot.key, ", whose value cannot be converted");
                return self.give_up(database, slot, vec![misfit]);
            }
        };
        let new = Write { form, value: Some(&value), expires_ms, keeps_parts: true, parts: Vec::new() };
        match custom::write(database, &mut slot, new, !is_whole) {
            Ok(()) if is_whole => {}
            // Watchers, caches and triggers have to learn that the value has lost something.
            Ok(()) => database.notify("", slot.key),
            Err(_) => {
                let misfit = refused(database.view(), slot.key, ", whose value would be too long");
                self.give_up(database, slot, vec![misfit]);
            }
        }
    }

    fn give_up(&self, database: &mut Database<'_, '_>, mut slot: Slot<'_>, misfits: Vec<MisfitAt>) {
        if self.order.deletes {
            database.remove(&mut slot);
            database.notify("del", slot.key);
        } else {
            note(database.store, self.name, misfits);
        }
    }
}
