//! Judges an upgrade by the tables that a cluster has and those that the new engine declares.

use crate::description::{Action, Description, INDEX_TABLES, INDEXED, Part, Shape, Table, first_of, range_of};
use crate::passage::{Outcome, Pair, Passage, Route, is_opaque};
use crate::{infer, reshape};
use std::collections::{BTreeMap, BTreeSet};

/// An extension has the tables below this number. The rest of its range holds the SDK's own.
const OWN_TABLES: u32 = 9_900;
/// The same for a base.
const FIRST_SDK_TABLE: u32 = 999_999_900;

/// The tables that have records, each with the first four bytes of one value as a little-endian
/// number, if it has that many.
pub type Stock = BTreeMap<u32, Option<u32>>;

/// The facts from which a [`Plan`] follows.
pub struct Upgrade<'a> {
    /// The tables of the cluster: see [`Description::used_by`].
    pub kept: &'a Description,
    /// Those that have records.
    pub stock: &'a Stock,
    /// The description of the new engine.
    pub new: &'a Description,
    /// How the records get there.
    pub route: &'a Route,
    /// The extensions that have used the tables.
    pub extensions: &'a [Extension],
}

/// An extension that has used the tables of a cluster.
pub struct Extension {
    /// The name of its layout.
    pub name: String,
    /// The number of its layout.
    pub number: u32,
    /// If it runs now, all commands of the engine.
    pub commands: Vec<String>,
}

/// Why an upgrade is refused unless an operator gives up a table.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Finding {
    /// The stored number of the table.
    pub table: u32,
    /// What would be lost, and how to keep it.
    pub text: String,
}

/// What an upgrade means for the tables.
#[derive(Clone, Debug, Default)]
pub struct Plan {
    /// The tables before the switch, as far as they are known.
    pub old: Description,
    /// The tables after the switch.
    pub new: Description,
    /// The tables after a rollback.
    pub returned: Description,
    /// What stops the upgrade.
    pub findings: Vec<Finding>,
    /// Changes that may be mistakes.
    pub doubts: Vec<String>,
    /// What cannot be checked.
    pub unchecked: Vec<String>,
    /// What changes, for an operator.
    pub changes: Vec<String>,
    /// The [`Part::first`] of each part that the cluster has to convert on the automatic route.
    pub reshaped: BTreeSet<u32>,
}

impl Plan {
    /// Compares the tables.
    pub fn of(upgrade: &Upgrade<'_>) -> Plan {
        let Upgrade { kept, stock, new, route, .. } = *upgrade;
        let old = infer::completed(kept, new, stock);
        let passage = Passage::forward(&old, new, route);
        let mut plan = Plan::default();
        passage.pairs.values().for_each(|pair| plan.judge(pair, upgrade));
        for part in &new.parts {
            plan.judge_undescribed(&old, part, upgrade);
            plan.findings.extend(renamed(&old, part, upgrade));
        }
        let targets = || passage.pairs.values().filter_map(|pair| pair.target.as_ref());
        let is_paired = |table: &&Table| targets().any(|target| target.number == table.number);
        let added = new.tables().filter(|table| !is_paired(table));
        let is_new = |table: &&Table| kept.part(first_of(table.number)).is_some();
        plan.changes.extend(added.clone().filter(is_new).map(|table| format!("+ {}", table.name)));
        plan.returned = with_left(&old, added);
        let mut remaining = old.clone();
        let remains = |table: &Table| match &passage.pairs[&table.number].outcome {
            Outcome::Kept | Outcome::Unseen => !table.is_left || stock.contains_key(&table.number),
            // A conversion copies such a table.
            Outcome::Lost(_) => *route != Route::Automatic && stock.contains_key(&table.number),
            Outcome::Converted | Outcome::Reshaped => false,
        };
        remaining.parts.iter_mut().for_each(|part| part.tables.retain(remains));
        if let Route::Converted { first, .. } = route {
            remaining.parts.retain(|part| part.first != *first || !part.tables.is_empty());
        }
        Plan { new: remaining.used_by(new), old, ..plan }
    }

    fn judge(&mut self, Pair { source, target, renames, outcome }: &Pair, upgrade: &Upgrade<'_>) {
        let (name, table, first) = (&source.name, source.number, first_of(source.number));
        let of = owner(upgrade.new, first);
        let has_records = upgrade.stock.contains_key(&table);
        if let Outcome::Lost(reason) = outcome {
            match has_records {
                true => self.findings.push(Finding { table, text: format!("{name} has records, but {reason}") }),
                false => {
                    self.changes.push(format!("{name} is empty and {}", target.as_ref().map_or("goes", |_| "changes")))
                }
            }
            // The engines can share the tables only if neither would misread what the other writes.
            let is_dropped = target.is_none() && upgrade.new.table(table).is_none() && !has_records;
            self.reshaped.extend((*upgrade.route == Route::Automatic && !is_dropped).then_some(first));
            return;
        }
        let Some(target) = target else {
            if has_records
                && !source.is_left
                && (*outcome == Outcome::Unseen || first == 0 && *outcome == Outcome::Kept)
            {
                self.unchecked.push(format!("the new engine does not describe {name}{of}, so it is not checked"));
            }
            return;
        };
        if has_records && target.name != *name && *outcome != Outcome::Converted {
            self.doubts
                .push(format!("the records of {name}{of} become those of {}, which has its number", target.name));
        }
        match (&source.shape, &target.shape) {
            (Shape::Rows(from), Shape::Rows(to)) if *outcome == Outcome::Reshaped => {
                self.reshaped.insert(first);
                self.changes.push(format!("{}: {}", target.name, reshape::summary(from, to, renames)));
                let lost: Vec<&str> = reshape::added(to, from).map(|field| field.name.as_str()).collect();
                if has_records && !lost.is_empty() {
                    let text = format!(
                        "the rows of {name} would lose {}, which the new engine does not have",
                        lost.join(" and ")
                    );
                    self.findings.push(Finding { table, text });
                }
            }
            (Shape::Values(from), Shape::Values(to)) if *outcome == Outcome::Kept && has_records && from != to => {
                debug_assert!(is_opaque(from) || is_opaque(to), "other changes of the type are losses");
                self.doubts.push(format!("the values of {name}{of} change from {from} to {to}"));
            }
            _ => {}
        }
    }

    /// Judges the tables of a part that have records and no description.
    fn judge_undescribed(&mut self, old: &Description, part: &Part, upgrade: &Upgrade<'_>) {
        if part.first == 0 && part.tables.is_empty() {
            return;
        }
        let of = owner(upgrade.new, part.first);
        let is_first = upgrade.kept.part(part.first).is_none();
        let counter = Table { name: String::new(), number: 0, shape: Shape::Counter, is_left: false }.hash();
        let triggers = [old.triggers(), upgrade.new.triggers()].concat();
        for (table, hash) in own_stock(upgrade.stock, part.first) {
            if old.table(table).is_some() || upgrade.route.action(table) != Action::Copies {
                continue;
            }
            let number = shown(table);
            let has_indexes = table - part.first < INDEX_TABLES && upgrade.stock.contains_key(&(table + INDEX_TABLES));
            match part.numbered(table) {
                // The engine does not open then, and says why.
                Some(declared) if declared.hash().is_some() => {}
                _ if is_first && (hash == counter || has_indexes && !part.tables.is_empty()) => {
                    let what = if hash == counter { "a counter" } else { "rows" };
                    let text = format!("table {number} has {what}, but the new engine does not declare it as such");
                    self.findings.push(Finding { table, text });
                }
                Some(Table { name, .. }) => self.unchecked.push(format!(
                    "no earlier engine has described {name}{of}, so its type is checked only from now on"
                )),
                None if triggers.iter().any(|trigger| trigger.declares(table)) => {}
                None => self.unchecked.push(format!(
                    "{} has records and is not among the engine's `tables`, so it is not checked",
                    upgrade.new.show_number(table)
                )),
            }
        }
    }
}

/// ` of pages` for an extension, to follow the name of a table in a warning.
fn owner(engine: &Description, first: u32) -> String {
    engine.part(first).filter(|_| first != 0).map(|part| format!(" of {}", part.name)).unwrap_or_default()
}

/// The tables of a part that have records, without indexes and the SDK's own.
fn own_stock(stock: &Stock, first: u32) -> impl Iterator<Item = (u32, Option<u32>)> {
    let is_own = move |table: &u32| {
        let is_index = (table - first) / INDEX_TABLES == 1 && stock.contains_key(&(table - INDEX_TABLES));
        !is_index && (table - first) & !INDEXED < if first == 0 { FIRST_SDK_TABLE } else { OWN_TABLES }
    };
    stock
        .iter()
        .map(|(table, hash)| (*table, *hash))
        .filter(move |(table, _)| first_of(*table) == first && is_own(table))
}

/// The number of a table as its author writes it.
fn shown(table: u32) -> String {
    let number = (table - first_of(table)) & !INDEXED;
    if table & INDEXED == 0 { number.to_string() } else { format!("indexed({number})") }
}

/// Adds the tables that only the new engine has, where their numbers and names are free.
fn with_left<'a>(old: &Description, added: impl Iterator<Item = &'a Table>) -> Description {
    let mut returned = old.clone();
    for table in added {
        if let Some(part) = returned.parts.iter_mut().find(|part| part.first == first_of(table.number))
            && part.numbered(table.number).or(part.named(&table.name)).is_none()
        {
            part.tables.push(Table { is_left: true, ..table.clone() });
        }
    }
    returned
}

/// The tables that an extension would leave behind because it has another name now. It is the same
/// extension if it has a command of the earlier one, or all of its tables.
fn renamed(old: &Description, part: &Part, upgrade: &Upgrade<'_>) -> Vec<Finding> {
    if part.first == 0 || own_stock(upgrade.stock, part.first).next().is_some() {
        return Vec::new();
    }
    let mut findings = Vec::new();
    for Extension { name, number, commands } in upgrade.extensions {
        let first = range_of(name);
        let known = old.part(first);
        let commands = known.map_or(commands, |known| &known.commands);
        let has_tables = |known: &Part| {
            let has_table = |table: &Table| part.named(&table.name).is_some_and(|own| own.hash() == table.hash());
            !known.tables.is_empty() && known.tables.iter().filter(|table| !table.is_left).all(has_table)
        };
        let is_same = part.commands.iter().any(|command| commands.contains(command)) || known.is_some_and(has_tables);
        if !is_same || upgrade.new.part(first).is_some() {
            continue;
        }
        findings.extend(own_stock(upgrade.stock, first).map(|(table, _)| {
            let table_name = old.table(table).map_or_else(|| format!("table {}", shown(table)), |it| it.name.clone());
            let text = format!(
                "{table_name} of the extension {name} has records, which {} would not see; if it is the same extension, \
                 keep them with the line `layout: \"{name}/{number}\",` in its engine!",
                part.name
            );
            Finding { table, text }
        }));
    }
    findings
}

impl Plan {
    /// Describes the first findings whose tables are not given up, if there are any.
    pub fn refusal(findings: &[Finding], is_given_up: impl Fn(u32) -> bool) -> Option<String> {
        const DESCRIBED_MAX: usize = 4;
        let texts: Vec<&str> = findings.iter().filter(|it| !is_given_up(it.table)).map(|it| it.text.as_str()).collect();
        let more = texts.get(DESCRIBED_MAX..).filter(|rest| !rest.is_empty());
        let more = more.map(|rest| format!(". {} more tables are affected", rest.len())).unwrap_or_default();
        (!texts.is_empty()).then(|| texts[..texts.len().min(DESCRIBED_MAX)].join(". ") + &more)
    }
}
