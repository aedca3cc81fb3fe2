//! `cluster init` creates the directories of a new cluster offline. `cluster renew` renews a
//! certificate manually. The other subcommands have files of their own.

mod admin;
mod authority;

use std::io::{self, BufRead, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::error::node::not_formed;
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::node::owner::KeepOwner;
use crate::output::Output;
use crate::output::json;
use crate::remote::contexts;
use crate::remote::session::ADMIN_CONTEXT;
use crate::units;
use authority::CreateArgs;
use clap::{Args, Subcommand};
use outboard_client::Context;
use outboard_identity::{Authority, ClusterId, Credentials, CredentialsError, Principal, Validity};
use outboard_node::formation::{self, FormError, NodeSpec, Signing};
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

/// Flags of `cluster renew`, and of the steps of `cluster authority`.
#[derive(Args, Debug)]
pub(crate) struct RenewArgs {
    /// Name or file of a context, or data directory of a node
    #[arg(value_name = "CONTEXT|DIR")]
    target: String,
    /// Directory of the authority: the output of cluster authority create or, for renew, also ca in
    /// the data directory of a voter
    #[arg(long, value_name = "DIR")]
    ca: PathBuf,
    /// Check the request; change nothing
    #[arg(long)]
    dry_run: bool,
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
        ClusterCommand::Renew(args) => renew(&args, out),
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
        return out.plan(format!("would {summary}"), json!({ "$type": "cluster_formed", "nodes": nodes }));
    }
    if !args.yes && io::stdin().is_terminal() {
        confirm(&summary)?;
    }
    let signing = if args.offline_ca { Signing::Offline } else { Signing::Nodes };
    let formed = formation::form_with(&args.out, &args.nodes, signing).map_err(not_formed)?;
    let endpoints = args.nodes.iter().map(|node| node.address.clone()).collect();
    let context_path = args.out.join(ADMIN_CONTEXT);
    Context::new(endpoints, formed.admin).save(&context_path)?;
    if out.format().is_json() {
        let folders = args.nodes.iter().zip(&formed.node_dirs).map(
            |(node, dir)| json!({ "name": node.name, "address": node.address, "data_dir": dir.display().to_string() }),
        );
        out.document(&json!({
            "$type": "cluster_formed",
            "cluster": formed.cluster.to_string(),
            "nodes": folders.collect::<Vec<_>>(),
            "context": context_path.display().to_string(),
        }))
    } else {
        let count = match args.nodes.len() {
            1 => "1 node".to_owned(),
            count => format!("{count} nodes"),
        };
        out.line(format!("cluster {}  {count}  in {}", formed.cluster, args.out.display()))?;
        out.flush()?;
        eprint!("{}", next_steps(&formed.node_dirs, &args.out, &context_path));
        Ok(())
    }
}

/// The owner of a certificate that is renewed manually, and the path where it is stored.
enum RenewalTarget {
    Context(Context, PathBuf),
    Node(Credentials, PathBuf),
}

impl RenewalTarget {
    fn find(target: &str) -> Result<RenewalTarget, CliError> {
        let dir = Path::new(target);
        if dir.is_dir() {
            let home = dir.join("identity");
            return Ok(RenewalTarget::Node(Credentials::load(&home).map_err(unusable)?, home));
        }
        Ok(RenewalTarget::Context(contexts::load(target)?, contexts::path(target)?))
    }

    fn credentials(&self) -> &Credentials {
        match self {
            RenewalTarget::Context(context, _) => &context.credentials,
            RenewalTarget::Node(credentials, _) => credentials,
        }
    }

    fn save(self, credentials: Credentials) -> Result<(), CliError> {
        match self {
            RenewalTarget::Context(context, path) => Ok(Context::new(context.endpoints, credentials).save(&path)?),
            RenewalTarget::Node(_, home) => credentials.save(&home).map_err(unusable),
        }
    }
}

fn renew(args: &RenewArgs, out: &mut Output) -> Result<(), CliError> {
    let target = RenewalTarget::find(&args.target)?;
    let authority = Authority::load_with(&args.ca, outboard_interchange::text::read_pem).map_err(unusable)?;
    let present = target.credentials();
    check_cluster(&args.target, &args.ca, authority.cluster(), present)?;
    if authority.pin() != present.authority_pin() {
        let text = format!("the certificate of {} is not from the authority in {}", args.target, args.ca.display());
        return Err(CliError::new(Code::Conflict, text).help("outboard cluster authority --help"));
    }
    // The new certificate has the same principal. So renewing grants no new permissions, and does
    // not restore revoked ones.
    let principal = present.principal().clone();
    let request = present.renewal_request().map_err(unusable)?;
    let certificate = authority.sign(&request, &principal, Validity::usual()).map_err(unusable)?;
    let renewed = present.renewed(&certificate, authority.certificate_pem()).map_err(unusable)?;
    let left = renewed.valid_until().duration_since(SystemTime::now()).unwrap_or_default();
    let left_ms = u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
    if args.dry_run {
        let text = format!("would renew the certificate of {principal} for {}", units::age(left_ms));
        let principal = principal.to_string();
        let left = json::id(left_ms);
        return out.plan(text, json!({ "$type": "renewed", "principal": principal, "expires_in_ms": left }));
    }
    let is_node = matches!(principal, Principal::Node(_));
    target.save(renewed)?;
    if out.format().is_json() {
        let principal = principal.to_string();
        let left = json::id(left_ms);
        out.document(&json!({ "$type": "renewed", "principal": principal, "expires_in_ms": left }))?;
    } else {
        out.line(format!("the certificate of {principal} is now valid for {}", units::age(left_ms)))?;
    }
    out.flush()?;
    if is_node {
        hint!("a running node loads the new certificate at its next start");
    }
    Ok(())
}

fn check_cluster(target: &str, ca: &Path, there: ClusterId, present: &Credentials) -> Result<(), CliError> {
    if there != present.cluster() {
        let here = present.cluster();
        let ca = ca.display();
        let text = format!("the certificate authority in {ca} belongs to {there}, but {target} belongs to {here}");
        return Err(CliError::new(Code::Conflict, text).help("use --ca DIR with the authority of the same cluster"));
    }
    Ok(())
}

fn unusable(error: CredentialsError) -> CliError {
    let code = match &error {
        CredentialsError::Read { .. } => Code::ReadFile,
        CredentialsError::Write { .. } => Code::WriteFile,
        CredentialsError::Damaged { .. } | CredentialsError::Issue { .. } => Code::Credentials,
    };
    CliError::new(code, error.to_string())
}

/// Returns the commands to run next.
fn next_steps(node_dirs: &[PathBuf], out: &Path, context: &Path) -> String {
    let mut text = String::from(
        "next, copy each data directory to its machine (it contains a private key) and start the node there:\n",
    );
    for dir in node_dirs {
        text.push_str(&format!("  outboard start --data-dir {}\n", dir.display()));
    }
    text.push_str(&format!("then:\n  outboard -c {} status\n", context.display()));
    text.push_str(&format!(
        "keep {} secret: its key lets anyone join the cluster or connect as any client\n",
        out.join("ca").display()
    ));
    text
}

fn parse_node(text: &str) -> Result<NodeSpec, String> {
    let (name, address) = text.split_once('=').ok_or("expected NAME=HOST:PORT, such as n1=10.0.0.5:4410")?;
    Ok(NodeSpec { name: name.trim().to_owned(), address: crate::input::address::node(address)? })
}

fn check_empty(out: &Path) -> Result<(), CliError> {
    match formation::is_empty(out) {
        Ok(false) => Err(not_formed(FormError::NotEmpty(out.to_owned()))),
        // A missing directory is created later. If the directory cannot be read, creating the
        // cluster reports the reason.
        Ok(true) | Err(_) => Ok(()),
    }
}

fn confirm(what: &str) -> Result<(), CliError> {
    eprint!("{what}? [y/N] ");
    let mut answer = String::new();
    let asked = io::stderr().flush().and_then(|()| io::stdin().lock().read_line(&mut answer));
    let is_yes = asked.is_ok() && matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes");
    if is_yes {
        Ok(())
    } else {
        Err(CliError::new(Code::NotConfirmed, "not confirmed; nothing was created").help("use --yes"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_a_name_and_an_address() {
        let node = parse_node("n1=[::1]:4410").expect("a node");
        assert_eq!((node.name.as_str(), node.address.as_str()), ("n1", "[::1]:4410"));
        assert!(parse_node("n1:4410").is_err());
    }

    #[test]
    fn certificates_can_be_renewed_by_hand_only_with_the_authority_of_their_cluster() {
        use std::time::Duration;
        let folder = tempfile::tempdir().expect("a directory");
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
            renew(&args, &mut Output::new(crate::output::Format::Text, Box::new(std::io::sink())))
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
        let folder = tempfile::tempdir().expect("a directory");
        assert!(check_empty(folder.path()).is_ok() && check_empty(&folder.path().join("new")).is_ok());
        std::fs::write(folder.path().join("mine"), "").expect("writable");
        assert_eq!(check_empty(folder.path()).expect_err("not empty").code.exit(), 4);
    }
}
