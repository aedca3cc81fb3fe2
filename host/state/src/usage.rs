//! When this node last ran each command. An upgrade that removes a command in use is stopped.
//!
//! Commands are known by their names, so the times outlast a change of the engine. They also
//! outlast a restart: a node saves the first call of a command in every ten seconds, before it
//! replies (`node/src/data_dir/last_calls.rs`). They are not replicated state.

use outboard_raft::SplitMix64;
use outboard_sandbox::Component;
use outboard_wire::adapter::is_spelled_as_incidental;
use outboard_wire::invocation::Invocation;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Number of names that can be remembered: those of four engines of the largest size.
const SLOTS: usize = 4 << 10;
/// A name is in one of this many slots. If all are taken, it replaces the one that is unused for
/// longest.
const CHOICES: usize = 16;

/// The first call of a command in each such period is saved, in milliseconds.
const SAVE_EVERY_MS: u64 = 10_000;

/// Number of places for saved calls.
pub const PLACES: usize = SLOTS + CHOICES;

/// The last calls. The threads that run commands share it.
pub struct Usage {
    slots: Box<[Slot]>,
    save: OnceLock<Save>,
}

/// Saves a call in one of the [`PLACES`], instead of the one that was there.
pub type Save = Box<dyn Fn(usize, LastCall) + Send + Sync>;

/// A call of a command.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct LastCall {
    /// Hash of the command's name. It is stored, so it is the same in all releases.
    pub name: u64,
    /// Log time of the call, in milliseconds since 1970.
    pub time_ms: u64,
}

#[derive(Default)]
struct Slot {
    /// Hash of the command's name; 0 if the slot is free.
    name: AtomicU64,
    /// Log time of the call, in milliseconds since 1970.
    time_ms: AtomicU64,
}

impl Default for Usage {
    fn default() -> Usage {
        Usage { slots: std::iter::repeat_with(Slot::default).take(PLACES).collect(), save: OnceLock::new() }
    }
}

impl Usage {
    /// Adds the calls that were saved before a restart, and saves them and all later ones.
    pub fn restore(&self, saved: impl IntoIterator<Item = LastCall>, save: Save) {
        saved.into_iter().filter(|call| self.time_ms(call.name) < Some(call.time_ms)).for_each(|call| self.add(call));
        for (place, slot) in self.slots.iter().enumerate() {
            let call = LastCall { name: slot.name.load(Relaxed), time_ms: slot.time_ms.load(Relaxed) };
            if call.name != 0 {
                save(place, call);
            }
        }
        assert!(self.save.set(save).is_ok(), "calls are restored once");
    }

    /// Records a read, unless the engine does not have the command, or an earlier release has marked
    /// it as incidental.
    pub fn record(&self, component: &Component, command: Invocation<'_>, time_ms: u64) {
        if let Some(name) = recorded_name(component, command) {
            self.record_name(name, time_ms);
        }
    }

    /// Like [`Usage::record`], but does nothing and returns false if the call would have to be saved.
    pub fn try_record(&self, component: &Component, command: Invocation<'_>, time_ms: u64) -> bool {
        recorded_name(component, command).is_none_or(|name| self.try_record_name(name, time_ms))
    }

    fn try_record_name(&self, name: &str, time_ms: u64) -> bool {
        let Some(place) = self.place(hash(name)) else { return false };
        let slot = &self.slots[place].time_ms;
        let before_ms = slot.load(Relaxed);
        let is_saved = before_ms / SAVE_EVERY_MS == time_ms / SAVE_EVERY_MS;
        if is_saved && before_ms != time_ms {
            slot.store(time_ms, Relaxed);
        }
        is_saved
    }

    /// Records a call of the command with this name in a manifest.
    pub(crate) fn record_name(&self, name: &str, time_ms: u64) {
        self.add(LastCall { name: hash(name), time_ms });
    }

    fn add(&self, call: LastCall) {
        let place = self.place(call.name).unwrap_or_else(|| {
            let oldest = choices(call.name).min_by_key(|place| self.slots[*place].time_ms.load(Relaxed));
            let oldest = oldest.expect("there are choices");
            self.slots[oldest].name.store(call.name, Relaxed);
            self.slots[oldest].time_ms.store(0, Relaxed);
            oldest
        });
        // Most calls only read the slot, which keeps it in the caches of all processors.
        let before_ms = self.slots[place].time_ms.load(Relaxed);
        if before_ms != call.time_ms {
            self.slots[place].time_ms.store(call.time_ms, Relaxed);
            if let Some(save) = self.save.get().filter(|_| before_ms / SAVE_EVERY_MS != call.time_ms / SAVE_EVERY_MS) {
                save(place, call);
            }
        }
    }

    /// Log time of the last call of the command with this name in a manifest.
    pub fn last_call_ms(&self, name: &str) -> Option<u64> {
        self.time_ms(hash(name))
    }

    fn time_ms(&self, name: u64) -> Option<u64> {
        self.place(name).map(|place| self.slots[place].time_ms.load(Relaxed))
    }

    fn place(&self, name: u64) -> Option<usize> {
        choices(name).find(|place| self.slots[*place].name.load(Relaxed) == name)
    }
}

fn recorded_name<'a>(component: &'a Component, command: Invocation<'_>) -> Option<&'a str> {
    let spec = component.find_in_engine(command.words).filter(|_| !is_spelled_as_incidental(command.name()))?;
    Some(&spec.name)
}

fn hash(name: &str) -> u64 {
    // FNV-1a alone would give similar names the same slots.
    let mix = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    SplitMix64::mix(name.bytes().fold(0xcbf2_9ce4_8422_2325, mix)).max(1)
}

/// The slots in which the name with this hash can be.
fn choices(name: u64) -> std::ops::Range<usize> {
    let first = name as usize % SLOTS;
    first..first + CHOICES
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

    #[test]
    fn a_busy_command_is_saved_once_in_a_period_and_the_latest_call_is_restored() {
        let (sender, saves) = std::sync::mpsc::channel();
        let usage = Usage::default();
        usage.restore([], Box::new(move |_, call| sender.send(call).expect("the test receives")));
        let mut refused = Vec::new();
        for time_ms in SAVE_EVERY_MS + 7..3 * SAVE_EVERY_MS {
            refused.extend((!usage.try_record_name("GET", time_ms)).then_some(time_ms));
            usage.record_name("GET", time_ms);
        }
        assert_eq!(refused, [SAVE_EVERY_MS + 7, 2 * SAVE_EVERY_MS]);
        let saved: Vec<LastCall> = saves.try_iter().collect();
        assert_eq!(Vec::from_iter(saved.iter().map(|call| call.time_ms)), [SAVE_EVERY_MS + 7, 2 * SAVE_EVERY_MS]);
        let restarted = Usage::default();
        restarted.restore(saved.into_iter().rev(), Box::new(|_, _| ()));
        assert_eq!(["GET", "SET"].map(|name| restarted.last_call_ms(name)), [Some(2 * SAVE_EVERY_MS), None]);
    }
}
