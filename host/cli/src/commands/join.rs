//! `join`: joins a cluster with a token, as a node or as a client.
//!
//! If the command is interrupted, running it again continues where it stopped: the private key is
//! already on disk, and the cluster recognises it. For a node that has already joined, the same
//! command starts the node.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::commands::start::{self, StartArgs};
use crate::error::{CliError, Code, unwritable};
use crate::hint::hint;
use crate::input::address::{self, with_port};
use crate::input::global::Global;
use crate::output::Output;
use crate::remote::session::{self, DEFAULT_CONTEXT};
use crate::remote::{contexts, enrol};
use clap::Args;
use outboard_client::{Client, ClientError, Context, Options};
use outboard_identity::{Principal, Token};
use outboard_net::JoinError;
use outboard_node::enrolment::{self, EnrolError};
use serde_json::json;

/// Maximum time to find out whether the client of an existing context was revoked.
const REVOCATION_TIMEOUT: Duration = Duration::from_secs(3);
/// Environment variable that contains the token.
const TOKEN: &str = "OUTBOARD_TOKEN";

/// Flags of `join`.
#[derive(Args, Debug)]
pub(crate) struct JoinArgs {
    /// Address of any node of the cluster
    #[arg(value_name = "HOST:PORT", value_parser = address::node)]
    seed: String,
    /// Join token, or - to read it from stdin
    #[arg(value_name = "TOKEN", env = TOKEN, hide_env_values = true)]
    token: Option<String>,
    #[command(flatten)]
    pub(crate) start: StartArgs,
    /// The first given flag that applies only to nodes.
    #[arg(skip)]
    node_only: Option<&'static str>,
}

impl JoinArgs {
    pub(crate) fn resolve(self) -> Result<JoinArgs, CliError> {
        // Only flags and environment variables count here. A configuration file for nodes may also
        // exist on the machine of a client.
        let node_only = self.start.node_only();
        Ok(JoinArgs { start: self.start.resolve()?, node_only, ..self })
    }
}

pub(crate) fn run(global: &Global, args: JoinArgs, out: &mut Output) -> Result<(), CliError> {
    let JoinArgs { seed, token, start, node_only } = args;
    let token = match token {
        Some(text) => {
            let token = enrol::token(&text)?;
            reexec_without_token(&text);
            Some(token)
        }
        None => start.token()?,
    };
    let token = token.ok_or_else(|| CliError::new(Code::Usage, "there is no token").help("outboard token create"))?;
    if token.purpose().is_node() {
        return start::run(start.joining(seed, data_dir()?), Some(token), global);
    }
    if let Some(flag) = node_only {
        let text = format!("this token is for a {}, but {flag} is only for nodes", token.purpose());
        let help = format!("omit {flag}, or create a token for a node: outboard token create");
        return Err(CliError::new(Code::Usage, text).help(help));
    }
    let runtime = start::runtime()?;
    runtime.block_on(client(global, &seed, &token, start.name.as_deref().unwrap_or_default(), out))
}

/// Hides a token that was given as an argument. All users could see it in the process list for as
/// long as the node runs. Therefore the process executes this program again with the token in an
/// environment variable, which only the same user can read.
fn reexec_without_token(token: &str) {
    let mut arguments: Vec<OsString> = std::env::args_os().collect();
    // A token from the environment or from stdin is not in the process list.
    let Some(typed) = arguments.iter().position(|argument| argument == token).filter(|_| token != "-") else { return };
    arguments.remove(typed);
    let Ok(program) = std::env::current_exe() else { return };
    let error = Command::new(program).arg0(&arguments[0]).args(&arguments[1..]).env(TOKEN, token).exec();
    tracing::warn!(%error, "the token remains visible in the process list");
}

/// Returns the default data directory of a node: `outboard` in the data directory of the user.
fn data_dir() -> Result<PathBuf, CliError> {
    let set = |name: &str| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let home = set("XDG_DATA_HOME").or_else(|| set("HOME").map(|home| home.join(".local/share")));
    home.map(|home| home.join("outboard")).ok_or_else(|| {
        CliError::new(Code::Usage, "there is no default data directory: HOME is not set").help("use --data-dir DIR")
    })
}

/// Joins as a client and saves the credentials as a context.
async fn client(global: &Global, seed: &str, token: &Token, name: &str, out: &mut Output) -> Result<(), CliError> {
    let path = contexts::path(global.context.as_deref().unwrap_or(DEFAULT_CONTEXT))?;
    if path.exists() {
        let known = contexts::load_file(&path)?;
        let is_ours = known.credentials.authority_pin() == token.pin();
        if !is_ours || !is_revoked(&known, global).await {
            check_context(&known, &path, token, name)?;
            // The same command was probably run twice.
            hint!("this client has already joined; the token was not used");
            return print_client(&known, &path, out);
        }
        hint!("{} was revoked; joining as a new client", known.credentials.principal());
    }
    let key_dir = path.with_extension("joining");
    let join = async |address| enrolment::join_client(address, token, &key_dir, name).await;
    let (_, joined) = enrol::contact(&[seed.to_owned()], global.timeout, join).await?.map_err(|error| {
        if matches!(&error, EnrolError::Join(JoinError::Refused(_))) && !error.is_passing() {
            // The cluster rejected the request, so no later attempt can continue with this key.
            if let Err(error) = std::fs::remove_dir_all(&key_dir) {
                tracing::error!(%error, "cannot remove the rejected key in {}", key_dir.display());
            }
        }
        enrol::not_joined(error)
    })?;
    let mut endpoints = joined.endpoints;
    let seed = with_port(seed);
    endpoints.retain(|endpoint| *endpoint != seed);
    endpoints.insert(0, seed);
    let context = Context::new(endpoints, joined.credentials);
    context.save(&path)?;
    // The context now contains the key.
    std::fs::remove_dir_all(&key_dir).map_err(|error| unwritable(&key_dir, &error))?;
    print_client(&context, &path, out)
}

/// Whether the cluster has revoked the client of this context. If no node responds, it has not.
async fn is_revoked(known: &Context, global: &Global) -> bool {
    let options = Options { timeout: global.timeout.min(REVOCATION_TIMEOUT), ..session::options(global) };
    let Ok(client) = Client::new(known, options) else { return false };
    matches!(client.status().await, Err(ClientError::Auth(_))) && client.is_revoked()
}

/// Checks that an existing context is the one that this command would create.
fn check_context(known: &Context, path: &Path, token: &Token, name: &str) -> Result<(), CliError> {
    let other = |what: String| {
        let text = format!("the context {} belongs to {what}", path.display());
        Err(CliError::new(Code::FolderNotEmpty, text).help("use -c NAME to create a context with another name"))
    };
    if known.credentials.authority_pin() != token.pin() {
        return other(format!("another cluster, {}", known.cluster));
    }
    match known.credentials.principal() {
        Principal::Client { name: own } if !name.is_empty() && own != name => other(format!("the client {own}")),
        Principal::Client { .. } | Principal::Node(_) => Ok(()),
    }
}

fn print_client(context: &Context, path: &Path, out: &mut Output) -> Result<(), CliError> {
    let principal = context.credentials.principal().to_string();
    let (cluster, file) = (context.cluster.to_string(), path.display().to_string());
    let document = json!({ "$type": "joined", "cluster": cluster, "principal": principal, "context": file });
    out.report([format!("joined {cluster} as {principal}")], document)?;
    hint!("the context is in {}; try: outboard status", path.display());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_identity::{Authority, ClusterId};
    use outboard_wire::access::{Role, TokenPurpose};

    #[test]
    fn an_existing_context_is_accepted_only_for_the_same_cluster_and_client() {
        let ours = Authority::create(ClusterId::random()).expect("an authority");
        let other = Authority::create(ClusterId::random()).expect("an authority");
        let known = Context::new(vec!["h:1".into()], ours.issue_client("ana").expect("signed"));
        let token = |authority: &Authority| Token::generate(TokenPurpose::Client(Role::Reader), authority.pin());
        let judge = |authority, name| check_context(&known, Path::new("x.toml"), &token(authority), name);
        assert!(judge(&ours, "").is_ok() && judge(&ours, "ana").is_ok());
        let refused = judge(&ours, "bob").expect_err("another client");
        assert!(refused.message.ends_with("belongs to the client ana") && refused.code.exit() == 4, "{refused:?}");
        let refused = judge(&other, "ana").expect_err("another cluster");
        assert!(refused.message.contains("belongs to another cluster") && refused.help.is_some(), "{refused:?}");
    }
}
