//! Two machines with the same log, for generated tests on a Redis engine. The first has short batches and
//! may restart, and the second has long batches.

use super::*;
use outboard_wire::pipeline::WriteOrder;

/// The commands of one entry.
pub(super) type Lines = Vec<Vec<String>>;

pub(super) struct Bench {
    pub(super) one: TestMachine,
    other: TestMachine,
}

impl Bench {
    pub(super) fn with_engine(component: &[u8]) -> Bench {
        Bench { one: TestMachine::with_engine(component), other: TestMachine::with_engine(component) }
    }

    pub(super) fn apply(&mut self, command: Command<'_>) -> Response {
        self.apply_stamped(&stamped(1_000, command))
    }

    pub(super) fn apply_stamped(&mut self, stamped: &TimestampedCommand<'_>) -> Response {
        self.other.push_stamped(stamped);
        let answer = self.one.push_stamped(stamped);
        self.one.drain();
        answer.try_recv().expect("it was applied")
    }

    /// Runs commands that succeed, unless a full disk refuses them.
    pub(super) fn run(&mut self, lines: &Lines) -> Response {
        self.run_in_order(None, lines)
    }

    /// The same for the connection with this number.
    pub(super) fn run_as(&mut self, connection: u64, lines: &Lines) -> Response {
        self.run_in_order(Some(WriteOrder { pipeline: connection, number: self.one.next, distance: 0 }), lines)
    }

    fn run_in_order(&mut self, order: Option<WriteOrder>, lines: &Lines) -> Response {
        let mut commands: Vec<Vec<Blob<'_>>> =
            lines.iter().map(|line| line.iter().map(|word| Blob(word.as_bytes())).collect()).collect();
        let command = match commands.len() {
            1 => Command::Engine(commands.remove(0)),
            _ => Command::Transaction { commands, watcher: None, id: None, owner: ana() },
        };
        let response = self.apply_stamped(&TimestampedCommand { order, ..stamped(1_000, command) });
        let has_run = matches!(
            response,
            Response::Reply(_) | Response::Replies(_) | Response::Taken { .. } | Response::TakenAll { .. }
        );
        assert!(has_run || is_refused(&response), "{lines:?}: {response:?}");
        response
    }

    /// The size of the engine's tables, as a full disk counts it.
    pub(super) fn table_bytes(&self) -> u64 {
        let records = self.one.store.view().records().map(|record| record.expect("memory"));
        let of_engine = records.filter(|(table, ..)| table.generation() > 0);
        of_engine.map(|(_, key, value)| (outboard_store::RECORD_BYTES + key.len() + value.len()) as u64).sum()
    }

    pub(super) fn assert_same_state(&mut self) {
        while !self.other.queue.is_empty() {
            self.other.drain();
        }
        let (one, other) = (self.one.machine.applied_state(), self.other.machine.applied_state());
        assert_eq!((one.chain, &one.full_disks), (other.chain, &other.full_disks));
        let records = |machine: &TestMachine| Vec::from_iter(machine.store.view().records().map(Result::unwrap));
        assert!(records(&self.one) == records(&self.other), "the tables depend on the batches");
    }
}

/// The commands of a text in which semicolons separate them.
pub(super) fn lines(text: &str) -> Lines {
    text.split(';').map(|line| line.split(' ').map(str::to_owned).collect()).collect()
}

pub(super) fn text(random: &mut SplitMix64, bytes_max: u64) -> String {
    "x".repeat(1 + random.below(bytes_max) as usize)
}

pub(super) fn is_refused(response: &Response) -> bool {
    matches!(response, Response::Rejected(text) if text.starts_with("DISKFULL"))
}
