//! `engine`: creates, builds and inspects engines, lists those of the cluster, pushes new ones, and
//! changes the engine of the cluster.

mod build;
pub(crate) mod changes;
mod checks;
pub(crate) mod component;
mod detour;
pub(crate) mod dev;
pub(crate) mod inspect;
mod language;
mod list;
mod logs;
mod marks;
mod names;
mod new;
pub(crate) mod opening;
mod plan;
mod project;
mod push;
mod removed;
pub(crate) mod rollback;
mod sdk;
mod shadowed;
mod tables;
mod target;
mod test;
mod undeclared;
pub(crate) mod upgrade;
pub(crate) mod versions;

use std::path::PathBuf;

use crate::error::{CliError, unwritable};
use crate::hint::hint;
use crate::input::global::Global;
use crate::output::Output;
use crate::remote::session;
use clap::Subcommand;

/// Subcommands of `engine`.
#[derive(Subcommand, Debug)]
pub(crate) enum EngineCommand {
    /// Create the project of a new engine, with commands, tests and a README
    New(new::NewArgs),
    /// Build the project in the current directory, and check that a node would accept the engine
    Build,
    /// Run the project in the current directory on three nodes; every saved file becomes an upgrade
    Dev(dev::DevArgs),
    /// Show the version, the table layout and the commands of an engine
    Inspect {
        /// File, name of an embedded engine, or running for the engine of the cluster
        #[arg(value_name = "FILE|NAME|running")]
        target: String,
    },
    /// Run test scripts on an engine under the limits of a node, and show the fuel of its commands
    Test(test::Options),
    /// Copy an engine to all nodes, which check and compile it; does not switch to it
    Push {
        /// File with a component or with a core module built with the SDK, or name of an embedded
        /// engine
        #[arg(value_name = "FILE|NAME")]
        target: String,
        /// Check the engine on this machine; push nothing
        #[arg(long)]
        dry_run: bool,
    },
    /// Switch the running cluster to another engine; a file is pushed first
    Upgrade {
        /// File, name, or at least four digits of the digest
        #[arg(value_name = "FILE|DIGEST|NAME")]
        target: String,
        #[command(flatten)]
        options: upgrade::Options,
        /// Show the plan: layouts, commands, disk space and the way back; change nothing
        #[arg(long)]
        dry_run: bool,
    },
    /// Show the change of the engine that is in progress, or the last one
    Status,
    /// Follow the messages of the engine: its log, println! and panics, each once
    Logs(logs::LogsArgs),
    /// Return to the old engine, or cancel a change before the switch
    Rollback {
        #[command(flatten)]
        options: rollback::Options,
        /// Show what would be lost; change nothing
        #[arg(long)]
        dry_run: bool,
    },
    /// Cancel a change before the switch; the converted tables are deleted
    Abort,
    /// Keep the new engine for good; the tables of the old one are deleted
    Finalize,
    /// List the latest changes of the engine
    History,
    /// Remove an engine that is not in use
    Remove {
        /// Name, or at least four digits of the digest
        #[arg(value_name = "DIGEST|NAME")]
        target: String,
    },
    /// List the engines of the cluster and the nodes that are ready to run them
    List,
    /// Write an embedded engine to a file
    Extract {
        /// Name of the engine: redis, kv, kv-basic or redb
        name: String,
        /// Output file, or - for stdout
        file: PathBuf,
    },
}

pub(crate) async fn run(global: &Global, command: EngineCommand, out: &mut Output) -> Result<(), CliError> {
    match command {
        EngineCommand::New(args) => new::run(&args, out),
        EngineCommand::Build => build::run(out),
        EngineCommand::Dev(args) => dev::run(global, &args, out).await,
        EngineCommand::Inspect { target } => inspect::run(global, &target, out).await,
        EngineCommand::Test(options) => test::run(&options, out),
        EngineCommand::Push { target, dry_run } => push::run(global, &target, dry_run, out).await,
        EngineCommand::Upgrade { target, options, dry_run } => {
            let client = session::connect(global).await?;
            match dry_run {
                true => plan::run(&client, &target, &options, out).await,
                false => upgrade::run(&client, global, &target, &options, out).await,
            }
        }
        EngineCommand::Status => changes::status(global, out).await,
        EngineCommand::Logs(args) => logs::run(global, &args, out).await,
        EngineCommand::Rollback { options, dry_run } => rollback::run(global, &options, dry_run, out).await,
        EngineCommand::Abort => changes::abort(global, out).await,
        EngineCommand::Finalize => changes::finalize(global, out).await,
        EngineCommand::History => changes::history(global, out).await,
        EngineCommand::Remove { target } => changes::remove(global, &target, out).await,
        EngineCommand::List => list::run(global, out).await,
        EngineCommand::Extract { name, file } => extract(&name, &file, out),
    }
}

fn extract(name: &str, file: &std::path::Path, out: &mut Output) -> Result<(), CliError> {
    let unknown = || component::no_such_engine(name, component::EMBEDDED.into_iter());
    let bytes = outboard_embedded::by_name(name).ok_or_else(unknown)?;
    if file.as_os_str() == "-" {
        return out.bytes(bytes);
    }
    std::fs::write(file, bytes).map_err(|error| unwritable(file, &error))?;
    hint!("wrote {name} ({}) to {}", crate::units::size(bytes.len() as u64), file.display());
    Ok(())
}
