//! `cluster`: works offline on the files of a cluster. `cluster init`, which creates them, is here.
//!
//! | module | job |
//! | --- | --- |
//! | `admin`, `authority` | creates an admin context; replaces the certificate authority |
//! | `renew` | renews a certificate |

mod admin;
mod authority;
mod renew;

use std::path::PathBuf;

use crate::error::node::not_formed;
use crate::error::{CliError, Code};
use crate::input::confirm;
use crate::node::new_node::check_empty;
use crate::node::owner::KeepOwner;
use crate::output::Output;
use crate::remote::contexts;
use crate::remote::session::ADMIN_CONTEXT;
use crate::units;
use authority::CreateArgs;
use clap::{Args, Subcommand};
use outboard_client::Context;
use outboard_node::formation::{self, NodeSpec, Signing};
use renew::RenewArgs;
use serde_json::json;

/// Subcommands of `cluster`.
#[derive(Subcommand, Debug)]
pub(crate) enum ClusterCommand {
    /// Create a cluster offline: its certificate authority, a data directory for each node and an
    /// admin context
    Init(InitArgs),
    /// Renew the certificate of a context or a node manually, on a machine that has the key of the
    /// certificate authority
    Renew(RenewArgs),
    /// Create an admin context from the data directory of a voter, for example after the first one
    /// was lost
    Admin(admin::AdminArgs),
    /// Replace the certificate authority of a running cluster: create, trust, switch, finish
    #[command(subcommand)]
    Authority(authority::AuthorityCommand),
}

/// Flags of `cluster init`.
#[derive(Args, Debug)]
pub(crate) struct InitArgs {
    /// Nodes of the cluster, as NAME=HOST:PORT, separated by commas
    #[arg(long, required = true, value_name = "n1=ADDR,…", value_delimiter = ',', value_parser = parse_node)]
    nodes: Vec<NodeSpec>,
    /// New or empty directory for the files of the cluster
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// Keep the authority's key off the nodes; this disables join tokens, and certificates must be
    /// renewed manually
    #[arg(long)]
    offline_ca: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    /// Show what would be created; create nothing
    #[arg(long)]
    dry_run: bool,
}

impl ClusterCommand {
    /// The directories and files that the command may write.
    fn paths(&self) -> Vec<PathBuf> {
        use authority::AuthorityCommand::{Create, Finish, Switch, Trust};
        match self {
            ClusterCommand::Init(InitArgs { out, .. }) | ClusterCommand::Authority(Create(CreateArgs { out, .. })) => {
                vec![out.clone()]
            }
            ClusterCommand::Admin(args) => [args.dir.clone()].into_iter().chain(args.out.clone()).collect(),
            ClusterCommand::Renew(args) | ClusterCommand::Authority(Trust(args) | Switch(args) | Finish(args)) => {
                let dir = PathBuf::from(&args.target);
                if dir.is_dir() { vec![dir] } else { contexts::path(&args.target).into_iter().collect() }
            }
        }
    }
}

pub(crate) fn run(command: ClusterCommand, out: &mut Output) -> Result<(), CliError> {
    let _owners: Vec<KeepOwner> = command.paths().iter().map(|path| KeepOwner::of(path)).collect();
    match command {
        ClusterCommand::Init(args) => init(&args, out),
        ClusterCommand::Renew(args) => renew::run(&args, out),
        ClusterCommand::Admin(args) => admin::run(&args, out),
        ClusterCommand::Authority(command) => authority::run(command, out),
    }
}

fn init(args: &InitArgs, out: &mut Output) -> Result<(), CliError> {
    check_empty(&args.out)?;
    let plan: Vec<String> = args.nodes.iter().map(|node| format!("{} at {}", node.name, node.address)).collect();
    let summary = format!("create a cluster in {} with the nodes {}", args.out.display(), plan.join(", "));
    if args.dry_run {
        let nodes: Vec<_> =
            args.nodes.iter().map(|node| json!({ "name": node.name, "address": node.address })).collect();
        return out.plan([format!("would {summary}")], json!({ "$type": "cluster_formed", "nodes": nodes }));
    }
    // Nothing can be lost in an empty directory, so the question is only a chance to read the plan.
    if !args.yes && confirm::is_possible() && !confirm::ask(&format!("{summary}?")) {
        return Err(CliError::new(Code::NotConfirmed, "not confirmed; nothing was created").help("use --yes"));
    }
    let signing = if args.offline_ca { Signing::Offline } else { Signing::Nodes };
    let formed = formation::form_with(&args.out, &args.nodes, signing).map_err(not_formed)?;
    let endpoints = args.nodes.iter().map(|node| node.address.clone()).collect();
    let context_path = args.out.join(ADMIN_CONTEXT);
    Context::new(endpoints, formed.admin).save(&context_path)?;
    let folders = args.nodes.iter().zip(&formed.node_dirs).map(
        |(node, dir)| json!({ "name": node.name, "address": node.address, "data_dir": dir.display().to_string() }),
    );
    let document = json!({
        "$type": "cluster_formed",
        "cluster": formed.cluster.to_string(),
        "nodes": folders.collect::<Vec<_>>(),
        "context": context_path.display().to_string(),
    });
    let count = units::plural(args.nodes.len() as u64, "node");
    out.report([format!("cluster {}  {count}  in {}", formed.cluster, args.out.display())], document)?;
    if !out.format().is_json() {
        let ca = args.out.join("ca");
        eprintln!(
            "next, copy each data directory to its machine (it contains a private key) and start the node there:"
        );
        formed.node_dirs.iter().for_each(|dir| eprintln!("  outboard start --data-dir {}", dir.display()));
        eprintln!("then:\n  outboard -c {} status", context_path.display());
        eprintln!("keep {} secret: its key lets anyone join the cluster or connect as any client", ca.display());
    }
    Ok(())
}

fn parse_node(text: &str) -> Result<NodeSpec, String> {
    let (name, address) = text.split_once('=').ok_or("expected NAME=HOST:PORT, such as n1=10.0.0.5:4410")?;
    Ok(NodeSpec { name: name.trim().to_owned(), address: crate::input::address::node(address)? })
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_identity::{Authority, ClusterId, Credentials, Validity};
    use outboard_test_support::{temp_dir, write_file};
    use std::path::Path;
    use std::time::{Duration, SystemTime};

    #[test]
    fn a_node_is_a_name_and_an_address() {
        let node = parse_node("n1=[::1]:4410").expect("a node");
        assert_eq!((node.name.as_str(), node.address.as_str()), ("n1", "[::1]:4410"));
        assert!(parse_node("n1:4410").is_err());
    }

    #[test]
    fn certificates_can_be_renewed_by_hand_only_with_the_authority_of_their_cluster() {
        let folder = temp_dir();
        let nodes = [parse_node("n1=127.0.0.1:4410").expect("a node")];
        let formed = formation::form_with(&folder.path().join("c"), &nodes, Signing::Offline).expect("formed");
        let ca = folder.path().join("c").join("ca");
        let now = SystemTime::now();
        let day = Duration::from_secs(24 * 3_600);
        let expired = Validity { from: now - 90 * day, until: now - day };
        let authority = Authority::load(&ca).expect("formed");
        let admin = authority.issue(formed.admin.principal().clone(), expired).expect("signed");
        let path = folder.path().join("admin.toml");
        Context::new(vec!["127.0.0.1:4410".into()], admin.clone()).save(&path).expect("writable");
        let run = |target: &Path, ca: &Path, dry_run| {
            let args = RenewArgs { target: target.display().to_string(), ca: ca.to_owned(), dry_run };
            renew::run(&args, &mut Output::new(crate::output::Format::Text, Box::new(std::io::sink())))
        };
        run(&path, &ca, true).expect("it would");
        assert_eq!(Context::load_file(&path).expect("whole").credentials.serial(), admin.serial());
        run(&path, &ca, false).expect("renewed");
        let renewed = Context::load_file(&path).expect("whole").credentials;
        assert!(renewed.valid_until() > now + 80 * day && renewed.key_pem() == admin.key_pem());
        assert_eq!(renewed.principal(), admin.principal());
        let home = formed.node_dirs[0].join("identity");
        let before = Credentials::load(&home).expect("a node").serial();
        run(&formed.node_dirs[0], &ca, false).expect("renewed");
        assert_ne!(Credentials::load(&home).expect("a node").serial(), before);
        let other = folder.path().join("other");
        Authority::create(ClusterId::random()).and_then(|authority| authority.save(&other)).expect("an authority");
        let refused = run(&path, &other, false).expect_err("another cluster's");
        assert!(refused.code.exit() == 4 && refused.help.is_some(), "{refused:?}");
        assert_eq!(Context::load_file(&path).expect("whole").credentials.serial(), renewed.serial());
        assert_eq!(run(&path, &folder.path().join("nowhere"), false).expect_err("no authority").code, Code::ReadFile);
    }

    #[test]
    fn a_folder_that_holds_something_is_a_failed_precondition() {
        let folder = temp_dir();
        assert!(check_empty(folder.path()).is_ok() && check_empty(&folder.path().join("new")).is_ok());
        write_file(folder.path().join("mine"), "");
        assert_eq!(check_empty(folder.path()).expect_err("not empty").code.exit(), 4);
    }
}
