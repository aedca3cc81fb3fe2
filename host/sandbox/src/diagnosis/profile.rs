//! Finds the functions that use the fuel of some commands, by sampling.
//!
//! A command always uses its fuel in the same order. So it is replayed and stopped when it has used
//! a certain amount, and the backtrace there stands for the fuel between two samples. The result is
//! the same in every run, and includes the prices of host calls. The engine needs no other code.
//!
//! A guest notices the end of its fuel only where a function or a round of a loop begins. So an
//! inlined function without calls and loops counts for its caller.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};

use outboard_store::{Transaction, View};
use wasmtime::{CallHook, Store, Trap, WasmBacktrace};

use super::frames::{self, Frame, Origin, Place};
use crate::applier::Applier;
use crate::component::Component;
use crate::host::Host;
use crate::outcome::{Call, NodeFault};
use crate::querier::Querier;

/// The number of samples in a profile.
const SAMPLES: u64 = 2_000;
/// About the fuel that the replays of one command may use together.
const REPLAYS_FUEL: u64 = 1 << 29;

/// Collects a profile. The same commands must run twice: [`Profiler::default`] adds up their fuel,
/// and [`Profiler::sampling`] spreads the samples over that.
#[derive(Default)]
pub struct Profiler {
    /// The fuel of the commands so far.
    fuel: u64,
    /// The fuel of all commands; 0 while it is added up.
    total_fuel: u64,
    /// The number of the next sample.
    next: u64,
    /// How often each sample was seen.
    samples: BTreeMap<Sample, u64>,
}

#[derive(Clone, Eq, PartialEq, Ord, PartialOrd)]
struct Sample {
    places: Vec<Place>,
    /// Whether the host has charged this fuel.
    is_in_host: bool,
}

/// The estimated fuel of a function.
#[derive(Clone, Eq, PartialEq, Debug, Default)]
pub struct FunctionFuel {
    /// Its path. A name in parentheses stands for code that the author's functions have not called.
    pub function: String,
    /// The file and the line at which it uses most of its own fuel, if the engine has them.
    pub source: Option<(String, u32)>,
    /// The fuel of its code and of the libraries and the host that it calls.
    pub own: u64,
    /// The part of that which the host has charged.
    pub host: u64,
    /// Its own fuel, and that of the author's functions that it calls.
    pub total: u64,
}

impl Profiler {
    /// Returns a profiler for the second run of the commands that this one has seen.
    pub fn sampling(&self) -> Profiler {
        Profiler { total_fuel: self.fuel, ..Profiler::default() }
    }

    /// The fuel of all commands.
    pub fn fuel(&self) -> u64 {
        self.fuel
    }

    /// Adds the commands that a fresh applier has just run on `view`.
    pub fn add_entry(&mut self, applier: &Applier, view: Arc<dyn View>, calls: &[Call<'_>]) -> Result<(), NodeFault> {
        self.add(applier.fuel_by_command().iter().sum(), || applier.replayer(), view, calls)
    }

    /// Adds the read that a fresh querier has just run on `view`. The fuel of a read that may never
    /// end depends on the machine, so a read counts only as far as the fuel of a write would last.
    pub fn add_read(&mut self, querier: &Querier, view: Arc<dyn View>, call: Call<'_>) -> Result<(), NodeFault> {
        self.add(querier.comparable_fuel(), || querier.replayer(), view, &[call])
    }

    fn add(
        &mut self,
        fuel: u64,
        replayer: impl FnOnce() -> Applier,
        view: Arc<dyn View>,
        calls: &[Call<'_>],
    ) -> Result<(), NodeFault> {
        let due = self.take_due(fuel);
        if due.is_empty() {
            return Ok(());
        }
        let mut replayer = replayer();
        let mut txn = Transaction::new(view);

        // Without its queue, the engine uses a little more or less.
        let replayed_fuel = replayer.replay(&mut txn, calls, |_, _| {})?;
        let due = due.iter().map(|used| (u128::from(*used) * u128::from(replayed_fuel) / u128::from(fuel)) as u64);

        // Wasmtime forgets by how much a guest has overdrawn its fuel, so only the first sample of
        // a replay is exact. The others are as far apart as we can afford.
        let replays = (REPLAYS_FUEL / fuel).clamp(2, SAMPLES).min(due.len() as u64) as usize;
        let taken = Arc::new(Mutex::new(Vec::new()));
        for first in 0..replays {
            let due = due.clone().skip(first).step_by(replays).collect();
            replayer.replay(&mut txn, calls, |store, fuel| sample(store, fuel, due, taken.clone()))?;
        }
        for sample in taken.lock().unwrap_or_else(PoisonError::into_inner).drain(..) {
            *self.samples.entry(sample).or_default() += 1;
        }
        Ok(())
    }

    /// Counts the fuel of a command. Returns how much of it is used at each of its samples.
    fn take_due(&mut self, fuel: u64) -> Vec<u64> {
        let before = self.fuel;
        self.fuel += fuel;
        let mut due = Vec::new();
        while self.total_fuel > 0 && self.next < SAMPLES {
            // With even distances, all samples could hit the same part of a repeated command.
            let fraction = crate::key_hash(&self.next.to_le_bytes()) >> 48;
            let position = u128::from(self.next << 16 | fraction) * u128::from(self.total_fuel);
            let position = (position / u128::from(SAMPLES << 16)) as u64;
            if position >= self.fuel {
                break;
            }
            due.push(position - before);
            self.next += 1;
        }
        due
    }

    /// The functions of the author, in descending order of their own fuel, which adds up to about
    /// [`Profiler::fuel`]. If no sample has such a function, they are those of the base engine.
    pub fn functions(&self, component: &Component) -> Vec<FunctionFuel> {
        let places: Vec<Place> = self.samples.keys().flat_map(|sample| &sample.places).cloned().collect();
        let resolved = frames::resolve(component, &places);
        let wanted = resolved.iter().flatten().map(|frame| frame.origin).max().unwrap_or(Origin::Author);
        let mut resolved = resolved.into_iter();

        let mut tallies: BTreeMap<String, Tally> = BTreeMap::new();
        for (sample, &count) in &self.samples {
            let stack: Vec<Frame> = resolved.by_ref().take(sample.places.len()).flatten().collect();
            let shown: Vec<&Frame> = stack.iter().filter(|frame| frame.origin == wanted).collect();
            let is_in_base = stack.iter().any(|frame| frame.origin == Origin::Base);
            let elsewhere = if is_in_base { BASE } else { REST };
            let innermost = shown.first().map_or(elsewhere, |frame| enclosing(frame));

            let tally = tallies.entry(innermost.to_owned()).or_default();
            tally.own += count;
            tally.host += if sample.is_in_host { count } else { 0 };
            if let Some(source) = shown.first().and_then(|frame| frame.source.clone()) {
                *tally.lines.entry(source).or_default() += count;
            }
            // A recursive function counts once.
            for function in BTreeSet::from_iter(shown.iter().map(|frame| enclosing(frame)).chain([innermost])) {
                tallies.entry(function.to_owned()).or_default().total += count;
            }
        }
        // These were due after the last place at which the guest checks its fuel.
        let missed = self.next - self.samples.values().sum::<u64>();
        if missed > 0 {
            let rest = tallies.entry(REST.to_owned()).or_default();
            rest.own += missed;
            rest.total += missed;
        }

        let fuel = |samples: u64| (u128::from(samples) * u128::from(self.total_fuel) / u128::from(SAMPLES)) as u64;
        let estimate = |(function, tally): (String, Tally)| FunctionFuel {
            function,
            source: tally.lines.into_iter().max_by_key(|(_, count)| *count).map(|(source, _)| source),
            own: fuel(tally.own),
            host: fuel(tally.host),
            total: fuel(tally.total),
        };
        let mut functions: Vec<FunctionFuel> = tallies.into_iter().map(estimate).collect();
        functions.sort_by_key(|function| std::cmp::Reverse((function.own, function.total)));
        functions
    }
}

const BASE: &str = "(the base engine)";
const REST: &str = "(the SDK and the rest)";

/// The samples of a function: see [`FunctionFuel`].
#[derive(Default)]
struct Tally {
    own: u64,
    host: u64,
    total: u64,
    lines: BTreeMap<(String, u32), u64>,
}

/// The function of a frame. A closure counts as the function that contains it.
fn enclosing(frame: &Frame) -> &str {
    frame.function.split("::{").next().unwrap_or(&frame.function)
}

/// Takes a sample whenever the next calls in a store have used an amount in `due` of their `fuel`,
/// and ends them after the last. Like `watch.rs`, it hides from the guest the fuel that lies
/// beyond.
fn sample(store: &mut Store<Host>, fuel: u64, mut due: VecDeque<u64>, taken: Arc<Mutex<Vec<Sample>>>) {
    let mut withheld = 0;
    let mut used_on_entry = 0;
    store.call_hook(move |mut store, transition: CallHook| {
        let left = store.get_fuel()? + std::mem::take(&mut withheld);
        let used = fuel.saturating_sub(left);
        if transition.entering_host() {
            used_on_entry = used;
            return store.set_fuel(left);
        }
        let mut places = None;
        while let Some(position) = due.pop_front_if(|position| *position < used) {
            let places = places.get_or_insert_with(|| frames::places(&WasmBacktrace::capture(&store))).clone();
            let sample = Sample { places, is_in_host: position >= used_on_entry };
            taken.lock().unwrap_or_else(PoisonError::into_inner).push(sample);
        }
        let Some(next) = due.front() else { return Err(Trap::Interrupt.into()) };
        withheld = left.saturating_sub(next + 1 - used);
        store.set_fuel(left - withheld)
    });
}
