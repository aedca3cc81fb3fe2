//! `engine`: its subcommands, each of which is in `engine_authoring` or in `engine_operating`.

use std::path::PathBuf;

use crate::commands::decide;
use crate::commands::engine_authoring::{add, build, dev, new, test};
use crate::commands::engine_operating::{changes, engines, logs, plan, rollback, upgrade};
use crate::component::file;
use crate::error::CliError;
use crate::input::global::Global;
use crate::output::Output;
use crate::remote::session;
use clap::Subcommand;

/// Subcommands of `engine`.
#[derive(Subcommand, Debug)]
pub(crate) enum EngineCommand {
    /// Create the project of a new engine, with commands, tests and a README
    New(new::NewArgs),
    /// Add a module from a directory or a git repository to the project in the current directory
    Add(add::AddArgs),
    /// Build the project in the current directory or redis-stack, and check it as a node does
    Build(build::BuildArgs),
    /// Run the project in the current directory on three nodes, and upgrade them at each save
    Dev(dev::DevArgs),
    /// Show the version, the table layout and the commands of an engine
    Inspect {
        /// File, name of a built-in engine, or running for the engine of the cluster
        #[arg(value_name = "FILE|NAME|running")]
        target: String,
    },
    /// Run test scripts on an engine under the limits of a node, and show the fuel of its commands
    Test(test::Options),
    /// Copy an engine to all nodes, which check and compile it; does not switch to it
    Push {
        /// File with a component or with a core module built with the SDK, or name of a built-in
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
        options: decide::checks::Options,
        /// Show the layouts, commands and disk space, and whether you could roll back; change nothing
        #[arg(long)]
        dry_run: bool,
    },
    /// Show the change of the engine that is in progress, or the last one
    Status,
    /// Follow the messages of the engine: its log, println! and panics, each once
    Logs(logs::LogsArgs),
    /// Roll back to the old engine, or cancel a change before the switch
    Rollback {
        #[command(flatten)]
        options: decide::rollback::Options,
        /// Show what would be lost; change nothing
        #[arg(long)]
        dry_run: bool,
    },
    /// Cancel a change before the switch; the converted tables are deleted
    Abort,
    /// Keep the new engine permanently, and delete the old engine's tables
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
    /// Write a built-in engine to a file
    Extract {
        /// Name of the engine: redis, redis-stack, kv, kv-basic or redb
        name: String,
        /// Output file, or - for stdout
        file: PathBuf,
    },
}

pub(crate) async fn run(global: &Global, command: EngineCommand, out: &mut Output) -> Result<(), CliError> {
    // Only a subcommand that awaits this needs a cluster.
    let client = session::connect(global);
    match command {
        EngineCommand::New(args) => new::run(&args, out),
        EngineCommand::Add(args) => add::run(&args, out),
        EngineCommand::Build(args) => build::run(&args, out),
        EngineCommand::Dev(args) => dev::run(global, &args, out).await,
        EngineCommand::Test(options) => test::run(&options, out),

        EngineCommand::Inspect { target } if target == "running" => engines::inspect_running(&client.await?, out).await,
        EngineCommand::Inspect { target } => engines::inspect(&target, out),
        EngineCommand::Push { target, dry_run: true } => engines::plan_push(&target, out),
        EngineCommand::Push { target, .. } => engines::push(file::named(&target)?, &client.await?, out).await,
        EngineCommand::Upgrade { target, options, dry_run: true } => {
            plan::run(&client.await?, &target, &options, out).await
        }
        EngineCommand::Upgrade { target, options, .. } => upgrade::run(&client.await?, &target, &options, out).await,
        EngineCommand::Rollback { options, dry_run: true } => rollback::plan(&client.await?, &options, out).await,
        EngineCommand::Rollback { options, .. } => rollback::run(&client.await?, &options, out).await,
        EngineCommand::Status => changes::status(&client.await?, out).await,
        EngineCommand::Logs(args) => logs::run(&client.await?, &args, out).await,
        EngineCommand::Abort => changes::abort(&client.await?, out).await,
        EngineCommand::Finalize => changes::finalize(&client.await?, out).await,
        EngineCommand::History => changes::history(&client.await?, out).await,
        EngineCommand::Remove { target } => engines::remove(&client.await?, &target, out).await,
        EngineCommand::List => engines::list(&client.await?, out).await,
        EngineCommand::Extract { name, file } => engines::extract(&name, &file, out),
    }
}
