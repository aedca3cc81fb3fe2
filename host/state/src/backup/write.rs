//! Writes a backup piece by piece.

use super::piece::{Piece, length};
use super::{
    BackupInfo, END, ENGINE, INFO, MAGIC, PIECE_BYTES, RECORD_HEADER_BYTES, RECORDS, USER, Unread, VERSION,
    VERSION_WITH_TRAIL, VERSION_WITH_USERS, VERSION_WITHOUT_USERS,
};
use bytes::Bytes;
use outboard_store::RecordIter;
use outboard_wire::limits::RECORD_BYTES_MAX;
use std::io::Read;

/// Passes the bytes of a backup to `take`, in parts of at most one piece. Ends early if `take`
/// returns false. The error is the reason why the backup cannot be completed.
pub fn write(
    info: &BackupInfo,
    mut administration: Option<Unread>,
    mut engine: impl Read,
    records: RecordIter,
    mut take: impl FnMut(Bytes) -> bool,
) -> Result<(), String> {
    let mut begin = MAGIC.to_vec();
    let version = match administration.as_mut().map(Unread::has_returns) {
        Some(true) => VERSION,
        Some(false) => VERSION_WITH_TRAIL,
        None if info.redis_users.is_empty() => VERSION_WITHOUT_USERS,
        None => VERSION_WITH_USERS,
    };
    begin.push(version);
    let mut piece = Piece::new(INFO);
    piece.0 = postcard::to_extend(info, piece.0).map_err(|error| error.to_string())?;
    if version >= VERSION_WITH_USERS {
        let count = u32::try_from(info.redis_users.len()).map_err(|error| error.to_string())?;
        piece.0.extend_from_slice(&count.to_le_bytes());
    }
    if !take(begin.into()) || !take(piece.end()) {
        return Ok(());
    }
    for user in &info.redis_users {
        let mut piece = Piece::new(USER);
        piece.0 = postcard::to_extend(&user, piece.0).map_err(|error| error.to_string())?;
        if !take(piece.end()) {
            return Ok(());
        }
    }
    if let Some(administration) = administration
        && !administration.write(&mut take).map_err(|error| error.to_string())?
    {
        return Ok(());
    }
    loop {
        let mut piece = Piece::new(ENGINE);
        let read = engine.by_ref().take(PIECE_BYTES as u64).read_to_end(&mut piece.0);
        if read.map_err(|error| format!("cannot read the engine component: {error}"))? == 0 {
            break;
        }
        if !take(piece.end()) {
            return Ok(());
        }
    }
    let mut content = blake3::Hasher::new();
    let mut count = 0u64;
    let mut piece = Piece::new(RECORDS);
    for record in records {
        let (table, key, value) = record.map_err(|error| error.to_string())?;
        if key.len() + value.len() > RECORD_BYTES_MAX {
            return Err(format!("a record of table {table} has {} bytes", key.len() + value.len()));
        }
        let mut header = [0; RECORD_HEADER_BYTES];
        header[..4].copy_from_slice(&table.number().to_le_bytes());
        header[4..8].copy_from_slice(&length(&key));
        header[8..].copy_from_slice(&length(&value));
        piece.0.extend_from_slice(&header);
        piece.0.extend_from_slice(&key);
        piece.0.extend_from_slice(&value);
        count += 1;
        if piece.content().len() >= PIECE_BYTES {
            content.update(piece.content());
            if !take(std::mem::replace(&mut piece, Piece::new(RECORDS)).end()) {
                return Ok(());
            }
        }
    }
    if !piece.content().is_empty() {
        content.update(piece.content());
        if !take(piece.end()) {
            return Ok(());
        }
    }
    let mut end = Piece::new(END);
    end.0.extend_from_slice(&count.to_le_bytes());
    end.0.extend_from_slice(content.finalize().as_bytes());
    take(end.end());
    Ok(())
}
