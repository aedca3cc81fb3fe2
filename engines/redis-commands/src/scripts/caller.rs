//! Runs the commands that a script calls.
//!
//! Most are commands of the engine. A few others normally belong to the node, which a script can't
//! reach, so they are answered here.

use outboard_sdk::reply::encode;
use outboard_sdk::{Command, Context, Error, HostTables, Moment, Protocol, Random, SimpleString, Store, View};

use super::clock::Clock;
use super::pops::Pops;
use super::refusal::Refusal;
use super::shebang::Access;
use crate::elements::at_least;
use crate::keyspace::DATABASES;
use crate::limits;
use crate::numbers::integer;

/// The version of Redis that scripts see.
pub(super) const REDIS_VERSION: &str = "7.4.0";
pub(super) const REDIS_VERSION_NUMBER: u32 = 0x07_04_00;

/// `os.clock` advances by this much with each reading and each command. It cannot measure CPU
/// time, because all nodes must compute the same result.
const TICK_MICROS: u64 = 10;

/// The Redis listener sends the messages of channels with this prefix to those who have subscribed
/// to the rest of the name with SSUBSCRIBE.
const SHARD_PREFIX: &[u8] = b"\0shard\0";

/// Commands that exist, but not for scripts.
const FORBIDDEN: &str = "ACL AUTH BGREWRITEAOF BGSAVE CLIENT COMMAND CONFIG DEBUG DISCARD EVAL EVALSHA \
    EVALSHA_RO EVAL_RO EXEC FAILOVER FCALL FCALL_RO FUNCTION HELLO LATENCY MODULE MONITOR MULTI PSUBSCRIBE \
    PSYNC PUBSUB PUNSUBSCRIBE QUIT REPLCONF REPLICAOF RESET ROLE SAVE SCRIPT SHUTDOWN SLAVEOF \
    SLOWLOG SSUBSCRIBE SUBSCRIBE SUNSUBSCRIBE SYNC UNSUBSCRIBE UNWATCH WATCH";

/// Why a call has failed.
pub(super) enum Failure {
    /// The command has not run.
    Refused(&'static str),
    /// The command has replied with an error.
    Replied(Error),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure::Replied(error)
    }
}

const UNKNOWN: Failure = Failure::Refused("Unknown Redis command called from script");
const NEEDS_STACK: Failure = Failure::Refused(
    "Unknown Redis command called from script (its module is in the engine `redis-stack`: outboard engine upgrade \
     redis-stack)",
);
const WRONG_COUNT: Failure = Failure::Refused("Wrong number of args calling Redis command from script");
const NOT_ALLOWED: Failure = Failure::Refused("This Redis command is not allowed from script");
const READ_ONLY: Failure = Failure::Refused("Write commands are not allowed from read-only scripts.");
const NO_CLUSTER: Error = Error::constant("ERR This instance has cluster support disabled");
const NESTED: Error = Error::constant("ERR a command that a script has called cannot run a script");

/// The client that a script acts as.
pub(super) struct Caller {
    /// Those of `redis` and of its extensions.
    commands: &'static [Command],
    moment: Moment,
    context: Context,
    seeds: Random,
    /// Whether the script runs as a write, even if its flags forbid it to call one.
    has_store: bool,
    may_write: bool,
    has_written: bool,
    clock_micros: u64,
    /// `None` until the script calls TIME.
    time: Option<Clock>,
    /// What keeps the script from its first write.
    refusal: Option<Refusal>,
    incomplete: Option<Error>,
    /// The last name that was answered here. A search for a name that the engine lacks is slow.
    answered: Option<Vec<u8>>,
    pops: Pops,
}

impl Caller {
    /// Returns the caller of a script that runs as a read.
    pub(super) fn reading(store: &View) -> Result<Caller, Error> {
        Caller::new(store, None, None)
    }

    /// Returns the caller of a script that runs as a write. While the node refuses writes, a script
    /// that declares them does not begin, as in Redis.
    pub(super) fn writing(store: &View, access: Access, allows_oom: &dyn Fn() -> bool) -> Result<Caller, Error> {
        let refusal = match (access, Refusal::current()) {
            (Access::Writes, Some(Refusal::Oom(_))) if allows_oom() => None,
            (Access::Writes, Some(refusal)) => return Err(refusal.error()),
            (_, refusal) => refusal,
        };
        Caller::new(store, Some(access), refusal)
    }

    /// A read has no `access`.
    fn new(store: &View, access: Option<Access>, refusal: Option<Refusal>) -> Result<Caller, Error> {
        if outboard_sdk::triggers::is_running() {
            return Err(Error::constant("ERR a trigger cannot run a script; call its commands directly"));
        }
        let commands = store.commands().ok_or(NESTED)?;
        let mut context = store.context();
        (context.protocol, context.may_wait, context.has_waited) = (Protocol::Resp2, false, false);
        let (moment, seeds) = (store.moment(), store.random());
        Ok(Caller {
            commands,
            moment,
            context,
            seeds,
            has_store: access.is_some(),
            may_write: access.is_some_and(|access| access != Access::NoWrites),
            has_written: false,
            clock_micros: 0,
            time: None,
            refusal,
            incomplete: None,
            answered: None,
            pops: Pops::default(),
        })
    }

    pub(super) fn moment(&self) -> Moment {
        self.moment
    }

    pub(super) fn protocol(&self) -> Protocol {
        self.context.protocol
    }

    pub(super) fn set_protocol(&mut self, protocol: Protocol) {
        self.context.protocol = protocol;
    }

    /// Whether the script has called a command that may write.
    pub(super) fn has_written(&self) -> bool {
        self.has_written
    }

    /// The error of a command that has failed after a write: one of an extension, or one that has
    /// left its key patterns. Only the failure of the whole script undoes that write.
    pub(super) fn take_incomplete(&mut self) -> Option<Error> {
        self.incomplete.take()
    }

    /// The script has ended with this reply.
    #[inline]
    pub(super) fn on_reply(&mut self, reply: &[u8]) {
        self.pops.on_reply(reply, self.moment);
    }

    pub(super) fn next_seed(&mut self) -> u64 {
        self.seeds.next_u64()
    }

    /// Stores the last reading of TIME, if the script is a write and has called it.
    #[inline]
    pub(super) fn save_clock(&mut self) {
        if let Some(clock) = self.time.as_ref().filter(|_| self.has_store) {
            clock.save(&mut Store::new(&mut HostTables, self.moment));
        }
    }

    /// Advances `os.clock` and returns its time.
    pub(super) fn read_clock_micros(&mut self) -> u64 {
        self.clock_micros += TICK_MICROS;
        self.clock_micros
    }

    /// Runs a command, which has at least its name. The reply has the types of RESP3.
    #[inline(always)]
    pub(super) fn call(&mut self, words: Vec<Vec<u8>>) -> Result<Vec<u8>, Failure> {
        self.clock_micros += TICK_MICROS;
        if let Some(error) = &self.incomplete {
            return Err(error.clone().into());
        }
        if self.answered.as_ref() == Some(&words[0]) {
            return self.answer(&words);
        }
        let command = match outboard_sdk::find_command(self.commands, &words) {
            Ok(command) => command,
            Err(error) => return self.call_other(&words, error),
        };
        match command.name.as_bytes() {
            b"EVAL" | b"EVALSHA" | b"EVAL_RO" | b"EVALSHA_RO" | b"FCALL" | b"FCALL_RO" => return Err(NOT_ALLOWED),
            b"SCRIPT|HELP" | b"FUNCTION|HELP" => {}
            name if name.starts_with(b"FUNCTION|") => return Err(NOT_ALLOWED),
            name if name.starts_with(b"HOUSEKEEPING") || name.starts_with(b"SCRIPT|") => return Err(NOT_ALLOWED),
            _ if command.writes() && !self.may_write => return Err(READ_ONLY),
            _ => {}
        }
        limits::check_call(command, &words).map_err(denied)?;
        limits::note_judged(command, &words);
        let reply = self.run(command, words);
        limits::forget_judged();
        reply
    }

    /// Runs a command of the engine that the script may call.
    #[inline]
    fn run(&mut self, command: &Command, words: Vec<Vec<u8>>) -> Result<Vec<u8>, Failure> {
        let moment = Moment { seed: self.next_seed(), ..self.moment };
        if command.writes() {
            if let Some(refusal) = &self.refusal {
                if !refusal.spares(command) {
                    return Err(refusal.error().into());
                }
                // As in Redis, a script that has begun to write may finish, so that workers can
                // empty their queues.
                self.refusal = None;
            }
            self.has_written = true;
            let context = self.context;
            let run = |words| command.attempt(&mut Store::new(&mut HostTables, moment).with_context(context), words);
            let reply = self.pops.write(command, words, run);
            if limits::has_strayed() {
                return Err(self.incomplete.insert(limits::NO_KEY).clone().into());
            }
            reply.map_err(|failure| {
                self.incomplete = failure.is_incomplete.then(|| failure.error.clone());
                failure.error.into()
            })
        } else {
            super::reads::note(command, &words);
            let query = || Ok(command.query(&View::new(&HostTables, moment).with_context(self.context), words));
            let reply = limits::attempt(query).map_err(denied)??;
            self.pops.on_read(command, &reply);
            Ok(reply)
        }
    }

    /// Whether a name in capitals belongs to a module of `redis-stack` that this engine lacks.
    fn lacks_module_of(&self, name: &[u8]) -> bool {
        let has = |prefix: &str| {
            let begins = |known: &str| known.get(..prefix.len()).is_some_and(|it| it.eq_ignore_ascii_case(prefix));
            self.commands.iter().any(|command| begins(command.name))
        };
        ["BF.", "FT.", "JSON.", "TS."].into_iter().any(|prefix| name.starts_with(prefix.as_bytes()) && !has(prefix))
    }

    /// Answers words for which the engine has the error `not_found`.
    fn call_other(&mut self, words: &[Vec<u8>], not_found: Error) -> Result<Vec<u8>, Failure> {
        let name = words[0].to_ascii_uppercase();
        if is_answered_here(&name) {
            self.answered = self.named(&words[..1]).is_none().then(|| words[0].clone());
            return self.answer(words);
        } else if is_forbidden(&name) {
            return Err(NOT_ALLOWED);
        }
        Err(match self.named(words).map(|command| command.arguments) {
            None if self.lacks_module_of(&name) => NEEDS_STACK,
            None => UNKNOWN,
            // In Redis, a command with optional arguments checks their maximum itself.
            Some(spec) if spec.max != Some(spec.min) && words.len() > spec.min as usize => not_found.into(),
            Some(_) => WRONG_COUNT,
        })
    }

    /// Runs a command that normally belongs to the node.
    fn answer(&mut self, words: &[Vec<u8>]) -> Result<Vec<u8>, Failure> {
        let name = words[0].to_ascii_uppercase();
        limits::check_call_of_node(&name, words).map_err(denied)?;
        Ok(match (&name[..], &words[1..]) {
            (b"PUBLISH" | b"SPUBLISH", [_, _]) if !self.may_write => return Err(READ_ONLY),
            (b"PUBLISH" | b"SPUBLISH", [channel, text]) => {
                self.has_written = true;
                let prefix = if name == b"SPUBLISH" { SHARD_PREFIX } else { b"" };
                let (mut tables, channel) = (HostTables, [prefix, channel].concat());
                let mut store = Store::new(&mut tables, self.moment);
                store.publish(&channel, text);
                encode(&store.subscribers(&channel))
            }
            (b"TIME", []) => {
                let clock = self.time.get_or_insert_with(|| Clock::load(&View::new(&HostTables, self.moment)));
                let micros = if self.has_store { clock.advance() } else { clock.peek() };
                encode(&[(micros / 1_000_000).to_string(), (micros % 1_000_000).to_string()])
            }
            (b"SELECT", [database]) => {
                let database = u32::try_from(integer(database)?).ok().filter(|database| *database < DATABASES);
                self.context.database = database.ok_or(Error::constant("ERR DB index is out of range"))?;
                encode(&())
            }
            (b"PING", []) => encode(&SimpleString("PONG")),
            (b"PING" | b"ECHO", [text]) => encode(text),
            (b"PING", _) => return Err(Error::wrong_count("ping").into()),
            (b"WAIT", [replicas, timeout]) => integer(replicas).and(integer(timeout)).map(|_| encode(&0))?,
            (b"WAITAOF", [local, replicas, timeout]) => wait_for_disks(local, replicas, timeout)?,
            (b"INFO", sections) => info(sections),
            (b"LASTSAVE", []) => encode(&(self.moment.time_ms / 1000)),
            (b"CLUSTER", [verb, ..]) if verb.eq_ignore_ascii_case(b"RESET") => return Err(NOT_ALLOWED),
            // As in INFO, scripts see a single server.
            (b"CLUSTER", [_, ..]) | (b"ASKING" | b"READONLY" | b"READWRITE", []) => return Err(NO_CLUSTER.into()),
            _ => return Err(WRONG_COUNT),
        })
    }

    /// Whether these words name a command, whatever their number.
    pub(super) fn exists(&self, words: &[Vec<u8>]) -> bool {
        let name = words[0].to_ascii_uppercase();
        self.named(words).is_some() || is_answered_here(&name) || is_forbidden(&name)
    }

    /// Whether the limits of the user let a command with these words start.
    pub(super) fn is_permitted(&self, words: &[Vec<u8>]) -> bool {
        match self.named(words) {
            Some(command) => limits::check_call(command, words).is_ok(),
            None => limits::check_call_of_node(&words[0].to_ascii_uppercase(), words).is_ok(),
        }
    }

    /// The engine's command with this name. Without a second word, any of its subcommands.
    fn named(&self, words: &[Vec<u8>]) -> Option<&'static Command> {
        self.commands.iter().find(|command| {
            command.name.split('|').zip(words).all(|(part, word)| word.eq_ignore_ascii_case(part.as_bytes()))
        })
    }
}

fn is_answered_here(name: &[u8]) -> bool {
    matches!(name, b"PUBLISH" | b"SPUBLISH" | b"TIME" | b"SELECT" | b"PING" | b"ECHO" | b"WAIT" | b"INFO")
        || matches!(name, b"WAITAOF" | b"LASTSAVE" | b"CLUSTER" | b"ASKING" | b"READONLY" | b"READWRITE")
}

/// Returns the error of Redis for a call that the limits of the user do not allow.
fn denied(error: Error) -> Failure {
    Error::new(error.text().replacen("NOPERM", "ERR ACL failure in script:", 1)).into()
}

fn is_forbidden(name: &[u8]) -> bool {
    FORBIDDEN.split(' ').any(|forbidden| forbidden.as_bytes() == name)
}

/// Answers WAITAOF. Like WAIT, it confirms nothing, because a script does not know about disks.
fn wait_for_disks(local: &[u8], replicas: &[u8], timeout_ms: &[u8]) -> Result<Vec<u8>, Error> {
    if !(0..=1).contains(&integer(local)?) {
        return Err("ERR value is out of range, value must between 0 and 1".into());
    }
    at_least(0, replicas, "ERR value is out of range, must be positive")?;
    match integer(timeout_ms).map_err(|_| "ERR timeout is not an integer or out of range")? {
        ..0 => Err("ERR timeout is negative".into()),
        0.. => Ok(encode(&[0, 0])),
    }
}

/// The part of INFO that is the same on every node.
fn info(sections: &[Vec<u8>]) -> Vec<u8> {
    let server = format!("redis_version:{REDIS_VERSION}\r\nredis_mode:standalone");
    let is_named = |name: &str| sections.iter().any(|section| section.eq_ignore_ascii_case(name.as_bytes()));
    let shows_all = sections.is_empty() || ["all", "default", "everything"].into_iter().any(is_named);
    let mut shown = Vec::new();
    for (name, lines) in [("Server", server.as_str()), ("Replication", "role:master")] {
        if shows_all || is_named(name) {
            shown.push(format!("# {name}\r\n{lines}\r\n"));
        }
    }
    let text = shown.join("\r\n");
    format!("={}\r\ntxt:{text}\r\n", text.len() + 4).into_bytes()
}
