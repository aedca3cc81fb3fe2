//! `recover`: rebuilds a cluster that has permanently lost a majority of its voters. `plan`
//! compares the data directories of the remaining nodes, and `apply` creates a smaller cluster from
//! them. The nodes must not be running.

use crate::error::node::not_recovered;
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::confirm;
use crate::input::global::Global;
use crate::node::owner::KeepOwner;
use crate::output::{Output, table};
use clap::{Args, Subcommand};
use outboard_node::{RecoveryPlan, Survivor};
use serde_json::{Value, json};
use std::path::PathBuf;

/// Subcommands of `recover`.
#[derive(Subcommand, Debug)]
pub(crate) enum RecoverCommand {
    /// Compare the data directories of the remaining nodes and show what would be lost
    Plan(PlanArgs),
    /// Create a smaller cluster from the remaining nodes; missing nodes are excluded permanently
    Apply(ApplyArgs),
}

/// Flags of `recover plan`.
#[derive(Args, Debug)]
pub(crate) struct PlanArgs {
    /// Data directories of all remaining nodes; the nodes must not be running
    #[arg(required = true, value_name = "DIR")]
    dirs: Vec<PathBuf>,
}

/// Flags of `recover apply`.
#[derive(Args, Debug)]
pub(crate) struct ApplyArgs {
    /// Data directories of all remaining nodes; the nodes must not be running
    #[arg(required = true, value_name = "DIR")]
    dirs: Vec<PathBuf>,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    /// Show the plan and change nothing
    #[arg(long)]
    dry_run: bool,
}

pub(crate) fn run(_global: &Global, command: RecoverCommand, out: &mut Output) -> Result<(), CliError> {
    let (RecoverCommand::Plan(PlanArgs { dirs }) | RecoverCommand::Apply(ApplyArgs { dirs, .. })) = &command;
    let _owners: Vec<KeepOwner> = dirs.iter().map(|dir| KeepOwner::of(dir)).collect();
    match command {
        RecoverCommand::Plan(args) => {
            let plan = RecoveryPlan::of(&args.dirs).map_err(not_recovered)?;
            show(&plan, false, out)?;
            hint!("to continue without {}, run:", missing_voters(&plan));
            let dirs: Vec<_> = args.dirs.iter().map(|dir| dir.to_string_lossy()).collect();
            hint!("  outboard recover apply {}", dirs.join(" "));
            Ok(())
        }
        RecoverCommand::Apply(args) => apply(&args, out),
    }
}

fn apply(args: &ApplyArgs, out: &mut Output) -> Result<(), CliError> {
    let plan = RecoveryPlan::of(&args.dirs).map_err(not_recovered)?;
    if args.dry_run {
        return show(&plan, false, out);
    }
    let ask = || {
        text(&plan).iter().for_each(|line| eprintln!("{line}"));
        confirm::ask(&format!("Permanently remove {} from the cluster?", missing_voters(&plan)))
    };
    if !(args.yes || confirm::is_possible() && ask()) {
        return Err(CliError::new(Code::NotConfirmed, "not confirmed; nothing was changed")
            .help("check outboard recover plan, then use --yes"));
    }
    plan.apply().map_err(not_recovered)?;
    show(&plan, true, out)?;
    hint!("next, start each node on its machine:");
    plan.survivors.iter().for_each(|survivor| hint!("  outboard start --data-dir {}", survivor.dir.display()));
    hint!("never start {} again:", missing_voters(&plan));
    hint!("these nodes stop when they reach the new cluster, but until then a majority of them could serve clients");
    Ok(())
}

fn show(plan: &RecoveryPlan, applied: bool, out: &mut Output) -> Result<(), CliError> {
    let done = applied.then(|| format!("recovered: incarnation {}", plan.incarnation));
    out.report(text(plan).into_iter().chain(done), document(plan, applied))
}

fn text(plan: &RecoveryPlan) -> Vec<String> {
    let left = plan.survivors.len();
    let mut lines = vec![format!("cluster {}   {} voters, {left} left", plan.cluster, plan.voters)];
    let row = |Survivor { node, name, term, applied, last, .. }: &Survivor| {
        let leads = if *node == plan.leader().node { "most up-to-date" } else { "" };
        [name.clone(), term.to_string(), applied.to_string(), last.to_string(), leads.to_owned()]
    };
    lines.extend(table::titled(["NODE", ">TERM", ">APPLIED", ">LOG ENDS AT", ""], plan.survivors.iter().map(row)));
    let leader = plan.leader();
    let gone = missing_voters(plan);
    lines.push(format!("missing: {gone}"));
    lines.push(format!(
        "lost: acknowledged writes after {} that only {gone} had; whether there are any is unknown",
        leader.last
    ));
    if plan.uncommitted_entries() > 0 {
        let name = &leader.name;
        let count = plan.uncommitted_entries();
        lines.push(format!("kept: {count} entries of {name} that may not be committed yet; recovery commits them"));
    }
    lines.push(format!(
        "after recovery: {left} {} in term {}, incarnation {}; the cluster rejects {gone}",
        if left == 1 { "voter" } else { "voters" },
        plan.term,
        plan.incarnation
    ));
    lines
}

fn missing_voters(plan: &RecoveryPlan) -> String {
    let names: Vec<&str> = plan.missing_voters.iter().map(|(_, name)| name.as_str()).collect();
    names.join(", ")
}

fn document(plan: &RecoveryPlan, applied: bool) -> Value {
    let position = |index: u64, term: u64| json!({ "index": index, "term": term });
    let survivors = plan.survivors.iter().map(|survivor| {
        json!({
            "node": survivor.node.0,
            "name": survivor.name,
            "data_dir": survivor.dir.display().to_string(),
            "term": survivor.term.0,
            "applied": position(survivor.applied.index.0, survivor.applied.term.0),
            "log_ends_at": position(survivor.last.index.0, survivor.last.term.0),
        })
    });
    let gone = plan.missing_voters.iter().map(|(node, name)| json!({ "node": node.0, "name": name }));
    json!({
        "$type": if applied { "recovered" } else { "recover_plan" },
        "cluster": plan.cluster,
        "voters": plan.voters,
        "survivors": survivors.collect::<Vec<_>>(),
        "most_advanced": plan.leader().name,
        "gone": gone.collect::<Vec<_>>(),
        "undecided": plan.uncommitted_entries(),
        "term": plan.term.0,
        "incarnation": plan.incarnation,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_node::{RecoverError, StartError};
    use std::path::Path;

    #[test]
    fn an_unusable_directory_is_named_once_in_the_error() {
        let dir = Path::new("/data/n1").to_owned();
        let missing = StartError::NotANode { dir: dir.clone(), what: "node.toml is missing".into() };
        let error = not_recovered(RecoverError::Folder { dir: dir.clone(), source: missing });
        assert_eq!(error.message, "/data/n1 does not contain a node: node.toml is missing");
        assert!(error.help.is_some_and(|help| help.contains("the remaining nodes")));
        let damaged = StartError::Corrupt("log/3 at 77".into());
        let error = not_recovered(RecoverError::Folder { dir, source: damaged });
        assert_eq!((error.message.as_str(), error.code.exit()), ("/data/n1: log/3 at 77", 8));
    }
}
