//! `redis user`: creates a line for the file with the users of the Redis listener.

use super::input;
use crate::error::{CliError, Code};
use crate::output::Output;
use clap::Args;
use outboard_redis::{Role, parse_channels, parse_keys, parse_rules};
use serde_json::json;
use std::io::Read;

const SALT_BYTES: usize = 16;

/// Flags of `redis user`.
#[derive(Args, Debug)]
pub(crate) struct UserArgs {
    /// Name of the user; default is the user of clients that log in without a name
    name: String,
    /// What the user may do: reader runs only commands that change nothing, writer runs all
    #[arg(long, value_name = "ROLE", default_value = "writer", value_parser = role)]
    role: Role,
    /// Limit the user to the keys and channels that match a pattern such as `'app1:*'`, or `'%R~app1:*'` to only read; repeatable
    #[arg(long, value_name = "PATTERN")]
    keys: Vec<String>,
    /// Give the user the channels that match a pattern, instead of those that match its keys; repeatable
    #[arg(long, value_name = "PATTERN")]
    channels: Vec<String>,
    /// Allow only some commands, as in order,get, or deny some, as in -flushall,-@admin
    #[arg(long, value_name = "RULES", allow_hyphen_values = true)]
    commands: Vec<String>,
}

fn role(name: &str) -> Result<Role, &'static str> {
    Role::named(name).ok_or("a Redis user is a reader or a writer")
}

/// Parses lists of rules, in which a name without a sign allows its command.
fn rules(lists: &[String]) -> Result<Vec<String>, CliError> {
    let signed = |rule: &str| if rule.starts_with(['+', '-']) { rule.to_owned() } else { format!("+{rule}") };
    let rules: Vec<String> =
        lists.iter().flat_map(|list| list.split([',', ' '])).filter(|it| !it.is_empty()).map(signed).collect();
    if rules.is_empty() && !lists.is_empty() {
        return Err(CliError::new(Code::Input, "--commands names no command").help("for example: --commands order,get"));
    }
    let rules = parse_rules(&rules).map_err(|error| CliError::new(Code::Input, error.to_string()))?;
    if !rules.unverified.is_empty() {
        let unverified = rules.unverified.join(" ");
        crate::hint::say(&format!("Redis has no such commands, so your engine must have them: {unverified}"));
    }
    Ok(rules.words)
}

pub(super) fn run(args: &UserArgs, out: &mut Output) -> Result<(), CliError> {
    let rule = |glob: &String| {
        if ["%R~", "%W~"].iter().any(|it| glob.starts_with(it)) { glob.clone() } else { format!("~{glob}") }
    };
    let patterns = parse_keys(&args.keys.iter().map(rule).collect::<Vec<_>>())
        .map_err(|error| CliError::new(Code::Input, error.to_string()))?;
    parse_channels(&args.channels).map_err(|error| CliError::new(Code::Input, error.to_string()))?;
    let rules = rules(&args.commands)?;
    if args.keys.iter().any(|pattern| pattern.contains(',') || pattern.starts_with('~')) {
        crate::hint::say("a comma or a leading ~ is part of the pattern; write --keys 'a:*' --keys 'b:*' for two");
    }
    let password = input::passwords(1)?.concat();
    let mut salt = [0; SALT_BYTES];
    let no_chance = |error| CliError::new(Code::Other, format!("cannot read random bytes: {error}"));
    std::fs::File::open("/dev/urandom").and_then(|mut random| random.read_exact(&mut salt)).map_err(no_chance)?;
    let line = outboard_redis::user_line(&args.name, &password, &salt)
        .map_err(|error| CliError::new(Code::Input, error.to_string()))?;
    let line = match args.role {
        Role::Reader => line + " reader",
        Role::Writer => line,
    };
    let line = patterns.iter().fold(line, |line, patterns| format!("{line} {patterns}"));
    let line = args.channels.iter().fold(line, |line, glob| format!("{line} &{glob}"));
    let line = rules.iter().fold(line, |line, rules| format!("{line} {rules}"));
    out.report([&line], json!({ "$type": "redis_user", "line": line }))
}
