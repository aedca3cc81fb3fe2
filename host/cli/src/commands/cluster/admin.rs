//! `cluster admin`: creates an admin context with the key of the certificate authority, which every
//! voter has. It needs no other context, so it is the way back when all of them are lost.

use std::path::PathBuf;

use super::renew::check_cluster;
use crate::error::node::not_started;
use crate::error::{CliError, Code};
use crate::output::Output;
use crate::remote::contexts;
use crate::remote::session::ADMIN_CONTEXT;
use clap::Args;
use outboard_client::Context;
use outboard_identity::{Authority, Credentials};
use outboard_interchange::text;
use outboard_node::formation;
use serde_json::json;

/// Flags of `cluster admin`.
#[derive(Args, Debug)]
pub(crate) struct AdminArgs {
    /// Data directory of a voter, which may be running
    #[arg(value_name = "DIR")]
    pub(super) dir: PathBuf,
    /// File for the context [default: admin.toml in DIR]
    #[arg(long, value_name = "FILE")]
    pub(super) out: Option<PathBuf>,
    /// Name of the client, if admin was revoked and another client has that role
    #[arg(long, value_name = "NAME", default_value = "admin")]
    name: String,
    /// Directory of the authority, if its key is kept offline [default: ca in DIR]
    #[arg(long, value_name = "DIR")]
    ca: Option<PathBuf>,
    /// Check the request; write nothing
    #[arg(long)]
    dry_run: bool,
}

pub(super) fn run(args: &AdminArgs, out: &mut Output) -> Result<(), CliError> {
    let endpoints = formation::known_addresses(&args.dir).map_err(not_started)?;
    let ca = args.ca.clone().unwrap_or_else(|| args.dir.join("ca"));
    if !Authority::is_kept_in(&ca) {
        let text = format!("{} does not contain the key of the certificate authority", ca.display());
        let help = "use the data directory of a voter, or --ca DIR if the key is kept offline";
        return Err(CliError::new(Code::Conflict, text).help(help));
    }
    let authority = Authority::load_with(&ca, text::read_pem)?;
    let node = Credentials::load(&args.dir.join("identity"))?;
    check_cluster(&args.dir.display().to_string(), &ca, authority.cluster(), &node)?;
    let context = Context::new(endpoints, authority.issue_client(&args.name)?);
    let principal = context.credentials.principal();
    let path = args.out.clone().unwrap_or_else(|| args.dir.join(ADMIN_CONTEXT));
    let is_same = |old: Context| old.cluster == context.cluster && old.credentials.principal() == principal;
    if path.exists() && !contexts::load_file(&path).is_ok_and(is_same) {
        let text = format!("{} exists, and is not a context of {principal} in this cluster", path.display());
        return Err(CliError::new(Code::Conflict, text).help("use --out FILE with a new file"));
    }
    let file = path.display().to_string();
    let document = json!({
        "$type": "admin_context",
        "cluster": context.cluster.to_string(),
        "principal": principal.to_string(),
        "context": file,
    });
    if args.dry_run {
        return out.plan([format!("would write a context of {principal} to {file}")], document);
    }
    context.save(&path)?;
    let next = format!("try: outboard -c {file} status");
    out.conclude(format!("{file}  {principal} of {}", context.cluster), document, &[next])
}
