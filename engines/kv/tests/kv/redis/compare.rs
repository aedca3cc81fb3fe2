//! Runs a sequence on Redis and on the engine, and compares the replies.

use std::collections::BTreeMap;
use std::fmt;

use outboard_sdk::Protocol;
use outboard_test_support::{Connection, Value};

use crate::redis::native::Native;
use crate::redis::real::{self, DATABASES, Recording};
use crate::redis::sequence::{Command, Sequence};
use crate::redis::tolerated::{self, Mismatch};

/// The result of a comparison.
pub(crate) enum Outcome {
    /// All replies are equal, except for tolerated differences.
    Equal,
    /// The first reply that differs.
    Differs(Difference),
    /// The clock advanced during the sequence, so that the replies can't be compared.
    Unclear,
}

pub(crate) struct Difference {
    command: String,
    redis: Value,
    engine: Value,
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n  reply of redis:      {:?}\n  reply of the engine: {:?}", self.command, self.redis, self.engine)
    }
}

/// Statistics that show whether the sequences cover all commands and errors.
#[derive(Default)]
pub(crate) struct Seen {
    /// For each command of the engine, the number of successful replies and of errors.
    pub(crate) answers: BTreeMap<String, (u64, u64)>,
    /// How often each error text occurred.
    pub(crate) errors: BTreeMap<String, u64>,
    /// How often each tolerated difference occurred.
    pub(crate) tolerated: BTreeMap<&'static str, u64>,
}

/// How often to repeat sequences during which the clock advanced. Even on a busy machine, a
/// sequence eventually runs within one millisecond.
const TRIES: u32 = 1000;

pub(crate) struct Comparison {
    redis: Connection,
    protocol: Protocol,
    pub(crate) seen: Seen,
}

impl Comparison {
    pub(crate) fn new(mut redis: Connection, protocol: Protocol) -> Comparison {
        if protocol == Protocol::Resp3 {
            assert!(!redis.ask(&["HELLO", "3"]).is_error(), "Redis 6 and later speak RESP3");
        }
        Comparison { redis, protocol, seen: Seen::default() }
    }

    /// Compares sequences. Returns the first one that differs, with the difference.
    pub(crate) fn run(&mut self, sequences: &[Sequence]) -> Option<(Sequence, Difference)> {
        let mut waiting: Vec<&Sequence> = sequences.iter().collect();
        for _ in 0..TRIES {
            let now = &waiting[..waiting.len().min(DATABASES)];
            let mut unclear = Vec::new();
            for (sequence, recording) in now.iter().zip(real::record(&mut self.redis, now)) {
                match recording.map_or(Outcome::Unclear, |recording| self.compare_replies(&recording)) {
                    Outcome::Equal => {}
                    Outcome::Unclear => unclear.push(*sequence),
                    Outcome::Differs(difference) => return Some(((*sequence).clone(), difference)),
                }
            }
            waiting = [&unclear, &waiting[now.len()..]].concat();
            if waiting.is_empty() {
                return None;
            }
        }
        panic!("the sequence never ran within one millisecond:\n{}", waiting[0].show());
    }

    fn compare_replies(&mut self, recording: &Recording) -> Outcome {
        let mut engine = Native::new(self.protocol);
        let mut tolerances = Vec::new();
        let mut some_ran_out = false;
        for phase in &recording.phases {
            engine.set_clock(phase.now_ms);
            for (command, redis) in &phase.replies {
                let is_scan = is(command, "SCAN");
                let answer = if is_scan { engine.answer_whole_scan(command) } else { engine.answer(command) };
                // Redis reads the time for expiries slightly before the test first reads it.
                if engine.has_ends_between(phase.now_ms - CLOCK_SLACK_MS, phase.now_ms) {
                    return Outcome::Unclear;
                }
                some_ran_out |= engine.over() > 0;
                let redis = each_once(command, sorted(command, redis.clone()));
                let answer = sorted(command, answer);
                if redis != answer {
                    let mismatch =
                        Mismatch { command, redis: &redis, engine: &answer, live: engine.live_keys(), some_ran_out };
                    match tolerated::name(&mismatch) {
                        Some(name) => tolerances.push(name),
                        None => return Outcome::Differs(Difference { command: show(command), redis, engine: answer }),
                    }
                }
            }
        }
        self.note(recording, tolerances);
        Outcome::Equal
    }

    fn note(&mut self, recording: &Recording, tolerated: Vec<&'static str>) {
        for (command, reply) in recording.phases.iter().flat_map(|phase| &phase.replies) {
            if let Some(known) = kv::ENGINE.command(&command[0]) {
                let (answers, errors) = self.seen.answers.entry(known.name.to_owned()).or_default();
                *if reply.is_error() { errors } else { answers } += 1;
            }
            if let Value::Line('-', text) = reply {
                *self.seen.errors.entry(text.clone()).or_default() += 1;
            }
        }
        tolerated.into_iter().for_each(|name| *self.seen.tolerated.entry(name).or_default() += 1);
    }
}

/// Maximum delay between the start of EXEC and the first time that the test reads, in milliseconds.
/// A longer delay is unlikely. If it causes a difference, the difference disappears when the
/// sequence is repeated.
const CLOCK_SLACK_MS: i64 = 5;

/// Sorts replies whose elements have no defined order.
fn sorted(command: &Command, mut reply: Value) -> Value {
    if let Value::Many('*', keys) = &mut reply
        && (is(command, "KEYS") || is(command, "SCAN"))
    {
        keys.sort();
    }
    reply
}

/// Removes duplicate keys from SCAN. Redis may return a key more than once, but the engine may not.
fn each_once(command: &Command, mut reply: Value) -> Value {
    if let Value::Many('*', keys) = &mut reply
        && is(command, "SCAN")
    {
        keys.dedup();
    }
    reply
}

fn is(command: &Command, name: &str) -> bool {
    command[0].eq_ignore_ascii_case(name.as_bytes())
}

pub(crate) fn show(command: &Command) -> String {
    command.iter().map(|word| format!("\"{}\"", word.escape_ascii())).collect::<Vec<_>>().join(" ")
}
