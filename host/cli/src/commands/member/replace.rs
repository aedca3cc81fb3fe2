//! `member replace` without a learner: removes a dead node, and prepares a new one in its place.
//!
//! The removal comes first, because it frees the name and the address. It costs no availability: the
//! dead node was of no use to a majority. Everything that can be checked is checked before it.

use std::path::PathBuf;
use std::time::Duration;

use super::add::{check_free, create_node};
use super::change::{ChangeFlags, POLL_INTERVAL, change_error, find, request, wait_until};
use crate::commands::decide::silence::Silence;
use crate::commands::token;
use crate::error::{CliError, Code, unwritable};
use crate::input::global::Global;
use crate::node::new_node;
use crate::output::Output;
use crate::remote::session;
use clap::Args;
use outboard_client::{Client, Context};
use outboard_wire::access::{MemberChange, MemberInfo, NodeRole, TokenPurpose};
use serde_json::json;
use tokio::time::{Instant, sleep};

const TOKEN_TTL: Duration = Duration::from_secs(3_600);

/// Flags of `member replace`.
#[derive(Args, Debug)]
pub(crate) struct ReplaceArgs {
    /// Node to remove
    pub(super) old: String,
    /// Learner that replaces it [default: a new node]
    pub(super) new: Option<String>,
    /// Create the data directory of the new node here, instead of a token
    #[arg(long, value_name = "DIR", conflicts_with = "new")]
    pub(super) out: Option<PathBuf>,
    /// Address of the new node [default: the old node's address]
    #[arg(long, value_name = "HOST:PORT", value_parser = crate::input::address::node, conflicts_with = "new")]
    pub(super) address: Option<String>,
    #[command(flatten)]
    pub(super) flags: ChangeFlags,
}

pub(super) async fn run(global: &Global, args: &ReplaceArgs, out: &mut Output) -> Result<(), CliError> {
    args.out.iter().try_for_each(|dir| new_node::check_vacant(dir))?;
    let context = session::context(global)?;
    let client = session::connect(global).await?;
    // Listing tokens needs the same role as creating them.
    client.access_lists().await.map_err(change_error)?;
    let (old, others) = find_dead(&client, args).await?;
    let (name, address) = (&old.name, args.address.as_ref().unwrap_or(&old.address));
    check_free(&others, name, address)?;
    let role = token::role_of_successor(&client, &old).await?;
    let removal = MemberChange::Remove { node: old.node };
    request(&client, removal, ChangeFlags { dry_run: true, ..args.flags }).await?;
    let dir = args.out.as_ref().map(|dir| dir.display().to_string());
    let mut document = json!({ "$type": "member_replaced", "name": name, "address": address, "data_dir": dir });
    if args.flags.dry_run {
        return out.plan([format!("would remove {name}, and prepare a new {name} at {address}")], document);
    }
    if let Some(dir) = &args.out {
        let probe = std::fs::create_dir_all(dir).and_then(|()| tempfile::tempfile_in(dir));
        probe.map_err(|error| unwritable(dir, &error))?;
    }
    request(&client, removal, args.flags).await?;
    // The name and the address must be free, and a removal can take two entries.
    wait_until(&client, global.timeout, |members| members.iter().all(|member| member.node != old.node)).await;
    let endpoints: Vec<String> = others.iter().map(|member| member.address.clone()).collect();
    let new = MemberInfo { address: address.clone(), ..old.clone() };
    session::save_endpoints(global, &[&others[..], &[new]].concat());
    let flag = if role == NodeRole::Voter { String::new() } else { format!(" --{}", TokenPurpose::Node(role)) };
    let unfinished = |error: CliError, help| error.with_context(&format!("{name} is removed, but")).help(help);
    let (line, next) = if let Some(dir) = &args.out {
        let context = Context::new(endpoints, context.credentials);
        let created = create_node(global, &client, &context, &(name.clone(), address.clone()), role, dir).await;
        let again = format!("outboard member add {name}={address} --out {}{flag}", dir.display());
        created.map_err(|error| unfinished(error, again))?;
        (format!("a new {name} is enrolled"), format!("outboard start --data-dir {}", dir.display()))
    } else {
        let created = token::create(&client, &context, TokenPurpose::Node(role), TOKEN_TTL, 1).await;
        let token = created.map_err(|error| unfinished(error, format!("outboard token create{flag}")))?.reveal();
        let seed = &endpoints[0];
        (document["token"], document["join"]) = (json!(token), json!(seed));
        let next = format!("outboard join {seed} {token} --name {name} --advertise {address} --data-dir DIR");
        (token, next)
    };
    let removed = format!("the old {name} is removed; on the machine of {address}, with the node's other flags, run:");
    let mut hints = vec![removed, format!("  {next}")];
    if args.out.is_none() {
        hints.push("without the token, an empty data directory there would found a second cluster".to_owned());
    }
    out.conclude(line, document, &hints)
}

/// Returns the node to replace, and the others with the leader first.
async fn find_dead(client: &Client, args: &ReplaceArgs) -> Result<(MemberInfo, Vec<MemberInfo>), CliError> {
    let (start, mut silence) = (Instant::now(), Silence::default());
    loop {
        let mut members = client.members().await.map_err(change_error)?;
        let old = find(&members, &args.old)?.clone();
        let is_dead = silence.judge(old.is_reachable, start.elapsed());
        if is_dead == Some(true) || args.flags.force && members.len() > 1 {
            members.retain(|member| member.node != old.node);
            members.sort_by_key(|member| (!member.leader, !member.is_reachable));
            return Ok((old, members));
        }
        if is_dead == Some(false) {
            let name = old.name;
            let help = format!("stop it first, or add a learner and run: outboard member replace {name} LEARNER");
            return Err(CliError::new(Code::Conflict, format!("{name} is running; nothing was changed")).help(help));
        }
        sleep(POLL_INTERVAL).await;
    }
}
