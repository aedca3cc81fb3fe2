//! The command tree. The flags of each command are in its module, those of all commands in
//! `input/global.rs`.

use crate::commands::{
    audit, backup, bench, client, cluster, config, data, debug, demo, engine, explain, export, import, join,
    kubernetes, leader, limits, manual, member, queues, recover, redis, scan, shell, standby, start, table, time,
    timer, token, top, trigger, watch,
};
use crate::input::global::Global;
use crate::input::home;
use crate::input::words::switch;
use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::{Arg, ArgAction, CommandFactory, FromArgMatches, Parser, Subcommand};
use std::any::TypeId;
use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::LazyLock;

static VERSION: LazyLock<String> = LazyLock::new(outboard_wire::version_text);

/// A replicated key-value store with hot-swappable WebAssembly engines
#[derive(Parser, Debug)]
#[command(name = "outboard", version = VERSION.as_str(), max_term_width = 110, arg_required_else_help = true)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// The top-level commands.
#[derive(Subcommand, Debug)]
pub(crate) enum Command {
    /// Start a temporary local cluster and open a shell
    Demo(demo::DemoArgs),
    /// Run a node; an empty data directory starts a one-node cluster
    Start(start::StartArgs),
    /// Join a cluster with a token, as a node or as a client
    #[command(mut_arg("join", |flag| flag.hide(true)))]
    #[command(mut_arg("data_dir", |flag| flag.help("Data directory of the node [default: ~/.local/share/outboard]")))]
    Join(join::JoinArgs),
    /// Print the value of a key
    Get(data::GetArgs),
    /// Set the value of a key
    Put(data::PutArgs),
    /// Delete keys and print how many existed
    Del(data::DelArgs),
    /// List keys
    Scan(scan::ScanArgs),
    /// Print every change of a key, of keys with a prefix, or of all keys
    Watch(watch::WatchArgs),
    /// Run any command of the engine
    Call(data::CallArgs),
    /// Show the tables that the engine declares, and their rows: list, describe, scan, get
    #[command(subcommand)]
    Table(table::TableCommand),
    /// Manage the commands that the engine has scheduled: list, cancel
    #[command(subcommand)]
    Timer(timer::TimerCommand),
    /// Show how far the triggers of modules are, or rebuild what they derive
    #[command(subcommand)]
    Trigger(trigger::TriggerCommand),
    /// Import keys, values, rows and timers from a file, or keys from a Redis server
    Import(import::ImportArgs),
    /// Export keys, values, expiries, rows and timers to a file
    Export(export::ExportArgs),
    /// Save, verify and restore backups, with point-in-time recovery
    #[command(subcommand)]
    Backup(backup::BackupCommand),
    /// Show the health of the cluster and the state of each node
    Status,
    /// Show the rates, latencies and nodes of the cluster, updated continuously
    Top(top::TopArgs),
    /// List who has changed the cluster, flushed or copied its data, or was refused
    Audit(audit::AuditArgs),
    /// Open an interactive shell
    Shell(shell::ShellArgs),
    /// Benchmark the cluster
    Bench(bench::BenchArgs),
    /// Manage engines: new, build, test, dev, inspect, push, upgrade, rollback, list
    #[command(subcommand)]
    Engine(engine::EngineCommand),
    /// Manage the nodes of the cluster: list, add, remove, promote, demote, replace, address
    #[command(subcommand)]
    Member(member::MemberCommand),
    /// Move the cluster to its standbys in another region: switch, promote, rejoin
    #[command(subcommand)]
    Standby(standby::StandbyCommand),
    /// Manage join tokens: create, list, revoke
    #[command(subcommand)]
    Token(token::TokenCommand),
    /// Manage clients: list, change the role, revoke
    #[command(subcommand)]
    Client(client::ClientCommand),
    /// Transfer leadership to another node
    #[command(subcommand)]
    Leader(leader::LeaderCommand),
    /// Compare the log's time with the voters' clocks, or step it back
    #[command(subcommand)]
    Time(time::TimeCommand),
    /// Show or change the limits of one command: its fuel, its sizes and the engine's memory
    Limits(limits::LimitsArgs),
    /// Show what went back into queues, exempt keys from that, or hand out jobs on a full disk
    #[command(subcommand)]
    Queues(queues::QueuesCommand),
    /// Create a cluster offline, renew a certificate, or replace the certificate authority
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Show the settings of a node
    #[command(subcommand)]
    Config(config::ConfigCommand),
    /// Manage the users of the Redis listeners
    #[command(subcommand)]
    Redis(redis::RedisCommand),
    /// Rebuild the cluster after a majority is permanently lost
    #[command(subcommand)]
    Recover(recover::RecoverCommand),
    /// Run a Job of the Helm chart: apply, shrink
    #[command(subcommand)]
    Kubernetes(kubernetes::KubernetesCommand),
    /// Collect information for a bug report
    #[command(subcommand)]
    Debug(debug::DebugCommand),
    /// Explain an error code, or list all codes
    Explain(explain::ExplainArgs),
    /// Print the completions for a shell
    Completions(manual::CompletionsArgs),
    /// Print the man page, or write the pages of all commands to a directory
    Man(manual::ManArgs),
    /// Compile the embedded engines for a package, so that new nodes start at once
    #[command(hide = true)]
    Precompile(crate::commands::precompile::PrecompileArgs),
}

/// Parses a command line.
pub(crate) fn parse(arguments: impl IntoIterator<Item = OsString>) -> Result<Cli, clap::Error> {
    let mut command = command();
    let mut matches = command.try_get_matches_from_mut(arguments)?;
    let has_chosen_timeout = matches.value_source("timeout") != Some(clap::parser::ValueSource::DefaultValue);
    let mut cli = Cli::from_arg_matches_mut(&mut matches).map_err(|error| error.format(&mut command))?;
    cli.global.has_chosen_timeout = has_chosen_timeout;
    Ok(cli)
}

/// Returns the command tree, with the parsers that all paths and all switches share.
pub(crate) fn command() -> clap::Command {
    fn with_parsers(command: clap::Command) -> clap::Command {
        command.mut_args(with_parser).mut_subcommands(with_parsers)
    }
    fn with_parser(argument: Arg) -> Arg {
        if matches!(argument.get_action(), ArgAction::SetTrue) {
            argument.value_parser(switch)
        } else if argument.get_value_parser().type_id() == TypeId::of::<PathBuf>() {
            argument.value_parser(PathBufValueParser::new().map(home::expand))
        } else {
            argument
        }
    }
    with_parsers(Cli::command())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Format;
    use std::time::Duration;

    #[test]
    fn the_command_line_definition_is_valid() {
        command().debug_assert();
    }

    #[test]
    fn a_mistyped_command_gets_the_nearest_right_one_suggested() {
        let error = Cli::try_parse_from(["outboard", "imprt", "x"]).expect_err("there is no such command");
        assert!(error.to_string().contains("'import'"), "{error}");
        let error = Cli::try_parse_from(["outboard", "get", "k", "--timout", "1s"]).expect_err("no such flag");
        assert!(error.to_string().contains("'--timeout'"), "{error}");
    }

    #[test]
    fn lists_may_have_spaces_around_their_commas() {
        let parse = |line: &[&str]| parse(["outboard"].iter().chain(line).map(OsString::from)).expect("valid");
        assert_eq!(parse(&["status", "-e", "a, b:1 ,"]).global.endpoints(), ["a:4410", "b:1"]);
        assert!(parse(&["status", "-e", ""]).global.endpoints().is_empty());
        let upgrade = parse(&["engine", "upgrade", "kv", "--allow-loss", "1, 2", "--allow-removed", "A, B"]);
        assert!(format!("{upgrade:?}").contains(r#"["A", "B"]"#), "{upgrade:?}");
    }

    #[test]
    fn global_flags_may_stand_behind_the_command() {
        let cli = Cli::try_parse_from(["outboard", "get", "k", "-o", "json", "--timeout", "500ms"]).expect("flags");
        assert_eq!((cli.global.output, cli.global.timeout), (Format::Json, Duration::from_millis(500)));
    }
}
