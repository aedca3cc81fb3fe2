//! The time that entries have lately taken beyond what their leader had expected.
//!
//! The leader bounds the work in the log by estimates, and the same command with other arguments can cost
//! a thousand times more. Once such *overruns* add up, the writes behind them are deferred. The leader then
//! proposes them again in turns, with what it has learnt.

use super::{HEAD, decode_record, encode_record, put_record};
use outboard_store::{StoreError, Transaction};
use outboard_wire::limits::writes::{OVERRUN_FUEL_MAX, OVERRUN_FUEL_PER_MS};
use serde::{Deserialize, Serialize};

/// The key in [`HEAD`]. It must sort behind that of the origin, which a snapshot sends first.
const KEY: &[u8] = b"overruns";
/// An entry with an overrun runs up to this many times, because it is measured.
const RUNS: u64 = 3;
/// What the fresh instance for that costs.
const INSTANCE_FUEL: u64 = 3_000_000;

/// The record, which only entries with an overrun read.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Overruns {
    pub(super) fuel: u64,
    /// The log's time at the last overrun, in milliseconds since 1970.
    pub(super) time_ms: u64,
}

/// Counts an entry that has needed this much fuel. Returns whether the next writes have to be deferred.
pub(crate) fn add(fuel: u64, time_ms: u64, txn: &mut Transaction) -> Result<bool, StoreError> {
    let before: Overruns = txn.get(HEAD, KEY)?.map_or(Ok(Overruns::default()), |it| decode_record("overruns", &it))?;
    let forgiven = time_ms.saturating_sub(before.time_ms).saturating_mul(OVERRUN_FUEL_PER_MS);
    let fuel = before.fuel.saturating_sub(forgiven) + RUNS * fuel + INSTANCE_FUEL;
    let is_too_much = fuel > OVERRUN_FUEL_MAX;
    put_record(txn, HEAD, KEY, encode_record(&Overruns { fuel: if is_too_much { 0 } else { fuel }, time_ms }))?;
    Ok(is_too_much)
}
