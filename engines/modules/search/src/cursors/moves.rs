//! The writes that open, advance and remove cursors. Clients neither see nor send them.

use outboard_sdk::rows::Encoding;
use outboard_sdk::{Error, Field, ReadAccess, Result, Store, Value, command};

use super::stored::{Cursors, Head};
use crate::catalog;

pub(super) const COMMAND: &str = "HOUSEKEEPING.FT.CURSOR-MOVE";
const SWEEP: &str = "HOUSEKEEPING.FT.CURSOR-SWEEP";

const NOT_FOR_CLIENTS: Error = Error::constant("ERR only FT.AGGREGATE and FT.CURSOR can move a cursor");

/// What a read has asked for.
#[derive(Field)]
pub(super) struct Move {
    pub(super) base: u64,
    pub(super) change: Change,
}

#[derive(Field)]
pub(super) enum Change {
    /// It is followed by the request and by the chunks of the buffer.
    Open { mark: Option<u64>, head: Head },
    /// It is followed by the chunks of a new buffer, if there is one.
    Advance(Head),
    /// With a number of moves, the cursor must still stand there.
    Close { moves: Option<u64> },
    /// The read only wants to be repeated.
    Nothing,
}

/// HOUSEKEEPING.FT.CURSOR-MOVE index move [record ...] -- commits a page; false if the read that has
/// computed it is outdated.
#[command(write, name = "HOUSEKEEPING.FT.CURSOR-MOVE")]
pub(crate) fn apply(store: &mut Store, name: Value, step: Value, records: Vec<Vec<u8>>) -> Result<bool> {
    let step = Move::read(&mut &step[..], Encoding::Compact).filter(|_| store.context().has_waited);
    let Move { base, change } = step.ok_or(NOT_FOR_CLIENTS)?;
    let Some(index) = catalog::get(&store.view(), &name) else { return Ok(false) };
    let cursors = Cursors::of(&index);
    let old = cursors.head(&store.view(), base);
    match change {
        Change::Open { mark, mut head } => {
            let current_mark = cursors.mark(&store.view());
            if current_mark.is_none() {
                // Without a mark, nothing tells whether the index was rebuilt since the read.
                cursors.put_mark(store);
                return Ok(false);
            }
            if mark != current_mark || old.is_some() {
                return Ok(false);
            }
            let (request, chunks) = records.split_first().ok_or(NOT_FOR_CLIENTS)?;
            cursors.check_room(&store.view())?;
            cursors.put_request(store, base, request);
            cursors.replace_buffer(store, base, &mut head, chunks);
            keep_alive(store, cursors, base, head);
            remove_expired(store, cursors, &name)?;
        }
        Change::Advance(mut head) => {
            if old.is_none_or(|old| old.moves + 1 != head.moves) {
                return Ok(false);
            }
            if !records.is_empty() {
                cursors.replace_buffer(store, base, &mut head, &records);
            }
            keep_alive(store, cursors, base, head);
        }
        Change::Close { moves } => {
            let Some(old) = old.filter(|old| moves.is_none_or(|moves| moves == old.moves)) else { return Ok(false) };
            cursors.remove(store, base, &old);
            remove_expired(store, cursors, &name)?;
        }
        Change::Nothing => return Ok(false),
    }
    Ok(true)
}

/// HOUSEKEEPING.FT.CURSOR-SWEEP index -- removes the cursors that have been idle for too long.
#[command(write, frees, name = "HOUSEKEEPING.FT.CURSOR-SWEEP")]
pub(crate) fn sweep(store: &mut Store, name: Value) -> Result<()> {
    match catalog::get(&store.view(), &name) {
        Some(index) => remove_expired(store, Cursors::of(&index), &name),
        None => Ok(()),
    }
}

fn keep_alive(store: &mut Store<'_>, cursors: Cursors, base: u64, head: Head) {
    let expires_ms = store.now_ms().saturating_add(head.idle_ms);
    cursors.put_head(store, base, &Head { expires_ms, ..head });
}

/// Removes the expired cursors of an index, and sets its timer to the next expiry.
fn remove_expired(store: &mut Store<'_>, cursors: Cursors, name: &[u8]) -> Result<()> {
    let mut expiries = Vec::new();
    for (base, head) in cursors.heads(&store.view()) {
        if head.expires_ms <= store.now_ms() {
            cursors.remove(store, base, &head);
        } else {
            expiries.push(head.expires_ms);
        }
    }
    let timer = ("cursors", name);
    match expiries.into_iter().min() {
        Some(first_ms) => store.schedule_shared(timer, first_ms, (SWEEP, name))?,
        None => _ = store.cancel_timer(timer),
    }
    Ok(())
}
