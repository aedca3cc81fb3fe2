//! When this node last ran each command. An upgrade that removes a command in use is stopped.
//!
//! Commands are known by their names, so the times outlast a change of the engine. They are not
//! stored: after a restart, a node knows only the writes that it has applied again.

use outboard_raft::SplitMix64;
use outboard_sandbox::Component;
use outboard_wire::context::words;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Number of names that can be remembered: those of four engines of the largest size.
const SLOTS: usize = 4 << 10;
/// A name is in one of this many slots. If all are taken, it replaces the one that is unused for
/// longest.
const CHOICES: usize = 16;

/// The last calls. The threads that run commands share it.
pub struct Usage(Box<[Slot]>);

#[derive(Default)]
struct Slot {
    /// Hash of the command's name; 0 if the slot is free.
    name: AtomicU64,
    /// Log time of the call, in milliseconds since 1970.
    time_ms: AtomicU64,
}

impl Default for Usage {
    fn default() -> Usage {
        Usage(std::iter::repeat_with(Slot::default).take(SLOTS + CHOICES).collect())
    }
}

impl Usage {
    /// Records a call, unless the engine does not have the command.
    pub fn record(&self, component: &Component, command: &[&[u8]], time_ms: u64) {
        if let Some(spec) = component.find_in_engine(words(command)) {
            self.record_name(&spec.name, time_ms);
        }
    }

    /// Records a call of the command with this name in a manifest.
    pub(crate) fn record_name(&self, name: &str, time_ms: u64) {
        let (hash, slots) = self.slots(name);
        let slot = slots.iter().find(|slot| slot.name.load(Relaxed) == hash).unwrap_or_else(|| {
            let oldest = slots.iter().min_by_key(|slot| slot.time_ms.load(Relaxed)).expect("there are choices");
            oldest.name.store(hash, Relaxed);
            oldest
        });
        // Most calls only read the slot, which keeps it in the caches of all processors.
        if slot.time_ms.load(Relaxed) != time_ms {
            slot.time_ms.store(time_ms, Relaxed);
        }
    }

    /// Log time of the last call of the command with this name in a manifest.
    pub fn last_call_ms(&self, name: &str) -> Option<u64> {
        let (hash, slots) = self.slots(name);
        slots.iter().find(|slot| slot.name.load(Relaxed) == hash).map(|slot| slot.time_ms.load(Relaxed))
    }

    fn slots(&self, name: &str) -> (u64, &[Slot]) {
        // FNV-1a alone would give similar names the same slots.
        let mix = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        let hash = SplitMix64::mix(name.bytes().fold(0xcbf2_9ce4_8422_2325, mix)).max(1);
        (hash, &self.0[hash as usize % SLOTS..][..CHOICES])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_of_the_largest_engine_keeps_its_own_time() {
        let usage = Usage::default();
        let name = |number: u64| format!("COMMAND{number}");
        (1..=1024).for_each(|number| usage.record_name(&name(number), number));
        assert!((1..=1024).all(|number| usage.last_call_ms(&name(number)) == Some(number)));
        assert_eq!(usage.last_call_ms("APPEND"), None);
        (2_000..50_000).for_each(|number| usage.record_name(&name(number), number));
        assert_eq!(usage.last_call_ms(&name(49_999)), Some(49_999), "the oldest names make room");
    }
}
