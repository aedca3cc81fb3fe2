//! Clients that record what becomes of each request. They never send a write again.

use super::run::{NODES, Run};
use outboard_sim::random::Random;
use outboard_tests::{Redis, Reply, command, wait_for};
use std::io::ErrorKind;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The errors after which libraries send a pipeline again.
const RETRYABLE: [&str; 3] = ["TRYAGAIN", "CLUSTERDOWN", "LOADING"];

/// Commands that are sent together. The reply to the last command decides the outcome.
#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) bytes: Vec<u8>,
    pub(super) replies: usize,
}

impl Request {
    /// One command, whose words are separated by spaces.
    pub(super) fn line(line: &str) -> Request {
        Request { bytes: command(line.split(' ')), replies: 1 }
    }

    /// Commands between MULTI and EXEC.
    pub(super) fn transaction(lines: &[&str]) -> Request {
        let all = [&["MULTI"], lines, &["EXEC"]].concat();
        Request { bytes: all.iter().flat_map(|line| command(line.split(' '))).collect(), replies: all.len() }
    }

    /// A script that runs commands and returns the last reply. After the first command, it runs an
    /// empty loop of `steps`, so a deferral or a limit interrupts it when it has already written.
    pub(super) fn script(lines: &[&str], steps: u64) -> Request {
        const SOURCE: &str = "
            local reply
            for line = 2, #ARGV do
                local words = {}
                for word in ARGV[line]:gmatch('%S+') do words[#words + 1] = word end
                reply = redis.call(unpack(words))
                if line == 2 then for step = 1, tonumber(ARGV[1]) do end end
            end
            return reply";
        // The leader screens a script that was long before. Different sources keep deferrals
        // frequent.
        let source = format!("{SOURCE} -- {}", steps % 16);
        Request { bytes: command([&["EVAL", &source, "0", &steps.to_string()], lines].concat()), replies: 1 }
    }
}

/// What a client knows about a request.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(super) enum Outcome {
    /// It has taken effect, with this reply.
    Done(Value),
    /// It got this error, and must never take effect.
    Refused(String),
    /// It got `-UNKNOWN`, or the connection was lost. It takes effect once or never.
    Unknown,
}

/// The texts and numbers of a reply, with those of nested arrays. Nil is an empty text.
pub(super) type Value = Vec<String>;

impl Outcome {
    /// For the histories with which checkers are tested.
    pub(super) fn done(value: impl ToString) -> Outcome {
        Outcome::Done(vec![value.to_string()])
    }

    pub(super) fn value(&self) -> Option<&[String]> {
        if let Outcome::Done(value) = self { Some(value) } else { None }
    }

    /// Returns the last text or number of the reply.
    pub(super) fn last(&self) -> Option<&str> {
        self.value()?.last().map(String::as_str)
    }

    pub(super) fn is_done(&self) -> bool {
        matches!(self, Outcome::Done(_))
    }

    pub(super) fn invites_retry(&self) -> bool {
        matches!(self, Outcome::Refused(error) if RETRYABLE.iter().any(|code| error.starts_with(code)))
    }
}

/// A request in a history.
#[derive(Clone, Debug)]
pub(super) struct Call {
    #[expect(dead_code, reason = "violations print it")]
    pub(super) node: usize,
    pub(super) sent: Duration,
    pub(super) ended: Duration,
    pub(super) outcome: Outcome,
}

impl Call {
    /// For the histories with which checkers are tested. The call lasts for half a second.
    pub(super) fn at(second: u64, outcome: Outcome) -> Call {
        let sent = Duration::from_secs(second);
        Call { node: 1, sent, ended: sent + Duration::from_millis(500), outcome }
    }
}

/// A connection to one node. Once it is lost, every request has an unknown outcome.
pub(super) struct Connection<'a> {
    run: &'a Run,
    pub(super) node: usize,
    pub(super) redis: Redis,
    pub(super) is_lost: bool,
    /// The messages and invalidations that have arrived before the last reply.
    pub(super) pushes: Vec<Value>,
}

impl<'a> Connection<'a> {
    /// Waits until the node accepts a connection.
    pub(super) fn open(run: &'a Run, node: usize) -> Connection<'a> {
        let redis = wait_for("a Redis listener", || Redis::connect(run.shared.listeners[node - 1]).ok());
        Connection { run, node, redis, is_lost: false, pushes: Vec::new() }
    }

    /// Replaces the connection if it is lost.
    pub(super) fn reopened(&mut self) -> &mut Connection<'a> {
        if self.is_lost {
            *self = Connection::open(self.run, self.node);
        }
        self
    }

    /// Sends a request, and returns the time before it.
    pub(super) fn send(&mut self, request: &Request) -> Duration {
        let sent = self.run.now();
        self.is_lost = self.is_lost || self.redis.send(&request.bytes).is_err();
        sent
    }

    /// Reads the replies to a request.
    pub(super) fn receive(&mut self, request: &Request, sent: Duration) -> Call {
        let mut last = None;
        (0..request.replies).for_each(|_| last = self.next_reply());
        let outcome = match last {
            None => Outcome::Unknown,
            Some(Reply::Error(error)) => {
                let code = error.split(' ').next().unwrap_or_default();
                self.run.count(&format!("-{code}"));
                if code == "UNKNOWN" { Outcome::Unknown } else { Outcome::Refused(error) }
            }
            Some(reply) => Outcome::Done(flatten(reply)),
        };
        Call { node: self.node, sent, ended: self.run.now(), outcome }
    }

    pub(super) fn call(&mut self, request: &Request) -> Call {
        let sent = self.send(request);
        self.receive(request, sent)
    }

    /// Runs one command.
    pub(super) fn ask(&mut self, line: &str) -> Outcome {
        self.call(&Request::line(line)).outcome
    }

    /// Repeats a command until it succeeds.
    pub(super) fn insist(&mut self, line: &str) -> Value {
        wait_for(line, || self.reopened().ask(line).value().map(<[String]>::to_vec))
    }

    /// Switches to RESP3 and runs SUBSCRIBE or a relative. Returns whether it was confirmed.
    pub(super) fn subscribe(&mut self, line: &str) -> bool {
        if !self.ask("HELLO 3").is_done() {
            return false;
        }
        self.send(&Request::line(line));
        // The confirmations are pushes, which precede this reply.
        self.ask("PING").is_done()
    }

    /// Collects pushes until one is as wanted. Returns false if the connection is lost before.
    pub(super) fn await_push(&mut self, is_wanted: impl Fn(&Value) -> bool) -> bool {
        let mut has_arrived = self.pushes.iter().any(&is_wanted);
        while !has_arrived && let Some(push) = self.read().map(flatten) {
            has_arrived = is_wanted(&push);
            self.pushes.push(push);
        }
        has_arrived
    }

    fn next_reply(&mut self) -> Option<Reply> {
        loop {
            let reply = self.read()?;
            if !matches!(reply, Reply::Push(_)) {
                return Some(reply);
            }
            self.pushes.push(flatten(reply));
        }
    }

    fn read(&mut self) -> Option<Reply> {
        if self.is_lost {
            return None;
        }
        let reply = self.redis.reply();
        let hangs = reply.as_ref().is_err_and(|error| error.kind() == ErrorKind::WouldBlock);
        assert!(!hangs, "{}: n{} sends nothing at {:?}", self.run.workload.name, self.node, self.run.now());
        self.is_lost = reply.is_err();
        reply.ok()
    }
}

fn flatten(reply: Reply) -> Value {
    match reply {
        Reply::Simple(text) | Reply::Error(text) => vec![text],
        Reply::Integer(number) => vec![number.to_string()],
        Reply::Bulk(bytes) => vec![String::from_utf8_lossy(&bytes).into_owned()],
        Reply::Nil => vec![String::new()],
        Reply::Array(parts) | Reply::Push(parts) => parts.into_iter().flat_map(flatten).collect(),
    }
}

/// The random choices of one client.
pub(super) struct Client<'a> {
    pub(super) run: &'a Run,
    pub(super) number: usize,
    pub(super) random: Random,
    ids: u64,
    long_script_turn: u64,
}

impl<'a> Client<'a> {
    pub(super) fn new(run: &'a Run, number: usize) -> Client<'a> {
        let random = Random::of(run.shared.seed, &format!("{} {number}", run.workload.name));
        Client { run, number, random, ids: 0, long_script_turn: 0 }
    }

    /// Connects to this client's node. Consecutive clients have different nodes.
    pub(super) fn connect(&self) -> Connection<'a> {
        Connection::open(self.run, 1 + self.number % NODES)
    }

    pub(super) fn connect_anywhere(&mut self) -> Connection<'a> {
        Connection::open(self.run, 1 + self.random.below(NODES as u64) as usize)
    }

    /// Returns a word that is unique in the workload.
    pub(super) fn next_id(&mut self) -> String {
        self.ids += 1;
        format!("{}.{}", self.number, self.ids)
    }

    /// Sleeps for a random time. Short times are more likely.
    pub(super) fn pause(&mut self, ms_max: u64) {
        std::thread::sleep(Duration::from_millis(self.random.scale(1, ms_max)));
    }

    /// Returns a script with these commands. It is sometimes long, if the schedule has asked for
    /// that.
    pub(super) fn script(&mut self, lines: &[&str]) -> Request {
        let turn = self.run.shared.long_script_turn.load(Ordering::Relaxed);
        if std::mem::replace(&mut self.long_script_turn, turn) == turn || !self.random.percent(15) {
            return Request::script(lines, 0);
        }
        self.run.count("long scripts");
        Request::script(lines, self.run.shared.long_steps + self.random.below(16))
    }
}
