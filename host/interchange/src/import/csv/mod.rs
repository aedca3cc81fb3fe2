//! Reads CSV as spreadsheets save it.

mod layout;
mod rows;

use std::io::{self, BufRead};

use super::fields::{DATABASE_NAMES, Doubts, Ignored, database, expiry, normalize};
use super::sink::Sink;
use crate::encoding::show;
use crate::loss::Losses;
use crate::piece::Piece;
pub use layout::HasHeader;
use layout::Header;
pub(super) use layout::{Layout, is_like_header, stated_separator};
use rows::{Cells, Row, Rows, is_blank, width};

pub(super) fn read(text: impl BufRead, layout: &Layout, allowed: Losses, sink: &Sink) -> io::Result<()> {
    let mut rows = Rows::new(text, layout.separator, layout.is_padded);
    if layout.has_sep_line {
        rows.next()?;
    }
    let (mut ignored, mut is_first, mut doubts) = (Ignored::new(allowed), true, Doubts::default());
    while let Some(Row { line, cells }) = rows.next()? {
        let piece = match (cells, &layout.header) {
            (Ok(cells), _) if width(&cells) == 0 => continue,
            (Ok(_), Some(header)) if line < header.line => {
                sink.note(format!("line {line} is skipped, because it stands before the header"));
                continue;
            }
            // Files that were joined repeat the header.
            (Ok(cells), Some(header)) if is_header(&cells, header) => continue,
            (Ok(cells), Some(header)) => named(cells, header, |name, cell| ignored.add(sink, line, name, cell)),
            (Ok(cells), None) if width(&cells) > 2 => Err(too_many(&cells, 2)),
            (Ok(mut cells), None) => pair(&mut cells, 0, 1),
            (Err(what), _) => Err(what),
        };
        let Ok(piece) = piece.map_err(|what| sink.refuse(line, what)) else { continue };
        if std::mem::take(&mut is_first) && layout.header.is_none() && !layout.is_confirmed {
            sink.note(format!(
                "line {line} is imported as the key {}; if it is a header, use --header",
                show(&piece.key)
            ));
        }
        let cells = [&piece.key, &piece.header[0]];
        let has_spaces = || cells.iter().any(|cell| cell.starts_with(b" ") || cell.ends_with(b" "));
        doubts.note(sink, line, "has spaces around a key or a value, which are imported too", has_spaces);
        doubts.note(sink, line, Doubts::EMPTY_VALUE, || piece.header[0].is_empty());
        sink.offer(line, piece);
    }
    Ok(())
}

fn is_header(cells: &Cells, header: &Header) -> bool {
    width(cells) == header.names.len() && cells.iter().zip(&header.names).all(|(cell, name)| normalize(cell) == *name)
}

fn too_many(cells: &Cells, expected: usize) -> String {
    format!("there are {} columns instead of {expected}; a cell with a separator needs quotes", width(cells))
}

/// Takes the key and the value out of a row.
fn pair(cells: &mut Cells, key: usize, value: usize) -> Result<Piece, String> {
    let mut take = |index: usize, name: &str| {
        let cell =
            cells.get_mut(index).map(std::mem::take).ok_or_else(|| format!("there is no column for the {name}"))?;
        // Excel's plain "CSV" has an encoding that depends on the language of Windows.
        String::from_utf8(cell).map_err(|_| format!("the {name} is not UTF-8; save the file as \"CSV UTF-8\""))
    };
    let (key, value) = (take(key, "key")?, take(value, "value")?);
    if is_blank(key.as_bytes()) {
        return Err("the key is empty".to_owned());
    }
    Ok(Piece::string(key.into(), value.into(), None))
}

/// Reads a row below a header.
fn named(
    mut cells: Cells,
    header: &Header,
    mut ignore: impl FnMut(&str, &[u8]) -> Result<(), String>,
) -> Result<Piece, String> {
    if width(&cells) > header.names.len() {
        return Err(too_many(&cells, header.names.len()));
    }
    let mut piece = pair(&mut cells, header.key, header.value)?;
    for (name, cell) in header.names.iter().zip(&cells).filter(|(_, cell)| !is_blank(cell)) {
        let text = String::from_utf8_lossy(cell);
        match name.as_str() {
            "expires_ms" => set_once(&mut piece.expires_ms, expiry(&text)?, name)?,
            _ if DATABASE_NAMES.contains(&name.as_str()) => {
                set_once(&mut piece.database, database(name, &text)?, name)?
            }
            _ => ignore(name, cell)?,
        }
    }
    Ok(piece)
}

/// A header can have a name twice.
fn set_once<T: PartialEq>(field: &mut Option<T>, value: Option<T>, name: &str) -> Result<(), String> {
    if field.is_some() && *field != value {
        return Err(format!("the columns named {name:?} differ; remove one of them"));
    }
    *field = value;
    Ok(())
}
