//! Prints rows while they arrive: as JSON lines, in aligned columns, or separated by tabs.

use crate::error::CliError;
use crate::output::{Format, Output};
use crate::terminal::{one_line, printable, printable_json};
use outboard_interchange::rows::{NamedTable, Row};
use outboard_tables::{Type, Value};

/// Rows are held back until they have this size, in bytes, to find the widths of their columns.
/// Later rows can only widen them.
const HELD_BYTES: usize = 256 << 10;
/// A longer cell does not widen its column, in characters.
const WIDTH_MAX: usize = 60;

pub(super) struct Printer {
    table: NamedTable,
    out: Output,
    /// Whether there is at most one row, which `-o json` indents.
    is_single: bool,
    rows: u64,
    /// The lines that wait for the widths, beginning with the header.
    held: Vec<Vec<String>>,
    held_bytes: usize,
    /// The width of each column, and whether it has numbers.
    columns: Vec<(usize, bool)>,
}

impl Printer {
    pub(super) fn new(table: &NamedTable, format: Format, is_single: bool) -> Printer {
        let fields = table.fields.iter().filter(|field| field.is_key || !table.is_custom());
        let stored = table.is_custom().then(|| ("STORED".to_owned(), false));
        let columns = fields.map(|field| (field.name.to_uppercase(), is_number(&field.kind))).chain(stored);
        let (header, columns): (Vec<_>, _) = columns.map(|(name, is_number)| (name, (0, is_number))).unzip();
        let out = Output::stdout(format);
        let mut printer =
            Printer { table: table.clone(), out, is_single, rows: 0, held: Vec::new(), held_bytes: 0, columns };
        printer.hold(header);
        printer
    }

    pub(super) fn rows(&self) -> u64 {
        self.rows
    }

    pub(super) fn add(&mut self, key: &[u8], value: &[u8]) -> Result<(), CliError> {
        self.rows += 1;
        match self.out.format() {
            Format::Json | Format::Jsonl => {
                let line = self.table.to_json(key, value);
                let text = if self.is_single && self.out.format() == Format::Json { indented(&line) } else { line };
                self.out.data(printable_json(&text).as_bytes())
            }
            Format::Raw => self.out.data(self.cells(key, value).join(&b'\t')),
            Format::Text => {
                let escaped = |cell: &Vec<u8>| one_line(&String::from_utf8_lossy(&printable(cell))).into_owned();
                self.hold(self.cells(key, value).iter().map(escaped).collect());
                if self.held_bytes > HELD_BYTES { self.release() } else { Ok(()) }
            }
        }
    }

    /// Returns the number of rows.
    pub(super) fn finish(mut self) -> Result<u64, CliError> {
        if self.out.format() == Format::Text && self.rows > 0 {
            self.release()?;
        }
        self.out.flush().map(|()| self.rows)
    }

    /// A record that cannot be decoded has the fields of its key, and then its bytes.
    fn cells(&self, key: &[u8], value: &[u8]) -> Vec<Vec<u8>> {
        let hex = |bytes: &[u8]| {
            let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
            b"0x"
                .iter()
                .copied()
                .chain(digits.map(|digit| b"0123456789abcdef"[usize::from(digit)]))
                .collect::<Vec<u8>>()
        };
        let mut cells: Vec<Vec<u8>> = match self.table.decode(key, value) {
            Row::Fields(values) => {
                return self.table.fields.iter().zip(&values).map(|(field, value)| cell(&field.kind, value)).collect();
            }
            Row::Stored(Some(values)) => {
                self.table.key().zip(&values).map(|(field, value)| cell(&field.kind, value)).collect()
            }
            Row::Stored(None) => {
                self.table.key().zip(0..).map(|(_, at)| if at == 0 { hex(key) } else { Vec::new() }).collect()
            }
        };
        cells.push(hex(value));
        cells
    }

    fn hold(&mut self, cells: Vec<String>) {
        self.columns.resize(self.columns.len().max(cells.len()), (0, false));
        for (cell, (width, _)) in cells.iter().zip(&mut self.columns) {
            *width = Some(cell.chars().count()).filter(|own| *own <= WIDTH_MAX).unwrap_or(0).max(*width);
            self.held_bytes += cell.len() + size_of::<String>();
        }
        self.held.push(cells);
    }

    fn release(&mut self) -> Result<(), CliError> {
        self.held_bytes = 0;
        for mut cells in self.held.drain(..) {
            while cells.pop_if(|cell| cell.is_empty()).is_some() {}
            let last = cells.len().saturating_sub(1);
            let padded =
                cells.iter().zip(&self.columns).enumerate().map(|(at, (cell, &(width, is_number)))| match at {
                    _ if is_number => format!("{cell:>width$}"),
                    at if at == last => cell.clone(),
                    _ => format!("{cell:<width$}"),
                });
            self.out.data(padded.collect::<Vec<_>>().join("  "))?;
        }
        Ok(())
    }
}

fn is_number(kind: &Type) -> bool {
    matches!(kind, Type::Integer { .. } | Type::Float) || matches!(kind, Type::Option(inner) if is_number(inner))
}

/// Strings have no quotes, and an option without a value is empty.
fn cell(kind: &Type, value: &Value) -> Vec<u8> {
    match (kind, value) {
        (_, Value::Text(text)) => text.clone().into(),
        (_, Value::Bytes(bytes)) => bytes.clone(),
        (_, Value::Float(float)) => format!("{float:?}").into(),
        (_, Value::Option(None)) => Vec::new(),
        (Type::Option(inner), Value::Option(Some(value))) => cell(inner, value),
        (Type::Struct(members), Value::List(values)) if values.len() == 1 && members[0].0 == "0" => {
            cell(&members[0].1, &values[0])
        }
        _ => kind.show(value).into(),
    }
}

/// Indents a line of JSON. Parsing it would change the order of its fields, and round its floats.
fn indented(line: &str) -> String {
    let (mut text, mut depth, mut is_in_string, mut is_escaped) = (String::new(), 0, false, false);
    let mut previous = ' ';
    for sign in line.chars() {
        let is_closing = !is_in_string && matches!(sign, '}' | ']');
        let has_opened = !is_in_string && matches!(previous, '{' | '[');
        depth = depth + usize::from(has_opened) - usize::from(is_closing);
        if has_opened != is_closing || !is_in_string && previous == ',' {
            text.extend(["\n", &"  ".repeat(depth)]);
        }
        text.push(sign);
        text.extend((sign == ':' && !is_in_string).then_some(' '));
        is_in_string ^= sign == '"' && !is_escaped;
        (is_escaped, previous) = (sign == '\\' && !is_escaped, sign);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_indented_like_other_documents() {
        let document = serde_json::json!({ "a": [], "b": [1, { "c": "{[,:\"\\" }], "d": {} });
        assert_eq!(indented(&document.to_string()), format!("{document:#}"));
    }
}
