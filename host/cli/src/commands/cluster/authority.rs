//! `cluster authority`: replaces the certificate authority of a cluster in three steps. Nodes and
//! clients that are one step apart accept each other, so the cluster keeps serving.
//!
//! The steps change files and send nothing. Over the network, the holder of a leaked key cannot be
//! told from a node or an admin, and would get a new certificate, too. For the same reason, a node
//! that trusts two authorities neither signs certificates nor fetches or sends a key.

use super::renew::{RenewArgs, RenewalTarget, check_cluster};
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::node::new_node::check_empty;
use crate::output::Output;
use clap::{Args, Subcommand};
use outboard_identity::{Authority, Credentials, Validity};
use outboard_interchange::text;
use serde_json::json;
use std::path::{Path, PathBuf};

/// Subcommands of `cluster authority`.
#[derive(Subcommand, Debug)]
pub(crate) enum AuthorityCommand {
    /// Create a new certificate authority for an existing cluster
    Create(CreateArgs),
    /// Step 1: make a node or context trust the new authority as well
    Trust(RenewArgs),
    /// Step 2, after step 1 everywhere: give a node or context a new key, signed by the new authority
    Switch(RenewArgs),
    /// Step 3, after step 2 everywhere: make a node or context reject the old authority
    Finish(RenewArgs),
}

/// Flags of `cluster authority create`.
#[derive(Args, Debug)]
pub(crate) struct CreateArgs {
    /// Any context or data directory of the cluster; it is not changed
    #[arg(value_name = "CONTEXT|DIR")]
    target: String,
    /// New or empty directory for the certificate and the key of the authority
    #[arg(long, value_name = "DIR")]
    pub(super) out: PathBuf,
    /// Check the request; create nothing
    #[arg(long)]
    dry_run: bool,
}

#[derive(Copy, Clone, Eq, PartialEq)]
enum Step {
    Trust,
    Switch,
    Finish,
}

pub(super) fn run(command: AuthorityCommand, out: &mut Output) -> Result<(), CliError> {
    match command {
        AuthorityCommand::Create(args) => create(&args, out),
        AuthorityCommand::Trust(args) => take_step(Step::Trust, &args, out),
        AuthorityCommand::Switch(args) => take_step(Step::Switch, &args, out),
        AuthorityCommand::Finish(args) => take_step(Step::Finish, &args, out),
    }
}

fn create(args: &CreateArgs, out: &mut Output) -> Result<(), CliError> {
    let cluster = RenewalTarget::find(&args.target)?.credentials().cluster();
    check_empty(&args.out)?;
    let dir = args.out.display().to_string();
    let document = json!({ "$type": "authority_created", "cluster": cluster.to_string(), "dir": dir });
    let what = format!("a certificate authority for {cluster} in {dir}");
    if args.dry_run {
        return out.plan([format!("would create {what}")], document);
    }
    Authority::create(cluster).and_then(|authority| authority.save(&args.out))?;
    out.report([format!("created {what}")], document)?;
    hint!("next, for every node and context: outboard cluster authority trust CONTEXT|DIR --ca {dir}");
    Ok(())
}

fn take_step(step: Step, args: &RenewArgs, out: &mut Output) -> Result<(), CliError> {
    let target = RenewalTarget::find(&args.target)?;
    let changed = after_step(step, args, target.credentials())?;
    let (name, effect, next) = match step {
        Step::Trust => ("trust", "trusts the new authority", "continue with: outboard cluster authority switch"),
        Step::Switch => {
            ("switch", "has a certificate of the new authority", "continue with: outboard cluster authority finish")
        }
        Step::Finish => (
            "finish",
            "trusts only the new authority",
            "revoke all tokens, and then copy the authority to DIR/ca of a voter and restart it",
        ),
    };
    let principal = changed.principal().to_string();
    let document = json!({ "$type": "authority_step", "step": name, "principal": principal });
    if args.dry_run {
        return out.plan([format!("after this step, {principal} {effect}")], document);
    }
    let is_node = matches!(target, RenewalTarget::Node(..));
    if is_node && step == Step::Switch {
        // A node does not start with the key of another authority than its own.
        let kept = Path::new(&args.target).join("ca");
        if !Authority::load(&kept).is_ok_and(|kept| kept.pin() == changed.authority_pin()) {
            Authority::delete(&kept)?;
        }
    }
    target.save(changed)?;
    out.report([format!("{principal} {effect}")], document)?;
    let user = if is_node { "the node" } else { "the programs that use this context" };
    hint!("restart {user}; after this step on all nodes and contexts, {next}");
    Ok(())
}

/// Returns the credentials after a step. Fails if the step before it is missing.
fn after_step(step: Step, args: &RenewArgs, present: &Credentials) -> Result<Credentials, CliError> {
    let (new, pin, cluster) = Authority::load_certificate(&args.ca, text::read_pem)?;
    check_cluster(&args.target, &args.ca, cluster, present)?;
    let target = &args.target;
    let ca = args.ca.display();
    let refuse = |what: &str, help: String| {
        Err(CliError::new(Code::Conflict, format!("{target} {what} the authority in {ca}; nothing was changed"))
            .help(help))
    };
    let first = |step| format!("first: outboard cluster authority {step} {target} --ca {ca}");
    let trusted = present.ca_pem().trim_end();
    // The first step appends the new authority.
    let is_new = present.is_changing_authority() && trusted.ends_with(new.trim());
    let trusting = |trusted: &str| Ok(Credentials::from_pem(present.certificate_pem(), present.key_pem(), trusted)?);
    match step {
        _ if !is_new && trusted.contains(new.trim()) => refuse(
            "already uses",
            "unless the change is finished, use --ca with the output of cluster authority create".to_owned(),
        ),
        Step::Trust if is_new => Ok(present.clone()),
        Step::Trust => trusting(&format!("{trusted}\n{new}")),
        Step::Switch | Step::Finish if !is_new => refuse("does not trust", first("trust")),
        Step::Switch => {
            // The key is new as well, because it is stored beside that of the old authority.
            let authority = Authority::load_with(&args.ca, text::read_pem)?;
            let issued = authority.issue(present.principal().clone(), Validity::usual())?;
            Ok(Credentials::from_pem(issued.certificate_pem(), issued.key_pem(), present.ca_pem())?)
        }
        Step::Finish if present.authority_pin() != pin => refuse("has no certificate of", first("switch")),
        Step::Finish => trusting(&new),
    }
}
