//! Reads JSON: any sequence of records, arrays of records, and responses of etcd. A record need not
//! be on one line. After an invalid one, reading continues with the next.

mod dump;
mod etcd;
mod index;
mod parts;
mod record;
mod row;
mod scanner;
mod timer;

use std::io::{self, BufRead};

use super::collector::{ELEMENT_BYTES_MAX, Scope};
use super::fields::normalize;
use super::sink::Sink;
use crate::loss::Losses;
use record::{Members, Records};
use scanner::{Fault, Scanner};
use serde_json::Value;

/// Maximum size of a record, in bytes. It holds the longest field of a hash and the longest value
/// in base64, and the short elements before them.
const RECORD_BYTES_MAX: usize = 688 << 20;
const _: () = assert!(ELEMENT_BYTES_MAX / 3 * 4 + (2 << 20) <= RECORD_BYTES_MAX);
/// Maximum length of the name of a field, in bytes.
const NAME_BYTES_MAX: usize = 1024;
/// The memory that a field takes in addition to its text.
const MEMBER_OVERHEAD_BYTES: usize = 256;

/// Returns whether a text that begins with these bytes is JSON, or `None` if that is still open.
pub(super) fn is_json(head: &[u8]) -> Option<bool> {
    let (first, rest) = head.trim_ascii_start().split_first()?;
    if !b"{[".contains(first) {
        return Some(false);
    }
    // Keys in TSV may begin with a bracket, as `{user}:name` does, or even be JSON.
    let line = head.trim_ascii_start().split(|byte| matches!(byte, b'\n' | b'\r')).next()?.trim_ascii_end();
    let key = line.iter().position(|byte| *byte == b'\t').map(|tab| &line[..tab]);
    if key.is_some_and(|key| serde_json::from_slice::<Value>(key).is_ok()) {
        return Some(false);
    }
    Some(matches!((first, rest.trim_ascii_start().first()?), (b'{', b'"' | b'}') | (b'[', b'{' | b'[' | b'"' | b']')))
}

pub(super) fn read(text: impl BufRead, scope: Scope, allowed: Losses, sink: &Sink) -> io::Result<()> {
    let (mut scanner, mut reader) =
        (Scanner::new(text), Reader { sink, records: Records::new(scope, allowed, sink), is_in_array: false });
    let mut has_lines = false;
    while let Some(first) = scanner.peek()? {
        let line = scanner.position.line();
        let mut is_indented = false;
        let read = if scanner.take(b',')? {
            Ok(())
        } else if first == b'[' {
            reader.array(&mut scanner).map(drop)
        } else if scanner.take(b'{')? {
            is_indented = scanner.peek()? == Some(b'"') && scanner.position.line() > line;
            reader.document(&mut scanner, line).map(|()| has_lines = true)
        } else {
            Err(Fault::Syntax("expected an object, such as {\"key\": \"a\", \"value\": \"1\"}"))
        };
        match read {
            Ok(()) => {}
            Err(Fault::Io(error)) => return Err(error),
            // Nothing tells where the next record of an array begins.
            Err(Fault::Syntax(what)) if std::mem::take(&mut reader.is_in_array) && !has_lines => {
                let what =
                    format!("invalid JSON in line {}: {what}; the rest is not imported", scanner.position.line());
                return Err(io::Error::new(io::ErrorKind::InvalidData, what));
            }
            Err(Fault::Syntax(what)) => {
                skip_record(&mut scanner, line, is_indented)?;
                sink.refuse(line, format!("invalid JSON: {what}{}", scanner.position.extent(line)));
            }
        }
    }
    reader.records.finish(scanner.position.line_of_text());
    Ok(())
}

/// Skips the rest of an invalid record that begins in `line`.
fn skip_record(scanner: &mut Scanner<impl BufRead>, line: u64, is_indented: bool) -> io::Result<()> {
    if is_indented {
        while scanner.peek()?.is_some_and(|next| next != b'{' || !scanner.position.is_at_line_start()) {
            scanner.skip_line()?;
        }
    } else if scanner.position.line() == line || scanner.peek()? != Some(b'{') {
        scanner.skip_line()?;
    }
    Ok(())
}

struct Reader<'a> {
    sink: &'a Sink,
    records: Records<'a>,
    is_in_array: bool,
}

impl Reader<'_> {
    /// Reads an object at the top level, after its `{`.
    fn document<R: BufRead>(&mut self, scanner: &mut Scanner<R>, line: u64) -> Result<(), Fault> {
        scanner.expects_lines = true;
        let mut listed = None;
        let members = members(scanner, |scanner, name, before| {
            let is_list = name == "kvs" && before.get("key").is_none() && scanner.peek()? == Some(b'[');
            if is_list {
                listed = Some(self.array(scanner)?);
            }
            Ok(is_list)
        })?;
        let added = members.and_then(|members| {
            if listed.is_some() || etcd::is_response(&members) {
                return etcd::check_response(&members, listed.unwrap_or(0), self.sink);
            }
            self.records.add(line, members)
        });
        added.unwrap_or_else(|what| self.sink.refuse(line, what));
        Ok(())
    }

    /// Reads an array of records, and returns their number.
    fn array<R: BufRead>(&mut self, scanner: &mut Scanner<R>) -> Result<u64, Fault> {
        (self.is_in_array, scanner.expects_lines) = (true, false);
        scanner.take(b'[')?;
        let mut count = 0;
        scanner.items(b']', |scanner| {
            scanner.peek()?;
            let line = scanner.position.line();
            count += 1;
            let added = if scanner.take(b'{')? {
                members(scanner, |_, _, _| Ok(false))?.and_then(|members| self.records.add(line, members))
            } else {
                scanner.value(0)?;
                Err("expected an object, such as {\"key\": \"a\", \"value\": \"1\"}".to_owned())
            };
            added.unwrap_or_else(|what| self.sink.refuse(line, format!("record {count}: {what}")));
            Ok(())
        })?;
        self.is_in_array = false;
        Ok(count)
    }
}

/// Reads the fields of an object, after its `{`. `intercept` sees each name with the fields before
/// it, and returns whether it has read the value itself.
fn members<R: BufRead>(
    scanner: &mut Scanner<R>,
    mut intercept: impl FnMut(&mut Scanner<R>, &str, &Members) -> Result<bool, Fault>,
) -> Result<Result<Members, String>, Fault> {
    let (mut members, mut bytes, mut problem) = (Members::default(), 0, None);
    scanner.items(b'}', |scanner| {
        if scanner.peek()?.is_some_and(|next| next != b'"') {
            return Err(Fault::Syntax("expected the name of a field in double quotes"));
        }
        let name = scanner.value(NAME_BYTES_MAX)?;
        let name = name.parse().ok().and_then(|name| name.as_str().map(str::to_owned)).unwrap_or_default();
        scanner.expect(b':', "a colon is missing")?;
        if intercept(scanner, &name, &members)? {
            return Ok(());
        }
        let value = scanner.value(RECORD_BYTES_MAX.saturating_sub(bytes))?;
        bytes += name.len() + value.length + MEMBER_OVERHEAD_BYTES;
        if bytes > RECORD_BYTES_MAX {
            problem = Some(format!("the record is longer than {RECORD_BYTES_MAX} bytes"));
        } else if let Err(what) = members.insert(normalize(name.as_bytes()), value) {
            problem = Some(what);
        }
        Ok(())
    })?;
    Ok(problem.map_or(Ok(members), Err))
}
