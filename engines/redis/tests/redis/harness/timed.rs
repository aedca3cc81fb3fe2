//! Compares sequences whose replies depend on the time, to the millisecond.
//!
//! Redis runs the commands up to the next [`WAIT`], and then the engine runs them at the time at
//! which Redis began. If they differ and the clock of Redis has ticked between the commands, the
//! sequence is repeated. A sequence that still differs is shortened and printed.
//!
//! SCAN runs until its end on both sides, and its reply is the keys of all pages.

use std::collections::BTreeSet;
use std::time::Duration;

use outboard_sdk::testing::TestEngine;
use outboard_sdk::{Engine, Protocol};

use super::{Outcome, Server, Step, Trace, Value, ask, native};

/// A step that waits until the keys with a time to live of up to [`SOON_MS`] have expired.
pub(crate) const WAIT: &str = "...";
pub(crate) const SOON_MS: u64 = 10;

/// Even on a busy machine, a short sequence eventually runs within one millisecond.
const ATTEMPTS_MAX: usize = 1000;

const WHOLE_SCAN: &str = "
    local words, found = ARGV, {}
    repeat
        local page = redis.pcall(unpack(words))
        if page.err then return page end
        words[2] = page[1]
        for _, key in ipairs(page[2]) do found[#found + 1] = key end
    until page[1] == '0'
    return found";

/// Two replies that differ, and the engine after the command.
pub(crate) struct Mismatch<'a> {
    pub(crate) step: &'a Step,
    pub(crate) ours: &'a Value,
    pub(crate) theirs: &'a Value,
    pub(crate) engine: &'a mut TestEngine,
    /// Whether the engine has removed an expired key in this sequence.
    pub(crate) has_removed_expired: bool,
}

/// Returns the name of the intended difference that explains a mismatch.
type Explain = fn(Mismatch) -> Option<&'static str>;

/// What the sequences have covered.
#[derive(Default)]
pub(crate) struct Seen {
    pub(crate) succeeded: BTreeSet<&'static str>,
    pub(crate) failed: BTreeSet<&'static str>,
    pub(crate) errors: BTreeSet<String>,
    pub(crate) intended: BTreeSet<&'static str>,
}

struct Difference {
    text: String,
    /// Whether the clock of Redis stood still during the commands, so that it can't be the cause.
    is_certain: bool,
}

pub(crate) struct Timed {
    engine: &'static Engine,
    server: Server,
    protocol: Protocol,
    explain: Explain,
    pub(crate) seen: Seen,
}

impl Timed {
    pub(crate) fn new(engine: &'static Engine, mut server: Server, protocol: Protocol, explain: Explain) -> Timed {
        server.reset(protocol);
        Timed { engine, server, protocol, explain, seen: Seen::default() }
    }

    /// Compares a sequence. Both sides begin without keys.
    pub(crate) fn compare(&mut self, title: &str, mut steps: Vec<Step>) {
        let Some(mut difference) = self.repeat(title, &steps, ATTEMPTS_MAX) else { return };
        for at in (0..steps.len()).rev() {
            let shorter = [&steps[..at], &steps[at + 1..]].concat();
            if let Some(found) = self.repeat(title, &shorter, 10).filter(|found| found.is_certain) {
                (steps, difference) = (shorter, found);
            }
        }
        let _trace = Trace { title: format!("{title} in {:?}, shortened", self.protocol), steps: &steps };
        let doubt = if difference.is_certain { "" } else { "\nThe sequence never ran within one millisecond." };
        panic!("{title}: {}{doubt}", difference.text);
    }

    fn repeat(&mut self, title: &str, steps: &[Step], attempts: usize) -> Option<Difference> {
        let _trace = Trace { title: format!("{title} in {:?}", self.protocol), steps };
        for _ in 1..attempts {
            let difference = self.attempt(steps)?;
            if difference.is_certain {
                return Some(difference);
            }
        }
        self.attempt(steps)
    }

    fn attempt(&mut self, steps: &[Step]) -> Option<Difference> {
        self.server.prepare(&["FLUSHALL"]);
        let engine = &mut TestEngine::new(self.engine);
        engine.context_mut().protocol = self.protocol;
        let (mut is_certain, mut has_removed_expired) = (true, false);
        for (number, phase) in steps.split(|step| step.is(WAIT)).enumerate() {
            if number > 0 {
                wait(engine);
            }
            let (theirs, [start_ms, end_ms]) = self.server.run(&phase.iter().map(for_redis).collect::<Vec<_>>());
            engine.advance_ms(start_ms.saturating_sub(engine.now_ms()));
            is_certain &= start_ms == end_ms && start_ms == engine.now_ms();
            for (step, mut theirs) in phase.iter().zip(theirs) {
                let mut ours = run(engine, step);
                has_removed_expired |= engine.tables().effects().events.iter().any(|(_, event, _)| event == "expired");
                if let (true, Value::Many(_, keys)) = (step.is("KEYS") || step.is("SCAN"), &mut theirs.reply) {
                    // SCAN may return a key more than once in Redis, but not in an engine.
                    keys.sort();
                    keys.dedup();
                    ours.reply = ours.reply.sorted(1);
                }
                if let Some(text) = step.difference(&ours, &theirs) {
                    let (ours, theirs) = (&ours.reply, &theirs.reply);
                    match (self.explain)(Mismatch { step, ours, theirs, engine, has_removed_expired }) {
                        Some(name) if ours != theirs => self.seen.intended.insert(name),
                        _ => return Some(Difference { text, is_certain }),
                    };
                }
                let name = self.engine.command(&step.words[0]).map(|command| command.name);
                if let Value::Line('-', text) = theirs.reply {
                    self.seen.failed.extend(name);
                    self.seen.errors.insert(text);
                } else {
                    self.seen.succeeded.extend(name);
                }
            }
        }
        None
    }
}

/// Sleeps until the keys that expire soon have expired, and other keys have less time left.
fn wait(engine: &mut TestEngine) {
    let keys = ask(engine, &["KEYS", "*"]);
    let left_ms = keys.elements().iter().filter_map(|key| ask(engine, &[b"PTTL", key.bytes()]).number());
    let needed_ms = left_ms.map(|ms| if ms > SOON_MS as f64 { 1 } else { (ms + 1.0) as u64 });
    std::thread::sleep(Duration::from_millis(needed_ms.max().unwrap_or(0)));
}

fn for_redis(step: &Step) -> Vec<Vec<u8>> {
    // A script would get another error for a missing cursor.
    let scans = step.is("SCAN") && step.words.len() > 1;
    if scans { Step::new(["EVAL", WHOLE_SCAN, "0"]).args(&step.words).words } else { step.words.clone() }
}

fn run(engine: &mut TestEngine, step: &Step) -> Outcome {
    let result = engine.call(&step.words);
    let mut outcome = native::outcome(engine, result);
    let mut found = Vec::new();
    while step.is("SCAN") && !outcome.reply.is_error() {
        let Value::Many('*', page) = &outcome.reply else { panic!("a page is an array, not {:?}", outcome.reply) };
        let [Value::Bulk(cursor), Value::Many('*', keys)] = &page[..] else { panic!("this is not a page: {page:?}") };
        found.extend_from_slice(keys);
        if cursor == b"0" {
            return Outcome { reply: Value::Many('*', found), ..outcome };
        }
        outcome.reply = ask(engine, &Step::new([&step.words[0], cursor]).args(&step.words[2..]).words);
    }
    outcome
}
