//! `recover`: rebuilds a cluster that has permanently lost a majority of its voters. `plan`
//! compares the data directories of the remaining nodes, and `apply` creates a smaller cluster from
//! them. The nodes must not be running.

use crate::error::node::not_started;
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::global::Global;
use crate::node::owner::KeepOwner;
use crate::output::Output;
use crate::output::json;
use crate::output::table::{Align, columns};
use clap::{Args, Subcommand};
use outboard_node::{RecoverError, RecoveryPlan, StartError, Survivor};
use serde_json::{Value, json};
use std::io::{self, IsTerminal};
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
            let plan = RecoveryPlan::of(&args.dirs).map_err(no_plan)?;
            show(&plan, false, out)?;
            hint!("to continue without {}, run:", missing_voters(&plan));
            hint!("  outboard recover apply {}", shell_arguments(&args.dirs));
            Ok(())
        }
        RecoverCommand::Apply(args) => apply(&args, out),
    }
}

fn apply(args: &ApplyArgs, out: &mut Output) -> Result<(), CliError> {
    let plan = RecoveryPlan::of(&args.dirs).map_err(no_plan)?;
    if args.dry_run {
        return show(&plan, false, out);
    }
    if !args.yes {
        if !io::stdin().is_terminal() {
            return Err(not_confirmed());
        }
        text(&plan).iter().for_each(|line| eprintln!("{line}"));
        confirm(&plan)?;
    }
    plan.apply().map_err(no_plan)?;
    show(&plan, true, out)?;
    hint!("next, start each node on its machine:");
    plan.survivors.iter().for_each(|survivor| hint!("  outboard start --data-dir {}", survivor.dir.display()));
    hint!("never start {} again:", missing_voters(&plan));
    hint!("these nodes stop when they reach the new cluster, but until then a majority of them could serve clients");
    Ok(())
}

fn confirm(plan: &RecoveryPlan) -> Result<(), CliError> {
    let is_yes = crate::input::confirm::ask(&format!("Permanently remove {} from the cluster?", missing_voters(plan)));
    if is_yes { Ok(()) } else { Err(not_confirmed()) }
}

fn not_confirmed() -> CliError {
    CliError::new(Code::NotConfirmed, "not confirmed; nothing was changed")
        .help("check outboard recover plan, then use --yes")
}

fn show(plan: &RecoveryPlan, applied: bool, out: &mut Output) -> Result<(), CliError> {
    if out.format().is_json() {
        out.document(&document(plan, applied))?;
    } else {
        text(plan).iter().try_for_each(|line| out.line(line))?;
        if applied {
            out.line(format!("recovered: incarnation {}", plan.incarnation))?;
        }
    }
    out.flush()
}

fn text(plan: &RecoveryPlan) -> Vec<String> {
    let left = plan.survivors.len();
    let mut lines = vec![format!("cluster {}   {} voters, {left} left", plan.cluster, plan.voters)];
    let head = ["NODE", "TERM", "APPLIED", "LOG ENDS AT", ""].map(str::to_owned).to_vec();
    let row = |survivor: &Survivor| {
        let leads = if survivor.node == plan.leader().node { "most up-to-date" } else { "" };
        let numbers = [survivor.term.to_string(), survivor.applied.to_string(), survivor.last.to_string()];
        let [term, applied, last] = numbers;
        vec![survivor.name.clone(), term, applied, last, leads.to_owned()]
    };
    let rows: Vec<Vec<String>> = std::iter::once(head).chain(plan.survivors.iter().map(row)).collect();
    use Align::{Left, Right};
    lines.extend(columns(&[Left, Right, Right, Right, Left], &rows));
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

fn shell_arguments(dirs: &[PathBuf]) -> String {
    let dirs: Vec<String> = dirs.iter().map(|dir| dir.display().to_string()).collect();
    dirs.join(" ")
}

fn document(plan: &RecoveryPlan, applied: bool) -> Value {
    let position = |index: u64, term: u64| json!({ "index": json::id(index), "term": json::id(term) });
    let survivors = plan.survivors.iter().map(|survivor| {
        json!({
            "node": json::id(survivor.node.0),
            "name": survivor.name,
            "data_dir": survivor.dir.display().to_string(),
            "term": json::id(survivor.term.0),
            "applied": position(survivor.applied.index.0, survivor.applied.term.0),
            "log_ends_at": position(survivor.last.index.0, survivor.last.term.0),
        })
    });
    let gone = plan.missing_voters.iter().map(|(node, name)| json!({ "node": json::id(node.0), "name": name }));
    json!({
        "$type": if applied { "recovered" } else { "recover_plan" },
        "cluster": plan.cluster,
        "voters": plan.voters,
        "survivors": survivors.collect::<Vec<_>>(),
        "most_advanced": plan.leader().name,
        "gone": gone.collect::<Vec<_>>(),
        "undecided": plan.uncommitted_entries(),
        "term": json::id(plan.term.0),
        "incarnation": json::id(plan.incarnation),
    })
}

/// Converts the error of a recovery.
fn no_plan(error: RecoverError) -> CliError {
    let message = error.to_string();
    match error {
        RecoverError::Folder { dir, source } => {
            let told = source.to_string();
            // Most of these messages already contain the path of the directory.
            let message = if told.contains(&*dir.display().to_string()) { told } else { message };
            let is_none = matches!(source, StartError::NotANode { .. });
            let cli_error = CliError { message, ..not_started(source) };
            if is_none { cli_error.help("use the data directories of the remaining nodes") } else { cli_error }
        }
        RecoverError::Mixed(_) => {
            CliError::new(Code::Usage, message).help("use each directory once, and only those of one cluster")
        }
        RecoverError::NotNeeded(_) => {
            CliError::new(Code::QuorumAvailable, message).help("start each node: outboard start --data-dir DIR")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    #[test]
    fn an_unusable_directory_is_named_once_in_the_error() {
        let dir = Path::new("/data/n1").to_owned();
        let missing = StartError::NotANode { dir: dir.clone(), what: "node.toml is missing".into() };
        let error = no_plan(RecoverError::Folder { dir: dir.clone(), source: missing });
        assert_eq!(error.message, "/data/n1 does not contain a node: node.toml is missing");
        assert!(error.help.is_some_and(|help| help.contains("the remaining nodes")));
        let damaged = StartError::Corrupt("log/3 at 77".into());
        let error = no_plan(RecoverError::Folder { dir, source: damaged });
        assert_eq!((error.message.as_str(), error.code.exit()), ("/data/n1: log/3 at 77", 8));
    }
}
