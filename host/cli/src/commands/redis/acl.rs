//! `redis acl`: the ACL command of Redis for an admin. The Redis listener of a node runs it.

use super::{input, load};
use crate::commands::ask::acl::{Listeners, has_flag};
use crate::commands::show;
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::global::Global;
use crate::output::Output;
use clap::{Args, Subcommand};
use outboard_client::Reply;
use serde_json::json;

const ADD_PASSWORD: &str = "--add-password";
const REMOVE_PASSWORD: &str = "--remove-password";

const EXAMPLES: &str = "\
Examples:
  outboard redis acl setuser app --add-password on '~app:*' '&app:*' +@all -@dangerous +info < app.password
  outboard redis acl setuser app --add-password < new.password
  outboard redis acl setuser app --remove-password < old.password
  outboard redis acl setuser default off";

/// Subcommands of `redis acl`.
#[derive(Subcommand, Debug)]
pub(crate) enum AclCommand {
    /// Create or change a user
    #[command(after_help = EXAMPLES)]
    Setuser(SetUserArgs),
    /// Delete users, and close their connections
    Deluser {
        /// Names of the users
        #[arg(required = true, value_name = "NAME")]
        names: Vec<String>,
    },
    /// Show the rights of a user, and an id for each of its passwords
    Getuser {
        /// Name of the user
        name: String,
    },
    /// List the users with their rights
    List,
    /// Create or replace the users in an ACL file of Redis, or in the output of its ACL LIST
    Load(load::LoadArgs),
    /// List the categories of commands, or the commands in one
    Cat {
        /// A category, such as dangerous
        category: Option<String>,
    },
    /// Print a random password
    Genpass {
        /// Its strength in bits
        #[arg(default_value_t = 256)]
        bits: u32,
    },
    /// Check whether a user may run a command; exits with 6 if it may not
    Dryrun {
        /// Name of the user
        name: String,
        /// The command and its arguments
        #[arg(required = true, allow_hyphen_values = true, value_name = "WORD")]
        command: Vec<String>,
    },
    /// Show the latest commands and logins that the nodes have denied
    Log {
        /// Number of entries from each node
        #[arg(default_value_t = 10)]
        count: u32,
        /// Delete the entries instead
        #[arg(long)]
        reset: bool,
    },
}

/// Flags of `redis acl setuser`.
#[derive(Args, Debug)]
pub(crate) struct SetUserArgs {
    /// Name of the user; default is the user of clients that log in without a name, or not at all
    name: String,
    /// Rules as in Redis, such as on, '~app:*', +@all or -flushall
    #[arg(allow_hyphen_values = true, value_name = "RULE")]
    rules: Vec<String>,
    /// Add the password in the first line of stdin
    #[arg(long)]
    add_password: bool,
    /// Remove the password in the next line of stdin
    #[arg(long)]
    remove_password: bool,
}

pub(super) async fn run(global: &Global, command: AclCommand, out: &mut Output) -> Result<(), CliError> {
    let listeners = async || Listeners::new(global).await;
    match command {
        AclCommand::Setuser(args) => {
            let words = words_of(&args)?;
            set_user(&mut listeners().await?, &args.name, &words, out).await
        }
        AclCommand::Deluser { names } => {
            let words: Vec<&str> = ["deluser"].into_iter().chain(names.iter().map(String::as_str)).collect();
            let count = listeners().await?.run(&words).await?.as_integer().unwrap_or(0);
            let line = format!("deleted {count} of {} users", names.len());
            out.report([line], json!({ "$type": "redis_users_deleted", "deleted": count }))
        }
        AclCommand::Getuser { name } => {
            let user = listeners().await?.find_user(&name).await?;
            if user.is_nil() {
                let error = CliError::new(Code::UserNotFound, format!("there is no Redis user {name}"));
                return Err(error.help("outboard redis acl list"));
            }
            out.report(show::acl::user_text(&user), show::acl::user_document(&name, &user))
        }
        AclCommand::List => report_list("redis_users", "users", &listeners().await?.run(&["list"]).await?, out),
        AclCommand::Load(args) => load::run(global, &args, out).await,
        AclCommand::Cat { category } => {
            let words: Vec<&str> =
                ["cat"].into_iter().chain(category.as_deref().map(|it| it.trim_start_matches('@'))).collect();
            report_list("redis_acl_names", "names", &listeners().await?.run(&words).await?, out)
        }
        AclCommand::Genpass { bits } => {
            let password = show::acl::text(&listeners().await?.run(&["genpass", &bits.to_string()]).await?);
            out.report([&password], json!({ "$type": "redis_password", "password": password }))
        }
        AclCommand::Dryrun { name, command } => {
            let words: Vec<&str> = ["dryrun", &name].into_iter().chain(command.iter().map(String::as_str)).collect();
            match listeners().await?.run(&words).await? {
                reply if reply.is_ok() => {
                    out.report(["allowed"], json!({ "$type": "redis_acl_allowed", "name": name }))
                }
                denial => Err(CliError::new(Code::UserDenied, show::acl::text(&denial))),
            }
        }
        AclCommand::Log { reset: true, .. } => {
            let nodes = listeners().await?.run_on_all(&["log", "reset"]).await?.len();
            out.report(
                [format!("emptied the log on {nodes} nodes")],
                json!({ "$type": "redis_acl_reset", "nodes": nodes }),
            )
        }
        AclCommand::Log { count, reset: false } => {
            let entries = show::acl::log_entries(&listeners().await?.run_on_all(&["log", &count.to_string()]).await?);
            out.report(show::acl::log_text(&entries), json!({ "$type": "redis_acl_log", "entries": entries }))
        }
    }
}

/// Returns the words of the command. clap takes whatever follows a rule for another rule.
fn words_of(args: &SetUserArgs) -> Result<Vec<Vec<u8>>, CliError> {
    let is_given = |flag, is_set: bool| is_set || args.rules.iter().any(|rule| rule == flag);
    let signs =
        [(b">", is_given(ADD_PASSWORD, args.add_password)), (b"<", is_given(REMOVE_PASSWORD, args.remove_password))];
    let signs: Vec<_> = signs.into_iter().filter_map(|(sign, is_given)| is_given.then_some(sign)).collect();
    let mut words = vec![b"setuser".to_vec(), args.name.clone().into()];
    for rule in args.rules.iter().filter(|rule| ![ADD_PASSWORD, REMOVE_PASSWORD].contains(&rule.as_str())) {
        if rule.starts_with(['>', '<', '#']) {
            return Err(CliError::new(
                Code::Usage,
                "a password or its hash in an argument is visible in the process list",
            )
            .help("pass it on stdin, with --add-password or --remove-password, or use outboard redis acl load"));
        }
        if rule.starts_with("--") || rule.starts_with('-') && rule.len() == 2 {
            return Err(CliError::new(Code::Usage, "an option follows the rules").help("put options before the rules"));
        }
        words.push(rule.clone().into());
    }
    words.extend(signs.iter().zip(input::passwords(signs.len())?).map(|(sign, it)| [&sign[..], &it].concat()));
    Ok(words)
}

async fn set_user(listeners: &mut Listeners, name: &str, words: &[Vec<u8>], out: &mut Output) -> Result<(), CliError> {
    listeners.find_user(name).await?;
    listeners.run(words).await?;
    let user = listeners.run(&["getuser", name]).await?;
    out.report(show::acl::user_text(&user), show::acl::user_document(name, &user))?;
    if name == "default" {
        return Ok(());
    }
    if !has_flag(&user, "on") && !words.iter().any(|word| word == b"off") {
        hint!("the user cannot log in while it is off; run: outboard redis acl setuser {name} on");
    }
    load::warn_if_open(listeners).await;
    Ok(())
}

fn report_list(kind: &str, field: &str, reply: &Reply, out: &mut Output) -> Result<(), CliError> {
    let lines = show::acl::texts(reply);
    out.report(&lines, json!({ "$type": kind, field: lines }))
}
