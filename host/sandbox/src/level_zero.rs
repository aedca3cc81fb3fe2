//! The prices and limits for log entries of format level 0, those of the first release.
//!
//! Some nodes have applied such an entry with that release, and others apply it with this one. It
//! must have the same outcome on all of them, so these values never change. Besides, each command
//! of a transaction has the whole fuel.

use crate::limits::Limits;

/// Maximum size of the writes of an entry, in bytes.
const WRITE_BYTES_MAX: usize = 64 << 20;
/// Size of the replies of an entry at which it ends, in bytes. The caller has a lower limit for
/// transactions.
const REPLIES_BYTES_MAX: usize = 16 << 20;
/// The price of every host call, and of each record that a scan returns.
const CALL_FUEL: u64 = 50;
/// Number of bytes that are copied for one unit of fuel.
const BYTES_PER_FUEL: u64 = 8;
/// Number of bytes that cost as much as a record of a scan.
pub(crate) const RECORD_BYTES: usize = (CALL_FUEL * BYTES_PER_FUEL) as usize;

/// The price of a host call that copies so many bytes.
pub(crate) fn price(bytes: usize) -> u64 {
    CALL_FUEL + u64::try_from(bytes).unwrap_or(u64::MAX) / BYTES_PER_FUEL
}

/// Replaces the limits that decide the outcome of an entry.
pub(crate) fn limits(usual: &Limits) -> Limits {
    Limits {
        apply_fuel: 200_000_000,
        open_fuel: 20_000_000_000,
        memory_bytes_max: 256 << 20,
        reply_bytes_max: 16 << 20,
        write_bytes_max: WRITE_BYTES_MAX,
        entry_reply_bytes_max: REPLIES_BYTES_MAX,
        ..usual.clone()
    }
}
