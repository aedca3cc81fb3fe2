//! Finds the elements that a script hands out, so that they go back if its reply never arrives.
//!
//! Such an element was popped, or read from a sorted set and then removed. It is a string in the reply,
//! and the script has not kept it anywhere. So the schedulers of Sidekiq and Huey have returns, and the
//! scripts with which BullMQ and Laravel move a job to another key have none.

use std::collections::BTreeSet;

use outboard_sdk::engine::TAKES;
use outboard_sdk::{Command, HostTables, Moment, Store};

use crate::undelivered::{self, Removal};

/// The length of an empty string in a reply.
const STRING_BYTES_MIN: usize = 6;
/// Number of removed elements up to which the arguments of later writes are searched for them.
const SEARCHED_MAX: usize = 4_096;

/// What a script has done with the elements of collections.
#[derive(Default)]
pub(super) struct Pops {
    removals: Vec<Removal>,
    /// At least the number of members that it has read from sorted sets.
    read: u64,
    /// Whether it has added to a list or a sorted set, which it may have done with a changed copy of a job.
    has_queued: bool,
    /// The arguments of its writes since the first removal, and the parts of them after their last colon.
    mentioned: BTreeSet<Vec<u8>>,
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
        self.has_queued |= matches!(command.name, "LPUSH" | "RPUSH" | "LPUSHX" | "RPUSHX" | "LINSERT" | "ZADD");
        if command.code & TAKES != 0 {
            return undelivered::noting(self.read, &mut self.removals, || run(words));
        }
        if !self.removals.is_empty() && !self.has_queued {
            self.note_mentions(command, &words);
        }
        run(words)
    }

    fn note_mentions(&mut self, command: &Command, words: &[Vec<u8>]) {
        // A counter or an expiry for a job does not keep the job.
        let is_trivial = ["INCR", "DECR", "EXPIRE"].into_iter().any(|part| command.name.contains(part));
        if !is_trivial && self.mentioned.len() < SEARCHED_MAX {
            for word in &words[1..] {
                let id = word.iter().rposition(|byte| *byte == b':').map(|colon| &word[colon + 1..]);
                self.mentioned.extend(id.into_iter().chain([&word[..]]).map(<[u8]>::to_vec));
            }
        }
    }

    /// Declares the returns of a script that has ended with this reply.
    #[inline]
    pub(super) fn on_reply(&mut self, reply: &[u8], moment: Moment) {
        if !self.removals.is_empty() && !self.has_queued {
            self.declare(reply, moment);
        }
    }

    fn declare(&mut self, reply: &[u8], moment: Moment) {
        let replied = strings_in(reply);
        for mut removal in self.removals.drain(..) {
            removal.elements.retain(|(it, _)| replied.contains(&it[..]) && !self.mentioned.contains(it));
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
