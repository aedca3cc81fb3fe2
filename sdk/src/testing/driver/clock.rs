//! The passing of time in a test: waiting clients time out, and timers and housekeeping run.

use super::{Driver, Problem, reply_or_problem};
use crate::context::Context;
use crate::testing::backend::Backend;
use crate::testing::notation::show;

const DUE: &str = "HOUSEKEEPING-DUE";
const RUN: &str = "HOUSEKEEPING";
/// Interval at which a leader asks whether housekeeping is due, in milliseconds.
const CHECK_MS: u64 = 1_000;
/// Number of parts of housekeeping at the same time, from which it counts as endless.
const PARTS_MAX: usize = 10_000;

/// Whether a leader would run the engine's housekeeping.
pub(super) fn has_housekeeping(backend: &dyn Backend) -> bool {
    let has = |name: &str, writes| {
        let words = [name.as_bytes().to_vec()];
        backend.kind(&words).is_some_and(|kind| kind.writes == writes) && backend.admit(&words).is_ok()
    };
    has(DUE, false) && has(RUN, true)
}

impl Driver {
    /// Advances the clock, and stops wherever a timer or housekeeping is due.
    pub(in crate::testing) fn sleep(&mut self, backend: &mut dyn Backend, by_ms: u64) -> Result<(), Problem> {
        let end_ms = self.after(by_ms)?;
        let mut check_ms = self.moment.time_ms;
        loop {
            let work_ms = if has_housekeeping(backend) { self.due(backend, DUE)? } else { None };
            let work_ms = work_ms.map(|due_ms| due_ms.max(check_ms));
            let timer_ms = self.timers_due(backend)?.map(|due_ms| due_ms.max(self.moment.time_ms));
            let Some(next_ms) = work_ms.into_iter().chain(timer_ms).min().filter(|ms| *ms < end_ms) else { break };
            self.set_time(next_ms);
            self.run_timers(backend)?;
            if work_ms == Some(next_ms) {
                self.keep_house(backend)?;
                check_ms = next_ms.saturating_add(CHECK_MS);
            }
        }
        self.set_time(end_ms);
        self.has_skipped_housekeeping = false;
        self.run_timers(backend)?;
        // An engine may tell of its work only once the time has come.
        if !has_housekeeping(backend) {
            return Ok(());
        }
        self.keep_house(backend)?;
        // A rebuild may have derived timers that are overdue.
        self.run_timers(backend)
    }

    /// Runs housekeeping until nothing is due.
    fn keep_house(&mut self, backend: &mut dyn Backend) -> Result<(), Problem> {
        let mut due = self.due(backend, DUE)?;
        for _ in 0..PARTS_MAX {
            if due.is_none_or(|due_ms| due_ms > self.moment.time_ms) {
                return Ok(());
            }
            due = self.due(backend, RUN)?;
            self.serve(backend)?;
        }
        Err(Problem::Broken(format!("{RUN} has run {PARTS_MAX} times, and still replies that work is due")))
    }

    /// Runs one of the two commands, and returns when the next work is due.
    fn due(&mut self, backend: &mut dyn Backend, name: &str) -> Result<Option<u64>, Problem> {
        let reply = self.with_caller(None, |driver| driver.attempt(backend, "", Context::default(), vec![name.into()]));
        let reply = reply_or_problem(reply.map(|reply| show(&reply.unwrap_or_default())));
        let reply = reply.map_err(|problem| problem.during(name))?;
        if reply.starts_with("(error)") {
            return Err(Problem::Broken(reply).during(name));
        }
        let digits = reply.strip_prefix("(integer) ").or_else(|| reply.strip_prefix("(big number) "));
        Ok(digits.and_then(|digits| digits.parse().ok()))
    }

    pub(super) fn after(&self, by_ms: u64) -> Result<u64, Problem> {
        let time_ms = self.moment.time_ms.checked_add(by_ms);
        time_ms.ok_or_else(|| Problem::Syntax(format!("the clock can't advance by {by_ms} ms")))
    }

    /// Sets the clock, and ends the waits that have timed out.
    pub(in crate::testing) fn set_time(&mut self, time_ms: u64) {
        self.moment.time_ms = time_ms;
        for waiter in self.clients.waiters.expire(time_ms) {
            self.clients.replies.insert(waiter.client, show(&waiter.reply));
        }
    }
}
