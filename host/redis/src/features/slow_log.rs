//! The latest commands whose replies took long. The time includes the round trip to the
//! other nodes and their disks. Only requests to the node are timed, so no password gets here.

use crate::lock::Lock;
use crate::protocol::input;
use crate::protocol::stream::Address;
use bytes::Bytes;
use outboard_resp::{Protocol, Writer};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, SystemTime};

/// Number of arguments that an entry keeps, as in Redis.
const ARGUMENTS_KEPT: usize = 32;
/// Length of an argument that an entry keeps, in bytes, as in Redis.
const ARGUMENT_BYTES_KEPT: usize = 128;

/// Length up to which an entry keeps a command as it was received, in bytes.
const RECEIVED_BYTES_MAX: usize = 512;

/// The slow commands of all threads. On an overloaded node every command is slow, so adding one is
/// cheap, and SLOWLOG GET does the formatting.
pub(crate) struct SlowLog {
    threshold_us: AtomicI64,
    kept: Lock<Kept>,
}

struct Kept {
    /// The newest first. Their IDs are consecutive.
    entries: VecDeque<Arc<Entry>>,
    next_id: i64,
    length_max: usize,
}

struct Entry {
    at: SystemTime,
    time_us: i64,
    words: Words,
    peer: Address,
    client_name: String,
}

/// The name and the arguments of a command.
enum Words {
    Received(Vec<u8>),
    /// Shortened and encoded for the reply.
    Shown(Vec<u8>),
}

impl Default for SlowLog {
    fn default() -> SlowLog {
        let kept = Kept { entries: VecDeque::new(), next_id: 0, length_max: 128 };
        SlowLog { threshold_us: AtomicI64::new(10_000), kept: Lock::new(kept) }
    }
}

impl SlowLog {
    /// Returns the duration from which a command is slow, unless the log is turned off.
    pub(crate) fn threshold(&self) -> Option<Duration> {
        u64::try_from(self.threshold_us()).ok().map(Duration::from_micros)
    }

    /// Adds a slow command, given as the bytes that were received.
    pub(crate) fn add(&self, command: Bytes, time: Duration, peer: Address, client_name: &str) {
        let time_us = i64::try_from(time.as_micros()).unwrap_or(i64::MAX);
        let words = if command.len() <= RECEIVED_BYTES_MAX {
            Words::Received(command.to_vec())
        } else {
            let mut shown = Vec::new();
            write_shortened(&input::parse(command), &mut Writer::new(&mut shown, Protocol::Resp2));
            Words::Shown(shown)
        };
        let client_name = client_name.to_owned();
        let entry = Arc::new(Entry { at: SystemTime::now(), time_us, words, peer, client_name });
        let mut kept = self.kept.lock();
        kept.entries.push_front(entry);
        kept.next_id += 1;
        let oldest = if kept.entries.len() > kept.length_max { kept.entries.pop_back() } else { None };
        drop(kept);
        drop(oldest);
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

impl Entry {
    fn write(&self, id: i64, writer: &mut Writer<'_>) {
        writer.array(6);
        writer.integer(id);
        writer.integer(self.at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs().cast_signed());
        writer.integer(self.time_us);
        match &self.words {
            Words::Received(command) => write_shortened(&input::parse(Bytes::copy_from_slice(command)), writer),
            Words::Shown(shown) => writer.raw(shown),
        }
        writer.bulk(self.peer.to_string());
        writer.bulk(&self.client_name);
    }
}

fn write_shortened(arguments: &[Bytes], writer: &mut Writer<'_>) {
    let kept = if arguments.len() > ARGUMENTS_KEPT { ARGUMENTS_KEPT - 1 } else { arguments.len() };
    writer.array(arguments.len().min(ARGUMENTS_KEPT));
    for argument in &arguments[..kept] {
        match argument.split_at_checked(ARGUMENT_BYTES_KEPT).filter(|(_, rest)| !rest.is_empty()) {
            Some((start, rest)) => writer.bulk([start, format!("... ({} more bytes)", rest.len()).as_bytes()].concat()),
            None => writer.bulk(argument),
        }
    }
    if kept < arguments.len() {
        writer.bulk(format!("... ({} more arguments)", arguments.len() - kept));
    }
}
