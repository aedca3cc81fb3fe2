//! Lets the SDK's scripts run on a component in the sandbox.

use super::fuel::{FuelUse, Place};
use crate::units::{short, thousands};
use bytes::Bytes;
use outboard_node::rehearsal::{Difference, LogLine, Rehearsal, Run};
use outboard_sandbox::{
    self as sandbox, Diagnosis, Effects, Limits, Moment, NodeFault, Outcome, Report, TransactionOutcome,
};
use outboard_sdk::testing::backend::{Backend, Blocked, Call, Done, Failure, Kind, Stop, Wake};
use outboard_sdk::testing::show;
use outboard_sdk::{Caller, Protocol};
use outboard_wire::context::Context;
use outboard_wire::entry_limits::{EntryLimits, Limit};
use outboard_wire::invocation::{OwnedInvocation, Preamble};
use outboard_wire::sender::{self, Sender};
use outboard_wire::waiting;
use tracing::Level;

/// Number of an engine's log lines that are kept for one script.
const LOG_LINES_MAX: usize = 1_000;

/// The engine of one script.
pub(super) struct Sandboxed<'a> {
    pub(super) rehearsal: Rehearsal,
    place: Place<'a>,
    fuel: &'a mut FuelUse,
    /// The engine's first log lines, each with the line of the script.
    pub(super) log: Vec<(usize, LogLine)>,
    pub(super) log_lines_omitted: usize,
    /// The engine's last failure, with the line of the script.
    pub(super) diagnosis: Option<(usize, Diagnosis)>,
}

impl<'a> Sandboxed<'a> {
    pub(super) fn new(rehearsal: Rehearsal, file: &'a str, fuel: &'a mut FuelUse) -> Sandboxed<'a> {
        Sandboxed {
            rehearsal,
            place: Place { file, line: 0 },
            fuel,
            log: Vec::new(),
            log_lines_omitted: 0,
            diagnosis: None,
        }
    }

    fn limits(&self) -> EntryLimits {
        self.rehearsal.limits().unwrap_or(EntryLimits::FIXED)
    }

    /// Returns a command as a client sends it, if a leader admits it.
    fn request(&self, call: Call) -> Result<(Moment, OwnedInvocation), Stop> {
        let Call { at, context, caller, words } = call;
        let out_of_range = |_| Stop::Rejected("ERR DB index is out of range".to_owned());
        let context = Context {
            database: context.database.try_into().map_err(out_of_range)?,
            is_resp2: context.protocol == Protocol::Resp2,
            keeps_going: context.keeps_going,
            may_wait: context.may_wait,
            has_waited: context.has_waited,
        };
        let caller = caller.as_ref().filter(|_| self.rehearsal.component().asks_for_callers()).map(|caller| {
            let name = caller.name().as_bytes();
            if matches!(caller, Caller::User(_)) { sender::Caller::User(name) } else { sender::Caller::Client(name) }
        });
        let preamble = Preamble::new(context, Sender { caller, ..Sender::default() });
        let command = OwnedInvocation { preamble, words: words.into_iter().map(Bytes::from).collect() };
        if self.rehearsal.component().leader_command(&command.words).is_none() {
            self.rehearsal.admit(&command.words).map_err(Stop::Rejected)?;
        }
        Ok((Moment { index: at.index, time_ms: at.time_ms, seed: at.seed }, command))
    }

    fn entry(&mut self, calls: Vec<Call>, is_transaction: bool) -> Result<Vec<Done>, (usize, Stop)> {
        let requests = calls.into_iter().enumerate().map(|(at, call)| self.request(call).map_err(|stop| (at, stop)));
        let (moments, commands): (Vec<Moment>, Vec<OwnedInvocation>) = requests.collect::<Result<_, _>>()?;
        if is_transaction {
            self.rehearsal.admit_all(&commands).map_err(|error| (0, Stop::Rejected(error)))?;
        }
        let mut slices = vec![Vec::new(); commands.len()];
        let borrowed = commands.iter().zip(&mut slices).map(|(command, slices)| command.view().as_slices(slices));
        let calls: Vec<_> =
            moments.iter().zip(borrowed).map(|(at, command)| sandbox::Call { at: *at, command }).collect();
        let run = self.rehearsal.entry(moments[0].index, &calls, is_transaction).map_err(|it| (0, fault(&it)))?;
        self.record(&run, &commands);
        if is_transaction {
            self.fuel.add("EXEC", run.fuel.iter().sum(), self.limits().get(Limit::Fuel), self.place);
        }
        compare(&run, describe_entry).map_err(|stop| (0, stop))?;
        match run.outcome {
            TransactionOutcome::Done(done) => {
                Ok(done.into_iter().map(|it| replied(it.reply, &it.effects, it.blocked)).collect())
            }
            TransactionOutcome::Rejected(place, error) => Err((place, Stop::Rejected(error))),
            TransactionOutcome::Failed(place, failure) => Err((place, failed(failure, &run, self.limits()))),
        }
    }

    fn record<T>(&mut self, run: &Run<T>, commands: &[OwnedInvocation]) {
        for (command, fuel) in commands.iter().zip(&run.fuel) {
            let (component, words) = (self.rehearsal.component(), &command.words);
            if let Some(spec) =
                component.find_in_engine(words).or(component.leader_command(words).filter(|it| it.writes))
            {
                self.fuel.add(&spec.name.replace('|', " "), *fuel, self.limits().get(Limit::Fuel), self.place);
            }
        }
        if let Some(diagnosis) = &run.diagnosis {
            self.diagnosis = Some((self.place.line, diagnosis.clone()));
        }
        let kept = run.log.len().min(LOG_LINES_MAX - self.log.len());
        self.log.extend(run.log[..kept].iter().map(|line| (self.place.line, line.clone())));
        self.log_lines_omitted += run.log.len() - kept;
    }
}

impl Backend for Sandboxed<'_> {
    fn kind(&self, words: &[Vec<u8>]) -> Option<Kind> {
        self.rehearsal.component().find_for_leader(words).map(|spec| Kind { writes: spec.writes, waits: spec.waits })
    }

    fn admit(&self, words: &[Vec<u8>]) -> Result<(), String> {
        self.rehearsal.admit(&Vec::from_iter(words.iter().cloned().map(Bytes::from)))
    }

    fn read(&mut self, call: Call) -> Result<Done, Stop> {
        let (at, command) = self.request(call)?;
        let mut run = self.rehearsal.read(at, command.view().as_slices(&mut Vec::new())).map_err(|it| fault(&it))?;
        if run.outcome == Outcome::Failed(sandbox::Failure::TimedOut) {
            // An interrupted instance does not tell how much it has used.
            run.fuel.clear();
        }
        self.record(&run, &[command]);
        compare(&run, describe_read)?;
        match run.outcome {
            Outcome::Reply(reply) => Ok(Done { reply, ..Done::default() }),
            Outcome::Blocked(blocked) => Ok(replied(blocked.reply.to_vec(), &Effects::default(), Some(blocked))),
            Outcome::Rejected(error) => Err(Stop::Rejected(error)),
            Outcome::Failed(failure) => Err(failed(failure, &run, self.limits())),
        }
    }

    fn write(&mut self, call: Call) -> Result<Done, Stop> {
        let mut done = self.entry(vec![call], false).map_err(|(_, stop)| stop)?;
        Ok(done.pop().expect("one command has one reply"))
    }

    fn transaction(&mut self, calls: Vec<Call>) -> Result<Vec<Done>, (usize, Stop)> {
        self.entry(calls, true)
    }

    fn examine(&mut self, Call { at, words, .. }: Call) -> Option<Result<Vec<u8>, Stop>> {
        if !self.rehearsal.component().triggers().iter().any(|trigger| trigger.is_checked()) {
            return None;
        }
        let at = Moment { index: at.index, time_ms: at.time_ms, seed: at.seed };
        let run = match self.rehearsal.what_if(at, &Vec::from_iter(words.iter().map(Vec::as_slice))) {
            Ok(run) => run,
            Err(node) => return Some(Err(fault(&node))),
        };
        match &run.outcome {
            Outcome::Reply(reply) => Some(Ok(reply.clone())),
            Outcome::Rejected(error) => Some(Err(Stop::Rejected(error.clone()))),
            Outcome::Failed(failure) if failure.limit().is_none() => {
                self.record(&run, &[]);
                Some(Err(failed(*failure, &run, EntryLimits::default())))
            }
            Outcome::Failed(_) | Outcome::Blocked(_) => None,
        }
    }

    fn set_limits(&mut self, are_full: bool) {
        self.rehearsal.set_limits(are_full.then(EntryLimits::default));
    }

    fn on_line(&mut self, number: usize) {
        self.place.line = number;
    }
}

fn replied(reply: Vec<u8>, effects: &Effects, blocked: Option<Box<waiting::Blocked>>) -> Done {
    let wait = blocked.map(|blocked| Blocked {
        keys: blocked.queues.keys,
        class: blocked.queues.class,
        timeout_ms: blocked.timeout_ms,
        retry: blocked.retry.iter().map(|word| word.to_vec()).collect(),
    });
    let mut done = Done { reply, wait, ..Done::default() };
    for report in effects.reports() {
        match report {
            Report::Event { event, key, .. } => done.events.push([event.to_vec(), key.to_vec()]),
            Report::Message { channel, text } => done.messages.push([channel.to_vec(), text.to_vec()]),
            Report::Audit { .. } | Report::Return { .. } | Report::Cancel { .. } => {}
            Report::Wake { key, count } => done.wakes.push(Wake::Key { key, count }),
            Report::Database(database) => done.wakes.push(Wake::Database(database.into())),
        }
    }
    done
}

fn fault(fault: &NodeFault) -> Stop {
    Stop::Broken(fault.to_string())
}

/// Explains a failure with its reason, the message of its panic, or the limit that it has exceeded.
fn failed<T>(failure: sandbox::Failure, run: &Run<T>, limits: EntryLimits) -> Stop {
    let last_error = run.log.iter().rfind(|line| line.level == Level::ERROR);
    let detail = match (&run.diagnosis, last_error) {
        _ if failure == sandbox::Failure::OutOfFuel => format!(
            "a command or a transaction has {} units of fuel; divide the work among several commands, or leave it to \
             housekeeping\n`outboard engine test --profile` shows which functions use it",
            thousands(limits.get(Limit::Fuel))
        ),
        _ if failure == sandbox::Failure::TimedOut => {
            format!("a read has {} of processor time", short(Limits::default().query_timeout))
        }
        (Some(diagnosis), Some(panic)) if diagnosis.is_panic => panic.text.replace('\n', " "),
        (Some(diagnosis), _) => diagnosis.reason.clone(),
        (None, _) => failure.short().to_owned(),
    };
    let has_more = failure.limit().is_some() && limits == EntryLimits::FIXED;
    let detail =
        if has_more { format!("{detail}\nafter the line `.limits full`, it has a cluster's default") } else { detail };
    Stop::Failed(Failure { error: format!("ERR {failure}"), detail })
}

/// Fails if a used instance has done something else than a fresh one.
fn compare<T>(run: &Run<T>, describe: fn(&T) -> String) -> Result<(), Stop> {
    let what = match &run.difference {
        None => return Ok(()),
        Some(Difference::Record { table, key }) => {
            format!("a fresh and a used instance write the key \"{}\" of table {table} differently", key.escape_ascii())
        }
        Some(Difference::Outcome(used)) => match (describe(&run.outcome), describe(used)) {
            (fresh, used) if fresh != used => format!("a fresh instance replies {fresh}, a used one {used}"),
            _ => "a fresh and a used instance differ in their writes, events, messages, wakes or waits".to_owned(),
        },
    };
    Err(Stop::Broken(format!(
        "{what}\nnodes would disagree: the result depends on the engine's memory, such as a static or the order of a \
         hash map"
    )))
}

fn describe_entry(outcome: &TransactionOutcome) -> String {
    match outcome {
        TransactionOutcome::Done(done) => done.iter().map(|done| show(&done.reply)).collect::<Vec<_>>().join(", "),
        TransactionOutcome::Rejected(_, error) => format!("(error) {error}"),
        TransactionOutcome::Failed(_, failure) => format!("(error) ERR {failure}"),
    }
}

fn describe_read(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Reply(reply) => show(reply),
        Outcome::Blocked(_) => "(waits)".to_owned(),
        Outcome::Rejected(error) => format!("(error) {error}"),
        Outcome::Failed(failure) => format!("(error) ERR {failure}"),
    }
}
