//! Reads and checks a backup.

use super::piece::Pieces;
use super::{
    Administration, BackupError, BackupInfo, END, ENGINE, INFO, MAGIC, PIECE_BYTES_MAX, RECORDS, USER, VERSION,
    VERSION_WITH_TRAIL, VERSION_WITH_USERS, VERSION_WITHOUT_USERS, administration,
};
use bytes::{Buf, Bytes};
use outboard_store::{KEY_BYTES_MAX, Table};
use outboard_wire::limits::COMPONENT_BYTES_MAX;
use outboard_wire::limits::redis::{STORED_USER_BYTES_MAX, STORED_USERS_BYTES_MAX, USERS_MAX};
use std::collections::BTreeMap;
use std::io::Read;

/// Reads the records of a backup. It checks every piece before it returns a record from it, and the
/// whole backup before it ends, so the last item is an error if anything is missing or wrong.
pub struct BackupReader<R> {
    pieces: Pieces<R>,
    info: BackupInfo,
    administration: Administration,
    engine: Vec<u8>,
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
    pub fn open(source: R) -> Result<BackupReader<R>, BackupError> {
        let mut pieces = Pieces::new(source, PIECE_BYTES_MAX);
        let version = pieces.read_magic(MAGIC, VERSION_WITHOUT_USERS..=VERSION)?;
        let (kind, content) = pieces.require()?;
        let (mut info, users): (BackupInfo, u32) = match (postcard::take_from_bytes(&content), kind, version) {
            (Ok((info, [])), INFO, VERSION_WITHOUT_USERS) => (info, 0),
            (Ok((info, &[a, b, c, d])), INFO, VERSION_WITH_USERS..) => (info, u32::from_le_bytes([a, b, c, d])),
            _ => return Err(pieces.damaged("the description cannot be decoded")),
        };
        info.redis_users = read_users(&mut pieces, users)?;
        let mut administration =
            if version >= VERSION_WITH_TRAIL { administration::read(&mut pieces)? } else { Administration::default() };
        if version == VERSION {
            administration.returns = administration::read_returns(&mut pieces)?;
        }
        let mut reader = BackupReader {
            pieces,
            info,
            administration,
            engine: Vec::new(),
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

    /// The limits, the audit trail and the returns, as far as the version of the backup has them.
    pub fn administration(&self) -> &Administration {
        &self.administration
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
        BackupSummary { info: self.info, records: self.records, bytes: self.pieces.bytes, content_hash }
    }

    /// Reads pieces until there is a record to return, or until the end of the backup.
    fn advance(&mut self) -> Result<(), BackupError> {
        while self.rest.is_empty() && self.state == State::Reading {
            let (kind, mut content) = match self.pieces.require() {
                Err(BackupError::Cut { bytes, .. }) => return Err(BackupError::Cut { bytes, records: self.records }),
                read => read?,
            };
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
                    if self.pieces.source.read(&mut [0])? != 0 {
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
        self.pieces.damaged(what)
    }
}

/// Reads this many Redis users, within the limits that a cluster has for them.
fn read_users<R: Read>(pieces: &mut Pieces<R>, count: u32) -> Result<BTreeMap<String, String>, BackupError> {
    let mut users = BTreeMap::<String, String>::new();
    let mut total = 0;
    for _ in 0..count {
        let (kind, content) = pieces.require()?;
        let (Ok(((name, definition), [])), USER) = (postcard::take_from_bytes::<(String, String)>(&content), kind)
        else {
            return Err(pieces.damaged("a Redis user cannot be decoded"));
        };
        let bytes = name.len() + definition.len();
        total += bytes;
        let fits = bytes <= STORED_USER_BYTES_MAX && total <= STORED_USERS_BYTES_MAX && users.len() < USERS_MAX;
        if !fits || name.as_str() <= users.last_key_value().map_or("", |(last, _)| last) {
            return Err(pieces.damaged("the Redis users are too large, or not sorted"));
        }
        users.insert(name, definition);
    }
    Ok(users)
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
