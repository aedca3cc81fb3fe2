//! What one direction of a change does with each described table.

use crate::description::{Action, Converts, Description, INDEX_TABLES, Part, Rows, Shape, Table, ValueType, first_of};
use crate::encoding::{Encoding, Record};
use crate::value::brief;
use crate::{rename, reshape};
use std::collections::BTreeMap;

/// How records get from one engine to the other.
#[derive(Clone, PartialEq, Debug)]
pub enum Route {
    /// Both engines know the layout. The cluster reshapes rows whose type has changed.
    Automatic,
    /// A conversion of an engine handles one part, and copies the others.
    Converted {
        /// The [`Part::first`] of that part.
        first: u32,
        /// Its rules, if the engine describes them.
        rules: Option<Converts>,
    },
}

/// What happens to the records of one table.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Outcome {
    /// The other engine reads them as they are.
    Kept,
    /// A function of an engine converts them.
    Converted,
    /// The cluster converts them.
    Reshaped,
    /// The other engine does not have the table, and leaves its number alone.
    Unseen,
    /// The other engine would misread them, or not find them, for this reason.
    Lost(String),
}

#[derive(Clone, Debug)]
pub(crate) struct Pair {
    pub(crate) source: Table,
    /// The same table in the other engine, with the names that the source has for its fields.
    pub(crate) target: Option<Table>,
    /// What the other engine calls differently.
    pub(crate) renames: Vec<String>,
    pub(crate) outcome: Outcome,
}

impl Pair {
    fn rows(&self) -> Option<(&Rows, &Rows)> {
        self.source.rows().zip(self.target.as_ref()?.rows())
    }
}

/// One direction of a change: from the tables of one engine to those of the other.
#[derive(Clone, Debug, Default)]
pub struct Passage {
    /// By the number of the source.
    pub(crate) pairs: BTreeMap<u32, Pair>,
    source: Description,
    /// The fields that an undescribed target has, by table.
    assumed: BTreeMap<u32, Vec<String>>,
    is_back: bool,
    /// See [`Passage::merge_entries`].
    merges: bool,
}

impl Route {
    /// The route of a conversion between two layouts, by the engine with this description.
    pub fn of_conversion(converter: &Description, source: &str, target: &str, first: u32) -> Route {
        let known = converter.parts.iter().flat_map(|part| &part.converts);
        Route::Converted {
            first,
            rules: known.into_iter().find(|it| it.source == source && it.target == target).cloned(),
        }
    }

    pub(crate) fn action(&self, number: u32) -> Action {
        match self {
            Route::Converted { first, rules } if *first == first_of(number) => {
                rules.as_ref().map_or(Action::Other, |it| {
                    it.rules.iter().find(|rule| rule.number == number).map_or(it.others, |rule| rule.action)
                })
            }
            Route::Converted { .. } | Route::Automatic => Action::Copies,
        }
    }
}

impl Passage {
    /// The passage to a new engine.
    pub fn forward(old: &Description, new: &Description, route: &Route) -> Passage {
        Passage::new(old, new, route, false)
    }

    /// The passage of a rollback. If the old engine is not described, the rules of the `forward`
    /// route tell which fields it has.
    pub fn back(old: &Description, new: &Description, route: &Route, forward: &Route) -> Passage {
        let rules = if let Route::Converted { rules: Some(it), .. } = forward { &it.rules[..] } else { &[] };
        let assumed =
            rules.iter().filter(|rule| rule.action == Action::Keeps).map(|rule| (rule.number, rule.fields.clone()));
        Passage { assumed: assumed.collect(), ..Passage::new(new, old, route, true) }
    }

    fn new(source: &Description, target: &Description, route: &Route, is_back: bool) -> Passage {
        let mut pairs = BTreeMap::new();
        for own in &source.parts {
            for table in &own.tables {
                let other = target.part(own.first);
                let by_number = || other?.numbered(table.number).filter(|found| own.named(&found.name).is_none());
                let found = other.and_then(|other| other.named(&table.name)).or_else(by_number);
                let (found, renames) = other.zip(found).map(|it| rename::with_names_of((own, table), it)).unzip();
                let outcome = outcome(table, other, found.as_ref(), route, is_back);
                let renames = renames.unwrap_or_default();
                pairs.insert(table.number, Pair { source: table.clone(), target: found, renames, outcome });
            }
        }
        Passage { pairs, source: source.clone(), assumed: BTreeMap::new(), is_back, merges: false }
    }

    /// The tables from which the records come.
    pub fn source(&self) -> &Description {
        &self.source
    }

    /// Why the other engine would lose or misread the records of a table, if it would.
    pub fn loss(&self, table: u32) -> Option<&str> {
        if let Outcome::Lost(reason) = &self.pairs.get(&table)?.outcome { Some(reason) } else { None }
    }

    /// The fields that the cluster leaves out when it converts the rows of a table by itself.
    pub fn dropped_fields(&self, table: u32) -> Vec<&str> {
        let rows = self.pairs.get(&table).filter(|pair| pair.outcome == Outcome::Reshaped).and_then(Pair::rows);
        rows.into_iter().flat_map(|(from, to)| reshape::added(to, from)).map(|field| field.name.as_str()).collect()
    }

    /// Says how to keep a field, member or variant, if it is gone and a new one has its type.
    pub fn advise_rename(&self, table: u32) -> Option<String> {
        let (from, to) = self.pairs.get(&table)?.rows()?;
        let members = |rows: &Rows| rows.fields.iter().map(|it| (it.name.clone(), it.kind.clone())).collect::<Vec<_>>();
        let [old, new] = rename::likely(&members(from), &members(to))?;
        Some(format!("if {new} is the new name of {old}, keep its values with #[renamed_from(\"{old}\")] before it"))
    }

    /// The pair whose rows or indexes are in a table.
    fn owner(&self, table: u32) -> Option<&Pair> {
        let of_index = || self.pairs.get(&table.checked_sub(INDEX_TABLES)?).filter(|pair| pair.source.rows().is_some());
        self.pairs.get(&table).or_else(of_index)
    }

    /// Whether the way forward gives up the records of a table, or fields of them.
    pub(crate) fn gives_up(&self, pair: &Pair) -> bool {
        match &pair.outcome {
            Outcome::Lost(_) => true,
            Outcome::Reshaped => !self.is_back && !self.dropped_fields(pair.source.number).is_empty(),
            Outcome::Kept | Outcome::Converted | Outcome::Unseen => false,
        }
    }

    /// On the automatic route: the tables whose records need not come back, each with true if they
    /// are derived again.
    pub fn exceptions(&self) -> impl Iterator<Item = (u32, bool)> {
        self.pairs.iter().flat_map(|(number, pair)| {
            let gives_up = self.gives_up(pair);
            let has_indexes = pair.source.rows().is_some() && (gives_up || pair.outcome == Outcome::Reshaped);
            let indexes = has_indexes.then(|| (number + INDEX_TABLES, !gives_up && !self.is_back));
            gives_up.then_some((*number, false)).into_iter().chain(indexes)
        })
    }

    /// Converts a record on the automatic route. Returns `None` if it stays as it is. The error
    /// continues a sentence about the record.
    pub fn convert(&self, table: u32, key: &[u8], value: &[u8]) -> Option<Result<Vec<Record>, String>> {
        let Pair { source, target, outcome, .. } = self.owner(table)?;
        match (outcome, target) {
            (Outcome::Reshaped, Some(target)) if table == source.number => {
                Some(reshape::convert([source, target], key, value, self.merges.then_some(&mut Vec::new())))
            }
            (Outcome::Reshaped | Outcome::Lost(_), _) => Some(Ok(Vec::new())),
            (Outcome::Kept | Outcome::Converted | Outcome::Unseen, _) => None,
        }
    }

    /// Lets a rollback merge the entries of a map or a set whose keys differ only in members that the
    /// old engine lacks. A cluster does that from format level 7 on.
    pub fn merge_entries(&mut self) {
        self.merges = self.is_back;
    }

    /// The tables between which the cluster converts these rows, if it merges entries.
    fn merging(&self, table: u32) -> Option<[&Table; 2]> {
        let pair = self.pairs.get(&table).filter(|pair| self.merges && pair.outcome == Outcome::Reshaped)?;
        Some([&pair.source, pair.target.as_ref()?])
    }

    /// The entries that a row loses by that, each after the path of its map or set.
    pub fn merged_entries(&self, table: u32, key: &[u8], value: &[u8]) -> Vec<(String, String)> {
        let mut merged = Vec::new();
        // A row that cannot be converted is reported by `convert`.
        _ = self.merging(table).map(|tables| reshape::convert(tables, key, value, Some(&mut merged)));
        merged
    }

    /// The value with which a row would come back if its entries were neither merged nor reordered.
    pub fn unmerged(&self, table: u32, key: &[u8], value: &[u8]) -> Option<Vec<u8>> {
        let [source, target] = self.merging(table)?;
        let (_, key, value) = reshape::convert([source, target], key, value, None).ok()?.into_iter().next()?;
        Some(reshape::convert([target, source], &key, &value, None).ok()?.into_iter().next()?.2)
    }

    /// The records of a row that the other engine has stored, with its entries in the indexes.
    pub fn stored_records(&self, table: u32, key: &[u8], value: &[u8]) -> Option<Vec<Record>> {
        let rows = self.pairs.get(&table)?.target.as_ref()?.rows()?;
        rows.encode(table, &rows.decode(key, value)?)
    }

    /// Explains why [`Passage::convert`] has produced a record that exists already.
    pub fn conflict(&self, (table, key, _): &Record) -> String {
        let rows = self.owner(*table).and_then(|pair| pair.target.as_ref()).filter(|target| target.number != *table);
        let unique = rows.and_then(Table::rows).and_then(|rows| {
            let index = rows.indexes.get(usize::from(*key.first()?)).filter(|index| index.is_unique)?;
            let fields: Vec<&str> = index.fields.iter().map(|(at, _)| rows.fields[*at].name.as_str()).collect();
            Some(format!("another row has the same {}, and the index {} is unique", fields.join(" and "), index.name))
        });
        unique.unwrap_or_else(|| "another row would get the same key".to_owned())
    }

    /// Compares a record with the one that has come back from the other engine. If they differ in a
    /// field that both engines have, says how.
    pub fn changed_field(&self, table: u32, key: &[u8], values: [&[u8]; 2]) -> Option<String> {
        let Pair { source, target, .. } = self.pairs.get(&table)?;
        let other = target.as_ref().map(|target| &target.shape);
        if let (Shape::Values(ValueType::Number(kind)), Some(Shape::Values(ValueType::Number(_)))) =
            (&source.shape, other)
        {
            let [one, again] = values.map(|value| kind.decode_all(value, Encoding::Compact).map(|it| kind.show(&it)));
            return one
                .zip(again)
                .filter(|(one, again)| one != again)
                .map(|(one, again)| format!("{one} would become {again}"));
        }
        let (rows, other) = (source.rows()?, target.as_ref().and_then(Table::rows));
        let [one, again] = [rows.decode(key, values[0])?, rows.decode(key, values[1])?];
        rows.fields.iter().zip(one.iter().zip(&again)).find_map(|(field, (one, again))| {
            let known = other.and_then(|other| Some(&other.fields[other.position(&field.name)?].kind));
            let is_shared =
                known.is_some() || self.assumed.get(&table).is_some_and(|names| names.contains(&field.name));
            (is_shared && !reshape::agree([one, again], &field.kind, known)).then(|| {
                let [one, again] = [one, again].map(|value| brief(field.kind.show(value)));
                format!("its field {} is {one} and would become {again}", field.name)
            })
        })
    }
}

/// `found` is the same table in the `other` engine's part.
fn outcome(table: &Table, other: Option<&Part>, found: Option<&Table>, route: &Route, is_back: bool) -> Outcome {
    let (name, number, action) = (&table.name, table.own_number(), route.action(table.number));
    let whose = if is_back { "the old engine" } else { "the new engine" };
    let Some(other) = other.filter(|_| action != Action::Other) else {
        return if action == Action::Copies { Outcome::Kept } else { Outcome::Converted };
    };
    let Some(found) = found else {
        // An engine that declares nothing may use the table all the same.
        let may_be_used = other.tables.is_empty() && table.hash().is_none();
        return match other.numbered(table.number) {
            Some(taken) => Outcome::Lost(format!("{whose} does not have it, and would read it as {}", taken.name)),
            None if may_be_used || is_back || table.is_left => Outcome::Unseen,
            None => Outcome::Lost(format!("{whose} does not have it; declare it again with the number {number}")),
        };
    };
    if found.number != table.number {
        let instead = other.numbered(table.number).map(|taken| format!(", and would read it as {}", taken.name));
        let (new, instead) = (found.own_number(), instead.unwrap_or_default());
        let remedy = if is_back { String::new() } else { format!("; give it the number {number} again") };
        return Outcome::Lost(format!("{whose} gives it the number {new} instead of {number}{instead}{remedy}"));
    }
    let reason = match (&table.shape, &found.shape) {
        _ if action == Action::Keeps => return Outcome::Converted,
        (Shape::Rows(from), Shape::Rows(to)) if from.hash != to.hash => match reshape::check(from, to, is_back) {
            Ok(()) if *route == Route::Automatic => return Outcome::Reshaped,
            Ok(()) => "its type changes in a conversion".to_owned(),
            Err(reason) => reason,
        },
        (Shape::Values(from), Shape::Values(to)) if from != to && !is_opaque(from) && !is_opaque(to) => {
            format!("its values change from {from} to {to}")
        }
        (Shape::Rows(_), Shape::Rows(_)) | (Shape::Counter, Shape::Counter) | (Shape::Values(_), Shape::Values(_)) => {
            return Outcome::Kept;
        }
        (from, to) => format!("it changes from {} to {}", from.noun(), to.noun()),
    };
    let reason = if found.name == *name { reason } else { format!("{whose} calls it {}, and {reason}", found.name) };
    let rule = format!("`{} => {}`", found.name, if table.rows().is_some() { "rows(function)" } else { "function" });
    Outcome::Lost(match route {
        _ if is_back => reason,
        Route::Automatic => format!("{reason}; otherwise it needs a new layout and a conversion with {rule}"),
        Route::Converted { first, .. }
            if *first != 0 && first_of(table.number) != 0 && *first != first_of(table.number) =>
        {
            format!("{reason}; this upgrade converts another module, so change this one in a separate upgrade")
        }
        Route::Converted { .. } => format!("{reason}; add a rule {rule}"),
    })
}

/// Whether only the engine knows what such values mean.
pub(crate) fn is_opaque(kind: &ValueType) -> bool {
    matches!(kind, ValueType::Bytes | ValueType::Custom)
}

impl Shape {
    fn noun(&self) -> String {
        match self {
            Shape::Rows(_) => "rows".to_owned(),
            Shape::Counter => "a counter".to_owned(),
            Shape::Values(kind) => format!("values of the type {kind}"),
        }
    }
}
