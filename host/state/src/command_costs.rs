//! Estimated costs of commands, based on the commands that this node has applied.
//!
//! The state machine records the fuel that each command uses, and the core looks up the estimate
//! before it proposes a write. The estimates differ between nodes. They influence when a write is
//! proposed, but never its result.

use bytes::Bytes;
use outboard_wire::limits::ENTRY_FUEL_MAX;
use outboard_wire::limits::writes::FUEL_PER_ARGUMENT_BYTE;
use std::sync::atomic::{AtomicU64, Ordering};

/// Number of slots for costs. Two commands whose names have the same hash share a slot.
const SLOTS: usize = 1 << 10;
/// Value of a slot without an estimate.
const UNKNOWN: u64 = 0;

/// Estimated fuel for each command name, without the fuel that depends on the length of the
/// arguments.
pub struct CommandCosts(Box<[AtomicU64]>);

impl Default for CommandCosts {
    fn default() -> CommandCosts {
        CommandCosts((0..SLOTS).map(|_| AtomicU64::new(UNKNOWN)).collect())
    }
}

impl CommandCosts {
    /// Records the fuel that a command has used. The estimate rises to a higher value at once, and
    /// falls to a lower one over a few dozen commands.
    pub fn record(&self, command: &[&[u8]], fuel: u64) {
        let fuel = fuel.saturating_sub(argument_fuel(command)).max(UNKNOWN + 1);
        let slot = self.slot(command);
        // Only the apply thread writes to the slots.
        let before = slot.load(Ordering::Relaxed);
        slot.store(fuel.max(before - before / 16), Ordering::Relaxed);
    }

    /// Estimates the fuel that a command will use. Returns `None` for a command that was never
    /// applied here.
    pub fn expected(&self, command: &[Bytes]) -> Option<u64> {
        let learned = self.slot(command).load(Ordering::Relaxed);
        (learned != UNKNOWN).then(|| learned.saturating_add(argument_fuel(command)).min(ENTRY_FUEL_MAX))
    }

    fn slot<A: AsRef<[u8]>>(&self, command: &[A]) -> &AtomicU64 {
        let name = outboard_wire::context::name(command);
        // FNV-1a. Upper and lower case are equal.
        let hash = name.iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(byte.to_ascii_uppercase())).wrapping_mul(0x0100_0000_01b3)
        });
        &self.0[(hash >> 32) as usize % SLOTS]
    }
}

fn argument_fuel<A: AsRef<[u8]>>(command: &[A]) -> u64 {
    command.iter().map(|argument| argument.as_ref().len() as u64).sum::<u64>() * FUEL_PER_ARGUMENT_BYTE
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_expected_cost_of_a_command_depends_on_its_recent_costs_and_its_length() {
        let costs = CommandCosts::default();
        let expected = |words: &[&'static [u8]]| {
            costs
                .expected(&words.iter().map(|word| Bytes::from_static(word)).collect::<Vec<Bytes>>())
                .expect("an estimate")
        };
        assert_eq!(costs.expected(&["KEYS".into()]), None, "there is no estimate yet");
        costs.record(&[b"keys", b"*"], 5_000_000);
        assert!((5_000_000..5_001_000).contains(&expected(&[b"KEYS", b"*"])));
        (0..200).for_each(|_| costs.record(&[b"KEYS", b"*"], 1_000));
        assert!(expected(&[b"KEYS", b"*"]) < 2_000, "the estimate falls");
        let long = vec![b'x'; 1 << 20];
        costs.record(&[b"SET", b"k", &long], 4_000_000);
        assert!(expected(&[b"SET", b"k", b"x"]) < 1_000, "a long value makes only itself expensive");
    }
}
