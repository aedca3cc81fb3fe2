//! Detects misspelled environment variables. Otherwise a misspelled variable would be ignored
//! silently, and a node could listen at the wrong address or create a cluster in the wrong place.
//!
//! Only names that are similar to a setting are rejected, because platforms define variables with
//! the same prefix (Kubernetes sets `OUTBOARD_SERVICE_HOST`, for example).

use std::collections::BTreeSet;
use std::ffi::OsString;

use crate::did_you_mean::distance;
use crate::error::{CliError, Code};
use crate::program::args::Cli;
use clap::CommandFactory;

const PREFIX: &str = "OUTBOARD_";
/// Variables that do not belong to a flag.
const OTHERS: [&str; 2] = ["OUTBOARD_LOG", "OUTBOARD_TOKEN"];
/// Maximum edit distance between a misspelled name and the setting that was meant.
const TYPO_EDITS_MAX: usize = 2;

/// Returns an error for the first variable that looks like a misspelled setting.
pub(crate) fn check() -> Result<(), CliError> {
    check_names(std::env::vars_os().map(|(name, _)| name))
}

fn check_names(names: impl Iterator<Item = OsString>) -> Result<(), CliError> {
    let names = names.filter_map(|name| name.into_string().ok()).filter(|name| name.starts_with(PREFIX));
    let mut unknown: Vec<String> = names.collect();
    if unknown.is_empty() {
        return Ok(());
    }
    let known = known();
    unknown.retain(|name| !known.contains(name));
    unknown.sort();
    for name in unknown {
        let meant = known
            .iter()
            .filter(|known| distance(&name, known) <= TYPO_EDITS_MAX)
            .min_by_key(|known| distance(&name, known));
        if let Some(meant) = meant {
            let text = format!("unknown environment variable {name}");
            return Err(CliError::new(Code::Usage, text).help(format!("did you mean {meant}?")));
        }
    }
    Ok(())
}

/// Returns the environment variables of all flags of all commands.
fn known() -> BTreeSet<String> {
    fn gather(command: &clap::Command, known: &mut BTreeSet<String>) {
        let twins = command.get_arguments().filter_map(|argument| argument.get_env());
        known.extend(twins.filter_map(|name| name.to_str()).map(str::to_owned));
        command.get_subcommands().for_each(|command| gather(command, known));
    }
    let mut known: BTreeSet<String> = OTHERS.map(str::to_owned).into();
    gather(&Cli::command(), &mut known);
    known
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message_for(names: &[&str]) -> Option<String> {
        let error = check_names(names.iter().map(OsString::from)).err()?;
        assert_eq!(error.code.exit(), 2);
        Some(format!("{} | {}", error.message, error.help.unwrap_or_default()))
    }

    #[test]
    fn a_mistyped_environment_variable_is_reported_but_not_one_of_the_platform() {
        for name in ["OUTBOARD_LISTN", "OUTBOARD_DATADIR", "OUTBOARD_CONSISTENCI", "OUTBOARD_JION"] {
            let told = message_for(&["PATH", "OUTBOARD_LISTEN", name]).expect(name);
            assert!(told.contains(name) && told.contains("| did you mean OUTBOARD_"), "{told}");
        }
        assert!(message_for(&["OUTBOARD_LISTN"]).expect("a slip").ends_with("| did you mean OUTBOARD_LISTEN?"));
        let platform = ["OUTBOARD_SERVICE_HOST", "OUTBOARD_PORT_4410_UDP", "OUTBOARD_PORT", "OUTBOARD_SERVICE_PORT"];
        assert_eq!(message_for(&platform), None);
        assert!(known().iter().all(|name| message_for(&[name]).is_none()), "{:?}", known());
    }
}
