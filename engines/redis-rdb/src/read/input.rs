//! The basic encodings of the format: lengths, strings and their compression, and the checksum.
//! A string is read as a stream, so its length does not matter.

use std::io::{self, Cursor, Read, Take};

use super::{TooLong, WORD_BYTES_MAX, Word};
use crate::{crc64, damaged};

const BUFFER_BYTES: usize = 64 << 10;
/// Maximum distance of a back reference of LZF, in bytes.
const WINDOW_BYTES: usize = 8 << 10;

/// Reads a word of this length, or skips it if it is too long.
pub fn read_word(source: &mut dyn Read, length: u64) -> io::Result<Word> {
    if length > WORD_BYTES_MAX as u64 {
        return skip(source, length).map(|()| Err(TooLong));
    }
    let mut bytes = vec![0; BUFFER_BYTES.min(length as usize)];
    source.read_exact(&mut bytes)?;
    // Memory grows only as the bytes arrive, because the length may be a lie.
    while bytes.len() < length as usize {
        let (start, end) = (bytes.len(), (32 * bytes.len()).min(length as usize));
        bytes.reserve_exact(end - start);
        bytes.resize(end, 0);
        source.read_exact(&mut bytes[start..])?;
    }
    Ok(Ok(bytes))
}

pub(super) fn skip(source: &mut dyn Read, length: u64) -> io::Result<()> {
    let skipped = io::copy(&mut source.take(length), &mut io::sink())?;
    if skipped == length { Ok(()) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}

/// Reads numbers of a fixed size.
pub trait Fixed: Read + Sized {
    /// Reads this many bytes.
    fn array<const N: usize>(&mut self) -> io::Result<[u8; N]> {
        let mut bytes = [0; N];
        self.read_exact(&mut bytes).map(|()| bytes)
    }

    /// Reads one byte.
    fn byte(&mut self) -> io::Result<u8> {
        self.array().map(u8::from_le_bytes)
    }

    /// Reads a signed little-endian number of one to eight bytes.
    fn signed(&mut self, width: usize) -> io::Result<i64> {
        let mut bytes = [0; 8];
        self.read_exact(&mut bytes[8 - width..])?;
        Ok(i64::from_le_bytes(bytes) >> (64 - 8 * width))
    }
}

impl<R: Read> Fixed for R {}

/// A file or a payload that is being read.
pub struct Input<'a> {
    source: &'a mut dyn Read,
    buffer: Vec<u8>,
    /// The part of the buffer that was not read yet.
    unread: std::ops::Range<usize>,
    /// The checksum of the bytes before the buffer, if they are those of a file.
    checksum: Option<u64>,
    /// The number of those bytes.
    before: u64,
    is_at_end: bool,
}

impl Read for Input<'_> {
    fn read(&mut self, target: &mut [u8]) -> io::Result<usize> {
        if self.unread.is_empty() && !target.is_empty() {
            self.checksum = self.checksum.map(|sum| crc64(sum, &self.buffer[..self.unread.end]));
            self.before += self.unread.end as u64;
            self.unread = 0..0;
            self.unread.end = self.source.read(&mut self.buffer)?;
            self.is_at_end = self.unread.is_empty();
        }
        let count = (&self.buffer[self.unread.clone()]).read(target)?;
        self.unread.start += count;
        Ok(count)
    }
}

/// What the first bytes of a length or a string say.
enum Prefix {
    Length(u64),
    /// A number of this many bytes, which stands for its digits.
    Number(usize),
    Compressed,
}

impl<'a> Input<'a> {
    pub(super) fn of_file(source: &'a mut dyn Read) -> Input<'a> {
        Input { source, buffer: vec![0; BUFFER_BYTES], unread: 0..0, checksum: Some(0), before: 0, is_at_end: false }
    }

    /// Reads a whole payload of this length, and computes its checksum.
    pub(super) fn of_sealed(source: &'a mut dyn Read, length: u64) -> Input<'a> {
        let buffer = vec![0; length.clamp(1, BUFFER_BYTES as u64) as usize];
        Input { source, buffer, unread: 0..0, checksum: Some(0), before: 0, is_at_end: false }
    }

    /// Reads what [`payload::open`](crate::payload::open) has returned.
    pub fn of_payload(body: &'a mut &[u8]) -> Input<'a> {
        let buffer = vec![0; body.len().clamp(1, BUFFER_BYTES)];
        Input { source: body, buffer, unread: 0..0, checksum: None, before: 0, is_at_end: false }
    }

    /// The number of bytes that were read.
    pub fn offset(&self) -> u64 {
        self.before + self.unread.start as u64
    }

    /// Whether a read has found the end of the file.
    pub(super) fn is_at_end(&self) -> bool {
        self.is_at_end
    }

    /// The checksum of all bytes that were read.
    pub(super) fn checksum(&self) -> u64 {
        self.checksum.map_or(0, |sum| crc64(sum, &self.buffer[..self.unread.start]))
    }

    fn prefix(&mut self) -> io::Result<Prefix> {
        Ok(match self.byte()? {
            first @ ..0x40 => Prefix::Length(first.into()),
            first @ 0x40..0x80 => Prefix::Length(u16::from_be_bytes([first & 0x3f, self.byte()?]).into()),
            0x80 => Prefix::Length(u32::from_be_bytes(self.array()?).into()),
            0x81 => Prefix::Length(u64::from_be_bytes(self.array()?)),
            first @ 0xc0..=0xc2 => Prefix::Number(1 << (first & 3)),
            0xc3 => Prefix::Compressed,
            _ => return Err(damaged("a length is invalid")),
        })
    }

    /// Reads a length, a count or another number in that encoding.
    pub(super) fn length(&mut self) -> io::Result<u64> {
        if let Prefix::Length(length) = self.prefix()? { Ok(length) } else { Err(damaged("a length is invalid")) }
    }

    pub(super) fn skip_lengths(&mut self, count: u64) -> io::Result<()> {
        (0..count).try_for_each(|_| self.length().map(drop))
    }

    /// Begins a string. The caller reads all of it, and then calls [`Content::finish`].
    pub(super) fn string(&mut self) -> io::Result<Content<'_>> {
        let prefix = self.prefix()?;
        self.content(prefix)
    }

    fn content(&mut self, prefix: Prefix) -> io::Result<Content<'_>> {
        let (length, source): (u64, Box<dyn Read>) = match prefix {
            Prefix::Length(length) => (length, Box::new(self.take(length))),
            Prefix::Number(width) => {
                let digits = self.signed(width)?.to_string();
                (digits.len() as u64, Box::new(Cursor::new(digits)))
            }
            Prefix::Compressed => {
                let (compressed, length) = (self.length()?, self.length()?);
                (length, Box::new(Lzf { source: self.take(compressed), output: Vec::new(), taken: 0 }))
            }
        };
        Ok(Content(source.take(length)))
    }

    /// Reads a whole string.
    pub fn word(&mut self) -> io::Result<Word> {
        match self.prefix()? {
            Prefix::Length(length) => read_word(self, length),
            prefix @ (Prefix::Number(_) | Prefix::Compressed) => self.content(prefix)?.into_word(),
        }
    }

    pub(super) fn skip_string(&mut self) -> io::Result<()> {
        self.string()?.skip_rest()
    }
}

/// The bytes of a string.
pub(super) struct Content<'a>(Take<Box<dyn Read + 'a>>);

impl Read for Content<'_> {
    fn read(&mut self, target: &mut [u8]) -> io::Result<usize> {
        self.0.read(target)
    }
}

impl Content<'_> {
    /// The number of bytes that were not read yet.
    pub(super) fn left(&self) -> u64 {
        self.0.limit()
    }

    pub(super) fn into_word(mut self) -> io::Result<Word> {
        let length = self.left();
        let word = read_word(&mut self, length)?;
        self.finish().map(|()| word)
    }

    pub(super) fn skip_rest(mut self) -> io::Result<()> {
        let length = self.left();
        skip(&mut self, length)?;
        self.finish()
    }

    /// Checks that the string ends here.
    pub(super) fn finish(self) -> io::Result<()> {
        let is_whole = self.left() == 0 && self.0.into_inner().read(&mut [0])? == 0;
        if is_whole { Ok(()) } else { Err(damaged("a value is longer than its content")) }
    }
}

/// Decompresses LZF. The crates for this format need the whole result in memory.
struct Lzf<R> {
    source: Take<R>,
    /// The latest bytes of the result.
    output: Vec<u8>,
    /// How many of them were returned.
    taken: usize,
}

impl<R: Read> Lzf<R> {
    /// Decodes a run of literal bytes, or a back reference.
    fn step(&mut self) -> io::Result<()> {
        let (control, end) = (usize::from(self.source.byte()?), self.output.len());
        if control < 32 {
            self.output.resize(end + control + 1, 0);
            return self.source.read_exact(&mut self.output[end..]);
        }
        let more = if control >> 5 == 7 { self.source.byte()? } else { 0 };
        let length = (control >> 5) + usize::from(more) + 2;
        let distance = ((control & 31) << 8 | usize::from(self.source.byte()?)) + 1;
        let start = end.checked_sub(distance).ok_or_else(|| damaged("a compressed value is invalid"))?;
        // The copy may overlap its source, which then repeats.
        while self.output.len() < end + length {
            let count = (end + length - self.output.len()).min(self.output.len() - start);
            self.output.extend_from_within(start..start + count);
        }
        Ok(())
    }
}

impl<R: Read> Read for Lzf<R> {
    fn read(&mut self, target: &mut [u8]) -> io::Result<usize> {
        if self.taken == self.output.len() {
            self.output.drain(..self.taken.saturating_sub(WINDOW_BYTES));
            self.taken = self.output.len();
            while self.output.len() < BUFFER_BYTES && self.source.limit() > 0 {
                self.step()?;
            }
        }
        let count = (&self.output[self.taken..]).read(target)?;
        self.taken += count;
        Ok(count)
    }
}
