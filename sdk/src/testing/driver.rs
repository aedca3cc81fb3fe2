//! Plays the parts of a cluster around an engine: its clients, their transactions, and its clock.

mod clock;
mod commit;
mod derived;
mod timers;

use std::collections::{BTreeMap, VecDeque};

use super::backend::{Backend, Call, Done, Failure, Kind, Stop, Wake, Words};
use super::notation::{quoted, show, split_reply, try_words};
use super::waiters::Waiters;
use crate::caller::Caller;
use crate::context::Context;
use crate::random::Random;
use crate::settings::commands as settings;
use crate::store::Moment;

/// The time at which a test begins, in milliseconds since 1970. It is far from zero and from any
/// limit.
const START_MS: u64 = 1_700_000_000_000;
/// Number of attempts of waiting clients after one command, from which they never come to rest.
const TURNS_MAX: usize = 10_000;
/// Number of the latest messages, and of the latest events, that are kept for a script.
const REPORTS_MAX: usize = 1_024;
/// The first words of lines that have no reply.
pub(super) const DIRECTIVES: [&str; 6] = [".sleep", ".wait", ".select", ".caller", ".repeat", ".limits"];
const WAITS: &str = "(waits)";
const NONE: &str = "(none)";

/// The clock and the clients of a test.
pub struct Driver {
    pub(super) moment: Moment,
    pub(super) context: Context,
    pub(super) caller: Option<Caller>,
    pub(super) clients: Clients,
    /// Whether `.wait` has advanced an engine's clock without its housekeeping or its timers.
    pub(super) has_skipped_housekeeping: bool,
    compared: derived::Compared,
}

/// What the clients are doing. The client without a name has the empty one.
#[derive(Default)]
pub(super) struct Clients {
    waiters: Waiters,
    /// The replies that have ended a wait, until a script looks at them.
    replies: BTreeMap<String, String>,
    transactions: BTreeMap<String, Queued>,
    messages: VecDeque<[Vec<u8>; 2]>,
    events: VecDeque<[Vec<u8>; 2]>,
}

/// The commands since MULTI.
#[derive(Default)]
struct Queued {
    commands: Vec<(Context, Words)>,
    is_aborted: bool,
    /// The caller of MULTI.
    caller: Option<Caller>,
}

/// The reason why a line has no usual reply.
#[derive(Debug)]
pub(super) enum Problem {
    /// The line is not valid.
    Syntax(String),
    /// The line is a command of a client that still waits.
    Busy(String),
    /// A repeated command has another reply than the expected one.
    Unexpected(String),
    /// The engine has failed on the line's command.
    Failed(Failure),
    /// The engine has failed elsewhere, or has broken a rule.
    Broken(String),
}

impl Default for Driver {
    fn default() -> Driver {
        Driver {
            moment: Moment { index: 0, time_ms: START_MS, seed: 0 },
            context: Context { may_wait: true, ..Context::default() },
            caller: Some(Caller::User("default".to_owned())),
            clients: Clients::default(),
            has_skipped_housekeeping: false,
            compared: derived::Compared::default(),
        }
    }
}

impl Driver {
    /// Runs the part of a script's line before `=>`, and returns its reply.
    pub(super) fn step(&mut self, backend: &mut dyn Backend, line: &str) -> Result<String, Problem> {
        let (first, rest) = first_word(line);
        match first {
            ".sleep" => self.sleep(backend, number(first, rest)?)?,
            ".wait" => {
                self.has_skipped_housekeeping |=
                    clock::has_housekeeping(backend) || self.timers_due(backend)?.is_some();
                self.set_time(self.after(number(first, rest)?)?);
            }
            ".select" => self.context.database = number(first, rest)?,
            ".caller" => self.caller = caller(rest)?,
            ".repeat" => self.repeat(backend, rest)?,
            ".limits" if rest == "full" || rest == "tight" => backend.set_limits(rest == "full"),
            ".limits" => return Err(Problem::Syntax(".limits needs the word full or tight".to_owned())),
            ".messages" if rest.is_empty() => return Ok(list(&mut self.clients.messages)),
            ".events" if rest.is_empty() => return Ok(list(&mut self.clients.events)),
            _ if !first.starts_with('@') => return self.command(backend, "", line),
            _ if !rest.is_empty() => return self.command(backend, first, rest),
            _ if self.clients.waiters.contains(first) => return Ok(WAITS.to_owned()),
            _ => return Ok(self.clients.replies.remove(first).unwrap_or_else(|| NONE.to_owned())),
        }
        Ok(String::new())
    }

    fn repeat(&mut self, backend: &mut dyn Backend, arguments: &str) -> Result<(), Problem> {
        let (count, line) = first_word(arguments);
        let count: u32 = number(".repeat", count)?;
        if line.is_empty() {
            return Err(Problem::Syntax(".repeat needs a number and a command".to_owned()));
        }
        for round in 1..=count {
            let line = line.replace("{n}", &round.to_string());
            let (command, expected) = split_reply(&line).unzip();
            let command = command.unwrap_or(&line).trim();
            let reply = self.step(backend, command).map_err(|problem| match problem {
                Problem::Failed(_) | Problem::Broken(_) => problem.during(command),
                Problem::Syntax(_) | Problem::Busy(_) | Problem::Unexpected(_) => problem,
            })?;
            if expected.map_or(reply.starts_with("(error)"), |expected| expected.trim() != reply) {
                return Err(Problem::Unexpected(format!("{command} has replied {reply}")));
            }
        }
        Ok(())
    }

    fn command(&mut self, backend: &mut dyn Backend, client: &str, line: &str) -> Result<String, Problem> {
        if self.clients.waiters.contains(client) {
            return Err(Problem::Busy(format!("{client} still waits, so it can't send a command")));
        }
        let words = try_words(line).map_err(|why| Problem::Syntax(why.to_owned()))?;
        let words = for_settings(backend, &words).unwrap_or(words);
        let is_of_node = words.len() == 1 && backend.kind(&words).is_none();
        let is = |name: &[u8]| is_of_node && words[0].eq_ignore_ascii_case(name);
        let reply = match self.clients.transactions.remove(client) {
            Some(queued) if is(b"EXEC") => self.exec(backend, queued),
            Some(_) if is(b"DISCARD") => Ok("OK".to_owned()),
            Some(mut queued) => {
                let nested = || Err(Stop::Rejected("ERR MULTI calls can not be nested".to_owned()));
                let reply = if is(b"MULTI") { nested() } else { queued.push(backend, self.context, words) };
                self.clients.transactions.insert(client.to_owned(), queued);
                reply
            }
            None if is(b"MULTI") => {
                self.clients
                    .transactions
                    .insert(client.to_owned(), Queued { caller: self.caller.clone(), ..Queued::default() });
                Ok("OK".to_owned())
            }
            None if is(b"EXEC") => Err(Stop::Rejected("ERR EXEC without MULTI".to_owned())),
            None if is(b"DISCARD") => Err(Stop::Rejected("ERR DISCARD without MULTI".to_owned())),
            None => self.attempt(backend, client, self.context, words).map(|reply| shown(reply.as_deref())),
        };
        let reply = reply_or_problem(reply)?;
        self.serve(backend)?;
        Ok(reply)
    }

    /// Gives a command its moment and its context.
    pub(super) fn call(&mut self, kind: Kind, context: Context, words: Words) -> Call {
        if kind.writes {
            self.next_entry();
        }
        let context = Context { may_wait: context.may_wait && kind.waits, ..context };
        Call { at: self.moment, context, caller: self.caller.clone(), words }
    }

    /// Runs commands of another caller than that of the script's next lines.
    fn with_caller<T>(&mut self, caller: Option<Caller>, run: impl FnOnce(&mut Driver) -> T) -> T {
        let before = std::mem::replace(&mut self.caller, caller);
        let result = run(self);
        self.caller = before;
        result
    }

    pub(super) fn next_entry(&mut self) {
        self.moment.index += 1;
        self.moment.seed = Random::new(self.moment.index).next_u64();
    }

    /// Runs one command. Returns no reply if its client waits now; one without a name never does.
    fn attempt(
        &mut self,
        backend: &mut dyn Backend,
        client: &str,
        context: Context,
        words: Words,
    ) -> Result<Option<Vec<u8>>, Stop> {
        if let Some(done) = published(backend, &words) {
            self.next_entry();
            return Ok(Some(self.report(done).reply));
        }
        let kind = backend.kind(&words).unwrap_or_default();
        let call = self.call(kind, context, words);
        let waiting = (call.context.may_wait && !client.is_empty()).then(|| call.clone());
        let done = if kind.writes { backend.write(call) } else { self.read(backend, call) }?;
        let Done { reply, wait, .. } = self.report(done);
        let (Some(call), Some(blocked)) = (waiting, wait) else { return Ok(Some(reply)) };
        self.clients.waiters.block(client, call, reply, blocked);
        Ok(None)
    }

    fn exec(&mut self, backend: &mut dyn Backend, queued: Queued) -> Result<String, Stop> {
        if queued.is_aborted {
            return Err(Stop::Rejected("EXECABORT Transaction discarded because of previous errors.".to_owned()));
        }
        self.next_entry();
        let mut seeds = Random::new(self.moment.seed);
        let (mut messages, mut places, mut calls) = (Vec::new(), Vec::new(), Vec::new());
        for (place, (context, words)) in queued.commands.into_iter().enumerate() {
            messages.push(published(backend, &words));
            if messages[place].is_none() {
                places.push(place);
                let at = Moment { seed: seeds.next_u64(), ..self.moment };
                let context = Context { may_wait: false, ..context };
                calls.push(Call { at, context, caller: queued.caller.clone(), words });
            }
        }
        let done = if calls.is_empty() { Ok(Vec::new()) } else { backend.transaction(calls) };
        let mut done = done.map_err(|(place, stop)| aborted(places[place], stop))?.into_iter();
        let mut reply = format!("*{}\r\n", messages.len()).into_bytes();
        for done in messages.into_iter().filter_map(|message| message.or_else(|| done.next())) {
            reply.extend(self.report(done).reply);
        }
        Ok(show(&reply))
    }

    /// Passes on the messages, events and wakes of a command.
    fn report(&mut self, mut done: Done) -> Done {
        let Clients { messages, events, .. } = &mut self.clients;
        for (kept, new) in [(messages, &mut done.messages), (events, &mut done.events)] {
            kept.extend(new.drain(..));
            kept.drain(..kept.len().saturating_sub(REPORTS_MAX));
        }
        self.wake(&done.wakes);
        done
    }

    pub(super) fn has_waiters(&self) -> bool {
        !self.clients.waiters.is_empty()
    }

    pub(super) fn wake(&mut self, wakes: &[Wake]) {
        wakes.iter().for_each(|wake| self.clients.waiters.wake(*wake));
    }

    /// Lets the clients that were woken try again.
    pub(super) fn serve(&mut self, backend: &mut dyn Backend) -> Result<(), Problem> {
        for _ in 0..TURNS_MAX {
            let Some(waiter) = self.clients.waiters.next_turn() else { return Ok(()) };
            let (client, context, retry) = (waiter.client.clone(), waiter.context, waiter.retry.clone());
            let reply =
                self.with_caller(waiter.caller.clone(), |driver| driver.attempt(backend, &client, context, retry));
            let Some(reply) = reply.transpose() else { continue };
            self.clients.waiters.leave(&client);
            let reply = reply_or_problem(reply.map(|reply| show(&reply)));
            let reply = reply.map_err(|problem| problem.during(&format!("the next attempt of {client}")))?;
            self.clients.replies.insert(client, reply);
        }
        Err(Problem::Broken(format!("waiting clients still wake each other after {TURNS_MAX} attempts")))
    }
}

impl Queued {
    fn push(&mut self, backend: &dyn Backend, context: Context, words: Words) -> Result<String, Stop> {
        if let (None, Err(error)) = (published(backend, &words), backend.admit(&words)) {
            self.is_aborted = true;
            return Err(Stop::Rejected(error));
        }
        self.commands.push((context, words));
        Ok("QUEUED".to_owned())
    }
}

impl Problem {
    /// The problem of a command that the line has only caused.
    fn during(self, what: &str) -> Problem {
        Problem::Broken(format!("{what} has failed: {}", self.into_text()))
    }

    pub(super) fn into_text(self) -> String {
        match self {
            Problem::Syntax(text) | Problem::Busy(text) | Problem::Unexpected(text) | Problem::Broken(text) => text,
            Problem::Failed(Failure { error, detail }) => format!("{error}: {detail}"),
        }
    }
}

fn reply_or_problem(reply: Result<String, Stop>) -> Result<String, Problem> {
    reply.or_else(|stop| match stop {
        Stop::Rejected(error) => Ok(format!("(error) {error}")),
        Stop::Failed(failure) => Err(Problem::Failed(failure)),
        Stop::Broken(why) => Err(Problem::Broken(why)),
    })
}

fn shown(reply: Option<&[u8]>) -> String {
    reply.map_or_else(|| WAITS.to_owned(), show)
}

/// What a Redis client is told about a transaction that the command at this position has ended.
fn aborted(place: usize, stop: Stop) -> Stop {
    let text = |error: &str| {
        let (why, number) = (error.strip_prefix("ERR ").unwrap_or(error), place + 1);
        format!(
            "EXECABORT Transaction discarded because of: {why} (command {number} of the transaction, which changed \
             nothing)"
        )
    };
    match stop {
        Stop::Rejected(error) => Stop::Rejected(text(&error)),
        Stop::Failed(failure) => Stop::Failed(Failure { error: text(&failure.error), ..failure }),
        Stop::Broken(_) => stop,
    }
}

/// The result of a PUBLISH, which the node runs unless the engine has such a command.
fn published(backend: &dyn Backend, words: &[Vec<u8>]) -> Option<Done> {
    let [name, channel, text] = words else { return None };
    let is_of_node = name.eq_ignore_ascii_case(b"PUBLISH") && backend.kind(words).is_none();
    is_of_node.then(|| Done {
        reply: b":0\r\n".to_vec(),
        messages: vec![[channel.clone(), text.clone()]],
        ..Done::default()
    })
}

/// Translates CONFIG SET and CONFIG GET into the command for the settings of modules.
fn for_settings(backend: &dyn Backend, words: &[Vec<u8>]) -> Option<Words> {
    let [name, verb, arguments @ ..] = words else { return None };
    if !name.eq_ignore_ascii_case(b"CONFIG") || backend.kind(words).is_some() {
        return None;
    }
    let command = match &verb.to_ascii_uppercase()[..] {
        b"SET" => settings::SET,
        b"GET" => settings::GET,
        _ => return None,
    };
    let words = [&[command.name.into()], arguments].concat();
    backend.kind(&words).map(|_| words)
}

/// Whether a line is a command that neither the engine nor the node has.
pub(super) fn is_unknown(backend: &dyn Backend, line: &str) -> bool {
    let (first, rest) = first_word(line);
    let Ok(words) = try_words(if first.starts_with('@') { rest } else { line }) else { return false };
    let words = for_settings(backend, &words).unwrap_or(words);
    let Some(name) = words.first() else { return false };
    let mut others = DIRECTIVES.iter().chain(&[".messages", ".events", "MULTI", "EXEC", "DISCARD", "PUBLISH"]);
    backend.kind(&words).is_none() && !others.any(|other| name.eq_ignore_ascii_case(other.as_bytes()))
}

/// Shows and forgets messages or events, one on each line.
fn list(reports: &mut VecDeque<[Vec<u8>; 2]>) -> String {
    let lines: Vec<String> = reports.drain(..).map(|report| report.map(|word| quoted(&word)).join(" ")).collect();
    if lines.is_empty() { NONE.to_owned() } else { lines.join("\n") }
}

pub(super) fn first_word(line: &str) -> (&str, &str) {
    let line = line.trim_ascii();
    let (first, rest) = line.split_once([' ', '\t']).unwrap_or((line, ""));
    (first, rest.trim_ascii_start())
}

fn caller(text: &str) -> Result<Option<Caller>, Problem> {
    match text.split_once(':').filter(|(_, name)| !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_graphic()))
    {
        Some(("user", name)) => Ok(Some(Caller::User(name.to_owned()))),
        Some(("client", name)) => Ok(Some(Caller::Client(name.to_owned()))),
        None if text == "none" => Ok(None),
        Some(_) | None => Err(Problem::Syntax(format!(".caller needs user:NAME, client:NAME or none, not {text:?}"))),
    }
}

fn number<T: std::str::FromStr>(directive: &str, text: &str) -> Result<T, Problem> {
    text.parse().map_err(|_| Problem::Syntax(format!("{directive} needs a whole number, not {text:?}")))
}
