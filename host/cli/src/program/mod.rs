//! Parses the command line, starts the log, runs the command, and turns its result into an exit
//! code.

mod allocator;
pub(crate) mod args;
mod environment;
mod temporary;
#[cfg(test)]
mod tests;

use std::process::ExitCode;

use crate::commands;
use crate::error::{CliError, Code};
use crate::hint;
use crate::input::global::Global;
use crate::logging::{self, LogFormat};
use crate::output::{Format, Output, print_error};
use args::{Cli, Command};
use clap::CommandFactory;
use clap::error::ErrorKind;

/// Runs the command line of this process.
pub fn main() -> ExitCode {
    if let Some(code) = outboard_sandbox::run_as_compiler() {
        return code;
    }
    let cli = match args::parse(std::env::args_os()) {
        Ok(cli) => cli,
        Err(error) => return usage(&error),
    };
    if matches!(cli.command, Command::Import(_)) {
        allocator::release_freed_memory_at_once();
    }
    if matches!(cli.command, Command::Import(_) | Command::Export(_) | Command::Backup(_)) {
        temporary::prefer_disk();
    }
    let format = cli.global.output;
    let quiet = cli.global.quiet;
    match environment::check().and_then(|()| run(cli)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(cli_error) if cli_error.code == Code::OutputClosed => ExitCode::SUCCESS,
        Err(cli_error) => {
            print_error(&cli_error, format, quiet);
            ExitCode::from(cli_error.code.exit())
        }
    }
}

fn run(cli: Cli) -> Result<(), CliError> {
    let Cli { global, mut command } = cli;
    if let Command::Start(args) = command {
        command = Command::Start(args.resolve()?);
    } else if let Command::Join(args) = command {
        command = Command::Join(args.resolve()?);
    }
    let node = if let Command::Start(args) = &command {
        Some(args)
    } else if let Command::Join(args) = &command {
        Some(&args.start)
    } else {
        None
    };
    let is_dev = matches!(command, Command::Engine(commands::engine::EngineCommand::Dev(_)));
    if node.is_some()
        || matches!(command, Command::Demo(_) | Command::Cluster(_) | Command::Recover(_) | Command::Backup(_))
        || is_dev
    {
        // Data directories and backups contain keys, values and private keys, so only the owner may
        // read the files that this process creates.
        rustix::process::umask(rustix::fs::Mode::RWXG | rustix::fs::Mode::RWXO);
    }
    hint::set_quiet(global.quiet);
    if global.has_chosen_timeout {
        crate::remote::patience::choose_timeout(global.timeout);
    }
    let log_format = node.map(|args| args.log_format());
    hint::set_json(log_format == Some(LogFormat::Json));
    let warns = matches!(&command, Command::Backup(backup) if backup.logs_warnings());
    logging::start(log_format, is_dev, global.verbose.max(warns.into()), global.quiet);
    if node.is_some() || matches!(command, Command::Config(_)) {
        crate::node::config::warn_if_context_is_config(global.context.as_deref());
    }
    let mut out = Output::stdout(global.output);
    // These commands must not run in the runtime below: a node starts its own threads.
    if let Command::Start(args) = command {
        return commands::start::run(args, None, &global);
    } else if let Command::Join(args) = command {
        return commands::join::run(&global, args, &mut out);
    }
    // For a client, one thread is faster than several. It also leaves the other CPU cores to the
    // nodes on this machine.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| CliError::new(Code::Other, format!("cannot start the async runtime: {error}")))?;
    runtime.block_on(dispatch(&global, command, &mut out))?;
    out.flush()
}

/// Runs a command that is not `start` or `join`.
async fn dispatch(global: &Global, command: Command, out: &mut Output) -> Result<(), CliError> {
    let shown_by = |command| move |error: CliError| error.outcome_shown_by(command);
    match command {
        Command::Get(args) => commands::data::get(global, args, out).await,
        Command::Put(args) => commands::data::put(global, args, out).await,
        Command::Del(args) => commands::data::del(global, args, out).await,
        Command::Call(args) => commands::data::call(global, args, out).await,
        Command::Scan(args) => commands::scan::run(global, args, out).await,
        Command::Watch(args) => commands::watch::run(global, args, out).await,
        Command::Table(command) => commands::table::run(global, command, out).await,
        Command::Trigger(command) => {
            commands::trigger::run(global, command, out).await.map_err(shown_by("trigger list"))
        }
        Command::Timer(command) => commands::timer::run(global, command, out).await.map_err(shown_by("timer list")),
        Command::Export(args) => commands::export::run(global, &args, out).await,
        Command::Backup(command) => commands::backup::run(global, command, out).await,
        Command::Import(args) => commands::import::run(global, args, out).await,
        Command::Status => commands::status::run(global, out).await,
        Command::Top(args) => commands::top::run(global, &args, out).await,
        Command::Audit(args) => commands::audit::run(global, &args, out).await,
        Command::Debug(command) => commands::debug::run(global, command, out).await,
        Command::Demo(args) => commands::demo::run(global, args, out).await,
        Command::Shell(args) => commands::shell::run(global, args, out).await,
        Command::Bench(args) => commands::bench::run(global, args, out).await,
        Command::Engine(command) => {
            commands::engine::run(global, command, out).await.map_err(shown_by("engine status"))
        }
        Command::Member(command) => commands::member::run(global, command, out).await,
        Command::Standby(command) => commands::standby::run(global, command, out).await.map_err(shown_by("status")),
        Command::Token(command) => commands::token::run(global, command, out).await.map_err(shown_by("token list")),
        Command::Client(command) => commands::client::run(global, command, out).await.map_err(shown_by("client list")),
        Command::Leader(command) => commands::leader::run(global, command, out).await.map_err(shown_by("status")),
        Command::Queues(command) => commands::queues::run(global, command, out).await.map_err(shown_by("queues show")),
        Command::Time(command) => commands::time::run(global, command, out).await.map_err(shown_by("time show")),
        Command::Limits(args) => commands::limits::run(global, args, out).await.map_err(shown_by("limits show")),
        Command::Cluster(command) => commands::cluster::run(command, out),
        Command::Config(command) => commands::config::run(command, &args::command(), out),
        Command::Redis(command) => commands::redis::run(global, command, out).await,
        Command::Recover(command) => commands::recover::run(global, command, out),
        Command::Kubernetes(command) => commands::kubernetes::run(global, command, out).await,
        Command::Explain(args) => commands::explain::run(&args, out),
        Command::Completions(args) => commands::manual::completions(&args, Cli::command(), out),
        Command::Man(args) => commands::manual::man(&args, Cli::command(), out),
        Command::Precompile(args) => commands::precompile::run(&args),
        Command::Start(_) | Command::Join(_) => unreachable!("`run` starts nodes"),
    }
}

/// Prints an error of clap, which already suggests the nearest valid word. With `-o json`, prints
/// it as a JSON document.
fn usage(error: &clap::Error) -> ExitCode {
    let is_answer = matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion);
    let wants_json =
        std::env::args().any(|argument| matches!(argument.as_str(), "json" | "jsonl" | "-ojson" | "-ojsonl"));
    if !is_answer && wants_json {
        let text = error.to_string();
        let cause: Vec<&str> = text.lines().take_while(|line| !line.is_empty()).map(str::trim).collect();
        let cli_error = CliError::new(Code::Usage, cause.join(" ").trim_start_matches("error: "));
        print_error(&cli_error.help("outboard --help"), Format::Json, false);
    } else if error.print().is_err() {
        return ExitCode::FAILURE;
    }
    ExitCode::from(if is_answer { 0 } else { Code::Usage.exit() })
}
