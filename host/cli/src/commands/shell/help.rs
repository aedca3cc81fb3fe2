//! `help COMMAND`: explains a command of the shell or of the engine.

use super::step::HELP;
use crate::did_you_mean;
use crate::error::{CliError, Code};
use outboard_wire::client::CommandInfo;

/// The topic that lists all commands of the engine.
const ALL: &str = "COMMANDS";

/// Returns the help on a command, on its subcommands, or on all commands of the engine.
pub(super) fn lines(words: &[Vec<u8>], commands: &[CommandInfo]) -> Result<Vec<String>, CliError> {
    let topic = String::from_utf8_lossy(&words.join(&b'|')).to_uppercase();
    let is_asked = |command: &&CommandInfo| {
        command.name == topic || command.name.split_once('|').is_some_and(|(first, _)| first == topic)
    };
    let of_engine = commands.iter().filter(is_asked).map(line);
    let mut lines: Vec<String> = of_shell(&topic).into_iter().chain(of_engine).collect();
    if lines.is_empty() && topic == ALL {
        lines = commands.iter().map(line).collect();
    }
    if !lines.is_empty() {
        return Ok(lines);
    }
    let error = CliError::new(Code::Usage, format!("the engine has no command {}", topic.replace('|', " ")));
    Err(match did_you_mean::nearest(&topic, commands.iter().map(|command| command.name.as_str())) {
        Some(near) => error.help(format!("did you mean {}?", near.replace('|', " "))),
        None => error.help("help commands"),
    })
}

/// A summary usually begins with the command's name and arguments.
fn line(command: &CommandInfo) -> String {
    let name = command.name.replace('|', " ");
    match command.summary.as_str() {
        "" => name,
        summary if summary.to_uppercase().starts_with(&name) => summary.to_owned(),
        summary => format!("{name} -- {summary}"),
    }
}

/// Finds a command in the table of [`HELP`], whose cells alternate between usages and meanings.
fn of_shell(topic: &str) -> Option<String> {
    HELP.lines().find_map(|row| {
        let cells: Vec<&str> = row.split("  ").map(str::trim).filter(|cell| !cell.is_empty()).collect();
        let is_asked = |usage: &str| usage.split(' ').next().is_some_and(|name| name.eq_ignore_ascii_case(topic));
        cells.as_chunks::<2>().0.iter().find(|[usage, _]| is_asked(usage)).map(|entry| entry.join(" -- "))
    })
}
