//! The commands of a port that is only a Sentinel. It serves no data, and needs no engine.
//!
//! While the node is starting or cut off, the port closes each connection at its next command,
//! without a reply. It then looks like a Sentinel that is down, after which every library asks the
//! next one.

use crate::commands::handlers::sentinel_port;
use crate::commands::spec::Handler::{Answer, Start};
use crate::commands::spec::flag::{CLOSES, NO_AUTH, READER, SUBSCRIBER};
use crate::commands::spec::{Spec, command};

/// The commands that are the same as on the Redis port.
pub(crate) const SHARED: [&str; 7] = ["auth", "client", "echo", "hello", "ping", "quit", "sentinel"];
/// The subcommands of CLIENT among them.
pub(crate) const SHARED_OF_CLIENT: [&str; 6] = ["getname", "id", "info", "list", "setinfo", "setname"];

/// The commands that a public port answers without a login. None shows other clients.
#[rustfmt::skip]
pub(crate) const PUBLIC: [&str; 21] = [
    "client|getname", "client|id", "client|setinfo", "client|setname", "echo", "info", "ping", "role",
    "psubscribe", "punsubscribe", "subscribe", "unsubscribe",
    "sentinel|ckquorum", "sentinel|get-master-addr-by-name", "sentinel|help", "sentinel|master", "sentinel|masters",
    "sentinel|myid", "sentinel|replicas", "sentinel|sentinels", "sentinel|slaves",
];

/// The commands that differ from those of the Redis port.
pub(crate) static OWN: &[Spec] = &[
    command("info", -1, "server", READER, Answer(sentinel_port::info)),
    command("psubscribe", -2, "pubsub", READER | SUBSCRIBER, Start(sentinel_port::subscribe)),
    command("punsubscribe", -1, "pubsub", READER | SUBSCRIBER, Start(sentinel_port::unsubscribe)),
    command("role", 1, "server", READER, Answer(sentinel_port::role)),
    command("subscribe", -2, "pubsub", READER | SUBSCRIBER, Start(sentinel_port::subscribe)),
    command("unsubscribe", -1, "pubsub", READER | SUBSCRIBER, Start(sentinel_port::unsubscribe)),
];

/// Takes the place of every command while the node is starting or cut off.
pub(crate) static HANG_UP: Spec =
    command("quit", -1, "connection", READER | NO_AUTH | SUBSCRIBER | CLOSES, Start(sentinel_port::hang_up));
