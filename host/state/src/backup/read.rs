//! Reads and checks a backup.

use super::{
    BackupError, BackupInfo, END, ENGINE, HASH_BYTES, INFO, MAGIC, PIECE_BYTES_MAX, PIECE_HEADER_BYTES, RECORDS,
    VERSION,
};
use bytes::{Buf, Bytes};
use outboard_store::{KEY_BYTES_MAX, Table};
use outboard_wire::limits::COMPONENT_BYTES_MAX;
use std::io::{self, Read};

/// Reads the records of a backup. It checks every piece before it returns a record from it, and the
/// whole backup before it ends, so the last item is an error if anything is missing or wrong.
pub struct BackupReader<R> {
    source: R,
    info: BackupInfo,
    engine: Vec<u8>,
    /// Number of bytes read so far.
    bytes: u64,
    /// Position of the current piece in the file, in bytes.
    piece_at: u64,
    /// The records of the current piece that were not returned yet.
    rest: Bytes,
    /// The last record, to check the order.
    last: Option<(Table, Bytes)>,
    records: u64,
    content: blake3::Hasher,
    state: State,
}

#[derive(Copy, Clone, Eq, PartialEq)]
enum State {
    Reading,
    /// The last piece was read and is correct.
    Complete,
    Failed,
}

/// What the complete check of a backup has found.
#[derive(Clone, Debug)]
pub struct BackupSummary {
    /// The first piece of the backup.
    pub info: BackupInfo,
    /// Number of records in the engine's tables.
    pub records: u64,
    /// Size of the backup, in bytes.
    pub bytes: u64,
    /// The content hash, in hexadecimal digits. Backups of the same stored records have the same.
    pub content_hash: String,
}

impl<R: Read> BackupReader<R> {
    /// Reads the beginning of a backup, up to the engine component.
    pub fn open(mut source: R) -> Result<BackupReader<R>, BackupError> {
        let mut begin = Vec::new();
        source.by_ref().take(MAGIC.len() as u64 + 1).read_to_end(&mut begin)?;
        match begin.strip_prefix(MAGIC) {
            Some(&[VERSION]) => {}
            Some(&[version, ..]) if version > VERSION => return Err(BackupError::Newer(version)),
            Some(&[]) => return Err(BackupError::Cut { bytes: begin.len() as u64, records: 0 }),
            Some(_) | None => return Err(BackupError::Foreign),
        }
        let bytes = begin.len() as u64;
        let piece_at = begin.len() as u64;
        let mut input = Input { source, bytes, piece_at };
        let damaged = |what| BackupError::Damaged { what, piece_at };
        let (kind, content) = input.piece(0)?;
        let info: BackupInfo = match postcard::take_from_bytes(&content) {
            Ok((info, [])) if kind == INFO => info,
            Ok(_) | Err(_) => return Err(damaged("the description cannot be decoded")),
        };
        let Input { source, bytes, piece_at } = input;
        let mut reader = BackupReader {
            source,
            info,
            engine: Vec::new(),
            bytes,
            piece_at,
            rest: Bytes::new(),
            last: None,
            records: 0,
            content: blake3::Hasher::new(),
            state: State::Reading,
        };
        reader.advance()?;
        Ok(reader)
    }

    /// What the backup contains, and where it comes from.
    pub fn info(&self) -> &BackupInfo {
        &self.info
    }

    /// The engine component, which has the digest that [`BackupReader::info`] gives.
    pub fn engine(&self) -> &[u8] {
        &self.engine
    }

    /// Reads the remaining records and checks the whole backup.
    pub fn verify(mut self) -> Result<BackupSummary, BackupError> {
        self.by_ref().try_for_each(|record| record.map(drop))?;
        Ok(self.summary())
    }

    /// The result of the check. Call it only after the iterator has ended without an error.
    pub fn summary(self) -> BackupSummary {
        assert!(self.state == State::Complete, "a summary describes a backup that was read to its end");
        let content_hash = self.content.finalize().to_hex().to_string();
        BackupSummary { info: self.info, records: self.records, bytes: self.bytes, content_hash }
    }

    /// Reads pieces until there is a record to return, or until the end of the backup.
    fn advance(&mut self) -> Result<(), BackupError> {
        while self.rest.is_empty() && self.state == State::Reading {
            let mut input = Input { source: &mut self.source, bytes: self.bytes, piece_at: self.piece_at };
            let (kind, mut content) = input.piece(self.records)?;
            (self.bytes, self.piece_at) = (input.bytes, input.piece_at);
            match kind {
                ENGINE if self.records == 0 && self.engine.len() + content.len() <= COMPONENT_BYTES_MAX => {
                    self.engine.extend_from_slice(&content);
                }
                RECORDS => {
                    self.check_engine()?;
                    self.content.update(&content);
                    self.rest = content;
                }
                END => {
                    self.check_engine()?;
                    let count = content.try_get_u64_le().map_err(|_| self.damaged("the last piece is too short"))?;
                    if count != self.records || content != self.content.finalize().as_bytes()[..] {
                        return Err(self.damaged("the content hash or the number of records is wrong"));
                    }
                    if self.source.read(&mut [0])? != 0 {
                        return Err(self.damaged("there is more data after the end"));
                    }
                    self.state = State::Complete;
                }
                _ => return Err(self.damaged("the kind of the piece is wrong")),
            }
        }
        Ok(())
    }

    fn check_engine(&self) -> Result<(), BackupError> {
        let is_right = self.records > 0
            || !self.info.is_complete
            || *blake3::hash(&self.engine).as_bytes() == self.info.engine.digest.0;
        if is_right { Ok(()) } else { Err(self.damaged("the engine component before it has another digest")) }
    }

    fn take_record(&mut self) -> Result<(Table, Bytes, Bytes), BackupError> {
        let rest = &mut self.rest;
        let mut split = || {
            let table = Table::engine(1, rest.try_get_u32_le().ok()?);
            let key = rest.try_get_u32_le().ok()? as usize;
            let value = rest.try_get_u32_le().ok()? as usize;
            (key <= KEY_BYTES_MAX && rest.len() >= key.saturating_add(value))
                .then(|| (table, rest.split_to(key), rest.split_to(value)))
        };
        let (table, key, value) = split().ok_or_else(|| self.damaged("a record has a wrong length"))?;
        if self.last.as_ref().is_some_and(|last| (last.0, &last.1) >= (table, &key)) {
            return Err(self.damaged("the records are not sorted"));
        }
        self.last = Some((table, key.clone()));
        self.records += 1;
        Ok((table, key, value))
    }

    fn damaged(&self, what: &'static str) -> BackupError {
        BackupError::Damaged { what, piece_at: self.piece_at }
    }
}

impl<R: Read> Iterator for BackupReader<R> {
    type Item = Result<(Table, Bytes, Bytes), BackupError>;

    /// Returns the next record, as one of the first generation of tables.
    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.is_empty() && self.state != State::Reading {
            return None;
        }
        // The next piece is read before the last record of this one is returned, so that the reader
        // knows at once when it has reached the end.
        let next = self.take_record().and_then(|record| self.advance().map(|()| record));
        if next.is_err() {
            (self.rest, self.state) = (Bytes::new(), State::Failed);
        }
        Some(next)
    }
}

/// The source, and the position in it.
struct Input<R> {
    source: R,
    bytes: u64,
    piece_at: u64,
}

impl<R: Read> Input<R> {
    /// Reads the next piece and checks its hash. Returns its kind and its content.
    fn piece(&mut self, records: u64) -> Result<(u8, Bytes), BackupError> {
        let piece_at = self.bytes;
        self.piece_at = piece_at;
        let damaged = |what| BackupError::Damaged { what, piece_at };
        let mut piece = vec![0; PIECE_HEADER_BYTES];
        self.fill(&mut piece, 0, records)?;
        let length = (&piece[1..]).get_u32_le() as usize;
        if length > PIECE_BYTES_MAX {
            return Err(damaged("its length is wrong"));
        }
        piece.resize(PIECE_HEADER_BYTES + length + HASH_BYTES, 0);
        self.fill(&mut piece, PIECE_HEADER_BYTES, records)?;
        let mut piece = Bytes::from(piece);
        let hash = piece.split_off(PIECE_HEADER_BYTES + length);
        if hash != blake3::hash(&piece).as_bytes()[..] {
            return Err(damaged("its hash is wrong"));
        }
        let kind = piece.get_u8();
        Ok((kind, piece.slice(PIECE_HEADER_BYTES - 1..)))
    }

    /// Fills the rest of the buffer.
    fn fill(&mut self, buffer: &mut [u8], mut filled: usize, records: u64) -> Result<(), BackupError> {
        while filled < buffer.len() {
            match self.source.read(&mut buffer[filled..]) {
                Ok(0) => return Err(BackupError::Cut { bytes: self.bytes, records }),
                Ok(read) => {
                    filled += read;
                    self.bytes += read as u64;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}
