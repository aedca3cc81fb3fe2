//! The content of a file: chunks whose nonces count them, and mark the last one.

use super::keys::{Identity, Recipient};
use super::{DecryptError, header};
use ring::aead::{Aad, LessSafeKey, Nonce};
use std::io::{self, BufRead, BufReader, Cursor, Read, Write};

pub(super) const CHUNK_BYTES: usize = 64 << 10;
const TAG_BYTES: usize = 16;

fn nonce(number: u64, is_last: bool) -> Nonce {
    let mut nonce = [0; 12];
    nonce[3..11].copy_from_slice(&number.to_be_bytes());
    nonce[11] = is_last.into();
    Nonce::assume_unique_for_key(nonce)
}

/// Encrypts what is written to it. Without recipients, it passes the bytes on unchanged.
pub struct Encryptor<W> {
    target: W,
    key: Option<LessSafeKey>,
    chunk: Vec<u8>,
    chunks: u64,
}

impl<W: Write> Encryptor<W> {
    /// Writes the header.
    pub fn new(mut target: W, recipients: &[Recipient]) -> io::Result<Encryptor<W>> {
        let (header, key) = (!recipients.is_empty()).then(|| header::create(recipients)).transpose()?.unzip();
        header.map_or(Ok(()), |header| target.write_all(&header))?;
        Ok(Encryptor { target, key, chunk: Vec::new(), chunks: 0 })
    }

    /// Writes the last chunk, without which the file is cut off.
    pub fn finish(mut self) -> io::Result<W> {
        self.seal(true).map(|()| self.target)
    }

    fn seal(&mut self, is_last: bool) -> io::Result<()> {
        let Some(key) = &self.key else { return Ok(()) };
        let sealed = key.seal_in_place_append_tag(nonce(self.chunks, is_last), Aad::empty(), &mut self.chunk);
        sealed.expect("a chunk is short");
        // No nonce is used again, not even after a failed write.
        self.chunks += 1;
        let written = self.target.write_all(&self.chunk);
        self.chunk.clear();
        written
    }
}

impl<W: Write> Write for Encryptor<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.key.is_none() {
            return self.target.write(bytes);
        }
        if self.chunk.len() == CHUNK_BYTES && !bytes.is_empty() {
            self.seal(false)?;
        }
        self.chunk.write(&bytes[..bytes.len().min(CHUNK_BYTES - self.chunk.len())])
    }

    fn flush(&mut self) -> io::Result<()> {
        self.target.flush()
    }
}

/// Decrypts a file. It returns only authenticated bytes, and ends only where the writer has ended.
pub struct Decryptor<R> {
    source: BufReader<R>,
    key: LessSafeKey,
    chunk: Cursor<Vec<u8>>,
    chunks: u64,
    /// How much of the file was read, in bytes.
    bytes: u64,
    /// Set after the last chunk, or after a wrong one.
    outcome: Option<Result<(), DecryptError>>,
}

impl<R: Read> Decryptor<R> {
    /// Reads the header, and finds an identity that fits.
    pub fn open(source: R, identities: &[Identity]) -> io::Result<Decryptor<R>> {
        let mut source = BufReader::new(source);
        let (bytes, key) = header::open(&mut source, identities)?;
        Ok(Decryptor { source, key, chunk: Cursor::default(), chunks: 0, bytes, outcome: None })
    }

    fn advance(&mut self) -> io::Result<()> {
        const FULL: usize = CHUNK_BYTES + TAG_BYTES;
        let (start, mut sealed) = (self.bytes, Vec::with_capacity(FULL));
        self.bytes += self.source.by_ref().take(FULL as u64).read_to_end(&mut sealed)? as u64;
        let is_last = self.source.fill_buf()?.is_empty();
        let open = |is_last| {
            let mut chunk = sealed.clone();
            let length = self.key.open_in_place(nonce(self.chunks, is_last), Aad::empty(), &mut chunk).ok()?.len();
            chunk.truncate(length);
            (length > 0 || self.chunks == 0).then_some(chunk)
        };
        self.outcome = match open(is_last) {
            Some(chunk) => {
                (self.chunk, self.chunks) = (Cursor::new(chunk), self.chunks + 1);
                is_last.then_some(Ok(()))
            }
            None if sealed.len() < TAG_BYTES || is_last && open(false).is_some() => {
                Some(Err(DecryptError::Cut(self.bytes)))
            }
            None if sealed.len() < FULL => Some(Err(DecryptError::End(self.bytes))),
            None => Some(Err(DecryptError::Changed(start))),
        };
        Ok(())
    }
}

impl<R: Read> Read for Decryptor<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.fill_buf()?.is_empty() {
            match self.outcome {
                Some(outcome) => return Ok(outcome.map(|()| 0)?),
                None => self.advance()?,
            }
        }
        self.chunk.read(buffer)
    }
}
