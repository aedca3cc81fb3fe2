//! The triggers in a description, and which of them start again at a change of the engine.
//!
//! Each trigger has a record in table 9,940 of its extension, which is called its *visit*. A cluster
//! removes that record to tell the trigger that it has missed writes.

use crate::description::{Description, Part, RANGE_TABLES};
use crate::module::Module;
use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;

/// The position of the table of triggers in the range of an extension.
const TABLE: u32 = 9_940;
/// The key of the visit of the named watches begins with this.
const WATCHES: &str = "@watches";

/// The tables that the SDK keeps for `derives`, in all modules. The first one says which are in use.
pub const DERIVED_TABLES: Range<u32> = 1_060_000_000..1_070_000_000;

/// What the module `search` of contract 0.5 would declare if it could.
const RELEASED_SEARCH: [&[&str]; 3] =
    [&["trigger", WATCHES, "follow", "1"], &["derives", "2000", "3024"], &["definitions", "INDEXES", "0"]];

/// How a trigger keeps its data.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
#[non_exhaustive]
pub enum TriggerKind {
    /// It places its data itself, or its engine was built before format level 8. Nothing checks it.
    #[default]
    Unchecked,
    /// It lists what a key contributes, and the SDK keeps its tables. Any change of that is found.
    Function,
    /// It applies the difference of each change to tables that the SDK keeps.
    Difference,
    /// It gets only changes, and never catches up.
    Writes,
}

/// What the record of a checked trigger says about the last switch of the engine.
#[derive(Clone, Eq, PartialEq, Debug, Default)]
pub struct LastSwitch {
    /// The index of its log entry. Each watch checks its keys once for each index.
    pub index: u64,
    /// Why the trigger has started again although its declaration is the same. It can quote a key.
    pub cause: Option<String>,
}

impl LastSwitch {
    /// Reads the record.
    pub fn decode(value: &[u8]) -> Option<LastSwitch> {
        let (index, cause) = value.split_first_chunk()?;
        let cause = (!cause.is_empty()).then(|| String::from_utf8_lossy(cause).into_owned());
        Some(LastSwitch { index: u64::from_le_bytes(*index), cause })
    }

    /// Returns the value of the record.
    pub fn encode(&self) -> Vec<u8> {
        [&self.index.to_le_bytes(), self.cause.as_deref().unwrap_or_default().as_bytes()].concat()
    }
}

/// A trigger of an extension.
#[derive(Clone, Eq, PartialEq, Debug, Default)]
#[non_exhaustive]
pub struct Trigger {
    /// The name of the extension's layout.
    pub module: String,
    /// The name of its function, or its key if the engine does not tell that name.
    pub name: String,
    /// The table that has its visit and its progress.
    pub table: u32,
    /// The key of its visit. It changes with the patterns, the derived tables and the revision.
    pub key: String,
    /// The names of the derived tables that the SDK keeps for it.
    pub tables: Vec<String>,
    /// The derived tables that its function places itself.
    pub own_tables: Range<u32>,
    /// The name and the number of the table that says what each named watch is for.
    pub definitions: Option<(String, u32)>,
    /// How it keeps its data.
    pub kind: TriggerKind,
    /// A trigger of the short form has no revision. In its place stand the tables that its extension
    /// declares or, if there are none, the extension's version.
    substitute: Option<BTreeSet<String>>,
}

impl Trigger {
    /// Whether it serves the watches that commands add.
    pub fn has_named_watches(&self) -> bool {
        self.key.starts_with(WATCHES)
    }

    /// Whether its engine has it in a [`Sample`](crate::Sample), and checks its tables after a switch.
    pub fn is_checked(&self) -> bool {
        matches!(self.kind, TriggerKind::Function | TriggerKind::Difference)
    }

    /// The key of its [`LastSwitch`], in the table of its visit.
    pub fn switch_key(&self) -> Vec<u8> {
        [b"e", self.key.as_bytes()].concat()
    }

    /// Whether it does not declare what it derives, which can then be in any table of its extension.
    pub fn is_short(&self) -> bool {
        self.substitute.is_some()
    }

    /// Whether this table of its extension is declared as derived, or as the definitions of watches.
    pub fn declares(&self, table: u32) -> bool {
        self.own_tables.contains(&table) || self.definitions.as_ref().is_some_and(|(_, number)| *number == table)
    }

    /// Whether both have the same visit.
    pub fn has_visit_of(&self, other: &Trigger) -> bool {
        (self.table, &self.key) == (other.table, &other.key)
    }

    /// Whether it can continue with what one of these triggers has derived.
    pub fn continues(&self, others: &[Trigger]) -> bool {
        let is_alike = |other: &Trigger| !self.is_short() || !other.is_short() || self.substitute == other.substitute;
        others.iter().any(|other| self.has_visit_of(other) && self.own_tables == other.own_tables && is_alike(other))
    }
}

impl fmt::Display for Trigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.name == self.key {
            true => write!(f, "a trigger of {}", self.module),
            false => write!(f, "the trigger {} of {}", self.name, self.module),
        }
    }
}

impl Description {
    /// The triggers of all parts. Engines of contract 0.5 need [`Description::triggers_with`].
    pub fn triggers(&self) -> Vec<Trigger> {
        self.parts.iter().flat_map(Part::triggers).collect()
    }

    /// The triggers of an engine with this version, whose description was read from this text.
    pub fn triggers_with(&self, text: &str, version: &str) -> Vec<Trigger> {
        let (mut whole, TriggerRecords(records), modules) = (self.clone(), TriggerRecords::of(text), Module::all(text));
        for part in whole.parts.iter_mut().filter(|part| part.triggers().is_empty()) {
            let version = modules.iter().find(|it| it.layout == part.name).map_or(version, |it| &it.version);
            let own = part.first + TABLE;
            for (_, key) in records.iter().filter(|(table, _)| *table == own) {
                part.add_note(&["trigger", key, key, &format!("v{version}")]);
            }
        }
        whole.triggers()
    }
}

impl Part {
    fn triggers(&self) -> Vec<Trigger> {
        let (mut notes, mut all): (Vec<Vec<&str>>, Vec<Trigger>) = (self.notes().collect(), Vec::new());
        if notes.is_empty() && self.name == "search" && self.commands.iter().any(|name| name == "FT._LIST") {
            notes.extend(RELEASED_SEARCH.map(Vec::from));
        }
        let stored =
            |number: &str| number.parse::<u32>().ok().filter(|it| *it < RANGE_TABLES).map(|it| self.first + it);
        for words in notes {
            match (&words[..], all.last_mut()) {
                (["trigger", key, name, edition, tables @ ..], _) => all.push(Trigger {
                    module: self.name.clone(),
                    name: (*name).to_owned(),
                    table: self.first + TABLE,
                    key: (*key).to_owned(),
                    tables: tables.iter().copied().map(str::to_owned).collect(),
                    substitute: edition.strip_prefix('v').map(|version| match &self.tables[..] {
                        [] => version.split('+').take(1).map(str::to_owned).collect(),
                        tables => tables.iter().map(ToString::to_string).collect(),
                    }),
                    ..Trigger::default()
                }),
                (["kind", "function"], Some(last)) => last.kind = TriggerKind::Function,
                (["kind", "difference"], Some(last)) => last.kind = TriggerKind::Difference,
                (["kind", "writes"], Some(last)) => last.kind = TriggerKind::Writes,
                (["derives", start, end], Some(last)) => {
                    last.own_tables = stored(start).zip(stored(end)).map_or(0..0, |(start, end)| start..end);
                }
                (["definitions", name, number], Some(last)) => {
                    last.definitions = stored(number).map(|number| ((*name).to_owned(), number));
                }
                _ => {}
            }
        }
        all
    }
}

/// The records that the lines `triggers` and `trigger` of a description name, each as its table and key.
#[derive(Clone, Eq, PartialEq, Debug, Default)]
pub struct TriggerRecords(BTreeSet<(u32, String)>);

impl TriggerRecords {
    /// Reads them from the text of a valid description.
    pub fn of(description: &str) -> TriggerRecords {
        let (mut records, mut table) = (BTreeSet::new(), TABLE);
        for line in description.lines() {
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["part", _, first] => table = first.parse().map_or(TABLE, |first: u32| first.saturating_add(TABLE)),
                ["triggers", ref keys @ ..] => records.extend(keys.iter().map(|key| (table, (*key).to_owned()))),
                ["trigger", key, ..] => drop(records.insert((table, key.to_owned()))),
                _ => {}
            }
        }
        TriggerRecords(records)
    }

    /// The records to remove at a switch between these two engines, in either direction.
    pub fn not_shared_with<'a>(&'a self, other: &'a TriggerRecords) -> impl Iterator<Item = (u32, &'a [u8])> {
        self.0.symmetric_difference(&other.0).map(|(table, key)| (*table, key.as_bytes()))
    }

    /// The tables of the extensions that have triggers. An instance may remember the record that has
    /// the empty key there.
    pub fn tables(&self) -> BTreeSet<u32> {
        self.0.iter().map(|(table, _)| *table).collect()
    }
}
