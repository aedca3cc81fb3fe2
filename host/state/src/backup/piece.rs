//! Pieces, of which backups and archives consist: a kind, a length, the content, and their hash.

use super::BackupError;
use bytes::{Buf, Bytes};
use std::io::Read;
use std::ops::RangeInclusive;

/// Length of the kind and the length of a piece, in bytes.
const HEADER_BYTES: usize = 5;
const HASH_BYTES: usize = 32;
/// Memory that a piece gets before its content has arrived, in bytes.
const ROOM_BYTES: usize = 68 << 10;

/// A piece that is being written: its header and the content so far.
pub struct Piece(pub(super) Vec<u8>);

impl Piece {
    pub(super) fn new(kind: u8) -> Piece {
        let mut bytes = Vec::with_capacity(ROOM_BYTES);
        bytes.push(kind);
        bytes.resize(HEADER_BYTES, 0);
        Piece(bytes)
    }

    /// Encodes a piece with this content.
    pub fn of(kind: u8, content: &[u8]) -> Bytes {
        let mut piece = Piece::new(kind);
        piece.0.reserve_exact(content.len() + HASH_BYTES);
        piece.0.extend_from_slice(content);
        piece.end()
    }

    pub(super) fn content(&self) -> &[u8] {
        &self.0[HEADER_BYTES..]
    }

    /// Fills in the length and adds the hash.
    pub(super) fn end(mut self) -> Bytes {
        let length = length(self.content());
        self.0[1..HEADER_BYTES].copy_from_slice(&length);
        let hash: [u8; HASH_BYTES] = blake3::hash(&self.0).into();
        self.0.extend_from_slice(&hash);
        self.0.into()
    }
}

pub(super) fn length(bytes: &[u8]) -> [u8; 4] {
    u32::try_from(bytes.len()).expect("records and pieces are shorter than 4 GiB").to_le_bytes()
}

/// Reads pieces, and checks the hash of each.
pub struct Pieces<R> {
    pub(super) source: R,
    /// Maximum length of the content of a piece, in bytes.
    content_bytes_max: usize,
    /// Number of bytes read so far.
    pub(super) bytes: u64,
    piece_at: u64,
}

impl<R: Read> Pieces<R> {
    /// Reads pieces that begin at once.
    pub fn new(source: R, content_bytes_max: usize) -> Pieces<R> {
        Pieces { source, content_bytes_max, bytes: 0, piece_at: 0 }
    }

    /// Reads the magic and the version with which a file begins.
    pub fn after_magic(mut self, magic: &[u8], version: u8) -> Result<Pieces<R>, BackupError> {
        self.read_magic(magic, version..=version).map(|_| self)
    }

    /// Like [`Pieces::after_magic`], for a format with several versions. Returns that of the source.
    pub(super) fn read_magic(&mut self, magic: &[u8], versions: RangeInclusive<u8>) -> Result<u8, BackupError> {
        let mut begin = Vec::new();
        self.fill(&mut begin, magic.len() + 1)?;
        match begin.strip_prefix(magic) {
            Some(&[found]) if versions.contains(&found) => Ok(found),
            Some(&[found]) if found > *versions.end() => Err(BackupError::Newer(found)),
            Some(&[]) => Err(self.cut()),
            Some(_) | None => Err(BackupError::Foreign),
        }
    }

    /// Returns the kind and the content of the next piece, or `None` if the source ends before it.
    pub fn read(&mut self) -> Result<Option<(u8, Bytes)>, BackupError> {
        self.piece_at = self.bytes;
        let mut piece = Vec::new();
        if !self.fill(&mut piece, HEADER_BYTES)? {
            return if piece.is_empty() { Ok(None) } else { Err(self.cut()) };
        }
        let length = (&piece[1..]).get_u32_le() as usize;
        if length > self.content_bytes_max {
            return Err(self.damaged("its length is wrong"));
        }
        piece.reserve_exact(length + HASH_BYTES);
        if !self.fill(&mut piece, length + HASH_BYTES)? {
            return Err(self.cut());
        }
        let mut piece = Bytes::from(piece);
        let hash = piece.split_off(HEADER_BYTES + length);
        if hash != blake3::hash(&piece).as_bytes()[..] {
            return Err(self.damaged("its hash is wrong"));
        }
        Ok(Some((piece[0], piece.slice(HEADER_BYTES..))))
    }

    /// Like [`Pieces::read`], where another piece has to follow.
    pub fn require(&mut self) -> Result<(u8, Bytes), BackupError> {
        self.read()?.ok_or_else(|| self.cut())
    }

    /// Position of the piece that was read last, or could not be read, in bytes.
    pub fn piece_at(&self) -> u64 {
        self.piece_at
    }

    /// The error for a fault in the piece that was read last.
    pub fn damaged(&self, what: &'static str) -> BackupError {
        BackupError::Damaged { what, piece_at: self.piece_at }
    }

    fn cut(&self) -> BackupError {
        BackupError::Cut { bytes: self.bytes, records: 0 }
    }

    /// Appends `count` bytes to the buffer. Returns false if the source has fewer.
    fn fill(&mut self, buffer: &mut Vec<u8>, count: usize) -> Result<bool, BackupError> {
        let read = self.source.by_ref().take(count as u64).read_to_end(buffer)?;
        self.bytes += read as u64;
        Ok(read == count)
    }
}
