//! The loads: those of `tests/versus`, in batches of the size that 50 clients cause.

use crate::bullmq::Queue;
use crate::machine::{Machine, Step, Words};
use anyhow::{Context, Result};
use outboard_raft::SplitMix64;
use std::path::Path;

/// The number of keys, or of the elements of a collection.
const KEYS: u64 = 100_000;
/// The number of elements that one command of the preparation adds.
const FILLED_AT_ONCE: u64 = 100;

pub(crate) struct Load {
    pub(crate) name: &'static str,
    /// The number of batches that are counted. As many run before them.
    pub(crate) batches: usize,
    batch_requests: usize,
    fill: Fill,
    kind: Kind,
}

/// In the words of a command, `?` stands for a random number, and `#` for the number of an element.
enum Kind {
    Write(&'static str),
    Read(&'static str),
    /// A request is a push like those of the preparation, and this pop.
    Queue(&'static str),
    Jobs,
    /// A batch is a step of housekeeping, and a request is an expired key that it removes.
    Sweep,
}

/// The start of the command that adds the data, and its words for each element.
type Fill = (&'static str, &'static str);

const STRINGS: Fill = ("MSET", "key:# VXK");
const MEMBERS: Fill = ("ZADD myzset", "? element:#");
/// A job with an id, as Sidekiq writes it.
const JSON_JOB: &str = concat!(
    r#"{"retry":true,"queue":"default","args":[4711,"monthly"],"class":"SendInvoiceReminder","#,
    r#""jid":"b4a577edbccf#","created_at":1800000000000,"enqueued_at":1800000000001}"#
);

const fn load(name: &'static str, batches: usize, batch_requests: usize, fill: Fill, kind: Kind) -> Load {
    Load { name, batches, batch_requests, fill, kind }
}

pub(crate) static LOADS: [Load; 14] = [
    load("set", 200, 16, STRINGS, Kind::Write("SET key:? VXK")),
    load("set:16", 16, 256, STRINGS, Kind::Write("SET key:? VXK")),
    load("get:16", 16, 256, STRINGS, Kind::Read("GET key:?")),
    load("set-px", 200, 16, STRINGS, Kind::Write("SET key:? VXK PX 3600000")),
    // Each command creates a key, which a later one removes.
    load("expiring", 200, 16, STRINGS, Kind::Write("SET key:?+ VXK PX 100")),
    load("expired", 8, 400, STRINGS, Kind::Sweep),
    load("lpush", 100, 16, ("LPUSH mylist", "VXK"), Kind::Write("LPUSH mylist VXK")),
    load("queue", 100, 16, ("LPUSH jobs", "job:#"), Kind::Queue("RPOP jobs")),
    load("queue-json", 100, 16, ("LPUSH jobs", JSON_JOB), Kind::Queue("RPOP jobs")),
    load("hset", 100, 16, ("HSET myhash", "element:# VXK"), Kind::Write("HSET myhash element:? VXK")),
    load("sadd", 100, 16, ("SADD myset", "element:#"), Kind::Write("SADD myset element:?+")),
    load("zrank", 100, 16, MEMBERS, Kind::Read("ZRANK myzset element:?")),
    load("zadd", 100, 16, MEMBERS, Kind::Write("ZADD myzset ? element:?")),
    // Without other keys, the deletions of jobs would start a compaction at some time.
    load("bullmq", 25, 8, STRINGS, Kind::Jobs),
];

pub(crate) fn named(name: &str) -> Result<&'static Load> {
    let names = || LOADS.each_ref().map(|load| load.name).join(", ");
    LOADS.iter().find(|load| load.name == name).with_context(|| format!("unknown load {name}; choose from {}", names()))
}

impl Load {
    /// The number of requests that are counted.
    pub(crate) fn requests(&self) -> u64 {
        (self.batches * self.batch_requests) as u64
    }

    /// Returns the steps that prepare the load, and then those that are counted.
    pub(crate) fn steps(&self, machine: &mut Machine, bullmq: &Path) -> Result<Vec<Step>> {
        let (start, element) = self.fill;
        let mut random = SplitMix64::new(1);
        let mut words = |text: &str, number: u64| -> Words {
            let word = |word: &str| match word.split_once(['?', '#']) {
                Some((head, tail)) if word.contains('?') => format!("{head}{:012}{tail}", random.number() % KEYS),
                Some((head, tail)) => format!("{head}{number:012}{tail}"),
                None => word.to_owned(),
            };
            text.split(' ').map(word).map(Into::into).collect()
        };
        let mut steps = Vec::new();
        for first in (0..KEYS).step_by(FILLED_AT_ONCE as usize) {
            let mut fill = words(start, 0);
            fill.extend((first..first + FILLED_AT_ONCE).flat_map(|number| words(element, number)));
            steps.push(machine.writes([fill]));
        }
        let batches = 0..2 * self.batches;
        let mut batch = |command: &str| Vec::from_iter((0..self.batch_requests).map(|_| words(command, 0)));
        match self.kind {
            Kind::Write(command) => steps.extend(batches.map(|_| machine.writes(batch(command)))),
            Kind::Read(command) => steps.extend(batches.map(|_| Machine::reads(batch(command).into_iter()))),
            Kind::Queue(pop) => {
                let push = format!("{start} {element}");
                steps.extend(batches.map(|_| machine.pushes_and_pops(batch(&push), batch(pop))));
            }
            Kind::Sweep => {
                // Some keys remain, so that the last step does not return nil.
                for _ in 0..2 * self.batches + 2 {
                    steps.push(machine.writes(batch("SET key:?+ VXK PX 10000")));
                }
                machine.pause(20_000);
                steps.extend(batches.map(|_| machine.writes([vec!["HOUSEKEEPING".into()]])));
            }
            Kind::Jobs => {
                let mut queue = Queue::new(bullmq)?;
                steps.push(machine.writes(queue.start()));
                steps.extend(batches.map(|_| machine.writes(queue.jobs(self.batch_requests))));
            }
        }
        Ok(steps)
    }
}
