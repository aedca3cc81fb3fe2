//! Runs the commands of a [`TestEngine`] natively, as entries of the log and as reads.

use std::cell::{Cell, RefCell};
use std::mem::take;

use super::backend::{Backend, Blocked, Call, Done, Failure, Kind, Stop, Wake};
use super::limits::{Limited, Replies, Sizes, TRAPPED, Usage, hash};
use super::{Effects, TestEngine, checks, panics};
use crate::engine::{Command, Open};
use crate::host::HostTables;
use crate::store::{Moment, View};
use crate::triggers::watches::MEMORY;

thread_local! {
    /// The tables of the engine that is running, for [`HostTables`].
    static LENT: RefCell<Limited> = RefCell::default();
    static IS_LENT: Cell<bool> = const { Cell::new(false) };
}

/// Whether a test engine is running.
pub(crate) fn is_lent() -> bool {
    IS_LENT.get()
}

/// Accesses the tables of the engine that is running.
pub(crate) fn lent<T>(access: impl FnOnce(&mut Limited) -> T) -> T {
    LENT.with_borrow_mut(access)
}

/// A reply in RESP3 notation, or the text of an error.
type Answer = Result<Vec<u8>, String>;

impl TestEngine {
    fn command(&self, words: &[Vec<u8>]) -> Option<&'static Command> {
        let named = words.first().and_then(|name| self.engine.command(name));
        named.or_else(|| crate::housekeeping::find(self.engine.commands, words).ok())
    }

    /// Runs a command, and neither keeps nor discards its writes unless the engine fails.
    fn attempt(&mut self, call: Call, usage: &mut Usage) -> Result<Answer, Failure> {
        let Call { at, context, caller, words } = call;
        let (engine, command) = (self.engine, self.command(&words));
        let writes = command.is_some_and(Command::writes);
        if writes {
            self.tables.begin();
        }
        self.tables.effects = Effects::default();
        let admitted = self.sizes.admit(&words, command.map(|command| command.arguments.keys));
        let answer = self.lend(usage, || {
            lent(|limited| limited.caller = caller);
            let answer = match writes {
                true => engine.apply_in(&mut HostTables, at, context, words),
                false => engine.query_in(&HostTables, at, context, words),
            };
            let answer = answer.map_err(crate::Error::into_text);
            lent(|limited| limited.usage.answer(&answer));
            answer
        });
        self.least_fuel = usage.fuel;
        // The engine has run anyway, so that its own checks of sizes can be tested.
        Ok(answer?.and_then(|reply| admitted.map(|()| reply)))
    }

    /// Runs an engine's `open` on the tables.
    pub(super) fn open(&mut self, open: Open) -> Result<(), Failure> {
        self.lend(&mut Usage::new(false, Replies::Valid, Sizes::TIGHT), || {
            open(&View::new(&HostTables, Moment::default()))
        })
    }

    /// Makes the tables accessible as [`HostTables`] while a function runs. If it panics, the
    /// writes are discarded.
    fn lend<T>(&mut self, usage: &mut Usage, run: impl FnOnce() -> T) -> Result<T, Failure> {
        LENT.set(Limited { tables: take(&mut self.tables), usage: take(usage), caller: None });
        MEMORY.set(take(&mut self.watches));
        IS_LENT.set(true);
        let result = panics::catch(run);
        IS_LENT.set(false);
        self.watches = MEMORY.take();
        Limited { tables: self.tables, usage: *usage, .. } = LENT.take();
        result.map_err(|panic| {
            self.tables.discard();
            match usage.exceeded {
                Some(error) => Failure { error: error.to_owned(), detail: panic.message },
                None => Failure { error: TRAPPED.to_owned(), detail: panic.into_text() },
            }
        })
    }

    /// Runs a command on its own, and keeps its writes if it replies.
    pub(super) fn single(&mut self, writes: bool, call: Call, replies: Replies) -> Result<Answer, Failure> {
        let sizes = self.sizes;
        let usage = || Usage::new(writes, replies, sizes);
        if !writes {
            return self.attempt(call, &mut usage());
        }
        let mut first = None;
        if let Some(command) = self.command(&call.words).filter(|_| self.repeats_writes) {
            first = Some((command.name, self.attempt(call.clone(), &mut usage())?, self.tables.changes()));
            self.tables.discard();
        }
        let answer = self.attempt(call, &mut usage())?;
        if let Some((name, first_answer, first_changes)) = first {
            checks::assert_repeatable(name, [&first_answer, &answer], [&first_changes, &self.tables.changes()]);
        }
        match answer {
            Ok(_) => self.keep(),
            Err(_) => self.tables.discard(),
        }
        Ok(answer)
    }

    pub(super) fn keep(&mut self) {
        let changes = self.tables.changes();
        self.tables.keep();
        self.mirror(changes);
    }

    fn ended(&self, answer: Result<Answer, Failure>, writes: bool, database: u32) -> Result<Done, Stop> {
        let reply = answer.map_err(Stop::Failed)?.map_err(Stop::Rejected)?;
        let effects = self.tables.effects();
        Ok(Done {
            reply,
            messages: effects.messages.iter().cloned().map(Into::into).collect(),
            events: effects.events.iter().map(|(_, event, key)| [event.clone().into(), key.clone()]).collect(),
            wakes: self.wakes(),
            wait: effects.wait().map(|wait| Blocked {
                keys: wait.keys.iter().map(|key| hash(database, key)).collect(),
                class: writes.then(|| hash(0, &wait.class)),
                timeout_ms: wait.timeout_ms,
                retry: wait.retry.clone(),
            }),
        })
    }

    /// Whom the last command has woken.
    pub(super) fn wakes(&self) -> Vec<Wake> {
        let Effects { wakes, changed_databases, .. } = self.tables.effects();
        let keys = wakes.iter().map(|(database, key, count)| Wake::Key { key: hash(*database, key), count: *count });
        keys.chain(changed_databases.iter().copied().map(Wake::Database)).collect()
    }

    /// Runs a command of a transaction.
    fn within(&mut self, call: Call, usage: &mut Usage) -> Result<Done, Stop> {
        let (context, savepoint) = (call.context, self.tables.savepoint());
        let answer = self.attempt(call, usage);
        // An engine with caches might remember the writes of the rejected command.
        let can_keep_going = context.keeps_going && !self.engine.caches && self.engine.storage.is_none();
        match self.ended(answer, true, context.database) {
            Ok(Done { reply, .. }) if reply.starts_with(b"-") && !context.keeps_going => {
                Err(Stop::Rejected(String::from_utf8_lossy(reply[1..].trim_ascii_end()).into_owned()))
            }
            Err(Stop::Rejected(error)) if can_keep_going => {
                self.tables.undo_to(savepoint);
                Ok(Done { reply: format!("-{error}\r\n").into_bytes(), ..Done::default() })
            }
            ended => ended,
        }
    }

    fn alone(&mut self, writes: bool, call: Call) -> Result<Done, Stop> {
        let database = call.context.database;
        let answer = self.single(writes, call, Replies::Valid);
        self.ended(answer, writes, database)
    }
}

impl Backend for TestEngine {
    fn set_limits(&mut self, are_full: bool) {
        self.sizes = if are_full { Sizes::FULL } else { Sizes::TIGHT };
    }

    fn examine(&mut self, call: Call) -> Option<Result<Vec<u8>, Stop>> {
        self.engine.enter();
        if !crate::triggers::has_derived_tables() {
            return None;
        }
        // A test may still ask what the last command has done.
        let (last, least_fuel) = (self.tables.take_reports(), self.least_fuel);
        let mut usage = Usage::new(true, Replies::Valid, Sizes::FULL);
        let answer = self.attempt(call, &mut usage);
        self.tables.discard();
        self.tables.restore_reports(last);
        (self.least_fuel, self.watches) = (least_fuel, Default::default());
        usage.exceeded.is_none().then(|| answer.map_err(Stop::Failed)?.map_err(Stop::Rejected))
    }

    fn kind(&self, words: &[Vec<u8>]) -> Option<Kind> {
        self.command(words).map(|command| Kind { writes: command.writes(), waits: command.waits() })
    }

    fn admit(&self, words: &[Vec<u8>]) -> Result<(), String> {
        let command = crate::find_command(self.engine.commands, words).map_err(crate::Error::into_text)?;
        self.sizes.admit(words, Some(command.arguments.keys))
    }

    fn read(&mut self, call: Call) -> Result<Done, Stop> {
        self.alone(false, call)
    }

    fn write(&mut self, call: Call) -> Result<Done, Stop> {
        self.alone(true, call)
    }

    fn transaction(&mut self, calls: Vec<Call>) -> Result<Vec<Done>, (usize, Stop)> {
        let mut usage = Usage::new(true, Replies::Valid, self.sizes);
        let run = |(place, call)| self.within(call, &mut usage).map_err(|stop| (place, stop));
        let done: Result<Vec<Done>, _> = calls.into_iter().enumerate().map(run).collect();
        match done {
            Ok(_) => self.keep(),
            Err(_) => self.tables.discard(),
        }
        done
    }
}
