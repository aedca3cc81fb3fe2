//! `engine dev`: runs a project on three nodes in this process, as `demo` does, and upgrades them
//! whenever a source file is saved. The data stays in the project from one run to the next.
//!
//! | module | job |
//! | --- | --- |
//! | `reload`, `messages` | upgrades the nodes; shows what their engine logs |

mod messages;
mod reload;

use std::fs::{self, File, TryLockError};
use std::io::{self, IsTerminal};
use std::path::Path;

use super::project::Project;
use super::sdk;
use crate::commands::ask;
use crate::commands::demo::{self, DemoContext};
use crate::commands::shell::Shell;
use crate::commands::shell::prompt::Prompt;
use crate::component::file::Component;
use crate::component::sources::Sources;
use crate::error::{CliError, Code, unwritable};
use crate::hint::hint;
use crate::input::global::Global;
use crate::node::local::nodes::Nodes;
use crate::output::Output;
use crate::remote::session;
use crate::units;
use clap::Args;
use messages::Messages;
use outboard_client::Client;
use outboard_wire::client::engine_title;
use reload::Reloader;
use rustix::fs::FileType;

/// The name of the cluster's context, and of its folder in the project.
const NAME: &str = "dev";

/// Flags of `engine dev`.
#[derive(Args, Debug)]
pub(crate) struct DevArgs {
    /// Run these commands, separated by ; or newlines, and stop at the first error
    #[arg(long, value_name = "SCRIPT")]
    exec: Option<String>,
    /// Delete the data of earlier runs first
    #[arg(long)]
    reset: bool,
}

pub(crate) async fn run(global: &Global, args: &DevArgs, out: &mut Output) -> Result<(), CliError> {
    let project = Project::find(Path::new("."))?;
    let data = project.folder.join(sdk::FOLDER).join(NAME);
    let _lock = lock(&project)?;
    // What is saved during the first build becomes the first upgrade.
    let sources = Sources::read(&project.folder);
    let (engine, _offer) = reload::build(&project).await?;
    if args.reset && data.exists() {
        fs::remove_dir_all(&data).map_err(|error| unwritable(&data, &error))?;
    }
    hint!("starting three nodes");
    let mut nodes = demo::start_kept(&data, &engine).await?;
    let ended = demo::until_stopped(serve(global, args, (&project, sources), engine, &mut nodes, out)).await;
    ended.and(nodes.stop_all(true).await)
}

/// Keeps a second run from using or deleting the data, until the file is closed.
fn lock(project: &Project) -> Result<File, CliError> {
    let folder = project.folder.join(sdk::FOLDER);
    // The data holds private keys, which must not be committed.
    sdk::write(&folder.join(".gitignore"), "*\n")?;
    let path = folder.join(NAME).with_extension("lock");
    let file = File::create(&path).map_err(|error| unwritable(&path, &error))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(CliError::new(Code::Locked, "this project is already running")
            .help(format!("stop the other `outboard engine dev`, or connect to it with outboard -c {NAME} shell"))),
        Err(TryLockError::Error(error)) => Err(unwritable(&path, &error)),
    }
}

async fn serve(
    global: &Global,
    args: &DevArgs,
    (project, mut sources): (&Project, Sources),
    engine: Component,
    nodes: &mut Nodes,
    out: &mut Output,
) -> Result<(), CliError> {
    let client = Client::new(&nodes.context, session::options(global))?;
    demo::wait_until_ready(&client).await?;
    let reloader = Reloader { client: client.clone(), global, prompt: Prompt::new("dev> ") };
    let mut messages = Messages::from_now(&client, global, &reloader.prompt).await?;
    // The kept nodes run the engine of the last run. A script must not test that one instead.
    match messages.show_during(reloader.switch(engine)).await {
        Err(error) if args.exec.is_some() => return Err(error),
        Err(error) => reloader.report(&error).await,
        Ok(_) => {}
    }
    let context = DemoContext::publish(NAME, &nodes.context);
    let running = ask::engines::running(&client).await?;
    hint!("  engine   {}  {}", engine_title(&running), units::size(running.bytes));
    demo::addresses(nodes).lines().for_each(|line| hint!("{line}"));
    if context.is_some() {
        hint!("  CLI      outboard -c {NAME} engine inspect running");
    }
    hint!("  data     {}/{NAME} (kept; --reset deletes it)", sdk::FOLDER);

    let mut shell = Shell { client, global, nodes: Some(nodes), prompt: reloader.prompt.clone() };
    if let Some(script) = &args.exec {
        return messages.show_during(shell.run_script(script, out)).await;
    }
    let has_input = has_input();
    hint!("Every saved file becomes an upgrade. {} exits.", if has_input { "Type commands; Ctrl-D" } else { "Ctrl-C" });
    let watching = async {
        loop {
            sources.changed().await;
            reloader.reload(project).await;
        }
    };
    let session = async {
        tokio::select! {
            ended = shell.run_input(out), if has_input => ended,
            never = watching => never,
        }
    };
    messages.show_during(session).await
}

/// Whether commands can come from stdin. A process in the background of a script has `/dev/null`
/// there, and runs until it is stopped.
fn has_input() -> bool {
    let is_device = |stat: rustix::fs::Stat| FileType::from_raw_mode(stat.st_mode) == FileType::CharacterDevice;
    io::stdin().is_terminal() || !rustix::fs::fstat(io::stdin()).is_ok_and(is_device)
}
