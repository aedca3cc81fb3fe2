//! Recognizes input that `import` cannot read, and says what to do with it.

use std::path::Path;

use super::error::ImportError;
use crate::packed::{self, Packing};

/// Number of bytes from which a text is told from other data.
const SAMPLE_BYTES: usize = 8 << 10;
/// Longer keys that are not text look like random data with a separator by chance.
const BINARY_KEY_BYTES_MAX: usize = 32;

const UNPACK: &str = "unpack it, and import the file inside; import unpacks only gzip";
const SAVE_AS_CSV: &str = "save a spreadsheet as \"CSV UTF-8\"; unpack an archive, and import the file inside";

/// The bytes at an offset by which a format is known, its name, and what to do with it.
const FORMATS: [(usize, &[u8], &str, &str); 5] = [
    (
        0,
        b"OUTBOARD-BACKUP",
        "a backup of Outboard",
        "outboard backup restore FILE --data-dir DIR creates a cluster from it; to add its keys to this one, export \
         them from there",
    ),
    (0, b"PK\x03\x04", "a zip archive or a spreadsheet (xlsx, ods)", SAVE_AS_CSV),
    (0, b"\xd0\xcf\x11\xe0", "an Office document (xls)", "save it as \"CSV UTF-8\""),
    (
        0,
        b"SQLite format 3\0",
        "a database of SQLite",
        "write a table as CSV with sqlite3 -csv -header, and import that",
    ),
    (16, b"\xed\xda\x0c\xed", "a snapshot of etcd", "etcdctl get --prefix '' -w json | outboard import -"),
];

/// Fails if a file that begins with these bytes has a known format that cannot be imported.
pub(super) fn refuse_known(name: &Path, head: &[u8]) -> Result<(), ImportError> {
    let known = FORMATS.iter().find(|(offset, magic, ..)| packed::has_at(head, *offset, magic));
    let (format, remedy) = match (known, packed::recognize(head)) {
        (Some(&(_, _, format, remedy)), _) => (format, remedy.to_owned()),
        (None, Some(Packing { name, unpack: Some(unpack) })) => (name, format!("{unpack} FILE | outboard import -")),
        (None, Some(Packing { name, unpack: None })) => (name, UNPACK.to_owned()),
        (None, None) => return Ok(()),
    };
    Err(ImportError::OtherFormat { name: name.to_owned(), format, remedy })
}

/// Fails unless a decoded file begins like text, or with records that hold binary values.
pub(super) fn refuse_unknown(
    name: &Path,
    head: &[u8],
    has_records: impl FnOnce(&[u8]) -> bool,
) -> Result<(), ImportError> {
    let sample = &head[..head.len().min(SAMPLE_BYTES)];
    if !is_binary(sample) || has_records(sample) {
        return Ok(());
    }
    Err(ImportError::UnknownFormat(name.to_owned()))
}

fn is_control(byte: &u8) -> bool {
    // Colours of terminals begin with an escape.
    byte.is_ascii_control() && !byte.is_ascii_whitespace() && *byte != 0x1b
}

fn is_binary(sample: &[u8]) -> bool {
    let controls = sample.iter().filter(|byte| is_control(byte)).count();
    let is_utf8 = std::str::from_utf8(sample).err().is_none_or(|error| error.error_len().is_none());
    sample.contains(&0) || (!is_utf8 && 100 * controls > sample.len()) || (controls > 1 && 5 * controls > sample.len())
}

/// Whether nearly all lines have a separator, so that binary values are meant as they are. Unless
/// the user has named the format, the keys must be text; otherwise they may be short ids too.
pub(super) fn is_table(sample: &[u8], separator: u8, is_named: bool) -> bool {
    let mut lines: Vec<&[u8]> = sample.split(|byte| *byte == b'\n').collect();
    // The last line may be cut.
    lines.truncate((lines.len() - 1).max(1));
    lines.retain(|line| !line.trim_ascii().is_empty());
    let is_text = |key: &[u8]| !key.iter().any(is_control) && std::str::from_utf8(key).is_ok();
    let is_key = |key: &[u8]| !key.is_empty() && (is_text(key) || (is_named && key.len() <= BINARY_KEY_BYTES_MAX));
    let is_record = |line: &[u8]| line.iter().position(|byte| *byte == separator).is_some_and(|at| is_key(&line[..at]));
    10 * lines.iter().filter(|line| is_record(line)).count() > 9 * lines.len()
}
