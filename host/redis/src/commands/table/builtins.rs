//! The commands that the listener implements itself. Each has one line of facts: its name, its
//! number of arguments, its group, its flags and its handler. Its texts for COMMAND DOCS follow.

use crate::commands::engine::catalog::Commands;
use crate::commands::handlers::{
    acl, client, cluster, config, docs, help, info, latency, login, memory, module, monitor, pause, pubsub, rdb,
    sentinel, server, slowlog, surveys, tracking, transaction,
};
use crate::commands::spec::Handler::{Answer, Consult, Describe, Either, Exec, Start, Survey};
use crate::commands::spec::IfRefused::{
    BreaksWatch, ChoosesReplies, EndsConnection, EndsTransaction, OpensTransaction,
};
use crate::commands::spec::flag::*;
use crate::commands::spec::{Spec, command, container};
use crate::options::UpgradeHint;
use outboard_wire::manifest::Manifest;
use std::sync::Arc;

const CLUSTER: &str = "cluster";
const CONNECTION: &str = "connection";
const PUBSUB: &str = "pubsub";
const SCRIPTING: &str = "scripting";
const SENTINEL: &str = "sentinel";
const SERVER: &str = "server";
const TRANSACTIONS: &str = "transactions";

/// All commands that the listener implements, sorted by name.
#[rustfmt::skip]
pub(crate) static BUILTINS: &[Spec] = &[
    container("acl", SERVER, REPLACEABLE)
        .doc("", "A container for commands about the users of the cluster and their rights.").with(&[
        command("acl|cat", -2, SERVER, READER, Describe(acl::cat))
            .doc("[category]", "Lists the categories of commands, or the commands in one."),
        command("acl|deluser", -3, SERVER, NO_MULTI | ALONE | OTHERS, Start(acl::start))
            .doc("username [username ...]", "Deletes users from the cluster, and closes their connections."),
        command("acl|dryrun", -4, SERVER, NO_MULTI | ALONE | SECRET, Start(acl::start))
            .doc("username command [arg ...]", "Checks whether a user may run a command, without running it."),
        command("acl|genpass", -2, SERVER, READER, Answer(acl::answer))
            .doc("[bits]", "Returns a random password."),
        command("acl|getuser", 3, SERVER, ALONE, Either(acl::start, acl::answer))
            .doc("username", "Returns the rights of a user, and an ID for each of its passwords."),
        command("acl|help", 2, SERVER, READER, Describe(help::help))
            .doc("", "Lists the subcommands of ACL."),
        command("acl|list", 2, SERVER, ALONE, Either(acl::start, acl::answer))
            .doc("", "Describes the users with their key patterns and commands, without passwords."),
        command("acl|log", -2, SERVER, ADMIN, Answer(acl::answer))
            .doc("[count|RESET]", "Returns the latest commands and logins that this node has denied."),
        command("acl|save", 2, SERVER, SHORT, Answer(server::ok))
            .doc("", "Has no effect, because every change of a user is already on disk."),
        command("acl|setuser", -3, SERVER, NO_MULTI | ALONE | SECRET | OTHERS, Start(acl::start))
            .doc("username [rule ...]", "Creates or changes a user of the whole cluster."),
        command("acl|users", 2, SERVER, ALONE, Either(acl::start, acl::answer))
            .doc("", "Lists the names of the users."),
        command("acl|whoami", 2, SERVER, READER, Answer(acl::answer))
            .doc("", "Returns the user of this connection."),
    ]),
    command("asking", 1, CLUSTER, READER | CLUSTERED | REPLACEABLE, Answer(server::ok))
        .doc("", "Accepted for compatibility; has no effect."),
    command("auth", -2, CONNECTION, READER | NO_AUTH | NO_MULTI | ALONE | SECRET | NO_PAUSE, Start(login::auth))
        .doc("[username] password", "Authenticates the connection."),
    command("bgrewriteaof", 1, SERVER, READER | SHORT | REPLACEABLE, Answer(server::rewrite_log))
        .doc("", "Has no effect, because a node compacts its log by itself."),
    command("bgsave", -1, SERVER, READER | SHORT | REPLACEABLE, Answer(server::save_in_background))
        .doc("[SCHEDULE]", "Like SAVE."),
    container("client", CONNECTION, 0)
        .doc("", "A container for commands about client connections.").with(&[
        command("client|caching", 3, CONNECTION, READER | NO_MULTI | CACHING, Start(tracking::caching))
            .doc("YES|NO", "Chooses whether the keys of the next command are tracked."),
        command("client|getname", 2, CONNECTION, READER | SHORT | NAMES, Answer(client::get_name))
            .doc("", "Returns the name of this connection."),
        command("client|getredir", 2, CONNECTION, READER | SHORT, Answer(tracking::get_redirect))
            .doc("", "Returns the ID of the connection that gets the invalidations."),
        command("client|help", 2, CONNECTION, READER, Describe(help::help))
            .doc("", "Lists the subcommands of CLIENT."),
        command("client|id", 2, CONNECTION, READER | SHORT, Answer(client::id))
            .doc("", "Returns the ID of this connection, which is unique in the cluster."),
        command("client|info", 2, CONNECTION, READER | SHORT | NAMES, Answer(client::info))
            .doc("", "Returns information about this connection."),
        command("client|kill", -3, CONNECTION, NO_MULTI | ALONE | OTHERS, Start(client::kill))
            .doc("[ip:port] [ID client-id] [TYPE NORMAL|MASTER|REPLICA|PUBSUB] [USER username] [ADDR ip:port] \
                  [LADDR ip:port] [SKIPME YES|NO] [MAXAGE maxage]",
                 "Closes connections to any node."),
        command("client|list", -2, CONNECTION, READER | NO_MULTI | ALONE, Start(client::list))
            .doc("[TYPE NORMAL|MASTER|REPLICA|PUBSUB] [ID client-id [client-id ...]]",
                 "Lists the connections to all nodes."),
        command("client|no-evict", 3, CONNECTION, READER | SHORT, Answer(client::switch))
            .doc("ON|OFF", "Accepted for compatibility; has no effect."),
        command("client|no-touch", 3, CONNECTION, READER | SHORT, Answer(client::switch))
            .doc("ON|OFF", "Accepted for compatibility; has no effect."),
        command("client|pause", -3, CONNECTION, ADMIN | NO_MULTI | ALONE, Start(pause::pause))
            .doc("timeout [WRITE|ALL]", "Holds back the commands of the clients of all nodes for some milliseconds."),
        command("client|reply", 3, CONNECTION, READER | NO_MULTI, Start(client::reply)).refused(ChoosesReplies)
            .doc("ON|OFF|SKIP", "Chooses which commands of this connection get a reply."),
        command("client|setinfo", 4, CONNECTION, READER | SHORT | GREETS, Answer(client::set_info))
            .doc("LIB-NAME libname|LIB-VER libver", "Sets the name or the version of the client library."),
        command("client|setname", 3, CONNECTION, READER | SHORT, Answer(client::set_name))
            .doc("connection-name", "Sets the connection name."),
        command("client|tracking", -3, CONNECTION, READER | NO_MULTI | ALONE, Start(tracking::switch))
            .doc("ON|OFF [REDIRECT client-id] [PREFIX prefix ...] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]",
                 "Tells a client with a cache when its keys change on any node."),
        command("client|trackinginfo", 2, CONNECTION, READER, Answer(tracking::info))
            .doc("", "Returns the options of CLIENT TRACKING."),
        command("client|unblock", -3, CONNECTION, SHORT | OTHERS | ALONE, Either(client::unblock, client::unblock_here))
            .doc("client-id [TIMEOUT|ERROR]", "Ends the waiting of a blocked client on any node."),
        command("client|unpause", 2, CONNECTION, ADMIN | NO_MULTI | ALONE | NO_PAUSE, Start(pause::unpause))
            .doc("", "Ends CLIENT PAUSE on all nodes."),
    ]),
    container("cluster", CLUSTER, REPLACEABLE)
        .doc("", "A container for commands that describe the nodes as a Redis Cluster.").with(&[
        command("cluster|help", 2, CLUSTER, READER | CLUSTERED, Describe(help::help))
            .doc("", "Lists the subcommands of CLUSTER."),
        command("cluster|info", 2, CLUSTER, READER | CLUSTERED, Answer(cluster::info))
            .doc("", "Returns the state of the cluster."),
        command("cluster|keyslot", 3, CLUSTER, READER | CLUSTERED, Answer(cluster::key_slot))
            .doc("key", "Returns the slot of a key."),
        command("cluster|myid", 2, CLUSTER, READER | CLUSTERED, Answer(cluster::my_id))
            .doc("", "Returns the ID of this node."),
        command("cluster|myshardid", 2, CLUSTER, READER | CLUSTERED, Answer(cluster::my_shard_id))
            .doc("", "Returns the ID of the only shard."),
        command("cluster|nodes", 2, CLUSTER, READER | CLUSTERED, Answer(cluster::nodes))
            .doc("", "Describes the nodes that are running."),
        command("cluster|replicas", 3, CLUSTER, READER | CLUSTERED, Answer(cluster::replicas))
            .doc("node-id", "Describes the nodes beside the master."),
        command("cluster|shards", 2, CLUSTER, READER | CLUSTERED, Answer(cluster::shards))
            .doc("", "Describes the only shard and its nodes."),
        command("cluster|slaves", 3, CLUSTER, READER | CLUSTERED, Answer(cluster::replicas))
            .doc("node-id", "The same as REPLICAS."),
        command("cluster|slots", 2, CLUSTER, READER | CLUSTERED, Answer(cluster::slots))
            .doc("", "Returns the only range of slots and its nodes."),
    ]),
    command("command", -1, SERVER, READER, Describe(docs::info))
        .doc("", "Describes all commands: those of the active engine and those of the listener.").with(&[
        command("command|count", 2, SERVER, READER | SHORT, Describe(docs::count))
            .doc("", "Returns the number of commands."),
        command("command|docs", -2, SERVER, READER, Describe(docs::docs))
            .doc("[command-name ...]", "Returns the documentation of commands."),
        command("command|getkeys", -3, SERVER, READER, Describe(docs::get_keys))
            .doc("command [arg ...]", "Returns the keys among the arguments of a command."),
        command("command|help", 2, SERVER, READER, Describe(help::help))
            .doc("", "Lists the subcommands of COMMAND."),
        command("command|info", -2, SERVER, READER, Describe(docs::info))
            .doc("[command-name ...]", "Returns the arity, the flags and the key positions of commands."),
        command("command|list", -2, SERVER, READER, Describe(docs::list))
            .doc("[FILTERBY MODULE module-name|ACLCAT category|PATTERN pattern]", "Lists the names of commands."),
    ]),
    container("config", SERVER, 0)
        .doc("", "A container for commands about settings, under the names that Redis uses.").with(&[
        command("config|get", -3, SERVER, READER | ALONE, Consult(config::ask_get, config::get))
            .doc("pattern [pattern ...]", "Returns matching settings."),
        command("config|help", 2, SERVER, READER, Describe(help::help))
            .doc("", "Lists the subcommands of CONFIG."),
        command("config|resetstat", 2, SERVER, ADMIN, Answer(config::reset_stat))
            .doc("", "Resets the counters of INFO and LATENCY HISTOGRAM."),
        command("config|rewrite", 2, SERVER, ADMIN, Answer(config::rewrite))
            .doc("", "Not supported: edit the configuration file instead."),
        command("config|set", -4, SERVER, ADMIN | SECRET | ALONE, Consult(config::ask_set, config::set))
            .doc("parameter value [parameter value ...]",
                 "Changes settings. Most of those that tune Redis have no effect, and many others are read-only."),
    ]),
    command("discard", 1, TRANSACTIONS, READER, Start(transaction::discard)).refused(EndsTransaction)
        .doc("", "Discards a transaction."),
    command("echo", 2, CONNECTION, READER | SHORT, Answer(server::echo))
        .doc("message", "Returns the message."),
    command("exec", 1, TRANSACTIONS, READER | EXEC, Exec).refused(EndsTransaction)
        .doc("", "Executes the commands since MULTI atomically, as one log entry."),
    container("function", SCRIPTING, REPLACEABLE)
        .doc("", "A container for commands about functions, which this engine does not have.").with(&[
        command("function|flush", -2, SCRIPTING, SHORT, Answer(server::flush_functions))
            .doc("[ASYNC|SYNC]", "Accepted for compatibility; has no effect."),
        command("function|help", 2, SCRIPTING, READER, Describe(help::help))
            .doc("", "Lists the subcommands of FUNCTION."),
    ]),
    command("hello", -1, CONNECTION, READER | NO_AUTH | NO_MULTI | ALONE | SECRET | NO_PAUSE | GREETS,
            Start(login::hello))
        .doc("[protover [AUTH username password] [SETNAME clientname]]",
             "Selects the protocol version and authenticates the connection."),
    command("info", -1, SERVER, READER | ALONE, Either(info::start, info::without_keys))
        .doc("[section ...]", "Returns information and statistics about this node."),
    command("lastsave", 1, SERVER, READER | SHORT | REPLACEABLE, Answer(server::last_save))
        .doc("", "Returns the time up to which all acknowledged writes are on disk."),
    container("latency", SERVER, REPLACEABLE)
        .doc("", "A container for commands about the durations of commands on this node.").with(&[
        command("latency|help", 2, SERVER, READER, Describe(help::help))
            .doc("", "Lists the subcommands of LATENCY."),
        command("latency|histogram", -2, SERVER, READER | ALONE, Answer(latency::histogram))
            .doc("[command ...]", "Returns how many calls of each command took up to 1, 2, 4 and more microseconds."),
        command("latency|history", 3, SERVER, READER | ALONE, Answer(latency::history))
            .doc("event", "Returns the recent latency spikes. The only event is named command."),
        command("latency|latest", 2, SERVER, READER | ALONE, Answer(latency::latest))
            .doc("", "Returns the last latency spike, and the duration of the longest."),
        command("latency|reset", -2, SERVER, ADMIN | SHORT | ALONE, Answer(latency::reset))
            .doc("[event ...]", "Forgets the latency spikes."),
    ]),
    container("memory", SERVER, REPLACEABLE)
        .doc("", "A container for commands about memory.").with(&[
        command("memory|help", 2, SERVER, READER, Describe(help::help))
            .doc("", "Lists the subcommands of MEMORY."),
        command("memory|stats", 2, SERVER, READER | ALONE | BESIDE_ENGINE, Either(memory::start, memory::without_keys))
            .doc("", "Returns the memory of this node and its number of keys."),
    ]),
    container("module", SERVER, REPLACEABLE)
        .doc("", "A container for commands about the modules of the engine.").with(&[
        command("module|help", 2, SERVER, READER, Describe(help::help))
            .doc("", "Lists the subcommands of MODULE."),
        command("module|list", 2, SERVER, READER, Answer(module::list))
            .doc("", "Lists the modules of the running engine."),
        command("module|load", -3, SERVER, ADMIN, Answer(module::refuse))
            .doc("path [arg ...]", "Not supported: use outboard engine upgrade."),
        command("module|loadex", -3, SERVER, ADMIN, Answer(module::refuse))
            .doc("path [arg ...]", "Not supported: use outboard engine upgrade."),
        command("module|unload", 3, SERVER, ADMIN, Answer(module::refuse))
            .doc("name", "Not supported: use outboard engine upgrade."),
    ]),
    command("monitor", -1, SERVER, NO_MULTI | ALONE | OTHERS | REPLACEABLE, Start(monitor::start))
        .doc("[CLUSTER]", "Shows the commands of this node's clients, or the changes of the whole cluster."),
    command("multi", 1, TRANSACTIONS, READER, Start(transaction::multi)).refused(OpensTransaction)
        .doc("", "Starts a transaction."),
    command("ping", -1, CONNECTION, READER | SHORT | SUBSCRIBER | GREETS, Either(pubsub::ping, server::ping))
        .doc("[message]", "Returns PONG, or the message."),
    command("psubscribe", -2, PUBSUB, READER | SUBSCRIBER | SUBSCRIBES | NO_MULTI, Start(pubsub::subscribe))
        .doc("pattern [pattern ...]", "Receives the messages of all channels that match a pattern."),
    command("publish", 3, PUBSUB, WRITE | RECEIVERS | PUBLISHES, Start(pubsub::publish))
        .doc("channel message",
             "Sends a message to the subscribers of a channel on all nodes. Returns how many there are."),
    container("pubsub", PUBSUB, 0)
        .doc("", "A container for commands about the subscriptions on all nodes.").with(&[
        command("pubsub|channels", -2, PUBSUB, READER | ALONE, Survey(surveys::channels))
            .doc("[pattern]", "Lists the channels with subscribers."),
        command("pubsub|help", 2, PUBSUB, READER, Describe(help::help))
            .doc("", "Lists the subcommands of PUBSUB."),
        command("pubsub|numpat", 2, PUBSUB, READER | ALONE, Survey(surveys::patterns))
            .doc("", "Returns the number of patterns with subscribers."),
        command("pubsub|numsub", -2, PUBSUB, READER | CHANNELS | ALONE, Survey(surveys::counts))
            .doc("[channel ...]", "Returns the number of subscribers of channels."),
        command("pubsub|shardchannels", -2, PUBSUB, READER | ALONE, Survey(surveys::channels))
            .doc("[pattern]", "Lists the shard channels with subscribers."),
        command("pubsub|shardnumsub", -2, PUBSUB, READER | CHANNELS | ALONE, Survey(surveys::counts))
            .doc("[shardchannel ...]", "Returns the number of subscribers of shard channels."),
    ]),
    command("punsubscribe", -1, PUBSUB, READER | SUBSCRIBER | UNSUBSCRIBES | NO_MULTI, Start(pubsub::unsubscribe))
        .doc("[pattern ...]", "Ends subscriptions to patterns, or all of them."),
    command("quit", -1, CONNECTION, READER | NO_AUTH | SUBSCRIBER | CLOSES, Start(client::quit)).refused(EndsConnection)
        .doc("", "Closes the connection."),
    command("readonly", 1, CONNECTION, READER | SHORT, Answer(client::read_only))
        .doc("", "Makes the reads of this connection local to this node, so that they may be stale."),
    command("readwrite", 1, CONNECTION, READER | SHORT, Answer(client::read_write))
        .doc("", "Makes the reads of this connection linearizable again."),
    command("replconf", -1, SERVER, READER | NO_MULTI | REPLACEABLE, Start(rdb::configure))
        .doc("[CAPA capability] [RDB-ONLY 0|1]", "Prepares SYNC, for redis-cli --rdb."),
    command("reset", 1, CONNECTION, READER | NO_AUTH | SUBSCRIBER | BARRIER, Start(client::reset))
        .refused(EndsConnection)
        .doc("", "Resets the state of the connection."),
    command("role", 1, SERVER, READER | SHORT | REPLACEABLE, Answer(sentinel::role))
        .doc("", "Returns the role that Sentinel gives this node, and the index that the node has applied."),
    command("save", 1, SERVER, READER | NO_MULTI | REPLACEABLE, Answer(server::save))
        .doc("", "Has no effect, because every write is on disk already. For a file, use outboard backup save."),
    command("select", 2, CONNECTION, READER | SHORT | SELECTS, Answer(client::select)).refused(EndsConnection)
        .doc("index", "Selects one of the engine's databases."),
    container("sentinel", SENTINEL, REPLACEABLE)
        .doc("", "A container for commands that tell a client which node to use.").with(&[
        command("sentinel|ckquorum", 3, SENTINEL, READER | MASTER, Answer(sentinel::check_quorum))
            .doc("master-name", "Checks that this node reaches a leader."),
        command("sentinel|failover", 3, SENTINEL, READER | MASTER, Answer(sentinel::failover))
            .doc("master-name", "Not supported: use outboard leader transfer."),
        command("sentinel|get-master-addr-by-name", 3, SENTINEL, READER | MASTER, Answer(sentinel::master_address))
            .doc("master-name", "Returns the master's address."),
        command("sentinel|help", 2, SENTINEL, READER, Describe(help::help))
            .doc("", "Lists the subcommands of SENTINEL."),
        command("sentinel|master", 3, SENTINEL, READER | MASTER, Answer(sentinel::master))
            .doc("master-name", "Describes the master, which is usually the leader."),
        command("sentinel|masters", 2, SENTINEL, READER, Answer(sentinel::masters))
            .doc("", "Describes the master under each configured name."),
        command("sentinel|myid", 2, SENTINEL, READER, Answer(cluster::my_id))
            .doc("", "Returns the ID of this node."),
        command("sentinel|replicas", 3, SENTINEL, READER | MASTER, Answer(sentinel::replicas))
            .doc("master-name", "Describes the nodes beside the master, with --redis-sentinel-replicas."),
        command("sentinel|sentinels", 3, SENTINEL, READER | MASTER, Answer(sentinel::sentinels))
            .doc("master-name", "Describes the other nodes that are running."),
        command("sentinel|slaves", 3, SENTINEL, READER | MASTER, Answer(sentinel::replicas))
            .doc("master-name", "The same as REPLICAS."),
    ]),
    container("slowlog", SERVER, REPLACEABLE)
        .doc("", "A container for commands about the slow commands on this node.").with(&[
        command("slowlog|get", -2, SERVER, READER | ADMIN | AFTER_LOG, Answer(slowlog::get))
            .doc("[count]", "Returns the latest slow commands."),
        command("slowlog|help", 2, SERVER, READER, Describe(help::help))
            .doc("", "Lists the subcommands of SLOWLOG."),
        command("slowlog|len", 2, SERVER, READER | ADMIN | SHORT | AFTER_LOG, Answer(slowlog::len))
            .doc("", "Returns the number of slow commands."),
        command("slowlog|reset", 2, SERVER, ADMIN | SHORT | AFTER_LOG, Answer(slowlog::reset))
            .doc("", "Forgets the slow commands."),
    ]),
    command("spublish", 3, PUBSUB, WRITE | PUBLISHES | REPLACEABLE, Start(pubsub::spublish))
        .doc("shardchannel message", "Like PUBLISH, for the subscribers of a shard channel."),
    command("ssubscribe", -2, PUBSUB, READER | SUBSCRIBER | SUBSCRIBES | NO_MULTI | CHANNELS | REPLACEABLE,
            Start(pubsub::subscribe))
        .doc("shardchannel [shardchannel ...]", "Receives the messages of shard channels."),
    command("subscribe", -2, PUBSUB, READER | SUBSCRIBER | SUBSCRIBES | NO_MULTI | CHANNELS, Start(pubsub::subscribe))
        .doc("channel [channel ...]", "Receives the messages of channels."),
    command("sunsubscribe", -1, PUBSUB, READER | SUBSCRIBER | UNSUBSCRIBES | NO_MULTI | REPLACEABLE,
            Start(pubsub::unsubscribe))
        .doc("[shardchannel ...]", "Ends subscriptions to shard channels, or all of them."),
    command("sync", 1, SERVER, READER | ADMIN | NO_MULTI | ALONE | REPLACEABLE, Start(rdb::sync))
        .doc("", "Sends all keys as an RDB file, for redis-cli --rdb. No changes follow."),
    command("time", 1, SERVER, READER | SHORT, Answer(server::time))
        .doc("", "Returns the time that decides which keys have expired."),
    command("unsubscribe", -1, PUBSUB, READER | SUBSCRIBER | UNSUBSCRIBES | NO_MULTI, Start(pubsub::unsubscribe))
        .doc("[channel ...]", "Ends subscriptions to channels, or all of them."),
    command("unwatch", 1, TRANSACTIONS, READER | SHORT, Either(transaction::unwatch, server::ok))
        .doc("", "Ends the watch on all keys."),
    command("wait", 3, CONNECTION, READER | SHORT | ALONE, Answer(server::wait))
        .doc("numreplicas timeout", "Returns the minimum number of other nodes that have every acknowledged write."),
    command("waitaof", 4, CONNECTION, READER | SHORT | ALONE | REPLACEABLE, Answer(server::wait_for_disks))
        .doc("numlocal numreplicas timeout",
             "Returns the minimum number of nodes that have every acknowledged write on their disks."),
    // A watch is an entry of the log and takes memory on every node, so it is not for readers.
    command("watch", -2, TRANSACTIONS, ALONE | KEYS, Start(transaction::watch)).refused(BreaksWatch)
        .doc("key [key ...]", "Makes the next EXEC do nothing if one of these keys is written before it."),
];

/// Returns the row of a command or subcommand, given [`Spec::name`].
pub(crate) fn row(name: &str) -> &'static Spec {
    let find =
        |rows: &'static [Spec], name| &rows[rows.binary_search_by_key(&name, |row| row.name).expect("a row's name")];
    find(name.split_once('|').map_or(BUILTINS, |(container, _)| find(BUILTINS, container).subcommands), name)
}

/// Returns the catalog of these commands and those of an engine.
pub(crate) fn catalog(manifest: Option<Arc<Manifest>>, hint: Option<UpgradeHint>) -> Commands {
    let builtins: Vec<_> = BUILTINS.iter().map(|spec| (spec.name, spec.has(REPLACEABLE))).collect();
    Commands::new(manifest, hint, &builtins)
}

/// Returns whether Redis clients cannot reach an engine's command with this first word, because the
/// listener answers it. It passes PUBLISH on.
pub fn is_answered_by_listener(word: &str) -> bool {
    BUILTINS.iter().any(|spec| spec.name.eq_ignore_ascii_case(word) && !spec.has(REPLACEABLE | PUBLISHES))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_own_command_stands_once_in_the_order_of_names() {
        assert!(BUILTINS.is_sorted_by_key(|spec| spec.name));
        for spec in BUILTINS {
            assert!(spec.subcommands.is_sorted_by_key(|sub| sub.name));
            for sub in spec.subcommands {
                assert_eq!(row(sub.name).name, format!("{}|{}", spec.name, sub.last_name()));
                assert!(sub.handler.is_some() && sub.subcommands.is_empty());
            }
            assert!(spec.handler.is_some() || !spec.subcommands.is_empty());
        }
    }
}
