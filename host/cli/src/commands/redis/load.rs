//! `redis acl load`: stores the users of a Redis server. It opens no access that the cluster has
//! closed, and removes no password, unless the operator names the user.

use super::input::{self, RedisUser};
use crate::commands::ask::acl::{Listeners, is_open, needs_no_password};
use crate::error::{CliError, Code, unreadable};
use crate::hint::hint;
use crate::input::global::Global;
use crate::output::Output;
use clap::Args;
use outboard_interchange::text;
use serde_json::json;
use std::path::{Path, PathBuf};

/// Flags of `redis acl load`.
#[derive(Args, Debug)]
pub(crate) struct LoadArgs {
    /// The file; - for stdin
    file: PathBuf,
    /// Store this user even if it then needs no password, has other passwords, is turned on or has
    /// more rights; repeatable
    #[arg(long, value_name = "NAME")]
    allow_widening: Vec<String>,
}

/// Stores each user that it may, and then fails if there was another.
pub(super) async fn run(global: &Global, args: &LoadArgs, out: &mut Output) -> Result<(), CliError> {
    let users = read_users(&args.file)?;
    let mut listeners = Listeners::new(global).await?;
    // A node can have the password of `default` in a file of its own.
    let defaults = listeners.run_on_all(&["getuser", "default"]).await?;
    let is_open = defaults.iter().all(|(_, user)| needs_no_password(user));

    let mut loaded = Vec::new();
    let mut refused = Vec::new();
    for user in &users {
        let may_widen = args.allow_widening.contains(&user.name);
        match store(&mut listeners, user, may_widen, is_open).await {
            Ok(()) => loaded.push(&user.name),
            Err(error) if error.code == Code::Input => refused.push(format!("line {}: {}", user.line, error.message)),
            Err(error) => return Err(error),
        }
    }

    let lines = loaded.iter().map(|name| format!("stored {name}"));
    out.report(lines, json!({ "$type": "redis_users_loaded", "users": loaded, "refused": refused }))?;
    warn_if_open(&mut listeners).await;
    crate::hint::warn(&refused);
    if refused.is_empty() {
        return Ok(());
    }
    Err(CliError::new(Code::Input, format!("{} of {} users were not stored", refused.len(), users.len())).help(
        "change or delete their lines, and load the file again; to give a user more access or other passwords, \
         add --allow-widening NAME",
    ))
}

fn read_users(file: &Path) -> Result<Vec<RedisUser>, CliError> {
    let text = if file == Path::new("-") { text::read_all(std::io::stdin().lock()) } else { text::read_file(file) };
    input::redis_users(&text.map_err(|error| unreadable(file, &error))?).map_err(|why| {
        CliError::new(Code::Input, format!("{}: {why}", file.display()))
            .help("redis-cli acl list | outboard redis acl load -")
    })
}

/// Replaces one user. The cluster `is_open` if no node demands a login.
async fn store(listeners: &mut Listeners, user: &RedisUser, may_widen: bool, is_open: bool) -> Result<(), CliError> {
    let RedisUser { name, rules, .. } = user;
    let existing = listeners.find_user(name).await?;
    let admits_anybody_now = is_open || name != "default" && needs_no_password(&existing);
    if !may_widen && admits_anybody(rules) && !admits_anybody_now {
        return Err(CliError::new(Code::Input, format!("the user {name} would admit anybody without a password")));
    }

    // The node compares both versions, because only it knows the passwords.
    let guard = (!may_widen && !existing.is_nil()).then_some("no-wider");
    let start = ["setuser", name, "reset"].into_iter();
    let words: Vec<&str> = start.chain(rules.iter().map(String::as_str)).chain(guard).collect();
    listeners.run(&words).await.map(drop)
}

/// Returns whether these rules make a user that is on and needs no password.
fn admits_anybody(rules: &[String]) -> bool {
    let mut is_on = false;
    let mut needs_password = true;
    for rule in rules {
        match &rule.to_ascii_lowercase()[..] {
            "on" => is_on = true,
            "off" => is_on = false,
            "nopass" => needs_password = false,
            "reset" => (is_on, needs_password) = (false, true),
            other => needs_password |= other == "resetpass" || other.starts_with(['>', '#']),
        }
    }
    is_on && !needs_password
}

/// Tells the operator if other users keep nobody out yet.
pub(super) async fn warn_if_open(listeners: &mut Listeners) {
    if is_open(listeners).await {
        hint!("clients still need no login; to require one, run: outboard redis acl setuser default off");
    }
}
