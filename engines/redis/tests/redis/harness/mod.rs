//! Runs sequences of commands on an engine and on a real redis-server, in RESP2 and RESP3, and
//! compares their replies, keyspace events and messages.
//!
//! [`Timed`] runs any engine at the time of Redis. The functions of this file run `redis`:
//!
//! - Both begin empty. The engine's clock stands still at the time at which the sequence begins,
//!   so `expired` events are not compared.
//! - A sequence may contain SELECT. Commands that can wait run as in a transaction.
//! - A command that fails must have changed nothing, because a script may continue after it.
//! - Without long values, libraries, expiries of fields, XNACK and producers, no layout is reported.
//! - At the end, all keys are deleted, and HOUSEKEEPING must leave nothing of them.

mod dice;
mod native;
mod runner;
mod server;
mod step;
mod timed;

use outboard_sdk::Protocol;
use outboard_sdk::testing::TestEngine;

pub(crate) use dice::Dice;
pub(crate) use native::{ask, assert_nothing_is_left, engine};
pub(crate) use outboard_test_support::Value;
pub(crate) use runner::{Runner, Unlimited};
pub(crate) use server::Server;
pub(crate) use step::{Compare, Step};
pub(crate) use timed::{Mismatch, SOON_MS, Timed, WAIT};

/// A sequence with a longer command than this, in bytes, runs without the limits of the test bench.
const SHORT_COMMAND_BYTES_MAX: usize = 1_000_000;

/// What a command has caused.
struct Outcome {
    reply: Value,
    /// Channel and text of each keyspace event.
    events: Vec<(Value, Value)>,
    /// Channel and text of each other message.
    messages: Vec<(Value, Value)>,
}

/// Compares one sequence for each seed below `seeds`: in RESP2 for even seeds, else in RESP3.
pub(crate) fn compare(seeds: u64, generate: impl Fn(&mut Dice) -> Vec<Step>) {
    compare_seeds(&mut Server::start(), seeds, generate);
}

/// Like [`compare`], for commands that Redis 7.2 lacks.
pub(crate) fn compare_with_newer(seeds: u64, generate: impl Fn(&mut Dice) -> Vec<Step>) {
    compare_seeds(&mut Server::newer(), seeds, generate);
}

/// Like [`compare`], for commands that Valkey 9 has.
pub(crate) fn compare_with_valkey(seeds: u64, generate: impl Fn(&mut Dice) -> Vec<Step>) {
    compare_seeds(&mut Server::valkey(), seeds, generate);
}

/// Returns the seeds below `count`, or those in `REDIS_SEEDS`, each with its protocol.
pub(crate) fn seeds(count: u64) -> impl Iterator<Item = (u64, Protocol)> {
    let seeds = std::env::var("REDIS_SEEDS").map_or(0..count, |range| {
        let (start, end) = range.split_once("..").expect("REDIS_SEEDS is a range such as 0..1000");
        start.parse().expect("a seed is a number")..end.parse().expect("a seed is a number")
    });
    seeds.map(|seed| (seed, if seed % 2 == 0 { Protocol::Resp2 } else { Protocol::Resp3 }))
}

fn compare_seeds(server: &mut Server, count: u64, generate: impl Fn(&mut Dice) -> Vec<Step>) {
    for (seed, protocol) in seeds(count) {
        compare_on(server, protocol, &generate(&mut Dice::new(seed)), &format!("seed {seed}"));
    }
}

/// Compares one fixed sequence in both protocols.
pub(crate) fn compare_steps(steps: &[Step]) {
    let mut server = Server::start();
    for protocol in [Protocol::Resp2, Protocol::Resp3] {
        compare_on(&mut server, protocol, steps, "fixed sequence");
    }
}

/// Compares commands that are written as for `redis-cli`, one on each line.
pub(crate) fn compare_lines(lines: &str) {
    compare_steps(&lines.lines().filter(|line| !line.trim().is_empty()).map(Step::line).collect::<Vec<_>>());
}

/// Prints the steps that have led to a panic.
struct Trace<'a> {
    title: String,
    steps: &'a [Step],
}

impl Drop for Trace<'_> {
    #[allow(clippy::print_stderr, reason = "it explains a failed test")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            let lines: Vec<String> = self.steps.iter().map(|step| format!("  {step}")).collect();
            eprintln!("{}, up to the failure:\n{}", self.title, lines[lines.len().saturating_sub(200)..].join("\n"));
        }
    }
}

fn compare_on(server: &mut Server, protocol: Protocol, steps: &[Step], title: &str) {
    if steps.iter().any(|step| step.words.iter().map(Vec::len).sum::<usize>() > SHORT_COMMAND_BYTES_MAX) {
        compare_with::<Unlimited>(server, protocol, steps, title);
    } else {
        let (engine, ours) = compare_with::<TestEngine>(server, protocol, steps, title);
        let mut events = ours.iter().flat_map(|outcome| &outcome.events);
        let has_field_expiries = events.any(|(channel, _)| channel.bytes().ends_with(b":hexpire"));
        let layouts = engine.tables().reported_layouts();
        let may_report = |word: &Vec<u8>| [&b"FUNCTION"[..], b"XNACK", b"IDMPAUTO"].contains(&&word[..]);
        if !steps.iter().flat_map(|step| &step.words).any(may_report) {
            assert_eq!(layouts.len(), usize::from(has_field_expiries), "{title}: the layouts {layouts:?} are reported");
        }
    }
}

fn compare_with<R: Runner>(server: &mut Server, protocol: Protocol, steps: &[Step], title: &str) -> (R, Vec<Outcome>) {
    let mut trace = Trace { title: format!("{title} in {protocol:?}"), steps: &[] };
    let mut engine = native::engine_at_present::<R>(protocol);
    let mut ours = Vec::new();
    for (at, step) in steps.iter().enumerate() {
        trace.steps = &steps[..=at];
        ours.push(native::run(&mut engine, &step.words));
    }
    let commands: Vec<_> = steps.iter().zip(&ours).map(|(step, ours)| step.words_for_redis(&ours.reply)).collect();
    server.reset(protocol);
    let (theirs, _) = server.run(&commands);
    for (at, (ours, theirs)) in ours.iter().zip(&theirs).enumerate() {
        trace.steps = &steps[..=at];
        if let Some(difference) = steps[at].difference(ours, theirs) {
            panic!("{title}: {difference}");
        }
    }
    assert_nothing_is_left(&mut engine);
    (engine, ours)
}
