//! Finds the separator and the header of a CSV file from its beginning. If that allows two
//! readings, the user must choose.

use super::rows::{Cells, Rows, is_blank, width};
use crate::encoding::show;
use crate::import::error::Ambiguity;
use crate::import::fields::normalize;

/// Number of rows that are examined.
const SAMPLE_ROWS: usize = 100;
/// The first one wins a tie, because a tab is rarely data.
const SEPARATORS: [u8; 4] = *b"\t,;|";
/// A first row that consists of these words can be a header as well as a record.
const COLUMN_NAMES: [&str; 24] = [
    "key",
    "keys",
    "id",
    "name",
    "code",
    "field",
    "path",
    "value",
    "values",
    "val",
    "data",
    "content",
    "text",
    "description",
    "email",
    "schlüssel",
    "wert",
    "clé",
    "valeur",
    "clave",
    "chave",
    "valor",
    "column1",
    "column2",
];

/// What the user says about the first row.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum HasHeader {
    /// It is a header, whatever its columns are called.
    Yes,
    /// It is a record, even if it looks like a header.
    No,
    /// The file has to show it.
    Unknown,
}

pub(in crate::import) struct Layout {
    pub(super) separator: u8,
    /// Whether the header has spaces around its names, so that all rows have them.
    pub(super) is_padded: bool,
    /// Whether the first line names the separator.
    pub(super) has_sep_line: bool,
    pub(super) header: Option<Header>,
    /// Whether the user has said if there is a header.
    pub(super) is_confirmed: bool,
}

pub(super) struct Header {
    pub(super) line: u64,
    pub(super) names: Vec<String>,
    /// The indexes of these columns.
    pub(super) key: usize,
    pub(super) value: usize,
}

/// The valid rows that are not empty, with their lines.
type Sample = Vec<(u64, Cells)>;

impl Layout {
    pub(in crate::import) fn of(
        head: &[u8],
        separator: Option<u8>,
        has_header: HasHeader,
    ) -> Result<Layout, Ambiguity> {
        let stated = stated_separator(head);
        let sample = |separator, is_padded| sample(head, separator, is_padded, stated.is_some());
        let separator = match separator.or(stated) {
            Some(separator) => separator,
            None => choose_separator(SEPARATORS.map(|separator| (separator, sample(separator, true))))?,
        };
        let rows = sample(separator, true);
        let header = match has_header {
            HasHeader::Yes => named_header(&rows).or_else(|| first_row_as_header(&rows)),
            HasHeader::No => None,
            HasHeader::Unknown => unambiguous_header(&rows)?,
        };
        if let (None, Some((line, cells))) = (&header, rows.iter().find(|(_, cells)| width(cells) > 2))
            && pairs(&rows) == 0
        {
            return Err(Ambiguity::Columns { line: *line, count: width(cells) });
        }
        let is_padded = header.as_ref().is_some_and(|header| {
            let row = |rows: Sample| rows.into_iter().find(|(line, _)| *line == header.line);
            row(sample(separator, false)) != row(rows)
        });
        Ok(Layout {
            separator,
            is_padded,
            has_sep_line: stated.is_some(),
            header,
            is_confirmed: has_header != HasHeader::Unknown,
        })
    }
}

/// Reads a first line such as `sep=;`, with which Excel names the separator.
pub(in crate::import) fn stated_separator(head: &[u8]) -> Option<u8> {
    let line = head.split(|byte| matches!(byte, b'\n' | b'\r')).next()?;
    let line = line.strip_prefix(b"\"").and_then(|line| line.strip_suffix(b"\"")).unwrap_or(line);
    let (name, [separator, rest @ ..]) = line.split_at_checked(4)? else { return None };
    (name.eq_ignore_ascii_case(b"sep=") && rest.iter().all(|byte| byte == separator)).then_some(*separator)
}

fn sample(head: &[u8], separator: u8, is_padded: bool, has_sep_line: bool) -> Sample {
    let mut rows = Rows::new(head, separator, is_padded);
    let rows = std::iter::from_fn(|| rows.next().ok()?).skip(has_sep_line.into());
    rows.filter_map(|row| Some((row.line, row.cells.ok().filter(|cells| width(cells) > 0)?)))
        .take(SAMPLE_ROWS)
        .collect()
}

/// The number of rows with a key and a value.
fn pairs(rows: &Sample) -> usize {
    rows.iter().filter(|(_, cells)| cells.len() >= 2 && width(cells) <= 2).count()
}

fn choose_separator(mut samples: [(u8, Sample); 4]) -> Result<u8, Ambiguity> {
    if let Some((separator, _)) = samples.iter().find(|(_, rows)| named_header(rows).is_some()) {
        return Ok(*separator);
    }
    // The separator divides every row. Another character that does so too gives more columns.
    let score = |rows: &Sample| (rows.iter().filter(|(_, cells)| cells.len() >= 2).count(), pairs(rows));
    samples.sort_by_key(|(_, rows)| std::cmp::Reverse(score(rows)));
    let [(best, rows), (second, other_rows), ..] = &samples;
    if score(rows).0 == 0 {
        return Ok(b',');
    }
    if score(rows) == score(other_rows) && *best != b'\t' && *second != b'|' {
        return Err(Ambiguity::Separator);
    }
    Ok(*best)
}

fn names(cells: &Cells) -> Vec<String> {
    cells[..width(cells)].iter().map(|cell| normalize(cell)).collect()
}

/// Finds the first row that has the cells `key` and `value`.
fn named_header(rows: &Sample) -> Option<Header> {
    rows.iter().find_map(|(line, cells)| {
        let names = names(cells);
        let [key, value] = ["key", "value"].map(|wanted| names.iter().position(|name| name == wanted));
        Some(Header { line: *line, key: key?, value: value?, names })
    })
}

/// The indexes of the cells that are not blank.
fn filled(cells: &Cells) -> impl Iterator<Item = usize> {
    (0..cells.len()).filter(|index| !is_blank(&cells[*index]))
}

/// Takes the first row with two cells for the names of the key and the value.
fn first_row_as_header(rows: &Sample) -> Option<Header> {
    rows.iter().find_map(|(line, cells)| {
        let mut filled = filled(cells);
        Some(Header { line: *line, key: filled.next()?, value: filled.next()?, names: names(cells) })
    })
}

/// Whether the first two cells of a first row, in the form of names, may be a header.
pub(in crate::import) fn is_like_header(first: &str, second: &str) -> bool {
    first == "key" || (COLUMN_NAMES.contains(&first) && COLUMN_NAMES.contains(&second))
}

fn unambiguous_header(rows: &Sample) -> Result<Option<Header>, Ambiguity> {
    let Some(first) = first_row_as_header(rows) else { return Ok(None) };
    match named_header(rows) {
        Some(header) if header.line == first.line => Ok(Some(header)),
        Some(header) => Err(Ambiguity::LateHeader { header: header.line, record: first.line }),
        None if is_like_header(&first.names[first.key], &first.names[first.value]) => {
            let names = show(first.names.join(", ").as_bytes());
            Err(Ambiguity::FirstRow { line: first.line, names })
        }
        None => Ok(None),
    }
}
