//! Timers: commands that run later, without a client.
//!
//! ```
//! use outboard_sdk::{Key, Result, Store, Table, command};
//!
//! outboard_sdk::engine! {
//!     name: "seats", version: "0.1.0", layout: "seats/1",
//!     tables: { HOLDS: Table<String> = 0 },
//!     commands: [hold, release],
//! }
//!
//! /// HOLD seat name -- holds a seat for a minute; 0 if somebody else does.
//! #[command(write)]
//! fn hold(store: &mut Store, seat: Key, name: String) -> Result<i64> {
//!     if HOLDS.get(store, &seat)?.is_some() {
//!         return Ok(0);
//!     }
//!     HOLDS.put(store, &seat, &name);
//!     store.schedule_as(&seat, store.now_ms() + 60_000, ("RELEASE", &seat))?;
//!     Ok(1)
//! }
//!
//! /// RELEASE seat -- ends a hold.
//! #[command(write)]
//! fn release(store: &mut Store, seat: Key) -> Result<()> {
//!     store.cancel_timer(&seat);
//!     HOLDS.delete(store, &seat);
//!     Ok(())
//! }
//! # fn main() {
//! outboard_sdk::testing::run_script(&ENGINE, "
//!     HOLD 7a Ana => (integer) 1
//!     .sleep 59999
//!     HOLD 7a Ben => (integer) 0
//!     .sleep 1
//!     HOLD 7a Ben => (integer) 1
//! ");
//! # }
//! ```
//!
//! A timer is a record in a table of the SDK. So it exists only if the command that has scheduled
//! it succeeds, and it survives restarts, changes of the leader and conversions. The timers of an
//! extension rest while another engine runs, like its tables. So do all timers under an engine that
//! was built with an SDK without them.
//!
//! Timers run once, in the order of their times and then of their scheduling, in the database in
//! which they were scheduled. They never run early, and usually less than a second late. Their
//! commands do not wait, and nobody gets their replies.
//!
//! A timer stays where it was scheduled, also if a key among its arguments is renamed or deleted. To
//! bind a timer to a key, derive it with [`Output::schedule`](crate::triggers::Output::schedule).
//!
//! # Limited users
//!
//! A timer has the limits that the user who has caused it had at that time, and passes them on to
//! the timers that it schedules. So its [`Key`](crate::Key) arguments must match the user's key
//! patterns, and a script can call only what the user may run.
//! `host/docs/reference/engine-contract.md` has the details.
//!
//! # Failures
//!
//! A command may return an error, panic, exceed a limit, or no longer exist after an upgrade. It
//! then keeps none of its writes, and the timers behind it run. The node logs the failure and tries
//! again after a second, and then with twice the delay each time, up to five minutes. `outboard
//! status` warns until the timer has succeeded, or is cancelled or replaced. So a command that
//! finds nothing left to do should return `Ok`. In a test, a timer that fails ends the script.

mod limits;
mod queue;
pub(crate) mod run;

#[doc(hidden)]
pub use limits::{PatternCheck, is_running, set_pattern_check};
pub(crate) use queue::{Queue, TIMERS, cancel, name_key, name_words};

use crate::call::ToArgs;
use crate::dispatch::find;
use crate::error::{Error, Result};
use crate::guest::optional::RUNNING;
use crate::store::Store;
use queue::Timer;
#[cfg(not(target_family = "wasm"))]
pub(crate) use queue::words_of;

/// Maximum size of a stored timer, in bytes. A record has room for the reason of a failure too.
const TIMER_BYTES_MAX: usize = 1 << 20;
/// Maximum size of a stored name, in bytes.
const NAME_BYTES_MAX: usize = 65_000;

impl Store<'_> {
    /// Lets a command of the engine run at `at_ms`, in milliseconds since 1970:
    /// `store.schedule(store.now_ms() + 5000, ("REMIND", &user))?`. See [`timers`](crate::timers).
    ///
    /// Fails if the engine has no such command, if that only reads or takes another number of
    /// arguments, if the user's key patterns do not allow it, or if the words exceed 1 MiB. What a
    /// timer schedules runs in a later millisecond than the timer itself, so that it cannot hold up
    /// the others.
    pub fn schedule(&mut self, at_ms: u64, command: impl ToArgs) -> Result<()> {
        self.add_timer(Vec::new(), at_ms, None, words(&command))
    }

    /// Like [`Store::schedule`], for a timer with a name, such as `&key` or `("lease", id)`. It
    /// replaces the timer that has this name. Each database and each extension has its own names.
    pub fn schedule_as(&mut self, name: impl ToArgs, at_ms: u64, command: impl ToArgs) -> Result<()> {
        self.add_timer(queue::name_key(self.context().database, &words(&name)), at_ms, None, words(&command))
    }

    /// Like [`Store::schedule_as`], for a timer that works for all users. It does not have the limits
    /// of the one who has caused it, so that user must not be able to choose its words.
    pub fn schedule_shared(&mut self, name: impl ToArgs, at_ms: u64, command: impl ToArgs) -> Result<()> {
        limits::without(|| self.schedule_as(name, at_ms, command))
    }

    /// Cancels the timer to which [`Store::schedule_as`] has given this name. Returns false if
    /// there is none, for example because it has run.
    pub fn cancel_timer(&mut self, name: impl ToArgs) -> bool {
        let name = queue::name_key(self.context().database, &words(&name));
        name.len() <= NAME_BYTES_MAX && queue::cancel(self, &name)
    }

    /// Like [`Store::schedule_as`], and stores a further word before the command.
    pub(crate) fn schedule_behind(
        &mut self,
        first: &str,
        name: impl ToArgs,
        at_ms: u64,
        command: Vec<Vec<u8>>,
    ) -> Result<()> {
        self.add_timer(queue::name_key(self.context().database, &words(&name)), at_ms, Some(first), command)
    }

    fn add_timer(&mut self, name: Vec<u8>, at_ms: u64, first: Option<&str>, words: Vec<Vec<u8>>) -> Result<()> {
        let refusal =
            |why: &str| Error::new(format!("ERR cannot schedule a timer: {}", why.trim_start_matches("ERR ")));
        if RUNNING.get().is_some_and(|engine| !engine.offers.timers) {
            return Err(refusal("the engine declares `timers: false`"));
        }
        let scope = self.scope();
        let found = match (scope.engine, scope.trace.and_then(|trace| trace.find)) {
            (Some(engine), _) => find(engine.commands, &words),
            // A script has called a command of an extension.
            (None, Some(find)) => find(&words),
            (None, None) => return Err(refusal("the store does not belong to a command of an engine")),
        };
        let command = found.map_err(|error| refusal(error.text()))?;
        if !command.writes() {
            return Err(refusal(&format!("{} only reads, so it would have no effect", command.name)));
        }
        if name.len() > NAME_BYTES_MAX {
            return Err(refusal("its name is too long; use one of less than 60,000 bytes"));
        }
        let words = limits::inherit(command, words, scope).map_err(|error| {
            format!("NOPERM cannot schedule the timer {}: {}", command.name, error.text().trim_start_matches("NOPERM "))
        })?;
        let words = first.map(Vec::from).into_iter().chain(words).collect();
        let timer = Timer { database: self.context().database, failures: 0, name, reason: String::new(), words };
        if timer.bytes() > TIMER_BYTES_MAX {
            return Err(refusal("it exceeds 1 MiB; store the data in a table, and pass its key"));
        }
        if !timer.name.is_empty() {
            queue::cancel(self, &timer.name);
        }
        let earliest_ms = if scope.timer().is_some() { self.now_ms().saturating_add(1) } else { 0 };
        queue::add(self, Queue::Pending, at_ms.max(earliest_ms), &timer);
        Ok(())
    }
}

fn words(given: &dyn ToArgs) -> Vec<Vec<u8>> {
    let mut words = Vec::new();
    given.append_to(&mut words);
    words
}
