//! The program `outboard`: the node and the client behind one command line.
//!
//! All commands follow these rules:
//!
//! - stdout carries only data. Everything else goes to stderr.
//! - Every error has a stable code (`OB4001`), a message and, where possible, the next command to
//!   run. The exit code follows from the first digit of the error code.
//! - `-o json` works with every command.
//! - Secrets are not printed, except for a new token.
//!
//! # Code map
//!
//! - `args.rs`: the command tree. `global.rs`: the flags of all commands. `commands/`: one module
//!   for each command, with its own flags.
//! - `session.rs`: creates a client from the global flags. `contexts.rs`: reads contexts.
//! - `config.rs`: the configuration file of a node. `environment.rs`: reports misspelled
//!   environment variables. `redis.rs` and `http.rs`: connect the listeners for Redis
//!   clients and for monitoring to the node.
//! - `download.rs`: receives backups and exports. `new_file.rs`: writes a file that appears only
//!   when it is complete.
//! - `supervisor.rs`: tells systemd how the node is.
//! - `enrol.rs`: joins a cluster with a token. `new_node.rs`: creates the data directory of a new
//!   node.
//! - `error.rs`, `code.rs`: errors, their codes and their explanations.
//!   `node_error.rs`: converts the errors of a node.
//! - `output.rs`, `json.rs`, `reply.rs`: output in four formats. `terminal.rs`:
//!   escapes control characters. `logging.rs`: the log, as text or JSON.
//! - `input.rs`, `units.rs`, `address.rs`, `home.rs`: parse keys, values, times,
//!   sizes, addresses and paths.
//!
//! This crate contains no logic that the replicated state depends on. Unit tests are in each file;
//! tests with real processes are in `tests/processes`.

#![allow(clippy::print_stderr, reason = "hints and errors go to stderr here, and only here")]

mod address;
mod args;
mod code;
mod commands;
mod config;
mod confirm;
mod contexts;
mod did_you_mean;
mod download;
mod enrol;
mod environment;
mod error;
mod global;
mod hint;
mod home;
mod http;
mod input;
mod json;
mod logging;
mod memory;
mod new_file;
mod new_node;
mod node_error;
mod output;
mod redis;
mod reload;
mod reply;
mod session;
mod supervisor;
mod table;
mod terminal;
mod units;
mod value;

use args::{Cli, Command};
use clap::error::ErrorKind;
use code::Code;
use error::CliError;
use global::{Format, Global};
use logging::LogFormat;
use output::Output;
use std::process::ExitCode;

/// Runs the command line of this process.
pub fn main() -> ExitCode {
    if let Some(code) = outboard_sandbox::run_as_compiler() {
        return code;
    }
    let cli = match args::parse(std::env::args_os()) {
        Ok(cli) => cli,
        Err(error) => return usage(&error),
    };
    let format = cli.global.output;
    let quiet = cli.global.quiet;
    match environment::check().and_then(|()| run(cli)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(cli_error) if cli_error.code == Code::OutputClosed => ExitCode::SUCCESS,
        Err(cli_error) => {
            cli_error.print(format, quiet);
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
    let log_format = node.map(|args| args.log_format());
    hint::set_json(log_format == Some(LogFormat::Json));
    logging::start(log_format, is_dev, global.verbose, global.quiet);
    let mut out = Output::stdout(global.output);
    // These commands do not need the runtime below: a node starts its own threads.
    match command {
        Command::Explain(args) => return commands::explain::run(&args, &mut out),
        Command::Completions(args) => return commands::manual::completions(&args, &mut out),
        Command::Man(args) => return commands::manual::man(&args, &mut out),
        Command::Start(args) => return commands::start::run(args, None, &global),
        Command::Join(args) => return commands::join::run(&global, args, &mut out),
        Command::Demo(_)
        | Command::Get(_)
        | Command::Put(_)
        | Command::Del(_)
        | Command::Scan(_)
        | Command::Watch(_)
        | Command::Call(_)
        | Command::Import(_)
        | Command::Export(_)
        | Command::Backup(_)
        | Command::Status
        | Command::Top(_)
        | Command::Debug(_)
        | Command::Shell(_)
        | Command::Bench(_)
        | Command::Engine(_)
        | Command::Leader(_)
        | Command::Time(_)
        | Command::Limits(_)
        | Command::Member(_)
        | Command::Token(_)
        | Command::Client(_)
        | Command::Cluster(_)
        | Command::Recover(_)
        | Command::Config(_)
        | Command::Redis(_) => {}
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

/// Runs a command that needs the async runtime.
async fn dispatch(global: &Global, command: Command, out: &mut Output) -> Result<(), CliError> {
    let shown_by = |command| move |error: CliError| error.outcome_shown_by(command);
    match command {
        Command::Get(args) => commands::data::get(global, args, out).await,
        Command::Put(args) => commands::data::put(global, args, out).await,
        Command::Del(args) => commands::data::del(global, args, out).await,
        Command::Call(args) => commands::data::call(global, args, out).await,
        Command::Scan(args) => commands::scan::run(global, args, out).await,
        Command::Watch(args) => commands::watch::run(global, args, out).await,
        Command::Export(args) => commands::export::run(global, &args, out).await,
        Command::Backup(command) => commands::backup::run(global, command, out).await,
        Command::Import(args) => commands::import::run(global, args, out).await,
        Command::Status => commands::status::run(global, out).await,
        Command::Top(args) => commands::top::run(global, &args, out).await,
        Command::Debug(command) => commands::debug::run(global, command, out).await,
        Command::Demo(args) => commands::demo::run(global, args, out).await,
        Command::Shell(args) => commands::shell::run(global, args, out).await,
        Command::Bench(args) => commands::bench::run(global, args, out).await,
        Command::Engine(command) => {
            commands::engine::run(global, command, out).await.map_err(shown_by("engine status"))
        }
        Command::Member(command) => commands::member::run(global, command, out).await,
        Command::Token(command) => commands::token::run(global, command, out).await.map_err(shown_by("token list")),
        Command::Client(command) => commands::client::run(global, command, out).await.map_err(shown_by("client list")),
        Command::Leader(command) => commands::leader::run(global, command, out).await.map_err(shown_by("status")),
        Command::Time(command) => commands::time::run(global, command, out).await.map_err(shown_by("time show")),
        Command::Limits(args) => commands::limits::run(global, args, out).await.map_err(shown_by("limits show")),
        Command::Cluster(command) => commands::cluster::run(command, out),
        Command::Config(command) => commands::config::run(command, out),
        Command::Redis(command) => commands::redis::run(command, out),
        Command::Recover(command) => commands::recover::run(global, command, out),
        Command::Explain(args) => commands::explain::run(&args, out),
        Command::Completions(args) => commands::manual::completions(&args, out),
        Command::Man(args) => commands::manual::man(&args, out),
        Command::Start(args) => commands::start::run(args, None, global),
        Command::Join(args) => commands::join::run(global, args, out),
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
        CliError::new(Code::Usage, cause.join(" ").trim_start_matches("error: "))
            .help("outboard --help")
            .print(Format::Json, false);
    } else if error.print().is_err() {
        return ExitCode::FAILURE;
    }
    ExitCode::from(if is_answer { 0 } else { Code::Usage.exit() })
}
