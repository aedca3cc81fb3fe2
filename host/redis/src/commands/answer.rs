//! Commands that need only the session and the state of the listener, so that they can be answered
//! immediately.
//!
//! They can also be part of a transaction, where they are answered in their place among the
//! engine's replies. Commands that change the state of the connection itself are in `connection/`.

use super::builtin::{LocalCommand, Spec};
use super::{Commands, Listing, acl, client, cluster, config, docs, info, pubsub, sentinel, slowlog};
use crate::connection::ConnectionInfo;
use crate::listener_state::ListenerState;
use crate::request::integer;
use crate::session::Session;
use crate::subscriptions::Topic;
use bytes::Bytes;
use outboard_resp::Writer;
use std::collections::BTreeMap;

/// What a command needs for its answer.
pub(crate) struct CommandContext<'a> {
    pub(crate) listener: &'a ListenerState,
    pub(crate) commands: &'a Commands,
    pub(crate) session: &'a mut Session,
    pub(crate) info: &'a ConnectionInfo,
}

pub(crate) const NOT_AN_INTEGER: &str = "ERR value is not an integer or out of range";
pub(crate) const SYNTAX: &str = "ERR syntax error";

const FUNCTION_HELP: &[(&str, &str)] =
    &[("FLUSH [ASYNC|SYNC]", "Accepted for compatibility; there are no functions."), ("HELP", "Prints this help.")];

/// Answers one command, whose name and number of arguments have been checked.
pub(crate) fn answer(command: LocalCommand, arguments: &[Bytes], context: &mut CommandContext<'_>, out: &mut Vec<u8>) {
    let mut writer = Writer::new(out, context.session.protocol);
    let writer = &mut writer;
    let (subscriptions, slow_log) = (&context.listener.subscriptions, &context.listener.shared.slow_log);
    match command {
        LocalCommand::Ping => ping(arguments, writer),
        LocalCommand::Acl(command) => acl::answer(command, context, writer),
        LocalCommand::Cluster(command) => cluster::answer(command, arguments, context, writer),
        LocalCommand::Sentinel(command) => sentinel::answer(command, arguments, context, writer),
        LocalCommand::Role => sentinel::role(context, writer),
        LocalCommand::Echo => writer.bulk(&arguments[1]),
        LocalCommand::Select => match selected(&arguments[1], context.commands) {
            Ok(database) => {
                context.session.database = database;
                writer.ok();
            }
            Err(error) => writer.error(error),
        },
        LocalCommand::FunctionFlush => flush_functions(&arguments[2..], writer),
        LocalCommand::FunctionHelp => help("FUNCTION", FUNCTION_HELP, writer),
        LocalCommand::Time => time(context.listener.backend.summary().time_us, writer),
        LocalCommand::Wait => wait(arguments, context, writer),
        LocalCommand::WaitAof => wait_for_disks(arguments, context, writer),
        LocalCommand::PubSubChannels => pubsub::list_at_once(Topic::Channel, &arguments[2..], subscriptions, writer),
        LocalCommand::PubSubShardChannels => pubsub::list_at_once(Topic::Shard, &arguments[2..], subscriptions, writer),
        LocalCommand::PubSubHelp => help("PUBSUB", pubsub::HELP, writer),
        LocalCommand::PubSubNumPat => writer.integer(subscriptions.count(Topic::Pattern) as i64),
        LocalCommand::PubSubNumSub => pubsub::count(Topic::Channel, &arguments[2..], subscriptions, writer),
        LocalCommand::PubSubShardNumSub => pubsub::count(Topic::Shard, &arguments[2..], subscriptions, writer),
        LocalCommand::SlowLogGet => slow_log.get(&arguments[2..], writer),
        LocalCommand::SlowLogHelp => help_of(&slowlog::SLOWLOG, writer),
        LocalCommand::SlowLogLen => writer.integer(slow_log.count() as i64),
        LocalCommand::SlowLogReset => {
            slow_log.reset();
            writer.ok();
        }
        LocalCommand::ReadOnly | LocalCommand::ReadWrite => {
            // Cluster clients send READONLY by themselves, so it says nothing about the application.
            context.session.read_only = command == LocalCommand::ReadOnly && !context.listener.options.is_cluster;
            writer.ok();
        }
        LocalCommand::ClientGetName if context.session.name.is_empty() => writer.nil(),
        LocalCommand::ClientGetName => writer.bulk(&context.session.name),
        LocalCommand::ClientGetRedir => writer.integer(client::redirect(context.session)),
        LocalCommand::ClientTrackingInfo => client::tracking_info(context.session, context.listener, writer),
        LocalCommand::ClientHelp => help("CLIENT", client::HELP, writer),
        LocalCommand::ClientId => writer.integer(context.info.id.cast_signed()),
        LocalCommand::ClientInfo => {
            writer.text(&client::line(context.info, context.session, context.commands, context.listener))
        }
        LocalCommand::ClientList => unreachable!("the connection sends this command to the task that creates the list"),
        LocalCommand::ClientNoEvict | LocalCommand::ClientNoTouch => client::switch(&arguments[2], writer),
        LocalCommand::ClientSetInfo => client::set_info(arguments, context.session, writer),
        LocalCommand::ClientSetName => client::set_name(&arguments[2], context.session, writer),
        LocalCommand::ClientUnblock => client::unblock(arguments, context.listener, writer),
        LocalCommand::CommandCount => writer.integer(docs::count(context.commands)),
        LocalCommand::CommandDocs if arguments.len() == 2 => {
            writer.raw(context.commands.listing(Listing::Docs, context.session.protocol));
        }
        LocalCommand::CommandDocs => docs::docs(&arguments[2..], context.commands, writer),
        LocalCommand::CommandGetKeys => docs::get_keys(&arguments[2..], context.commands, writer),
        LocalCommand::CommandHelp => help("COMMAND", docs::HELP, writer),
        LocalCommand::Command | LocalCommand::CommandInfo if arguments.len() <= 2 => {
            writer.raw(context.commands.listing(Listing::Info, context.session.protocol));
        }
        LocalCommand::Command | LocalCommand::CommandInfo => docs::info(&arguments[2..], context.commands, writer),
        LocalCommand::CommandList => docs::list(&arguments[2..], context.commands, writer),
        LocalCommand::ConfigGet => config::show(&arguments[2..], context, writer),
        LocalCommand::ConfigHelp => help("CONFIG", config::HELP, writer),
        LocalCommand::ConfigResetStat => {
            context.listener.shared.reset_counters();
            writer.ok();
        }
        LocalCommand::ConfigRewrite => writer.error("ERR The server is running without a config file"),
        LocalCommand::ConfigSet => config::set(&arguments[2..], context, writer),
        LocalCommand::Info => writer.text(&info::text(
            &info::Sections::of(&arguments[1..]),
            context.listener,
            context.commands,
            &BTreeMap::new(),
        )),
        // In a transaction, EXEC has already ended the watch.
        LocalCommand::Unwatch => writer.ok(),
    }
}

fn ping(arguments: &[Bytes], writer: &mut Writer<'_>) {
    match arguments {
        [_] => writer.simple("PONG"),
        [_, message] => writer.bulk(message),
        _ => writer.error(super::wrong_number("ping")),
    }
}

/// Returns the database that the argument of SELECT names, or the error.
pub(crate) fn selected(index: &[u8], commands: &Commands) -> Result<u8, Vec<u8>> {
    let index = integer(index).ok_or(NOT_AN_INTEGER)?;
    let index =
        i32::try_from(index).or(Err("ERR value is out of range, value must between -2147483648 and 2147483647"))?;
    let database = u8::try_from(index).ok().filter(|database| usize::from(*database) < commands.databases());
    database.ok_or_else(|| commands.with_hint(b"ERR DB index is out of range".to_vec(), |_| (1..16).contains(&index)))
}

fn flush_functions(options: &[Bytes], writer: &mut Writer<'_>) {
    match options {
        [] => writer.ok(),
        [mode] if mode.eq_ignore_ascii_case(b"sync") || mode.eq_ignore_ascii_case(b"async") => writer.ok(),
        _ => writer.error("ERR FUNCTION FLUSH only supports SYNC|ASYNC option"),
    }
}

/// Returns the time that decides which keys have expired, so that clients can compute the argument
/// of `EXPIREAT` from it.
fn time(now_us: u64, writer: &mut Writer<'_>) {
    writer.array(2);
    writer.bulk((now_us / 1_000_000).to_string());
    writer.bulk((now_us % 1_000_000).to_string());
}

/// Answers WAIT immediately: every acknowledged write is already on a majority of the voters, and
/// this node cannot promise more. The reply is the size of the majority without the one node to
/// which a Redis client would have written.
fn wait(arguments: &[Bytes], context: &CommandContext<'_>, writer: &mut Writer<'_>) {
    if integer(&arguments[1]).is_none() {
        return writer.error(NOT_AN_INTEGER);
    }
    match integer(&arguments[2]) {
        None => writer.error("ERR timeout is not an integer or out of range"),
        Some(..0) => writer.error("ERR timeout is negative"),
        Some(0..) => writer.integer(i64::from(context.listener.backend.summary().voters / 2)),
    }
}

/// Answers WAITAOF like WAIT: the nodes of that majority have synced the write.
fn wait_for_disks(arguments: &[Bytes], context: &CommandContext<'_>, writer: &mut Writer<'_>) {
    let summary = context.listener.backend.summary();
    let syncs = summary.durability != "none";
    match [1, 2, 3].map(|place| integer(&arguments[place])) {
        [None, ..] => writer.error(NOT_AN_INTEGER),
        [Some(..=-1 | 2..), ..] => writer.error("ERR value is out of range, value must between 0 and 1"),
        [_, None | Some(..0), _] => writer.error("ERR value is out of range, must be positive"),
        [.., None] => writer.error("ERR timeout is not an integer or out of range"),
        [.., Some(..0)] => writer.error("ERR timeout is negative"),
        [Some(1), ..] if !syncs => {
            writer.error("ERR WAITAOF cannot be used when numlocal is set but the durability is none.")
        }
        [Some(_), Some(_), Some(_)] => {
            writer.array(2);
            writer.integer(syncs.into());
            writer.integer(if syncs { i64::from(summary.voters / 2) } else { 0 });
        }
    }
}

/// Writes the reply to a HELP subcommand from the descriptions of the container's subcommands.
pub(super) fn help_of(container: &Spec, writer: &mut Writer<'_>) {
    let usage = |sub: &Spec| format!("{} {}", sub.last_name().to_ascii_uppercase(), sub.usage);
    let usages: Vec<String> = container.subcommands.iter().map(usage).collect();
    let lines = usages.iter().zip(container.subcommands).map(|(usage, sub)| (usage.trim_end(), sub.summary));
    help(&container.name.to_ascii_uppercase(), &lines.collect::<Vec<_>>(), writer);
}

/// Writes the reply to a HELP subcommand: the usage, then two lines for each subcommand.
fn help(container: &str, lines: &[(&str, &str)], writer: &mut Writer<'_>) {
    writer.array(2 * lines.len() + 1);
    writer.simple(&format!("{container} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"));
    for (usage, summary) in lines {
        writer.simple(usage);
        writer.simple(&format!("    {summary}"));
    }
}
