//! A state machine and a querier on a node's store, without a log and a network.

use anyhow::{Context as _, Result, bail, ensure};
use bytes::Bytes;
use outboard_raft::{Entry, Index, NodeId, Payload, Term};
use outboard_sandbox::{Call, Moment, Outcome, Querier, Sandbox};
use outboard_state::component_store::ComponentStore;
use outboard_state::control::Member;
use outboard_state::state_machine::{Published, StateMachine};
use outboard_store::{DiskStore, Options, PREFETCHED_KEYS_MAX};
use outboard_wire::client::Response;
use outboard_wire::command::{Command, TimestampedCommand};
use outboard_wire::context::Context;
use outboard_wire::entry_limits::{EntryLimits, LimitChange};
use outboard_wire::invocation::Invocation;
use outboard_wire::limits::reads::SHORT_READ_FUEL_MAX;
use outboard_wire::pipeline::WriteOrder;
use outboard_wire::{Blob, FORMAT_LEVEL};
use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;

/// The time of the first entry, in milliseconds since 1970.
pub(crate) const START_MS: u64 = 1_800_000_000_000;
const ENTRIES_PER_MS: u64 = 8;
const CLIENTS: u64 = 50;

/// The name and the arguments of a command.
pub(crate) type Words = Vec<Bytes>;

/// Requests that reach the thread together.
pub(crate) enum Step {
    Writes(VecDeque<Entry>),
    Reads(Vec<Words>),
}

pub(crate) struct Machine {
    state: StateMachine,
    published: Published,
    querier: Option<Querier>,
    last_index: u64,
    /// How long no entries were written, in milliseconds.
    paused_ms: u64,
    /// The indexes of the pops that no entry has confirmed.
    undelivered: Vec<u64>,
}

impl Machine {
    pub(crate) fn open(folder: &Path, sandbox: &Sandbox, engine: &[u8]) -> Result<Machine> {
        // No load fills this buffer. Flushes run in another thread, and would make the counts vary.
        let options = Options { write_buffer_bytes: 256 << 20, ..Options::default() };
        let store = Arc::new(DiskStore::open(folder.join("tables"), options)?);
        let components = ComponentStore::in_memory(sandbox.clone());
        let engine = components.insert(engine)?;
        let members = [(NodeId(1), Member { name: "n1".into(), address: "n1:1".into() })].into();
        let state = StateMachine::open(store, components, members, 1, FORMAT_LEVEL, || 0)?;
        let mut machine = Machine {
            published: state.publish(),
            state,
            querier: None,
            last_index: 0,
            paused_ms: 0,
            undelivered: Vec::new(),
        };
        let limits = Command::Limits(LimitChange::Fit(EntryLimits::default()));
        let first = [limits, Command::InitEngine(outboard_state::inspect::record(&engine))];
        let first = first.map(|command| machine.entry(command, None));
        machine.apply(&mut first.into())?;
        let querier = Querier::new(sandbox, engine, machine.published.state.generation);
        machine.querier = Some(querier.with_limits(machine.published.limits()));
        Ok(machine)
    }

    /// Returns the next entries of the log, as the leader makes them for its Redis clients.
    pub(crate) fn writes(&mut self, commands: impl IntoIterator<Item = Words>) -> Step {
        Step::Writes(self.entries(commands))
    }

    /// Like [`Machine::writes`], after the entry that confirms the pops of the step before.
    pub(crate) fn pushes_and_pops(&mut self, pushes: Vec<Words>, pops: Vec<Words>) -> Step {
        let delivered = Command::Delivered { entries: std::mem::take(&mut self.undelivered) };
        let mut entries = VecDeque::from([self.entry(delivered, None)]);
        entries.extend(self.entries(pushes));
        let pops = self.entries(pops);
        self.undelivered.extend(pops.iter().map(|entry| entry.index.0));
        entries.extend(pops);
        Step::Writes(entries)
    }

    fn entries(&mut self, commands: impl IntoIterator<Item = Words>) -> VecDeque<Entry> {
        let entries = commands.into_iter().map(with_context).map(|words| {
            let order = WriteOrder { pipeline: self.last_index % CLIENTS, number: self.last_index, distance: 0 };
            self.entry(Command::Engine(words.iter().map(|word| Blob(word)).collect()), Some(order))
        });
        entries.collect()
    }

    /// Lets time pass before the next entry.
    pub(crate) fn pause(&mut self, ms: u64) {
        self.paused_ms += ms;
    }

    pub(crate) fn reads(commands: impl Iterator<Item = Words>) -> Step {
        Step::Reads(commands.map(with_context).collect())
    }

    fn entry(&mut self, command: Command<'_>, order: Option<WriteOrder>) -> Entry {
        self.last_index += 1;
        let time_ms = START_MS + self.paused_ms + self.last_index / ENTRIES_PER_MS;
        // No load has an overrun, not even while it creates its keys.
        let expected_kilofuel = if order.is_some() { 100_000 } else { 0 };
        let payload = TimestampedCommand { command, time_ms, behind_ms: 0, order, expected_kilofuel, claim: &[] }
            .to_payload(FORMAT_LEVEL);
        Entry { index: Index(self.last_index), term: Term(1), payload: Payload::Command(payload) }
    }

    /// Runs the steps and returns their fuel. Every request must succeed.
    pub(crate) fn run(&mut self, steps: &mut [Step]) -> Result<u64> {
        let run = |step: &mut Step| match step {
            Step::Writes(entries) => self.apply(entries),
            Step::Reads(commands) => self.read(commands),
        };
        steps.iter_mut().map(run).sum()
    }

    fn apply(&mut self, entries: &mut VecDeque<Entry>) -> Result<u64> {
        let mut fuel = 0;
        while !entries.is_empty() {
            let applied = self.state.apply(entries, 1 << 20)?;
            self.published = self.state.publish();
            fuel += applied.fuel;
            for response in &applied.responses {
                let has_replied =
                    matches!(response, Response::Reply(reply) | Response::Taken { reply, .. } if is_success(reply));
                ensure!(has_replied || *response == Response::Done, "a write has failed: {response:?}");
            }
        }
        Ok(fuel)
    }

    /// Does what a node's reader does while no engine is on trial.
    fn read(&mut self, commands: &[Words]) -> Result<u64> {
        let (Published { view, state, usage, .. }, mut slices, mut fuel) = (&self.published, Vec::new(), 0);
        let querier = self.querier.as_mut().context("the engine has not started")?;
        let at = Moment { index: state.position.index.0, time_ms: state.time_ms, seed: 0 };
        for group in commands.chunks(PREFETCHED_KEYS_MAX) {
            querier.prefetch(&**view, group.iter().map(|words| &Context::split(words).1[1][..]));
            for words in group {
                let command = Invocation::decode(words).as_slices(&mut slices);
                usage.record(querier.component(), command, at.time_ms);
                match querier.try_query(view.clone(), Call { at, command }, SHORT_READ_FUEL_MAX)? {
                    Some(Outcome::Reply(reply)) if is_success(&reply) => fuel += querier.fuel_spent(),
                    outcome => bail!("a read has failed: {outcome:?}"),
                }
            }
        }
        Ok(fuel)
    }
}

fn with_context(words: Words) -> Words {
    Context { is_resp2: true, ..Context::default() }.attach(words)
}

/// No load expects nil. The scripts of BullMQ report failures as negative numbers.
fn is_success(reply: &[u8]) -> bool {
    !matches!(reply, [b'-' | b'_', ..] | [b':' | b'$', b'-', ..])
}
