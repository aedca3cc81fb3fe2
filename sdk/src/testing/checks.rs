//! The checks that a cluster makes when its engine changes, on tables in memory. Each panics with
//! the first record that fails it.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use outboard_tables::{Passage, Table};

use super::{MemoryTables, show};
use crate::conversion::plan::Fate;
use crate::conversion::{Change, Conversion, Converted, Record, quoted};
use crate::engine::Engine;
use crate::extension::{TableRange, running};
use crate::store::ReadTables;
use crate::{dispatch, settings, timers};

/// The conversions from an old layout to a new one and back.
#[derive(Copy, Clone)]
pub(super) struct RoundTrip {
    pub(super) forward: &'static Conversion,
    pub(super) back: &'static Conversion,
}

impl RoundTrip {
    /// Checks that the old tables result from converting `new`, their own conversion, back.
    pub(super) fn assert_old_comes_back(self, old: &MemoryTables, new: &MemoryTables) {
        let Conversion { source, target, .. } = self.forward;
        if let Some(difference) = self.difference(old, new) {
            panic!("after a conversion from {source} to {target} and back, {difference}");
        }
        // A field that is given up on purpose does not change again, but swapped fields do.
        let once = converted(self.back, new);
        if let Some(difference) = self.exact_difference(&once, &converted(self.forward, &once)) {
            panic!("after a second conversion from {source} to {target} and back, {difference}");
        }
    }

    /// Checks that converting each change back has had the same result as converting all records.
    pub(super) fn assert_old_is_current(self, old: &MemoryTables, new: &MemoryTables) {
        let Conversion { source, target, .. } = self.back;
        if let Some(difference) = self.difference(old, new) {
            panic!("if all records are converted from {source} to {target} instead of each change, {difference}");
        }
    }

    /// Checks that a rollback loses at most fields that only the new layout has.
    pub(super) fn assert_new_comes_back(self, new: &MemoryTables, described: &Passage) {
        let Conversion { source, target, .. } = self.back;
        let old = converted(self.back, new);
        let again = converted(self.forward, &old);
        let exceptions = Exceptions::of(self.back, new);
        for (table, key, value) in exceptions.checked(new) {
            let returned = again.get(table, key);
            let exact = returned.as_deref().filter(|_| exceptions.fate(table) != Some(Fate::Altered));
            let changed = exact.filter(|returned| *returned != value).and_then(|returned| {
                let damaged = || self.damaged_field(new, described.source().table(table)?, key, [value, returned]);
                described.changed_field(table, key, [value, returned]).or_else(damaged)
            });
            if let Some((record, how)) = described.source().show_record(table, key).zip(changed) {
                panic!("a rollback is not possible: {record} would come back changed: {how}");
            }
            assert!(
                returned.is_some() || is_empty_counter(self.back, (table, key, value)),
                "a rollback is not possible: after a conversion from {source} to {target} and forward again, {} is \
                 lost; {CONVERT_OR_DROP}",
                name(table, key)
            );
        }
        if let Some(difference) = self.exact_difference(&old, &again) {
            panic!(
                "a rollback is not possible: the conversions between {source} and {target} do not match: if the \
                 tables of {target} are converted forward and back, {difference}"
            );
        }
    }

    /// Describes a field that has come back changed although the old records depend on it.
    fn damaged_field(self, new: &MemoryTables, table: &Table, key: &[u8], values: [&[u8]; 2]) -> Option<String> {
        let stored = |value: &[u8]| {
            // The other pieces of a merged record usually have the same key.
            let others = new.records().filter(|(number, same, _)| *number != table.number && *same == key);
            let pieces = others.chain([(table.number, key, value)]).map(|(table, key, value)| Change {
                table,
                key: key.to_vec(),
                before: None,
                after: Some(value.to_vec()),
            });
            let mut old = MemoryTables::default();
            apply(self.back, pieces.collect(), &mut old).ok()?;
            let exceptions = Exceptions::of(self.forward, &old);
            let records = exceptions.checked(&old).map(|(table, key, value)| (table, key.to_vec(), value.to_vec()));
            Some(records.collect::<Vec<_>>())
        };
        // As in a cluster, a probe on which the conversion panics tells nothing.
        let probed = |probe: &Vec<u8>| catch_unwind(AssertUnwindSafe(|| stored(probe))).ok().flatten();
        let own = stored(values[0])?;
        table.differences(key, values)?.into_iter().find_map(|(spot, returned)| {
            let depends = table.probes(key, values[0], &spot).iter().filter_map(probed).any(|other| other != own);
            depends.then(|| spot.describe_change(&returned))
        })
    }

    /// Describes the first difference between the old tables and the conversion of the new ones.
    fn difference(self, old: &MemoryTables, new: &MemoryTables) -> Option<String> {
        self.difference_except(Exceptions::of(self.forward, old), old, new)
    }

    /// The same for old tables that a conversion back has produced, so that nothing is left to alter.
    fn exact_difference(self, old: &MemoryTables, new: &MemoryTables) -> Option<String> {
        let mut exceptions = Exceptions::of(self.forward, old);
        exceptions.fates.retain(|_, fate| *fate != Fate::Altered);
        self.difference_except(exceptions, old, new)
    }

    fn difference_except(self, exceptions: Exceptions, old: &MemoryTables, new: &MemoryTables) -> Option<String> {
        let returned = converted(self.back, new);
        let is_exact = |table| exceptions.fate(table) != Some(Fate::Altered);
        for (table, key, value) in exceptions.checked(old) {
            match returned.get(table, key) {
                None if is_empty_counter(self.forward, (table, key, value)) => {}
                None => return Some(format!("{} is lost; {CONVERT_OR_DROP}", name(table, key))),
                Some(found) if found != value && is_exact(table) => {
                    return Some(format!("{} is {} instead of {}", name(table, key), quoted(&found), quoted(value)));
                }
                Some(_) => {}
            }
        }
        let mut records = exceptions.checked(&returned);
        let (table, key, _) = records.find(|(table, key, _)| is_exact(*table) && old.get(*table, key).is_none())?;
        Some(format!(
            "{} is additional; if only {} has this table, the conversion back needs a rule for it",
            name(table, key),
            self.forward.target
        ))
    }
}

const CONVERT_OR_DROP: &str = "convert its table, or declare it as `dropped`";

/// Checks a conversion without a way back: every record must be converted to something.
pub(super) fn assert_all_are_converted(conversion: &Conversion, tables: &MemoryTables) {
    let Conversion { source, target, .. } = conversion;
    let exceptions = Exceptions::of(conversion, tables);
    for record @ (table, key, _) in exceptions.checked(tables) {
        assert!(
            exceptions.fate(table) == Some(Fate::Rebuilt) || !convert_alone(conversion, record).0.is_empty(),
            "in the conversion from {source} to {target}, {} is lost; {CONVERT_OR_DROP}",
            name(table, key)
        );
    }
}

/// Checks that each setting of an engine accepts its default.
pub(super) fn assert_defaults_are_valid(engine: &Engine) {
    let modules = running::native::modules_of(engine);
    if let Some(reason) = modules.iter().find_map(|module| settings::declared::refusal(module.settings)) {
        panic!("{reason}");
    }
}

/// Checks that the `next` engine can run the timers of its base and its extensions.
pub(super) fn assert_timers_can_run(tables: &MemoryTables, next: &Engine) {
    let own: Vec<u32> = TableRange::levels(next.layout).map(|range| range.stored(timers::TIMERS)).collect();
    let records = tables.records().filter(|(table, ..)| own.contains(table));
    for words in records.filter_map(|(_, key, value)| timers::words_of(key, value)) {
        assert!(
            dispatch::find(next.commands, &words).is_ok_and(|command| command.writes()),
            "a pending timer would not run: {} {} has no such command that writes, with as many arguments: {}",
            next.name,
            next.version,
            words.join(&b' ').escape_ascii()
        );
    }
}

/// Checks that two runs of a command on the same tables have had the same reply and writes.
pub(super) fn assert_repeatable(command: &str, results: [&Result<Vec<u8>, String>; 2], changes: [&[Change]; 2]) {
    const CAUSE: &str = "its result depends on the engine's memory, such as a static or the order of a `HashMap`";
    if results[0] != results[1] {
        let [first, second] = results.map(|result| result.as_ref().map_or_else(String::clone, |reply| show(reply)));
        panic!("{command} ran twice on the same tables, and replied first {first} and then {second}: {CAUSE}");
    }
    if results[0].is_ok() && changes[0] != changes[1] {
        let is_in_both = |change: &Change| changes.iter().all(|changes| changes.contains(change));
        let Change { table, key, .. } =
            changes.into_iter().flatten().find(|change| !is_in_both(change)).expect("changes are sorted");
        panic!("{command} ran twice on the same tables, and wrote {} differently: {CAUSE}", name(*table, key));
    }
}

/// Converts all records of some tables, each in a call of its own.
pub(super) fn converted(conversion: &Conversion, tables: &MemoryTables) -> MemoryTables {
    let mut converted = MemoryTables::default();
    for (table, key, value) in tables.records() {
        let change = Change { table, key: key.to_vec(), before: None, after: Some(value.to_vec()) };
        apply(conversion, vec![change], &mut converted).unwrap_or_else(|reason| panic!("{reason}"));
    }
    converted
}

/// Applies changes to converted tables. The error names the record that causes it, if any.
pub(super) fn apply(conversion: &Conversion, changes: Vec<Change>, tables: &mut MemoryTables) -> Result<(), String> {
    let Err(error) = conversion.apply(changes.clone(), tables) else {
        tables.keep();
        return Ok(());
    };
    let fails = |Change { table, key, after, .. }: &&Change| {
        changes.len() == 1 || after.as_ref().is_some_and(|value| !convert_alone(conversion, (*table, key, value)).1)
    };
    let what = changes.iter().find(fails).map_or("a write".to_owned(), |change| name(change.table, &change.key));
    let Conversion { source, target, .. } = conversion;
    Err(format!("{what} cannot be converted from {source} to {target}: {}", error.into_text()))
}

type RecordRef<'a> = (u32, &'a [u8], &'a [u8]);

/// Returns what a record is converted to, and whether that has succeeded.
fn convert_alone(conversion: &Conversion, (table, key, value): RecordRef<'_>) -> (Converted, bool) {
    let mut converted = Converted::default();
    let result = conversion.convert_stored(Record { table, key: key.to_vec(), value: value.to_vec() }, &mut converted);
    (converted, result.is_ok())
}

fn name(table: u32, key: &[u8]) -> String {
    match table.checked_sub(crate::indexed(0)) {
        Some(number) => format!("the record {} of table indexed({number})", quoted(key)),
        None => format!("the record {} of table {table}", quoted(key)),
    }
}

/// What a conversion need not keep of its source tables.
struct Exceptions {
    fates: BTreeMap<u32, Fate>,
}

/// What the host assumes about `kv/1` and `kv-basic/1`, because released engines cannot declare it.
const KV_FATES: [(u32, Fate); 4] = [(1, Fate::Rebuilt), (2, Fate::Dropped), (3, Fate::Rebuilt), (4, Fate::Dropped)];

impl Exceptions {
    /// The conversion reveals its plan when it converts a record. Empty tables need no exceptions.
    fn of(conversion: &Conversion, source: &MemoryTables) -> Exceptions {
        let plan = source.records().find_map(|record| convert_alone(conversion, record).0.plan());
        let mut fates: BTreeMap<u32, Fate> = plan.into_iter().flat_map(|plan| conversion.exceptions(plan)).collect();
        if matches!((conversion.source.name, conversion.source.number), ("kv" | "kv-basic", 1)) {
            fates.extend(KV_FATES);
        }
        Exceptions { fates }
    }

    fn fate(&self, table: u32) -> Option<Fate> {
        self.fates.get(&table).copied()
    }

    /// The records that are not dropped.
    fn checked<'a>(&'a self, tables: &'a MemoryTables) -> impl Iterator<Item = RecordRef<'a>> {
        tables.records().filter(|(table, ..)| self.fate(*table) != Some(Fate::Dropped))
    }
}

/// Whether a record need not come back, because it is 0 and the conversion ignores it whatever its
/// value. The opposite conversion stores no counter that is 0.
fn is_empty_counter(conversion: &Conversion, (table, key, value): RecordRef<'_>) -> bool {
    value == [0; 8] && convert_alone(conversion, (table, key, &1_u64.to_le_bytes())).0.is_empty()
}
