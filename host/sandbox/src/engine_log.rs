//! Keeps the latest messages of a node's engines for `outboard engine logs`.
//!
//! A command may run several times on a node: on a warm and a fresh instance, in a trial, in a dry
//! run. So an applier or querier only holds the messages of its last attempt, and the caller whose
//! outcome counts adds them here. They are never part of the replicated state.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use outboard_wire::command::Digest;
use outboard_wire::engine_log::{
    Cursor, KEPT_BYTES_MAX, Level, LogPage, LogRequest, Message, PAGE_BYTES_MAX, Position, Source,
};
use outboard_wire::invocation::Invocation;

use crate::component::Component;
use crate::diagnosis::{Diagnosis, NodeLog};
use crate::outcome::{Failure, Moment};

/// Maximum size of the messages of a transaction, in bytes. One more says that the rest is dropped.
const ENTRY_BYTES_MAX: usize = KEPT_BYTES_MAX / 4;

/// What one call of an instance has logged.
pub(crate) type Lines = Vec<(Level, String)>;

/// Makes the source of a message from the name of a command.
type SourceOf = fn(String) -> Source;

/// The messages of one attempt at a command or transaction.
#[derive(Default)]
pub struct Messages {
    /// A message of a failure has its diagnosis if the node's log is still to get that.
    messages: Vec<(Message, Option<Box<Diagnosis>>)>,
    bytes: usize,
}

impl Messages {
    /// Adds the lines of a command. `source` takes its name.
    #[inline]
    pub(crate) fn add(
        &mut self,
        component: &Component,
        (source, at, command): (SourceOf, Moment, Invocation<'_>),
        lines: Lines,
    ) {
        for line in lines {
            if self.bytes > ENTRY_BYTES_MAX && line.0 < Level::Error || self.bytes > 2 * ENTRY_BYTES_MAX {
                continue;
            }
            let name = component.find_in_engine(command.words).map(|spec| spec.name.replace('|', " "));
            let message = message(component, source(name.unwrap_or_default()), (at.index, at.time_ms), line);
            let fills = (ENTRY_BYTES_MAX + 1).saturating_sub(message.bytes())..=ENTRY_BYTES_MAX;
            let notice = fills.contains(&self.bytes).then(|| Message {
                level: Level::Warn,
                text: "(the transaction has written too many messages; further ones are dropped)".to_owned(),
                ..message.clone()
            });
            self.bytes += message.bytes();
            self.messages.extend([message].into_iter().chain(notice).map(|message| (message, None)));
        }
    }

    /// Adds why and where the last command has failed.
    pub(crate) fn add_failure(
        &mut self,
        log: &EngineLog,
        component: &Component,
        (source, at, command): (SourceOf, Moment, Invocation<'_>),
        diagnosis: &Diagnosis,
    ) {
        let last = self.messages.pop_if(|(last, _)| diagnosis.is_panic && last.level == Level::Error);
        let mut lines = Vec::from_iter(last.map(|(last, _)| (last.level, last.text)));
        diagnosis.add_to(&mut lines);
        let name = component.find_for_leader(command.words).map(|spec| spec.name.replace('|', " "));
        let source = source(name.unwrap_or_default());
        // A command that exceeds a limit may yet get more, so only its caller knows if it has
        // failed. Any other failure is worth a line even in a trial.
        let is_provisional = diagnosis.failure.limit().is_some();
        if !is_provisional {
            log.node_log.write(&component.name, &source, diagnosis);
        }
        for line in lines {
            let message = message(component, source.clone(), (at.index, at.time_ms), line);
            self.messages.push((message, is_provisional.then(|| Box::new(diagnosis.clone()))));
        }
    }
}

/// The line of a command whose failure has its reason in another message.
pub(crate) fn failure_line(failure: Failure) -> Lines {
    vec![(Level::Error, failure.to_string())]
}

fn message(component: &Component, source: Source, (index, time_ms): (u64, u64), line: (Level, String)) -> Message {
    let (engine, digest) = (component.manifest.name.clone(), Digest(component.digest.0));
    Message { index, time_ms, engine, digest, source, level: line.0, text: line.1 }
}

/// The latest messages on a node.
pub struct EngineLog {
    run: u64,
    writes: Mutex<Ring<Position>>,
    /// Numbered from 1.
    others: Mutex<Ring<u64>>,
    node_log: NodeLog,
}

/// Messages in the order of their keys.
#[derive(Default)]
struct Ring<K> {
    messages: VecDeque<(K, Message)>,
    bytes: usize,
    /// The last key that was added, and the last that was dropped.
    last: K,
    dropped: K,
}

impl<K: Copy + Ord> Ring<K> {
    fn push(&mut self, key: K, message: Message) {
        if key <= self.last {
            return;
        }
        (self.last, self.bytes) = (key, self.bytes + message.bytes());
        self.messages.push_back((key, message));
        while self.bytes > KEPT_BYTES_MAX
            && let Some((key, oldest)) = self.messages.pop_front()
        {
            (self.dropped, self.bytes) = (key, self.bytes - oldest.bytes());
        }
    }

    /// A page of the messages after a key, and whether there are more.
    fn after(&self, after: K) -> (Vec<(K, Message)>, bool) {
        let rest = self.messages.range(self.messages.partition_point(|(key, _)| *key <= after)..);
        let (count, mut bytes) = (rest.len(), 0);
        let fits = |(_, message): &&(K, Message)| {
            bytes += message.bytes();
            bytes <= PAGE_BYTES_MAX
        };
        let page: Vec<_> = rest.take_while(fits).cloned().collect();
        let has_more = page.len() < count;
        (page, has_more)
    }
}

impl EngineLog {
    pub(crate) fn new() -> EngineLog {
        EngineLog {
            run: since_1970().as_micros() as u64,
            writes: Mutex::default(),
            others: Mutex::default(),
            node_log: NodeLog::default(),
        }
    }

    /// Keeps the messages of a log entry, which must come in one call.
    #[inline]
    pub fn add_entry(&self, parts: impl IntoIterator<Item = Messages>) {
        let mut number = 0;
        for part in parts {
            if !part.messages.is_empty() {
                number = self.add_writes(part, number);
            }
        }
    }

    /// Keeps messages of an entry from this number on. Returns the number of the next one.
    #[cold]
    fn add_writes(&self, part: Messages, mut number: u32) -> u32 {
        for message in part.messages {
            let message = self.confirm(message);
            lock(&self.writes).push(Position { index: message.index, number }, message);
            number += 1;
        }
        number
    }

    /// Keeps the messages of a read.
    #[inline]
    pub fn add_read(&self, read: Messages) {
        read.messages.into_iter().for_each(|message| self.add_other(self.confirm(message)));
    }

    /// Writes a failure to the node's log, now that it counts.
    fn confirm(&self, (message, diagnosis): (Message, Option<Box<Diagnosis>>)) -> Message {
        if let Some(diagnosis) = diagnosis {
            self.node_log.write(&message.engine, &message.source, &diagnosis);
        }
        message
    }

    /// Keeps the lines of a call that belongs to no command, and logs its failure if it has one.
    pub(crate) fn add_call(
        &self,
        component: &Component,
        source: &Source,
        mut lines: Lines,
        failed: Option<&Diagnosis>,
    ) {
        if let Some(diagnosis) = failed {
            self.node_log.write(&component.name, source, diagnosis);
            diagnosis.add_to(&mut lines);
        }
        for line in lines {
            self.add_other(message(component, source.clone(), (0, since_1970().as_millis() as u64), line));
        }
    }

    fn add_other(&self, message: Message) {
        let mut others = lock(&self.others);
        let number = others.last + 1;
        others.push(number, message);
    }

    /// The answer of the node with this id and name, which has applied the log up to `applied`.
    pub fn page(&self, request: &LogRequest, (node, name): (u64, String), applied: u64) -> LogPage {
        let ((writes, has_more_writes), dropped_write) = {
            let ring = lock(&self.writes);
            (ring.after(request.after), ring.dropped)
        };
        let known = request.cursors.iter().find(|cursor| (cursor.node, cursor.run) == (node, self.run));
        let read = known.map_or(0, |cursor| cursor.count);
        let ring = lock(&self.others);
        let (others, has_more_others) = ring.after(read);
        LogPage {
            name,
            applied,
            writes,
            has_more_writes,
            dropped_write,
            cursor: Cursor { node, run: self.run, count: others.last().map_or(read, |(number, _)| *number) },
            others: others.into_iter().map(|(_, message)| message).collect(),
            has_more_others,
            dropped_others: ring.dropped.saturating_sub(read),
        }
    }
}

fn since_1970() -> Duration {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
