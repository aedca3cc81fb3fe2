//! The names of tables, fields and timers in messages and in `--allow-loss`.

use crate::error::{CliError, Code};
use outboard_node::described;
use outboard_node::losses::{LossNames, key_field};
use outboard_tables::INDEX_TABLES;
use outboard_wire::conversion_check::{Loss, Losses, TableName};
use outboard_wire::table_change::ChangeTables;

const CANCEL_TIMERS: &str = "let the timers run first, or see them with `outboard timer list` and remove them with \
                             `outboard timer cancel --command NAME`";

/// The field of a key type that a word such as `bloom.seed` may mean.
pub(crate) fn key_field_name(word: &str) -> Option<TableName> {
    word.contains('.').then(|| TableName::of_keys(word, true))
}

/// The tables of one engine. Those without a description go by their numbers.
#[derive(Clone, Default)]
pub(crate) struct Names(pub(crate) LossNames);

impl Names {
    /// The tables of the old and of the new engine.
    pub(crate) fn of(tables: &ChangeTables) -> [Names; 2] {
        [&tables.old, &tables.new].map(|text| Names(LossNames::new(described::parse(text))))
    }

    /// `ORDERS`, or `table 3`.
    pub(crate) fn table(&self, table: TableName) -> String {
        self.0.tables.show_table(table.0).unwrap_or_else(|| format!("table {table}"))
    }

    /// `ORDERS, IDS`, or `tables 3, 4`.
    pub(crate) fn list<'a>(&self, tables: impl Iterator<Item = &'a TableName>) -> Option<String> {
        let (named, others): (Vec<&TableName>, Vec<_>) =
            tables.partition(|it| self.0.tables.show_table(it.0).is_some());
        let numbers: Vec<String> = others.iter().map(ToString::to_string).collect();
        let plural = if numbers.len() == 1 { "" } else { "s" };
        let numbers = (!numbers.is_empty()).then(|| format!("table{plural} {}", numbers.join(", ")));
        let all: Vec<String> = named.into_iter().map(|table| self.table(*table)).chain(numbers).collect();
        (!all.is_empty()).then(|| all.join(", "))
    }

    /// The name that a table or a field has in `--allow-loss`, if it has one. Indexes share it.
    pub(crate) fn name(&self, name: TableName) -> Option<String> {
        self.0.owner(name).map(|_| self.0.word(name))
    }

    /// Describes the losses for which `is_wanted` holds. It also learns whether each is given up.
    pub(crate) fn describe(&self, losses: &Losses, is_wanted: impl Fn(&Loss, bool) -> bool) -> Vec<String> {
        let Losses { tables, allowed } = self.0.covered(losses);
        let wanted = tables.iter().filter(|(name, loss)| is_wanted(loss, allowed.contains(name)));
        wanted.map(|(name, loss)| self.0.describe(*name, loss)).collect()
    }

    /// How an operator can accept these losses.
    pub(crate) fn give_up(&self, losses: &Losses) -> String {
        let undeclared = losses.tables.iter().filter(|(_, loss)| !loss.is_declared());
        let names: Vec<TableName> = undeclared.flat_map(|(name, _)| self.0.least(losses, *name)).collect();
        let fields: Vec<&str> = losses.tables.iter().filter_map(|(name, loss)| key_field(*name, loss)).collect();
        let of_keys = format!("the values of {}, pass --allow-loss type:{}", fields.join(", "), fields.join(",type:"));
        let advice = self.advise(names.iter().copied(), "these records");
        match fields.len() {
            0 => advice,
            count if count == names.len() => format!("to give up {of_keys}"),
            _ => format!("{advice}; to give up {of_keys}"),
        }
    }

    /// Says what `--allow-loss` with these names gives up. `records` says which ones a table loses.
    pub(crate) fn advise(&self, names: impl Iterator<Item = TableName>, records: &str) -> String {
        // The description of such keys has their remedies.
        let (keys, names): (Vec<TableName>, Vec<TableName>) = names.partition(|name| name.is_keys());
        if names.is_empty() && !keys.is_empty() {
            return "host/docs/engines/key-types.md says how a type can change".to_owned();
        }
        let is_covered = |name| self.0.owner(name).is_some_and(|table| names.contains(&TableName(table.number)));
        let words = |is_wanted: &dyn Fn(TableName) -> bool| {
            let mut words: Vec<String> = Vec::new();
            for word in names.iter().filter(|name| is_wanted(**name)).map(|name| self.0.word(*name)) {
                words.extend((!words.contains(&word)).then_some(word));
            }
            words
        };
        let tables = words(&|name| !name.is_field() && !name.is_timers());
        let (fields, timers) = (words(&|name| name.is_field() && !is_covered(name)), words(&TableName::is_timers));
        let noun =
            |word: &String| if word.parse::<TableName>().is_ok() { format!("table {word}") } else { word.clone() };
        let what = [
            (!tables.is_empty())
                .then(|| format!("{records} of {}", tables.iter().map(noun).collect::<Vec<_>>().join(", "))),
            (!fields.is_empty()).then(|| format!("the values of {}", fields.join(", "))),
            (!timers.is_empty()).then(|| "these timers".to_owned()),
        ];
        let what = what.into_iter().flatten().collect::<Vec<_>>().join(" and ");
        let first = if timers.is_empty() { String::new() } else { format!("{CANCEL_TIMERS}; ") };
        format!(
            "{first}to give up {what}, repeat the command with --allow-loss {}",
            [tables, fields, timers].concat().join(",")
        )
    }

    /// What the words of `--allow-loss` mean.
    pub(crate) fn resolve(&self, words: &[String]) -> Result<Vec<TableName>, CliError> {
        let (tables, mut names) = (&self.0.tables, Vec::new());
        for word in words {
            match (word.parse::<TableName>(), &tables.find(word)[..]) {
                (Ok(number), _) => names.push(number),
                (Err(_), [table]) => {
                    names.push(TableName(table.number));
                    names.extend(table.rows().map(|_| TableName(table.number + INDEX_TABLES)));
                }
                (Err(_), []) if let Some(field) = self.field(word) => names.push(field),
                (Err(_), []) if tables.key_fields().contains(word) => names.extend(key_field_name(word)),
                (Err(help), _) => {
                    let mut known = Vec::from_iter(tables.key_fields());
                    for table in tables.tables() {
                        let name = tables.unique_name(table);
                        known.extend(table.paths().iter().map(|path| format!("{name}.{path}")).chain([name.clone()]));
                    }
                    let message =
                        format!("--allow-loss: {word:?} does not name one table or field of the running engine");
                    return Err(CliError::new(Code::Usage, message).suggest(word, known.iter().map(|it| &**it), &help));
                }
            }
        }
        Ok(names)
    }

    /// The field that `ORDERS.note` or `shop.orders.address.zip` means.
    fn field(&self, word: &str) -> Option<TableName> {
        word.match_indices('.').find_map(|(dot, _)| {
            let [table] = self.0.tables.find(&word[..dot])[..] else { return None };
            let (paths, given) = (table.paths(), &word[dot + 1..]);
            let path = paths.get(given).or_else(|| paths.iter().find(|path| path.eq_ignore_ascii_case(given)))?;
            Some(TableName::of_field(table.number, path))
        })
    }
}
