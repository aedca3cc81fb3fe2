//! One command of one user on one path: what the model expects, and what a server does.

use super::model::{AFTER, Command, EVAL, FCALL, Rights};
use crate::redis::engine::{fields, run};
use outboard_tests::{Redis, Reply, TEST_TIMEOUT, command as encode};
use std::io;
use std::time::{Duration, Instant};

/// How a command reaches its keys.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub(super) enum Path {
    Direct,
    Multi,
    Script,
    Function,
    Timer,
    ScriptOfTimer,
    /// A timer runs a command of an extension, which calls the command.
    Extension,
    Waiting,
    Subscription,
}

#[derive(Copy, Clone, Debug)]
pub(super) struct Trial {
    pub(super) number: usize,
    pub(super) path: Path,
    pub(super) command: &'static Command,
    /// The first letters of its two names, and of the name of its timer.
    pub(super) letters: [char; 3],
}

/// The connections of a trial to one server.
pub(super) struct Clients<'a> {
    pub(super) user: Redis,
    /// It may do everything, on a node that does not lag.
    pub(super) boss: &'a mut Redis,
    /// The same on the user's node.
    pub(super) neighbour: Redis,
}

/// When the test may intervene.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) enum Moment {
    /// A transaction is queued, or the client waits for data or messages.
    Begun,
    /// What follows is on its way to the server.
    Sent,
}

impl Trial {
    pub(super) fn letters(&self) -> [char; 2] {
        [self.letters[0], self.letters[1]]
    }

    /// Whether the command takes effect if the rights change after it has [begun](Moment::Begun).
    pub(super) fn is_allowed(&self, before: &Rights, after: &Rights) -> bool {
        let (command, letters) = (self.command, self.letters());
        let schedules = || after.allows(AFTER, [self.letters[2]; 2]);
        match self.path {
            Path::Direct => after.allows(command, letters),
            Path::Multi | Path::Waiting => before.allows(command, letters) && after.allows(command, letters),
            Path::Script => after.may_run(EVAL) && after.allows(command, letters),
            Path::Function => after.may_run(FCALL) && after.allows(command, letters),
            // The engine chooses the command of a timer, so the rules for commands do not concern it.
            Path::Timer => schedules() && after.has(command.needs, letters),
            Path::ScriptOfTimer => schedules() && after.allows(command, letters),
            Path::Extension => schedules() && after.has(&["RW", "RW"][..command.needs.len()], letters),
            Path::Subscription => before.allows(command, letters) && after.has(command.needs, letters),
        }
    }

    pub(super) fn is_of_timer(&self) -> bool {
        matches!(self.path, Path::Timer | Path::ScriptOfTimer | Path::Extension)
    }

    /// Fills in the names.
    pub(super) fn line(&self, line: &str) -> String {
        let name = |place: usize| format!("{}:{}.{place}", self.letters[place], self.number);
        (0..3).fold(line.to_owned(), |line, place| line.replace(&format!("{{{place}}}"), &name(place)))
    }

    /// Returns whether the command has taken effect, or its timer was accepted. A refused command must
    /// have changed nothing.
    pub(super) fn run(&self, clients: &mut Clients<'_>, mut intervene: impl FnMut(Moment, &mut Redis)) -> bool {
        let Clients { user, boss, neighbour } = clients;
        let setup: &[&str] = match self.command {
            command if command.is_in("json") => &["JSON.SET {0} $ 1"],
            command if command.is_in("search") => &["FT.CREATE {0} PREFIX 1 {1} SCHEMA t TAG", "HSET {1} t x"],
            command if command.is_in("list") || command.is_in("pubsub") => &[],
            _ => &["MSET {0} 1 {1} 2"],
        };
        setup.iter().for_each(|line| assert!(!run(boss, &self.line(line)).is_error(), "{line}"));
        if self.command.is_in("search") {
            soon("the index", || (!run(boss, &self.line("FT.SEARCH {0} *")).is_error()).then_some(()));
        }
        if self.command.is_in("pubsub") {
            run(neighbour, &self.line("SUBSCRIBE {0} {2}"));
            neighbour.reply().expect("the second channel is confirmed");
        }
        let state = |boss: &mut Redis| ["DUMP {0}", "DUMP {1}"].map(|line| run(boss, &self.line(line)));
        let (before, line) = (state(boss), self.line(self.command.line));

        let early = self.begin(user, neighbour, &line);
        intervene(Moment::Begun, boss);
        let last = self.last_line(&line);
        // The server may have closed the connection.
        last.iter().for_each(|line| _ = user.send(&encode(line.split(' '))));
        if self.path == Path::Waiting {
            assert_eq!(run(boss, &self.line("RPUSH {0} x")), Reply::Integer(1));
        } else if self.path == Path::Subscription {
            run(boss, &self.line("PUBLISH {0} text"));
        }
        intervene(Moment::Sent, boss);

        if self.path == Path::Subscription {
            assert!(self.is_published(boss, neighbour));
            let reply = user.try_call(["PING"]);
            return matches!(reply, Ok(Reply::Array(words)) if words.last() == Some(&Reply::bulk("text")));
        }
        let is_accepted = is_accepted(early.map_or_else(|| user.reply(), Ok));
        if self.is_of_timer() {
            return is_accepted;
        }
        let has_effect = if self.path == Path::Waiting {
            run(boss, &self.line("LLEN {0}")) == Reply::Integer(0)
        } else if self.command.is_in("pubsub") {
            self.is_published(boss, neighbour)
        } else {
            state(boss) != before
        };
        if self.command.is_in("search") {
            run(boss, &self.line("FT.DROPINDEX {0}"));
        }
        assert_eq!(has_effect, is_accepted && self.command.has_effect(), "the reply and the effect differ");
        is_accepted
    }

    /// Returns whether its timer has taken effect, given the channels of all messages.
    pub(super) fn has_run(&self, boss: &mut Redis, channels: &[Reply]) -> bool {
        if self.command.is_in("pubsub") {
            return channels.contains(&Reply::bulk(self.line("{0}")));
        }
        run(boss, &self.line("MGET {0} {1}")) != Reply::Array(vec![Reply::bulk("1"), Reply::bulk("2")])
    }

    /// Does what precedes a change of the rights. Returns the refusal of a command that would wait.
    fn begin(&self, user: &mut Redis, neighbour: &mut Redis, line: &str) -> Option<Reply> {
        if self.path == Path::Multi {
            assert_eq!(run(user, "MULTI"), Reply::ok());
        }
        if matches!(self.path, Path::Multi | Path::Subscription) {
            run(user, line);
        } else if self.path == Path::Waiting {
            user.send(&encode(line.split(' '))).expect("it is open");
            return soon("a reply or a blocked client", || {
                if has_input(user) {
                    return Some(user.reply().ok());
                }
                (fields(neighbour, "clients")["blocked_clients"] == "1").then_some(None)
            });
        }
        None
    }

    fn last_line(&self, line: &str) -> Option<String> {
        let after = self.line("AFTER {2} 0");
        Some(match self.path {
            Path::Direct => line.to_owned(),
            Path::Multi => "EXEC".to_owned(),
            Path::Script => format!("{} {line}", EVAL.line),
            Path::Function => format!("{} {line}", FCALL.line),
            Path::Timer => format!("{after} {line}"),
            Path::ScriptOfTimer => format!("{after} {} {line}", EVAL.line),
            Path::Extension => format!("{after} RELAY {line}"),
            Path::Waiting | Path::Subscription => return None,
        })
    }

    /// Returns whether a message precedes a marker. All other subscribers of the node have it then.
    fn is_published(&self, boss: &mut Redis, neighbour: &mut Redis) -> bool {
        run(boss, &self.line("PUBLISH {2} marker"));
        let is_marker = |reply| matches!(reply, Reply::Array(words) if words[2] == Reply::bulk("marker"));
        (0..).find(|_| is_marker(neighbour.reply().expect("a message"))) > Some(0)
    }
}

/// Like `wait_for`, for what takes a millisecond.
pub(super) fn soon<T>(what: &str, poll: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    let pause = |_: &Option<T>| std::thread::sleep(began.elapsed() / 4 + Duration::from_micros(200));
    let mut polls = std::iter::repeat_with(poll).inspect(pause).take_while(|_| began.elapsed() < TEST_TIMEOUT);
    polls.find_map(|value| value).unwrap_or_else(|| panic!("timed out waiting for {what}"))
}

fn has_input(client: &Redis) -> bool {
    client.socket().set_nonblocking(true).expect("it is a socket");
    let has_input = client.socket().peek(&mut [0]).is_ok();
    client.socket().set_nonblocking(false).expect("it is a socket");
    has_input
}

/// Fails the test for an error that has nothing to do with rights.
fn is_accepted(reply: io::Result<Reply>) -> bool {
    match reply {
        Ok(Reply::Error(text)) => {
            let is_denial = ["NOPERM", "ACL failure", "previous errors"].iter().any(|part| text.contains(part));
            assert!(is_denial, "{text}");
            false
        }
        Ok(Reply::Array(replies)) => replies.into_iter().all(|reply| is_accepted(Ok(reply))),
        Ok(_) => true,
        Err(_) => false,
    }
}
