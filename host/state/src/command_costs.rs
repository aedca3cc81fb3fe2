//! Estimated costs of commands, based on the commands that this node has applied.
//!
//! The state machine records the fuel that each command uses, and the core looks up the estimate
//! before it proposes a write. The estimates differ between nodes. They influence when a write runs,
//! but never its result.

use outboard_raft::SplitMix64;
use outboard_wire::invocation::{Invocation, OwnedInvocation};
use outboard_wire::limits::ENTRY_FUEL_MAX;
use outboard_wire::limits::writes::{FUEL_PER_ARGUMENT_BYTE, HEADROOM_FUEL_MAX};
use outboard_wire::script_reads::unmarked;
use std::sync::atomic::{AtomicU64, Ordering};

/// Number of slots for the costs of commands. Two whose names have the same hash share a slot.
const SLOTS: usize = 1 << 10;
/// Number of slots for the costs of scripts. Of two with the same slot, only the later is known.
const SCRIPT_SLOTS: usize = 1 << 12;
/// Value of a slot without an estimate.
const UNKNOWN: u64 = 0;
/// A title has at most this many bytes of a name or a SHA.
const TITLE_WORD_BYTES: usize = 64;

/// What an estimate belongs to.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Debug)]
pub enum CostKey {
    /// The hash of a command's name.
    Command(u64),
    /// The hash of a script's source or SHA, of a function's name, or of the code of libraries.
    Script(u64),
}

impl CostKey {
    /// The key of a command.
    pub fn of<A: AsRef<[u8]>>(command: Invocation<'_, A>) -> CostKey {
        script(command.words)
            .map_or_else(|| CostKey::Command(hash(command.name())), |script| CostKey::Script(hash(script)))
    }

    /// The key of a transaction: that of its last script, because a script that may never end
    /// matters most.
    pub fn of_transaction(commands: &[OwnedInvocation]) -> CostKey {
        let last = commands.iter().rev().find_map(|command| script(&command.words));
        last.map_or(CostKey::Command(hash(b"EXEC")), |script| CostKey::Script(hash(script)))
    }
}

/// What a write will cost, as far as the latest ones with the same commands tell.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct Estimate {
    /// The fuel that it probably needs.
    pub usual: u64,
    /// The fuel that its entry is told to expect. This is more if a few calls have lately needed more,
    /// because an entry that needs far more than that takes several runs.
    pub expected: u64,
}

impl Estimate {
    /// The estimate for commands whose cost does not vary.
    pub fn exactly(fuel: u64) -> Estimate {
        Estimate { usual: fuel, expected: fuel }
    }

    /// The estimate for both writes in one entry.
    pub fn plus(self, other: Estimate) -> Estimate {
        let sum = |one: u64, other: u64| one.saturating_add(other).min(ENTRY_FUEL_MAX);
        Estimate { usual: sum(self.usual, other.usual), expected: sum(self.expected, other.expected) }
    }
}

/// The content of a slot: two averages that rise at once. The first falls over a few dozen commands, and
/// the second over a few thousand.
#[derive(Copy, Clone)]
struct Recent(u64);

impl Recent {
    fn usual(self) -> u64 {
        self.0 & u64::from(u32::MAX)
    }

    fn peak(self) -> u64 {
        self.0 >> 32
    }

    fn after(self, fuel: u64) -> Recent {
        let (usual, peak) = (self.usual(), self.peak());
        Recent(fuel.max(usual - usual / 16) | fuel.max(peak - peak / 1_024) << 32)
    }
}

/// Estimated fuel for each command name and each script, without the fuel that depends on the length
/// of the arguments.
pub struct CommandCosts {
    /// The slot of `EVAL` or `EVALSHA` has the costs of scripts that ran for the first time.
    commands: Box<[AtomicU64]>,
    /// The hash of a script, and its costs.
    scripts: Box<[[AtomicU64; 2]]>,
}

impl Default for CommandCosts {
    fn default() -> CommandCosts {
        CommandCosts {
            commands: (0..SLOTS).map(|_| AtomicU64::new(UNKNOWN)).collect(),
            scripts: (0..SCRIPT_SLOTS).map(|_| Default::default()).collect(),
        }
    }
}

impl CommandCosts {
    /// Records the fuel that a command has used.
    pub fn record(&self, command: Invocation<'_>, fuel: u64) {
        let fuel = fuel.saturating_sub(argument_fuel(command)).clamp(UNKNOWN + 1, u32::MAX.into());
        // Only the apply thread writes to the slots.
        let learn =
            |slot: &AtomicU64| slot.store(Recent(slot.load(Ordering::Relaxed)).after(fuel).0, Ordering::Relaxed);
        if let Some(hash) = script(command.words).map(hash) {
            let [owner, cost] = &self.scripts[slot(hash, SCRIPT_SLOTS)];
            if owner.load(Ordering::Relaxed) == hash {
                return learn(cost);
            }
            cost.store(Recent(UNKNOWN).after(fuel).0, Ordering::Relaxed);
            owner.store(hash, Ordering::Relaxed);
        }
        learn(&self.commands[slot(hash(command.name()), SLOTS)]);
    }

    /// Estimates the fuel that a command will use. A new script counts as much as other new ones.
    /// Returns `None` for a command that was never applied here.
    pub fn estimate<A: AsRef<[u8]>>(&self, command: Invocation<'_, A>) -> Option<Estimate> {
        let of_script = script(command.words).and_then(|script| self.recent(CostKey::Script(hash(script))));
        let recent = of_script.or_else(|| self.recent(CostKey::Command(hash(command.name()))))?;
        let expected = recent.usual().max((recent.peak() / 4 * 3).min(HEADROOM_FUEL_MAX));
        Some(Estimate { usual: recent.usual(), expected }.plus(Estimate::exactly(argument_fuel(command))))
    }

    /// The fuel that a command or script has used recently, if this node has applied it.
    pub fn learned(&self, key: CostKey) -> Option<u64> {
        self.recent(key).map(Recent::usual)
    }

    fn recent(&self, key: CostKey) -> Option<Recent> {
        let cost = match key {
            CostKey::Command(hash) => &self.commands[slot(hash, SLOTS)],
            CostKey::Script(hash) => {
                let [owner, cost] = &self.scripts[slot(hash, SCRIPT_SLOTS)];
                (owner.load(Ordering::Relaxed) == hash).then_some(cost)?
            }
        };
        Some(cost.load(Ordering::Relaxed)).filter(|recent| *recent != UNKNOWN).map(Recent)
    }
}

/// Names a command for an operator, with the SHA of its script or the name of its function, but
/// without any of its data.
pub fn title<A: AsRef<[u8]>>(command: Invocation<'_, A>) -> String {
    let shown = |word: &[u8]| word[..word.len().min(TITLE_WORD_BYTES)].escape_ascii().to_string();
    let name = shown(&command.name().to_ascii_uppercase());
    match (name.strip_suffix("_RO").unwrap_or(&name), command.words.get(1).map(|word| unmarked(word.as_ref()))) {
        ("EVAL", Some(source)) => format!("{name} {}", sha1_smol::Sha1::from(source).digest()),
        ("EVALSHA" | "FCALL", Some(script)) => format!("{name} {}", shown(script)),
        _ => name,
    }
}

/// The word that tells which Lua code a write runs. Loading a library runs its code.
fn script<A: AsRef<[u8]>>(words: &[A]) -> Option<&[u8]> {
    let is = |word: &A, wanted: &[u8]| word.as_ref().eq_ignore_ascii_case(wanted);
    let script = match words {
        [name, script, ..] if is(name, b"EVALSHA") || is(name, b"EVAL") || is(name, b"FCALL") => script,
        [name, verb, .., code] if is(name, b"FUNCTION") && is(verb, b"LOAD") => code,
        [name, verb, payload, ..] if is(name, b"FUNCTION") && is(verb, b"RESTORE") => payload,
        _ => return None,
    };
    Some(script.as_ref())
}

/// A hash that ignores the case of letters, and takes eight bytes at a time.
fn hash(bytes: &[u8]) -> u64 {
    bytes.chunks(8).fold(bytes.len() as u64, |hash, chunk| {
        let mut word = [0; 8];
        word[..chunk.len()].copy_from_slice(chunk);
        SplitMix64::mix(hash ^ (u64::from_le_bytes(word) | 0x2020_2020_2020_2020))
    })
}

fn slot(hash: u64, slots: usize) -> usize {
    (hash >> 32) as usize % slots
}

fn argument_fuel<A: AsRef<[u8]>>(command: Invocation<'_, A>) -> u64 {
    command.lengths().sum::<usize>() as u64 * FUEL_PER_ARGUMENT_BYTE
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_expected_cost_of_a_command_depends_on_its_recent_costs_and_its_length() {
        let costs = CommandCosts::default();
        let expected = |words: &[&[u8]]| costs.estimate(Invocation::plain(words)).expect("an estimate").usual;
        assert_eq!(costs.estimate(Invocation::plain(&["KEYS"])), None, "there is no estimate yet");
        costs.record(Invocation::plain(&[b"keys", b"*"]), 5_000_000);
        assert!((5_000_000..5_001_000).contains(&expected(&[b"KEYS", b"*"])));
        (0..200).for_each(|_| costs.record(Invocation::plain(&[b"KEYS", b"*"]), 1_000));
        assert!(expected(&[b"KEYS", b"*"]) < 2_000, "the estimate falls");
        let entry = costs.estimate(Invocation::plain(&["KEYS"])).expect("an estimate").expected;
        assert!(entry >= HEADROOM_FUEL_MAX, "its entries still expect a rare expensive call");
        let long = vec![b'x'; 1 << 20];
        costs.record(Invocation::plain(&[b"SET", b"k", &long]), 4_000_000);
        assert!(expected(&[b"SET", b"k", b"x"]) < 1_000, "a long value makes only itself expensive");
    }

    #[test]
    fn each_script_has_its_own_estimate() {
        let costs = CommandCosts::default();
        let expected =
            |sha: &'static str| costs.estimate(Invocation::plain(&["EVALSHA", sha])).expect("an estimate").usual;
        costs.record(Invocation::plain(&[b"EVALSHA", b"cheap"]), 1_000);
        costs.record(Invocation::plain(&[b"evalsha", b"heavy"]), 2_000);
        costs.record(Invocation::plain(&[b"EVALSHA", b"heavy"]), 50_000_000);
        assert!(expected("cheap") < 2_000 && expected("heavy") > 40_000_000);
        assert!(expected("new") < 3_000, "like other scripts at their first run");
        assert_eq!(costs.learned(CostKey::of(Invocation::plain(&["EVALSHA", "new"]))), None);
    }

    #[test]
    fn calling_a_function_and_loading_a_library_count_as_scripts() {
        let key = |line: &str| CostKey::of(Invocation::plain(&Vec::from_iter(line.split(' '))));
        for line in ["fcall code 0", "FUNCTION LOAD code", "function load replace code", "FUNCTION RESTORE code FLUSH"]
        {
            assert_eq!(key(line), CostKey::Script(hash(b"code")), "{line}");
        }
        assert_eq!(key("FUNCTION DELETE code"), CostKey::Command(hash(b"FUNCTION")));
        assert_eq!(title(Invocation::plain(&["fcall", "order", "1", "secret"])), "FCALL order");
    }

    #[test]
    fn a_title_has_the_sha_of_a_script_and_no_data() {
        let title = |words: &[&str]| title(Invocation::plain(words));
        assert_eq!(title(&["eval", "return 1", "1", "secret"]), "EVAL e0e1f9fabfc9d4800c877a703b823ac0578ff8db");
        assert_eq!(title(&["EVALSHA_RO", "ab\n", "0"]), "EVALSHA_RO ab\\n");
        assert_eq!(title(&["del", "secret"]), "DEL");
    }
}
