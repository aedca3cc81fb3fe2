//! Carries what a source reads to the task that writes it. A source runs on its own thread, because
//! reading from a pipe can block for any length of time.
//!
//! The memory between the two is bounded in bytes: a piece holds a [`Share`] of one budget until it
//! is written, and the source waits while the budget is used up.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};

use super::commands::{Batch, Expiring};
use super::error::ImportError;
use super::modules::TypeNames;
use super::series::Rule;
use crate::encoding::show;
use crate::loss::{LeftOut, Loss};
use crate::piece::Piece;
use crate::search::{self, SearchIndex};
use bytes::Bytes;
use outboard_wire::limits::{KEY_BYTES_MAX, RAISED_VALUE_BYTES_MAX};
use outboard_wire::timers::Timer;
use tokio::sync::mpsc;

/// Maximum number of events that wait for the writer.
const AHEAD_MAX: usize = 64;
/// Maximum size of all pieces that are read and not yet written, in bytes. The client holds several
/// copies of each.
const BUDGET_BYTES: usize = 8 << 20;
/// The memory that a word takes in addition to its bytes.
const WORD_OVERHEAD_BYTES: usize = 64;

/// A database, if the source names one, and a key.
pub(super) type Name = (Option<u8>, Bytes);

/// What a source reports. `at` is the number of a line or of a key, starting at 1.
pub(super) enum Event {
    Piece {
        at: u64,
        piece: Piece,
        share: Share,
    },
    Row {
        at: u64,
        row: RowLine,
        share: Share,
    },
    Timer {
        at: u64,
        timer: TimerLine,
        share: Share,
    },
    Index {
        at: u64,
        index: SearchIndex,
        share: Share,
    },
    /// Commands of a file, which follow all pieces.
    Commands {
        batch: Batch,
        share: Share,
    },
    /// These keys and fields get their true expiries, after all commands.
    Postponed {
        at: u64,
        expiring: Vec<Expiring>,
    },
    /// A compaction rule of the time series whose pieces have just come.
    Rule {
        at: u64,
        database: Option<u8>,
        rule: Rule,
    },
    /// A line or a key is invalid. `abandoned` is a key whose further pieces will not come.
    Refused {
        at: u64,
        what: String,
        abandoned: Option<Name>,
    },
    LeftOut(Omission),
    /// These things will be left out. Unless they are allowed, an import that has not written
    /// anything ends here.
    Foreseen(Vec<LeftOut>),
    /// Keys with these types of Redis' modules will follow.
    ModuleTypes(TypeNames),
    /// A key had expired before it was read.
    Expired,
    /// Something that the user should know, although nothing is missing.
    Note(String),
}

/// The layout that a line names, as far as it does.
#[derive(Clone, Eq, PartialEq, Default)]
pub(super) struct Origin {
    pub(super) name: Option<String>,
    pub(super) number: Option<u32>,
}

pub(super) struct TimerLine {
    pub(super) origin: Origin,
    pub(super) has_database: bool,
    pub(super) timer: Timer,
}

/// A row of a declared table. Its fields are still JSON, because their types are the cluster's.
pub(super) struct RowLine {
    pub(super) table: String,
    pub(super) origin: Origin,
    pub(super) row: Option<String>,
    pub(super) stored: Option<String>,
}

impl RowLine {
    /// Whether the line only names the layout of later rows.
    pub(super) fn is_announcement(&self) -> bool {
        self.row.is_none() && self.stored.is_none()
    }

    pub(super) fn bytes(&self) -> usize {
        self.row.iter().chain(&self.stored).map(String::len).sum()
    }
}

/// Something valid that the cluster cannot hold, or that the source does not deliver.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(super) enum Omission {
    Type {
        name: String,
        key: Bytes,
    },
    Database {
        number: u64,
        keys: u64,
    },
    /// A search index or an alias, and the lines with which redis-cli creates it.
    Index {
        what: String,
        script: Vec<String>,
    },
    Other(LeftOut),
}

/// Sees each piece on the thread of its source.
pub(super) trait Observer: Send {
    fn on_piece(&mut self, piece: &Piece);

    /// Whether a piece is passed on.
    fn admits(&mut self, _piece: &Piece) -> bool {
        true
    }

    /// Sees a key, or one of its fields, that is skipped because it has expired.
    fn on_expired(&mut self, _name: Name, _field: Option<&[u8]>, _expires_ms: u64) {}

    /// Sees a key that has no piece because it has no element, such as a hash of expired fields.
    fn on_empty(&mut self, _key: &Bytes) {}
}

/// Locks a mutex. A panic of another thread is reported where that thread is joined.
pub(super) fn lock<T: ?Sized>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The source's end.
#[derive(Clone)]
pub(super) struct Sink {
    events: Option<mpsc::Sender<Event>>,
    budget: Arc<Budget>,
    observer: Option<Arc<Mutex<dyn Observer>>>,
}

impl Sink {
    /// A sink for a pass that only checks its input.
    pub(super) fn discarding() -> Sink {
        Sink { events: None, budget: Arc::default(), observer: None }
    }

    pub(super) fn observed_by(&self, observer: Arc<Mutex<dyn Observer>>) -> Sink {
        Sink { observer: Some(observer), ..self.clone() }
    }

    pub(super) fn is_discarding(&self) -> bool {
        self.events.is_none() && self.observer.is_none()
    }

    /// Whether the pieces are written, and not only checked or observed.
    pub(super) fn has_writer(&self) -> bool {
        self.events.is_some()
    }

    pub(super) fn send(&self, event: Event) {
        if let Some(events) = &self.events {
            // If the writer has given up, the process is about to end.
            events.blocking_send(event).ok();
        }
    }

    /// Passes a piece on, or refuses it if it is too long for every cluster.
    pub(super) fn offer(&self, at: u64, piece: Piece) {
        match check_lengths(&piece) {
            Ok(()) => self.piece(at, piece),
            Err(what) => self.refuse(at, what),
        }
    }

    /// Passes a piece on whose lengths are checked.
    pub(super) fn piece(&self, at: u64, piece: Piece) {
        if let Some(mut observer) = self.observer.as_deref().map(lock) {
            if !observer.admits(&piece) {
                return;
            }
            observer.on_piece(&piece);
        }
        if self.events.is_some() {
            let share = self.budget.take(weight(piece.words().chain([&piece.key])));
            self.send(Event::Piece { at, piece, share });
            self.budget.wait_while_exceeded();
        }
    }

    /// Tells the observer of a key, or of one of its fields, that has expired.
    pub(super) fn expired(&self, name: Name, field: Option<&[u8]>, expires_ms: u64) {
        if let Some(observer) = &self.observer {
            lock(observer).on_expired(name, field, expires_ms);
        }
    }

    /// Tells the observer of a key without elements.
    pub(super) fn empty(&self, key: &Bytes) {
        if let Some(observer) = &self.observer {
            lock(observer).on_empty(key);
        }
    }

    pub(super) fn row(&self, at: u64, row: RowLine) {
        let share = self.budget.take(row.bytes() + WORD_OVERHEAD_BYTES);
        self.send(Event::Row { at, row, share });
        self.budget.wait_while_exceeded();
    }

    pub(super) fn timer(&self, at: u64, timer: TimerLine) {
        let words = timer.timer.words.iter().chain(timer.timer.name.iter().flatten());
        let share = self.budget.take(words.map(|word| word.len() + WORD_OVERHEAD_BYTES).sum());
        self.send(Event::Timer { at, timer, share });
        self.budget.wait_while_exceeded();
    }

    pub(super) fn index(&self, at: u64, index: SearchIndex) {
        let bytes = weight(index.commands().iter().flatten());
        if bytes > BUDGET_BYTES {
            let title = search::title(&index.name, index.database);
            return self.leave_out(Loss::Indexes, format!("{title}: its definition is too large"));
        }
        self.send(Event::Index { at, index, share: self.budget.take(bytes) });
    }

    pub(super) fn commands(&self, batch: Batch, bytes: usize) {
        self.send(Event::Commands { batch, share: self.budget.take(bytes) });
        self.budget.wait_while_exceeded();
    }

    pub(super) fn refuse(&self, at: u64, what: impl Into<String>) {
        self.send(Event::Refused { at, what: what.into(), abandoned: None });
    }

    pub(super) fn leave_out(&self, kind: Loss, what: impl Into<String>) {
        self.send(Event::LeftOut(Omission::Other(kind.of(what))));
    }

    pub(super) fn note(&self, text: impl Into<String>) {
        self.send(Event::Note(text.into()));
    }
}

/// The memory that these words take, in bytes.
pub(super) fn weight<'a>(words: impl IntoIterator<Item = &'a Bytes>) -> usize {
    words.into_iter().map(|word| word.len() + WORD_OVERHEAD_BYTES).sum()
}

/// Fails if a key or a word is too long for every cluster.
pub(super) fn check_lengths(piece: &Piece) -> Result<(), String> {
    if piece.key.len() > KEY_BYTES_MAX {
        return Err(format!("{}: a key is longer than {KEY_BYTES_MAX} bytes", show(&piece.key)));
    }
    if piece.words().any(|word| word.len() > RAISED_VALUE_BYTES_MAX) {
        return Err(long_value(&piece.key));
    }
    Ok(())
}

/// Says that a value of this key is too long for every cluster.
pub(super) fn long_value(key: &[u8]) -> String {
    format!("{}: a value is longer than {RAISED_VALUE_BYTES_MAX} bytes", show(key))
}

#[derive(Default)]
struct Budget {
    used_bytes: Mutex<usize>,
    freed: Condvar,
}

impl Budget {
    /// Waits until the bytes fit. A piece that exceeds the budget waits until it is the only one.
    fn take(self: &Arc<Budget>, bytes: usize) -> Share {
        let used = lock(&self.used_bytes);
        let used = self.freed.wait_while(used, |used| *used > 0 && *used + bytes > BUDGET_BYTES);
        *used.unwrap_or_else(PoisonError::into_inner) += bytes;
        Share { budget: self.clone(), bytes }
    }

    /// Waits until a piece that exceeds the budget is written, so that no second one is read
    /// meanwhile.
    fn wait_while_exceeded(&self) {
        let used = lock(&self.used_bytes);
        // Only the waiting matters, and a poisoned lock ends it too.
        drop(self.freed.wait_while(used, |used| *used > BUDGET_BYTES));
    }
}

/// A part of the budget. Dropping it gives the part back.
pub(super) struct Share {
    budget: Arc<Budget>,
    bytes: usize,
}

impl Drop for Share {
    fn drop(&mut self) {
        *lock(&self.budget.used_bytes) -= self.bytes;
        self.budget.freed.notify_one();
    }
}

/// The writer's end. Dropping it does not stop the thread, because a read can block forever.
pub(super) struct Events {
    events: mpsc::Receiver<Event>,
    thread: JoinHandle<Result<(), ImportError>>,
}

impl Events {
    /// Runs a source on a new thread.
    pub(super) fn start(source: impl FnOnce(&Sink) -> Result<(), ImportError> + Send + 'static) -> Events {
        let (sender, events) = mpsc::channel(AHEAD_MAX);
        let sink = Sink { events: Some(sender), ..Sink::discarding() };
        Events { events, thread: thread::spawn(move || source(&sink)) }
    }

    /// Returns the next event, or `None` when the source has ended. This method is cancel safe.
    pub(super) async fn next(&mut self) -> Option<Event> {
        self.events.recv().await
    }

    /// Returns how the source has ended. If it panicked, this panics as well, so that an incomplete
    /// read does not look like the end of the file.
    pub(super) fn finish(self) -> Result<(), ImportError> {
        self.thread.join().expect("a source doesn't panic")
    }
}
