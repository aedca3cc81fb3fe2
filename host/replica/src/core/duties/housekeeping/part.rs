//! What one part of the background work does next, and whether it has a fault.
//!
//! Housekeeping with a fault backs off. Timers do not: after a step of several has failed, they run
//! one at a time. The engine is told to postpone the one that fails, and the steps grow again.

use super::progress::Progress;
use super::replies::{self, Due, FirstTimer, Trouble, one_line};
use bytes::Bytes;
use outboard_state::housekeeping::Step;
use outboard_wire::client::Response;
use outboard_wire::hooks::{Hook, HookCall, TimerQueue};
use outboard_wire::housekeeping::HousekeepingFault;
use outboard_wire::limits::writes::{CHEAP_FUEL_MAX, UNAPPLIED_FUEL_MAX};

const TICK_MS: u64 = 50;
/// Interval between two questions, and the first delay after a fault, in ticks: one second.
const CHECK_TICKS: u32 = 20;
/// Longest delay after a command that has failed, in ticks: one minute.
const FAILED_TICKS_MAX: u32 = 1_200;
/// Longest delay after a step in vain, in ticks. It is shorter, because such a step is cheap, and
/// may include the work of a base.
const STUCK_TICKS_MAX: u32 = 160;
/// Maximum number of steps of a backlog that are proposed together.
const STEPS_MAX: u64 = 4;
/// Number of timers in the first step, and at most.
const TIMERS_FIRST: u32 = 16;
const TIMERS_MAX: u32 = 512;
/// A step of timers grows while it uses less than half of this fuel, and shrinks above it.
const TIMERS_FUEL: u64 = 30_000_000;

/// What a part does.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) enum Work {
    /// All housekeeping of the engine.
    All,
    /// That of the base (0), or of the extension at this position of the layout.
    Level(u32),
    Timers,
    FailedTimers,
}

#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) enum Next {
    Wait,
    Ask,
    Step,
}

/// What has caused a fault. That decides what ends it.
#[derive(Copy, Clone, Eq, PartialEq)]
enum Cause {
    Question,
    Step,
    Stuck,
    FailedTimers,
}

pub(super) struct Part {
    work: Work,
    engine: String,
    reports_keys: bool,
    /// The last valid reply.
    due: Due,
    /// Whether the next tick has to act on it.
    has_news: bool,
    /// Ticks until the next question.
    ask_ticks: u32,
    /// Ticks until the next step is allowed.
    hold_ticks: u32,
    /// The last delay after a fault, in ticks.
    delay_ticks: u32,
    fault: Option<(Cause, HousekeepingFault)>,
    progress: Progress,
    /// The fuel of the last step.
    fuel: u64,
    /// Number of timers in a step.
    timers: u32,
    /// The id of the timer that has just failed, and why.
    failed_timer: Option<[Bytes; 2]>,
}

impl Part {
    pub(super) fn new(work: Work, engine: String, reports_keys: bool) -> Part {
        Part {
            work,
            engine,
            reports_keys,
            due: Due::default(),
            has_news: false,
            ask_ticks: 0,
            hold_ticks: 0,
            delay_ticks: 0,
            fault: None,
            progress: Progress::default(),
            fuel: 0,
            timers: TIMERS_FIRST,
            failed_timer: None,
        }
    }

    pub(super) fn fault(&self) -> Option<&HousekeepingFault> {
        self.fault.as_ref().map(|(_, fault)| fault)
    }

    fn has_timers(&self) -> bool {
        matches!(self.work, Work::Timers | Work::FailedTimers)
    }

    pub(super) fn runs_several_timers(&self) -> bool {
        self.has_timers() && self.timers > 1
    }

    /// The part of the layout, if the work is the housekeeping of only one.
    fn level(&self) -> Option<u32> {
        if let Work::Level(level) = self.work { Some(level) } else { None }
    }

    fn queue(&self) -> Option<TimerQueue> {
        match self.work {
            Work::All | Work::Level(_) => None,
            Work::Timers => Some(TimerQueue::Pending),
            Work::FailedTimers => Some(TimerQueue::Failed),
        }
    }

    /// The read that tells when work is due.
    pub(super) fn question(&self) -> HookCall<'_> {
        self.queue().map_or(HookCall::Due { part: self.level() }, |queue| HookCall::TimersDue { queue })
    }

    /// The write that does the next step.
    pub(super) fn step(&self) -> HookCall<'_> {
        let Some(queue) = self.queue() else { return HookCall::Run { part: self.level() } };
        if let Some([id, reason]) = &self.failed_timer {
            return HookCall::PostponeTimer { queue, id, reason };
        }
        // A single timer is named, so that no other is blamed for its failure.
        let only = self.single_timer().map(|first| &first.id[..]);
        let count = if self.timers == 1 && only.is_none() { 0 } else { self.timers };
        HookCall::RunTimers { queue, count, report_keys: !self.reports_keys, only }
    }

    fn single_timer(&self) -> Option<&FirstTimer> {
        self.due.first.as_ref().filter(|_| self.timers == 1)
    }

    /// How many steps of a backlog share a commit.
    pub(super) fn steps_together(&self) -> u64 {
        if self.has_timers() { 1 } else { (UNAPPLIED_FUEL_MAX / self.fuel.max(1)).min(STEPS_MAX) }
    }

    /// Called at every tick at which no request of the part is running.
    pub(super) fn on_tick(&mut self, now_ms: u64) -> Next {
        self.hold_ticks = self.hold_ticks.saturating_sub(1);
        if !std::mem::take(&mut self.has_news) {
            self.ask_ticks = self.ask_ticks.saturating_sub(1);
            if self.ask_ticks > 0 {
                return Next::Wait;
            }
            self.ask_ticks = CHECK_TICKS;
            return Next::Ask;
        }
        self.ask_ticks = CHECK_TICKS;
        if self.due.at_ms.is_some_and(|at_ms| at_ms <= now_ms) {
            return if self.hold_ticks == 0 { Next::Step } else { Next::Wait };
        }
        if let Some(at_ms) = self.due.at_ms.filter(|_| self.work == Work::Timers) {
            self.ask_ticks = (at_ms - now_ms).div_ceil(TICK_MS).min(CHECK_TICKS.into()) as u32;
        }
        self.progress = Progress::default();
        self.end_fault(&[Cause::Step, Cause::Stuck]);
        Next::Wait
    }

    /// The question was answered.
    pub(super) fn on_answer(&mut self, response: Response) {
        match replies::parse(response, self.has_timers()) {
            Ok(due) => {
                self.end_fault(&[Cause::Question]);
                self.on_due(due);
            }
            Err(trouble) => {
                let hook = if self.has_timers() { Hook::TimersDue } else { Hook::Due };
                let Some((problem, detail)) = trouble.describe(hook, None) else { return };
                self.set_fault(Cause::Question, problem, detail);
                self.ask_ticks = self.next_delay(FAILED_TICKS_MAX);
            }
        }
    }

    fn on_due(&mut self, due: Due) {
        match due.first.as_ref().filter(|_| self.work == Work::FailedTimers) {
            Some(FirstTimer { command, reason, .. }) => {
                let problem = match due.count {
                    1 => format!("the timer {command} has failed"),
                    count => format!("{count} timers have failed, such as {command}"),
                };
                self.set_fault(Cause::FailedTimers, problem, Some(reason.clone()));
            }
            None => self.end_fault(&[Cause::FailedTimers]),
        }
        (self.due, self.has_news) = (due, true);
    }

    /// A step that was proposed at `time_ms` has ended. Returns [`Next::Step`] if the next one
    /// should not wait for a tick.
    pub(super) fn on_step(&mut self, response: Response, step: &Step, time_ms: u64) -> Next {
        let has_postponed = self.failed_timer.take().is_some();
        self.fuel = step.fuel;
        let due = match replies::parse(response, self.has_timers()) {
            Ok(due) => due,
            // The work is done nevertheless, and the next question tells the time.
            Err(Trouble::NoTime(_)) if step.has_effects && !self.has_timers() => return Next::Wait,
            Err(trouble) => return self.on_trouble(trouble, step, has_postponed),
        };
        self.end_fault(&[Cause::Step]);
        let at_ms = due.at_ms;
        self.on_due(due);
        let is_busy = if !self.has_timers() {
            // Steps that do next to nothing must not flood the log.
            at_ms.is_some_and(|at_ms| self.has_advanced(step, time_ms, at_ms)) && step.fuel > CHEAP_FUEL_MAX
        } else if has_postponed && self.work == Work::FailedTimers {
            // Neither must timers that fail again.
            self.hold_ticks = CHECK_TICKS;
            false
        } else {
            self.resize_timers(has_postponed, at_ms.is_some_and(|at_ms| at_ms <= time_ms));
            has_postponed || step.has_effects
        };
        if is_busy && at_ms.is_some_and(|at_ms| at_ms <= time_ms) {
            self.has_news = false;
            return Next::Step;
        }
        Next::Wait
    }

    /// Adapts the number of timers in a step to the fuel of the last one.
    fn resize_timers(&mut self, has_postponed: bool, was_full: bool) {
        if self.fuel > TIMERS_FUEL {
            self.timers = self.timers.div_ceil(2);
        } else if self.fuel < TIMERS_FUEL / 2 && !has_postponed && (was_full || self.timers < TIMERS_FIRST) {
            self.timers = (2 * self.timers).min(TIMERS_MAX);
        }
    }

    fn has_advanced(&mut self, step: &Step, time_ms: u64, due_ms: u64) -> bool {
        let has_advanced = self.progress.on_step(step, time_ms, due_ms);
        let was_stuck = matches!(self.fault, Some((Cause::Stuck, _)));
        if self.progress.has_recovered() {
            self.end_fault(&[Cause::Stuck]);
        } else if self.progress.is_stuck() || was_stuck && !has_advanced {
            let problem =
                format!("{} does not advance: it keeps replying that work is due, and does nothing new", Hook::Run);
            self.set_fault(Cause::Stuck, problem, None);
            self.hold_ticks = self.next_delay(STUCK_TICKS_MAX);
        }
        has_advanced
    }

    fn on_trouble(&mut self, trouble: Trouble, step: &Step, has_postponed: bool) -> Next {
        if let Trouble::Rejected(error) | Trouble::Failed(error) = &trouble
            && self.has_timers()
            && !has_postponed
        {
            let panic = step.failure.as_ref().filter(|panic| panic.starts_with(error.as_str()));
            let reason = Bytes::from(one_line(panic.unwrap_or(error).as_bytes()));
            self.failed_timer = self.single_timer().map(|first| [first.id.clone(), reason]);
            if std::mem::replace(&mut self.timers, 1) > 1 || self.failed_timer.is_some() {
                return Next::Step;
            }
        }
        let hook = if self.has_timers() { Hook::RunTimers } else { Hook::Run };
        if let Some((problem, detail)) = trouble.describe(hook, step.failure.as_deref()) {
            self.set_fault(Cause::Step, problem, detail);
            self.hold_ticks = self.next_delay(FAILED_TICKS_MAX);
        }
        Next::Wait
    }

    fn next_delay(&mut self, ticks_max: u32) -> u32 {
        self.delay_ticks = (2 * self.delay_ticks).clamp(CHECK_TICKS, ticks_max);
        self.delay_ticks
    }

    fn set_fault(&mut self, cause: Cause, problem: String, detail: Option<String>) {
        // The engine logs each timer that fails.
        if cause != Cause::FailedTimers && self.fault().is_none_or(|known| known.problem != problem) {
            tracing::warn!(engine = self.engine, problem, detail, "background work is stuck; backing off");
        }
        let fault = HousekeepingFault { engine: self.engine.clone(), is_timer: self.has_timers(), problem, detail };
        self.fault = Some((cause, fault));
    }

    fn end_fault(&mut self, causes: &[Cause]) {
        if self.fault.take_if(|(cause, _)| causes.contains(cause)).is_some() {
            tracing::info!(engine = self.engine, "background work succeeds again");
            (self.hold_ticks, self.delay_ticks) = (0, 0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE_TICKS: u64 = 1_200;

    fn reply(text: &'static str) -> Response {
        Response::Reply(text.into())
    }

    /// Lets a minute pass, in which the engine always responds alike. Returns the numbers of
    /// questions and of steps.
    fn minute(part: &mut Part, to_question: &Response, to_step: &Response) -> (u32, u32) {
        let (mut questions, mut steps) = (0, 0);
        for now_ms in (1..=MINUTE_TICKS).map(|tick| tick * TICK_MS) {
            match part.on_tick(now_ms) {
                Next::Wait => {}
                Next::Ask => {
                    questions += 1;
                    part.on_answer(to_question.clone());
                }
                Next::Step => {
                    steps += 1;
                    assert_eq!(part.on_step(to_step.clone(), &Step::default(), now_ms), Next::Wait);
                }
            }
        }
        (questions, steps)
    }

    #[test]
    fn a_faulty_part_backs_off_until_it_works_again() {
        let (due, failed) = (reply(":1\r\n"), Response::Failed("ENGINE trapped".to_owned()));
        for (to_question, to_step, problem, requests_max) in [
            (&due, &due, "housekeeping.run does not advance", (60, 40)),
            (&due, &failed, "housekeeping.run fails: ENGINE trapped", (60, 6)),
            (&due, &Response::Rejected("ERR no".to_owned()), "housekeeping.run returns an error", (60, 6)),
            (&due, &reply("+OK\r\n"), "housekeeping.run returns neither", (60, 6)),
            (&failed, &due, "housekeeping.due fails", (6, 0)),
            (&reply(":-1\r\n"), &due, "housekeeping.due returns neither", (6, 0)),
        ] {
            let mut part = Part::new(Work::Level(1), "shop".to_owned(), false);
            let (questions, steps) = minute(&mut part, to_question, to_step);
            assert!(questions <= requests_max.0 && steps <= requests_max.1, "{problem}: {questions}, {steps}");
            assert!(part.fault().is_some_and(|fault| fault.problem.starts_with(problem)), "{:?}", part.fault());
            assert!(minute(&mut part, &due, &reply("_\r\n")).1 > 30, "{problem}");
            assert_eq!(part.fault(), None);
        }
    }

    #[test]
    fn the_timer_that_fails_is_singled_out_and_postponed() {
        let mut part = Part::new(Work::Timers, "shop".to_owned(), true);
        let queue = TimerQueue::Pending;
        let run = |count, only| HookCall::RunTimers { queue, count, report_keys: false, only };
        let state = || reply("*3\r\n:1\r\n:9\r\n*3\r\n+id\r\n+PAY\r\n+\r\n");
        part.on_answer(state());
        for expected in [run(16, None), run(1, Some(b"id"))] {
            assert_eq!(part.step(), expected);
            assert_eq!(part.on_step(Response::Rejected("ERR no".to_owned()), &Step::default(), 5), Next::Step);
        }
        assert_eq!(part.step(), HookCall::PostponeTimer { queue, id: b"id", reason: b"ERR no" });
        for _ in 0..2 {
            assert_eq!(part.on_step(state(), &Step { has_effects: true, ..Step::default() }, 5), Next::Step);
        }
        assert_eq!((part.step(), part.fault()), (run(2, None), None));
    }
}
