//! Writes a file. It has no metadata, so the same pieces give the same bytes.

use std::io::{self, BufWriter, Write};

use super::{Piece, Value, length, string, unknown_form};
use crate::{Dialect, NewSpool, Version, code, crc64};

const BUFFER_BYTES: usize = 64 << 10;

/// A target, and the checksum of what it has taken.
struct Summed<'a> {
    target: &'a mut dyn Write,
    checksum: u64,
}

impl Write for Summed<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.target.write(bytes)?;
        self.checksum = crc64(self.checksum, &bytes[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.target.flush()
    }
}

/// A file that is being written.
pub struct File<'a> {
    out: BufWriter<Summed<'a>>,
    version: Version,
    spool: NewSpool<'a>,
    database: Option<u64>,
    /// The value that has further pieces.
    value: Option<Value>,
}

impl<'a> File<'a> {
    /// Writes the header.
    pub fn begin(target: &'a mut dyn Write, version: Version, spool: NewSpool<'a>) -> io::Result<File<'a>> {
        let mut out = BufWriter::with_capacity(BUFFER_BYTES, Summed { target, checksum: 0 });
        match version.dialect {
            Dialect::Redis => write!(out, "REDIS{:04}", version.number)?,
            Dialect::Valkey => write!(out, "VALKEY{:03}", version.number)?,
        }
        Ok(File { out, version, spool, database: None, value: None })
    }

    /// Adds a function library, or a piece of a key. Those of one key must follow each other. Fails
    /// like [`Value::begin`].
    pub fn add(&mut self, database: u64, key: &[u8], expires_ms: Option<u64>, piece: Piece) -> io::Result<()> {
        if let (b"library", [source]) = (piece.kind, piece.words) {
            return self.add_code(code::LIBRARY).and_then(|()| string(&mut self.out, source));
        }
        let out = &mut self.out;
        let value = match self.value.take() {
            Some(value) => value,
            None => {
                if self.database.replace(database) != Some(database) {
                    out.write_all(&[code::DATABASE]).and_then(|()| length(out, database))?;
                }
                if let Some(expires_ms) = expires_ms {
                    out.write_all(&[code::EXPIRY_MS]).and_then(|()| out.write_all(&expires_ms.to_le_bytes()))?;
                }
                Value::begin(out, Some(key), piece, self.version, self.spool)?
            }
        };
        self.value = value.add(out, piece, self.spool)?;
        Ok(())
    }

    /// Writes the end and the checksum.
    pub fn finish(mut self) -> io::Result<()> {
        self.add_code(code::END)?;
        let Summed { target, checksum } = self.out.into_inner()?;
        target.write_all(&checksum.to_le_bytes())?;
        target.flush()
    }

    fn add_code(&mut self, code: u8) -> io::Result<()> {
        if self.value.is_some() { Err(unknown_form()) } else { self.out.write_all(&[code]) }
    }
}
