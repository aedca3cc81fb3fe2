//! The facts about a command of the listener. `table` states them for each command.

use super::context::call::Call;
use super::context::expected::Need;
use super::engine::catalog::Container;
use crate::features::subscriptions::survey::Survey;
use bytes::Bytes;
use outboard_resp::Writer;
use outboard_wire::invocation::OwnedInvocation;

/// The description of a command.
#[derive(Debug)]
pub(crate) struct Spec {
    /// The name in lower case. The name of a subcommand begins with that of its container and `|`.
    pub(super) name: &'static str,
    /// Number of arguments as Redis counts them: including the name, and negative for a minimum.
    pub(super) arity: i64,
    /// The command group, such as `connection`, `pubsub` or `server`.
    pub(super) group: &'static str,
    flags: Flags,
    /// `None` for a container that is not itself a command.
    pub(super) handler: Option<Handler>,
    pub(super) if_refused: IfRefused,
    /// The arguments, in the syntax of a summary in a manifest.
    pub(super) usage: &'static str,
    pub(super) summary: &'static str,
    pub(super) subcommands: &'static [Spec],
}

/// Writes the reply to a command at once, given all its arguments.
pub(super) type AnswerFn = fn(&mut Call<'_>, &[Bytes], &mut Writer<'_>);
/// Starts a command, and replies through the call, now or later.
pub(super) type StartFn = fn(&mut Call<'_>, Vec<Bytes>);
/// Like [`AnswerFn`], given the rows of the table.
pub(super) type DescribeFn = fn(&Call<'_>, &'static [Spec], &[Bytes], &mut Writer<'_>);

/// Returns the command that the engine has to run before the reply, if there is one.
pub(super) type AskFn = fn(&Call<'_>, &[Bytes]) -> Option<Question>;
/// Like [`AnswerFn`], given the engine's reply if there is one.
pub(super) type ConsultedFn = fn(&mut Call<'_>, &[Bytes], Option<Bytes>, &mut Writer<'_>);

/// A command of the engine that the listener runs on behalf of one of its own.
pub(super) struct Question {
    pub(super) command: OwnedInvocation,
    pub(super) need: Need,
}

/// How a command runs.
#[derive(Copy, Clone, Debug)]
pub(super) enum Handler {
    /// A transaction queues the command, and answers it in its place among the engine's replies.
    Answer(AnswerFn),
    /// The command starts when it arrives, even in a transaction.
    Start(StartFn),
    /// Like `Start` outside of a transaction, and like `Answer` in one.
    Either(StartFn, AnswerFn),
    /// Like `Answer`, but the engine may have to run a command first. It needs [`flag::ALONE`].
    Consult(AskFn, ConsultedFn),
    /// The command asks about the subscribers of all nodes. It needs [`flag::ALONE`].
    Survey(fn(&Call<'_>, &[Bytes]) -> Survey),
    /// Like `Answer`, for a command that describes other commands.
    Describe(DescribeFn),
    /// The command is EXEC. It runs other commands, so it is a part of the dispatch.
    Exec,
}

/// A set of the constants in [`flag`].
pub(super) type Flags = u32;

/// What may be true of a command.
pub(super) mod flag {
    use crate::commands::spec::Flags;

    /// A user with the role `reader` may run it.
    pub(crate) const READER: Flags = 1 << 0;
    /// A client may run it before it has logged in.
    pub(crate) const NO_AUTH: Flags = 1 << 1;
    /// A subscriber with RESP2 may run it.
    pub(crate) const SUBSCRIBER: Flags = 1 << 2;
    /// A transaction refuses it, because it takes time or changes which replies the client gets.
    pub(crate) const NO_MULTI: Flags = 1 << 3;
    /// Outside of a transaction, it waits for all earlier commands, and later ones wait for it.
    pub(crate) const ALONE: Flags = 1 << 4;
    /// Like [`ALONE`], also in a transaction.
    pub(crate) const BARRIER: Flags = 1 << 5;
    /// It is an entry of the log, and overlaps only with writes.
    pub(crate) const WRITE: Flags = 1 << 6;
    /// It executes the transaction, and ends it even if it is rejected.
    pub(crate) const EXEC: Flags = 1 << 7;
    /// Its reply is so short that a transaction may contain thousands of them.
    pub(crate) const SHORT: Flags = 1 << 8;
    /// Its reply repeats names that the client has chosen.
    pub(crate) const NAMES: Flags = 1 << 9;
    /// Its argument is the database of later commands.
    pub(crate) const SELECTS: Flags = 1 << 10;
    /// The receivers of its channel are counted before it starts.
    pub(crate) const RECEIVERS: Flags = 1 << 11;
    /// It does not use up the exception that CLIENT CACHING has made.
    pub(crate) const CACHING: Flags = 1 << 12;
    /// The connection ends after its reply.
    pub(crate) const CLOSES: Flags = 1 << 13;
    /// All its arguments are keys.
    pub(crate) const KEYS: Flags = 1 << 14;
    /// It fails unless the members appear as a Redis Cluster.
    pub(crate) const CLUSTERED: Flags = 1 << 15;
    /// Its argument is the name of a master.
    pub(crate) const MASTER: Flags = 1 << 16;
    /// An engine can replace it with its own command of the same name.
    pub(crate) const REPLACEABLE: Flags = 1 << 17;
    /// Libraries send it when they connect, which tells how they treat a Sentinel without a master.
    pub(crate) const GREETS: Flags = 1 << 18;
    /// It begins subscriptions, which get no message of an earlier write.
    pub(crate) const SUBSCRIBES: Flags = 1 << 19;
    /// It ends subscriptions, which first get the messages of earlier writes.
    pub(crate) const UNSUBSCRIBES: Flags = 1 << 20;
    /// It shows or changes other clients or users, within the limits of its own user.
    pub(crate) const OTHERS: Flags = 1 << 21;
    /// It describes what this node has run, so the node first applies the committed entries.
    pub(crate) const AFTER_LOG: Flags = 1 << 22;
    /// It is also a subcommand of an engine's container that has replaced its own.
    pub(crate) const BESIDE_ENGINE: Flags = 1 << 24;
    /// It concerns all users, so a user with key patterns may not run it.
    pub(crate) const ADMIN: Flags = 1 << 25;
    /// Its first argument is a channel on which it publishes.
    pub(crate) const PUBLISHES: Flags = 1 << 26;
    /// All its arguments are channels.
    pub(crate) const CHANNELS: Flags = 1 << 27;
    /// Its arguments may contain a password, so MONITOR hides them.
    pub(crate) const SECRET: Flags = 1 << 28;
    /// It runs during CLIENT PAUSE.
    pub(crate) const NO_PAUSE: Flags = 1 << 29;
}

/// What happens if a command is refused with the rest of its pipeline. The session has to stay as
/// the client expects it.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum IfRefused {
    Nothing,
    /// The rest of its transaction is refused too.
    OpensTransaction,
    EndsTransaction,
    /// The next EXEC does nothing.
    BreaksWatch,
    /// It still chooses which commands get a reply.
    ChoosesReplies,
    /// The connection ends, because the command would have changed the meaning of later ones.
    EndsConnection,
}

/// Describes a command.
pub(super) const fn command(name: &'static str, arity: i64, group: &'static str, flags: Flags, run: Handler) -> Spec {
    Spec { arity, handler: Some(run), ..container(name, group, flags) }
}

/// Describes the first word of subcommands.
pub(super) const fn container(name: &'static str, group: &'static str, flags: Flags) -> Spec {
    let if_refused = IfRefused::Nothing;
    Spec { name, arity: -2, group, flags, handler: None, if_refused, usage: "", summary: "", subcommands: &[] }
}

impl Spec {
    pub(super) const fn doc(self, usage: &'static str, summary: &'static str) -> Spec {
        Spec { usage, summary, ..self }
    }

    pub(super) const fn refused(self, if_refused: IfRefused) -> Spec {
        Spec { if_refused, ..self }
    }

    pub(super) const fn with(self, subcommands: &'static [Spec]) -> Spec {
        Spec { subcommands, ..self }
    }

    pub(super) fn has(&self, flag: Flags) -> bool {
        self.flags & flag != 0
    }

    /// Returns whether the command accepts `count` arguments, including its name.
    pub(super) fn takes(&self, count: usize) -> bool {
        let count = i64::try_from(count).unwrap_or(i64::MAX);
        if self.arity < 0 { count >= -self.arity } else { count == self.arity }
    }

    /// Finds a subcommand by name.
    pub(super) fn subcommand(&self, name: &[u8]) -> Option<&'static Spec> {
        self.subcommands.iter().find(|spec| spec.is_called(name))
    }

    /// Returns whether this is the last word of the name, ignoring case.
    pub(super) fn is_called(&self, name: &[u8]) -> bool {
        self.last_name().as_bytes().eq_ignore_ascii_case(name)
    }

    /// Returns the name without that of the container.
    pub(super) fn last_name(&self) -> &'static str {
        self.name.split_once('|').map_or(self.name, |(_, last)| last)
    }
}

/// Returns the subcommands that the listener adds to a container of the engine.
pub(super) fn added_to(container: &Container, table: &'static [Spec]) -> impl Iterator<Item = &'static Spec> {
    let own = table.iter().filter(|spec| spec.name.eq_ignore_ascii_case(&container.name));
    let is_added =
        |spec: &&Spec| spec.has(flag::BESIDE_ENGINE) && container.find(spec.last_name().as_bytes()).is_none();
    own.flat_map(|spec| spec.subcommands).filter(is_added)
}
