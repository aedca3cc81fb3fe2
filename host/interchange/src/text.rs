//! Reads text as editors, shells and spreadsheets save it. Every reader of users' text goes through
//! this module. Values of keys that come from a file are bytes, and do not.
//!
//! - [`decode`] turns a stream into UTF-8.
//! - [`Lines`] splits a decoded stream into lines of a bounded length.
//! - [`read_file`] and [`read_all`] do both for a small file, such as a file of settings.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Chain, Cursor, ErrorKind, Read};
use std::path::Path;

/// Maximum size of a file that is read whole, in bytes.
const FILE_BYTES_MAX: usize = 4 << 20;

/// Maximum number of bytes from which the encoding is detected.
const SAMPLE_BYTES_MAX: usize = 4096;

const UTF8_MARK: &[u8] = b"\xef\xbb\xbf";

/// Returns whether the name of a file ends with `.extension`, in any letter case.
pub fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|found| found.eq_ignore_ascii_case(extension))
}

/// Reads a small file whole. See [`read_all`].
pub fn read_file(path: &Path) -> io::Result<String> {
    read_all(File::open(path)?)
}

/// Reads a small text whole, as UTF-8 with an LF after every line. A line that begins with `#` is a
/// comment in every format that is read this way, so its encoding does not matter.
pub fn read_all(reader: impl Read) -> io::Result<String> {
    join_lines(reader, Line::into_text)
}

/// Reads a PEM file like [`read_file`]. Only its blocks count, which are ASCII, so the text between
/// them can have any encoding. Indentation is dropped.
pub fn read_pem(path: &Path) -> io::Result<String> {
    join_lines(File::open(path)?, |line| Ok(String::from_utf8_lossy(&line.into_bytes()?).trim().to_owned()))
}

fn join_lines(reader: impl Read, text_of: fn(Line) -> io::Result<String>) -> io::Result<String> {
    let mut source = decode(reader)?.take(FILE_BYTES_MAX as u64 + 1);
    let mut text = String::new();
    for line in Lines::ending_at_every_cr(&mut source, FILE_BYTES_MAX) {
        text += &text_of(line?)?;
        text.push('\n');
    }
    if source.limit() == 0 { Err(invalid(format!("it is longer than {FILE_BYTES_MAX} bytes"))) } else { Ok(text) }
}

/// Drops a byte order mark, and converts UTF-16 with or without a mark to UTF-8. All other bytes
/// pass unchanged, so the result need not be valid UTF-8.
///
/// The call blocks until the first line has arrived. Later reads return whatever has arrived.
pub fn decode(mut reader: impl Read) -> io::Result<impl BufRead> {
    let sample = read_sample(&mut reader)?;
    let (mark_bytes, order) = match sample[..] {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => return Err(invalid("it is UTF-32; save it as UTF-8")),
        [0xef, 0xbb, 0xbf, ..] => (UTF8_MARK.len(), None),
        [0xff, 0xfe, ..] => (2, Some(ByteOrder::Little)),
        [0xfe, 0xff, ..] => (2, Some(ByteOrder::Big)),
        _ => (0, [ByteOrder::Little, ByteOrder::Big].into_iter().find(|order| order.is_plausible(&sample))),
    };
    let mut sample = Cursor::new(sample);
    sample.consume(mark_bytes);
    let source = sample.chain(reader);
    Ok(BufReader::with_capacity(64 << 10, Decoder { source, order, undecoded: Vec::new(), decoded: Cursor::default() }))
}

/// Reads at least the first line, unless it is long. A pipe may deliver nothing more for a while.
fn read_sample(reader: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut sample = vec![0; SAMPLE_BYTES_MAX];
    let mut length = 0;
    while length < SAMPLE_BYTES_MAX {
        match reader.read(&mut sample[length..]) {
            Ok(0) => break,
            Ok(count) => length += count,
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Err(error) => return Err(error),
        }
        let read = &sample[..length];
        let may_be_half_a_unit = length % 2 == 1 && read.contains(&0);
        if !may_be_half_a_unit && read.iter().any(|byte| matches!(byte, b'\n' | b'\r')) {
            break;
        }
    }
    sample.truncate(length);
    Ok(sample)
}

/// The byte order of UTF-16.
#[derive(Copy, Clone)]
enum ByteOrder {
    Little,
    Big,
}

impl ByteOrder {
    /// Returns the 16-bit units of `bytes`, without a last one that begins a surrogate pair.
    fn units(self, bytes: &[u8]) -> Vec<u16> {
        let unit = match self {
            ByteOrder::Little => u16::from_le_bytes,
            ByteOrder::Big => u16::from_be_bytes,
        };
        let mut units: Vec<u16> = bytes.as_chunks().0.iter().copied().map(unit).collect();
        units.pop_if(|last| (0xd800..0xdc00).contains(last));
        units
    }

    /// Returns whether the start of a file without a mark is UTF-16 in this order. It must be text,
    /// and either mostly ASCII or have most of its line ends as whole units. Both need NUL bytes,
    /// which text in other encodings does not have.
    fn is_plausible(self, sample: &[u8]) -> bool {
        let Ok(text) = String::from_utf16(&self.units(sample)) else { return false };
        let is_line_end = |letter: &char| matches!(letter, '\n' | '\r');
        let ascii = text.chars().filter(char::is_ascii).count();
        let line_ends = text.chars().filter(is_line_end).count();
        let line_end_bytes = sample.iter().copied().map(char::from).filter(is_line_end).count();
        text.chars().all(|letter| !letter.is_control() || letter.is_ascii_whitespace())
            && ascii >= 2
            && (2 * ascii > text.chars().count() || (line_ends > 0 && 2 * line_ends >= line_end_bytes))
    }
}

/// Converts UTF-16 to UTF-8, or passes bytes through if there is no `order`.
struct Decoder<R> {
    source: R,
    order: Option<ByteOrder>,
    /// The first bytes of a character whose rest has not arrived.
    undecoded: Vec<u8>,
    decoded: Cursor<Vec<u8>>,
}

impl<R: Read> Read for Decoder<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Some(order) = self.order else { return self.source.read(buffer) };
        while self.decoded.fill_buf()?.is_empty() {
            let mut chunk = [0; 8 << 10];
            let count = self.source.read(&mut chunk)?;
            if count == 0 && self.undecoded.is_empty() {
                return Ok(0);
            } else if count == 0 {
                return Err(invalid("it is UTF-16 and ends within a character"));
            }
            self.undecoded.extend_from_slice(&chunk[..count]);
            let units = order.units(&self.undecoded);
            self.undecoded.drain(..2 * units.len());
            let text = String::from_utf16(&units).map_err(|_| invalid("it is UTF-16 with an invalid character"))?;
            self.decoded = Cursor::new(text.into_bytes());
        }
        self.decoded.read(buffer)
    }
}

/// A line of text.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Line {
    /// The line number, starting at 1.
    pub number: u64,
    /// The line without its end, or `None` if it is longer than the limit.
    pub bytes: Option<Vec<u8>>,
}

impl Line {
    /// Returns the line as UTF-8. The encoding of a comment, which begins with `#`, is not checked.
    pub fn into_text(self) -> io::Result<String> {
        let number = self.number;
        let bytes = self.into_bytes()?;
        if bytes.trim_ascii_start().starts_with(b"#") {
            return Ok(String::from_utf8_lossy(&bytes).into_owned());
        }
        String::from_utf8(bytes).map_err(|_| invalid(format!("line {number} is not UTF-8; save it as UTF-8")))
    }

    fn into_bytes(self) -> io::Result<Vec<u8>> {
        self.bytes.ok_or_else(|| invalid(format!("line {} is too long", self.number)))
    }
}

/// Splits the result of [`decode`] into lines that end with LF, CRLF, CR or the input. A line that
/// is too long is reported and skipped without being held in memory. A byte order mark at the start
/// of a line is dropped, because `cat` leaves one there when it joins files.
pub struct Lines<R> {
    /// The bytes that were read to decide about CR, then the rest.
    source: Chain<Cursor<Vec<u8>>, R>,
    bytes_max: usize,
    /// Whether a CR without an LF ends a line; `None` until the first line is read.
    cr_ends_line: Option<bool>,
    /// Whether the last line ended with a CR, so that an LF may still belong to it.
    is_after_cr: bool,
    number: u64,
}

impl<R: BufRead> Lines<R> {
    /// Reads lines in which a CR can be data, as in a value of a TSV file. A lone CR ends a line
    /// only if the first `bytes_max` bytes contain no LF.
    pub fn new(source: R, bytes_max: usize) -> Lines<R> {
        Lines { source: Cursor::default().chain(source), bytes_max, cr_ends_line: None, is_after_cr: false, number: 0 }
    }

    /// Reads lines of a format in which a CR is never data, so that line ends can be mixed.
    pub fn ending_at_every_cr(source: R, bytes_max: usize) -> Lines<R> {
        Lines { cr_ends_line: Some(true), ..Lines::new(source, bytes_max) }
    }

    fn cr_ends_line(&mut self) -> io::Result<bool> {
        if let Some(known) = self.cr_ends_line {
            return Ok(known);
        }
        let (ahead, rest) = self.source.get_mut();
        let ahead = ahead.get_mut();
        rest.take(self.bytes_max as u64 + 2).read_until(b'\n', ahead)?;
        Ok(*self.cr_ends_line.insert(!ahead.ends_with(b"\n") && ahead.contains(&b'\r')))
    }

    fn read(&mut self) -> io::Result<Option<Line>> {
        let cr_ends_line = self.cr_ends_line()?;
        // This leaves room for a mark and a CR, and for one byte that shows the line is too long.
        let kept_max = self.bytes_max + UTF8_MARK.len() + 2;
        let mut bytes = Vec::new();
        loop {
            let chunk = match self.source.fill_buf() {
                Ok([]) if bytes.is_empty() => return Ok(None),
                Ok([]) => break,
                Ok(chunk) => chunk,
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) => return Err(error),
            };
            if std::mem::take(&mut self.is_after_cr) && chunk[0] == b'\n' {
                self.source.consume(1);
                continue;
            }
            let end = chunk.iter().position(|byte| *byte == b'\n' || (cr_ends_line && *byte == b'\r'));
            let length = end.unwrap_or(chunk.len());
            bytes.extend_from_slice(&chunk[..length.min(kept_max - bytes.len())]);
            self.is_after_cr = chunk.get(length) == Some(&b'\r');
            self.source.consume(length + usize::from(end.is_some()));
            if end.is_some() {
                break;
            }
        }
        bytes.pop_if(|last| *last == b'\r');
        if bytes.starts_with(UTF8_MARK) {
            bytes.drain(..UTF8_MARK.len());
        }
        self.number += 1;
        Ok(Some(Line { number: self.number, bytes: (bytes.len() <= self.bytes_max).then_some(bytes) }))
    }
}

impl<R: BufRead> Iterator for Lines<R> {
    type Item = io::Result<Line>;

    fn next(&mut self) -> Option<io::Result<Line>> {
        self.read().transpose()
    }
}

/// Adds a likely cause to the error of a parser: a character from a web page or a word processor
/// that only looks like ASCII.
pub fn with_look_alike(error: String, text: &str) -> String {
    let lines = text.lines().zip(1..).filter(|(line, _)| !line.trim_start().starts_with('#'));
    let mut letters = lines.flat_map(|(line, number)| line.chars().map(move |letter| (letter, number)));
    let cause = letters.find_map(|(letter, number)| {
        let what = match letter {
            '‘'..='‟' => "a typographic quote",
            '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' => "an invisible character",
            _ if letter.is_whitespace() && !letter.is_ascii() => "a special space",
            _ => return None,
        };
        Some(format!("; line {number} has {what}, U+{:04X}", u32::from(letter)))
    });
    error + &cause.unwrap_or_default()
}

fn invalid(what: impl Into<String>) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, what.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    /// Returns three bytes at a time, which splits units, pairs and line ends.
    struct Trickle<'a>(&'a [u8]);

    impl Read for Trickle<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            (&mut self.0).take(3).read(buffer)
        }
    }

    fn decoded(reader: impl Read) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        decode(reader)?.read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    fn utf16(text: &str, bytes_of: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes_of).collect()
    }

    fn texts(lines: Lines<impl BufRead>) -> Vec<String> {
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("UTF-8");
        lines.map(|line| line.expect("memory").bytes.map_or("(too long)".to_owned(), text)).collect()
    }

    fn lines(text: &str) -> Vec<String> {
        texts(Lines::new(BufReader::new(Trickle(text.as_bytes())), 8))
    }

    #[test]
    fn every_unicode_encoding_gives_the_same_text() {
        let long = "key\t🦀 é\r\n".repeat(3_000);
        for text in ["a\t1", "a\t1\nb\t2\n", "\nx = 1\n", "ключ\tзначение\n", "名前\t上海\r\n", &long] {
            let marked = format!("\u{feff}{text}");
            for form in [text, &marked] {
                for bytes in [form.as_bytes().to_vec(), utf16(form, u16::to_le_bytes), utf16(form, u16::to_be_bytes)] {
                    assert_eq!(decoded(&bytes[..]).expect("text"), text.as_bytes());
                }
            }
        }
        for bytes_of in [u16::to_le_bytes, u16::to_be_bytes] {
            assert_eq!(decoded(Trickle(&utf16(&long, bytes_of))).expect("text"), long.as_bytes());
        }
    }

    #[test]
    fn other_bytes_pass_unchanged() {
        for bytes in [
            &b""[..],
            b"\n",
            b"caf\xe9\t1\n",
            b"key\ta\0b\nother\tc\0d\n",
            b"a\t\0\n",
            b"\x1f\x8b\x08\0\0\0\0\0\0\x03K\xe44\xe4\x02\0",
            b"REDIS0011\xfa\x09redis-ver\x057.2.4\xfe\0\xfb\x01\0\0\x01a\x01b\xff",
            &[0; 100],
        ] {
            assert_eq!(decoded(bytes).expect("bytes"), bytes);
            assert_eq!(decoded(Trickle(bytes)).expect("bytes"), bytes);
        }
    }

    #[test]
    fn a_broken_or_unknown_encoding_is_named() {
        for (bytes, cause) in [
            (&b"\xff\xfea\0b"[..], "ends within a character"),
            (b"\xff\xfea\0\x3e\xd8", "ends within a character"),
            (b"\xff\xfe\x00\xdca\0", "invalid character"),
            (b"\xff\xfe\0\0a\0\0\0", "UTF-32"),
        ] {
            assert!(decoded(bytes).expect_err("broken").to_string().contains(cause), "{bytes:?}");
        }
    }

    #[test]
    fn lines_end_with_lf_crlf_or_cr() {
        for end in ["\n", "\r\n", "\r"] {
            for text in ["one\n\ntwo\nthree\n", "one\n\n\u{feff}two\nthree"] {
                assert_eq!(lines(&text.replace('\n', end)), ["one", "", "two", "three"], "{end:?}");
            }
        }
        assert_eq!(texts(Lines::ending_at_every_cr(&b"a\nb\rc\r\nd"[..], 8)), ["a", "b", "c", "d"]);
    }

    #[test]
    fn a_cr_is_data_in_a_file_with_lf() {
        assert_eq!(lines("a\tx\ry\nb\t\rz\r\n"), ["a\tx\ry", "b\t\rz"]);
    }

    #[test]
    fn a_long_line_is_skipped_and_the_next_one_read() {
        for end in ["\n", "\r\n", "\r"] {
            let text = format!("12345678\n123456789\n{}\nlast", "x".repeat(100)).replace('\n', end);
            assert_eq!(lines(&text), ["12345678", "(too long)", "(too long)", "last"]);
        }
    }

    #[test]
    fn a_line_is_returned_before_the_next_one_arrives() {
        for encode in [|text: &str| text.as_bytes().to_vec(), |text: &str| utf16(text, u16::to_le_bytes)] {
            let (pipe, mut writer) = io::pipe().expect("a pipe");
            writer.write_all(&encode("a\n")).expect("room");
            let mut lines = Lines::new(decode(pipe).expect("text"), 100);
            assert_eq!(lines.next().expect("a line").expect("readable"), Line { number: 1, bytes: Some(b"a".into()) });
            writer.write_all(&encode("b\r\n")).expect("room");
            assert_eq!(lines.next().expect("a line").expect("readable"), Line { number: 2, bytes: Some(b"b".into()) });
        }
    }

    #[test]
    fn a_small_file_is_read_whole() {
        assert_eq!(read_all(&b"\xef\xbb\xbf# caf\xe9\ra = 1\r\nb"[..]).expect("text"), "# caf\u{fffd}\na = 1\nb\n");
        assert!(read_all(&b"a\ncaf\xe9"[..]).expect_err("Latin-1").to_string().contains("line 2 is not UTF-8"));
        assert!(read_all(io::repeat(b'x')).expect_err("endless").to_string().contains("too long"));
    }

    #[test]
    fn a_character_that_only_looks_like_ascii_is_named() {
        let cause = |text| with_look_alike("wrong".into(), text);
        assert_eq!(cause("# “a”\na\u{a0}= 1"), "wrong; line 2 has a special space, U+00A0");
        assert_eq!(cause("a = “b”"), "wrong; line 1 has a typographic quote, U+201C");
        assert_eq!(cause("a = Zürich"), "wrong");
    }

    #[test]
    fn an_extension_matches_in_any_letter_case() {
        assert!(has_extension(Path::new("a/b.CSV"), "csv") && has_extension(Path::new("b.x.csv"), "csv"));
        assert!(!has_extension(Path::new("csv"), "csv") && !has_extension(Path::new("b.csv/c"), "csv"));
    }
}
