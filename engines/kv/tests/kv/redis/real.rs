//! Runs sequences on Redis, many at the same time. Each has its own database.
//!
//! Replies depend on the time, so the engine must run with the same time as Redis. Each phase of a
//! sequence therefore runs in one MULTI/EXEC, which reads the clock of Redis before and after its
//! commands. If both times are the same millisecond, all commands ran at that time. Otherwise the
//! sequence is repeated, unless it does not depend on the time. This happens to a few percent of
//! the phases, or to all while the machine is busy. The test makes no assumptions about how long
//! anything takes.
//!
//! MULTI rejects some commands when they are queued: unknown ones, and those with a wrong number of
//! arguments. A first run that ends with DISCARD collects these errors.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use outboard_test_support::{Connection, RedisServer, Value};

use crate::redis::sequence::{Command, Sequence};
use crate::redis::vocabulary::SOON_MS;

/// Maximum number of sequences that run at the same time.
pub(crate) const DATABASES: usize = 128;

/// Starts the version whose behaviour `kv` reproduces. Others have different error texts.
pub(crate) fn start() -> RedisServer {
    // The smallest limit that Redis allows is the engine's limit. So both reject longer values,
    // with the same error.
    RedisServer::of_version("7.0", &["--databases", &DATABASES.to_string(), "--proto-max-bulk-len", "1mb"])
}

/// The replies to a sequence.
pub(crate) struct Recording {
    pub(crate) phases: Vec<Phase>,
}

pub(crate) struct Phase {
    /// The time in Redis during this phase, in milliseconds since 1970.
    pub(crate) now_ms: i64,
    /// Whether the clock did not advance during this phase.
    took_no_time: bool,
    /// Each command and its reply.
    pub(crate) replies: Vec<(Command, Value)>,
}

/// Runs each sequence in its own database. Returns `None` for a sequence during which the clock
/// advanced.
pub(crate) fn record(redis: &mut Connection, sequences: &[&Sequence]) -> Vec<Option<Recording>> {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).expect("this machine's clock is set");
    let now_ms = i64::try_from(since.as_millis()).expect("this machine's clock is set");
    let scripts: Vec<Vec<Vec<Command>>> = sequences.iter().map(|sequence| sequence.resolve(now_ms)).collect();
    expect_ok(redis.ask(&["FLUSHALL"]));
    let refused = dry_run(redis, &scripts);

    let mut recording: Vec<Option<Recording>> =
        scripts.iter().map(|_| Some(Recording { phases: Vec::new() })).collect();
    let phases = scripts.iter().map(Vec::len).max().unwrap_or(0);
    for phase in 0..phases {
        let goes_on: Vec<bool> =
            scripts.iter().map(|script| script.get(phase).is_some_and(|phase| !phase.is_empty())).collect();
        if phase > 0 && goes_on.contains(&true) {
            std::thread::sleep(Duration::from_millis(SOON_MS as u64 + 10));
        }
        for (database, script) in scripts.iter().enumerate().filter(|(database, _)| goes_on[*database]) {
            push_phase(redis, database, &script[phase], &refused[database][phase]);
        }
        for (database, script) in scripts.iter().enumerate().filter(|(database, _)| goes_on[*database]) {
            let result = receive_phase(redis, &script[phase], &refused[database][phase]);
            let result = (result.took_no_time || !depends_on_time(script)).then_some(result);
            match (&mut recording[database], result) {
                (Some(recording), Some(result)) => recording.phases.push(result),
                (unclear, _) => *unclear = None,
            }
        }
    }
    recording
}

/// Whether the sequence may depend on the time, because an argument could belong to an expiry.
fn depends_on_time(script: &[Vec<Command>]) -> bool {
    let words = ["EX", "PX", "TTL", "TIME"].map(str::as_bytes);
    script.iter().flatten().flatten().any(|word| {
        let word = word.to_ascii_uppercase();
        words.iter().any(|known| word.windows(known.len()).any(|part| part == *known))
    })
}

/// Returns for each command the error with which MULTI rejects it, if any.
fn dry_run(redis: &mut Connection, scripts: &[Vec<Vec<Command>>]) -> Vec<Vec<Vec<Option<Value>>>> {
    for command in scripts.iter().flatten() {
        redis.push(&["MULTI"]);
        command.iter().for_each(|command| redis.push(command));
        redis.push(&["DISCARD"]);
    }
    let mut refused = |phase: &Vec<Command>| {
        expect_ok(redis.receive());
        let answers: Vec<Value> = phase.iter().map(|_| redis.receive()).collect();
        expect_ok(redis.receive());
        answers.into_iter().map(|answer| answer.is_error().then_some(answer)).collect()
    };
    scripts.iter().map(|script| script.iter().map(&mut refused).collect()).collect()
}

fn push_phase(redis: &mut Connection, database: usize, phase: &[Command], refused: &[Option<Value>]) {
    redis.push(&["SELECT", &database.to_string()]);
    redis.push(&["MULTI"]);
    push_clock(redis);
    for (command, _) in phase.iter().zip(refused).filter(|(_, refused)| refused.is_none()) {
        push_in_transaction(redis, command);
    }
    push_clock(redis);
    redis.push(&["EXEC"]);
}

/// Adds a command to the transaction. Replaces commands that would affect other sequences or that
/// need several steps.
fn push_in_transaction(redis: &mut Connection, command: &Command) {
    let name = command[0].to_ascii_uppercase();
    match name.as_slice() {
        // Keep the databases of the other sequences.
        b"FLUSHALL" => redis.push(&[&[b"FLUSHDB".to_vec()], &command[1..]].concat()),
        b"SCAN" => {
            redis.push(&[&["EVAL", WHOLE_SCAN, "0"].map(|word| word.as_bytes().to_vec()), command.as_slice()].concat())
        }
        _ => redis.push(command),
    }
}

/// Runs SCAN until its end. Like a phase, a script runs at a single point in time.
const WHOLE_SCAN: &str = "
    local words, found = ARGV, {}
    repeat
        local page = redis.pcall(unpack(words))
        if page.err then return page end
        words[2] = page[1]
        for _, key in ipairs(page[2]) do found[#found + 1] = key end
    until page[1] == '0'
    return found";

/// The test reads the clock of Redis as the expiry of a new key. The key gets a time to live of one
/// minute, because it must still exist when its expiry is read.
const MINUTE_MS: i64 = 60_000;
const CLOCK_COMMANDS: usize = 3;

fn push_clock(redis: &mut Connection) {
    redis.push(&["SET", "what time is it?", "", "PX", &MINUTE_MS.to_string()]);
    redis.push(&["PEXPIRETIME", "what time is it?"]);
    redis.push(&["DEL", "what time is it?"]);
}

fn read_clock(replies: &[Value]) -> i64 {
    let Value::Line(':', digits) = &replies[1] else {
        panic!("the expiry of the clock's key is an integer, not {:?}", replies[1])
    };
    digits.parse::<i64>().expect("an integer") - MINUTE_MS
}

fn receive_phase(redis: &mut Connection, phase: &[Command], refused: &[Option<Value>]) -> Phase {
    let queued = refused.iter().filter(|refused| refused.is_none()).count() + 2 * CLOCK_COMMANDS;
    (0..2).for_each(|_| expect_ok(redis.receive()));
    for _ in 0..queued {
        let answer = redis.receive();
        assert!(
            answer == Value::Line('+', "QUEUED".to_owned()),
            "a command that MULTI accepted before is accepted again, not {answer:?}"
        );
    }
    let Value::Many('*', replies) = redis.receive() else { panic!("the reply to EXEC is an array") };
    assert_eq!(replies.len(), queued, "the reply to EXEC has a reply to each command");
    let (before, rest) = replies.split_at(CLOCK_COMMANDS);
    let (replies, after) = rest.split_at(rest.len() - CLOCK_COMMANDS);
    let now_ms = read_clock(before);
    let took_no_time = now_ms == read_clock(after);
    let mut replies = replies.iter().cloned();
    let mut reply = |refused: &Option<Value>| refused.clone().or_else(|| replies.next()).expect("counted above");
    Phase { now_ms, took_no_time, replies: phase.iter().cloned().zip(refused.iter().map(&mut reply)).collect() }
}

fn expect_ok(answer: Value) {
    assert!(answer == Value::Line('+', "OK".to_owned()), "Redis rejected a command of the test itself: {answer:?}");
}
