//! The error type of all commands: a code, a message and a hint about what to do next.

mod code;
pub(crate) mod node;

use crate::did_you_mean;
use crate::terminal::one_line;
pub(crate) use code::Code;
use outboard_client::{ClientError, ContextError};
use outboard_embedded::redis_only_commands;
use outboard_identity::CredentialsError;
use outboard_interchange::piece::UnknownForm;
use serde_json::json;

/// The reason why a command failed.
#[derive(Clone, Debug)]
pub(crate) struct CliError {
    pub(crate) code: Code,
    pub(crate) message: String,
    pub(crate) help: Option<String>,
}

impl CliError {
    pub(crate) fn new(code: Code, message: impl Into<String>) -> CliError {
        CliError { code, message: message.into(), help: None }
    }

    /// Creates the error for a membership change that conflicts with the current membership.
    pub(crate) fn conflict(message: String) -> CliError {
        CliError::new(Code::Conflict, message).help("outboard member list")
    }

    /// Sets the hint: the next command to run, or what else to do.
    pub(crate) fn help(mut self, help: impl Into<String>) -> CliError {
        self.help = Some(help.into());
        self
    }

    /// Sets the hint only if it applies.
    pub(crate) fn help_if(self, applies: bool, help: impl Into<String>) -> CliError {
        if applies { self.help(help) } else { self }
    }

    /// Suggests the known word that is nearest to a wrong one, or else gives the other hint.
    pub(crate) fn suggest<'a>(self, word: &str, known: impl IntoIterator<Item = &'a str>, other: &str) -> CliError {
        self.help(did_you_mean::nearest(word, known).map_or(other.to_owned(), |near| format!("did you mean {near}?")))
    }

    /// If the outcome is unknown, names the command that shows it.
    pub(crate) fn outcome_shown_by(self, command: &str) -> CliError {
        if self.code == Code::Unknown { self.help(format!("run outboard {command} before you retry")) } else { self }
    }

    /// For a conflict, names the command that shows the state behind it.
    pub(crate) fn conflict_shown_by(self, command: &str) -> CliError {
        if self.code == Code::Conflict { self.help(format!("outboard {command}")) } else { self }
    }

    /// Puts the operation that failed before the message.
    pub(crate) fn with_context(mut self, what: &str) -> CliError {
        self.message = format!("{what}: {}", self.message);
        self
    }

    pub(crate) fn document(&self) -> serde_json::Value {
        json!({
            "$type": "error",
            "code": self.code.text(),
            "exit": self.code.exit(),
            "message": self.message,
            "help": self.help,
        })
    }

    pub(crate) fn text(&self, quiet: bool) -> String {
        // The message can contain keys and text from the engine, so it is escaped.
        let mut text = format!("error[{}]: {}\n", self.code.text(), one_line(&self.message));
        if let Some(help) = self.help.as_ref().filter(|_| !quiet) {
            text.push_str(&format!("  help: {}\n", one_line(help)));
        }
        text
    }
}

impl From<ClientError> for CliError {
    fn from(error: ClientError) -> CliError {
        let message = error.to_string();
        match error {
            ClientError::Unavailable(_) => {
                CliError::new(Code::Unavailable, format!("the request failed and changed nothing: {message}"))
                    .help("outboard status")
            }
            ClientError::Timeout(_) => CliError::new(Code::Timeout, message).help("outboard status"),
            ClientError::Unknown(_) => {
                let message = format!("the outcome is unknown, the command may have been applied: {message}");
                CliError::new(Code::Unknown, message).help("read the key before you retry; see outboard explain OB9001")
            }
            ClientError::Rejected(_) => {
                CliError { help: upgrade_help(&error), ..CliError::new(Code::Rejected, message) }
            }
            ClientError::Failed(_) => {
                CliError::new(Code::EngineFailed, format!("the engine failed and changed nothing: {message}"))
                    .help("`outboard engine logs` has the reason and a backtrace")
            }
            ClientError::WatchFailed => CliError::new(Code::ValueDiffers, message),
            ClientError::Invalid(_) => CliError::new(Code::InvalidRequest, message),
            ClientError::Auth(_) => CliError::new(Code::Refused, message).help("outboard explain OB6001"),
            ClientError::Conflict(_) => CliError::conflict(message),
            ClientError::AtRisk(_) => {
                CliError::new(Code::AtRisk, message).help("start the unreachable nodes, or use --force")
            }
            ClientError::Forbidden(_) => {
                CliError::new(Code::Forbidden, message).help("ask an admin to run: outboard client role NAME ROLE")
            }
            ClientError::Refused(_) => CliError::new(Code::UpgradeRefused, message).help("outboard engine list"),
            ClientError::ChangesGone { oldest } => CliError::new(Code::ChangesGone, message)
                .help(format!("read the data again, then continue with --from {oldest}")),
            ClientError::Protocol(_) => CliError::new(Code::Protocol, message)
                .help("compare the versions of the program and the node: outboard --version"),
        }
    }
}

const INSTALL_STACK: &str = outboard_interchange::import::UPGRADE_TO_STACK;

/// Names the engine that has what a rejected command needs.
pub(crate) fn upgrade_help(error: &ClientError) -> Option<String> {
    // Redis defines this text.
    let lacks_database = matches!(error, ClientError::Rejected(text) if text == "ERR DB index is out of range");
    match error.unknown_command() {
        Some(name) => engine_with(name, "this command"),
        None => lacks_database.then(|| redis_has("the databases 0 to 15, where `kv` has only 0")),
    }
}

/// Names the engine that has the command `name`. The advice refers to the command as `it`.
pub(crate) fn engine_with(name: &str, it: &str) -> Option<String> {
    let name = name.to_ascii_uppercase();
    if ["BF.", "FT.", "JSON.", "TS."].iter().any(|prefix| name.starts_with(prefix)) {
        return Some(format!("the engine `redis-stack` has {it}: {INSTALL_STACK}"));
    }
    redis_only_commands().contains(&name.as_str()).then(|| redis_has(it))
}

fn redis_has(what: &str) -> String {
    format!("the engine `redis` has {what}; see: outboard engine upgrade redis --dry-run")
}

impl From<UnknownForm> for CliError {
    fn from(error: UnknownForm) -> CliError {
        CliError::new(Code::Protocol, error.to_string()).help("outboard backup save FILE")
    }
}

/// The command that installs a module for a type of Redis, if this program has one.
pub(crate) fn module_for(type_name: &str) -> Option<&'static str> {
    ["ReJSON-RL", "MBbloom--", "TSDB-TYPE"].contains(&type_name).then_some(INSTALL_STACK)
}

impl From<ContextError> for CliError {
    fn from(error: ContextError) -> CliError {
        let message = error.to_string();
        match error {
            ContextError::NotFound { name, known, .. } => {
                let cli_error = CliError::new(Code::NoContext, message);
                match did_you_mean::nearest(&name, known.iter().map(String::as_str)) {
                    Some(near) => cli_error.help(format!("did you mean -c {near}?")),
                    None if known.is_empty() => {
                        cli_error.help("run outboard demo, or use -c DIR/admin.toml after outboard cluster init")
                    }
                    None => cli_error.help(format!("known contexts: {}", known.join(", "))),
                }
            }
            ContextError::Name(_) | ContextError::NoFolder => CliError::new(Code::NoContext, message),
            ContextError::Read { .. } => CliError::new(Code::ReadFile, message),
            ContextError::Write { .. } => CliError::new(Code::WriteFile, message),
            ContextError::Damaged { .. } => CliError::new(Code::Credentials, message),
        }
    }
}

impl From<CredentialsError> for CliError {
    fn from(error: CredentialsError) -> CliError {
        let code = match &error {
            CredentialsError::Read { .. } => Code::ReadFile,
            CredentialsError::Write { .. } => Code::WriteFile,
            CredentialsError::Damaged { .. } | CredentialsError::Issue { .. } => Code::Credentials,
        };
        CliError::new(code, error.to_string())
    }
}

/// Explains that a node of an earlier version cannot decode the request.
pub(crate) fn not_known(error: ClientError) -> CliError {
    if let ClientError::Invalid(_) = error {
        CliError::new(Code::NewerFormat, "a node runs a version that does not know this command")
            .help("upgrade all nodes; outboard status shows their versions")
    } else {
        error.into()
    }
}

/// Creates the error for a file that cannot be read.
pub(crate) fn unreadable(path: &std::path::Path, error: &std::io::Error) -> CliError {
    CliError::new(Code::ReadFile, format!("cannot read {}: {error}", path.display()))
}

/// Creates the error for a file that cannot be written.
pub(crate) fn unwritable(path: &std::path::Path, error: &std::io::Error) -> CliError {
    CliError::new(Code::WriteFile, format!("cannot write {}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_reads_as_documented() {
        let error = CliError::new(Code::ValueDiffers, "user/42 was not written").help("outboard get user/42");
        assert_eq!(error.text(false), "error[OB4001]: user/42 was not written\n  help: outboard get user/42\n");
        assert_eq!(error.text(true), "error[OB4001]: user/42 was not written\n");
        let document = error.document();
        assert_eq!((&document["$type"], &document["exit"]), (&json!("error"), &json!(4)));
    }

    #[test]
    fn only_an_unknown_outcome_points_to_the_command_that_shows_it() {
        let help = |error| CliError::from(error).outcome_shown_by("engine status").help.expect("a hint");
        assert_eq!(help(ClientError::Unknown("lost".into())), "run outboard engine status before you retry");
        assert_eq!(help(ClientError::Unavailable("no leader".into())), "outboard status");
    }

    #[test]
    fn an_error_passes_no_escape_sequence_and_no_line_break_on() {
        let error = CliError::new(Code::Rejected, "ERR \u{1b}[2J\n  help: x").help("outboard get \u{1b}[2J\n");
        assert_eq!(error.text(false).chars().filter(|character| character.is_control()).collect::<String>(), "\n\n");
    }

    #[test]
    fn each_client_error_has_its_exit_code() {
        let exit = |error: ClientError| CliError::from(error).code.exit();
        assert_eq!(exit(ClientError::Unavailable(String::new())), 5);
        assert_eq!(exit(ClientError::Timeout(1)), 5);
        assert_eq!(exit(ClientError::Unknown(String::new())), 9);
        assert_eq!(exit(ClientError::Rejected(String::new())), 7);
        assert_eq!(exit(ClientError::Auth(String::new())), 6);
        assert_eq!(exit(ClientError::Invalid(String::new())), 2);
    }
}
