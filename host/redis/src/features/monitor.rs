//! The lines of MONITOR, and the clients that get them.
//!
//! The thread that starts a command adds its line to one backlog of bounded size, and never waits.
//! Each thread with monitors reads that backlog at its own pace (`tasks/monitor`), and so may have
//! to skip lines.

use super::subscriptions::message::Message;
use crate::access::user::User;
use crate::lock::Lock;
use outboard_access::{Access, Limits};
use outboard_wire::limits::redis::{MONITOR_ARGUMENT_BYTES_MAX, MONITOR_BACKLOG_BYTES_MAX, MONITOR_LINE_BYTES_MAX};
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::Notify;

/// Memory for a line, and for each of its names, in addition to their bytes.
const OVERHEAD: usize = 128;
/// Number of lines that a thread takes at once.
const LINES_PER_TURN: usize = 64;

/// One command or change.
pub(crate) struct Line {
    pub(crate) text: Message,
    /// The user who has sent the command.
    pub(crate) sender: Option<Arc<User>>,
    /// Whether the line is about channels, and not about keys.
    pub(crate) has_channels: bool,
    /// All keys and channels that the line concerns; empty if they are not known.
    names: Vec<Vec<u8>>,
}

impl Line {
    /// Formats a line as Redis does: `+1700000000.000000 [0 127.0.0.1:50000] "get" "k"`.
    pub(crate) fn new<W: AsRef<[u8]>>(time_us: u64, database: u8, origin: impl fmt::Display, words: &[W]) -> Line {
        const WRITES: &str = "writing to a vector does not fail";
        let mut text = Vec::with_capacity(128);
        write!(text, "+{}.{:06} [{database} {origin}]", time_us / 1_000_000, time_us % 1_000_000).expect(WRITES);
        for (place, word) in words.iter().map(AsRef::as_ref).enumerate() {
            if text.len() >= MONITOR_LINE_BYTES_MAX {
                write!(text, " \"... ({} more arguments)\"", words.len() - place).expect(WRITES);
                break;
            }
            let (shown, rest) = word.split_at(word.len().min(MONITOR_ARGUMENT_BYTES_MAX));
            text.extend_from_slice(b" \"");
            for byte in shown {
                match byte {
                    7 => text.extend_from_slice(b"\\a"),
                    8 => text.extend_from_slice(b"\\b"),
                    b'\'' => text.push(*byte),
                    _ => text.extend(byte.escape_ascii()),
                }
            }
            if !rest.is_empty() {
                write!(text, "... ({} more bytes)", rest.len()).expect(WRITES);
            }
            text.push(b'"');
        }
        text.extend_from_slice(b"\r\n");
        Line { text: Message::Short(text), sender: None, has_channels: false, names: Vec::new() }
    }

    /// Shows the line to users whose patterns match all these keys or channels, unless they are too
    /// long to be kept.
    pub(crate) fn about<N: AsRef<[u8]>>(mut self, names: &[N]) -> Line {
        if names.iter().map(|name| name.as_ref().len() + OVERHEAD).sum::<usize>() <= MONITOR_LINE_BYTES_MAX {
            self.names = names.iter().map(|name| name.as_ref().to_vec()).collect();
        }
        self
    }

    /// Returns whether a user with these rights may see the line.
    pub(crate) fn is_within(&self, rights: &Limits) -> bool {
        let sender = self.sender.as_ref().map(|user| &user.rights);
        let are_all = |is_own: &dyn Fn(&[u8]) -> bool| !self.names.is_empty() && self.names.iter().all(|it| is_own(it));
        if self.has_channels {
            return sender.is_some_and(|sender| rights.show_all_of(sender))
                || !rights.hide_names()
                || are_all(&|channel| rights.has_channel(channel));
        }
        let Some(patterns) = &rights.keys else { return true };
        // A user without keys may be one that sees all others.
        let sender = sender.and_then(|sender| sender.keys.as_ref()).filter(|own| !own.is_empty());
        let reads = |glob| patterns.globs(Access::READ).any(|own| own == glob);
        sender.is_some_and(|own| own.globs(Access::ANY).all(reads)) || are_all(&|key| patterns.has(key, Access::READ))
    }

    fn held_bytes(&self) -> usize {
        2 * self.text.bytes().len() + OVERHEAD + self.names.iter().map(|name| name.len() + OVERHEAD).sum::<usize>()
    }
}

/// The latest commands of all threads, while there are monitors.
#[derive(Default)]
pub(crate) struct Backlog {
    lines: Lock<Lines>,
    /// The number of monitors.
    readers: AtomicUsize,
    has_lines: Notify,
}

#[derive(Default)]
struct Lines {
    kept: VecDeque<Arc<Line>>,
    /// The number of the first of them.
    first: u64,
    bytes: usize,
}

impl Lines {
    fn end(&self) -> u64 {
        self.first + self.kept.len() as u64
    }
}

impl Backlog {
    #[inline]
    pub(crate) fn has_readers(&self) -> bool {
        self.readers.load(Ordering::Relaxed) > 0
    }

    pub(crate) fn add(&self, line: Line) {
        let line = Arc::new(line);
        let mut lines = self.lines.lock();
        if !self.has_readers() {
            return;
        }
        lines.bytes += line.held_bytes();
        lines.kept.push_back(line);
        while lines.bytes > MONITOR_BACKLOG_BYTES_MAX
            && let Some(oldest) = lines.kept.pop_front()
        {
            lines.bytes -= oldest.held_bytes();
            lines.first += 1;
        }
        drop(lines);
        self.has_lines.notify_waiters();
    }

    /// Waits for lines from the number `next` on. Returns some, and the number of the first.
    pub(crate) async fn read(&self, next: u64) -> (u64, Vec<Arc<Line>>) {
        loop {
            let has_lines = self.has_lines.notified();
            {
                let lines = self.lines.lock();
                let first = next.max(lines.first);
                if first < lines.end() {
                    let later = lines.kept.range((first - lines.first) as usize..);
                    return (first, later.take(LINES_PER_TURN).cloned().collect());
                }
            }
            has_lines.await;
        }
    }

    /// Counts a monitor, and returns the number of its first line.
    pub(crate) fn join(&self) -> u64 {
        let lines = self.lines.lock();
        self.readers.fetch_add(1, Ordering::Relaxed);
        lines.end()
    }

    pub(crate) fn leave(&self) {
        let mut lines = self.lines.lock();
        if self.readers.fetch_sub(1, Ordering::Relaxed) == 1 {
            *lines = Lines { first: lines.end(), ..Lines::default() };
        }
    }
}

/// The monitors of one thread that get the same lines.
#[derive(Default)]
pub(crate) struct Monitors {
    /// The IDs of their connections, each with the number of its first line or log entry.
    from: RefCell<BTreeMap<u64, u64>>,
    has_begun: Notify,
}

impl Monitors {
    pub(crate) fn add(&self, id: u64, from: u64) {
        self.from.borrow_mut().insert(id, from);
        self.has_begun.notify_one();
    }

    /// Returns false if the connection is not one of them.
    pub(crate) fn remove(&self, id: u64) -> bool {
        self.from.borrow_mut().remove(&id).is_some()
    }

    /// Waits until there are monitors, and returns the first number that concerns one.
    pub(crate) async fn until_first(&self) -> u64 {
        loop {
            if let Some(first) = self.from.borrow().values().min() {
                return *first;
            }
            self.has_begun.notified().await;
        }
    }

    /// Returns the first ID from `start` on whose connection gets the line with this number.
    pub(crate) fn next(&self, start: u64, number: u64) -> Option<u64> {
        self.from.borrow().range(start..).find(|(_, from)| **from <= number).map(|(id, _)| *id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_one_short_line_of_text_whatever_the_command_has() {
        let text = |words: &[&[u8]]| String::from_utf8(Line::new(1_000_002, 3, "a:1", words).text.bytes().to_vec());
        let expected = concat!(r#"+1.000002 [3 a:1] "set" "\xc3\"\\\a\b\r\n\t\x1b' ""#, "\r\n");
        assert_eq!(text(&[b"set", b"\xc3\"\\\x07\x08\r\n\t\x1b' "]).expect("ASCII"), expected);
        let long = text(&[&[0; 2_000][..]; 100]).expect("ASCII");
        assert!(
            long.contains("... (976 more bytes)\" ") && long.ends_with("\"... (96 more arguments)\"\r\n"),
            "{long}"
        );
    }

    #[test]
    fn the_backlog_is_bounded_and_goes_with_the_last_monitor() {
        let backlog = Backlog::default();
        backlog.join();
        (0..10_000).for_each(|_| backlog.add(Line::new(0, 0, "", &[[b'x'; 1_000]])));
        let Lines { first, bytes, .. } = *backlog.lines.lock();
        assert!(first > 0 && bytes <= MONITOR_BACKLOG_BYTES_MAX);
        backlog.leave();
        assert!(backlog.lines.lock().kept.is_empty());
        assert_eq!(backlog.join(), 10_000);
    }
}
