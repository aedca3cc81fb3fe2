//! Turns the values on the command line into a range of stored keys.

use std::ffi::{OsStr, OsString};

use crate::did_you_mean::{nearest, nearest_of};
use crate::error::{CliError, Code};
use crate::input::Encoding;
use clap::Args;
use outboard_interchange::encoding::show;
use outboard_interchange::rows::{NamedTable, value_from_word};
use outboard_tables::Encoding::Sorted;
use outboard_tables::{Index, Type, Value};
use outboard_wire::limits::KEY_BYTES_MAX;
use outboard_wire::tables::TableScan;

/// Flags of `table scan` and `table get`.
#[derive(Args, Debug)]
pub(crate) struct Selection {
    /// Name of the table, in any case; LAYOUT.TABLE if several have the name
    pub(super) table: String,
    /// Values of the fields of the key or the index, in their order
    #[arg(value_name = "VALUE", allow_negative_numbers = true)]
    values: Vec<OsString>,
    /// Use this index instead of the key: its name, or its fields separated by commas
    #[arg(long, value_name = "INDEX")]
    by: Option<String>,
    #[command(flatten)]
    encoding: Encoding,
}

/// Flags of `table scan`.
#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  outboard table scan orders --reverse --limit 10
  outboard table scan orders --by customer ana
  outboard table scan orders --by customer --prefix an
  outboard table scan jobs mail --from 100 --to 199     # the key is a queue and an id
  outboard table scan orders -o jsonl | jq .row.total")]
pub(crate) struct ScanArgs {
    #[command(flatten)]
    pub(super) selection: Selection,
    /// Begin at this value of the next field; repeat the flag for further fields
    #[arg(long, value_name = "VALUE", allow_negative_numbers = true)]
    from: Vec<OsString>,
    /// End with this value of the next field, including it; repeat the flag for further fields
    #[arg(long, value_name = "VALUE", allow_negative_numbers = true)]
    to: Vec<OsString>,
    /// Print only rows whose next field begins with this text
    #[arg(long, value_name = "TEXT", conflicts_with_all = ["from", "to"])]
    prefix: Option<OsString>,
    /// Maximum number of rows to print
    #[arg(long, value_name = "N")]
    limit: Option<u64>,
    /// Begin with the last row
    #[arg(long)]
    reverse: bool,
}

/// The order of a table's key or of one of its indexes, with the values that its first fields have.
pub(super) struct Order<'a> {
    table: &'a NamedTable,
    selection: &'a Selection,
    /// The index and its position.
    index: Option<(&'a Index, u8)>,
    /// The fields by which rows are sorted. An index that is not unique continues with the key.
    fields: Vec<(&'a str, &'a Type)>,
}

impl<'a> Order<'a> {
    pub(super) fn of(table: &'a NamedTable, selection: &'a Selection) -> Result<Order<'a>, CliError> {
        let index = selection.by.as_deref().map(|name| find_index(table, name)).transpose()?.flatten();
        let indexed = index.iter().flat_map(|(index, _)| &index.fields).map(|&(at, omits_none)| {
            let field = &table.fields[at];
            let inner = if let Type::Option(inner) = &field.kind { inner } else { &field.kind };
            (&*field.name, if omits_none { inner } else { &field.kind })
        });
        let key = table.key().filter(|_| index.is_none_or(|(index, _)| !index.is_unique));
        let fields = indexed.chain(key.map(|field| (&*field.name, &field.kind))).collect();
        Ok(Order { table, selection, index, fields })
    }

    /// The range for `table scan`.
    pub(super) fn range(&self, args: &ScanArgs) -> Result<TableScan, CliError> {
        let values = &self.selection.values;
        let (start, end) = match &args.prefix {
            Some(prefix) => {
                let mut start = self.encode(values.iter().chain([prefix]))?;
                let (name, kind) = self.fields[values.len()];
                if !is_string(kind) || is_optional(kind) && prefix == "null" {
                    let message = format!("--prefix needs a field of text or bytes, and {name} is {kind}");
                    return Err(CliError::new(Code::Usage, message).help("use --from and --to"));
                }
                // Two zeros end a string in the key of a row.
                start.truncate(start.len() - if self.has_raw_keys() { 0 } else { 2 });
                (start.clone(), after_prefix(start))
            }
            None => {
                let last = self.encode(values.iter().chain(&args.to))?;
                let is_whole_key = self.has_raw_keys() && values.len() + args.to.len() > 0;
                let end = if is_whole_key { Some([&last[..], &[0]].concat()) } else { after_prefix(last) };
                (self.encode(values.iter().chain(&args.from))?, end)
            }
        };
        if !args.from.is_empty() && !args.to.is_empty() && end.as_ref().is_some_and(|end| *end <= start) {
            return Err(CliError::new(Code::Usage, "--from is greater than --to")
                .help("swap them; --reverse begins with the last row of the range"));
        }
        Ok(TableScan { is_reverse: args.reverse, limit: args.limit, ..self.between(start, end) })
    }

    /// The range for `table get`.
    pub(super) fn one(&self) -> Result<TableScan, CliError> {
        let scan = || {
            let by = self.index.map(|(index, _)| format!(" --by {}", index.name)).unwrap_or_default();
            format!("for several rows: outboard table scan {}{by} VALUE", self.table.name)
        };
        if self.selection.values.len() < self.fields.len() {
            let message = match self.index {
                Some((index, _)) if !index.is_unique => format!("the index {} is not unique", index.name),
                Some(_) | None => format!("a value is missing: {}", self.describe()),
            };
            return Err(CliError::new(Code::Usage, message).help(scan()));
        }
        let key = self.encode(self.selection.values.iter())?;
        Ok(self.between(key.clone(), Some([&key[..], &[0]].concat())))
    }

    /// The given values for a message: `queue mail, id 7`.
    pub(super) fn show(&self) -> String {
        let pairs = self.fields.iter().zip(&self.selection.values);
        pairs
            .map(|((name, _), value)| format!("{name} {}", show(value.as_encoded_bytes())))
            .collect::<Vec<_>>()
            .join(", ")
    }

    fn describe(&self) -> String {
        let fields: Vec<String> = self.fields.iter().map(|(name, kind)| format!("{name} ({kind})")).collect();
        let (table, fields) = (&self.table.name, fields.join(", "));
        match self.index {
            Some((index, _)) => format!("the index {} of {table} is sorted by {fields}", index.name),
            None if fields.is_empty() => format!("{table} is a counter, and has no key"),
            None => format!("the key of {table} is {fields}"),
        }
    }

    /// Whether the keys are bytes without an encoding.
    fn has_raw_keys(&self) -> bool {
        self.table.table.rows().is_none()
    }

    fn between(&self, mut start: Vec<u8>, mut end: Option<Vec<u8>>) -> TableScan {
        // No key is longer, so further bytes of a bound do not matter.
        end.iter_mut().chain([&mut start]).for_each(|bound| bound.truncate(KEY_BYTES_MAX + 1));
        let table = self.table.table.number;
        TableScan { table, is_by_index: self.index.is_some(), start, end, ..TableScan::default() }
    }

    /// The beginning of the stored keys whose first fields have these values.
    fn encode<'w>(&self, words: impl Iterator<Item = &'w OsString>) -> Result<Vec<u8>, CliError> {
        let mut key: Vec<u8> = self.index.iter().map(|(_, position)| *position).collect();
        for (position, word) in words.enumerate() {
            let Some((name, kind)) = self.fields.get(position) else {
                return Err(CliError::new(Code::Usage, format!("there are too many values: {}", self.describe()))
                    .help(format!("outboard table describe {}", self.table.name)));
            };
            let invalid = |what: String| {
                CliError::new(Code::Input, format!("{}: {what}", self.table.name))
                    .help(format!("{}; --by INDEX selects by other fields", self.describe()))
            };
            let value = self.value(kind, word)?.map_err(|what| invalid(format!("the field {name}: {what}")))?;
            if self.has_raw_keys()
                && let Value::Bytes(bytes) = &value
            {
                key.clone_from(bytes);
            } else if kind.encode(&value, Sorted, &mut key).is_none() {
                return Err(invalid(format!("the field {name} cannot have this value")));
            }
        }
        Ok(key)
    }

    /// Bytes and strings are read like the keys of other commands, so they can come from a file.
    fn value(&self, kind: &Type, word: &OsStr) -> Result<Result<Value, String>, CliError> {
        if *kind == Type::Bytes {
            return Ok(Ok(Value::Bytes(self.selection.encoding.read(word)?)));
        }
        if let Some(inner) = wrapped(kind).filter(|inner| is_string(inner) && !is_optional(inner))
            && word != "null"
        {
            let wrap = |value| match matches!(kind, Type::Option(_)) {
                true => Value::Option(Some(Box::new(value))),
                false => Value::List(vec![value]),
            };
            return Ok(self.value(inner, word)?.map(wrap));
        }
        let bytes =
            if *kind == Type::Text { Encoding::default().read(word)? } else { word.as_encoded_bytes().to_vec() };
        let Ok(text) = String::from_utf8(bytes) else { return Ok(Err("expected text in UTF-8".to_owned())) };
        Ok(value_from_word(kind, &text, nearest_of).map_err(|invalid| invalid.to_string()))
    }
}

/// The type in an option, or in a struct that only wraps it.
fn wrapped(kind: &Type) -> Option<&Type> {
    if let Type::Option(inner) = kind {
        return Some(inner);
    }
    let Type::Struct(members) = kind else { return None };
    members.first().filter(|(name, _)| name == "0" && members.len() == 1).map(|(_, inner)| inner)
}

fn is_string(kind: &Type) -> bool {
    matches!(kind, Type::Text | Type::Bytes) || wrapped(kind).is_some_and(|it| is_string(it) && !is_optional(it))
}

fn is_optional(kind: &Type) -> bool {
    matches!(kind, Type::Option(_)) || wrapped(kind).is_some_and(is_optional)
}

/// The first key after all that begin with these bytes.
fn after_prefix(mut prefix: Vec<u8>) -> Option<Vec<u8>> {
    prefix.truncate(prefix.iter().rposition(|byte| *byte != u8::MAX)? + 1);
    *prefix.last_mut()? += 1;
    Some(prefix)
}

/// Finds an index by its name, or by its first fields. `None` means the key.
fn find_index<'a>(table: &'a NamedTable, name: &str) -> Result<Option<(&'a Index, u8)>, CliError> {
    let indexes = || table.table.rows().into_iter().flat_map(|rows| &rows.indexes).zip(0..=u8::MAX);
    let wanted = name.trim().to_lowercase().replace('-', "_");
    let named =
        |(index, _): &(&Index, u8)| [wanted.clone(), format!("by_{wanted}")].contains(&index.name.to_lowercase());
    if let Some(found) = indexes().find(named) {
        return Ok(Some(found));
    }
    let wanted: Vec<&str> = wanted.split(',').map(str::trim).collect();
    let lower = |at: usize| table.fields[at].name.to_lowercase();
    if table.key().map(|field| field.name.to_lowercase()).take(wanted.len()).eq(wanted.iter().copied()) {
        return Ok(None);
    }
    let begins = |(index, _): &(&Index, u8)| {
        index.fields.iter().map(|(at, _)| lower(*at)).take(wanted.len()).eq(wanted.iter().copied())
    };
    if let Some(found) = indexes().filter(begins).min_by_key(|(index, _)| index.fields.len()) {
        return Ok(Some(found));
    }
    let names: Vec<&str> = indexes().map(|(index, _)| index.name.strip_prefix("by_").unwrap_or(&index.name)).collect();
    let listed = match names.is_empty() {
        true => "it has no index".to_owned(),
        false => format!("use --by {}", names.join(" or --by ")),
    };
    let (table_name, shown) = (&table.name, show(name.as_bytes()));
    let unknown = wanted.iter().find(|name| !(0..table.fields.len()).any(|at| lower(at) == **name));
    let Some(unknown) = unknown else {
        return Err(CliError::new(Code::UnknownTable, format!("no index of {table_name} begins with {shown}"))
            .help(format!("{listed}; or filter all rows: outboard table scan {table_name} -o jsonl | jq")));
    };
    let unknown = unknown.strip_prefix("by_").unwrap_or(unknown);
    let similar = nearest(unknown, names.iter().copied());
    let similar = similar.or_else(|| nearest(unknown, table.fields.iter().map(|field| &*field.name)));
    Err(CliError::new(Code::UnknownTable, format!("{table_name} has no index or field {shown}"))
        .help(similar.map_or(listed, |name| format!("did you mean {name}?"))))
}
