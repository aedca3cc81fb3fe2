//! Reads lines literally: a key, the separator, and the value until the end of the line.

use std::io::{self, BufRead};

use super::commands::Syntax;
use super::csv::is_like_header;
use super::error::Ambiguity;
use super::fields::{Doubts, normalize};
use super::sink::Sink;
use crate::piece::Piece;
use crate::text::{Line, Lines};
use bytes::Bytes;
use outboard_wire::limits::{KEY_BYTES_MAX, RAISED_VALUE_BYTES_MAX};

/// Maximum length of a line, in bytes.
const LINE_BYTES_MAX: usize = KEY_BYTES_MAX + 1 + RAISED_VALUE_BYTES_MAX;
/// A header is sought among this many records, because titles may stand above it.
const HEADER_RECORDS_MAX: u64 = 100;
/// Maximum length of a header, in bytes.
const HEADER_BYTES_MAX: usize = 4 << 10;

pub(super) fn read(text: impl BufRead, separator: u8, sink: &Sink) -> io::Result<()> {
    let (mut records, mut has_warned, mut doubts) = (0, false, Doubts::default());
    for line in Lines::new(text, LINE_BYTES_MAX) {
        let Line { number, bytes } = line?;
        let Some(line) = bytes.map(Bytes::from) else {
            sink.refuse(number, format!("the line is too long; a value has at most {RAISED_VALUE_BYTES_MAX} bytes"));
            continue;
        };
        let is_blank = || line.iter().all(|byte| *byte == separator || byte.is_ascii_whitespace());
        match line.iter().position(|byte| *byte == separator) {
            None | Some(0) if is_blank() => {}
            None => sink.refuse(number, no_separator(&line, separator)),
            Some(0) => sink.refuse(number, "the key is empty"),
            Some(at) => {
                let (key, value) = (line.slice(..at), line.slice(at + 1..));
                if !has_warned && let Some(sign) = sign_of_spreadsheet(&line, separator, records) {
                    has_warned = true;
                    let separator = separator.escape_ascii();
                    sink.note(format!(
                        "line {number} is imported as it is, although it {sign}; for a header and quotes, use \
                         --format csv --separator '{separator}'"
                    ));
                }
                records += 1;
                let is_not_utf8 = || std::str::from_utf8(&line).is_err();
                doubts.note(sink, number, "is not UTF-8; its bytes are imported as they are", is_not_utf8);
                doubts.note(sink, number, Doubts::EMPTY_VALUE, || value.is_empty());
                let has_columns = || separator == b'\t' && value.contains(&separator);
                doubts.note(sink, number, "has further tabs, which are imported as part of the value", has_columns);
                sink.offer(number, Piece::string(key, value, None));
            }
        }
    }
    Ok(())
}

fn no_separator(line: &[u8], separator: u8) -> String {
    // A sentence or a command can have commas too, but it has spaces before them.
    let first_cell = line.iter().position(|byte| b",;".contains(byte)).map(|at| line[..at].trim_ascii());
    let is_cell = |cell: &[u8]| !cell.iter().any(|byte| byte.is_ascii_whitespace() || b"(){}[]<>=".contains(byte));
    let help = if separator != b'\t' {
        ""
    } else if Syntax::of(line).is_some() {
        "; for commands of Redis, use --format redis"
    } else if first_cell.is_some_and(is_cell) {
        "; for commas or semicolons, use --format csv"
    } else {
        ""
    };
    format!("there is no separator {:?}{help}", char::from(separator))
}

/// Fails if the beginning of a text has a header, which would be imported as a key.
pub(super) fn refuse_header(head: &[u8]) -> Result<(), Ambiguity> {
    let mut records = 0;
    for Line { number, bytes } in Lines::new(head, HEADER_BYTES_MAX).map_while(Result::ok) {
        let Some(line) = bytes.filter(|line| line.trim_ascii().contains(&b'\t')) else { continue };
        if is_header(&line, b'\t', records) {
            return Err(Ambiguity::TsvHeader(number));
        }
        records += 1;
    }
    Ok(())
}

fn is_header(line: &[u8], separator: u8, records_before: u64) -> bool {
    if records_before >= HEADER_RECORDS_MAX || line.len() > HEADER_BYTES_MAX {
        return false;
    }
    let names: Vec<String> = line.split(|byte| *byte == separator).map(normalize).collect();
    let has = |wanted: &str| names.iter().any(|name| name.trim_matches('"') == wanted);
    (has("key") && has("value")) || (records_before == 0 && is_like_header(&names[0], &names[1]))
}

/// Says what shows that a spreadsheet has saved a line, which has `records_before` it.
fn sign_of_spreadsheet(line: &[u8], separator: u8, records_before: u64) -> Option<&'static str> {
    let cells = || line.split(move |byte| *byte == separator);
    if is_header(line, separator, records_before) {
        return Some("looks like a header");
    }
    // A quoted cell may continue in the next column or line, so only its beginning counts.
    (line.contains(&b'"') && cells().any(|cell| cell.starts_with(b"\""))).then_some("has a cell in quotes")
}
