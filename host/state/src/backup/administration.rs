//! The part of a backup that has the cluster's limits, its audit trail, and its table of returns.

use super::piece::{Piece, Pieces};
use super::{AUDIT_RECORD, BackupError, LIMITS, RETURN_RECORD, RETURNS_END};
use crate::control::returns::{RETURNS, are_loadable};
use crate::control::{AppliedState, audit};
use bytes::Bytes;
use outboard_store::{KEY_BYTES_MAX, RangeIter, StoreError, View};
use outboard_wire::audit::Record;
use outboard_wire::entry_limits::Limit;
use serde::Serialize;
use std::io::Read;
use std::iter::Peekable;
use std::sync::Arc;

/// No cluster has a larger trail or a larger record, in bytes, or a record with a higher number.
const TRAIL_BYTES_MAX: usize = 128 << 20;
const RECORD_BYTES_MAX: usize = 64 << 10;
const NUMBER_MAX: u64 = 1 << 53;

/// The records of an audit trail while they are read from the tables.
pub type Trail = Box<dyn Iterator<Item = Result<Record, StoreError>> + Send>;

/// An [`Administration`] while it is read from the tables.
pub type Unread = Administration<Trail, Peekable<RangeIter>>;

/// What a backup has of the control state, besides the Redis users.
#[derive(Clone, Eq, PartialEq, Debug, Default)]
pub struct Administration<T = Vec<Record>, R = Vec<(Bytes, Bytes)>> {
    /// The limits that admins have chosen.
    pub limits: Vec<(Limit, u64)>,
    /// The audit trail, oldest first.
    pub trail: T,
    /// The records in the table of returns.
    pub returns: R,
}

impl Unread {
    /// Begins to read a state.
    pub fn of(state: &AppliedState, view: Arc<dyn View>) -> Self {
        let returns = view.clone().range(RETURNS, b"", None, false).peekable();
        Administration { limits: state.allowance.chosen(), trail: Box::new(audit::all(view)), returns }
    }

    pub(super) fn has_returns(&mut self) -> bool {
        self.returns.peek().is_some()
    }

    /// Passes the pieces to `take`, and returns whether it wants more.
    pub(super) fn write(self, mut take: impl FnMut(Bytes) -> bool) -> Result<bool, StoreError> {
        let mut count = 0_u64;
        for record in self.trail {
            if !take(piece(AUDIT_RECORD, &record?)) {
                return Ok(false);
            }
            count += 1;
        }
        if !take(piece(LIMITS, &(count, self.limits))) {
            return Ok(false);
        }
        count = 0;
        for record in self.returns {
            if !take(piece(RETURN_RECORD, &record?)) {
                return Ok(false);
            }
            count += 1;
        }
        Ok(count == 0 || take(piece(RETURNS_END, &count)))
    }
}

fn piece(kind: u8, content: &impl Serialize) -> Bytes {
    Piece::of(kind, &postcard::to_stdvec(content).expect("postcard can encode limits and records"))
}

pub(super) fn read<R: Read>(pieces: &mut Pieces<R>) -> Result<Administration, BackupError> {
    let mut trail: Vec<Record> = Vec::new();
    let mut total = 0;
    let (kind, content) = loop {
        let (kind, content) = pieces.require()?;
        if kind != AUDIT_RECORD {
            break (kind, content);
        }
        total += content.len() + size_of::<Record>();
        let fits = content.len() <= RECORD_BYTES_MAX && total <= TRAIL_BYTES_MAX;
        let numbers = trail.last().map_or(1, |last| last.number + 1)..NUMBER_MAX;
        match postcard::take_from_bytes::<Record>(&content) {
            Ok((record, [])) if fits && numbers.contains(&record.number) => trail.push(record),
            Ok(_) | Err(_) => return Err(pieces.damaged("the audit trail is malformed, too large, or not sorted")),
        }
    };
    let is_valid = |(limit, value): &(Limit, u64)| limit.range().contains(value);
    match postcard::take_from_bytes::<(u64, Vec<(Limit, u64)>)>(&content) {
        Ok(((count, limits), [])) if kind == LIMITS && count == trail.len() as u64 && limits.iter().all(is_valid) => {
            Ok(Administration { limits, trail, returns: Vec::new() })
        }
        Ok(_) | Err(_) => Err(pieces.damaged("the limits or the number of audit records are wrong")),
    }
}

pub(super) fn read_returns<R: Read>(pieces: &mut Pieces<R>) -> Result<Vec<(Bytes, Bytes)>, BackupError> {
    let mut records: Vec<(Bytes, Bytes)> = Vec::new();
    loop {
        let (kind, content) = pieces.require()?;
        if kind == RETURNS_END && postcard::take_from_bytes(&content) == Ok((records.len() as u64, &[][..])) {
            return are_loadable(&records).then_some(records).ok_or_else(|| pieces.damaged("a return is malformed"));
        }
        let is_next = |key: &Bytes| key.len() <= KEY_BYTES_MAX && records.last().is_none_or(|(last, _)| last < key);
        let fits = content.len() <= outboard_wire::limits::RECORD_BYTES_MAX;
        match postcard::take_from_bytes::<(Bytes, Bytes)>(&content) {
            Ok((record, [])) if kind == RETURN_RECORD && fits && is_next(&record.0) => records.push(record),
            Ok(_) | Err(_) => return Err(pieces.damaged("the returns are malformed, incomplete, or not sorted")),
        }
    }
}
