//! The latest commands that have run for long on this node, and how often each command has.
//!
//! The node [measures](outboard_wire::slow_runs) them, so a command that has only waited is not listed. The node does
//! not know their clients. A run therefore gets the client that has waited long for the same words.
//!
//! A threshold below what the node reports asks for nearly every command. The listener then lists those of its own
//! clients, with the time until their replies.
//!
//! Only requests to the node get here, so no password does.

use crate::lock::Lock;
use crate::protocol::input;
use crate::protocol::stream::Address;
use bytes::Bytes;
use outboard_resp::{Protocol, Writer};
use outboard_wire::manifest::runs_script;
use outboard_wire::script_reads::unmarked;
use outboard_wire::slow_runs::{SLOW_RUN_MIN, SlowRun};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant, SystemTime};

/// Number of arguments that an entry keeps, as in Redis.
const ARGUMENTS_KEPT: usize = 32;
/// Length of an argument that an entry keeps, in bytes, as in Redis.
const ARGUMENT_BYTES_KEPT: usize = 128;

/// Number of the latest runs, and of the longest waits, that are compared with each other.
const COMPARED_MAX: usize = 16;
/// A run and a wait belong together only if they end within this time. A follower may finish after the leader.
const MATCH_TIME: Duration = Duration::from_secs(5);

/// What stands for the client of a command that has come through another node, or from a native client.
const NO_CLIENT: &str = "?:0";

/// The slow commands of all threads.
pub(crate) struct SlowLog {
    threshold_us: AtomicI64,
    kept: Lock<Kept>,
}

#[derive(Default)]
struct Kept {
    /// The newest first. Their IDs are consecutive.
    entries: VecDeque<Entry>,
    next_id: i64,
    length_max: usize,
    /// The longest recent waits of clients for which no run is known.
    waits: Vec<Entry>,
    /// By the names of the commands, in lower case.
    calls: BTreeMap<String, SlowCalls>,
}

#[derive(Clone)]
struct Entry {
    at: SystemTime,
    ended: Instant,
    time: Duration,
    /// Shortened, and encoded for the reply.
    words: Bytes,
    /// Its address and its name.
    client: Option<Arc<(Address, String)>>,
}

/// The calls of one command that were slow.
#[derive(Copy, Clone)]
pub(crate) struct SlowCalls {
    pub(crate) count: u64,
    pub(crate) longest: Duration,
    pub(crate) last: Instant,
}

/// A command for whose reply a client has waited as long as the threshold.
pub(crate) struct Wait<'a> {
    /// The bytes that were received.
    pub(crate) command: Bytes,
    /// Its name in the table of commands.
    pub(crate) name: &'a str,
    pub(crate) time: Duration,
    pub(crate) peer: Address,
    pub(crate) client_name: &'a str,
}

impl Default for SlowLog {
    fn default() -> SlowLog {
        SlowLog { threshold_us: AtomicI64::new(10_000), kept: Lock::new(Kept { length_max: 128, ..Kept::default() }) }
    }
}

impl SlowLog {
    /// Returns the duration from which a command is slow, unless the log is turned off.
    pub(crate) fn threshold(&self) -> Option<Duration> {
        u64::try_from(self.threshold_us()).ok().map(Duration::from_micros)
    }

    /// Adds a run on this node, if it was slow.
    pub(crate) fn on_run(&self, run: &SlowRun<'_>) {
        if self.threshold().is_some_and(|threshold| (SLOW_RUN_MIN..=run.time).contains(&threshold)) {
            let mut entry = Entry::new(run.words, run.time);
            let mut kept = self.kept.lock();
            let is_its = |wait: &Entry| wait.ended.elapsed() < MATCH_TIME && wait.words == entry.words;
            if let Some(place) = kept.waits.iter().position(is_its) {
                entry.client = kept.waits.swap_remove(place).client;
            }
            kept.add(run.name, entry);
        }
    }

    /// Takes a wait of a client. On an overloaded node there are many, so most cost only a few comparisons.
    pub(crate) fn on_wait(&self, Wait { command, name, time, peer, client_name }: Wait<'_>, now: Instant) {
        let wait = || {
            let client = Some(Arc::new((peer, client_name.to_owned())));
            Entry { client, ..Entry::new(&input::parse(command), time) }
        };
        if self.threshold().is_some_and(|threshold| threshold < SLOW_RUN_MIN) {
            let entry = wait();
            return self.kept.lock().add(name, entry);
        }
        let Kept { entries, waits, .. } = &mut *self.kept.lock();
        let is_recent = |entry: &Entry| now.saturating_duration_since(entry.ended) < MATCH_TIME;
        waits.retain(is_recent);
        let is_open = |run: &&mut Entry| run.client.is_none() && run.time <= time && is_recent(run);
        let mut runs = entries.iter_mut().take(COMPARED_MAX).filter(is_open).peekable();
        let shortest = (0..waits.len()).min_by_key(|place| waits[*place].time).filter(|_| waits.len() == COMPARED_MAX);
        let is_long = shortest.is_none_or(|place| waits[place].time < time);
        if runs.peek().is_none() && !is_long {
            return;
        }
        let wait = wait();
        if let Some(run) = runs.find(|run| run.words == wait.words) {
            run.client = wait.client;
        } else if is_long {
            shortest.into_iter().for_each(|place| drop(waits.swap_remove(place)));
            waits.push(wait);
        }
    }

    /// Returns how often each command has been slow, by its name in lower case.
    pub(crate) fn calls(&self) -> BTreeMap<String, SlowCalls> {
        self.kept.lock().calls.clone()
    }

    pub(crate) fn reset_calls(&self) {
        self.kept.lock().calls.clear();
    }

    /// Returns the setting `slowlog-log-slower-than`, in microseconds. A negative one turns the log
    /// off.
    pub(crate) fn threshold_us(&self) -> i64 {
        self.threshold_us.load(Ordering::Relaxed)
    }

    pub(crate) fn set_threshold_us(&self, threshold_us: i64) {
        self.threshold_us.store(threshold_us, Ordering::Relaxed);
    }

    /// Returns the setting `slowlog-max-len`.
    pub(crate) fn length_max(&self) -> usize {
        self.kept.lock().length_max
    }

    pub(crate) fn set_length_max(&self, length_max: usize) {
        let mut kept = self.kept.lock();
        kept.length_max = length_max;
        kept.entries.truncate(length_max);
    }

    pub(crate) fn count(&self) -> usize {
        self.kept.lock().entries.len()
    }

    pub(crate) fn reset(&self) {
        self.kept.lock().entries.clear();
    }

    /// Writes the latest entries, at most `count`.
    pub(crate) fn write_latest(&self, count: usize, writer: &mut Writer<'_>) {
        let kept = self.kept.lock();
        let entries: Vec<_> = (0..kept.next_id).rev().zip(kept.entries.iter().cloned()).take(count).collect();
        drop(kept);
        writer.array(entries.len());
        entries.iter().for_each(|(id, entry)| entry.write(*id, writer));
    }
}

impl Kept {
    fn add(&mut self, name: &str, entry: Entry) {
        let none = SlowCalls { count: 0, longest: Duration::ZERO, last: entry.ended };
        let calls = self.calls.entry(name.to_ascii_lowercase()).or_insert(none);
        *calls = SlowCalls { count: calls.count + 1, longest: calls.longest.max(entry.time), last: entry.ended };
        self.entries.push_front(entry);
        self.entries.truncate(self.length_max);
        self.next_id += 1;
    }
}

impl Entry {
    /// Describes a command that has just ended.
    fn new(words: &[impl AsRef<[u8]>], time: Duration) -> Entry {
        let mut shown = Vec::new();
        write_shortened(words, &mut Writer::new(&mut shown, Protocol::Resp2));
        Entry { at: SystemTime::now(), ended: Instant::now(), time, words: shown.into(), client: None }
    }

    fn write(&self, id: i64, writer: &mut Writer<'_>) {
        writer.array(6);
        writer.integer(id);
        writer.integer(self.at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs().cast_signed());
        writer.integer(i64::try_from(self.time.as_micros()).unwrap_or(i64::MAX));
        writer.raw(&self.words);
        let (peer, name) =
            self.client.as_deref().map_or((NO_CLIENT.into(), ""), |(peer, name)| (peer.to_string(), name));
        writer.bulk(peer);
        writer.bulk(name);
    }
}

fn write_shortened(arguments: &[impl AsRef<[u8]>], writer: &mut Writer<'_>) {
    let kept = if arguments.len() > ARGUMENTS_KEPT { ARGUMENTS_KEPT - 1 } else { arguments.len() };
    writer.array(arguments.len().min(ARGUMENTS_KEPT));
    let is_script = arguments.first().is_some_and(|name| runs_script(name.as_ref()));
    for (place, argument) in arguments[..kept].iter().map(AsRef::as_ref).enumerate() {
        let argument = if is_script && place == 1 { unmarked(argument) } else { argument };
        match argument.split_at_checked(ARGUMENT_BYTES_KEPT).filter(|(_, rest)| !rest.is_empty()) {
            Some((start, rest)) => writer.bulk([start, format!("... ({} more bytes)", rest.len()).as_bytes()].concat()),
            None => writer.bulk(argument),
        }
    }
    if kept < arguments.len() {
        writer.bulk(format!("... ({} more arguments)", arguments.len() - kept));
    }
}
