//! `redis`: manages the users of the Redis listeners.
//!
//! | module | job |
//! | --- | --- |
//! | `acl` | `redis acl`: the users that the cluster stores |
//! | `load` | `redis acl load`: the users of a Redis server |
//! | `user` | `redis user`: a line for a users file |
//! | `input` | reads passwords, and the users of a Redis server |

mod acl;
mod input;
mod load;
mod user;

use crate::error::CliError;
use crate::input::global::Global;
use crate::output::Output;
use clap::Subcommand;

/// Subcommands of `redis`.
#[derive(Subcommand, Debug)]
pub(crate) enum RedisCommand {
    /// Manage the users that the cluster stores, like the ACL command of Redis
    #[command(subcommand)]
    Acl(acl::AclCommand),
    /// Print a line for the file of --redis-users; reads the password from stdin
    User(user::UserArgs),
}

pub(crate) async fn run(global: &Global, command: RedisCommand, out: &mut Output) -> Result<(), CliError> {
    match command {
        RedisCommand::Acl(command) => acl::run(global, command, out).await,
        RedisCommand::User(args) => user::run(&args, out),
    }
}
