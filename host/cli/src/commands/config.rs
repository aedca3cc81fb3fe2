//! `config`: shows the settings that a node would start with, and where each value comes from.
//! It fails if `start` would refuse a value.

use std::error::Error;
use std::path::PathBuf;

use crate::error::{CliError, Code};
use crate::node::config::{Config, KEYS, Key};
use crate::output::Output;
use crate::output::table::{Align, columns};
use clap::{Args, Subcommand};
use serde_json::json;

/// Subcommands of `config`.
#[derive(Subcommand, Debug)]
pub(crate) enum ConfigCommand {
    /// Show and check the settings that outboard start would use here
    Show(ShowArgs),
}

/// Flags of `config show`.
#[derive(Args, Debug)]
pub(crate) struct ShowArgs {
    /// Configuration file [default: outboard.toml here, in the user's config directory or in
    /// /etc/outboard]
    #[arg(long, env = "OUTBOARD_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    /// Also show where each value comes from
    #[arg(long)]
    origin: bool,
}

pub(crate) fn run(command: ConfigCommand, program: &clap::Command, out: &mut Output) -> Result<(), CliError> {
    let ConfigCommand::Show(args) = command;
    let config = Config::find(args.config.as_deref())?;
    check(&config, program)?;
    let settings = KEYS.each_ref().map(|key| (key.name, setting(&config, key)));
    let shown = |origin: String| if args.origin { origin } else { String::new() };
    let rows = settings.clone().map(|(key, (value, origin))| [key.to_owned(), value, shown(origin)]);
    for (line, (key, (value, origin))) in columns([Align::Left; 3], &rows).iter().zip(settings) {
        out.event([line], &json!({ "$type": "setting", "key": key, "value": value, "origin": origin }))?;
    }
    out.flush()
}

/// Fails with all values in the file and in the environment that `start` does not accept.
fn check(config: &Config, program: &clap::Command) -> Result<(), CliError> {
    let start = program.find_subcommand("start").expect("start is a command");
    let mut wrong = Vec::new();
    for key in &KEYS {
        let flag = start.get_arguments().find(|flag| flag.get_long() == Some(key.name)).expect("a key is a flag");
        if let Some((value, path)) = config.text(key.name).zip(config.path.as_ref()) {
            let why = refusal(flag, value);
            wrong.extend(why.map(|why| format!("{}: {} = {value:?}: {why}", path.display(), key.name)));
        }
        if let Ok(value) = std::env::var(key.environment) {
            wrong.extend(refusal(flag, &value).map(|why| format!("{}={value:?}: {why}", key.environment)));
        }
    }
    if wrong.is_empty() {
        Ok(())
    } else {
        Err(CliError::new(Code::Usage, wrong.join("; ")).help("outboard start --help"))
    }
}

/// Returns why the parser of a flag refuses a value, if it does.
fn refusal(flag: &clap::Arg, value: &str) -> Option<String> {
    let alone = clap::Arg::new("value").value_parser(flag.get_value_parser().clone());
    let error = clap::Command::new("start").arg(alone).try_get_matches_from(["start", "--", value]).err()?;
    let choices = flag.get_possible_values();
    Some(match error.source() {
        Some(cause) => cause.to_string(),
        None if choices.is_empty() => "it is empty".to_owned(),
        None => format!("expected {}", choices.iter().map(|it| it.get_name()).collect::<Vec<_>>().join(" or ")),
    })
}

/// Returns the value of a setting and where it comes from.
fn setting(config: &Config, key: &Key) -> (String, String) {
    if let Some(value) = std::env::var_os(key.environment) {
        return (value.to_string_lossy().into_owned(), format!("environment {}", key.environment));
    }
    match (config.text(key.name), &config.path) {
        (Some(value), Some(path)) => (value.to_owned(), path.display().to_string()),
        (Some(_), None) | (None, _) => (key.default.to_owned(), "default".to_owned()),
    }
}
