//! ACL, and what a user with the role `reader` may do.
//!
//! A reader may run what the engine's manifest declares as a read, and the commands of the listener
//! that concern only its own connection or show something. Commands are checked when they arrive,
//! so a transaction cannot contain others.

use super::Commands;
use super::ParsedCommand;
use super::answer::{CommandContext, help_of};
use super::builtin::{Builtin, ConnectionCommand, LocalCommand, Spec, spec};
use crate::session::Session;
use crate::users::{DEFAULT, Role};
use outboard_resp::Writer;

/// A subcommand of ACL.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum AclCommand {
    Help,
    Users,
    WhoAmI,
}

const fn sub(name: &'static str, command: AclCommand, summary: &'static str) -> Spec {
    spec(name, 2, Builtin::LocalCommand(LocalCommand::Acl(command)), "server", "", summary)
}

pub(crate) const ACL: Spec = Spec {
    name: "acl",
    arity: -2,
    builtin: None,
    group: "server",
    usage: "",
    summary: "A container for commands that show the users. Only the users file changes them.",
    subcommands: &[
        sub("acl|help", AclCommand::Help, "Lists the subcommands of ACL."),
        sub("acl|users", AclCommand::Users, "Lists the names of the users."),
        sub("acl|whoami", AclCommand::WhoAmI, "Returns the user of this connection."),
    ],
};

/// Answers a subcommand of ACL.
pub(crate) fn answer(command: AclCommand, context: &CommandContext<'_>, writer: &mut Writer<'_>) {
    match command {
        AclCommand::Help => help_of(&ACL, writer),
        AclCommand::Users => {
            let users = context.listener.shared.credentials.users();
            let names: Vec<&str> = if users.is_empty() { vec![DEFAULT] } else { users.names().collect() };
            writer.array(names.len());
            names.iter().for_each(|name| writer.bulk(name));
        }
        AclCommand::WhoAmI => writer.bulk(context.session.user.as_deref().unwrap_or(DEFAULT)),
    }
}

/// Returns the error if the user of this session may not run the command.
pub(crate) fn refusal(call: &ParsedCommand, session: &Session, commands: &Commands) -> Option<String> {
    session.revision.filter(|revision| revision.role == Role::Reader)?;
    let name = match call {
        ParsedCommand::Builtin { builtin, spec, .. } if !only_reads(*builtin) => spec.name,
        ParsedCommand::Engine { writes: true, place, .. } => {
            commands.engine_command(*place).map_or("", |spec| &spec.name)
        }
        ParsedCommand::Builtin { .. }
        | ParsedCommand::Engine { .. }
        | ParsedCommand::Rejected { .. }
        | ParsedCommand::NoEngineYet
        | ParsedCommand::NoMemory
        | ParsedCommand::HttpRequest => return None,
    };
    let user = session.user.as_deref()?;
    Some(format!("NOPERM User {user} has no permissions to run the '{}' command", name.to_ascii_lowercase()))
}

/// Returns whether a reader may run a command of the listener.
fn only_reads(builtin: Builtin) -> bool {
    match builtin {
        Builtin::ConnectionCommand(command) => match command {
            // A watch is an entry of the log, and takes memory on every node.
            ConnectionCommand::Publish | ConnectionCommand::SPublish | ConnectionCommand::Watch => false,
            ConnectionCommand::Auth
            | ConnectionCommand::ClientCaching
            | ConnectionCommand::ClientReply
            | ConnectionCommand::ClientTracking
            | ConnectionCommand::Discard
            | ConnectionCommand::Exec
            | ConnectionCommand::Hello
            | ConnectionCommand::Multi
            | ConnectionCommand::PSubscribe
            | ConnectionCommand::PUnsubscribe
            | ConnectionCommand::Quit
            | ConnectionCommand::Reset
            | ConnectionCommand::SSubscribe
            | ConnectionCommand::SUnsubscribe
            | ConnectionCommand::Subscribe
            | ConnectionCommand::Unsubscribe => true,
        },
        Builtin::LocalCommand(command) => match command {
            LocalCommand::Acl(AclCommand::Users)
            | LocalCommand::ClientUnblock
            | LocalCommand::ConfigResetStat
            | LocalCommand::ConfigRewrite
            | LocalCommand::ConfigSet
            | LocalCommand::FunctionFlush
            | LocalCommand::SlowLogReset => false,
            LocalCommand::Acl(AclCommand::Help | AclCommand::WhoAmI)
            | LocalCommand::ClientGetName
            | LocalCommand::ClientGetRedir
            | LocalCommand::ClientHelp
            | LocalCommand::ClientId
            | LocalCommand::ClientInfo
            | LocalCommand::ClientList
            | LocalCommand::ClientNoEvict
            | LocalCommand::ClientNoTouch
            | LocalCommand::ClientSetInfo
            | LocalCommand::ClientSetName
            | LocalCommand::ClientTrackingInfo
            | LocalCommand::Cluster(_)
            | LocalCommand::Command
            | LocalCommand::CommandCount
            | LocalCommand::CommandDocs
            | LocalCommand::CommandGetKeys
            | LocalCommand::CommandHelp
            | LocalCommand::CommandInfo
            | LocalCommand::CommandList
            | LocalCommand::ConfigGet
            | LocalCommand::ConfigHelp
            | LocalCommand::Echo
            | LocalCommand::FunctionHelp
            | LocalCommand::Info
            | LocalCommand::Ping
            | LocalCommand::PubSubChannels
            | LocalCommand::PubSubHelp
            | LocalCommand::PubSubNumPat
            | LocalCommand::PubSubNumSub
            | LocalCommand::PubSubShardChannels
            | LocalCommand::PubSubShardNumSub
            | LocalCommand::ReadOnly
            | LocalCommand::ReadWrite
            | LocalCommand::Role
            | LocalCommand::Select
            | LocalCommand::Sentinel(_)
            | LocalCommand::SlowLogGet
            | LocalCommand::SlowLogHelp
            | LocalCommand::SlowLogLen
            | LocalCommand::Time
            | LocalCommand::Unwatch
            | LocalCommand::Wait
            | LocalCommand::WaitAof => true,
        },
    }
}
