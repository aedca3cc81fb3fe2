//! Users that the cluster stores. The tests that are transcripts are in `tests/scripts/acl/`.
//!
//! - `passwords.rs`: a rotation under load, and where no password may show.
//! - `rights.rs`: the rights to the commands of modules.
//! - `nodes.rs`: nodes that have missed a change of the users.
//! - `command_line.rs`: passwords in commands for the engine.
//! - `logins.rs`: right and wrong passwords from one address.
//! - `versus.rs`: random rules, compared with redis-server.
//! - `paths/`: generated users on every path, compared with a model and with redis-server.

mod command_line;
mod logins;
mod nodes;
mod passwords;
mod paths;
mod rights;
mod versus;

use super::engine::run;
use super::finding::{connect, items};
use outboard_tests::{Cluster, CommandResult, Redis, Reply, wait_for};

/// The rules of a user that manages the others.
const MANAGER: &str = "on allkeys allchannels +@all +acl|setuser +acl|deluser";

/// Runs `outboard redis acl` with these words.
pub(crate) fn acl(cluster: &Cluster, words: &str, input: &str) -> CommandResult {
    cluster.run_with_input(["redis", "acl"].into_iter().chain(words.split(' ')), input.as_bytes())
}

/// Creates the user `boss`, who manages the others.
pub(crate) fn create_boss(cluster: &Cluster) {
    // The format level rises a moment after the first election.
    let create = || acl(cluster, &format!("setuser boss --add-password {MANAGER}"), "boss-secret");
    wait_for("the first user", || (create().code == Some(0)).then_some(()));
}

pub(crate) fn log_in(cluster: &Cluster, node: usize, name: &str, password: &str) -> Option<Redis> {
    let mut client = connect(cluster, node);
    let reply = client.call(["AUTH", name, password]);
    assert!(reply == Reply::ok() || reply.is_error_of("WRONGPASS"), "{reply:?}");
    (reply == Reply::ok()).then_some(client)
}

pub(crate) fn boss(cluster: &Cluster, node: usize) -> Redis {
    log_in(cluster, node, "boss", "boss-secret").expect("the password is right")
}

#[track_caller]
pub(crate) fn ok(client: &mut Redis, line: &str) {
    assert_eq!(run(client, line), Reply::ok(), "{line}");
}

#[track_caller]
fn fails(client: &mut Redis, line: &str, error: &str) {
    let reply = run(client, line);
    assert!(matches!(&reply, Reply::Error(text) if text.contains(error)), "{line}: {reply:?}");
}

/// Returns a field of a reply that is a map.
fn field(reply: &Reply, name: &str) -> Reply {
    let Reply::Array(items) = reply else { panic!("{reply:?} is no map") };
    items.chunks(2).find(|pair| pair[0] == Reply::bulk(name)).expect("the map has the field")[1].clone()
}

fn text(reply: &Reply) -> String {
    let Reply::Bulk(bytes) = reply else { panic!("{reply:?} is no text") };
    String::from_utf8_lossy(bytes).into_owned()
}
