//! Marks the first and the last line of a JSON export, so that an import notices a file that is cut
//! off between two lines.
//!
//! The marks are fields of those lines, and no lines of their own, so every line remains a record.
//! An export of one line has no marks.

use std::io::{self, Write};

/// The name of the field.
pub(crate) const FIELD: &str = "export";
/// Its value in the first line.
pub(crate) const FIRST: &str = "first";
/// Its value in the last line.
pub(crate) const LAST: &str = "last";

/// Adds the marks to lines that each end with `}` and a line feed. It holds these two bytes back
/// until it knows whether another line follows.
pub struct Marked<W> {
    target: W,
    is_active: bool,
    /// The number of lines that have begun.
    lines: u64,
    held: Held,
}

#[derive(Copy, Clone, Eq, PartialEq)]
enum Held {
    Nothing,
    Brace,
    /// The brace and the line feed, if there is a line before.
    LineEnd,
}

impl<W: Write> Marked<W> {
    /// Unless `has_lines` is set, all bytes pass unchanged.
    pub fn new(target: W, has_lines: bool) -> Marked<W> {
        Marked { target, is_active: has_lines, lines: 0, held: Held::LineEnd }
    }

    /// Ends the last line of an export that is complete.
    pub fn finish(mut self) -> io::Result<W> {
        let end = match self.lines {
            0 => String::new(),
            1 => "}\n".to_owned(),
            _ => marked_end(LAST),
        };
        self.target.write_all(end.as_bytes())?;
        Ok(self.target)
    }
}

fn marked_end(mark: &str) -> String {
    format!(",\"{FIELD}\":\"{mark}\"}}\n")
}

impl<W: Write> Write for Marked<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !self.is_active || bytes.is_empty() {
            return self.target.write(bytes);
        }

        // Only the end of the first line and the end of these bytes need attention.
        let first_line = (self.lines <= 1).then(|| bytes.iter().position(|byte| *byte == b'\n')).flatten();
        let taken = first_line.map_or(bytes, |at| &bytes[..=at]);
        match (self.held, self.lines) {
            (Held::Brace, _) if taken == b"\n" => {
                self.held = Held::LineEnd;
                return Ok(1);
            }
            (Held::Nothing, _) | (Held::LineEnd, 0) => {}
            (Held::Brace, _) => self.target.write_all(b"}")?,
            (Held::LineEnd, 1) => self.target.write_all(marked_end(FIRST).as_bytes())?,
            (Held::LineEnd, _) => self.target.write_all(b"}\n")?,
        }
        self.lines += u64::from(self.held == Held::LineEnd);

        let (passed, held) = match taken {
            [passed @ .., b'}', b'\n'] => (passed, Held::LineEnd),
            [passed @ .., b'}'] => (passed, Held::Brace),
            _ => (taken, Held::Nothing),
        };
        self.target.write_all(passed)?;
        self.held = held;
        Ok(taken.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.target.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_marks_do_not_depend_on_where_the_writes_end() {
        let lines = ["{\"a\":{\"b\":1}}\n", "{\"c\":\"}\"}\n", "{\"d\":{}}\n"];
        let first = "{\"a\":{\"b\":1},\"export\":\"first\"}\n";
        for (count, expected) in [
            (0, String::new()),
            (1, lines[0].to_owned()),
            (2, format!("{first}{{\"c\":\"}}\",\"export\":\"last\"}}\n")),
            (3, format!("{first}{}{{\"d\":{{}},\"export\":\"last\"}}\n", lines[1])),
        ] {
            for size in 1..40 {
                let mut marked = Marked::new(Vec::new(), true);
                lines[..count].concat().as_bytes().chunks(size).for_each(|chunk| marked.write_all(chunk).unwrap());
                assert_eq!(String::from_utf8(marked.finish().unwrap()).unwrap(), expected, "writes of {size} bytes");
            }
        }
    }
}
