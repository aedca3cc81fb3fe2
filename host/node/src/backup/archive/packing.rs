//! Compresses content in blocks of LZ4, and then encrypts it if there are recipients.

use super::location::Source;
use crate::backup::age::{Decryptor, Encryptor, Identity, Recipient};
use std::io::{self, BufRead, Cursor, Read, Write};

/// Maximum size of a block before compression, in bytes. It is part of the format.
const BLOCK_BYTES: usize = 256 << 10;

pub(super) struct Packer<W> {
    target: Encryptor<W>,
    block: Vec<u8>,
}

impl<W: Write> Packer<W> {
    pub(super) fn new(target: W, recipients: &[Recipient]) -> io::Result<Packer<W>> {
        Ok(Packer { target: Encryptor::new(target, recipients)?, block: Vec::new() })
    }

    pub(super) fn finish(mut self) -> io::Result<W> {
        self.flush()?;
        self.target.finish()
    }
}

impl<W: Write> Write for Packer<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.block.len() == BLOCK_BYTES {
            self.flush()?;
        }
        self.block.write(&bytes[..bytes.len().min(BLOCK_BYTES - self.block.len())])
    }

    /// Ends the block.
    fn flush(&mut self) -> io::Result<()> {
        let compressed = lz4_flex::block::compress(&self.block);
        let lengths = [self.block.len(), compressed.len()].map(|length| (length as u32).to_le_bytes());
        self.block.clear();
        self.target.write_all(&[lengths.as_flattened(), &compressed].concat())
    }
}

/// Reverses what a [`Packer`] has done.
pub(super) fn unpack(packed: Source, is_encrypted: bool, identities: &[Identity]) -> io::Result<Source> {
    let mut source: Source = if is_encrypted { Box::new(Decryptor::open(packed, identities)?) } else { packed };
    Ok(concatenate(move || {
        let malformed = || io::Error::other("a compressed block is malformed");
        let mut read = |count: usize| {
            let mut bytes = Vec::with_capacity(count);
            source.by_ref().take(count as u64).read_to_end(&mut bytes).map(|_| bytes)
        };
        let [plain, compressed] = match read(8)?.as_chunks() {
            ([], []) => return Ok(None),
            (&[plain, compressed], []) => [plain, compressed].map(|length| u32::from_le_bytes(length) as usize),
            _ => return Err(malformed()),
        };
        if plain > BLOCK_BYTES || compressed > 2 * BLOCK_BYTES {
            return Err(malformed());
        }
        let block = lz4_flex::block::decompress(&read(compressed)?, plain).ok();
        block.filter(|block| block.len() == plain).map(|block| Some(block.into())).ok_or_else(malformed)
    }))
}

/// Reads the blocks that a function returns, up to its first `None`.
pub(super) fn concatenate(mut next: impl FnMut() -> io::Result<Option<bytes::Bytes>> + Send + 'static) -> Source {
    Box::new(Blocks { rest: std::iter::from_fn(move || next().transpose()).fuse(), block: Cursor::default() })
}

struct Blocks<I> {
    rest: I,
    block: Cursor<bytes::Bytes>,
}

impl<I: Iterator<Item = io::Result<bytes::Bytes>>> Read for Blocks<I> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.block.fill_buf()?.is_empty() {
            let Some(block) = self.rest.next() else { break };
            self.block = Cursor::new(block?);
        }
        self.block.read(buffer)
    }
}
