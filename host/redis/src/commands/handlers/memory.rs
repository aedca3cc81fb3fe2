//! MEMORY STATS: those numbers of Redis that a node measures. The data is on disk, so there are
//! none about the size of the data set.

use super::info::{resident_bytes, system_bytes};
use crate::commands::context::call::Call;
use crate::commands::context::expected::ReplyKind;
use crate::replies::admission::Concurrency;
use bytes::Bytes;
use outboard_resp::Writer;

/// Answers MEMORY STATS. Another task gets the number of keys from the engine.
pub(crate) fn start(call: &mut Call<'_>, _: Vec<Bytes>) {
    call.listener.jobs.key_counts.push(call.expect(ReplyKind::MemoryStats, Concurrency::Alone, 0));
}

/// Answers MEMORY STATS in a transaction, where it cannot wait for the number of keys.
pub(crate) fn without_keys(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    write_stats(call.listener.held_bytes(), None, writer);
}

/// `held_bytes` is the memory of all connections.
pub(crate) fn write_stats(held_bytes: usize, keys: Option<u64>, writer: &mut Writer<'_>) {
    let resident = resident_bytes();
    let numbers = [
        ("peak.allocated", system_bytes("/proc/self/status", "VmHWM:").map(|peak| peak.max(resident))),
        ("total.allocated", Some(resident)),
        ("clients.normal", Some(held_bytes as u64)),
        ("keys.count", keys),
    ];
    writer.map(numbers.iter().filter(|(_, number)| number.is_some()).count());
    for (name, number) in numbers.into_iter().filter_map(|(name, number)| Some((name, number?))) {
        writer.bulk(name);
        writer.integer(number.cast_signed());
    }
}
