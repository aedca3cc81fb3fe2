//! Runs the timers that are due, as a leader does. A timer that fails ends the test.

use super::{Driver, Problem};
use crate::call::{AnyReply, FromReply};
use crate::context::Context;
use crate::testing::backend::{Backend, Stop};

const DUE: &str = "HOUSEKEEPING-TIMERS-DUE";
const RUN: &str = "HOUSEKEEPING-TIMERS";
/// Number of timers that run in one entry, unless that fails.
const STEP_TIMERS: u32 = 64;

/// When the next timer of a queue is due, their number, and the id, command and last error of the
/// first one.
type State = (Option<u64>, u64, (String, String, String));

impl Driver {
    /// When the next timer is due.
    pub(super) fn timers_due(&mut self, backend: &mut dyn Backend) -> Result<Option<u64>, Problem> {
        if backend.kind(&[DUE.into(), "PENDING".into()]).is_none() {
            return Ok(None);
        }
        Ok(self.timers(backend, &[DUE, "PENDING"]).map_err(|problem| problem.during(DUE))?.0)
    }

    /// Runs timers until none is due.
    pub(super) fn run_timers(&mut self, backend: &mut dyn Backend) -> Result<(), Problem> {
        let now_ms = self.moment.time_ms;
        let mut count = STEP_TIMERS;
        while self.timers_due(backend)?.is_some_and(|due_ms| due_ms <= now_ms) {
            let (_, failed_before, _) = self.timers(backend, &[DUE, "FAILED"])?;
            match self.timers(backend, &[RUN, "PENDING", &count.to_string(), "1"]) {
                Ok(_) => self.serve(backend)?,
                Err(_) if count > 1 => count = 1,
                Err(problem) => {
                    let (.., (_, command, _)) = self.timers(backend, &[DUE, "PENDING"])?;
                    return Err(problem.during(&format!("the timer {command}")));
                }
            }
            let (_, failed, (_, command, error)) = self.timers(backend, &[DUE, "FAILED"])?;
            if failed > failed_before {
                return Err(Problem::Broken(error).during(&format!("the timer {command}")));
            }
        }
        Ok(())
    }

    fn timers(&mut self, backend: &mut dyn Backend, words: &[&str]) -> Result<State, Problem> {
        let words = words.iter().map(|word| word.as_bytes().to_vec()).collect();
        let reply = self.with_caller(None, |driver| driver.attempt(backend, "", Context::default(), words));
        let reply = reply.map_err(|stop| match stop {
            Stop::Rejected(why) | Stop::Broken(why) => Problem::Broken(why),
            Stop::Failed(failure) => Problem::Failed(failure),
        })?;
        let state = AnyReply::parse(&reply.unwrap_or_default()).ok().and_then(State::from_reply);
        state.ok_or_else(|| Problem::Broken("the engine has not described its timers as the contract says".to_owned()))
    }
}
