//! The subcommands HELP.

use crate::commands::context::call::Call;
use crate::commands::spec::Spec;
use bytes::Bytes;
use outboard_resp::Writer;

const CLIENT: &[(&str, &str)] = &[
    ("CACHING (YES|NO)", "Choose whether the keys of the next command are tracked."),
    ("GETNAME", "Return the name of the current connection."),
    ("GETREDIR", "Return the ID of the connection that gets the invalidations."),
    ("ID", "Return the ID of the current connection."),
    ("INFO", "Return information about the current client connection."),
    ("KILL <ip:port>", "Close the connection from this address."),
    (
        "KILL <option> <value> [...]",
        "Close the connections to this node that match ID, TYPE, USER, ADDR, LADDR, SKIPME and MAXAGE.",
    ),
    (
        "LIST [options ...]",
        "Return information about client connections: TYPE (NORMAL|MASTER|REPLICA|PUBSUB), ID (id ...).",
    ),
    ("NO-EVICT (ON|OFF)", "Accepted for compatibility; has no effect."),
    ("NO-TOUCH (ON|OFF)", "Accepted for compatibility; has no effect."),
    ("PAUSE <timeout> [WRITE|ALL]", "Hold back the commands of all nodes' clients for <timeout> milliseconds."),
    ("REPLY (ON|OFF|SKIP)", "Choose which commands of the current connection get a reply."),
    ("SETINFO <option> <value>", "Set LIB-NAME or LIB-VER."),
    ("SETNAME <name>", "Assign the name <name> to the current connection."),
    (
        "TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> ...] [OPTIN] [OPTOUT] [NOLOOP]",
        "Receive invalidations for the keys in a cache.",
    ),
    ("TRACKINGINFO", "Return the options of TRACKING."),
    ("UNBLOCK <clientid> [TIMEOUT|ERROR]", "End the waiting of a blocked client of this node."),
    ("UNPAUSE", "End the pause on all nodes."),
    ("HELP", "Prints this help."),
];

const COMMAND: &[(&str, &str)] = &[
    ("(no subcommand)", "Return details about all commands."),
    ("COUNT", "Return the total number of commands."),
    ("LIST [FILTERBY (MODULE|ACLCAT|PATTERN) <value>]", "Return a list of all commands."),
    ("INFO [<command-name> ...]", "Return details about commands."),
    ("DOCS [<command-name> ...]", "Return documentation details about commands."),
    ("GETKEYS <full-command>", "Return the keys among the arguments of a command."),
    ("HELP", "Prints this help."),
];

const CONFIG: &[(&str, &str)] = &[
    ("GET <pattern>", "Return parameters matching the glob-like <pattern> and their values."),
    ("SET <directive> <value>", "Change a setting. Most of those that tune Redis have no effect."),
    ("RESETSTAT", "Reset statistics reported by the INFO command."),
    ("REWRITE", "Not supported: edit the configuration file instead."),
    ("HELP", "Prints this help."),
];

const PUBSUB: &[(&str, &str)] = &[
    ("CHANNELS [<pattern>]", "Return the currently active channels matching a <pattern> (default: '*')."),
    ("NUMPAT", "Return number of subscriptions to patterns."),
    (
        "NUMSUB [<channel> ...]",
        "Return the number of subscribers for the specified channels, excluding pattern subscriptions.",
    ),
    ("SHARDCHANNELS [<pattern>]", "Like CHANNELS, for the channels of SSUBSCRIBE."),
    ("SHARDNUMSUB [<channel> ...]", "Like NUMSUB, for the channels of SSUBSCRIBE."),
    ("HELP", "Prints this help."),
];

const FUNCTION: &[(&str, &str)] = &[
    ("FLUSH [ASYNC|SYNC]", "Accepted for compatibility; this engine has no functions."),
    ("HELP", "Prints this help."),
];

/// Answers with one of the texts above, or else from the rows of the subcommands.
pub(crate) fn help(_: &Call<'_>, table: &'static [Spec], arguments: &[Bytes], writer: &mut Writer<'_>) {
    let container = table.iter().find(|spec| spec.name.as_bytes().eq_ignore_ascii_case(&arguments[0]));
    let container = container.expect("the command was found by this name");
    let usage = |sub: &Spec| format!("{} {}", sub.last_name().to_ascii_uppercase(), sub.usage);
    let usages: Vec<String> = container.subcommands.iter().map(usage).collect();
    let lines: &[(&str, &str)] = match container.name {
        "client" => CLIENT,
        "command" => COMMAND,
        "config" => CONFIG,
        "function" => FUNCTION,
        "pubsub" => PUBSUB,
        _ => &usages
            .iter()
            .zip(container.subcommands)
            .map(|(usage, sub)| (usage.trim_end(), sub.summary))
            .collect::<Vec<_>>(),
    };
    let container = container.name.to_ascii_uppercase();
    writer.array(2 * lines.len() + 1);
    writer.simple(&format!("{container} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"));
    for (usage, summary) in lines {
        writer.simple(usage);
        writer.simple(&format!("    {summary}"));
    }
}
