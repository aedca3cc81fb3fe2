//! What a pop puts back if its reply never arrives.
//!
//! The elements go back to the same end of a list, or to a set with their scores. A key that no longer
//! exists gets its old expiry again. In a script, the removals are only noted, because the script's reply
//! decides which of them were handed out (`scripts/pops.rs`).

use std::cell::{Cell, RefCell};

use outboard_sdk::{Store, Undo, View};

use crate::keyspace::{Collection, Open};
use crate::numbers::format_double;
use crate::tree::End;

/// A return has at most this many elements, and ends when it has this many bytes. Each runs in a log entry
/// of its own.
const ELEMENTS_MAX: usize = 1_000;
const BYTES_MAX: usize = 1 << 20;

/// Runs the command in its arguments, and sets the expiry only if that has created the key.
const WITH_EXPIRY: &[u8] = b"local is_new = redis.call('EXISTS', KEYS[1]) == 0 \
    redis.call(ARGV[2], KEYS[1], unpack(ARGV, 3)) \
    if is_new then redis.call('PEXPIREAT', KEYS[1], ARGV[1]) end";

thread_local! {
    /// While a script calls a command that removes: how many members it may have read from sorted sets.
    static READ_BY_SCRIPT: Cell<Option<u64>> = const { Cell::new(None) };
    static NOTED: RefCell<Vec<Removal>> = const { RefCell::new(Vec::new()) };
}

/// Where elements were taken from.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(crate) enum Source {
    List(End),
    Set,
    SortedSet,
}

/// What one command of a script has removed.
pub(crate) struct Removal {
    pub(crate) database: u32,
    key: Vec<u8>,
    source: Source,
    expires_ms: Option<u64>,
    /// Each with its score, in the order of their removal.
    pub(crate) elements: Vec<(Vec<u8>, f64)>,
}

/// Collects the elements that a command takes from one key.
pub(crate) struct Popped<'k> {
    key: &'k [u8],
    source: Source,
    expires_ms: Option<u64>,
    kept: Kept,
}

enum Kept {
    /// The reply goes to another command.
    Nowhere,
    Noted(Vec<(Vec<u8>, f64)>),
    /// The returns that are complete, and the last one with the number of its elements.
    Returns(Vec<Undo>, Undo, usize),
}

impl<'k> Popped<'k> {
    /// Begins a pop from a collection, which must not have been saved yet.
    #[inline]
    pub(crate) fn from<C: Collection>(view: View<'_>, open: &Open<'k, C>, source: Source) -> Popped<'k> {
        let kept = match (view.replies_to_client(), READ_BY_SCRIPT.get()) {
            (false, _) => Kept::Nowhere,
            (true, Some(_)) => Kept::Noted(Vec::new()),
            (true, None) => Kept::Returns(Vec::new(), Undo::default(), 0),
        };
        Popped { key: open.slot.key, source, expires_ms: open.expires_ms(), kept }
    }

    /// Like [`Popped::from`], for a command that removes this many members of a sorted set without returning
    /// them. They count as popped only if a script may have read them.
    pub(crate) fn by_script<C: Collection>(view: View<'_>, open: &Open<'k, C>, count: u64) -> Option<Popped<'k>> {
        READ_BY_SCRIPT.get().filter(|read| count <= *read).map(|_| Popped::from(view, open, Source::SortedSet))
    }

    /// Adds the next element. Only a sorted set has scores.
    #[inline]
    pub(crate) fn add(&mut self, element: &[u8], score: f64) {
        match &mut self.kept {
            Kept::Nowhere => {}
            Kept::Noted(elements) => elements.push((element.to_vec(), score)),
            Kept::Returns(complete, last, count) => {
                if *count == ELEMENTS_MAX || last.bytes() >= BYTES_MAX {
                    complete.push(in_order(std::mem::take(last), std::mem::take(count), self.source));
                }
                if *count == 0 {
                    *last = begin(self.key, self.source, self.expires_ms, element.len());
                }
                if self.source == Source::SortedSet {
                    last.push(format_double(score).as_bytes());
                }
                last.push(element);
                *count += 1;
            }
        }
    }

    /// Declares the returns.
    #[inline]
    pub(crate) fn end(self, store: &mut Store<'_>) {
        let Popped { key, source, expires_ms, kept } = self;
        match kept {
            Kept::Nowhere | Kept::Returns(_, _, 0) => {}
            Kept::Noted(elements) => {
                let removal =
                    Removal { database: store.context().database, key: key.to_vec(), source, expires_ms, elements };
                NOTED.with_borrow_mut(|noted| noted.push(removal));
            }
            Kept::Returns(complete, last, count) => {
                complete.into_iter().for_each(|undo| store.return_if_undelivered(key, undo));
                store.return_if_undelivered(key, in_order(last, count, source));
            }
        }
    }
}

impl Removal {
    /// Declares the returns of the elements that are left. The store must have its database selected.
    pub(crate) fn declare(self, store: &mut Store<'_>) {
        let kept = Kept::Returns(Vec::new(), Undo::default(), 0);
        let mut popped = Popped { key: &self.key, source: self.source, expires_ms: self.expires_ms, kept };
        self.elements.iter().for_each(|(element, score)| popped.add(element, *score));
        popped.end(store);
    }
}

/// Runs a command of a script that may have read this many members of sorted sets. What it removes is added
/// to `removals`.
pub(crate) fn noting<T>(read: u64, removals: &mut Vec<Removal>, run: impl FnOnce() -> T) -> T {
    /// Ends the noting, also after a panic in a native test.
    struct Reset;

    impl Drop for Reset {
        fn drop(&mut self) {
            READ_BY_SCRIPT.set(None);
        }
    }

    READ_BY_SCRIPT.set(Some(read));
    let _reset = Reset;
    let result = run();
    NOTED.with_borrow_mut(|noted| removals.append(noted));
    result
}

/// The words of a return before its elements, with room for one of this length.
#[inline]
fn begin(key: &[u8], source: Source, expires_ms: Option<u64>, element_bytes: usize) -> Undo {
    let name: &[u8] = match source {
        Source::List(End::Front) => b"LPUSH",
        Source::List(End::Back) => b"RPUSH",
        Source::Set => b"SADD",
        Source::SortedSet => b"ZADD",
    };
    let mut undo = Undo::with_capacity(key.len() + element_bytes + 16);
    match expires_ms {
        None => undo.push(name).push(key),
        Some(at) => {
            undo.push(b"EVAL").push(WITH_EXPIRY).push(b"1").push(key).push(at.to_string().as_bytes()).push(name)
        }
    };
    // A member that was added again meanwhile keeps its new score.
    if source == Source::SortedSet {
        undo.push(b"NX");
    }
    undo
}

/// Reverses the last `count` words of a push, so that the element that was popped first ends up outermost.
#[inline]
fn in_order(undo: Undo, count: usize, source: Source) -> Undo {
    if count < 2 || !matches!(source, Source::List(_)) {
        return undo;
    }
    let mut words = Vec::from_iter(undo.words());
    let first = words.len() - count;
    words[first..].reverse();
    let mut reversed = Undo::with_capacity(undo.bytes());
    words.into_iter().fold(&mut reversed, Undo::push);
    reversed
}
