//! Finds the elements that a script hands out, so that they go back if its reply never arrives.
//!
//! Such an element was popped, or read from a sorted set and then removed. It is a string in the reply,
//! and the script has not queued it anywhere. So the schedulers of Sidekiq and Huey have returns.
//!
//! BullMQ moves the id of a job to another key, or deletes the job's key along with it. Laravel queues a
//! changed copy of the job's JSON, and replies with both. Their scripts have none. In doubt an element goes
//! back, because a repeat is better than a loss.

use std::collections::BTreeSet;

use outboard_sdk::engine::TAKES;
use outboard_sdk::{Command, HostTables, Moment, Store};
use xxhash_rust::xxh3::xxh3_64;

use crate::undelivered::{self, Removal};

/// The length of an empty string in a reply.
const STRING_BYTES_MIN: usize = 6;
/// Maximum number of colons in the prefix of a job's key.
const COLONS_MAX: usize = 8;

/// What a script has done with the elements of collections.
#[derive(Default)]
pub(super) struct Pops {
    removals: Vec<Removal>,
    /// At least the number of members that it has read from sorted sets.
    read: u64,
    /// The hashes of what it has queued or cleaned up since it first saw an element.
    named: Vec<u64>,
    /// The hashes of the JSON objects among them.
    objects: Vec<u64>,
}

impl Pops {
    /// Notes the reply of a command that only reads.
    #[inline]
    pub(super) fn on_read(&mut self, command: &Command, reply: &[u8]) {
        if matches!(command.name.as_bytes(), [b'Z', b'R', b'A', b'N', b'G', b'E', ..] | [b'Z', b'R', b'E', b'V', ..]) {
            self.read += (reply.len() / STRING_BYTES_MIN) as u64;
        }
    }

    /// Runs a command that writes.
    #[inline]
    pub(super) fn write<T>(
        &mut self,
        command: &Command,
        words: Vec<Vec<u8>>,
        run: impl FnOnce(Vec<Vec<u8>>) -> T,
    ) -> T {
        if command.code & TAKES != 0 {
            return undelivered::noting(self.read, &mut self.removals, || run(words));
        }
        if self.read > 0 || !self.removals.is_empty() {
            self.note_names(command, &words);
        }
        run(words)
    }

    fn note_names(&mut self, command: &Command, words: &[Vec<u8>]) {
        let (arguments, step) = match command.name {
            "LPUSH" | "RPUSH" | "LPUSHX" | "RPUSHX" => (words.get(2..), 1),
            "LINSERT" => (words.get(4..), 1),
            "ZADD" => (words.get(3..), 2),
            "DEL" | "UNLINK" if self.read > 0 => return words[1..].iter().for_each(|key| self.note_ids(key)),
            _ => return,
        };
        for element in arguments.unwrap_or_default().iter().rev().step_by(step) {
            let hash = xxh3_64(element);
            self.named.push(hash);
            self.objects.extend(element.starts_with(b"{\"").then_some(hash));
        }
    }

    /// Notes the ends of a key that begin after a colon.
    fn note_ids(&mut self, key: &[u8]) {
        let colons = (0..key.len()).filter(|place| key[*place] == b':').take(COLONS_MAX);
        self.named.extend(colons.map(|colon| xxh3_64(&key[colon + 1..])));
    }

    /// Declares the returns of a script that has ended with this reply.
    #[inline]
    pub(super) fn on_reply(&mut self, reply: &[u8], moment: Moment) {
        if !self.removals.is_empty() {
            self.declare(reply, moment);
        }
    }

    fn declare(&mut self, reply: &[u8], moment: Moment) {
        let replied = strings_in(reply);
        self.named.sort_unstable();
        self.objects.sort_unstable();
        let is_in = |hashes: &[u64], word: &[u8]| !hashes.is_empty() && hashes.binary_search(&xxh3_64(word)).is_ok();
        let has_copy = replied.iter().any(|string| is_in(&self.objects, string));
        let is_kept = |element: &[u8]| is_in(&self.named, element) || has_copy && element.starts_with(b"{\"");
        for mut removal in self.removals.drain(..) {
            removal.elements.retain(|(it, _)| replied.contains(&it[..]) && !is_kept(it));
            let database = removal.database;
            removal.declare(&mut Store::new(&mut HostTables, moment).select(database));
        }
    }
}

/// The strings of a valid reply, at any depth.
fn strings_in(mut reply: &[u8]) -> BTreeSet<&[u8]> {
    let mut strings = BTreeSet::new();
    while let Some(end) = reply.iter().position(|byte| *byte == b'\n') {
        let (line, rest) = reply.split_at(end + 1);
        let length = line.strip_prefix(b"$").or_else(|| line.strip_prefix(b"="));
        let length = length.and_then(|digits| str::from_utf8(digits).ok()?.trim_end().parse::<usize>().ok());
        strings.extend(length.and_then(|length| rest.get(..length)));
        reply = rest.get(length.map_or(0, |length| length + 2)..).unwrap_or_default();
    }
    strings
}
